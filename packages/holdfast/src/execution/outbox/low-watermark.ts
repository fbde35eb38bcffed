/**
 * Tracks a low watermark per outbox partition: a sequence number below which no rows remain and
 * none can appear.
 *
 * Delivered rows stay in the index as dead entries until vacuum removes them. While a long-running
 * transaction blocks vacuum, a scan from the start of the index has to skip all of those entries. A
 * scan from the watermark does not.
 *
 * A row's `seq` is allocated before the row commits, so seeing a high `seq` says nothing about
 * lower ones. However, a writer locks the outbox table before it allocates a `seq` and holds the
 * lock until its transaction ends. The algorithm therefore reads the sequence value and then the
 * holders of that lock. Once all of them have ended, every row up to that value is either visible
 * or rolled back.
 *
 * Invariants:
 *   W1. No row with a null `due_at` is, or ever will be, below its partition's watermark. The
 *       watermark is at most the lowest such row, and at most a sequence value whose writers have
 *       all ended. Redriven rows have a `due_at` (`dead-letters.ts`).
 *   W2. The sequence, the writers and the lowest rows are read by three separate statements, in
 *       that order. A single statement would use a snapshot from before the writers ended.
 *   W3. An unexpected state can delay messages but cannot lose them. The lowest row is searched for
 *       from the start every FULL_SCAN_INTERVAL_MS, and all watermarks are reset if the sequence
 *       goes backward or the database connection is lost.
 *   W4. Watermarks hold only on the server on which they were found, because another one may lack
 *       commits and reuse their numbers. Each scan reports its server, even behind a pooler.
 *
 * Rejected alternative: the `xmin` horizon. The long-running transaction itself holds it back, and
 * it ignores a transaction that has allocated a `seq` but has no transaction ID yet.
 *
 * A single-connection database cannot have a concurrent long-running transaction, so its watermarks
 * never advance.
 */
import { Deadline } from '../../base/time/index.ts'
import { type Database, queryWithRelaySettings } from '../../db/index.ts'
import type { Clock } from '../../base/world/index.ts'
import { type Partition, SERVER_SQL, type WatermarkLookup } from './reader.ts'

/**
 * The minimum interval between advances. Skipping the rows that are delivered in this time takes
 * about 1 ms.
 */
const ADVANCE_INTERVAL_MS = 250

/**
 * The number of deliveries that justifies an advance. Skipping this many rows takes 0.1 ms, which
 * is less than the three statements of an advance, so a quiet outbox runs none of them.
 */
const DELIVERED_MIN = 100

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
  readonly server: string
  readonly writers: ReadonlySet<string>
}

/** The low watermarks of one service's outbox partitions. */
export class LowWatermarks {
  readonly #database: Database
  readonly #clock: Clock
  #watermarks: ReadonlyMap<string, bigint> = new Map()
  #checkpoint: Checkpoint | undefined
  /** The number of messages delivered since the last advance. */
  #deliveredCount = 0
  #nextAdvance: Deadline
  #nextFullScan: Deadline

  constructor(database: Database, clock: Clock) {
    this.#database = database
    this.#clock = clock
    this.#nextAdvance = Deadline.in(clock, 0)
    this.#nextFullScan = Deadline.in(clock, FULL_SCAN_INTERVAL_MS)
  }

  /** Returns the lowest `seq` that a scan of the partition has to consider. */
  get(partition: Partition): string {
    return String(this.#watermarks.get(nameOf(partition)) ?? 0n)
  }

  /** The watermarks for the scans of a relay (W4). */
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

  /** True if enough messages were delivered and enough time has passed since the last advance. */
  get isAdvanceDue(): boolean {
    return (
      this.#deliveredCount >= DELIVERED_MIN &&
      !this.#database.exclusive &&
      this.#nextAdvance.hasPassed()
    )
  }

  /** True if a full scan is due, whether or not anything has been delivered. */
  get isFullScanDue(): boolean {
    return this.#watermarks.size > 0 && this.#nextFullScan.hasPassed()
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
    const now = { ...(await this.#readSequence()), writers: await this.#readWriters() }
    const last = this.#checkpoint ?? now
    if (now.seq < last.seq || now.server !== last.server) this.reset()
    const before = this.#checkpoint
    if (before !== undefined && hasActiveWriters(before, now)) return
    this.#checkpoint = now
    const settled = now.writers.size === 0 ? now : before
    if (settled !== undefined) await this.#updateWatermarks(partitions, settled.seq)
  }

  async #readSequence(): Promise<Pick<Checkpoint, 'seq' | 'server'>> {
    const { rows } = await this.#database.query<{ seq: string; server: string }>(
      `select ${SERVER_SQL} as server, last_value::text as seq from hf.seq`,
    )
    return { seq: BigInt(rows[0]?.seq ?? 0), server: rows[0]?.server ?? '' }
  }

  async #readWriters(): Promise<ReadonlySet<string>> {
    const { rows } = await this.#database.query<{ writer: string }>(SELECT_WRITERS)
    return new Set(rows.map(({ writer }) => writer))
  }

  async #updateWatermarks(partitions: readonly Partition[], settled: bigint): Promise<void> {
    const checkpoint = this.#checkpoint
    this.#deliveredCount = 0
    const isFullScan = this.#nextFullScan.hasPassed()
    // This is set before the query so that a scan that times out is not retried immediately.
    if (isFullScan) this.#nextFullScan = Deadline.in(this.#clock, FULL_SCAN_INTERVAL_MS)
    const startedMs = this.#clock.monotonicMs()
    const params = [
      partitions.map(({ edge }) => edge),
      partitions.map(({ partition }) => partition),
      partitions.map((each) => (isFullScan ? '0' : this.get(each))),
    ]
    const lowest = { text: SELECT_LOWEST_SEQ, params, isPlannedOnce: true }
    const [found] = await queryWithRelaySettings(this.#database, [lowest], {
      timeoutMs: SCAN_TIMEOUT_MS,
    })
    // The query determines the row type.
    const rows = (found?.rows ?? []) as readonly (Partition & { readonly lowest: string | null })[]
    const durationMs = this.#clock.monotonicMs() - startedMs
    if (isFullScan)
      this.#nextFullScan = Deadline.in(
        this.#clock,
        Math.max(FULL_SCAN_INTERVAL_MS, DELAY_FACTOR * durationMs),
      )
    // The watermarks were reset while the query ran.
    if (this.#checkpoint !== checkpoint) return
    this.#watermarks = new Map(
      rows.map((row) => [nameOf(row), min(settled, BigInt(row.lowest ?? settled))]),
    )
  }
}

/** Returns true if a transaction that could commit rows below `before.seq` may still be running. */
function hasActiveWriters(before: Checkpoint, { writers }: Checkpoint): boolean {
  return writers.has(PREPARED) || [...before.writers].some((each) => writers.has(each))
}

function min(left: bigint, right: bigint): bigint {
  return left < right ? left : right
}

function nameOf({ edge, partition }: Partition): string {
  return `${edge}:${partition}`
}

/**
 * Represents all prepared transactions, because they can no longer be matched to their earlier
 * virtual transaction IDs.
 */
const PREPARED = 'prepared'

// An INSERT takes this lock before it allocates a `seq` and holds it until its rows are visible.
const SELECT_WRITERS = `
  select distinct case when pid is null then '${PREPARED}' else virtualtransaction end as writer
  from pg_locks
  where locktype = 'relation' and mode = 'RowExclusiveLock' and granted
    and relation = 'hf.outbox'::regclass
    and database = (select oid from pg_database where datname = current_database())`

const SELECT_LOWEST_SEQ = `
  select edge, partition, (select seq from hf.outbox o
    where o.edge = held.edge and o.partition = held.partition and o.due_at is null and o.seq >= held.mark
    order by seq limit 1)::text as lowest
  from unnest($1::text[], $2::smallint[], $3::bigint[]) as held(edge, partition, mark)`
