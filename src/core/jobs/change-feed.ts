/**
 * Tells a process when a worker has changed a job or a run that it watches or waits for.
 *
 * The process asks for the ID of each such row on one channel, and the workers respond on another (`watched-work.ts`).
 * A job that no process asks for therefore causes no notification. A request that is lost, or that a worker has started
 * too late to receive, only leaves the change to the next poll.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { World } from '../base/world/world.ts'
import { Announcer } from '../db/announcer.ts'
import type { Database } from '../db/database.ts'

/** The payload is the ID of a row of `hf.job`. */
export const REQUESTS_CHANNEL = 'hf.watches'

/** Follows the ID in a request if only the row's end matters. */
export const END_ONLY = ' end'

/** The payload is the ID of a row that has changed, or empty if any may have. */
export const CHANGES_CHANNEL = 'hf.changes'

/** The least time between two statements on either channel. */
export const ANNOUNCE_MS = 5

/** The interval at which requests are repeated. After one without any, the feed stops listening. */
export const RENEW_MS = 10_000

/** The feed outlives the request that follows first, so it must not keep that request's context. */
const outsideRequests = AsyncLocalStorage.snapshot()

/** Someone who waits for a change of one row. */
export interface Follower {
  readonly id: string
  readonly isEndOnly: boolean
  /** `isNamed` is false if any row may have changed, so that all followers are called together. */
  readonly onChange: (isNamed: boolean) => void
}

/** What a feed needs from its process. */
export interface FeedHost {
  readonly database: Database
  readonly world: Pick<World, 'clock' | 'timers'>
}

/** The followers of one process on one database. It listens only while it has some. */
export class ChangeFeed {
  readonly #host: FeedHost
  readonly #requests: Announcer
  readonly #followers = new Map<string, Set<Follower>>()
  #unlisten: (() => void) | undefined
  /** Behind a pooler, nothing ever arrives, and so nothing is requested. */
  #isConnected = false

  constructor(host: FeedHost) {
    this.#host = host
    this.#requests = new Announcer(host, REQUESTS_CHANNEL, ANNOUNCE_MS)
  }

  /** Calls `onChange` after each change that is announced, until the returned function is called. */
  follow(follower: Follower): () => void {
    const { id } = follower
    const ofRow = this.#followers.getOrInsertComputed(id, () => new Set()).add(follower)
    outsideRequests(() => {
      if (this.#unlisten === undefined) this.#listen()
      if (this.#isConnected) this.#request(follower)
    })
    return () => {
      if (ofRow.delete(follower) && ofRow.size === 0) this.#followers.delete(id)
    }
  }

  #listen(): void {
    this.#unlisten = this.#host.database.listen?.(CHANGES_CHANNEL, (id) => this.#onChange(id))
    if (this.#unlisten !== undefined) this.#renewLater()
  }

  /** The pool also passes an empty payload each time that it has connected. */
  #onChange(id: string): void {
    if (!this.#isConnected) for (const follower of this.#all()) this.#request(follower)
    this.#isConnected = true
    const followers = id === '' ? this.#all() : (this.#followers.get(id) ?? [])
    for (const { onChange } of followers) onChange(id !== '')
  }

  #renewLater(): void {
    this.#host.world.timers.afterUnref?.(RENEW_MS, () => {
      if (this.#followers.size === 0) return this.#stop()
      if (this.#isConnected) for (const follower of this.#all()) this.#request(follower)
      this.#renewLater()
    })
  }

  #stop(): void {
    this.#unlisten?.()
    this.#unlisten = undefined
    this.#isConnected = false
  }

  #request({ id, isEndOnly }: Follower): void {
    this.#requests.send(isEndOnly ? id + END_ONLY : id)
  }

  #all(): Iterable<Follower> {
    return this.#followers.values().flatMap((ofRow) => ofRow)
  }
}
