/**
 * Notifies other processes about new outbox rows or waiting events, using a debounced PostgreSQL
 * NOTIFY.
 *
 * A commit wakes only the relay of its own process. If another process holds the partition's lease,
 * its relay would find the row at its next poll, up to a second later. A NOTIFY inside each
 * transaction would serialize all commits in the cluster (ADR 0005), so one separate statement
 * covers all commits of a short interval.
 *
 * Invariants:
 *   notifications-are-debounced: At most one notification is sent every DEBOUNCE_MS, and none while this process holds
 *     all partitions.
 *   lost-notification-only-delays: A lost notification only delays delivery by one poll interval.
 */
import type { Database } from '../../db/database.ts'
import type { Timers } from '../../base/world/world.ts'

/**
 * The debounce interval, which is much shorter than a poll interval and much longer than a commit.
 */
const DEBOUNCE_MS = 20

/** Sends and receives the notifications on one channel. */
export class Notifier {
  readonly #database: Database
  readonly #timers: Timers
  readonly #channel: string
  #cancel: (() => void) | undefined
  #isStopped = false
  #unlisten: (() => void) | undefined

  constructor(database: Database, timers: Timers, channel: string) {
    this.#channel = channel
    this.#database = database
    this.#timers = timers
  }

  /**
   * Calls `onNotification` for each notification, including this process's own, until `stop` is
   * called.
   */
  listen(onNotification: () => void): void {
    this.#unlisten = this.#database.listen?.(this.#channel, onNotification)
  }

  /** Schedules a notification to the other processes. */
  notify(): void {
    if (this.#isStopped || this.#database.listen === undefined) return
    this.#cancel ??= this.#timers.after(DEBOUNCE_MS, () => {
      this.#cancel = undefined
      // The error is ignored because the relay's own polls will encounter and report any database
      // failure.
      this.#database.query(`select pg_notify('${this.#channel}', '')`).catch(() => undefined)
    })
  }

  /** Cancels a pending notification and stops listening. */
  stop(): void {
    this.#isStopped = true
    this.#cancel?.()
    this.#unlisten?.()
  }
}
