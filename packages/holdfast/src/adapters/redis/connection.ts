/**
 * One connection to Redis by its own client, made when it is needed and again after it broke.
 *
 * Invariants:
 *   R1. A command ends within REQUEST_MS_MAX, and is sent once: what was under way when the connection
 *       broke is rejected, and whoever sent it decides.
 *   R2. A server that became a replica is left, and so is one that does not answer a command in time: its name may
 *       lead to the new primary by now.
 *   R3. What is listened to is listened to again over the next connection.
 */
import { once } from 'node:events'
import { createClient, RESP_TYPES, TimeoutReadError } from '@redis/client'
import { HoldfastError } from '../../errors/index.ts'

/** The longest wait for a connection, or for one answer, in ms. */
const REQUEST_MS_MAX = 5_000

/** Between two signs of life, in ms; after three without one the connection is dead. */
const PING_MS = 2_000

/** Between two tries to connect, in ms. */
const RETRY_MS = 250

/** What a command is made of. */
export type Word = string | number | Uint8Array

/** What Redis answers. */
export type Answer = Buffer | string | number | null | readonly Answer[]

/** The answer as text; '' if it is none. */
export function textOf(answer: Answer | undefined): string {
  return answer === null || answer === undefined || Array.isArray(answer) ? '' : String(answer)
}

/** A connection by its address. */
export class RedisConnection {
  readonly #url: URL
  readonly #client: ReturnType<typeof clientOf>
  readonly #end = new AbortController()
  #opening: Promise<unknown> | undefined

  constructor(url: URL) {
    this.#url = url
    this.#client = clientOf(url)
    // Whoever waits is told; without a listener an error would end the process.
    this.#client.on('error', () => {})
  }

  /** @throws HF_BROKER_UNAVAILABLE if there was no answer, or one that says no. */
  async command(...words: readonly Word[]): Promise<Answer> {
    return this.#asking(() =>
      this.#client.sendCommand<Answer>(
        words.map((word) => (typeof word === 'object' ? Buffer.from(word) : String(word))),
      ),
    )
  }

  /** Hears what is published to a channel, or to all that a pattern with `*` names, from now on. */
  async hear(channel: string, told: (channel: string, body: Uint8Array) => void): Promise<void> {
    const heard = (body: Buffer, from: Buffer): void => told(String(from), body)
    await this.#asking(() =>
      channel.endsWith('*')
        ? this.#client.pSubscribe(channel, heard, true)
        : this.#client.subscribe(channel, heard, true),
    )
  }

  /** Ends it for good; whatever waits is rejected. */
  close(): void {
    this.#end.abort(new Error('it was closed'))
    if (this.#client.isOpen) this.#client.destroy()
  }

  async #asking<T>(ask: () => Promise<T>): Promise<T> {
    try {
      this.#end.signal.throwIfAborted()
      if (!this.#client.isReady) await this.#opened()
      return await ask()
    } catch (error) {
      const why = error instanceof Error ? error.message || error.name : String(error)
      // Whatever else is under way there is told the same. Silence alone would not end it: each write is a sign of life.
      const isLeft = error instanceof TimeoutReadError || why.startsWith('READONLY')
      if (isLeft && this.#client.isOpen) this.#client.destroy()
      throw new HoldfastError('HF_BROKER_UNAVAILABLE', {
        detail: `Redis at ${this.#url.host}: ${why}`,
      })
    }
  }

  /** Resolves with the next connection, and rejects if the next try fails. */
  async #opened(): Promise<void> {
    this.#opening ??= once(this.#client, 'ready', { signal: this.#end.signal }).finally(() => {
      this.#opening = undefined
    })
    if (!this.#client.isOpen) this.#client.connect().catch(() => {})
    await this.#opening
  }
}

// Its type follows from its options, and says which answers are bytes.
function clientOf(url: URL) {
  return createClient({
    url: url.href,
    RESP: 2,
    disableOfflineQueue: true,
    pingInterval: PING_MS,
    socket: {
      connectTimeout: REQUEST_MS_MAX,
      socketTimeout: 3 * PING_MS,
      reconnectStrategy: RETRY_MS,
    },
    commandOptions: {
      timeout: REQUEST_MS_MAX,
      rejectInFlight: true,
      typeMapping: { [RESP_TYPES.BLOB_STRING]: Buffer },
    },
  })
}
