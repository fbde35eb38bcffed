/**
 * Announces the changes that a worker makes to the jobs and runs that some process has asked for (`change-feed.ts`).
 *
 * Invariants:
 *   unwatched-work-is-silent: A change of a row that no process has asked for sends nothing.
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

/** The requests that one worker has received. */
export class WatchedWork implements BackgroundWorker {
  readonly #host: FeedHost
  readonly #changes: Announcer
  /** The monotonic time at which each request ends, by its payload. The oldest is first. */
  readonly #requests = new Map<string, number>()
  #unlisten: (() => void) | undefined

  constructor(host: FeedHost) {
    this.#host = host
    this.#changes = new Announcer(host, CHANGES_CHANNEL, ANNOUNCE_MS)
  }

  start(): void {
    this.#unlisten = this.#host.database.listen?.(REQUESTS_CHANNEL, (each) => this.#add(each))
  }

  async stop(): Promise<void> {
    this.#unlisten?.()
  }

  /** True if someone follows each change of the row, so that its output and progress should not wait. */
  has(id: string): boolean {
    const untilMs = this.#requests.get(id)
    return untilMs !== undefined && untilMs > this.#host.world.clock.monotonicMs()
  }

  /** Call it after a commit that has changed the row's status, progress or output. */
  onChanged(id: string): void {
    if (this.has(id)) this.#changes.send(id)
  }

  /** Call it after the commit that has ended the row. */
  onEnded(id: string): void {
    if (this.#requests.size > 0 && (this.has(id) || this.has(id + END_ONLY))) this.#changes.send(id)
  }

  #add(payload: string): void {
    if (payload === '') return
    const nowMs = this.#host.world.clock.monotonicMs()
    this.#requests.delete(payload)
    this.#requests.set(payload, nowMs + REQUEST_MS)
    for (const [oldest, untilMs] of this.#requests) {
      if (untilMs > nowMs && this.#requests.size <= REQUESTS_MAX) break
      this.#requests.delete(oldest)
    }
  }
}
