/**
 * The delivery guarantees of Redis Streams as Holdfast uses them. They are in a separate module so
 * that the map can show them without a Redis server.
 *
 * Source: the Redis documentation on persistence and replication. The append-only file is flushed
 * once per second, and replication is asynchronous.
 */
import type { BrokerGuarantees } from '../../core/model/broker-guarantees.ts'

/**
 * How long a message ID is retained for deduplication. This is longer than any delivery attempt of
 * the relay.
 */
export const DEDUPE_MS = 120_000

/** The largest message that a consumer reads, in bytes. Redis itself accepts 512 MiB. */
export const MESSAGE_BYTES_MAX = 1_048_576

/** The guarantees of the Redis Streams broker. */
export const REDIS_STREAMS: BrokerGuarantees = {
  name: 'Redis Streams',
  ack: 'broker',
  durability:
    'its single server crashes within two seconds, loses its disk, or fails over to a replica',
  order: 'per key',
  dedupeMs: DEDUPE_MS,
  messageBytesMax: MESSAGE_BYTES_MAX,
  notGuaranteed: [
    'An acknowledged message may not be on disk yet. The append-only file is flushed once per second unless `appendfsync always` is set.',
    'An acknowledged message may not be on a replica yet, because replication is asynchronous.',
    `The broker does not detect duplicates after ${DEDUPE_MS / 1_000} s. The inbox does.`,
    'An event that the broker loses is not sent again.',
  ],
}
