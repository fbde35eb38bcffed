/**
 * A Redis connection that opens on first use and reconnects after a failure.
 *
 * Invariants:
 *   redis-commands-are-sent-once: A command completes within REQUEST_MS_MAX and is sent only once. Commands in flight
 *     when the connection drops are rejected, and the caller decides whether to retry.
 *   suspect-redis-connections-are-closed: The connection is closed if the server has become a replica or a command
 *     times out, because the host name may now resolve to a new primary.
 *   reconnect-restores-subscriptions: Subscriptions are restored after reconnecting.
 */
import { once } from 'node:events'
import * as redis from '@redis/client'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { isError } from '../../core/base/errors/is-error.ts'

/** The timeout for connecting and for each command. */
const REQUEST_MS_MAX = 5_000

/** The ping interval. The connection is considered dead after three intervals without activity. */
const PING_INTERVAL_MS = 2_000

/** The delay between connection attempts. */
const RECONNECT_DELAY_MS = 250

/** A command name or argument. */
export type RedisArgument = string | number | Uint8Array

/** A reply from Redis. */
export type RedisReply = Buffer | string | number | null | readonly RedisReply[]

/** Converts a reply to a string. Returns '' for a missing reply or an array. */
export function replyToString(reply: RedisReply | undefined): string {
  return reply === null || reply === undefined || Array.isArray(reply) ? '' : String(reply)
}

/** A connection to the Redis server at one URL. */
export class RedisConnection {
  readonly #url: URL
  readonly #client: ReturnType<typeof createRedisClient>
  readonly #closed = new AbortController()
  #opening: Promise<unknown> | undefined

  constructor(url: URL) {
    this.#url = url
    this.#client = createRedisClient(url)
    // Callers receive errors as rejected commands. Without a listener, an error event would crash
    // the process.
    this.#client.on('error', () => {})
  }

  /** Sends a command. @throws HF_BROKER_UNAVAILABLE if Redis returns an error or does not reply. */
  async command(...args: readonly RedisArgument[]): Promise<RedisReply> {
    return this.#execute(() =>
      this.#client.sendCommand<RedisReply>(
        args.map((arg) => (typeof arg === 'object' ? Buffer.from(arg) : String(arg))),
      ),
    )
  }

  /** Subscribes to a channel. */
  async subscribe(channel: string, onMessage: () => void): Promise<void> {
    await this.#execute(() => this.#client.subscribe(channel, onMessage))
  }

  /** Closes the connection permanently and rejects all pending commands. */
  close(): void {
    this.#closed.abort(new Error('the connection was closed'))
    if (this.#client.isOpen) this.#client.destroy()
  }

  async #execute<T>(send: () => Promise<T>): Promise<T> {
    try {
      this.#closed.signal.throwIfAborted()
      if (!this.#client.isReady) await this.#waitUntilReady()
      return await send()
    } catch (error) {
      const reason = isError(error) ? error.message || error.name : String(error)
      // Disconnect explicitly (suspect-redis-connections-are-closed), which also rejects the other commands in flight.
      // The socket timeout would not close a stalled connection, because every write counts as activity.
      const shouldDisconnect =
        error instanceof redis.TimeoutReadError || reason.startsWith('READONLY')
      if (shouldDisconnect && this.#client.isOpen) this.#client.destroy()
      throw new HoldfastError('HF_BROKER_UNAVAILABLE', {
        detail: `Redis at ${this.#url.host}: ${reason}`,
      })
    }
  }

  /** Resolves when the connection is ready, and rejects if the next connection attempt fails. */
  async #waitUntilReady(): Promise<void> {
    this.#opening ??= once(this.#client, 'ready', { signal: this.#closed.signal }).finally(() => {
      this.#opening = undefined
    })
    if (!this.#client.isOpen) this.#client.connect().catch(() => {})
    await this.#opening
  }
}

// The return type is left to inference, because it depends on the options: `typeMapping` determines
// which replies are buffers.
function createRedisClient(url: URL) {
  if (!Object.hasOwn(redis, 'TimeoutReadError')) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail:
        'this version of @redis/client cannot time out a command that it has sent, so a stalled connection would stop all deliveries',
      fix: 'Install @redis/client 6.4 or later.',
    })
  }
  return redis.createClient({
    url: url.href,
    RESP: 2,
    disableOfflineQueue: true,
    // The generated permissions do not allow CLIENT SETINFO, which Redis 7.2 and later would log as a denial.
    disableClientInfo: true,
    pingInterval: PING_INTERVAL_MS,
    socket: {
      connectTimeout: REQUEST_MS_MAX,
      socketTimeout: 3 * PING_INTERVAL_MS,
      reconnectStrategy: RECONNECT_DELAY_MS,
    },
    commandOptions: {
      timeout: REQUEST_MS_MAX,
      rejectInFlight: true,
      typeMapping: { [redis.RESP_TYPES.BLOB_STRING]: Buffer },
    },
  })
}
