/**
 * Periodic maintenance of Holdfast's own tables. It deletes expired rows in small steps, and resumes
 * delivery of leftover waiting events.
 *
 * Invariants:
 *   no-error-stops-maintenance: No error stops maintenance. The next round picks up any unfinished work.
 *   maintenance-statements-are-small: It runs one statement at a time, each on a bounded part of a table, so that it
 *     does not delay other work.
 *   rounds-never-rescan: A round continues where the previous one ended and never scans a range twice.
 *   cleanup-keeps-up-with-writes: A round limits only the ranges in which little has expired, so cleanup speeds up with
 *     the rate of writes.
 */
import { randomInteger } from '../../base/world/random.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { countInboxRanges, purgeInboxRange } from '../../transaction/inbox-retention.ts'
import { BackgroundLoop } from '../../runtime/background/background-loop.ts'

/**
 * Rounds run every 10 to 20 minutes. The jitter keeps processes from cleaning up at the same time.
 */
const ROUND_INTERVAL_MS_MIN = 600_000

/**
 * The number of inbox ranges with few expired rows that a round scans (1 GB), which keeps the search
 * from dominating the database's load.
 */
const RANGES_PER_ROUND_MAX = 1_000

/** A range with fewer expired rows counts toward that limit. It is about 5% of a range of small rows. */
const PRODUCTIVE_ROWS_MIN = 500

/** The callbacks that receive the findings of maintenance. */
export interface MaintenanceOptions {
  readonly onError: (error: unknown) => void
  /** Called if an incoming edge has waiting events. They come from a broker, which may have been removed. */
  readonly onIncomingEvents: () => void
}

/** Runs the maintenance of one service's database. */
export class Maintenance {
  readonly #runtime: Runtime
  readonly #onError: (error: unknown) => void
  readonly #onIncomingEvents: () => void
  readonly #loop: BackgroundLoop
  /** The inbox range that was scanned last. */
  #lastRange: number | undefined

  constructor(runtime: Runtime, { onError, onIncomingEvents }: MaintenanceOptions) {
    this.#runtime = runtime
    this.#onError = onError
    this.#onIncomingEvents = onIncomingEvents
    this.#loop = new BackgroundLoop(runtime, {
      name: 'maintenance',
      step: () => this.#runRound(),
    })
  }

  /** Starts maintenance. Call it only once. */
  start(): void {
    this.#loop.start(this.#nextDelayMs())
  }

  /** Stops after the current statement. */
  stop(): Promise<void> {
    return this.#loop.stop()
  }

  async #runRound(): Promise<number> {
    await this.#checkLeftoverRows().catch(this.#onError)
    await this.#purgeExpiredRows().catch(this.#onError)
    return this.#nextDelayMs()
  }

  #nextDelayMs(): number {
    return ROUND_INTERVAL_MS_MIN * (1 + this.#runtime.world.random.float())
  }

  async #checkLeftoverRows(): Promise<void> {
    const { database, work } = this.#runtime
    const incoming = work.eventEdges
      .filter(({ source, target }) => target === work.name && source !== target)
      .map(({ name }) => name)
    if (incoming.length === 0) return
    const text = 'select from hf.waiting_event where name = any($1::text[]) limit 1'
    if ((await database.query(text, [incoming])).rows.length > 0) this.#onIncomingEvents()
  }

  async #purgeExpiredRows(): Promise<void> {
    const { database, work, world } = this.#runtime
    for (const each of this.#runtime.hooks ?? []) if (each.purge) await each.purge()
    const rangeCount = await countInboxRanges(database)
    let unproductive = 0
    for (let count = 0; count < rangeCount && unproductive < RANGES_PER_ROUND_MAX; count += 1) {
      if (this.#loop.isStopping) return
      // The first range is random. Otherwise, short-lived processes would never reach the end of a
      // large inbox.
      this.#lastRange =
        ((this.#lastRange ?? randomInteger(world.random, rangeCount)) + 1) % rangeCount
      const deleted = await purgeInboxRange(database, work.events, this.#lastRange)
      if (deleted < PRODUCTIVE_ROWS_MIN) unproductive += 1
    }
  }
}
