/**
 * The outbox relay, which delivers a service's outbox rows to their subscribers.
 *
 * The relay leases outbox partitions, fetches a batch of rows, delivers them, and only then deletes
 * them. If it crashes, the next lease holder delivers some messages again and the consumer's inbox
 * deduplicates them. No message is lost.
 *
 * Polling guarantees delivery, and notifications only reduce latency. A lost notification delays a
 * message by at most one poll interval.
 *
 * Invariants:
 *   Y1. A message leaves the outbox only after it is acknowledged by its consumer or by a trusted
 *       broker.
 *   Y2. No transaction is open while a message is in flight.
 *   Y3. One relay at a time sends a partition, and it checks its lease before each message. After a
 *       process pause two relays may send the same messages, but the inbox deduplicates them and
 *       order is preserved.
 *   Y4. Messages are delivered in order per key. `send-batch.ts` ensures this within a batch, and
 *       `dispatcher.ts` and `execution/outbox/reader.ts` ensure it between batches.
 *   Y5. One edge cannot block another. A partition belongs to one dispatch at a time, alone or with
 *       other partitions of its edge (`dispatcher.ts`). Its failed rows belong to the edge's one run
 *       of retries (`retry-dispatcher.ts`).
 *   Y6. No error stops the relay. After database errors it backs off exponentially.
 *   Y7. A relay whose own work keeps failing reports that in `health` (`health.ts`).
 *   Y8. An idle relay holds no lease, so it renews none, and any instance can deliver at once.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { Deadline } from '../../base/time/index.ts'
import { assert, isHoldfastError } from '../../base/errors/index.ts'
import type { EventEdge } from '../../model/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import { Wakeup } from '../../base/async/index.ts'
import {
  BacklogGauge,
  backlogOf,
  LowWatermarks,
  noWatermark,
  partitionsOf,
  findDuePartitions,
  type WatermarkLookup,
  type Partition,
  LongTransactionMonitor,
  isProducer,
  selectNextDue,
} from '../../execution/outbox/index.ts'
import type { Broker } from '../broker/broker.ts'
import { httpPush } from '../broker/http-push.ts'
import { withSendSpans } from '../broker/traced-broker.ts'
import { reportError } from '../../telemetry/index.ts'
import { type DispatchControl, Dispatcher } from './dispatcher.ts'
import { type DueAt, IdleBackoff } from '../../execution/background/index.ts'
import { Notifier } from './notifier.ts'
import { FailureStreaks, type RelayHealth } from './health.ts'
import type { RetryControl } from './retry-dispatcher.ts'
import { backoffMs } from './retry-policy.ts'
import { SubscriptionMonitor } from './subscription-monitor.ts'
import { PartitionLeases } from './partition-leases.ts'
import { Maintenance } from './maintenance.ts'

/** Delivers the outbox messages of one service. */
export interface Relay {
  /** Starts the relay. Call it only once. */
  start(): void
  /**
   * Requests an early poll or, if `edges` is given, dispatches only those edges immediately. It is
   * cheap, and calls before the next poll are coalesced.
   */
  wake(edges?: readonly string[]): void
  /**
   * Returns the relay's persistent problems, or `undefined` if it has none. Calling it makes a
   * stalled relay retry immediately.
   */
  health(): RelayHealth | undefined
  /** Finishes the in-flight deliveries, records their results and releases the leases. */
  stop(): Promise<void>
}

/**
 * Until the relay sleeps, an empty outbox is polled every 500 ms to 1 s. The jitter keeps relays from polling at the same
 * time.
 */
const POLL_MS_MIN = 500

/** The poll interval under load, which matches how often the low watermarks can advance. */
const BUSY_POLL_MS = 250

/** How often a sleeping relay ignores the watermarks, which a failover can make wrong. */
const FULL_PROBE_MS = 60_000

/** Creates the relay for all outgoing event edges of a service. */
export function createRelay(serviceContext: ServiceContext, broker: Broker): Relay {
  return new EventRelay(serviceContext, broker)
}

class EventRelay implements Relay {
  readonly #serviceContext: ServiceContext
  readonly #broker: Broker
  readonly #dispatchers: Map<string, Dispatcher>
  readonly #leases: PartitionLeases
  readonly #pollWakeup = new Wakeup()
  /** Interrupts the backoff after a failure. */
  readonly #retryWakeup = new Wakeup()
  readonly #failures: FailureStreaks
  readonly #subscriptions: SubscriptionMonitor
  readonly #shutdown = new AbortController()
  readonly #dispatches = new Map<string, Promise<void>>()
  readonly #maintenance: Maintenance
  readonly #backlogGauge: BacklogGauge
  readonly #transactionMonitor: LongTransactionMonitor
  readonly #watermarks: LowWatermarks
  readonly #watermarkOf: WatermarkLookup
  readonly #notifier: Notifier
  readonly #idle: IdleBackoff
  #isSleeping = false
  /**
   * Runs a function in the relay's own async context, so that it does not inherit the trace and
   * deadline of the caller of `wake`.
   */
  readonly #runInOwnContext = AsyncLocalStorage.snapshot()
  #nextBusyPoll: Deadline
  #globalWakeCount = 0
  /** The number of wakeups for each edge. */
  readonly #edgeWakeCounts = new Map<string, number>()
  #running: Promise<void> | undefined
  #backgroundChecks: Promise<void> | undefined
  #heartbeat: Promise<void> | undefined

  constructor(serviceContext: ServiceContext, broker: Broker) {
    const { clock } = serviceContext.world
    const edges = findRelayedEdges(serviceContext, broker)
    this.#serviceContext = serviceContext
    this.#broker = broker
    this.#nextBusyPoll = Deadline.in(clock, 0)
    this.#dispatchers = new Map(edges.map((each) => [each.name, this.#createDispatcher(each)]))
    this.#idle = new IdleBackoff(serviceContext)
    this.#failures = new FailureStreaks(clock)
    this.#subscriptions = new SubscriptionMonitor(serviceContext)
    this.#leases = new PartitionLeases(
      serviceContext,
      edges.flatMap(({ name }) => partitionsOf(name)),
    )
    this.#backlogGauge = new BacklogGauge(
      { database: serviceContext.database, clock },
      edges,
      serviceContext.service.contract,
    )
    this.#transactionMonitor = new LongTransactionMonitor(serviceContext.database, clock)
    this.#watermarks = new LowWatermarks(serviceContext.database, clock)
    this.#watermarkOf = this.#watermarks.lookup
    this.#notifier = new Notifier(serviceContext.database, serviceContext.world.timers)
    this.#maintenance = new Maintenance(serviceContext, {
      onError: (error) => this.#reportError(error),
      onParkedEdge: (edge) => this.#addEdge(edge),
    })
  }

  start(): void {
    assert(this.#running === undefined, 'a relay must be started only once')
    this.#maintenance.start()
    this.#running = this.#hasWork() ? this.#run() : Promise.resolve()
  }

  wake(edges?: readonly string[]): void {
    this.#idle.markBusy()
    if (edges === undefined || this.#isSleeping) this.#wakeAll()
    for (const edge of edges ?? []) this.#runInOwnContext(() => this.#dispatchNewRows(edge))
    if (!(edges ?? [...this.#dispatchers.keys()]).every((edge) => this.#canSkipNotify(edge)))
      this.#notifier.notify()
  }

  health(): RelayHealth | undefined {
    const own = this.#failures.problems()
    // Retry now instead of waiting out a backoff of up to 30 s. Otherwise the instance would stay
    // unready that long after the problem was fixed.
    if (own.length > 0) this.#retryWakeup.signal()
    const problems = [
      ...own,
      ...[...this.#dispatchers.values()].flatMap((each) => each.sender.problems()),
      ...this.#subscriptions.problems(),
      ...(this.#broker.receiver?.problems?.() ?? []),
    ]
    if (problems.length === 0) return undefined
    return { status: own.length > 0 ? 'stalled' : 'degraded', problems }
  }

  async stop(): Promise<void> {
    this.#shutdown.abort()
    this.#retryWakeup.signal()
    this.#pollWakeup.signal()
    this.#notifier.stop()
    for (const { retries } of this.#dispatchers.values()) retries.wake()
    await this.#maintenance.stop()
    await this.#running
    await Promise.all([this.#backgroundChecks, this.#heartbeat, ...this.#dispatches.values()])
    await this.#leases.release().catch((error: unknown) => this.#reportError(error))
  }

  /**
   * Starts relaying an incoming edge that has parked rows. Such rows only remain after a broker was
   * removed, so relaying these edges from the start would cost every consumer needless leases and
   * polls.
   */
  #addEdge(edge: EventEdge): void {
    if (this.#dispatchers.has(edge.name) || this.#shutdown.signal.aborted) return
    const isRunning = this.#hasWork()
    this.#dispatchers.set(edge.name, this.#createDispatcher(edge))
    this.#leases.add(partitionsOf(edge.name))
    if (!isRunning) this.#running = this.#run()
    if (this.#isSleeping) this.#wakeAll()
  }

  /**
   * A producer without edges still measures the backlogs of subscriptions that other releases
   * declare.
   */
  #hasWork(): boolean {
    return this.#dispatchers.size > 0 || isProducer(this.#serviceContext)
  }

  #createDispatcher(edge: EventEdge): Dispatcher {
    const abandoned = (): readonly string[] => this.#subscriptions.abandonedOn(edge.name)
    const context = this.#serviceContext
    const broker = edge.isPushed ? withSendSpans(httpPush(context), context.tracer) : this.#broker
    return new Dispatcher(context, broker, edge, abandoned)
  }

  #allPartitions(): readonly Partition[] {
    return [...this.#dispatchers.keys()].flatMap(partitionsOf)
  }

  #wakeAll(): void {
    this.#globalWakeCount += 1
    this.#pollWakeup.signal()
  }

  async #run(): Promise<void> {
    this.#notifier.listen(() => this.#wakeAll())
    const { timers, random } = this.#serviceContext.world
    let failures = 0
    while (!this.#shutdown.signal.aborted) {
      try {
        await this.#poll()
        failures = 0
        if (this.#canSleep()) await this.#sleep()
        else await this.#pollWakeup.wait(timers, POLL_MS_MIN * (1 + random.float()))
      } catch (error) {
        this.#idle.markBusy()
        this.#onDatabaseError(error)
        this.#reportError(error)
        // Wakeups do not shorten this wait. They come from traffic and would add load to a failing
        // database.
        const delayMs = POLL_MS_MIN + backoffMs(failures, random)
        failures += 1
        await this.#retryWakeup.wait(timers, delayMs)
      }
    }
  }

  /** A backlog keeps the relay awake even if it cannot be delivered, because it must be measured. */
  #canSleep(): boolean {
    if (!this.#idle.isIdle || this.#dispatches.size > 0) return false
    const { database } = this.#serviceContext
    return [...this.#dispatchers.keys()].every((edge) => !backlogOf(database, edge)?.oldestMs)
  }

  async #sleep(): Promise<void> {
    const { clock } = this.#serviceContext.world
    const partitions = this.#allPartitions()
    let nextFullProbe = Deadline.in(clock, FULL_PROBE_MS)
    const dueAt: DueAt = (bind) => {
      if (!nextFullProbe.hasPassed()) return selectNextDue(partitions, this.#watermarkOf, bind)
      nextFullProbe = Deadline.in(clock, FULL_PROBE_MS)
      return selectNextDue(partitions, noWatermark, bind)
    }
    this.#isSleeping = true
    try {
      await this.#leases.release()
      await this.#idle.sleep(this.#pollWakeup, dueAt, {
        dueInMs: () => this.#subscriptions.dueInMs,
        run: () => this.#subscriptions.refresh(),
      })
    } finally {
      this.#isSleeping = false
    }
  }

  /** Renews the leases and starts a dispatch for every idle partition that is due. */
  async #poll(): Promise<void> {
    const { timeline } = this.#leases
    this.#nextBusyPoll = Deadline.in(this.#serviceContext.world.clock, BUSY_POLL_MS)
    if (this.#leases.isRenewalDue) {
      const isWanted = (each: Partition): boolean =>
        this.#dispatches.has(partitionNameOf(each)) ||
        !this.#dispatcherOf(each).sender.shouldYieldLeases
      await this.#failures.track(['leases'], this.#leases.renew(isWanted))
    }
    // The database has failed over, possibly without any error other than a timeout.
    if (timeline !== this.#leases.timeline) this.#watermarks.reset()
    const held = this.#leases.held()
    try {
      await this.#dispatchDue(held)
    } catch (error) {
      // Handle the error here as well as in `#run`, so that the background checks below see any
      // watermark advance that it requests.
      this.#onDatabaseError(error)
      throw error
    } finally {
      // These are not awaited, so that a slow statement cannot delay lease renewal or dispatching.
      this.#backgroundChecks ??= this.#runBackgroundChecks().finally(() => {
        this.#backgroundChecks = undefined
      })
      this.#heartbeat ??= this.#subscriptions
        .refresh()
        .catch((error: unknown) => this.#reportError(error))
        .finally(() => {
          this.#heartbeat = undefined
        })
    }
  }

  async #dispatchDue(held: readonly Partition[]): Promise<void> {
    const isIdle = (each: Partition): boolean =>
      !this.#dispatches.has(partitionNameOf(each)) && !this.#dispatcherOf(each).sender.isPaused
    if (!held.some(isIdle)) return
    // A busy partition is included because it may have retries.
    const candidates = held.filter((each) => !this.#dispatcherOf(each).sender.isPaused)
    const found = await this.#failures.track(
      ['outbox'],
      findDuePartitions(this.#serviceContext.database, candidates, this.#watermarkOf),
    )
    // A dispatch may have started on these partitions while the query ran.
    const due = found.filter((each) => each.hasFirstAttempts && isIdle(each))
    for (const { edge, hasFirstAttempts } of found) if (!hasFirstAttempts) this.#startRetries(edge)
    for (const [edge, dispatcher] of this.#dispatchers) {
      const partitionNumbers = due
        .filter((each) => each.edge === edge)
        .map(({ partition }) => partition)
      if (partitionNumbers.length === 0) continue
      for (const group of dispatcher.groupPartitions(partitionNumbers))
        this.#startDispatch(edge, group)
    }
  }

  /**
   * Advances the watermarks, checks for long-running transactions and measures the backlog. Only
   * one call runs at a time, and it never rejects.
   */
  async #runBackgroundChecks(): Promise<void> {
    // The backlog and the metrics also scan the partitions that other relays hold.
    if (this.#watermarks.isAdvanceDue)
      await this.#watermarks
        .advance(this.#allPartitions())
        .catch((error: unknown) => this.#reportError(error))
    await this.#transactionMonitor.check().catch((error: unknown) => this.#reportError(error))
    // This runs last because counting a large backlog takes the longest.
    await this.#backlogGauge
      .measure(this.#serviceContext.database, this.#watermarkOf)
      .catch((error: unknown) => this.#reportError(error))
  }

  /** Makes running dispatches of the edge fetch again, and starts the others. */
  #dispatchNewRows(edge: string): void {
    this.#edgeWakeCounts.set(edge, (this.#edgeWakeCounts.get(edge) ?? 0) + 1)
    this.#dispatchNow(edge)
  }

  /** Dispatches the idle, leased partitions of an edge that is known to have new rows. */
  #dispatchNow(edge: string): void {
    const dispatcher = this.#dispatchers.get(edge)
    if (dispatcher === undefined || dispatcher.sender.isPaused || this.#shutdown.signal.aborted)
      return
    const idle = partitionsOf(edge).filter(
      (each) =>
        !this.#dispatches.has(partitionNameOf(each)) && this.#leases.tokenOf(each) !== undefined,
    )
    if (idle.length === 0) return
    for (const group of dispatcher.groupPartitions(idle.map(({ partition }) => partition)))
      this.#startDispatch(edge, group)
  }

  /**
   * Returns true if other relays need no notification, because this one holds all of the edge's
   * partitions or the consumer is down.
   */
  #canSkipNotify(edge: string): boolean {
    if (this.#dispatchers.get(edge)?.sender.shouldYieldLeases === true) return true
    return partitionsOf(edge).every((each) => this.#leases.tokenOf(each) !== undefined)
  }

  #wakeCountOf(edge: string): number {
    return this.#globalWakeCount + (this.#edgeWakeCounts.get(edge) ?? 0)
  }

  /** Starts a dispatch and tracks it until it ends. */
  #startDispatch(edge: string, partitionNumbers: readonly number[]): void {
    const partitions = partitionNumbers.map((partition) => ({ edge, partition }))
    const dispatch = this.#runDispatch(edge, partitions)
    for (const each of partitions) this.#dispatches.set(partitionNameOf(each), dispatch)
  }

  async #runDispatch(edge: string, partitions: readonly Partition[]): Promise<void> {
    let wakeCount = this.#wakeCountOf(edge)
    try {
      const dispatching = this.#dispatchUnderLease(partitions, {
        beforeFetch: () => {
          wakeCount = this.#wakeCountOf(edge)
          if (this.#watermarks.isAdvanceDue && this.#nextBusyPoll.hasPassed())
            this.#pollWakeup.signal()
        },
        hasNewRows: () => wakeCount !== this.#wakeCountOf(edge),
      })
      const isUnfinished = await this.#failures.track(partitions.map(partitionNameOf), dispatching)
      if (isUnfinished) this.#pollWakeup.signal()
    } catch (error) {
      wakeCount = this.#wakeCountOf(edge)
      this.#onDatabaseError(error)
      this.#reportError(error)
    }
    for (const each of partitions) this.#dispatches.delete(partitionNameOf(each))
    // A wakeup since the last fetch had no effect, because this dispatch was still running.
    if (wakeCount !== this.#wakeCountOf(edge)) this.#dispatchNow(edge)
  }

  /**
   * Dispatches partitions of one edge until nothing more can be delivered now. Returns true if more
   * rows may be due.
   */
  async #dispatchUnderLease(
    partitions: readonly Partition[],
    callbacks: Pick<DispatchControl, 'beforeFetch' | 'hasNewRows'>,
  ): Promise<boolean> {
    const [first] = partitions
    assert(first !== undefined, 'a dispatch must have at least one partition')
    return this.#dispatcherOf(first).dispatch(
      partitions.map(({ partition }) => partition),
      {
        ...this.#controlOf(partitions),
        ...callbacks,
        onFailedRows: () => this.#startRetries(first.edge),
      },
    )
  }

  /** Starts the retries for the leased partitions of an edge, unless they are running. */
  #startRetries(edge: string): void {
    const name = `${edge}:retries`
    const findHeld = (): Partition[] => this.#leases.held().filter((each) => each.edge === edge)
    const held = findHeld()
    const [first] = held
    if (first === undefined || this.#dispatches.has(name)) return
    const { retries } = this.#dispatcherOf(first)
    if (!retries.isDue || this.#shutdown.signal.aborted) return
    const control = this.#controlOf(held)
    const running = retries.run(
      held.map(({ partition }) => partition),
      {
        ...control,
        // The next run includes a partition that was acquired in the meantime.
        shouldContinue: () => control.shouldContinue() && findHeld().length === held.length,
        onDelivered: (count) => {
          control.onDelivered(count)
          if (count > 0) this.#dispatchNewRows(edge)
        },
      },
    )
    const tracked = this.#failures
      .track([name], running)
      .catch((error: unknown) => this.#reportError(error))
      .finally(() => this.#dispatches.delete(name))
    this.#dispatches.set(name, tracked)
  }

  /** Returns the callbacks for sending these partitions under their current leases. */
  #controlOf(partitions: readonly Partition[]): RetryControl {
    const tokens = partitions.map((each) => this.#leases.tokenOf(each))
    return {
      shouldContinue: () =>
        !this.#shutdown.signal.aborted &&
        partitions.every((each, index) => {
          const token = this.#leases.tokenOf(each)
          return token !== undefined && token === tokens[index]
        }),
      watermarkOf: this.#watermarkOf,
      isRecoveringFromCrash: () => this.#leases.isRecoveringFromCrash,
      onDelivered: (count) => {
        if (count > 0) this.#idle.markBusy()
        this.#watermarks.recordDelivered(count)
      },
    }
  }

  #dispatcherOf({ edge }: Partition): Dispatcher {
    const dispatcher = this.#dispatchers.get(edge)
    assert(
      dispatcher !== undefined,
      `the relay of ${this.#serviceContext.service.name} must have a dispatcher for ${edge}`,
    )
    return dispatcher
  }

  /**
   * Resets the watermarks after a database error, because a failover may have lost recent commits.
   * A timeout instead suggests that the same server is skipping many dead rows, so the watermarks
   * should advance.
   */
  #onDatabaseError(error: unknown): void {
    if (isHoldfastError(error, 'HF_DB_TIMEOUT')) this.#watermarks.requestAdvance()
    else this.#watermarks.reset()
  }

  #reportError(error: unknown): void {
    reportError(this.#serviceContext, 'relay', error)
  }
}

/**
 * Returns the service's outgoing edges and, with a queued broker, the incoming edges on which it
 * may park events.
 */
function findRelayedEdges(
  { service, system }: ServiceContext,
  { receiver }: Broker,
): readonly EventEdge[] {
  return system.eventEdges.filter(
    ({ source, target }) =>
      source === service.name || (receiver !== undefined && target === service.name),
  )
}

function partitionNameOf({ edge, partition }: Partition): string {
  return `${edge}:${partition}`
}
