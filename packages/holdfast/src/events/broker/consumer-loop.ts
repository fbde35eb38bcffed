/**
 * The consumer loop, which takes messages from the service's broker queues and delivers them to its
 * inbox.
 *
 * A message that cannot be processed must not block its queue. If the sender is waiting for a
 * reply, it receives the result and decides whether to retry. Otherwise, a failed event is parked
 * in the consumer's own outbox. There the relay applies the same retry and dead-letter rules as at
 * a producer, and only that event's key is blocked.
 *
 * Invariants:
 *   I1. A broker message is acknowledged only after each of its events has been committed or
 *       parked, or a reply has been sent.
 *   I2. Order is preserved per key: an event that follows a parked event with the same key is
 *       parked behind it.
 *   I3. A failure that is unrelated to the event (the database or a dependency is down, or the
 *       service is draining) parks nothing. The message is requeued with increasing backoff, up to
 *       REDELIVERIES_MAX times. After that it is parked, because a dependency may be failing for
 *       this event alone. If the edge has just delivered other events, it is parked after a second.
 *   I4. A message that was redelivered more often than that is assumed to crash its consumer. It is
 *       parked without another attempt, and the relay then records each attempt before making it
 *       (V5 in `events/relay/edge-sender.ts`).
 *   I5. No error ends the loop, and one queue cannot block another.
 *   I6. The queue determines the producer. A message with an event of another edge or producer is
 *       forged, and is neither delivered nor parked.
 *   I7. A message holds its queue for at most two delivery timeouts. Its remaining events are then
 *       parked, and the relay separates the slow ones from the others. They are parked at once if an
 *       override has rejected one.
 *   I8. A redelivery does not bring back an event that an operator has skipped.
 */
import { type Code, HoldfastError } from '../../base/errors/index.ts'
import { parseDateMs, sleep } from '../../base/world/index.ts'
import { problemReply } from '../../rpc/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import { reportError } from '../../telemetry/index.ts'
import { encodeConsumerAck } from './consumer-ack.ts'
import {
  EVENT_MEDIA_TYPE,
  BATCH_MEDIA_TYPE,
  type Envelope,
  readEnvelope,
  readEnvelopes,
  writeEnvelope,
  writeEnvelopes,
} from '../envelope/envelope.ts'
import { isAcknowledged, type LocalDelivery } from './local-delivery.ts'
import { Parking } from './parking.ts'
import { PARTITIONS, type Partition } from '../../execution/outbox/index.ts'
import { responseToError } from './http-push.ts'
import type { Queues, ReceivedMessage } from './queues.ts'
import { backoffMs, delayMs, isUnavailable, OUTAGE_ATTEMPTS_MAX } from '../relay/retry-policy.ts'
import { Deadline } from '../../base/time/index.ts'
import { isOverridden } from '../../policy/index.ts'

/** The longest wait for the next message. A lost pull request goes unnoticed for this long. */
const TAKE_WAIT_MS = 5_000

/** The timeout of one delivery, which is the same as over HTTP. */
const DELIVERY_TIMEOUT_MS = 10_000

const FROM_QUEUE = { timeoutMs: DELIVERY_TIMEOUT_MS, holdsQueue: true }

/** The interval between keep-alive signals while a message is being processed. */
const KEEP_ALIVE_INTERVAL_MS = 5_000

/**
 * The number of times that a message is requeued after unrelated failures, which takes about 30
 * seconds.
 */
const REDELIVERIES_MAX = OUTAGE_ATTEMPTS_MAX

/** If an edge has delivered an event this recently, the outage may affect only one shard or tenant. */
const PARTIAL_OUTAGE = { deliveredWithinMs: 30_000, redeliveriesMax: 3 }

/** No delivery of a message starts after this time, which one that times out has always used up. */
const HOLD_MS_MAX = 0.8 * DELIVERY_TIMEOUT_MS

/**
 * The number of redeliveries after which a message whose sender waits for a reply is assumed to
 * crash its consumer. Such a message is never requeued on purpose, so a redelivery usually means a
 * crash, but one or two crashes may have other causes.
 */
const CRASHES_MAX = 2

/** Consumes the broker queues of one service. */
export class ConsumerLoop {
  readonly #serviceContext: ServiceContext
  readonly #queues: Queues
  readonly #inbox: LocalDelivery
  readonly #shutdown = new AbortController()
  readonly #deliveredAtMs = new Map<string, number>()
  /** They are called with each event that the loop has delivered. */
  readonly listeners: Set<(envelope: Envelope) => void> = new Set()
  #loops: readonly Promise<void>[] = []

  constructor(serviceContext: ServiceContext, queues: Queues, inbox: LocalDelivery) {
    this.#serviceContext = serviceContext
    this.#queues = queues
    this.#inbox = inbox
  }

  /** Starts one loop per queue. Call it only once. */
  start(): void {
    const { service, system } = this.#serviceContext
    const edges = system.eventEdges.filter(
      ({ source, target }) => target === service.name && source !== target,
    )
    this.#loops = edges.flatMap(({ name, nonBlockingEvents, source }) =>
      Array.from({ length: PARTITIONS }, async (_, partition) => {
        const queue = { edge: name, partition }
        const skipped = nonBlockingEvents.map((each) => `${source}.${each}`)
        await this.#consumeQueue(queue, new Parking(this.#serviceContext, queue, skipped))
      }),
    )
  }

  /** Stops after the messages in progress have finished. */
  async stop(): Promise<void> {
    this.#shutdown.abort()
    await Promise.all(this.#loops)
  }

  async #consumeQueue(queue: Partition, parking: Parking): Promise<void> {
    const { timers, random } = this.#serviceContext.world
    const { signal } = this.#shutdown
    let failures = 0
    while (!signal.aborted) {
      try {
        const received = await this.#queues.take(queue, TAKE_WAIT_MS, signal)
        if (received !== undefined) await this.#process(queue, received, parking)
        failures = 0
      } catch (error) {
        this.#reportError(error)
        await sleep(timers, backoffMs(failures, random), signal).catch(() => {})
        failures += 1
      }
    }
  }

  async #process(queue: Partition, received: ReceivedMessage, parking: Parking): Promise<void> {
    const stopKeepAlive = this.#startKeepAlive(received)
    try {
      const requeueError =
        received.replyTo === undefined
          ? await this.#deliverOrPark(queue, received, parking)
          : await this.#deliverAndReply(queue, received, received.replyTo)
      if (requeueError === undefined) return await received.ack()
      this.#reportError(requeueError)
      received.nack(delayMs(requeueError, received.redeliveries, this.#serviceContext.world.random))
    } catch (error) {
      // A database query failed, so the message is not the cause.
      received.nack(delayMs(error, received.redeliveries, this.#serviceContext.world.random))
      throw error
    } finally {
      stopKeepAlive()
    }
  }

  /** Delivers the message and replies with the result. The sender is responsible for retries. */
  async #deliverAndReply(
    { edge }: Partition,
    { type, body, redeliveries }: ReceivedMessage,
    replyTo: string,
  ): Promise<undefined> {
    const source = sourceOf(edge)
    const response =
      redeliveries > CRASHES_MAX
        ? problemReply(createCrashError(redeliveries))
        : await this.#inbox.deliver({ type, body, source, ...FROM_QUEUE })
    this.#queues.reply(replyTo, encodeConsumerAck(response))
  }

  /**
   * Commits or parks every event in the message. Returns an error if the message has to be requeued
   * instead.
   */
  async #deliverOrPark(
    queue: Partition,
    received: ReceivedMessage,
    parking: Parking,
  ): Promise<HoldfastError | undefined> {
    const hold = Deadline.in(this.#serviceContext.world.clock, HOLD_MS_MAX)
    const shouldRequeue = (failure: HoldfastError): boolean =>
      isUnrelatedToMessage(failure) &&
      !hold.hasPassed() &&
      received.redeliveries < this.#redeliveriesMaxOf(queue)
    const decoded = [received, ...(received.following ?? [])].flatMap((each) =>
      this.#decode(queue, each),
    )
    // A broker that combines messages can divide them differently next time, and counts only the first part as redelivered.
    const isNew = received.redeliveries === 0 && received.following === undefined
    const wanted = isNew ? decoded : await parking.withoutDeadLetters(decoded)
    const blocked = new Set(await parking.findBlockedKeys(wanted.map(({ key }) => key)))
    const envelopes = await parking.parkOverridden(wanted)
    const unblocked = envelopes.filter(({ key }) => !blocked.has(key))
    let remaining = envelopes
    let hasMetOverride = false
    const isPoison = received.redeliveries > REDELIVERIES_MAX
    const deliverOne = async (each: Envelope): Promise<HoldfastError | undefined> =>
      isPoison ? createCrashError(received.redeliveries) : this.#deliver(queue, [each])
    if (unblocked.length > 1 && !isPoison) {
      const failure = await this.#deliver(queue, unblocked)
      if (failure !== undefined && shouldRequeue(failure)) return failure
      hasMetOverride = isOverridden(failure)
      // If the batch failed, the events are delivered one at a time to find the one that caused it.
      if (failure === undefined) remaining = envelopes.filter(({ key }) => blocked.has(key))
    }
    for (const each of remaining) {
      const isDeferred = blocked.has(each.key) || hasMetOverride || hold.hasPassed()
      const failure = isDeferred ? undefined : await deliverOne(each)
      if (failure === undefined && !isDeferred) continue
      if (failure !== undefined && shouldRequeue(failure)) return failure
      hasMetOverride ||= isOverridden(failure)
      await parking.park(each, failure)
      if (each.key !== '') blocked.add(each.key)
    }
    return undefined
  }

  #redeliveriesMaxOf({ edge }: Partition): number {
    const sinceMs =
      this.#serviceContext.world.clock.monotonicMs() - (this.#deliveredAtMs.get(edge) ?? -Infinity)
    return sinceMs < PARTIAL_OUTAGE.deliveredWithinMs
      ? PARTIAL_OUTAGE.redeliveriesMax
      : REDELIVERIES_MAX
  }

  /** Delivers the events, and returns the error if they were not committed. */
  async #deliver(
    { edge }: Partition,
    envelopes: readonly Envelope[],
  ): Promise<HoldfastError | undefined> {
    const { name } = this.#serviceContext.service
    const source = sourceOf(edge)
    const messages = envelopes.map((each) => ({ ...each, attempt: 1 }))
    const [first] = messages
    if (first === undefined) return undefined
    const isSingle = messages.length === 1
    const response = await this.#inbox.deliver({
      type: isSingle ? EVENT_MEDIA_TYPE : BATCH_MEDIA_TYPE,
      body: isSingle ? writeEnvelope(first, source) : writeEnvelopes(messages, source),
      source,
      ...FROM_QUEUE,
      traceparent: isSingle ? first.traceparent : undefined,
    })
    if (!isAcknowledged(response)) return responseToError(first, name, response)
    this.#deliveredAtMs.set(edge, this.#serviceContext.world.clock.monotonicMs())
    for (const each of envelopes) this.#reportDelivered(each)
    return undefined
  }

  #reportDelivered(envelope: Envelope): void {
    for (const listener of this.listeners) listener(envelope)
    const { system, service, world, onTelemetry } = this.#serviceContext
    const { edge, event, id, key, time } = envelope
    // The producer's relay reports a delivery, but another program has none.
    if (!system.external.some(({ name }) => name === sourceOf(edge))) return
    const lagMs = Math.max(0, world.clock.wallMs() - (parseDateMs(time) || Infinity))
    onTelemetry({
      type: 'event.delivered',
      service: service.name,
      edge,
      event,
      id,
      key,
      attempts: 1,
      lagMs,
    })
  }

  /** Decodes the events in a message. An invalid message is reported and treated as empty. */
  #decode(
    { edge }: Partition,
    { type, body }: Pick<ReceivedMessage, 'type' | 'body'>,
  ): readonly Envelope[] {
    try {
      const envelopes = type === BATCH_MEDIA_TYPE ? readEnvelopes(body) : [readEnvelope(body)]
      assertBelongTo(edge, envelopes)
      return envelopes
    } catch (error) {
      this.#reportError(error)
      return []
    }
  }

  /** Sends keep-alive signals until the returned function is called. */
  #startKeepAlive(received: ReceivedMessage): () => void {
    const { timers } = this.#serviceContext.world
    const schedule = (): (() => void) =>
      timers.after(KEEP_ALIVE_INTERVAL_MS, () => {
        received.keepAlive()
        cancel = schedule()
      })
    let cancel = schedule()
    return () => cancel()
  }

  #reportError(error: unknown): void {
    reportError(this.#serviceContext, 'broker consumer', error)
  }
}

/**
 * Returns true if the failure is unrelated to this message, so that other messages would fail too.
 */
function isUnrelatedToMessage(failure: HoldfastError): boolean {
  return (
    isUnavailable(failure) && !isOverridden(failure) && !PRODUCER_INSTANCE_CODES.has(failure.code)
  )
}

/**
 * These errors come from a producer instance with a newer release or a fast clock. Messages from
 * other instances may still succeed.
 */
const PRODUCER_INSTANCE_CODES: ReadonlySet<Code> = new Set([
  'HF_EVENT_VERSION_UNSUPPORTED',
  'HF_CLOCK_SKEW',
])

/** Creates the error for a message that repeatedly crashed its consumer. */
function createCrashError(times: number): HoldfastError {
  const detail = `the consumer stopped responding ${times} times while processing this message`
  return new HoldfastError('HF_CONNECTION_LOST', { detail })
}

/** @throws HF_CALLER_DENIED (effect none) if an event does not belong in the edge's queue (I6). */
function assertBelongTo(edge: string, envelopes: readonly Envelope[]): void {
  const eventPrefix = `${sourceOf(edge)}.`
  const forged = envelopes.find((each) => each.edge !== edge || !each.event.startsWith(eventPrefix))
  if (forged === undefined) return
  throw new HoldfastError('HF_CALLER_DENIED', {
    edge,
    detail: `a message in the queue of ${edge} was discarded, because it claims to be ${forged.event} over ${forged.edge}`,
    fix: "Find out who published it, and check the broker's permissions.",
  })
}

function sourceOf(edge: string): string {
  return edge.slice(0, edge.indexOf('>'))
}
