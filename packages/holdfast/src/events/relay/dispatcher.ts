/**
 * Makes the first attempt for the outbox rows of one edge: fetches the messages that are due, sends
 * them to the consumer and records the results. Rows that fail or are deferred are left to the retry
 * dispatcher.
 *
 * An edge has four partitions. Delivery cost is mostly round trips, and a batch of a hundred
 * messages needs about as many round trips as a single message. While deliveries succeed, the
 * dispatcher therefore fetches and sends all four partitions together. After a delivery fails, it
 * dispatches each partition separately, so that a message whose handler hangs delays only its own
 * partition. An unreachable consumer does not cause this split: it affects every partition, so the
 * whole edge backs off instead.
 *
 * Invariants:
 *   V1. Delivered rows are deleted before the next batch of their partition is sent.
 *   V2. After a delivery fails for any reason other than an unreachable consumer or broker, the
 *       partitions are dispatched separately for SPLIT_MS.
 *   V4. A flow that always fails or is slow does not delay other flows, except for later messages
 *       with the same key (`flow-breaker.ts`).
 */
import { Deadline } from '../../base/time/index.ts'
import type { EventEdge } from '../../model/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import {
  deleteAndFetch,
  deleteDelivered,
  flowOf,
  type OutboxRow,
  recordFailures,
  type WatermarkLookup,
} from '../../execution/outbox/index.ts'
import type { Broker } from '../broker/broker.ts'
import { EdgeSender, type SendControl } from './edge-sender.ts'
import { RetryDispatcher } from './retry-dispatcher.ts'
import { formatFailure, isUnreachable } from './retry-policy.ts'
import type { Undelivered } from './send-batch.ts'

/**
 * The maximum number of messages fetched per partition, which is five full send batches. While a
 * long-running transaction blocks vacuum, every fetch has to scan past deleted rows. Fetching more
 * messages at once pays that cost less often.
 */
const FETCH_SIZE_MAX = 500

/** How long the partitions of an edge are dispatched separately after a failed delivery (V2). */
const SPLIT_MS = 30_000

/** The callbacks through which the relay controls and observes a dispatch. */
export interface DispatchControl extends SendControl {
  /** Called before each fetch. The fetch may miss rows that are written after this call. */
  readonly beforeFetch: () => void
  /** True if rows are known to have been written since the last fetch began. */
  readonly hasNewRows: () => boolean
  /** Called with the number of acknowledged messages. */
  readonly onDelivered: (count: number) => void
  /** Called if the partitions have rows for the retry dispatcher. */
  readonly onFailedRows: () => void
  readonly watermarkOf: WatermarkLookup
}

/** Dispatches the messages of one edge. */
export class Dispatcher {
  readonly sender: EdgeSender
  readonly retries: RetryDispatcher
  readonly #serviceContext: ServiceContext
  readonly #edge: string
  readonly #nonBlockingTypes: readonly string[]
  /** The event types on this edge whose subscription is abandoned (`subscription-monitor.ts`). */
  readonly #abandoned: () => readonly string[]
  #splitUntil: Deadline

  constructor(
    serviceContext: ServiceContext,
    broker: Broker,
    edge: EventEdge,
    abandoned: () => readonly string[],
  ) {
    this.sender = new EdgeSender(serviceContext, broker, edge, abandoned)
    this.retries = new RetryDispatcher(serviceContext, edge.name, this.sender)
    this.#serviceContext = serviceContext
    this.#edge = edge.name
    this.#abandoned = abandoned
    // The outbox stores qualified event names.
    this.#nonBlockingTypes = edge.nonBlockingEvents.map((name) => `${edge.source}.${name}`)
    this.#splitUntil = Deadline.in(serviceContext.world.clock, 0)
  }

  /** Divides the partitions into groups that are dispatched independently. */
  groupPartitions(partitions: readonly number[]): readonly (readonly number[])[] {
    return this.sender.canCombinePartitions && this.#splitUntil.hasPassed()
      ? [partitions]
      : partitions.map((each) => [each])
  }

  /**
   * Dispatches the partitions until nothing more can be delivered now. Returns true if it stopped
   * early because the group has to be split.
   */
  async dispatch(partitions: readonly number[], control: DispatchControl): Promise<boolean> {
    const { database } = this.#serviceContext
    const { shouldContinue, isRecoveringFromCrash, watermarkOf } = control
    const mustSplit = (): boolean => partitions.length > 1 && !this.#splitUntil.hasPassed()
    const canContinue = (): boolean => shouldContinue() && !this.sender.isPaused && !mustSplit()
    const edge = this.#edge
    let delivered: readonly OutboxRow[] = []
    while (canContinue()) {
      control.beforeFetch()
      const skips = [...this.#nonBlockingTypes, ...this.#abandoned()]
      const { messages, isComplete, hasFailedRows } = await deleteAndFetch(
        database,
        { edge, partitions },
        { limit: FETCH_SIZE_MAX, skips, delivered, watermarkOf },
      )
      if (hasFailedRows) control.onFailedRows()
      const result = await this.sender.send(messages, {
        shouldContinue: canContinue,
        isRecoveringFromCrash,
        batching: partitions.length > 1 ? 'combined' : 'partitions',
        onFailure: (error) => this.#splitAfter(error),
      })
      delivered = result.delivered
      control.onDelivered(delivered.length)
      if (result.undelivered.length + result.deferred.length > 0) {
        await deleteDelivered(database, edge, delivered)
        delivered = []
      }
      const rescheduled =
        (await this.sender.recordUndelivered(result.undelivered)) +
        (await this.#defer(result.deferred))
      if (result.delivered.length + rescheduled === 0) break
      if (isComplete && result.delivered.length === messages.length && !control.hasNewRows()) break
    }
    await deleteDelivered(database, edge, delivered)
    return mustSplit()
  }

  #splitAfter(error: unknown): void {
    if (isUnreachable(error)) return
    this.#splitUntil = Deadline.in(this.#serviceContext.world.clock, SPLIT_MS)
  }

  /** Marks the rows as failed without counting an attempt, and returns their number. */
  async #defer(deferred: readonly Undelivered[]): Promise<number> {
    const failures = deferred.map(({ message: { partition, seq, id, attempts }, failure }) => ({
      partition,
      seq,
      id,
      attempts,
      error: formatFailure(failure),
      delayMs: 0,
    }))
    await recordFailures(this.#serviceContext.database, this.#edge, failures)
    for (const { message } of deferred) this.retries.add(flowOf(message.headers))
    return failures.length
  }
}
