/**
 * The outbox relay, which delivers a service's outbox rows to their subscribers.
 *
 * The relay leases outbox partitions, fetches a batch of rows, delivers them, and only then deletes
 * them. If it crashes, the next lease holder delivers some messages again and the consumer's inbox
 * deduplicates them. No message is lost.
 *
 * Polling guarantees delivery, and notifications only reduce latency. A lost notification delays a
 * message by at most one poll interval. A notification names the edge that has new rows, or is empty.
 *
 * Invariants:
 *   message-stays-until-acknowledged: A message leaves the outbox only after its consumer or a broker has acknowledged
 *     it, or by moving to the work queue.
 *   sending-holds-no-transaction: No transaction is open while a message is in flight.
 *   one-relay-per-partition: One relay at a time sends a partition, and it checks its lease before each message. After
 *     a process pause two relays may send the same messages, but the inbox deduplicates them and order is preserved.
 *   delivery-is-ordered-per-key: Messages are delivered in order per key. `first-attempt.ts` ensures this within a
 *     fetch, and `core/events/outbox/waiting.ts` after it.
 *   edges-never-block-each-other: One edge cannot block another. The holder of an edge's first partition also sends its
 *     waiting events, so the load on a consumer does not grow with the producer's instances.
 *   no-error-stops-the-relay: No error stops the relay. After database errors it backs off exponentially.
 *   failing-relay-reports-unhealthy: A relay whose own work keeps failing reports that in `health` (`health.ts`).
 *   lease-holder-is-silent: A relay that holds all partitions of an edge sends no notification for it.
 *   idle-relay-holds-no-lease: An idle relay holds no lease, so it renews none, and any instance can deliver at once.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { Deadline } from '../../base/time/deadline.ts'
import { assert } from '../../base/errors/assert.ts'
import { isHoldfastError } from '../../base/errors/error.ts'
import { selectNextWork } from '../../queue/next-work.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { Wakeup } from '../../base/async/wakeup.ts'
import { BacklogGauge, backlogOf } from '../outbox/backlog.ts'
import { LowWatermarks } from '../outbox/low-watermark.ts'
import { noWatermark, type WatermarkLookup } from '../outbox/scan-bounds.ts'
import { type Partition, PARTITIONS, partitionsOf } from '../outbox/partition.ts'
import { findDueEdges } from '../outbox/reader.ts'
import { LongTransactionMonitor } from '../outbox/long-transaction-monitor.ts'
import { isProducer } from '../outbox/subscriptions.ts'
import { selectNextDue } from '../outbox/next-due.ts'
import { OUTBOX_CHANNEL } from '../outbox/writer.ts'
import { WAITING_TABLE } from '../outbox/waiting.ts'
import type { Broker, Transport } from '../transport/broker.ts'
import { reportError } from '../../telemetry/report-error.ts'
import { Dispatcher } from './dispatcher.ts'
import { type DueAt, IdleBackoff } from '../../runtime/background/idle-backoff.ts'
import { EdgeSender } from '../delivery/edge-sender.ts'
import { EventQueue } from '../delivery/event-queue.ts'
import { backoffMs } from '../delivery/failures.ts'
import { FailureStreaks, type RelayHealth } from '../delivery/health.ts'
import { Announcer, WAKE_INTERVAL_MS } from '../../db/announcer.ts'
import { SubscriptionMonitor } from './subscription-monitor.ts'
import { LEASE_MS, PartitionLeases } from './partition-leases.ts'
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
export function createRelay(runtime: Runtime, transport: Transport): Relay {
  return new EventRelay(runtime, transport)
}

class EventRelay implements Relay {
  readonly #runtime: Runtime
  readonly #broker: Broker
  readonly #dispatchers: ReadonlyMap<string, Dispatcher>
  readonly #queue: EventQueue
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
  readonly #announcer: Announcer
  readonly #idle: IdleBackoff
  #isSleeping = false
  #unlisten: (() => void) | undefined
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

  constructor(runtime: Runtime, { broker, direct }: Transport) {
    const { clock } = runtime.world
    const { work } = runtime
    const edges = work.eventEdges.filter(({ source }) => source === work.name)
    this.#runtime = runtime
    this.#broker = broker
    this.#nextBusyPoll = Deadline.in(clock, 0)
    const senders = edges.map(
      (edge) =>
        new EdgeSender(runtime, edge.isPushed || edge.local ? direct : broker, edge, (event) =>
          this.#subscriptions.isAbandoned(edge.name, event),
        ),
    )
    // A broker's reader sends its own waiting events. These remain after the broker has been removed.
    const leftovers = work.eventEdges
      .filter(
        ({ source, target }) =>
          broker.receiver === undefined && target === work.name && source !== target,
      )
      .map((edge) => new EdgeSender(runtime, broker, edge))
    this.#queue = new EventQueue(
      runtime,
      [...senders, ...leftovers],
      (edge) =>
        !this.#dispatchers.has(edge) || this.#leases.tokenOf({ edge, partition: 0 }) !== undefined,
    )
    this.#dispatchers = new Map(
      senders.map((each) => [each.edge.name, new Dispatcher(runtime, each, this.#queue)]),
    )
    this.#idle = new IdleBackoff(runtime)
    this.#failures = new FailureStreaks(clock)
    this.#subscriptions = new SubscriptionMonitor(runtime)
    this.#leases = new PartitionLeases(
      runtime,
      edges.flatMap(({ name }) => partitionsOf(name)),
    )
    this.#backlogGauge = new BacklogGauge(
      { database: runtime.database, clock },
      edges,
      runtime.work.events,
      work.subscriptions.flatMap(({ event, subscriber }) =>
        subscriber === undefined ? [] : event,
      ),
    )
    this.#transactionMonitor = new LongTransactionMonitor(runtime.database, clock)
    this.#watermarks = new LowWatermarks(runtime.database, clock)
    this.#watermarkOf = this.#watermarks.lookup
    this.#announcer = new Announcer(runtime, OUTBOX_CHANNEL, WAKE_INTERVAL_MS)
    this.#maintenance = new Maintenance(runtime, {
      onError: (error) => this.#reportError(error),
      onIncomingEvents: () => {
        if (leftovers.length > 0) this.#queue.start()
      },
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
    for (const edge of edges ?? this.#dispatchers.keys())
      if (!this.#canSkipNotify(edge)) this.#announcer.send(edge)
  }

  health(): RelayHealth | undefined {
    const own = this.#failures.problems()
    // Retry now instead of waiting out a backoff of up to 30 s. Otherwise the instance would stay
    // unready that long after the problem was fixed.
    if (own.length > 0) this.#retryWakeup.signal()
    const problems = [
      ...own,
      ...[...this.#dispatchers.values()].flatMap((each) => each.sender.problems()),
      ...(this.#broker.receiver?.problems?.() ?? []),
    ]
    if (problems.length === 0) return undefined
    return { status: own.length > 0 ? 'stalled' : 'degraded', problems }
  }

  async stop(): Promise<void> {
    this.#shutdown.abort()
    this.#retryWakeup.signal()
    this.#pollWakeup.signal()
    this.#unlisten?.()
    await this.#maintenance.stop()
    await this.#running
    await Promise.all([
      this.#backgroundChecks,
      this.#heartbeat,
      this.#queue.stop(),
      ...this.#dispatches.values(),
    ])
    await this.#leases.release().catch((error: unknown) => this.#reportError(error))
  }

  /**
   * A producer without edges still measures the backlogs of subscriptions that other releases
   * declare.
   */
  #hasWork(): boolean {
    return this.#dispatchers.size > 0 || isProducer(this.#runtime)
  }

  #allPartitions(): readonly Partition[] {
    return [...this.#dispatchers.keys()].flatMap(partitionsOf)
  }

  #wakeAll(): void {
    this.#globalWakeCount += 1
    this.#pollWakeup.signal()
  }

  /** The holder of an edge fetches its rows without first asking which edges are due. */
  #onNotification(edge: string): void {
    if (this.#heldOf(edge).length === 0) this.#wakeAll()
    else this.#runInOwnContext(() => this.#dispatchNewRows(edge))
  }

  async #run(): Promise<void> {
    this.#unlisten = this.#runtime.database.listen?.(OUTBOX_CHANNEL, (edge) =>
      this.#onNotification(edge),
    )
    const { timers, random } = this.#runtime.world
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
    const { database } = this.#runtime
    return [...this.#dispatchers.keys()].every((edge) => !backlogOf(database, edge)?.oldestMs)
  }

  async #sleep(): Promise<void> {
    const { clock } = this.#runtime.world
    const partitions = this.#allPartitions()
    let nextFullProbe = Deadline.in(clock, FULL_PROBE_MS)
    const dueAt: DueAt = (bind) => {
      const isFull = nextFullProbe.hasPassed()
      if (isFull) nextFullProbe = Deadline.in(clock, FULL_PROBE_MS)
      const queues = [...this.#dispatchers.keys()].map((name) => ({ name, version: 1 }))
      return `least(${selectNextDue(partitions, isFull ? noWatermark : this.#watermarkOf, bind)},
        ${selectNextWork(WAITING_TABLE, queues, bind)})`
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

  /** Renews the leases and starts a dispatch for every idle edge that is due. */
  async #poll(): Promise<void> {
    const { timeline } = this.#leases
    this.#nextBusyPoll = Deadline.in(this.#runtime.world.clock, BUSY_POLL_MS)
    if (this.#leases.isRenewalDue) {
      const isWanted = ({ edge }: Partition): boolean =>
        this.#dispatches.has(edge) || !this.#shouldYieldLeases(edge)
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
    const idle = held.filter(({ edge }) => this.#mayDispatch(edge))
    if (idle.length === 0) return
    const due = await this.#failures.track(
      ['outbox'],
      findDueEdges(this.#runtime.database, idle, this.#watermarkOf),
    )
    // An empty outbox had nothing in flight.
    this.#leases.takeInherited(idle.filter(({ edge }) => !due.has(edge)))
    for (const edge of due) this.#dispatchNow(edge)
  }

  /**
   * Advances the watermarks, checks for long-running transactions and measures the backlog. Only
   * one call runs at a time, and it never rejects.
   */
  async #runBackgroundChecks(): Promise<void> {
    const { database } = this.#runtime
    // The backlog and the metrics also scan the partitions that other relays hold.
    if (this.#watermarks.isAdvanceDue)
      await this.#watermarks
        .advance(this.#allPartitions())
        .catch((error: unknown) => this.#reportError(error))
    await this.#transactionMonitor.check().catch((error: unknown) => this.#reportError(error))
    // This runs last because counting a large backlog takes the longest.
    await this.#backlogGauge
      .measure(database, this.#watermarkOf)
      .catch((error: unknown) => this.#reportError(error))
    if ([...this.#dispatchers.keys()].some((edge) => backlogOf(database, edge)?.isQueued))
      this.#queue.start()
  }

  /** Makes the running dispatch of the edge fetch again, or starts one. */
  #dispatchNewRows(edge: string): void {
    this.#edgeWakeCounts.set(edge, (this.#edgeWakeCounts.get(edge) ?? 0) + 1)
    this.#dispatchNow(edge)
  }

  #mayDispatch(edge: string): boolean {
    const isPaused = this.#dispatchers.get(edge)?.sender.backoff.isActive() ?? true
    return !isPaused && !this.#dispatches.has(edge) && !this.#shutdown.signal.aborted
  }

  /** Dispatches the leased partitions of an edge that is known to have new rows. */
  #dispatchNow(edge: string): void {
    const dispatcher = this.#dispatchers.get(edge)
    if (dispatcher === undefined || !this.#mayDispatch(edge)) return
    const held = this.#heldOf(edge)
    if (held.length > 0) this.#dispatches.set(edge, this.#runDispatch(dispatcher, held))
  }

  #heldOf(edge: string): readonly Partition[] {
    return partitionsOf(edge).filter((each) => this.#leases.tokenOf(each) !== undefined)
  }

  /** True if this process has been unable to reach the consumer for so long that another should try. */
  #shouldYieldLeases(edge: string): boolean {
    return (this.#dispatchers.get(edge)?.sender.backoff.currentDelayMs ?? 0) > LEASE_MS
  }

  /**
   * Returns true if other relays need no notification, because this one holds all of the edge's
   * partitions or the consumer is down.
   */
  #canSkipNotify(edge: string): boolean {
    return this.#shouldYieldLeases(edge) || this.#heldOf(edge).length === PARTITIONS
  }

  #wakeCountOf(edge: string): number {
    return this.#globalWakeCount + (this.#edgeWakeCounts.get(edge) ?? 0)
  }

  /** Dispatches partitions of one edge under their current leases, until nothing more can be delivered now. */
  async #runDispatch(dispatcher: Dispatcher, partitions: readonly Partition[]): Promise<void> {
    const edge = dispatcher.sender.edge.name
    const readTokens = (): string =>
      partitionsOf(edge)
        .map((each) => this.#leases.tokenOf(each))
        .join()
    const tokens = readTokens()
    let wakeCount = this.#wakeCountOf(edge)
    try {
      const dispatching = dispatcher.dispatch(
        partitions.map(({ partition }) => partition),
        {
          // The next dispatch includes a partition that was acquired in the meantime.
          shouldContinue: () => !this.#shutdown.signal.aborted && readTokens() === tokens,
          followsCrash: this.#leases.takeInherited(partitions),
          beforeFetch: () => {
            wakeCount = this.#wakeCountOf(edge)
            if (this.#watermarks.isAdvanceDue && this.#nextBusyPoll.hasPassed())
              this.#pollWakeup.signal()
          },
          hasNewRows: () => wakeCount !== this.#wakeCountOf(edge),
          onRemoved: (count) => {
            if (count > 0) this.#idle.markBusy()
            this.#watermarks.recordDelivered(count)
          },
          watermarkOf: this.#watermarkOf,
        },
      )
      await this.#failures.track([edge], dispatching)
    } catch (error) {
      wakeCount = this.#wakeCountOf(edge)
      this.#onDatabaseError(error)
      this.#reportError(error)
    }
    this.#dispatches.delete(edge)
    // A wakeup since the last fetch had no effect, because this dispatch was still running.
    if (wakeCount !== this.#wakeCountOf(edge)) this.#dispatchNow(edge)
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
    reportError(this.#runtime, 'relay', error)
  }
}
