/**
 * Delivers messages through a message broker's queues.
 *
 * With `ack: 'broker'`, a delivery is complete as soon as the broker has stored it. Otherwise it is
 * acknowledged end to end: the relay keeps its outbox row until the consumer replies, so the broker
 * may lose messages without harm.
 *
 * A broker may drop a second message with the same ID. That saves work with broker acknowledgments,
 * but is harmful end to end: a broker that lost a message may still remember its ID and drop the
 * retry. Each end-to-end attempt therefore has its own ID.
 *
 * Invariants:
 *   E1. An end-to-end delivery resolves only when the consumer confirms that the effect is
 *       committed.
 *   E2. With broker acknowledgments, a given set of events has the same broker message ID on every
 *       attempt.
 *   E3. Events that a service sends to itself are delivered in process.
 *   E4. Acknowledgments from servers that are known to lose messages are not trusted, regardless of
 *       the edge's `ack` option.
 */
import { createHash } from 'node:crypto'
import { assert, HoldfastError } from '../../base/errors/index.ts'
import type { BrokerGuarantees, EventEdge } from '../../model/index.ts'
import { uuid, type WireHandler, type WireResponse, withDeadline } from '../../base/world/index.ts'
import { servesRequests, type ServiceContext } from '../../execution/context/index.ts'
import type { Broker, BrokerReceiver } from './broker.ts'
import { decodeConsumerAck } from './consumer-ack.ts'
import {
  EVENT_MEDIA_TYPE,
  BATCH_MEDIA_TYPE,
  writeEnvelope,
  writeEnvelopes,
} from '../envelope/envelope.ts'
import { ConsumerLoop } from './consumer-loop.ts'
import type { Message } from '../envelope/message.ts'
import { isAcknowledged, LocalDelivery } from './local-delivery.ts'
import { partitionOf, type Partition } from '../../execution/outbox/index.ts'
import { responseToError } from './http-push.ts'
import type { BrokerMessage, Queues } from './queues.ts'

/** Creates a service's broker on top of these queues. */
export function createQueuedBroker(serviceContext: ServiceContext, queues: Queues): Broker {
  return new QueuedBroker(serviceContext, queues)
}

class QueuedBroker implements Broker {
  readonly guarantees: BrokerGuarantees
  readonly receiver: BrokerReceiver
  readonly #serviceContext: ServiceContext
  readonly #queues: Queues
  readonly #inbox = new LocalDelivery()
  /**
   * The deliveries that are waiting for a reply, by correlation ID. The relay's in-flight limit
   * bounds this map.
   */
  readonly #pendingReplies = new Map<string, (response: WireResponse) => void>()
  #address = ''

  constructor(serviceContext: ServiceContext, queues: Queues) {
    this.#serviceContext = serviceContext
    this.#queues = queues
    this.guarantees = queues.guarantees
    const consumerLoop = new ConsumerLoop(serviceContext, queues, this.#inbox)
    this.receiver = {
      start: async (inbox) => this.#start(inbox, consumerLoop),
      stop: async () => consumerLoop.stop(),
      problems: () => queues.problems?.() ?? [],
      onDelivered: (listener) => void consumerLoop.listeners.add(listener),
      close: async () => queues.close(),
    }
  }

  async deliver(target: string, message: Message, timeoutMs: number): Promise<void> {
    await this.#send(target, [message], timeoutMs)
  }

  async deliverAll(target: string, messages: readonly Message[], timeoutMs: number): Promise<void> {
    if (messages.length > 0) await this.#send(target, messages, timeoutMs)
  }

  async #start(inbox: WireHandler, consumerLoop: ConsumerLoop): Promise<void> {
    const { service, system } = this.#serviceContext
    this.#inbox.open(inbox)
    await this.#queues.open(
      system.eventEdges.filter(
        ({ source, target, topic, isPushed }) =>
          topic === undefined &&
          !isPushed &&
          source !== target &&
          (source === service.name || target === service.name),
      ),
    )
    this.#address = this.#queues.listen((correlationId, body) => {
      const response = decodeConsumerAck(body)
      if (response !== undefined) this.#pendingReplies.get(correlationId)?.(response)
    })
    if (servesRequests(this.#serviceContext.role)) consumerLoop.start()
  }

  /** Sends one broker message per partition. */
  async #send(target: string, messages: readonly Message[], timeoutMs: number): Promise<void> {
    const { name: source } = this.#serviceContext.service
    const groups = target === source ? [messages] : Map.groupBy(messages, partitionOf).values()
    const sends = [...groups].map(async (group) => this.#sendGroup(target, group, timeoutMs))
    const failed = (await Promise.allSettled(sends)).find(({ status }) => status === 'rejected')
    if (failed?.status === 'rejected') throw failed.reason
  }

  async #sendGroup(target: string, messages: readonly Message[], timeoutMs: number): Promise<void> {
    const [first] = messages
    assert(first !== undefined, 'a broker message must contain at least one event')
    const { name: source } = this.#serviceContext.service
    const brokerMessage = buildBrokerMessage(messages, source)
    if (target === source) {
      const response = await this.#inbox.deliver({ ...brokerMessage, source, timeoutMs })
      return throwIfUnacknowledged(first, target, response)
    }
    const queue = { edge: first.edge, partition: partitionOf(first) }
    const isTrusted = this.#findEdge(first).ack === 'broker' && this.#queues.isTrusted !== false
    if (isTrusted) return this.#queues.put(queue, brokerMessage, timeoutMs)
    throwIfUnacknowledged(
      first,
      target,
      await this.#sendAndAwaitReply(queue, brokerMessage, { first, target, timeoutMs }),
    )
  }

  /** Sends the message and returns the consumer's reply. */
  async #sendAndAwaitReply(
    queue: Partition,
    brokerMessage: BrokerMessage,
    { first, target, timeoutMs }: { first: Message; target: string; timeoutMs: number },
  ): Promise<WireResponse> {
    const { random, clock, timers } = this.#serviceContext.world
    const correlationId = uuid(random, clock.wallMs())
    const { promise, resolve, reject } = Promise.withResolvers<WireResponse>()
    const timed = withDeadline(timers, timeoutMs, () =>
      createAckTimeoutError(
        first,
        `${this.guarantees.name} accepted ${first.event}, but ${target}`,
        timeoutMs,
      ),
    )
    timed.signal.addEventListener('abort', () => reject(timed.signal.reason), { once: true })
    this.#pendingReplies.set(correlationId, resolve)
    try {
      const replyTo = `${this.#address}.${correlationId}`
      const put = this.#queues.put(
        queue,
        { ...brokerMessage, id: correlationId, replyTo },
        timeoutMs,
      )
      const [response] = await Promise.all([promise, put])
      return response
    } finally {
      this.#pendingReplies.delete(correlationId)
      timed.release()
    }
  }

  #findEdge({ edge }: Message): EventEdge {
    const found = this.#serviceContext.system.eventEdges.find(({ name }) => name === edge)
    assert(found !== undefined, `the system must have the edge ${edge}`)
    return found
  }
}

function buildBrokerMessage(messages: readonly Message[], source: string): BrokerMessage {
  const [first] = messages
  assert(first !== undefined, 'a broker message must contain at least one event')
  if (messages.length === 1)
    return { id: first.id, type: EVENT_MEDIA_TYPE, body: writeEnvelope(first, source) }
  const ids = messages.map(({ id }) => id).join(' ')
  return {
    id: createHash('sha256').update(ids).digest('hex'),
    type: BATCH_MEDIA_TYPE,
    body: writeEnvelopes(messages, source),
  }
}

function throwIfUnacknowledged(message: Message, target: string, response: WireResponse): void {
  if (!isAcknowledged(response)) throw responseToError(message, target, response)
}

function createAckTimeoutError(
  { edge }: Message,
  subject: string,
  timeoutMs: number,
): HoldfastError {
  return new HoldfastError('HF_EVENT_UNACKNOWLEDGED', {
    edge,
    detail: `${subject} did not acknowledge it within ${timeoutMs} ms`,
  })
}
