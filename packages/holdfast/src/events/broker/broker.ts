/**
 * The interface between the relay and the transport that delivers messages to a consumer.
 *
 * There are two implementations. `http-push.ts` calls the consumer directly, so the acknowledgment
 * comes from the consumer. `queued-broker.ts` stores messages in a message broker's queues, which
 * acknowledge them immediately and deliver them later.
 *
 * Invariants of every implementation (test/conformance):
 *   R1. A delivery resolves only after the consumer has committed every effect, now or earlier. On
 *       an edge with `ack: 'broker'`, a queued broker resolves once it has stored the messages.
 *   R2. A failed delivery rejects within `timeoutMs`, and its effects may or may not have been
 *       committed.
 *   R3. Messages with the same key that are delivered together take effect in order.
 */
import type { BrokerGuarantees } from '../../model/index.ts'
import type { WireHandler } from '../../base/world/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import type { Message } from '../envelope/message.ts'
import type { RelayProblem } from '../relay/health.ts'

/** Delivers messages to the service named `target`. */
export interface Broker {
  /** The broker's delivery guarantees, which the map displays. */
  readonly guarantees: BrokerGuarantees
  /**
   * Delivers one message.
   *
   * @throws HoldfastError with any code. The relay retains the message and retries.
   */
  deliver(target: string, message: Message, timeoutMs: number): Promise<void>
  /**
   * Delivers several messages of one edge together. If the broker lacks this method, the relay
   * sends messages one at a time. It also does that after a batch fails, to find the message that
   * caused the failure.
   */
  deliverAll?(target: string, messages: readonly Message[], timeoutMs: number): Promise<void>
  /** Returns how many instances of `target` can each receive a delivery. @defaultValue 1 */
  countInstances?(target: string): number
  /** Receives messages from the broker. It is absent if producers call the service directly. */
  readonly receiver?: BrokerReceiver
}

/** The receiving side of a queued broker, which passes this service's messages to its inbox. */
export interface BrokerReceiver {
  /**
   * Connects and starts passing each message to the service's inbox as a request. Call it only
   * once.
   *
   * @throws HF_BROKER_UNAVAILABLE, HF_BROKER_MISCONFIGURED (effect none)
   */
  start(inbox: WireHandler): Promise<void>
  /**
   * Stops receiving, and resolves when the messages in progress have finished. Sending still works.
   */
  stop(): Promise<void>
  /** Lists what keeps the service from receiving, for its health endpoint. */
  problems?(): readonly RelayProblem[]
  /** Reports each event that takes effect without being parked. The relay does not see those. */
  onDelivered?(listener: (delivered: Pick<Message, 'edge' | 'event'>) => void): void
  /** Disconnects from the broker. */
  close(): Promise<void>
}

/** Creates the broker for one service. */
export interface BrokerFactory {
  (serviceContext: ServiceContext): Broker
  /** True for Kafka, which needs tables in the service's database, and supports named topics. */
  readonly isKafka?: boolean
}
