/**
 * Entry point of `holdfast/redis`, which delivers a system's events through Redis Streams.
 *
 * @see docs/services/brokers.md for its guarantees and limitations.
 */
import type { BrokerFactory } from '../../services/context/broker-factory.ts'
import { createQueuedBroker } from '../brokers/queued-broker.ts'
import { defaultBrokerPrefix } from '../brokers/broker-prefix.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { RedisQueues } from './queues.ts'

/** Connection settings and storage limits for the Redis broker. */
export interface RedisOptions {
  /** A URL such as `redis://user:password@host:6379/0`. Use `rediss://` for TLS. */
  readonly url: string
  /**
   * The maximum number of messages that Redis stores per edge. Further events wait in the outbox.
   * @defaultValue 100,000
   */
  readonly messagesMax?: number
  /** The maximum number of bytes that Redis stores in memory per edge. @defaultValue 64 MiB */
  readonly bytesMax?: number
  /** Allows a server without an append-only file, which loses acknowledged events when it restarts. @defaultValue false */
  readonly acceptDataLoss?: boolean
  /** The prefix of Redis keys. @defaultValue `holdfast-` followed by the system name */
  readonly prefix?: string
}

const MESSAGES_MAX_DEFAULT = 100_000
const BYTES_MAX_DEFAULT = 67_108_864

/**
 * Creates a broker that delivers events through Redis Streams. Services need no changes to use it.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_CONFIG_INVALID (effect none) if `url` is not a Redis URL.
 * @example
 * await serve(shop, { broker: redis({ url: 'redis://127.0.0.1:6379' }) })
 */
export function redis(options: RedisOptions): BrokerFactory {
  const url = URL.canParse(options.url) ? new URL(options.url) : undefined
  if (url === undefined || !/^rediss?:$/.test(url.protocol)) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail:
        'the Redis URL must have the form redis://user:password@host:6379 (the value is not shown because it may contain a password)',
    })
  }
  return (context) =>
    createQueuedBroker(
      context,
      new RedisQueues(context.world, url, {
        prefix: options.prefix ?? defaultBrokerPrefix(context.system),
        acceptDataLoss: options.acceptDataLoss,
        messagesMax: options.messagesMax ?? MESSAGES_MAX_DEFAULT,
        bytesMax: options.bytesMax ?? BYTES_MAX_DEFAULT,
      }),
    )
}
