/**
 * Sends notifications after the commits that they are about.
 *
 * PostgreSQL commits the transactions that have notified one at a time, so a notification gets a statement of its own,
 * which writes nothing and therefore waits for no disk.
 *
 * Invariants:
 *   first-announcement-is-immediate: After a quiet time, a payload is sent at once. Those that follow within the
 *     interval share the next statement.
 *   lost-announcement-only-delays: Nothing depends on a notification. Every listener also polls.
 */
import type { World } from '../base/world/world.ts'
import type { Database } from './database.ts'

/** With more payloads than this, one empty payload is sent instead, which tells a listener to look at everything. */
const PAYLOADS_MAX = 500

/** The notifications of one process on one channel. */
export class Announcer {
  readonly #database: Pick<Database, 'query' | 'isServer'>
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #text: string
  readonly #intervalMs: number
  readonly #pending = new Set<string>()
  #sentMs = -Infinity

  constructor(
    { database, world }: { database: Database; world: Pick<World, 'clock' | 'timers'> },
    channel: string,
    intervalMs: number,
  ) {
    this.#database = database
    this.#world = world
    this.#text = `select pg_notify('${channel}', name)::text from unnest($1::text[]) as name`
    this.#intervalMs = intervalMs
  }

  /** Does nothing on an embedded database, which no other process can open. */
  send(payload: string): void {
    if (this.#database.isServer !== true) return
    const isScheduled = this.#pending.size > 0
    this.#pending.add(this.#pending.size < PAYLOADS_MAX ? payload : '')
    if (isScheduled) return
    const waitMs = this.#sentMs + this.#intervalMs - this.#world.clock.monotonicMs()
    if (waitMs > 0) this.#world.timers.after(waitMs, () => this.#flush())
    else this.#flush()
  }

  #flush(): void {
    const payloads = [...this.#pending]
    this.#pending.clear()
    this.#sentMs = this.#world.clock.monotonicMs()
    // lost-announcement-only-delays: the next poll finds the change, and reports a failure of the database.
    this.#database.query(this.#text, [payloads]).catch(() => undefined)
  }
}
