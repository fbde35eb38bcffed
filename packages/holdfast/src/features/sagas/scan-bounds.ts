/**
 * Remembers where the live entries of the sagas' indexes begin, so that a worker can start its scans there.
 *
 * While an old snapshot such as that of `pg_dump` exists, PostgreSQL keeps the index entries of every
 * saga that has run since, and a scan from the start reads them all.
 *
 * Invariants:
 *   B1. After a refresh, no ready saga that it could see precedes the bounds of its key. The refresh
 *       finds new ones by their transaction IDs, so late commits and clock steps hide none.
 *   B2. A bound rises only to the first live entry, so it passes no saga that a claim has skipped.
 *   B3. A full scan discards all bounds. It follows a failover, a restore or a move at once. Otherwise
 *       it runs with each poll while it is cheap, and at least once a minute. It finds the timers that
 *       committed late, and the rows that were edited by hand.
 */
import { assert, isHoldfastError } from '../../base/errors/index.ts'
import { Deadline } from '../../base/time/index.ts'
import type { Clock } from '../../base/world/index.ts'
import {
  atMs,
  epochMs,
  type Database,
  queryByIndex,
  sqlTag,
  type Statement,
} from '../../db/index.ts'
import {
  type ClaimRequest,
  type Claims,
  findReadyKeys,
  firstReadyKey,
  type KeyBounds,
  NO_TIME_BOUNDS,
  poll,
  type QueueState,
  type Seen,
  type TimeBounds,
  unseenSql,
} from './store.ts'

/** How often a worker polls. */
export const POLL_MS = 1_000

/** A name with more ready keys has no bounds until a full scan finds fewer. */
const KEYS_MAX = 1_000

/** If more sagas than this have become ready, a full scan is cheaper than reading them. */
const UNSEEN_MAX = 10_000

/** Full scans read about this many index entries per second, until they reach the longest interval. */
const ENTRIES_PER_SECOND = 1_000
const FULL_SCAN_MS_MAX = 60_000

/** The bounds of one key. */
export interface ReadyKey extends KeyBounds {
  readonly name: string
  readonly key: string
}

type Queryable = Pick<Database, 'queryAll'>

/** The bounds of one worker. Its asynchronous methods must not overlap. */
export class ScanBounds {
  readonly #database: Database
  readonly #clock: Clock
  readonly #names: readonly string[]
  #times = NO_TIME_BOUNDS
  #seen: Seen = { xmax: '0', xids: [], scope: '' }
  /** The keys that may have ready sagas, by name. A name with too many of them is absent. */
  readonly #ready = new Map<string, Map<string, ReadyKey>>()
  readonly #seenClaims = new Map<string, Seen>()
  /** The keys whose bounds may have risen since the last refresh. */
  #served: ReadyKey[] = []
  /** `undefined` while full scans are cheap. */
  #nextFullScan: Deadline | undefined

  constructor(database: Database, clock: Clock, names: readonly string[]) {
    this.#database = database
    this.#clock = clock
    this.#names = names
  }

  /** True if a statement without bounds would read many dead entries. */
  get areNeeded(): boolean {
    return this.#nextFullScan !== undefined
  }

  get times(): TimeBounds {
    return this.#times
  }

  /** The bounds of all keys that may have ready sagas, unless there are too many. */
  get allKeys(): readonly ReadyKey[] | undefined {
    return this.#ready.size < this.#names.length ? undefined : this.#listKnown()
  }

  /** Wakes the sagas that are due, and brings all bounds up to date. @throws HF_DB_* */
  async poll(worker: string): Promise<readonly QueueState[]> {
    if (this.#nextFullScan?.hasPassed() !== false) return this.#scanFully(worker)
    const states = await poll(this.#database, this.#names, worker, this.#times)
    if (states[0]?.scope !== this.#seen.scope) return this.#scanFully(worker)
    this.#times = states[0]
    await this.#refresh(this.#listKnown())
    return states
  }

  /** Finds the sagas that have become ready. Call it before a claim. @throws HF_DB_* */
  async refresh(): Promise<void> {
    await this.#refresh(this.#served)
  }

  /** Returns the next keys that may have ready sagas, in order. @throws HF_DB_* */
  async findKeys(
    name: string,
    range: { readonly after: string | undefined; readonly limit: number },
  ): Promise<readonly string[]> {
    const known = this.#ready.get(name)
    const { after, limit } = range
    if (known === undefined) {
      const keys = await findReadyKeys(this.#database, name, range)
      // Few keys are left, so a full scan can find their bounds again.
      if (after === undefined && keys.length < limit) this.#nextFullScan = undefined
      return keys
    }
    const later = [...known.keys()].filter((key) => after === undefined || key > after)
    return later.toSorted().slice(0, limit)
  }

  /** Returns the part of a `ClaimRequest` that bounds its scans. */
  forClaim(name: string): Pick<ClaimRequest, 'boundsOf' | 'seenClaims'> {
    const boundsOf = (key: string): KeyBounds | undefined => this.#ready.get(name)?.get(key)
    return { boundsOf, seenClaims: this.#seenClaims.get(name) }
  }

  /** Records the result of a claim for these keys. */
  recordClaim(name: string, keys: readonly string[], { heldXids }: Claims): void {
    this.#served.push(...keys.flatMap((key) => this.#ready.get(name)?.get(key) ?? []))
    if (heldXids === undefined) return
    // The last refresh preceded the count, so every later claim is unseen.
    const { xmax, xids } = this.#seen
    const older = heldXids.filter((xid) => BigInt(xid) < BigInt(xmax))
    this.#seenClaims.set(name, { ...this.#seen, xids: [...new Set([...xids, ...older])] })
  }

  #listKnown(): ReadyKey[] {
    return [...this.#ready.values()].flatMap((keys) => [...keys.values()])
  }

  async #scanFully(worker: string): Promise<readonly QueueState[]> {
    const meter = new EntryMeter(this.#database)
    try {
      const states = await poll(meter, this.#names, worker)
      const found = await queryBounds(meter, FULL_SCAN_SQL, [this.#names])
      for (const name of this.#names) this.#ready.set(name, new Map())
      this.#seenClaims.clear()
      this.#times = states[0] ?? NO_TIME_BOUNDS
      this.#adopt(found, states[0]?.scope ?? '')
      this.#postponeFullScan((meter.entries / ENTRIES_PER_SECOND) * 1_000)
      return states
    } catch (error) {
      // The worker continues with the bounds that it has.
      if (isHoldfastError(error, 'HF_DB_TIMEOUT')) this.#postponeFullScan(FULL_SCAN_MS_MAX)
      throw error
    }
  }

  #postponeFullScan(ms: number): void {
    const delayMs = Math.min(ms, FULL_SCAN_MS_MAX)
    this.#nextFullScan = delayMs > POLL_MS ? Deadline.in(this.#clock, delayMs) : undefined
  }

  async #refresh(keys: readonly ReadyKey[]): Promise<void> {
    const { xmax, xids, scope } = this.#seen
    const found = await queryBounds(this.#database, REFRESH_SQL, [xmax, xids, ...keyParams(keys)])
    for (const { name, key } of keys) this.#ready.get(name)?.delete(key)
    this.#adopt(found, scope)
    if (found.isComplete) return
    this.#ready.clear()
    this.#nextFullScan = undefined
  }

  #adopt({ xmax, xids, firsts }: Found, scope: string): void {
    this.#seen = { xmax, xids, scope }
    this.#served = []
    for (const { name, key, isWoken, ms } of firsts) {
      const known = this.#ready.get(name)
      if (known === undefined) continue
      const bounds = known.get(key) ?? { name, key, wokenFromMs: Infinity, backlogFromMs: Infinity }
      const field = isWoken ? 'wokenFromMs' : 'backlogFromMs'
      known.set(key, { ...bounds, [field]: Math.min(bounds[field], ms) })
      if (known.size > KEYS_MAX) this.#ready.delete(name)
    }
  }
}

/** Ready sagas that may be the first of their keys, and the snapshot in which they were found. */
interface Found extends Pick<Seen, 'xmax' | 'xids'> {
  readonly firsts: readonly { name: string; key: string; isWoken: boolean; ms: number }[]
  /** False if `UNSEEN_MAX` was reached. */
  readonly isComplete: boolean
}

async function queryBounds(
  target: Queryable,
  text: string,
  params: readonly unknown[],
): Promise<Found> {
  const { rows } = await queryByIndex<Found>(target, { text, params, isPlannedOnce: true })
  assert(rows[0] !== undefined, 'an aggregate returns one row')
  return rows[0]
}

/** Returns the parameters of `KEYS_FROM_PARAMS`. */
export function keyParams(keys: readonly ReadyKey[]): readonly unknown[] {
  const fields = ['name', 'key', 'wokenFromMs', 'backlogFromMs'] as const
  return fields.map((field) => keys.map((each) => each[field]))
}

/** The SQL for a relation `keys`, from the parameters $3 to $6. */
export const KEYS_FROM_PARAMS = `unnest($3::text[], $4::text[], $5::float8[], $6::float8[])
  as keys(name, key, woken_from_ms, backlog_from_ms)`

/** Returns the SQL for the ready sagas of each row of `keys`, up to `limit` woken ones and others. */
export const readyOfKeysSql = (limit: number): string => `
  lateral (values (true, woken_from_ms), (false, backlog_from_ms)) as part(is_woken, from_ms),
  lateral (select wake_at, status, stuck_reason, bucket from hf.saga
    where saga.name = keys.name and saga.key = keys.key and is_ready and saga.is_woken = part.is_woken
      and wake_at >= ${atMs('from_ms')} order by wake_at limit ${limit}) as saga`

const SELECT_FOUND = `
  select pg_snapshot_xmax(pg_current_snapshot())::text as xmax,
    array(select pg_snapshot_xip(pg_current_snapshot())::text) as xids,
    coalesce(json_agg(json_build_object(
      'name', name, 'key', key, 'isWoken', is_woken, 'ms', ${epochMs('wake_at')})), '[]') as firsts`

const FIRSTS = `select name, key, is_woken, wake_at from keys, ${readyOfKeysSql(1)}`

// A saga that was copied from another server can have a transaction ID that this one has not reached.
const REFRESH_SQL = `
  with keys as (select * from ${KEYS_FROM_PARAMS}),
  readied as (
    select name, key, is_woken, wake_at
    from ${unseenSql('$1', '$2', 'pg_snapshot_xmax(pg_current_snapshot())', 'is_ready')} limit ${UNSEEN_MAX})
  ${SELECT_FOUND}, (select count(*) from readied) < ${UNSEEN_MAX} as "isComplete"
  from (${FIRSTS} union all select name, key, is_woken, min(wake_at) from readied group by 1, 2, 3) as found
  ${sqlTag('saga-poll')}`

const FULL_SCAN_SQL = `
  with recursive skipped(name, key, position) as (
    select name, ${firstReadyKey('wanted.name', 'true')}, 1 from unnest($1::text[]) as wanted(name)
    union all
    select name, ${firstReadyKey('skipped.name', 'saga.key > skipped.key')}, position + 1 from skipped
    where key is not null and position <= ${KEYS_MAX}),
  keys as (select name, key, '-infinity'::float8 as woken_from_ms, '-infinity'::float8 as backlog_from_ms from skipped)
  ${SELECT_FOUND}, true as "isComplete" from (${FIRSTS}) as found ${sqlTag('saga-poll')}`

// The counters belong to the connection, and do not change otherwise during a transaction.
const COUNT_ENTRIES: Statement = {
  text: `select sum(pg_stat_get_xact_tuples_returned(indexrelid))::float8 as entries
    from pg_index where indrelid = 'hf.saga'::regclass ${sqlTag('saga-poll')}`,
  params: [],
  isPlannedOnce: true,
}

/** Counts the index entries that statements read in `hf.saga`. An embedded database has no old snapshots. */
class EntryMeter implements Queryable {
  entries = 0
  readonly #database: Database

  constructor(database: Database) {
    this.#database = database
  }

  async queryAll(statements: readonly Statement[]): ReturnType<Database['queryAll']> {
    if (this.#database.isServer !== true) return this.#database.queryAll(statements)
    const results = await this.#database.queryAll([COUNT_ENTRIES, ...statements, COUNT_ENTRIES])
    const entriesAt = (index: number): number =>
      Reflect.get(Object(results.at(index)?.rows[0]), 'entries')
    this.entries += entriesAt(-1) - entriesAt(0)
    return results.slice(1, -1)
  }
}
