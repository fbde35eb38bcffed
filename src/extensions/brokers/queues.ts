/**
 * The minimal interface that an adapter for a message broker implements.
 *
 * Each queue holds one partition of one edge. Ordering and failures
 * are handled above this interface, in the same way for all brokers, which keeps
 * adapters small.
 *
 * Invariants of every adapter (test/conformance):
 *   put-resolves-after-storing: `put` resolves only after the broker has stored the message.
 *   queues-deliver-in-order: The messages of a queue are taken in the order in which they were stored, each only after
 *     the previous one was acknowledged.
 *   unacknowledged-messages-are-redelivered: A message that was taken but not acknowledged is redelivered.
 */
import type { Statement } from '../../core/db/connection.ts'
import type { BrokerGuarantees } from '../../core/model/broker-guarantees.ts'
import type { EventEdge } from '../../core/model/event-edge.ts'
import type { Partition } from '../../core/events/outbox/partition.ts'
import type { RelayProblem } from '../../core/events/delivery/health.ts'
import type { PrefixOwner } from './prefix-owner.ts'

/** One entry in a queue, containing a single event or a batch of events. */
export interface BrokerMessage {
  /**
   * The deduplication ID. The broker may drop a second message with the same ID, but is not
   * required to.
   */
  readonly id: string
  /** The media type of `body`. */
  readonly type: string
  readonly body: Uint8Array
}

/** A broker message that a consumer has taken from its queue. */
export interface ReceivedMessage extends Omit<BrokerMessage, 'id'> {
  /** The number of times that the message was taken before. */
  readonly redeliveries: number
  /**
   * Signals that processing continues, so that the broker does not redeliver the message. It must
   * be cheap.
   */
  keepAlive(): void
  /** Removes the message from its queue, and resolves once the broker has recorded that. */
  ack(): Promise<void>
  /** Returns the message to its position in the queue, to be redelivered after `delayMs`. */
  nack(delayMs: number): void
}

/** Consecutive messages of one queue. */
export interface Arrival {
  readonly messages: readonly Omit<BrokerMessage, 'id'>[]
  /** True if they may have been in flight when a process crashed. */
  readonly mayHaveCrashed: boolean
  /** True if the broker passes on one message at a time, however many it has. */
  readonly isOneAtATime: boolean
  /** A query that must return a row, or nothing is delivered. It costs no round trip of its own. */
  readonly precondition?: Statement
}

/** Resolves to true when the messages may be acknowledged, and to false if the precondition fails. @throws HF_DB_*, HF_OUTBOX_FULL */
export type Deliver = (edge: string, arrival: Arrival) => Promise<boolean>

/** Queues from which Holdfast takes each message. */
export interface PulledQueues extends QueuesBase {
  /** Returns the next message, or `undefined` if none arrives within `waitMs` or the signal aborts. */
  take(queue: Partition, waitMs: number, signal: AbortSignal): Promise<ReceivedMessage | undefined>
}

/** Queues whose adapter has its own readers. */
interface ReadQueues extends QueuesBase {
  /** Reads until the signal aborts, and resolves when the deliveries in progress have ended. */
  consume(deliver: Deliver, signal: AbortSignal): Promise<void>
}

/** The queues of one message broker. */
export type Queues = PulledQueues | ReadQueues

interface QueuesBase {
  readonly guarantees: BrokerGuarantees
  /**
   * Connects, and creates or verifies the queues of these edges, which must belong to `owner`.
   *
   * @throws HF_BROKER_UNAVAILABLE, HF_BROKER_MISCONFIGURED (effect none)
   */
  open(edges: readonly EventEdge[], owner: PrefixOwner): Promise<void>
  /**
   * Appends a message to a queue.
   *
   * @throws HF_BROKER_UNAVAILABLE, HF_BROKER_FULL, HF_BODY_TOO_LARGE
   */
  put(queue: Partition, message: BrokerMessage, timeoutMs: number): Promise<void>
  /** Lists what keeps the service from receiving, for its health endpoint. */
  problems?(): readonly RelayProblem[]
  close(): Promise<void>
}
