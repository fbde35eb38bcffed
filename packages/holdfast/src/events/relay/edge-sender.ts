/**
 * Sends outbox rows to the consumer of one edge, and records the failures. The dispatcher and the
 * retry dispatcher share it, and with it what is known about the consumer.
 *
 * Invariants:
 *   V3. No transaction is open while a message is in flight.
 *   V5. After a relay process crashes, the next one records each attempt as failed before making
 *       it. A message that crashes the process is therefore dead-lettered after the usual number of
 *       attempts, instead of being retried forever.
 */
import { HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import { DELIVERY_MS_MAX, type EventEdge, type System } from '../../model/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import {
  adjustBacklog,
  deleteDelivered,
  type FailureUpdate,
  flowOf,
  type OutboxRow,
  recordFailures,
} from '../../execution/outbox/index.ts'
import { sendBatch, type SendResult, type Undelivered, type Senders } from './send-batch.ts'
import type { Broker } from '../broker/broker.ts'
import { FlowBreaker } from './flow-breaker.ts'
import { inEventContext } from '../envelope/event-context.ts'
import type { Message } from '../envelope/message.ts'
import { ConsumerBackoff } from './consumer-backoff.ts'
import { capacityOf, type ConsumerCapacity } from './consumer-capacity.ts'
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

/** A delivery is slow if each of its handlers takes about this long. */
const SLOW_HANDLER_MS = 250

/** The callbacks through which the relay controls sending. */
export interface SendControl {
  readonly shouldContinue: () => boolean
  /** True while a message may crash the process that delivers it. */
  readonly isRecoveringFromCrash: () => boolean
}

/** How the rows of one fetch are sent. */
export interface SendOptions extends SendControl {
  /**
   * `'combined'`: a batch may span partitions. `'partitions'` and `'retries'`: each partition has its
   * own batches, whose sizes adapt separately for first attempts and for retries.
   */
  readonly batching: 'combined' | 'partitions' | 'retries' | 'none'
  /** Called as soon as a request has failed. */
  readonly onFailure?: (error: unknown) => void
}

/**
 * The failure that is recorded before an attempt during crash recovery. It remains if the process
 * crashes.
 */
const CRASH_ERROR = new HoldfastError('HF_CONNECTION_LOST', {
  detail: 'the process exited while delivering this message',
})

/** Sends the messages of one edge. */
export class EdgeSender {
  readonly breaker: FlowBreaker
  /** True if one request can carry messages of several partitions. */
  readonly canCombinePartitions: boolean
  readonly #serviceContext: ServiceContext
  readonly #broker: Broker
  readonly #edge: EventEdge
  readonly #backoff: ConsumerBackoff
  readonly #batchSizers = new Map<string, BatchSizer>()
  readonly #capacity: ConsumerCapacity
  readonly #canBatch: boolean
  readonly #sendsPrincipal: boolean
  readonly #unreachable: FailureStreaks
  /** The event types on this edge whose subscription is abandoned (`subscription-monitor.ts`). */
  readonly #abandoned: () => readonly string[]
  /** The IDs of the messages that are being sent although their rows say that they failed (V5). */
  readonly #recordedInAdvance = new Set<string>()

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
    this.#backoff = new ConsumerBackoff(clock, random)
    this.breaker = new FlowBreaker(clock)
    // Otherwise it would seem that all events fail, and no parked one would become a dead letter.
    broker.receiver?.onDelivered?.(({ edge: name, event }) => {
      if (name === edge.name) this.breaker.recordSuccess({ headers: { event } })
    })
    this.#capacity = capacityOf(serviceContext.system, edge)
    // A binary-mode request holds only one event, and a prepare phase needs the whole timeout. A
    // queued broker uses its own format, and handles events in parallel only within one message.
    const isOneByOne =
      broker.receiver === undefined &&
      (edge.contentMode === 'binary' || this.#capacity.hasPreparePhase)
    this.#canBatch = broker.deliverAll !== undefined && !isOneByOne
    this.#sendsPrincipal = acceptsPrincipal(serviceContext.system, edge)
    // A queued broker has a separate queue for each partition.
    this.canCombinePartitions = this.#canBatch && broker.receiver === undefined
  }

  /** True while the consumer is unreachable, and nothing should be sent to it. */
  get isPaused(): boolean {
    return this.#backoff.isActive()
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

  /** Returns true if the row only looks as if it had failed, because it is being sent. */
  isInFlight({ id }: OutboxRow): boolean {
    return this.#recordedInAdvance.has(id)
  }

  /** Sends fetched rows, and reports the delivered ones to telemetry. */
  async send(batch: readonly OutboxRow[], options: SendOptions): Promise<SendResult> {
    if (batch.length === 0) return { delivered: [], undelivered: [], deferred: [] }
    const { clock } = this.#serviceContext.world
    const readAtMs = clock.monotonicMs()
    const isCombined =
      options.batching === 'combined' && batch.length <= this.#getBatchSizer('all').size
    const result = isCombined
      ? await sendBatch(batch, this.#createSenders('all', batch.length, options))
      : await this.#sendPerPartition(batch, options)
    if (this.#recordedInAdvance.size > 0)
      for (const { id } of batch) this.#recordedInAdvance.delete(id)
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

  /** Records the failures that count against a message and returns their number. All failures are reported to telemetry. */
  async recordUndelivered(undelivered: readonly Undelivered[]): Promise<number> {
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

  async #sendPerPartition(batch: readonly OutboxRow[], options: SendOptions): Promise<SendResult> {
    const prefix = options.batching === 'retries' ? 'retries ' : ''
    const all = await Promise.all(
      [...Map.groupBy(batch, ({ partition }) => partition)].map(([partition, rows]) =>
        sendBatch(rows, this.#createSenders(prefix + partition, rows.length, options)),
      ),
    )
    return {
      delivered: all.flatMap((each) => each.delivered),
      undelivered: all.flatMap((each) => each.undelivered),
      deferred: all.flatMap((each) => each.deferred),
    }
  }

  #createSenders(
    sizerName: string,
    count: number,
    { shouldContinue, isRecoveringFromCrash, batching, onFailure }: SendOptions,
  ): Senders {
    const { target, name } = this.#edge
    const batchSizer = this.#getBatchSizer(sizerName)
    const { clock } = this.#serviceContext.world
    const send = (messages: readonly OutboxRow[], deliver: () => Promise<void>): Promise<void> =>
      this.#sendAndTrack(
        messages,
        isRecoveringFromCrash() ? () => this.#sendWithCrashRecord(messages, deliver) : deliver,
      ).catch((error: unknown) => {
        onFailure?.(error)
        throw error
      })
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
      const startedMs = clock.monotonicMs()
      if (first !== undefined && messages.length === 1) {
        await sendOne(first)
        // Otherwise a size of 1 would never grow again.
        if (batchSizer.size === 1) batchSizer.recordSuccess(clock.monotonicMs() - startedMs)
        return
      }
      const all = messages.map((each) => toMessage(name, each, this.#sendsPrincipal))
      try {
        await send(messages, async () => this.#broker.deliverAll?.(target, all, DELIVERY_MS_MAX))
        batchSizer.recordSuccess(clock.monotonicMs() - startedMs)
      } catch (error) {
        batchSizer.recordFailure()
        throw error
      }
    }
    const { keysPerLane, eventsPerInstance, hasPreparePhase } = this.#capacity
    const isBatched = this.#canBatch && batching !== 'none'
    const lanesWanted = Math.ceil(count / (isBatched ? eventsPerInstance : keysPerLane))
    return {
      sendOne,
      ...(isBatched ? { sendMany } : {}),
      batchSizeMax: () => Math.min(batchSizer.size, hasPreparePhase ? keysPerLane : Infinity),
      needsDistinctKeys: hasPreparePhase,
      lanes:
        lanesWanted > 1 ? Math.min(lanesWanted, this.#broker.countInstances?.(target) ?? 1) : 1,
      keysPerLane,
      shouldContinue,
      findDeferralReason: ({ headers, hasFailed }) =>
        hasFailed ? undefined : this.breaker.findDeferralReason(flowOf(headers)),
    }
  }

  #getBatchSizer(sizerName: string): BatchSizer {
    const batchSizer =
      this.#batchSizers.get(sizerName) ?? new BatchSizer(this.#capacity.keysPerLane)
    this.#batchSizers.set(sizerName, batchSizer)
    return batchSizer
  }

  /** Sends the messages, and updates the consumer backoff and the breaker with the result. */
  async #sendAndTrack(messages: readonly OutboxRow[], send: () => Promise<void>): Promise<void> {
    const { clock } = this.#serviceContext.world
    const startedMs = clock.monotonicMs()
    const recordDuration = (isWasted: boolean): void => {
      const durationMs = clock.monotonicMs() - startedMs
      const handlerMs = durationMs / Math.ceil(messages.length / this.#capacity.keysPerLane)
      if (isWasted || handlerMs >= SLOW_HANDLER_MS) this.breaker.recordWaste(messages, durationMs)
    }
    try {
      await send()
      this.#backoff.reset()
      this.#unreachable.recordSuccess(this.#edge.name)
      for (const each of messages) this.breaker.recordSuccess(each)
      recordDuration(false)
    } catch (error) {
      if (isUnreachable(error)) {
        // The backoff starts immediately and not after the batch, so that concurrent sends for other
        // keys stop too.
        this.#backoff.recordFailure(error)
        this.#unreachable.recordFailure(this.#edge.name, error)
      } else {
        this.#recordBreakerFailure(messages, error)
        recordDuration(messages.some(({ hasFailed }) => !hasFailed))
      }
      throw error
    }
  }

  /** A failed batch is ignored, because it does not identify a message. */
  #recordBreakerFailure([message, ...others]: readonly OutboxRow[], error: unknown): void {
    // An expired message is dead-lettered immediately, so it is no reason to slow down.
    if (message === undefined || others.length > 0 || isHoldfastError(error, 'HF_EVENT_EXPIRED'))
      return
    if (this.#attributeFailure(message, error) === 'subscription') return
    this.breaker.recordFailure(message, error)
  }

  #attributeFailure({ headers: { event } }: OutboxRow, failure: unknown): FailureSource {
    if (isUnhandled(failure) && this.#abandoned().includes(event)) return 'subscription'
    // Messages that crash their consumer must become dead letters, however many there are. A health
    // probe tells them from an outage (H3 in `http-push.ts`).
    if (isHoldfastError(failure, 'HF_CONNECTION_LOST')) return 'message'
    return this.breaker.isSuspect(event) ? 'consumer' : 'message'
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
    // Only the first row of a key may fail, because retries are not sent in order.
    const byKey = Map.groupBy(messages, ({ key }, index) => key || index)
    const firsts = [...byKey.values()].flatMap((rows) => rows.slice(0, 1))
    for (const { id } of firsts) this.#recordedInAdvance.add(id)
    const crashRecords = firsts.map((each) =>
      toFailureUpdates(each, decideRetry(CRASH_ERROR, each.attempts, world.random)),
    )
    await recordFailures(database, this.#edge.name, crashRecords.flat())
    try {
      await send()
      // The rows are deleted now, because another in-flight message may crash the process.
      await deleteDelivered(database, this.#edge.name, messages)
    } catch (error) {
      const reverted = firsts.map((each) => ({
        ...each,
        error: formatFailure(error),
        delayMs: 0,
      }))
      if (isUnreachable(error)) await recordFailures(database, this.#edge.name, reverted)
      throw error
    }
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
 * Returns false if the subscriber's contract declares no principal. A subscriber that this release
 * does not know may need it.
 */
function acceptsPrincipal({ services, external }: System, { target }: EventEdge): boolean {
  const subscriber = [...services, ...external].find(({ name }) => name === target)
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
