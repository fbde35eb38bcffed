/**
 * Implements the broker queue interface on Redis Streams.
 *
 * As in the relay, polling guarantees delivery and notifications only reduce latency. A waiting
 * consumer is woken by Pub/Sub, but also polls twice per second.
 *
 * Invariants, in addition to those of `extensions/brokers/queues.ts`:
 *   one-claim-per-queue: At most one message of a queue is claimed at a time, by one consumer. The claim expires after
 *     CLAIM_TIMEOUT_MS without a heartbeat.
 *   restarts-add-no-consumer: The group of a queue gains no consumer when a process starts, stops or crashes.
 *   lossy-redis-is-refused: Startup fails if the server could evict acknowledged messages, or if it would lose them on
 *     restart and `acceptDataLoss` is not set.
 */
import { Deadline } from '../../core/base/time/deadline.ts'
import type { BrokerMessage, PulledQueues, ReceivedMessage } from '../brokers/queues.ts'
import { type Partition, PARTITIONS } from '../../core/events/outbox/partition.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import type { BrokerGuarantees } from '../../core/model/broker-guarantees.ts'
import type { EventEdge } from '../../core/model/event-edge.ts'
import { sleep } from '../../core/base/world/wait.ts'
import type { World } from '../../core/base/world/world.ts'
import type { PrefixOwner } from '../brokers/prefix-owner.ts'
import { claimPrefix } from './claim-prefix.ts'
import { type RedisReply, RedisConnection, replyToString } from './connection.ts'
import { DEDUPE_MS, MESSAGE_BYTES_MAX, REDIS_STREAMS } from './guarantees.ts'
import { edgePrefix } from './names.ts'
import {
  ACK_SCRIPT,
  CLAIM_SCRIPT,
  DELETE_CONSUMERS_SCRIPT,
  PUBLISH_SCRIPT,
  SET_IDLE_SCRIPT,
} from './scripts.ts'

/** The key prefix and the storage limits per edge. */
export interface RedisQueueSettings {
  readonly prefix: string
  readonly acceptDataLoss?: boolean | undefined
  readonly messagesMax: number
  readonly bytesMax: number
}

/** How long a claim on a message lasts without a heartbeat. Heartbeats are sent every 5 seconds. */
const CLAIM_TIMEOUT_MS = 30_000

/** The polling interval for a queue without notifications. */
const POLL_INTERVAL_MS = 500

/** The delay before a failed subscription is retried. */
const SUBSCRIBE_RETRY_MS = 2_000

/** The Redis queues for the event edges of one service. */
export class RedisQueues implements PulledQueues {
  readonly guarantees: BrokerGuarantees = REDIS_STREAMS
  readonly #world: World
  readonly #settings: RedisQueueSettings
  readonly #commands: RedisConnection
  readonly #subscriber: RedisConnection
  readonly #closed = new AbortController()
  /**
   * For each queue, the number of notifications received and a function that wakes the waiting
   * consumer.
   */
  readonly #notifications = new Map<string, { count: number; wake: () => void }>()

  constructor(world: World, url: URL, settings: RedisQueueSettings) {
    this.#world = world
    this.#settings = settings
    this.#commands = new RedisConnection(url)
    this.#subscriber = new RedisConnection(url)
  }

  async open(edges: readonly EventEdge[], owner: PrefixOwner): Promise<void> {
    const info = await this.#fetchInfo()
    const needsPersistence = edges.length > 0 && this.#settings.acceptDataLoss !== true
    const problem = findConfigProblem(info, needsPersistence)
    if (problem !== undefined) {
      await this.close()
      throw new HoldfastError('HF_BROKER_MISCONFIGURED', {
        detail: `the Redis server ${problem}`,
        effect: 'none',
      })
    }
    if (edges.length > 0) await claimPrefix(this.#commands, this.#settings.prefix, owner)
  }

  /** Returns the output of the INFO command. */
  async #fetchInfo(): Promise<string> {
    try {
      return replyToString(await this.#commands.command('INFO', 'everything'))
    } catch (error) {
      if (!isHoldfastError(error)) throw error
      throw new HoldfastError(error.code, { detail: error.detail, effect: 'none', cause: error })
    }
  }

  async put(queue: Partition, message: BrokerMessage): Promise<void> {
    const { edge } = queue
    if (message.body.length > MESSAGE_BYTES_MAX) {
      throw new HoldfastError('HF_BODY_TOO_LARGE', {
        edge,
        detail: `the message has ${message.body.length} bytes, but the limit is ${MESSAGE_BYTES_MAX}`,
        fix: 'Store the data elsewhere and put a reference to it in the event.',
        effect: 'none',
      })
    }
    const { messagesMax, bytesMax } = this.#settings
    const name = this.#streamKey(queue)
    const partitionKeys = Array.from({ length: PARTITIONS }, (_, partition) =>
      this.#streamKey({ edge, partition }),
    )
    const keys = [name, `${name}:id:${message.id}`, this.#byteCountKey(queue), ...partitionKeys]
    const { type, body } = message
    const stored = await this.#runScript(PUBLISH_SCRIPT, keys, [
      DEDUPE_MS,
      messagesMax,
      bytesMax,
      type,
      body,
    ])
    if (stored === 1) return
    throw new HoldfastError('HF_BROKER_FULL', {
      edge,
      detail: `the edge has reached its limit of ${messagesMax} messages or ${bytesMax} bytes in Redis`,
    })
  }

  async take(
    queue: Partition,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<ReceivedMessage | undefined> {
    const name = this.#streamKey(queue)
    const isFirstRead = !this.#notifications.has(name)
    if (isFirstRead) this.#deleteUnusedConsumers(name)
    const notifications = this.#getNotifications(name)
    const limit = Deadline.in(this.#world.clock, waitMs)
    while (!signal.aborted && !limit.hasPassed()) {
      const countBefore = notifications.count
      const reply = await this.#runScript(CLAIM_SCRIPT, [name], [CLAIM_TIMEOUT_MS])
      const [state, id, fields, redeliveries] = replyToArray(reply)
      if (state === 0)
        return this.#toReceivedMessage(
          queue,
          replyToString(id),
          replyToArray(fields),
          Number(redeliveries),
        )
      const timeoutMs = Math.min(
        POLL_INTERVAL_MS,
        limit.remainingMs(),
        state === -1 ? POLL_INTERVAL_MS : Number(state),
      )
      if (notifications.count === countBefore)
        await this.#waitForNotification(notifications, timeoutMs, signal)
    }
    return undefined
  }

  async close(): Promise<void> {
    this.#closed.abort()
    this.#commands.close()
    this.#subscriber.close()
  }

  #deleteUnusedConsumers(name: string): void {
    // No delivery depends on it. It fails for a new queue, and for a Redis user who lacks the script's commands.
    this.#runScript(DELETE_CONSUMERS_SCRIPT, [name], []).catch(() => undefined)
  }

  #toReceivedMessage(
    queue: Partition,
    id: string,
    fields: readonly RedisReply[],
    redeliveries: number,
  ): ReceivedMessage {
    const name = this.#streamKey(queue)
    const [, type, , body] = fields
    const bytes = body instanceof Uint8Array ? body : EMPTY
    const setIdleTime = (idleMs: number): void => {
      // A lost heartbeat can only cause a duplicate, which the inbox discards.
      this.#runScript(SET_IDLE_SCRIPT, [name], [id, redeliveries + 1, idleMs]).catch(
        () => undefined,
      )
    }
    return {
      type: replyToString(type),
      body: bytes,
      redeliveries,
      keepAlive: () => setIdleTime(0),
      ack: async () => {
        await this.#runScript(ACK_SCRIPT, [name, this.#byteCountKey(queue)], [id, bytes.length])
      },
      nack: (delayMs) => setIdleTime(Math.max(0, Math.floor(CLAIM_TIMEOUT_MS - delayMs))),
    }
  }

  /** Waits for a notification, for at most `timeoutMs`. */
  async #waitForNotification(
    notifications: { wake: () => void },
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    const woken = new AbortController()
    const wake = (): void => woken.abort()
    notifications.wake = wake
    await sleep(this.#world.timers, timeoutMs, AbortSignal.any([woken.signal, signal])).catch(
      () => {},
    )
  }

  #getNotifications(name: string): { count: number; wake: () => void } {
    const existing = this.#notifications.get(name)
    if (existing !== undefined) return existing
    const notifications = { count: 0, wake: () => {} }
    this.#notifications.set(name, notifications)
    void this.#subscribe(name, () => {
      notifications.count += 1
      notifications.wake()
    })
    return notifications
  }

  /**
   * Subscribes, and retries until it succeeds. Polling and redelivery make up for anything missed
   * in the meantime.
   */
  async #subscribe(channel: string, onMessage: () => void): Promise<void> {
    const { signal } = this.#closed
    while (!signal.aborted) {
      try {
        return await this.#subscriber.subscribe(channel, onMessage)
      } catch {
        await sleep(this.#world.timers, SUBSCRIBE_RETRY_MS, signal).catch(() => {})
      }
    }
  }

  async #runScript(
    script: string,
    keys: readonly string[],
    args: readonly (string | number | Uint8Array)[],
  ): Promise<RedisReply> {
    try {
      return await this.#commands.command('EVAL', script, keys.length, ...keys, ...args)
    } catch (error) {
      if (!isHoldfastError(error) || !error.detail.includes('OOM ')) throw error
      throw new HoldfastError('HF_BROKER_FULL', { detail: error.detail, cause: error })
    }
  }

  #streamKey({ edge, partition }: Partition): string {
    return `${edgePrefix(this.#settings.prefix, edge)}${partition}`
  }

  #byteCountKey({ edge }: Partition): string {
    return `${edgePrefix(this.#settings.prefix, edge)}bytes`
  }
}

const EMPTY = new Uint8Array()

function replyToArray(reply: RedisReply | undefined): readonly RedisReply[] {
  return Array.isArray(reply) ? reply : []
}

/**
 * Describes why the server's configuration cannot provide the guarantees, or returns `undefined` if
 * it can.
 */
export function findConfigProblem(info: string, needsPersistence: boolean): string | undefined {
  const valueOf = (name: string): string =>
    new RegExp(`^${name}:(.*?)\r?$`, 'm').exec(info)?.[1] ?? ''
  const major = Number.parseInt(valueOf('redis_version'), 10)
  if (!(major >= 7))
    return `has version ${valueOf('redis_version') || 'unknown'}. Upgrade to version 7 or later.`
  if (valueOf('cluster_enabled') === '1')
    return 'runs in cluster mode, which is not supported. Use a single server, with or without replicas.'
  if (valueOf('maxmemory') !== '0' && valueOf('maxmemory_policy') !== 'noeviction')
    return `evicts data when it is full (maxmemory-policy ${valueOf('maxmemory_policy')}). Set maxmemory-policy to noeviction.`
  if (needsPersistence && valueOf('aof_enabled') !== '1')
    return 'loses acknowledged messages on restart. Set `appendonly yes`, or accept that with HOLDFAST_BROKER_ACCEPT_DATA_LOSS=true.'
  return undefined
}
