/**
 * The delivery guarantees of a broker, as data. The map shows them on every event edge, so that the
 * effect of a weaker broker is visible.
 *
 * A guarantee is a number or an enumerated value if code can use it, and free text if only a
 * person can evaluate it.
 */
import { deepFreeze } from './freeze.ts'

/**
 * How a CloudEvent is encoded in a request: as one JSON value (`structured`), or with its
 * attributes in headers (`binary`).
 *
 * @see CloudEvents 1.0.2, HTTP protocol binding, section 3
 */
export type ContentMode = 'structured' | 'binary'

/** The delivery guarantees of one broker. */
export interface BrokerGuarantees {
  /** The display name, such as `HTTP push` or `Kafka R3`. */
  readonly name: string
  /** Who lets the outbox delete an event: the `broker` that has stored it, or the `consumer` that has committed its effect. */
  readonly ack: 'broker' | 'consumer'
  /** The condition under which an acknowledged message can be lost. */
  readonly durability: string
  /** The order in which the messages of one edge arrive. */
  readonly order: 'per key' | 'none'
  /**
   * The broker's own deduplication window, in milliseconds. 0 means that it does not deduplicate.
   */
  readonly dedupeMs: number
  /** The maximum size of a message, including its attributes, in bytes. */
  readonly messageBytesMax: number
  /** What the broker does not guarantee, one item per entry. */
  readonly notGuaranteed: readonly string[]
}

/** The guarantees without a broker, when the relay posts each message directly to its consumer. */
export const HTTP_PUSH: BrokerGuarantees = deepFreeze({
  name: 'HTTP push',
  ack: 'consumer',
  durability: "the emitter's database is lost",
  order: 'per key',
  dedupeMs: 0,
  messageBytesMax: 1_048_576,
  notGuaranteed: [
    'Storage outside the outbox. While the consumer is unavailable, its events wait in the outbox.',
  ],
})
