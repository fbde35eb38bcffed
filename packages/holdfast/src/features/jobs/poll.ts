/**
 * The statements with which a worker finds work. None of them claims a job.
 *
 * Invariants:
 *   P1. Only the database's clock decides that a timer or a lease has expired.
 *   P2. A statement that makes a job ready sets its `xid`. A worker reads the transactions that its last
 *       snapshot had not seen, so a late commit hides no job.
 *   P3. Except in a sweep, every scan starts at a bound that follows the work. Its cost therefore does
 *       not grow under an old snapshot.
 */
import { assert } from '../../base/errors/index.ts'
import {
  atMs,
  type Database,
  epochMs,
  isHeldSql,
  isOwnedSql,
  queryByIndex,
  sqlTag,
} from '../../db/index.ts'
import type { JobStatus } from '../../model/index.ts'
import {
  CRASHES_PARKED,
  type HeldTenant,
  PARKED_BY_CRASHES,
  RANK_SQL,
  SELECT_HELD_TENANTS,
} from './crashes.ts'
import { type Lane, type LaneCursor, PAGE_SIZE } from './lanes.ts'
import { setStatusSql } from './transitions.ts'

/** Bounds the rows that one statement changes for one name. */
export const BATCH_ROWS = 1_000

/** If more jobs than this have become ready, a sweep is cheaper than reading them. */
const UNSEEN_MAX = 20_000

/** An old snapshot makes sweeps slow. They then take this part of the time, up to the longest interval. */
const SWEEP = { timeRatio: 0.02, intervalMsMin: 1_000, intervalMsMax: 30_000 }

/** Returns the time from the start of a sweep until the next one. */
export function sweepIntervalMs(durationMs: number): number {
  return Math.min(Math.max(durationMs / SWEEP.timeRatio, SWEEP.intervalMsMin), SWEEP.intervalMsMax)
}

const IS_OWNED = isOwnedSql()

async function select<Row>(database: Database, text: string, ...params: unknown[]): Promise<Row[]> {
  const statement = { text: `${text} ${sqlTag('job-poll')}`, params, isPlannedOnce: true }
  return (await queryByIndex<Row>(database, statement)).rows
}

async function selectOne<Row>(
  database: Database,
  text: string,
  ...params: unknown[]
): Promise<Row> {
  const [row] = await select<Row>(database, text, ...params)
  assert(row !== undefined, 'a select without a table returns one row')
  return row
}

/** Returns the SQL for the first timers and leases of each name that match a condition. */
const timersSql = (names: string, condition: string, limit: string): string => `
  unnest(${names}::text[]) as names(wanted), unnest(array['scheduled', 'running', 'parked']) as statuses(waiting),
  lateral (select ctid, status, owner, wake_at from hf.job
    where name = wanted and status = waiting and (status = 'scheduled' or status = 'running' or status = 'parked')
      and ${condition} and ${IS_OWNED} order by wake_at limit ${limit}) as timer`

/** Returns the SQL for the lowest tenant that has a ready job and matches a condition. */
export const firstTenantSql = (name: string, condition: string): string => `
  (select tenant from hf.job where name = ${name} and status = 'ready' and ${condition}
   order by tenant, ${RANK_SQL} limit 1)`

/** Returns a SQL expression for the time at which an idle worker next has work. */
export function selectNextWork(names: string): string {
  return `least((select min(wake_at) from ${timersSql(names, 'true', '1')}),
    (select expires_at + interval '10 minutes' from hf.job where expires_at is not null and ${IS_OWNED} order by expires_at limit 1),
    (select min(now()) from unnest(${names}::text[]) as wanted where ${firstTenantSql('wanted', IS_OWNED)} is not null))`
}

/** What a poll has done and found. */
export interface Poll {
  readonly woken: number
  readonly expired: readonly { name: string; id: string; status: JobStatus }[]
  /** The bound for the next poll. No lease ends before it. */
  readonly timersFromMs: number
  /** The time until the next timer, if that is within a second. */
  readonly dueInMs: number | null
  /** In a sweep, the names that have ready jobs. */
  readonly readyNames: readonly string[]
  readonly heldTenants: readonly HeldTenant[]
}

const IS_PARKING = `job.crashes + is_crash::int >= ${CRASHES_PARKED}`

// A time is written a moment before it commits, so the bound stays behind the clock.
const POLL_SQL = `
  with due as materialized (
    select ctid as location, status = 'running' as was_running, coalesce(not starts_with(owner, $3), false) as is_crash
    from ${timersSql('$1', `wake_at between ${atMs('$2')} and now() and (status <> 'running' or id <> all($4::uuid[]))`, `${BATCH_ROWS} for no key update skip locked`)}),
  woken as (
    update hf.job set crashes = crashes + is_crash::int, error = case when ${IS_PARKING} then '${PARKED_BY_CRASHES}' else error end,
      ${setStatusSql(`case when ${IS_PARKING} then 'parked' else 'ready' end`, `case when not ${IS_PARKING} then clock_timestamp() end`)}
    from due where job.ctid = location and ${isHeldSql()} returning name, id, status, was_running)
  select (select count(*)::int from woken) as woken,
    (select coalesce(json_agg(woken order by id), '[]') from woken where was_running) as expired,
    (select ${epochMs(`least(min(wake_at), now() - interval '2 seconds')`)}
     from ${timersSql('$1', `wake_at between ${atMs('$2')} and now() - interval '2 seconds'`, '1')}) as "timersFromMs",
    (select (extract(epoch from min(wake_at) - now()) * 1000)::float8
     from ${timersSql('$1', `wake_at > now() and wake_at < now() + interval '1 second'`, '1')}) as "dueInMs",
    array(select wanted from unnest($1::text[]) as wanted
      where $2::float8 = '-infinity' and ${firstTenantSql('wanted', 'true')} is not null) as "readyNames",
    (select coalesce(json_agg(held), '[]') from (${SELECT_HELD_TENANTS}) as held) as "heldTenants"`

/**
 * Makes the jobs ready whose timers or leases have expired. It is a sweep if `fromMs` is `-Infinity`.
 * The worker is evidently alive, so it keeps the jobs that it is running, and counts no crash of its own.
 */
export async function poll(
  database: Database,
  names: readonly string[],
  fromMs: number,
  worker: { readonly id: string; readonly running: readonly string[] },
): Promise<Poll> {
  return selectOne(database, POLL_SQL, names, fromMs, worker.id, worker.running)
}

/** The lanes of new jobs. The snapshot has seen all transactions below `xmax`, except `xids`. */
export interface Discovery {
  readonly lanes: readonly (Lane & { readonly name: string })[]
  readonly isComplete: boolean
  readonly xmax: string
  readonly xids: readonly string[]
}

const XMAX = 'pg_snapshot_xmax(pg_current_snapshot())'

// A job that was copied from another server can have a transaction ID that this one has not reached.
const DISCOVER_SQL = `
  select ${XMAX}::text as xmax, array(select pg_snapshot_xip(pg_current_snapshot())::text) as xids,
    coalesce(json_agg(lane order by "fromMs", tenant, rank, key), '[]') as lanes, coalesce(sum(count), 0) < ${UNSEEN_MAX} as "isComplete"
  from (
    select name, tenant, rank, key, ${epochMs('min(wake_at)')} as "fromMs", count(*) from (
      select job.* from (select xid, xid from unnest($2::text[]::xid8[]) as xid
                         union all select $1::text::xid8, ${XMAX}) as unseen(low, high),
        lateral (select name, tenant, ${RANK_SQL} as rank, key, wake_at from hf.job
          where status = 'ready' and xid > '0' and xid between low and high order by xid offset 0) as job
      limit ${UNSEEN_MAX}) as readied
    group by name, tenant, rank, key) as lane`

/** Finds the jobs that have become ready since the previous discovery (P2). The first finds none. */
export async function discover(
  database: Database,
  previous: Discovery | undefined,
): Promise<Discovery> {
  return selectOne(database, DISCOVER_SQL, previous?.xmax ?? null, previous?.xids ?? [])
}

const TENANTS_SQL = `
  with recursive listed(found, position) as (
    select ${firstTenantSql('$1', 'tenant >= $2')}, 1
    union all
    select ${firstTenantSql('$1', 'tenant > found')}, position + 1 from listed
    where found is not null and position < ${PAGE_SIZE})
  select found from listed where found is not null order by position`

/** Returns a page of the tenants that have ready jobs. It reads one live index entry for each. */
export async function listTenants(
  database: Database,
  name: string,
  from: string,
): Promise<string[]> {
  return (await select<{ found: string }>(database, TENANTS_SQL, name, from)).map(
    ({ found }) => found,
  )
}

const firstLaneSql = (condition: string): string => `
  (select ${RANK_SQL} as rank, key, wake_at from hf.job
   where name = $1 and status = 'ready' and tenant = listed.tenant and ${condition} order by 1, 2, 3 limit 1)`

const LANES_SQL = `
  with recursive listed(tenant, rank, key, wake_at, position) as (
    select tenant, rank, key collate "C", null::timestamptz, 0
    from json_to_recordset($2::text::json) as given(tenant text, rank int, key text)
    union all
    select tenant, next.*, position + 1 from listed, lateral (
      ${firstLaneSql(`${RANK_SQL} = listed.rank and key > listed.key`)}
      union all ${firstLaneSql(`${RANK_SQL} > listed.rank`)} limit 1) as next
    where position < ${PAGE_SIZE})
  select tenant, rank, key, ${epochMs('wake_at')} as "fromMs" from listed where position > 0 order by position`

/** Returns a page of lanes after each cursor. It reads one live index entry for each lane. */
export async function listLanes(
  database: Database,
  name: string,
  cursors: readonly LaneCursor[],
): Promise<Lane[]> {
  return select(database, LANES_SQL, name, JSON.stringify(cursors))
}

const expiredSql = (table: string, condition: string, columns: string): string => `
  select ${columns} from hf.${table} where expires_at between ${atMs('$1')} and now() and ${condition} and ${IS_OWNED}
  order by expires_at limit ${BATCH_ROWS} for update skip locked`

const isAmongSql = (rows: string): string =>
  `${isHeldSql()} and ctid = any(array(select ctid from ${rows}))`

const endOfFull = (batch: string): string =>
  `(select max(expires_at) from ${batch} having count(*) = ${BATCH_ROWS})`

const PURGE_SQL = `
  with jobs as (${expiredSql('job', 'true', 'ctid, expires_at, hf.is_job_needed(parent) as is_needed')}),
    starts as (${expiredSql('job_start', 'count > 0', 'ctid, expires_at')}),
    kept as (update hf.job set expires_at = now() + interval '1 day' where ${isAmongSql('jobs where is_needed')}),
    deleted_jobs as (delete from hf.job where ${isAmongSql('jobs where is_needed is not true')}),
    deleted_starts as (delete from hf.job_start where ${isAmongSql('starts')})
  select ${epochMs(`least(${endOfFull('jobs')}, ${endOfFull('starts')})`)} as "nextMs"`

/** Deletes a batch of rows that have expired since `fromMs`. Returns where to continue, if there are more. */
export async function purge(database: Database, fromMs: number): Promise<number | null> {
  return (await selectOne<{ nextMs: number | null }>(database, PURGE_SQL, fromMs)).nextMs
}
