/**
 * `holdfast/redis`: Redis Streams as the broker of a system's events.
 *
 * @see docs/redis.md for what it promises and what it does not.
 */
import { type BrokerOf, queuedBroker } from '../../messaging/index.ts'
import { HoldfastError } from '../../errors/index.ts'
import { RedisQueues } from './queues.ts'

/** Where Redis is, and what is kept there. */
export interface RedisOptions {
  /** `redis://user:password@host:6379/0`, or `rediss://` for TLS. */
  readonly url: string
  /** Parcels of one edge that Redis keeps; beyond them events wait in the outbox. @defaultValue 100,000 */
  readonly messagesMax?: number
  /** Bytes of one edge that Redis keeps, all in its memory. @defaultValue 64 MiB */
  readonly bytesMax?: number
  /** Begins the names of keys. @defaultValue `holdfast-` and the name of the system */
  readonly prefix?: string
}

const MESSAGES_MAX_DEFAULT = 100_000
const BYTES_MAX_DEFAULT = 67_108_864

/**
 * Events travel over Redis. The services stay as they are.
 *
 * @throws HF_CONFIG_INVALID (effect none) if the address is none of Redis.
 * @example
 * await serve(shop, { broker: redis({ url: 'redis://127.0.0.1:6379' }) })
 */
export function redis(options: RedisOptions): BrokerOf {
  const url = URL.canParse(options.url) ? new URL(options.url) : undefined
  if (url === undefined || !/^rediss?:$/.test(url.protocol)) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail:
        'the address of Redis must look like redis://user:password@host:6379 (it is not shown)',
    })
  }
  return (site) =>
    queuedBroker(
      site,
      new RedisQueues(site.world, url, {
        prefix: options.prefix ?? `holdfast-${site.system.name.replaceAll(/[^\w-]/g, '_')}`,
        messagesMax: options.messagesMax ?? MESSAGES_MAX_DEFAULT,
        bytesMax: options.bytesMax ?? BYTES_MAX_DEFAULT,
      }),
    )
}
