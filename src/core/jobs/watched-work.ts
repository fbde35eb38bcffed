/**
 * Announces the changes that a worker makes to the jobs and runs that some process has asked for (`change-feed.ts`).
 *
 * Invariants:
 *   unwatched-work-is-silent: A change of a row that no process has asked for sends nothing.
 *   late-request-gets-a-response: A process reads a row before it asks for it. A change in between is announced when
 *     the request arrives, unless the worker has made many others since.
 */
import { Announcer } from '../db/announcer.ts'
import type { BackgroundWorker } from '../runtime/background/background-worker.ts'
import {
  ANNOUNCE_MS,
  CHANGES_CHANNEL,
  END_ONLY,
  type FeedHost,
  RENEW_MS,
  REQUESTS_CHANNEL,
} from './change-feed.ts'

/** Beyond this number, the oldest request is forgotten. */
const REQUESTS_MAX = 20_000

/** A request outlasts one lost renewal. */
const REQUEST_MS = 2.5 * RENEW_MS

/** Each `onAnyChanged` makes all watches read their rows, so it must not be more frequent than their polls. */
const ANY_CHANGE_MS = 200

const RECENT_COUNT = 256

/** The IDs that were added last. */
class RecentIds {
  readonly #ids: string[] = []
  #next = 0

  add(id: string): void {
    this.#ids[this.#next] = id
    this.#next = (this.#next + 1) % RECENT_COUNT
  }

  has(id: string): boolean {
    return this.#ids.includes(id)
  }
}

/** The requests that one worker has received. */
export class WatchedWork implements BackgroundWorker {
  readonly #host: FeedHost
  readonly #changes: Announcer
  readonly #anyChanges: Announcer
  readonly #changed = new RecentIds()
  readonly #ended = new RecentIds()
  /** The monotonic time at which each request ends, by its payload. The oldest is first. */
  readonly #requests = new Map<string, number>()
  #unlisten: (() => void) | undefined

  constructor(host: FeedHost) {
    this.#host = host
    this.#changes = new Announcer(host, CHANGES_CHANNEL, ANNOUNCE_MS)
    this.#anyChanges = new Announcer(host, CHANGES_CHANNEL, ANY_CHANGE_MS)
  }

  start(): void {
    this.#unlisten = this.#host.database.listen?.(REQUESTS_CHANNEL, (each) => this.#add(each))
  }

  async stop(): Promise<void> {
    this.#unlisten?.()
  }

  /** True if someone follows each change of the row, so that its output and progress should not wait. */
  has(id: string): boolean {
    // Hashing an ID takes longer than the rest of this.
    const untilMs = this.#requests.size === 0 ? undefined : this.#requests.get(id)
    return untilMs !== undefined && untilMs > this.#host.world.clock.monotonicMs()
  }

  /** Call it after a commit that has changed the row's status, progress or output. */
  onChanged(id: string): void {
    if (this.has(id)) this.#changes.send(id)
    else this.#changed.add(id)
  }

  /** Call it when a client or an operator has changed rows, whose IDs the worker does not learn. */
  onAnyChanged(): void {
    if (this.#requests.keys().some((payload) => this.has(payload))) this.#anyChanges.send('')
  }

  /** Call it after the commit that has ended the row. */
  onEnded(id: string): void {
    if (this.#requests.size > 0 && (this.has(id) || this.has(id + END_ONLY))) this.#changes.send(id)
    else this.#ended.add(id)
  }

  #add(payload: string): void {
    if (payload === '') return
    const nowMs = this.#host.world.clock.monotonicMs()
    if (!this.#requests.delete(payload)) this.#respond(payload)
    this.#requests.set(payload, nowMs + REQUEST_MS)
    for (const [oldest, untilMs] of this.#requests) {
      if (untilMs > nowMs && this.#requests.size <= REQUESTS_MAX) break
      this.#requests.delete(oldest)
    }
  }

  /** See late-request-gets-a-response. */
  #respond(payload: string): void {
    const id = payload.endsWith(END_ONLY) ? payload.slice(0, -END_ONLY.length) : payload
    if (this.#ended.has(id) || this.#changed.has(payload)) this.#changes.send(id)
  }
}
