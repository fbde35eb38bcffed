/**
 * Queues in Redis Streams.
 *
 * Looking is the truth and a notice is a favour, as at the relay: who waits for a parcel is woken by what
 * is published, and looks twice a second nevertheless.
 *
 * Invariants: M1 to M3 of the port, and
 *   S1. One parcel of a queue is in one pair of hands, for HOLD_MS unless its holder gives a sign of life.
 *   S2. A server that would forget what it acknowledged, to make room or at a restart, is refused at the
 *       start where its word counts.
 */
import { Deadline } from '../../time/index.ts'
import type { Parcel, Queues, Taken } from '../../messaging/index.ts'
import { type Partition, PARTITIONS } from '../../outbox/index.ts'
import { HoldfastError, isHoldfastError } from '../../errors/index.ts'
import type { BrokerPromises, EventEdge } from '../../model/index.ts'
import { sleep, uuid, type World } from '../../world/index.ts'
import { type Answer, RedisConnection, textOf } from './connection.ts'
import { DEDUPE_MS, PARCEL_BYTES_MAX, REDIS_STREAMS } from './guarantees.ts'
import { DONE, HOLD, PUT, TAKE } from './scripts.ts'

/** What is kept, and under which names. */
export interface Bounds {
  readonly prefix: string
  readonly messagesMax: number
  readonly bytesMax: number
}

/** For so long a parcel is its holder's without a sign of life, in ms: one comes every 5 s. */
const HOLD_MS = 30_000

/** Between two looks at a queue of which nothing was heard, in ms. */
const LOOK_MS = 500

/** Between two tries to listen where nobody answers, in ms. */
const LISTEN_MS = 2_000

/** The queues of one service's edges. */
export class RedisQueues implements Queues {
  readonly promises: BrokerPromises = REDIS_STREAMS
  readonly #world: World
  readonly #bounds: Bounds
  readonly #holder: string
  readonly #commands: RedisConnection
  readonly #messages: RedisConnection
  readonly #end = new AbortController()
  /** How often something was heard of a queue, and who waits for it. */
  readonly #notices = new Map<string, { heard: number; wake: () => void }>()

  constructor(world: World, url: URL, bounds: Bounds) {
    this.#world = world
    this.#bounds = bounds
    this.#holder = uuid(world.random, world.clock.wallMs())
    this.#commands = new RedisConnection(url)
    this.#messages = new RedisConnection(url)
  }

  async open(edges: readonly EventEdge[]): Promise<void> {
    const told = await this.#told()
    const isTrusted = edges.some(({ acknowledged }) => acknowledged === 'broker')
    const fault = faultOf(told, isTrusted)
    if (fault !== undefined) {
      await this.close()
      throw new HoldfastError('HF_BROKER_UNFIT', { detail: `this Redis ${fault}`, effect: 'none' })
    }
  }

  /** What the server says of itself. */
  async #told(): Promise<string> {
    try {
      return textOf(await this.#commands.command('INFO', 'everything'))
    } catch (error) {
      if (!isHoldfastError(error)) throw error
      throw new HoldfastError(error.code, { detail: error.detail, effect: 'none', cause: error })
    }
  }

  async put(queue: Partition, parcel: Parcel): Promise<void> {
    const { edge } = queue
    if (parcel.body.length > PARCEL_BYTES_MAX) {
      throw new HoldfastError('HF_BODY_TOO_LARGE', {
        edge,
        detail: `${parcel.body.length} bytes, the limit is ${PARCEL_BYTES_MAX}`,
        fix: 'Put the data into a store, and a reference to it into the event.',
        effect: 'none',
      })
    }
    const { messagesMax, bytesMax } = this.#bounds
    const name = this.#nameOf(queue)
    const all = Array.from({ length: PARTITIONS }, (_, part) => this.#nameOf({ edge, part }))
    const keys = [name, `${name}:id:${parcel.id}`, this.#bytesOf(queue), ...all]
    const { type, answerTo = '', body } = parcel
    const kept = await this.#run(PUT, keys, [
      DEDUPE_MS,
      messagesMax,
      bytesMax,
      type,
      answerTo,
      body,
    ])
    if (kept === 1) return
    throw new HoldfastError('HF_BROKER_FULL', {
      edge,
      detail: `Redis keeps ${messagesMax} parcels or ${bytesMax} bytes of an edge, and has them`,
    })
  }

  async take(queue: Partition, waitMs: number, signal: AbortSignal): Promise<Taken | undefined> {
    const name = this.#nameOf(queue)
    const notices = this.#noticesOf(name)
    const limit = Deadline.in(this.#world.clock, waitMs)
    while (!signal.aborted && !limit.hasPassed()) {
      const { heard } = notices
      // oxlint-disable-next-line no-await-in-loop -- one look after another.
      const found = await this.#run(TAKE, [name], [this.#holder, HOLD_MS])
      const [state, id, fields, returns] = listOf(found)
      if (state === 0) return this.#taken(queue, textOf(id), listOf(fields), Number(returns))
      const restMs = Math.min(LOOK_MS, limit.remainingMs(), state === -1 ? LOOK_MS : Number(state))
      // oxlint-disable-next-line no-await-in-loop -- as above.
      if (notices.heard === heard) await this.#notice(notices, restMs, signal)
    }
    return undefined
  }

  listen(hear: (ticket: string, body: Uint8Array) => void): string {
    const address = `${this.#bounds.prefix}:answers:${this.#holder}`
    void this.#hear(`${address}.*`, (channel, body) =>
      hear(channel.slice(address.length + 1), body),
    )
    return address
  }

  answer(answerTo: string, body: Uint8Array): void {
    // Lost, it is asked for again.
    this.#commands.command('PUBLISH', answerTo, body).catch(() => undefined)
  }

  async close(): Promise<void> {
    this.#end.abort()
    this.#commands.close()
    this.#messages.close()
  }

  #taken(queue: Partition, id: string, fields: readonly Answer[], returns: number): Taken {
    const name = this.#nameOf(queue)
    const [, type, , answerTo, , body] = fields
    const bytes = body instanceof Uint8Array ? body : EMPTY
    const hold = (heldMs: number): void => {
      // A sign that is lost costs a duplicate, which the inbox swallows.
      this.#run(HOLD, [name], [this.#holder, id, heldMs]).catch(() => undefined)
    }
    return {
      type: textOf(type),
      body: bytes,
      ...(textOf(answerTo) === '' ? {} : { answerTo: textOf(answerTo) }),
      returns,
      keep: () => hold(0),
      done: async () => {
        await this.#run(DONE, [name, this.#bytesOf(queue)], [id, bytes.length])
      },
      again: (delayMs) => hold(Math.max(0, Math.floor(HOLD_MS - delayMs))),
    }
  }

  /** Waits for word of a queue, but not for long. */
  async #notice(notices: { wake: () => void }, restMs: number, signal: AbortSignal): Promise<void> {
    const woken = new AbortController()
    const wake = (): void => woken.abort()
    notices.wake = wake
    await sleep(this.#world.timers, restMs, AbortSignal.any([woken.signal, signal])).catch(() => {})
  }

  #noticesOf(name: string): { heard: number; wake: () => void } {
    const known = this.#notices.get(name)
    if (known !== undefined) return known
    const notices = { heard: 0, wake: () => {} }
    this.#notices.set(name, notices)
    void this.#hear(name, () => {
      notices.heard += 1
      notices.wake()
    })
    return notices
  }

  /** What is missed until it is subscribed to, is found by looking, or sent again. */
  async #hear(channel: string, told: (channel: string, body: Uint8Array) => void): Promise<void> {
    const { signal } = this.#end
    while (!signal.aborted) {
      try {
        // oxlint-disable-next-line no-await-in-loop -- until it is heard.
        return await this.#messages.hear(channel, told)
      } catch {
        // oxlint-disable-next-line no-await-in-loop -- as above.
        await sleep(this.#world.timers, LISTEN_MS, signal).catch(() => {})
      }
    }
  }

  async #run(
    script: string,
    keys: readonly string[],
    args: readonly (string | number | Uint8Array)[],
  ): Promise<Answer> {
    try {
      return await this.#commands.command('EVAL', script, keys.length, ...keys, ...args)
    } catch (error) {
      if (!isHoldfastError(error) || !error.detail.includes('OOM ')) throw error
      throw new HoldfastError('HF_BROKER_FULL', { detail: error.detail, cause: error })
    }
  }

  #nameOf({ edge, part }: Partition): string {
    return `${this.#bounds.prefix}:${edge}:${part}`
  }

  #bytesOf({ edge }: Partition): string {
    return `${this.#bounds.prefix}:${edge}:bytes`
  }
}

const EMPTY = new Uint8Array()

function listOf(answer: Answer | undefined): readonly Answer[] {
  return Array.isArray(answer) ? answer : []
}

/** Why a server cannot keep what it would promise; `undefined` if it can. */
export function faultOf(told: string, isTrusted: boolean): string | undefined {
  const valueOf = (name: string): string =>
    new RegExp(`^${name}:(.*?)\r?$`, 'm').exec(told)?.[1] ?? ''
  const major = Number.parseInt(valueOf('redis_version'), 10)
  if (!(major >= 7)) return `is version ${valueOf('redis_version') || 'unknown'}; 7 is needed`
  if (valueOf('cluster_enabled') === '1')
    return 'is a cluster; one server, or its replicas, is needed'
  if (valueOf('maxmemory') !== '0' && valueOf('maxmemory_policy') !== 'noeviction')
    return `throws away what it keeps when it is full (maxmemory-policy ${valueOf('maxmemory_policy')}); set noeviction`
  if (isTrusted && valueOf('aof_enabled') !== '1')
    return 'forgets at a restart what it acknowledged; set `appendonly yes`, or declare the edges end-to-end'
  return undefined
}
