/**
 * The relay of a service: carries what stands in the outbox to whoever subscribes, until nobody is owed.
 *
 * Intuition: a postman with a walk of his own. The lease says which letter boxes are his; he reads a
 * handful, delivers them, and only then takes them off the list. If he falls on the way, the next one
 * delivers a few letters twice, which the receiver's inbox notices; none is lost.
 *
 * Looking is the truth and being woken is a favour: a wake that is lost costs one poll interval.
 *
 * Invariants:
 *   Y1. A message leaves the outbox only after its consumer acknowledged it, or a broker whose word counts.
 *   Y2. No transaction is open while a message is in the air.
 *   Y3. A partition is sent by one relay at a time, which checks its lease before each message. What
 *       two relays could send after a pause is equal and swallowed by the inbox; order holds.
 *   Y4. Per key in order: within a batch by `send-batch.ts`, between batches by `dispatcher.ts` and `queue.ts`.
 *   Y5. One edge cannot hold up another. A partition is in one walk at a time, alone or with others of
 *       its edge (`dispatcher.ts`).
 *   Y6. No error ends the relay. Those of the database make it wait, longer each time.
 *   Y7. A relay whose own work keeps failing says so in `health` (`progress.ts`).
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { Deadline } from '../../time/index.ts'
import { assert, isHoldfastError } from '../../errors/index.ts'
import type { EventEdge } from '../../model/index.ts'
import type { Site } from '../../context/index.ts'
import { Alarm } from './wakeup.ts'
import {
  Gauge,
  LowWater,
  PARTITIONS,
  duePartitions,
  type Marks,
  type Partition,
  SnapshotWatch,
  isProducer,
} from '../../outbox/index.ts'
import type { Broker } from '../broker/broker.ts'
import { type Course, Delivery } from './dispatcher.ts'
import { Herald } from './notifier.ts'
import { FailureStreaks, type RelayHealth } from './progress.ts'
import { backoffMs } from './retry-policy.ts'
import { SubscriptionMonitor } from './subscription-monitor.ts'
import { Tenure } from './partition-leases.ts'
import { Upkeep } from './maintenance.ts'

/** Carries the messages of one service. */
export interface Relay {
  /** Begins. Once. */
  start(): void
  /**
   * Looks soon; where it is known which edges have something new, at once and at them alone. Cheap; any number
   * of calls before the next look count as one.
   */
  wake(edges?: readonly string[]): void
  /** Its persistent problems, or `undefined` if it has none. A stalled relay retries at once when it is asked. */
  health(): RelayHealth | undefined
  /** Ends: what is in the air is finished and written down, the leases are given back. */
  stop(): Promise<void>
}

/** Between two looks at an idle outbox: 500 ms to 1 s, so that many relays do not look in step. */
const POLL_MS_MIN = 500

/** While much is delivered, it looks as often as the low-water marks can rise, in ms. */
const BUSY_POLL_MS = 250

/** A relay for all outgoing event edges of a service. */
export function relay(site: Site, broker: Broker): Relay {
  return new EventRelay(site, broker)
}

class EventRelay implements Relay {
  readonly #site: Site
  readonly #broker: Broker
  readonly #deliveries: Map<string, Delivery>
  readonly #tenure: Tenure
  readonly #alarm = new Alarm()
  /** Ends the pause after a failure. */
  readonly #retry = new Alarm()
  readonly #failures: FailureStreaks
  readonly #subscriptions: SubscriptionMonitor
  readonly #end = new AbortController()
  readonly #walks = new Map<string, Promise<void>>()
  readonly #upkeep: Upkeep
  readonly #gauge: Gauge
  readonly #watch: SnapshotWatch
  readonly #lowWater: LowWater
  readonly #markOf: Marks = (partition) => this.#lowWater.of(partition)
  readonly #herald: Herald
  /** Whoever wakes the relay does not hand down his trace and his deadline to it. */
  readonly #asItself = AsyncLocalStorage.snapshot()
  #next: Deadline
  #wakes = 0
  /** How often each edge was said to have something new. */
  readonly #news = new Map<string, number>()
  #running: Promise<void> | undefined
  #surveying: Promise<void> | undefined
  #heartbeat: Promise<void> | undefined

  constructor(site: Site, broker: Broker) {
    const { clock } = site.world
    const edges = carriedBy(site, broker)
    this.#site = site
    this.#broker = broker
    this.#next = Deadline.in(clock, 0)
    this.#deliveries = new Map(edges.map((each) => [each.name, this.#newDelivery(each)]))
    this.#failures = new FailureStreaks(clock)
    this.#subscriptions = new SubscriptionMonitor(site)
    this.#tenure = new Tenure(
      site,
      edges.flatMap(({ name }) => partitionsOf(name)),
    )
    this.#gauge = new Gauge({ database: site.database, clock }, edges, site.service.contract)
    this.#watch = new SnapshotWatch(site.database, clock)
    this.#lowWater = new LowWater(site.database, clock)
    this.#herald = new Herald(site.database, site.world.timers)
    this.#upkeep = new Upkeep(site, {
      fail: (error) => this.#fail(error),
      carry: (edge) => this.#carry(edge),
    })
  }

  start(): void {
    assert(this.#running === undefined, 'a relay is started once')
    this.#upkeep.start()
    this.#running = this.#hasWork() ? this.#run() : Promise.resolve()
  }

  wake(edges?: readonly string[]): void {
    if (edges === undefined) this.#stir()
    for (const edge of edges ?? []) {
      this.#news.set(edge, (this.#news.get(edge) ?? 0) + 1)
      this.#asItself(() => this.#hurry(edge))
    }
    if (!(edges ?? [...this.#deliveries.keys()]).every((edge) => this.#isOurs(edge)))
      this.#herald.tell()
  }

  health(): RelayHealth | undefined {
    const own = this.#failures.problems()
    // The pause can be 30 s, and the instance must not stay out of rotation that long after a repair.
    if (own.length > 0) this.#retry.set()
    const problems = [
      ...own,
      ...[...this.#deliveries.values()].flatMap((each) => each.problems()),
      ...this.#subscriptions.problems(),
    ]
    if (problems.length === 0) return undefined
    return { status: own.length > 0 ? 'stalled' : 'degraded', problems }
  }

  async stop(): Promise<void> {
    this.#end.abort()
    this.#retry.set()
    this.#alarm.set()
    this.#herald.stop()
    await this.#upkeep.stop()
    await this.#running
    await Promise.all([this.#surveying, this.#heartbeat, ...this.#walks.values()])
    await this.#tenure.release().catch((error: unknown) => this.#fail(error))
  }

  /**
   * Carries this edge as well, from now on. Not from the start: only a broker that is gone left something there,
   * and to look for it all the time costs every consumer leases and polls.
   */
  #carry(edge: EventEdge): void {
    if (this.#deliveries.has(edge.name) || this.#end.signal.aborted) return
    const isRunning = this.#hasWork()
    this.#deliveries.set(edge.name, this.#newDelivery(edge))
    this.#tenure.add(partitionsOf(edge.name))
    if (!isRunning) this.#running = this.#run()
  }

  /** A producer without edges still measures the backlogs of subscriptions that other releases declare. */
  #hasWork(): boolean {
    return this.#deliveries.size > 0 || isProducer(this.#site)
  }

  #newDelivery(edge: EventEdge): Delivery {
    const abandoned = (): readonly string[] => this.#subscriptions.abandonedOn(edge.name)
    return new Delivery(this.#site, this.#broker, edge, abandoned)
  }

  #stir(): void {
    this.#wakes += 1
    this.#alarm.set()
  }

  async #run(): Promise<void> {
    this.#herald.hear(() => this.#stir())
    const { timers, random } = this.#site.world
    let failures = 0
    while (!this.#end.signal.aborted) {
      try {
        await this.#look()
        failures = 0
        await this.#alarm.wait(timers, POLL_MS_MIN * (1 + random.float()))
      } catch (error) {
        this.#doubt(error)
        this.#fail(error)
        // Wakes do not shorten this wait: they come from traffic, which a sick database has enough of.
        const delayMs = POLL_MS_MIN + backoffMs(failures, random)
        failures += 1
        await this.#retry.wait(timers, delayMs)
      }
    }
  }

  /** Renews the leases and sets out on every walk that is due and not under way. */
  async #look(): Promise<void> {
    const { timeline } = this.#tenure
    this.#next = Deadline.in(this.#site.world.clock, BUSY_POLL_MS)
    if (this.#tenure.isRenewalDue) {
      const isWanted = (each: Partition): boolean =>
        this.#walks.has(walkOf(each)) || !this.#deliveryOf(each).isForOthers
      await this.#failures.track(['leases'], this.#tenure.renew(isWanted))
    }
    // Another server has taken over, and nobody may have noticed more than that it was slow.
    if (timeline !== this.#tenure.timeline) this.#lowWater.forget()
    const held = this.#tenure.held()
    try {
      await this.#setOutOnDue(held)
    } catch (error) {
      // Before the survey, which may have to do something about it.
      this.#doubt(error)
      throw error
    } finally {
      // Not awaited: however long a statement takes there, the leases are renewed and the walks go on.
      this.#surveying ??= this.#survey(held).finally(() => {
        this.#surveying = undefined
      })
      this.#heartbeat ??= this.#subscriptions
        .refresh()
        .catch((error: unknown) => this.#fail(error))
        .finally(() => {
          this.#heartbeat = undefined
        })
    }
  }

  async #setOutOnDue(held: readonly Partition[]): Promise<void> {
    const isIdle = (each: Partition): boolean =>
      !this.#walks.has(walkOf(each)) && !this.#deliveryOf(each).isPaused
    const idle = held.filter(isIdle)
    if (idle.length === 0) return
    const found = await this.#failures.track(
      ['outbox'],
      duePartitions(this.#site.database, idle, this.#markOf),
    )
    // Meanwhile somebody may have set out on them.
    const due = found.filter(isIdle)
    for (const [edge, delivery] of this.#deliveries) {
      const parts = due.filter((each) => each.edge === edge).map(({ part }) => part)
      if (parts.length === 0) continue
      for (const group of delivery.groupsOf(parts)) this.#setOut(edge, group)
    }
  }

  /** What makes the walks safer or faster. One at a time. Never rejects. */
  async #survey(held: readonly Partition[]): Promise<void> {
    // Where little is delivered, there is little to rise above; but after a failover that lost commits
    // rows may stand below the marks, and then nothing is delivered because of that.
    if (this.#lowWater.isRiseDue || this.#lowWater.isReviewDue)
      await this.#lowWater.rise(held).catch((error: unknown) => this.#fail(error))
    await this.#watch.look().catch((error: unknown) => this.#fail(error))
    // Last: where much waits, to count it takes longest.
    await this.#gauge
      .read(this.#site.database, this.#markOf)
      .catch((error: unknown) => this.#fail(error))
  }

  /** Sets out on what of the edge is held and not under way: it is known that something is there. */
  #hurry(edge: string): void {
    const delivery = this.#deliveries.get(edge)
    if (delivery === undefined || delivery.isPaused || this.#end.signal.aborted) return
    const idle = partitionsOf(edge).filter(
      (each) => !this.#walks.has(walkOf(each)) && this.#tenure.tokenOf(each) !== undefined,
    )
    if (idle.length === 0) return
    for (const group of delivery.groupsOf(idle.map(({ part }) => part))) this.#setOut(edge, group)
  }

  /** True if no partition of the edge is anybody else's, as far as is known: in an outage, nobody may want it. */
  #isOurs(edge: string): boolean {
    if (this.#deliveries.get(edge)?.isForOthers === true) return true
    return partitionsOf(edge).every((each) => this.#tenure.tokenOf(each) !== undefined)
  }

  #newsOf(edge: string): number {
    return this.#wakes + (this.#news.get(edge) ?? 0)
  }

  /** Begins a walk, and remembers it until its end. */
  #setOut(edge: string, parts: readonly number[]): void {
    const partitions = parts.map((part) => ({ edge, part }))
    const walk = this.#walk(edge, partitions)
    for (const each of partitions) this.#walks.set(walkOf(each), walk)
  }

  async #walk(edge: string, partitions: readonly Partition[]): Promise<void> {
    let news = this.#newsOf(edge)
    try {
      const delivering = this.#deliver(partitions, {
        reading: () => {
          news = this.#newsOf(edge)
          if (this.#lowWater.isRiseDue && this.#next.hasPassed()) this.#alarm.set()
        },
        isNews: () => news !== this.#newsOf(edge),
      })
      const isUnfinished = await this.#failures.track(partitions.map(walkOf), delivering)
      if (isUnfinished) this.#alarm.set()
    } catch (error) {
      news = this.#newsOf(edge)
      this.#doubt(error)
      this.#fail(error)
    }
    for (const each of partitions) this.#walks.delete(walkOf(each))
    // Whoever woke the relay since the last reading found this walk under way.
    if (news !== this.#newsOf(edge)) this.#hurry(edge)
  }

  /** Delivers partitions of one edge until nothing can be delivered now. True if more may be there. */
  async #deliver(
    partitions: readonly Partition[],
    heard: Pick<Course, 'reading' | 'isNews'>,
  ): Promise<boolean> {
    const [first] = partitions
    assert(first !== undefined, 'a walk has a partition')
    const tokens = partitions.map((each) => this.#tenure.tokenOf(each))
    return this.#deliveryOf(first).deliver(
      partitions.map(({ part }) => part),
      {
        mayGoOn: () =>
          !this.#end.signal.aborted &&
          partitions.every((each, index) => {
            const token = this.#tenure.tokenOf(each)
            return token !== undefined && token === tokens[index]
          }),
        ...heard,
        isWary: () => this.#tenure.isWary,
        delivered: (count) => this.#lowWater.delivered(count),
        markOf: this.#markOf,
      },
    )
  }

  #deliveryOf({ edge }: Partition): Delivery {
    const delivery = this.#deliveries.get(edge)
    assert(delivery !== undefined, `the relay of ${this.#site.service.name} has ${edge}`)
    return delivery
  }

  /**
   * Another server may have taken over, without the last of what was there: then the marks say nothing. One
   * that is slow is the same as before, and has to step over much: the marks have to rise.
   */
  #doubt(error: unknown): void {
    if (isHoldfastError(error, 'HF_DB_TIMEOUT')) this.#lowWater.wantRise()
    else this.#lowWater.forget()
  }

  #fail(error: unknown): void {
    this.#site.observe({
      fact: 'failed',
      service: this.#site.service.name,
      work: 'relay',
      code: isHoldfastError(error) ? error.code : undefined,
      error,
      traceId: undefined,
    })
  }
}

/** What the service emits; over a broker that keeps messages, also what it parks of what it hears. */
function carriedBy({ service, system }: Site, { intake }: Broker): readonly EventEdge[] {
  return system.eventEdges.filter(
    ({ source, target }) =>
      source === service.name || (intake !== undefined && target === service.name),
  )
}

function partitionsOf(edge: string): Partition[] {
  return Array.from({ length: PARTITIONS }, (_, part) => ({ edge, part }))
}

function walkOf({ edge, part }: Partition): string {
  return `${edge}:${part}`
}
