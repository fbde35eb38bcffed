/**
 * Sends notifications after the commits that they are about.
 *
 * PostgreSQL commits the transactions that have notified one at a time, so a notification gets a statement of its own,
 * which writes nothing and therefore waits for no disk.
 *
 * Invariants:
 *   first-announcement-is-immediate: After a quiet time, a payload is sent at once. Those that follow within the
 *     interval share the next statement.
 *   announcer-uses-one-connection: A statement begins only after the previous one has ended, so announcements cannot
 *     fill the pool of a slow database.
 *   lost-announcement-only-delays: Nothing depends on a notification. Every listener also polls.
 */
import type { World } from '../base/world/world.ts'
import type { Database } from './database.ts'
import { outsideTransaction } from './transaction-context.ts'

/** With more payloads than this, one empty payload is sent instead, which tells a listener to look at everything. */
const PAYLOADS_MAX = 500

/** The interval for notifications that make workers look for work, which costs each of them a statement. */
export const WAKE_INTERVAL_MS = 20

/** Where an announcer sends its statements, and how it measures time. */
export interface AnnouncerHost {
  readonly database: Pick<Database, 'query' | 'isServer' | 'notifiesItself'>
  readonly world: Pick<World, 'clock' | 'timers'>
}

/** Sends notifications now, for a process that may be about to exit. It never rejects. */
export async function announce(
  database: AnnouncerHost['database'],
  channel: string,
  payloads: readonly string[],
): Promise<void> {
  if (!hasNotifications(database)) return
  const text = `select pg_notify('${channel}', name)::text from unnest($1::text[]) as name`
  // lost-announcement-only-delays: the next poll finds the change, and reports a failure of the database.
  await outsideTransaction(() => database.query(text, [payloads])).catch(() => undefined)
}

/** False for a simulated database. */
function hasNotifications({ isServer, notifiesItself }: AnnouncerHost['database']): boolean {
  return isServer === true || notifiesItself === true
}

/** The notifications of one process on one channel. */
export class Announcer {
  readonly #host: AnnouncerHost
  readonly #channel: string
  readonly #intervalMs: number
  readonly #pending = new Set<string>()
  /** True while a statement is in flight, or waits for its time. */
  #isBusy = false
  #sentMs = -Infinity

  constructor(host: AnnouncerHost, channel: string, intervalMs: number) {
    this.#host = host
    this.#channel = channel
    this.#intervalMs = intervalMs
  }

  send(payload: string): void {
    if (!hasNotifications(this.#host.database)) return
    if (this.#pending.has(payload)) return
    this.#pending.add(this.#pending.size < PAYLOADS_MAX ? payload : '')
    if (!this.#isBusy) this.#schedule()
  }

  #schedule(): void {
    const { clock, timers } = this.#host.world
    const waitMs = this.#sentMs + this.#intervalMs - clock.monotonicMs()
    this.#isBusy = true
    if (waitMs > 0) timers.after(waitMs, () => void this.#flush())
    // The payloads of one commit share the statement.
    else queueMicrotask(() => void this.#flush())
  }

  async #flush(): Promise<void> {
    const { database, world } = this.#host
    const payloads = [...this.#pending]
    this.#pending.clear()
    this.#sentMs = world.clock.monotonicMs()
    await announce(database, this.#channel, payloads)
    this.#isBusy = false
    if (this.#pending.size > 0) this.#schedule()
  }
}
