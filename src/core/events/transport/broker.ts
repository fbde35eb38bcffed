/**
 * The interface between the relay and the transport that delivers messages to a consumer.
 *
 * There are two implementations. `http-push.ts` calls the consumer directly, so the acknowledgment
 * comes from the consumer. `queued-broker.ts` stores messages in a message broker's queues, which
 * acknowledge them immediately and deliver them later.
 *
 * Invariants of every implementation (test/conformance):
 *   delivery-resolves-after-commit: A delivery resolves only after the consumer has committed every effect, now or
 *     earlier. A queued broker resolves once it has stored the messages.
 *   failed-delivery-rejects-in-time: A failed delivery rejects within `timeoutMs`, and its effects may or may not have
 *     been committed. A `PartialDeliveryError` has the consumer's answer for each event.
 *   one-delivery-keeps-key-order: Messages with the same key that are delivered together take effect in order.
 */
import type { BrokerGuarantees } from '../../model/broker-guarantees.ts'
import type { WireHandler } from '../../base/world/network.ts'
import type { Message } from '../envelope/message.ts'
import type { RelayProblem } from '../delivery/health.ts'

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
   * Delivers messages of one edge together, and asks the consumer to answer within a second. If the
   * broker lacks this method, messages are sent one at a time.
   */
  deliverAll?(target: string, messages: readonly Message[], timeoutMs: number): Promise<void>
  /** Resolves to true if `target` and its database work. It never rejects. @defaultValue they do */
  probe?(target: string): Promise<boolean>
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
  /** Disconnects from the broker. */
  close(): Promise<void>
}

/** How the events of one worker travel. */
export interface Transport {
  readonly broker: Broker
  /** Carries the edges that bypass `broker`. */
  readonly direct: Broker
  /** Waits for the handlers that continue after their response, if no server does. */
  drain?(): Promise<void>
}
