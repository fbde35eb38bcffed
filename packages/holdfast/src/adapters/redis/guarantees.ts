/**
 * What Redis Streams promise as Holdfast uses them. A file of its own: the map draws it without a server.
 *
 * Source: Redis, "Persistence" and "Replication": the log is flushed once a second, and replicas are told
 * after the client.
 */
import type { BrokerPromises } from '../../model/index.ts'

/** How long a parcel id is remembered, in ms: longer than any try of the relay takes. */
export const DEDUPE_MS = 120_000

/** The longest parcel, in bytes: what a consumer reads. Redis itself would take 512 MiB. */
export const PARCEL_BYTES_MAX = 1_048_576

/** The promise table. */
export const REDIS_STREAMS: BrokerPromises = {
  name: 'Redis Streams',
  acknowledged: 'broker',
  durability: 'its one server dies within two seconds, loses its disk, or fails over to a replica',
  order: 'per key',
  dedupeMs: DEDUPE_MS,
  messageBytesMax: PARCEL_BYTES_MAX,
  notPromised: [
    'That what it acknowledged is on disk: its log is flushed every second, unless `appendfsync always` is set.',
    'That a replica has what was acknowledged: it is told afterwards.',
    `That it recognizes what was sent twice after ${DEDUPE_MS / 1_000} s: the inbox does.`,
    'That an event it lost comes again, unless its edge is acknowledged end to end.',
  ],
}
