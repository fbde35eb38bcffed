/**
 * Delivers the outbox rows of one edge: fetches the messages that are due, sends them to the
 * consumer and records the results.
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
 *   V3. No transaction is open while a message is in flight.
 *   V4. An event type that always fails does not delay other types, except for later messages with
 *       the same key.
 *   V5. After a relay process crashes, the next one records each attempt as failed before making
 *       it. A message that crashes the process is therefore dead-lettered after the usual number of
 *       attempts, instead of being retried forever.
 */
import { Deadline } from '../../base/time/index.ts'
import { HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import { DELIVERY_MS_MAX, type EventEdge, type System } from '../../model/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import {
  adjustBacklog,
  deleteAndFetch,
  type FailureUpdate,
  type WatermarkLookup,
  recordFailures,
  type OutboxRow,
  deleteDelivered,
} from '../../execution/outbox/index.ts'
import { sendBatch, type SendResult, type Undelivered, type Senders } from './send-batch.ts'
import type { Broker } from '../broker/broker.ts'
import { EventTypeBreaker } from './event-type-breaker.ts'
import { inEventContext } from '../envelope/event-context.ts'
import type { Message } from '../envelope/message.ts'
import { ConsumerBackoff } from './consumer-backoff.ts'
import { BatchSizer } from './batch-sizer.ts'
import { FailureStreaks, type RelayProblem } from './health.ts'
import {
  formatFailure,
  type FailureSource,
  isUnreachable,
  isUnhandled,
  decideRetry,
  type RetryDecision,
} from './retry-policy.ts'
import { LEASE_MS } from './partition-leases.ts'

/**
 * The maximum number of messages fetched per partition, which is five full send batches. While a
 * long-running transaction blocks vacuum, every fetch has to scan past deleted rows. Fetching more
 * messages at once pays that cost less often.
 */
const FETCH_SIZE_MAX = 500

/** How long the partitions of an edge are dispatched separately after a failed delivery (V2). */
const SPLIT_MS = 30_000

/** The callbacks through which the relay controls and observes a dispatch. */
export interface DispatchControl {
  readonly shouldContinue: () => boolean
  /** True while a message may crash the process that delivers it. */
  readonly isRecoveringFromCrash: () => boolean
  /** Called before each fetch. The fetch may miss rows that are written after this call. */
  readonly beforeFetch: () => void
  /** True if rows are known to have been written since the last fetch began. */
  readonly hasNewRows: () => boolean
  /** Called with the number of acknowledged messages. */
  readonly onDelivered: (count: number) => void
  readonly watermarkOf: WatermarkLookup
}

/**
 * The failure that is recorded before an attempt during crash recovery. It remains if the process
 * crashes.
 */
const CRASH_ERROR = new HoldfastError('HF_CONNECTION_LOST', {
  detail: 'the process exited while delivering this message',
})

type SendControl = Pick<DispatchControl, 'shouldContinue' | 'isRecoveringFromCrash'>

/** Dispatches the messages of one edge. */
export class Dispatcher {
  readonly #serviceContext: ServiceContext
  readonly #broker: Broker
  readonly #edge: EventEdge
  readonly #nonBlockingTypes: readonly string[]
  readonly #backoff: ConsumerBackoff
  readonly #breaker: EventTypeBreaker
  readonly #batchSizers = new Map<number | 'all', BatchSizer>()
  readonly #canCombinePartitions: boolean
  readonly #canBatch: boolean
  readonly #sendsPrincipal: boolean
  readonly #unreachable: FailureStreaks
  /** The event types on this edge whose subscription is abandoned (`subscription-monitor.ts`). */
  readonly #abandoned: () => readonly string[]
  #splitUntil: Deadline

  constructor(
    serviceContext: ServiceContext,
    broker: Broker,
    edge: EventEdge,
    abandoned: () => readonly string[],
  ) {
    const { clock, random } = serviceContext.world
    this.#serviceContext = serviceContext
    this.#broker = broker
    this.#edge = edge
    this.#abandoned = abandoned
    this.#unreachable = new FailureStreaks(clock)
    // The outbox stores qualified event names.
    this.#nonBlockingTypes = edge.nonBlockingEvents.map((name) => `${edge.source}.${name}`)
    this.#backoff = new ConsumerBackoff(clock, random)
    this.#breaker = new EventTypeBreaker(
      { clock, random },
      edge.events.map((name) => `${edge.source}.${name}`),
    )
    // A binary-mode request holds only one event. A queued broker always uses its own format.
    const isOneByOne = edge.contentMode === 'binary' && broker.receiver === undefined
    this.#canBatch =
      broker.deliverAll !== undefined &&
      !isOneByOne &&
      !hasPreparePhase(serviceContext.system, edge)
    this.#sendsPrincipal = acceptsPrincipal(serviceContext.system, edge)
    // A queued broker has a separate queue for each partition.
    this.#canCombinePartitions = this.#canBatch && broker.receiver === undefined
    this.#splitUntil = Deadline.in(clock, 0)
  }

  /** True while nothing should be sent to the consumer. */
  get isPaused(): boolean {
    return this.#backoff.isActive() || this.#breaker.isEdgePaused
  }

  /**
   * True if this process has been unable to reach the consumer for so long that another process
   * should try.
   */
  get shouldYieldLeases(): boolean {
    return this.#backoff.currentDelayMs > LEASE_MS
  }

  /** Reports the consumer or broker if it has been unreachable for some time. */
  problems(): readonly RelayProblem[] {
    return this.#unreachable.problems()
  }

  /** Divides the partitions into groups that are dispatched independently. */
  groupPartitions(partitions: readonly number[]): readonly (readonly number[])[] {
    return this.#canCombinePartitions && this.#splitUntil.hasPassed()
      ? [partitions]
      : partitions.map((each) => [each])
  }

  /**
   * Dispatches the partitions until nothing more can be delivered now. Returns true if it stopped
   * early because the group has to be split.
   */
  async dispatch(partitions: readonly number[], control: DispatchControl): Promise<boolean> {
    const { database } = this.#serviceContext
    const { shouldContinue, watermarkOf } = control
    const mustSplit = (): boolean => partitions.length > 1 && !this.#splitUntil.hasPassed()
    const canContinue = (): boolean => shouldContinue() && !this.isPaused && !mustSplit()
    const edge = this.#edge.name
    let delivered: readonly OutboxRow[] = []
    while (canContinue()) {
      control.beforeFetch()
      const { pausedTypes } = this.#breaker
      const skips = [...this.#nonBlockingTypes, ...this.#abandoned()]
      const { messages, isComplete } = await deleteAndFetch(
        database,
        { edge, partitions },
        { limit: FETCH_SIZE_MAX, skips, pausedTypes, delivered, watermarkOf },
      )
      const result = await this.#send(messages, partitions, {
        shouldContinue: canContinue,
        isRecoveringFromCrash: control.isRecoveringFromCrash,
      })
      delivered = result.delivered
      control.onDelivered(delivered.length)
      if (result.undelivered.length + result.deferred.length > 0) {
        await deleteDelivered(database, edge, delivered)
        delivered = []
      }
      const rescheduled =
        (await this.#recordUndelivered(result.undelivered)) +
        (await this.#deferRows(result.deferred))
      if (result.delivered.length + rescheduled === 0) break
      if (isComplete && result.delivered.length === messages.length && !control.hasNewRows()) break
    }
    await deleteDelivered(database, edge, delivered)
    return mustSplit()
  }

  /** Sends the fetched rows and reports the delivered ones to telemetry. */
  async #send(
    batch: readonly OutboxRow[],
    partitions: readonly number[],
    sendControl: SendControl,
  ): Promise<SendResult> {
    const { clock } = this.#serviceContext.world
    const readAtMs = clock.monotonicMs()
    const size = this.#getBatchSizer('all').size
    const result =
      partitions.length > 1 && batch.length <= size
        ? await sendBatch(batch, this.#createSenders('all', sendControl))
        : await this.#sendPerPartition(batch, partitions, sendControl)
    adjustBacklog(this.#serviceContext.database, this.#edge.name, -result.delivered.length)
    const sinceReadMs = clock.monotonicMs() - readAtMs
    for (const each of result.delivered) {
      this.#serviceContext.onTelemetry({
        type: 'event.delivered',
        ...this.#telemetryFields(each),
        attempts: each.attempts + 1,
        lagMs: (each.headers.waitedMs ?? 0) + each.ageMs + sinceReadMs,
      })
    }
    return result
  }

  async #sendPerPartition(
    batch: readonly OutboxRow[],
    partitions: readonly number[],
    sendControl: SendControl,
  ): Promise<SendResult> {
    const all = await Promise.all(
      partitions.map((partition) =>
        sendBatch(
          batch.filter((each) => each.partition === partition),
          this.#createSenders(partition, sendControl),
        ),
      ),
    )
    return {
      delivered: all.flatMap((each) => each.delivered),
      undelivered: all.flatMap((each) => each.undelivered),
      deferred: all.flatMap((each) => each.deferred),
    }
  }

  #createSenders(
    partitionOrAll: number | 'all',
    { shouldContinue, isRecoveringFromCrash }: SendControl,
  ): Senders {
    const { target, name } = this.#edge
    const batchSizer = this.#getBatchSizer(partitionOrAll)
    const { clock } = this.#serviceContext.world
    const send = (messages: readonly OutboxRow[], deliver: () => Promise<void>): Promise<void> =>
      this.#sendAndTrack(
        messages,
        isRecoveringFromCrash() ? () => this.#sendWithCrashRecord(messages, deliver) : deliver,
      )
    const sendOne = (message: OutboxRow): Promise<void> =>
      send([message], () =>
        this.#broker.deliver(
          target,
          toMessage(name, message, this.#sendsPrincipal),
          DELIVERY_MS_MAX,
        ),
      )
    const sendMany = async (messages: readonly OutboxRow[]): Promise<void> => {
      const [first] = messages
      if (first !== undefined && messages.length === 1) return sendOne(first)
      const startedMs = clock.monotonicMs()
      const all = messages.map((each) => toMessage(name, each, this.#sendsPrincipal))
      try {
        await send(messages, async () => this.#broker.deliverAll?.(target, all, DELIVERY_MS_MAX))
        batchSizer.recordSuccess(clock.monotonicMs() - startedMs)
      } catch (error) {
        batchSizer.recordFailure()
        throw error
      }
    }
    return {
      sendOne,
      ...(this.#canBatch ? { sendMany } : {}),
      batchSizeMax: () => batchSizer.size,
      shouldContinue,
      isPaused: ({ headers }) => this.#breaker.isPaused(headers.event),
    }
  }

  #getBatchSizer(partitionOrAll: number | 'all'): BatchSizer {
    const batchSizer = this.#batchSizers.get(partitionOrAll) ?? new BatchSizer()
    this.#batchSizers.set(partitionOrAll, batchSizer)
    return batchSizer
  }

  /**
   * Sends the messages, and updates the consumer backoff and the event type breaker with the
   * result.
   */
  async #sendAndTrack(messages: readonly OutboxRow[], send: () => Promise<void>): Promise<void> {
    try {
      await send()
      this.#backoff.reset()
      this.#unreachable.recordSuccess(this.#edge.name)
      for (const event of new Set(messages.map(({ headers }) => headers.event)))
        this.#breaker.recordSuccess(event)
    } catch (error) {
      if (!isUnreachable(error)) {
        this.#splitUntil = Deadline.in(this.#serviceContext.world.clock, SPLIT_MS)
        this.#recordBreakerFailure(messages, error)
      }
      // The backoff starts immediately and not after the batch, so that concurrent sends for other
      // keys stop too.
      if (isUnreachable(error)) {
        this.#backoff.recordFailure(error)
        this.#unreachable.recordFailure(this.#edge.name, error)
      }
      throw error
    }
  }

  /**
   * Reports a failure to the event type breaker. A failed batch is ignored, because it does not
   * identify a message.
   */
  #recordBreakerFailure([message, ...others]: readonly OutboxRow[], error: unknown): void {
    // An expired message is dead-lettered immediately, so it is no reason to slow down.
    if (message === undefined || others.length > 0 || isHoldfastError(error, 'HF_EVENT_EXPIRED'))
      return
    if (this.#attributeFailure(message, error) === 'subscription') return
    this.#breaker.recordFailure({ id: message.id, event: message.headers.event }, error)
  }

  #attributeFailure({ headers: { event } }: OutboxRow, failure: unknown): FailureSource {
    if (isUnhandled(failure) && this.#abandoned().includes(event)) return 'subscription'
    return this.#breaker.isOpen(event) ? 'consumer' : 'message'
  }

  /**
   * Records the failures that count against a message and returns their number. All failures are
   * reported to telemetry.
   */
  async #recordUndelivered(undelivered: readonly Undelivered[]): Promise<number> {
    const decisions = undelivered.map(({ message, failure }) => ({
      message,
      decision: decideRetry(
        failure,
        message.attempts,
        this.#serviceContext.world.random,
        this.#attributeFailure(message, failure),
      ),
    }))
    const failures = decisions.flatMap(({ message, decision }) =>
      toFailureUpdates(message, decision),
    )
    await recordFailures(this.#serviceContext.database, this.#edge.name, failures)
    for (const { message, decision } of decisions) {
      inEventContext(message.headers.traceparent, this.#edge.name, () =>
        this.#serviceContext.onTelemetry({
          type: 'event.delivery_failed',
          ...this.#telemetryFields(message),
          attempts: decision.kind === 'unreachable' ? message.attempts : decision.attempts,
          retryInMs: this.#retryInMs(decision),
          error: decision.error,
        }),
      )
    }
    return failures.length
  }

  /**
   * Sends messages that may crash the process. A failure is recorded first, and is reverted if the
   * consumer was unreachable.
   */
  async #sendWithCrashRecord(
    messages: readonly OutboxRow[],
    send: () => Promise<void>,
  ): Promise<void> {
    const { database, world } = this.#serviceContext
    const crashRecords = messages.map((each) =>
      toFailureUpdates(each, decideRetry(CRASH_ERROR, each.attempts, world.random)),
    )
    await recordFailures(database, this.#edge.name, crashRecords.flat())
    try {
      await send()
      // The rows are deleted now, because another in-flight message may crash the process.
      await deleteDelivered(database, this.#edge.name, messages)
    } catch (error) {
      const reverted = messages.map((each) => ({
        ...each,
        error: formatFailure(error),
        delayMs: 0,
      }))
      if (isUnreachable(error)) await recordFailures(database, this.#edge.name, reverted)
      throw error
    }
  }

  /**
   * Marks the rows of paused event types as failed and returns their number. Later fetches skip
   * them while the type is paused, which makes room for other types.
   */
  async #deferRows(deferred: readonly OutboxRow[]): Promise<number> {
    const breaker = this.#breaker
    if (breaker.isEdgePaused) return 0
    const failures = deferred
      .filter(({ hasFailed, headers }) => !hasFailed && breaker.isPaused(headers.event))
      .map(({ partition, seq, id, attempts, headers }) => {
        const error = formatFailure(breaker.lastFailureOf(headers.event))
        return { partition, seq, id, attempts, error, delayMs: 0 }
      })
    await recordFailures(this.#serviceContext.database, this.#edge.name, failures)
    breaker.recordDeferred(failures.length)
    return failures.length
  }

  #retryInMs(decision: RetryDecision): number | undefined {
    if (decision.kind === 'unreachable') return this.#backoff.remainingMs()
    return decision.kind === 'retry' ? decision.delayMs : undefined
  }

  #telemetryFields({ id, key, headers }: OutboxRow): {
    service: string
    edge: string
    event: string
    id: string
    key: string
  } {
    const { service } = this.#serviceContext
    return { service: service.name, edge: this.#edge.name, event: headers.event, id, key }
  }
}

/** Returns the update for a message's row, or none if the failure was unrelated to the message. */
function toFailureUpdates(
  { partition, seq, id }: OutboxRow,
  decision: RetryDecision,
): readonly FailureUpdate[] {
  if (decision.kind === 'unreachable') return []
  const { error, attempts } = decision
  const delayMs = decision.kind === 'dead' ? undefined : decision.delayMs
  return [{ partition, seq, id, error, attempts, delayMs }]
}

/**
 * Returns true if a handler on the edge has a prepare phase. Such events are not batched, because
 * each calls other services and a whole batch could exceed the delivery timeout.
 */
function hasPreparePhase({ services }: System, { source, target }: EventEdge): boolean {
  const subscriptions = services.find(({ name }) => name === target)?.subscriptions ?? []
  return subscriptions.some(
    ({ event, handler }) => event.contract === source && handler.prepare !== undefined,
  )
}

/**
 * Returns false if the subscriber's contract declares no principal. A subscriber that this release
 * does not know may need it.
 */
function acceptsPrincipal({ services }: System, { target }: EventEdge): boolean {
  const subscriber = services.find(({ name }) => name === target)
  return subscriber === undefined || subscriber.contract['~contract'].principal !== undefined
}

function toMessage(
  edge: string,
  { id, key, payload, headers, attempts }: OutboxRow,
  sendsPrincipal: boolean,
): Message {
  return {
    id,
    edge,
    event: headers.event,
    key,
    payload,
    time: headers.time,
    traceparent: headers.traceparent,
    ...(headers.since === undefined ? {} : { ageFrom: headers.since }),
    ...(headers.hlc === undefined ? {} : { hlc: headers.hlc }),
    ...(headers.principal === undefined || !sendsPrincipal ? {} : { principal: headers.principal }),
    ...(headers.version === undefined ? {} : { version: headers.version }),
    ...(headers.streamPosition === undefined ? {} : { streamPosition: headers.streamPosition }),
    attempt: attempts + 1,
  }
}
