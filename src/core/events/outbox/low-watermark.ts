/**
 * Tracks a low watermark per outbox partition: for each kind of row, a position in its index below
 * which no rows remain and none can appear.
 *
 * Delivered rows stay in the index as dead entries until vacuum removes them. While a long-running
 * transaction blocks vacuum, a scan from the start of the index has to skip all of those entries. A
 * scan from the watermark does not.
 *
 * A row's `seq` is allocated before the row commits, so seeing a high `seq` says nothing about
 * lower ones. However, a writer locks the outbox table before it allocates a `seq` and holds the
 * lock until its transaction ends. The algorithm therefore reads the sequence value and then the
 * holders of that lock. Once all of them have ended, every row up to that value is either visible
 * or rolled back. A delayed event is never due before it is written, so the same reasoning applies
 * to the database's clock.
 *
 * Invariants:
 *   no-row-below-the-watermark: No row is, or ever will be, below the watermark of its kind. It is at most the lowest
 *     row, and at most a sequence value or a time whose writers have all ended.
 *   watermark-reads-are-separate: The sequence, the writers and the lowest rows are read by three separate statements,
 *     in that order. A single statement would use a snapshot from before the writers ended.
 *   wrong-watermark-only-delays: An unexpected state can delay messages but cannot lose them. The lowest row is
 *     searched for from the start every FULL_SCAN_INTERVAL_MS, and all watermarks are reset if the sequence or the
 *     clock goes backward or the database connection is lost. Only `delayed` depends on the clock, and the order of a
 *     key does not depend on it.
 *   watermarks-belong-to-one-server: Watermarks hold only on the server on which they were found, because another one
 *     may lack commits and reuse their numbers. Each scan reports its server, even behind a pooler.
 *
 * Rejected alternative: the `xmin` horizon. The long-running transaction itself holds it back, and
 * it ignores a transaction that has allocated a `seq` but has no transaction ID yet.
 *
 * A single-connection database cannot have a concurrent long-running transaction, so its watermarks
 * never advance.
 */
import { Deadline } from '../../base/time/deadline.ts'
import type { Database } from '../../db/database.ts'
import { queryWithRelaySettings } from '../../db/planner-settings.ts'
import type { Clock } from '../../base/world/world.ts'
import { parseDateMs } from '../../base/world/timestamp.ts'
import type { Partition } from './partition.ts'
import {
  heldParams,
  heldSql,
  IS_DELAYED,
  IS_READY,
  NO_WATERMARK,
  noWatermark,
  SERVER_SQL,
  type Watermark,
  type WatermarkLookup,
} from './scan-bounds.ts'

/**
 * The minimum interval between advances. Skipping the rows that are delivered in this time takes
 * about 1 ms.
 */
const ADVANCE_INTERVAL_MS = 250

/**
 * The number of deliveries that justifies an advance. Skipping this many rows takes 0.1 ms, which
 * is less than the three statements of an advance, so a quiet outbox rarely runs them.
 */
const DELIVERED_MIN = 100

/**
 * The interval between advances without deliveries. Other processes and cancellations also
 * leave dead entries.
 */
const ADVANCE_INTERVAL_MS_MAX = 5_000

/** The minimum interval between full scans. */
const FULL_SCAN_INTERVAL_MS = 60_000

/** The delay after a full scan is at least this multiple of its duration. */
const DELAY_FACTOR = 20

/**
 * The timeout of a scan. It allows for tens of millions of delivered rows that have not been
 * vacuumed.
 */
const SCAN_TIMEOUT_MS = 60_000

/** A sequence value and the transactions that could still commit rows below it. */
interface Checkpoint {
  readonly seq: bigint
  /** The database's time, in ISO 8601. */
  readonly time: string
  readonly server: string
  readonly writers: ReadonlySet<string>
}

// The key is the database object, which the relay shares with the other readers of its outbox.
const lookups = new WeakMap<Database, WatermarkLookup>()

/** Returns the watermarks that the relay of this database has found, if it has a relay. */
export function watermarksOf(database: Database): WatermarkLookup {
  return lookups.get(database) ?? noWatermark
}

/** The low watermarks of one service's outbox partitions. */
export class LowWatermarks {
  readonly #database: Database
  readonly #clock: Clock
  #watermarks: ReadonlyMap<string, Watermark> = new Map()
  #checkpoint: Checkpoint | undefined
  /** The number of messages delivered since the last advance. */
  #deliveredCount = 0
  #nextAdvance: Deadline
  #latestAdvance: Deadline
  #nextFullScan: Deadline

  constructor(database: Database, clock: Clock) {
    this.#database = database
    this.#clock = clock
    this.#nextAdvance = Deadline.in(clock, 0)
    this.#latestAdvance = Deadline.in(clock, ADVANCE_INTERVAL_MS_MAX)
    this.#nextFullScan = Deadline.in(clock, FULL_SCAN_INTERVAL_MS)
    lookups.set(database, this.lookup)
  }

  /** Returns where the scans of the partition start. */
  get(partition: Partition): Watermark {
    return this.#watermarks.get(nameOf(partition)) ?? NO_WATERMARK
  }

  /** The watermarks for the scans of a relay (watermarks-belong-to-one-server). */
  readonly lookup: WatermarkLookup = Object.assign((partition: Partition) => this.get(partition), {
    validator: () => {
      const expected = this.#checkpoint?.server
      return (server: string): boolean => {
        if (expected === undefined || expected === server) return true
        this.reset()
        return false
      }
    },
  })

  /** Records delivered messages, whose dead index entries later scans have to skip. */
  recordDelivered(count: number): void {
    this.#deliveredCount += count
  }

  /**
   * Makes an advance due after a read timed out, even if another process delivered the rows that
   * slowed it down.
   */
  requestAdvance(): void {
    this.#deliveredCount = Math.max(this.#deliveredCount, DELIVERED_MIN)
  }

  /** True if the last advance was long ago, or not too recent and followed by enough deliveries. */
  get isAdvanceDue(): boolean {
    return (
      (this.#deliveredCount >= DELIVERED_MIN || this.#latestAdvance.hasPassed()) &&
      !this.#database.exclusive &&
      this.#nextAdvance.hasPassed()
    )
  }

  /** Discards all watermarks, so that scans start from the beginning again. */
  reset(): void {
    this.#watermarks = new Map()
    this.#checkpoint = undefined
  }

  /** Advances the watermarks of these partitions, at most once every ADVANCE_INTERVAL_MS. */
  async advance(partitions: readonly Partition[]): Promise<void> {
    if (this.#database.exclusive || !this.#nextAdvance.hasPassed()) return
    this.#nextAdvance = Deadline.in(this.#clock, ADVANCE_INTERVAL_MS)
    this.#latestAdvance = Deadline.in(this.#clock, ADVANCE_INTERVAL_MS_MAX)
    const now = { ...(await this.#readSequence()), writers: await this.#readWriters() }
    const last = this.#checkpoint ?? now
    const hasGoneBack = now.seq < last.seq || timeMsOf(now) < timeMsOf(last)
    if (hasGoneBack || now.server !== last.server) this.reset()
    const before = this.#checkpoint
    if (before !== undefined && hasActiveWriters(before, now)) return
    this.#checkpoint = now
    const settled = now.writers.size === 0 ? now : before
    if (settled !== undefined) await this.#updateWatermarks(partitions, settled)
  }

  async #readSequence(): Promise<Omit<Checkpoint, 'writers'>> {
    const { rows } = await this.#database.query<{ seq: string; time: string; server: string }>(
      `select ${SERVER_SQL} as server, ${toIso('clock_timestamp()')} as time, last_value::text as seq from hf.seq`,
    )
    const { seq = '0', time = NO_WATERMARK.delayed, server = '' } = rows[0] ?? {}
    return { seq: BigInt(seq), time, server }
  }

  async #readWriters(): Promise<ReadonlySet<string>> {
    const { rows } = await this.#database.query<{ writer: string }>(SELECT_WRITERS)
    return new Set(rows.map(({ writer }) => writer))
  }

  async #updateWatermarks(partitions: readonly Partition[], settled: Checkpoint): Promise<void> {
    const checkpoint = this.#checkpoint
    this.#deliveredCount = 0
    const isFullScan = this.#nextFullScan.hasPassed()
    // This is set before the query so that a scan that times out is not retried immediately.
    if (isFullScan) this.#nextFullScan = Deadline.in(this.#clock, FULL_SCAN_INTERVAL_MS)
    const startedMs = this.#clock.monotonicMs()
    const held = heldParams(partitions, isFullScan ? noWatermark : this.lookup)
    const params = [String(settled.seq), settled.time, ...held]
    const lowest = { text: SELECT_WATERMARKS, params, isPlannedOnce: true }
    const [found] = await queryWithRelaySettings(this.#database, [lowest], {
      timeoutMs: SCAN_TIMEOUT_MS,
    })
    // The query determines the row type.
    const rows = (found?.rows ?? []) as readonly (Partition & Watermark)[]
    const durationMs = this.#clock.monotonicMs() - startedMs
    if (isFullScan)
      this.#nextFullScan = Deadline.in(
        this.#clock,
        Math.max(FULL_SCAN_INTERVAL_MS, DELAY_FACTOR * durationMs),
      )
    // The watermarks were reset while the query ran.
    if (this.#checkpoint !== checkpoint) return
    this.#watermarks = new Map(rows.map((row) => [nameOf(row), row]))
  }
}

/** Returns true if a transaction that could commit rows below `before.seq` may still be running. */
function hasActiveWriters(before: Checkpoint, { writers }: Checkpoint): boolean {
  return writers.has(PREPARED) || [...before.writers].some((each) => writers.has(each))
}

function timeMsOf({ time }: Checkpoint): number {
  return parseDateMs(time) ?? 0
}

function nameOf({ edge, partition }: Partition): string {
  return `${edge}:${partition}`
}

/**
 * Represents all prepared transactions, because they can no longer be matched to their earlier
 * virtual transaction IDs.
 */
const PREPARED = 'prepared'

/**
 * Selects the transactions that are writing to the outbox. An insert takes this lock before it allocates a
 * `seq`, and holds it until its rows are visible.
 */
const SELECT_WRITERS = `
  select distinct case when pid is null then '${PREPARED}' else virtualtransaction end as writer
  from pg_locks
  where locktype = 'relation'
    and mode = 'RowExclusiveLock'
    and granted
    and relation = 'hf.outbox'::regclass
    and database = (select oid from pg_database where datname = current_database())`

/** Formats a time in ISO 8601. Unlike a cast to text, this does not depend on the session's `DateStyle`. */
const toIso = (time: string): string => `to_json(${time}) #>> '{}'`

/**
 * Returns the SQL for the lowest value of a column among the matching rows, but at most `settled`
 * (no-row-below-the-watermark).
 */
const selectLowest = (column: string, condition: string, settled: string): string =>
  `least(${settled}, (
    select ${column}
    from hf.outbox
    where ${condition}
      and ${column} < ${settled}
    order by 1
    limit 1
  ))`

/**
 * Selects the new watermarks of some partitions.
 *
 * - $1, $2: a sequence value and a time whose writers have all ended.
 * - $3 to $6: the partitions, and the watermarks from which to search (`heldParams`).
 */
const SELECT_WATERMARKS = `
  select edge, partition,
    greatest(held.ready, ${selectLowest('seq', IS_READY, '$1::bigint')})::text as ready,
    ${toIso(selectLowest('due_at', IS_DELAYED, '$2::text::timestamptz'))} as delayed
  from ${heldSql(3)}`
