/**
 * The statements with which a worker finds work. None of them claims an item.
 *
 * Invariants:
 *   P1. Only the database's clock decides that a timer or a lease has expired.
 *   P2. Except in a sweep, every scan starts at a bound that follows the work. Its cost therefore does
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
import {
  CRASHES_PARKED,
  type HeldAccount,
  PARKED_BY_CRASHES,
  selectHeldAccounts,
} from './crashes.ts'
import type { ExpiredItem, WorkTable } from './kind.ts'
import { RENEWAL_MS_MAX, setStatusSql } from './transitions.ts'

/** Bounds the rows that one statement changes for one name. */
export const BATCH_ROWS = 1_000

/** A time is written a moment before it commits, so the bound of a scan stays this far behind the clock. */
export const COMMIT_MARGIN_SQL = `interval '2 seconds'`

/** An old snapshot makes sweeps slow. They then take this part of the time, up to the longest interval. */
const SWEEP = { timeRatio: 0.02, intervalMsMin: 1_000, intervalMsMax: 30_000 }

/** Returns the time from the start of a sweep until the next one. */
export function sweepIntervalMs(durationMs: number): number {
  return Math.min(Math.max(durationMs / SWEEP.timeRatio, SWEEP.intervalMsMin), SWEEP.intervalMsMax)
}

const IS_OWNED = isOwnedSql()

/** Runs a statement that a worker also sends when nothing happens. @throws HF_DB_* */
export async function select<Row>(
  database: Pick<Database, 'queryAll'>,
  text: string,
  ...params: unknown[]
): Promise<Row[]> {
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
const timersSql = (table: string, names: string, condition: string, limit: string): string => `
  unnest(${names}::text[]) as names(wanted), unnest(array['scheduled', 'blocked', 'running', 'parked']) as statuses(waiting),
  lateral (select ctid, status, owner, wake_at from hf.${table}
    where name = wanted and status = waiting and (status = 'scheduled' or status = 'blocked' or status = 'running' or status = 'parked')
      and ${condition} and ${IS_OWNED} order by wake_at limit ${limit}) as timer`

/** Returns a SQL expression for the time at which an idle worker next has work. */
export function selectNextWork(table: string, names: string): string {
  return `least((select min(wake_at) from ${timersSql(table, names, 'true', '1')}),
    (select expires_at + interval '10 minutes' from hf.${table} where expires_at is not null and ${IS_OWNED} order by expires_at limit 1),
    (select min(turn_at) from unnest(${names}::text[]) as wanted, lateral (
      select turn_at from hf.${table}_account_turn where name = wanted and id > 0 order by turn_at limit 1) as first))`
}

/** What a poll has done and found. */
export interface Poll {
  readonly woken: number
  readonly expired: readonly ExpiredItem[]
  /** True if leases are left to their owners, and another worker's has expired or is about to. */
  readonly hasLateLeases: boolean
  /** The bound for the next poll. No lease ends before it. */
  readonly timersFromMs: number
  /** The time until the next timer, if that is within a second. */
  readonly dueInMs: number | null
  readonly heldAccounts: readonly HeldAccount[]
}

const IS_PARKING = `item.crashes + is_crash::int >= ${CRASHES_PARKED}`

const pollSql = (table: string): string => `
  with due as materialized (
    select ctid as location, status = 'running' as was_running, coalesce(not starts_with(owner, $3), false) as is_crash
    from ${timersSql(table, '$1', `wake_at between ${atMs('$2')} and now() and (status <> 'running' or $5::boolean and id <> all($4::uuid[]))`, `${BATCH_ROWS} for no key update skip locked`)}),
  woken as (
    update hf.${table} as item set crashes = crashes + is_crash::int, error = case when ${IS_PARKING} then '${PARKED_BY_CRASHES}' else error end,
      ${setStatusSql(`case when ${IS_PARKING} then 'parked' else 'ready' end`, `case when not ${IS_PARKING} then clock_timestamp() end`)}
    from due where item.ctid = location and ${isHeldSql()} returning name, id, status, was_running)
  select (select count(*)::int from woken) as woken,
    (select coalesce(json_agg(woken order by id), '[]') from woken where was_running) as expired,
    not $5 and exists (select from ${timersSql(table, '$1', `waiting = 'running' and wake_at between ${atMs('$2')} and now() + interval '${RENEWAL_MS_MAX} ms' and id <> all($4::uuid[])`, '1')}) as "hasLateLeases",
    (select ${epochMs(`least(min(wake_at), now() - ${COMMIT_MARGIN_SQL})`)}
     from ${timersSql(table, '$1', `wake_at between ${atMs('$2')} and now() - ${COMMIT_MARGIN_SQL}`, '1')}) as "timersFromMs",
    (select (extract(epoch from min(wake_at) - now()) * 1000)::float8
     from ${timersSql(table, '$1', `wake_at > now() and wake_at < now() + interval '1 second'`, '1')}) as "dueInMs",
    (select coalesce(json_agg(held), '[]') from (${selectHeldAccounts(table)}) as held) as "heldAccounts"`

/** Selects what a poll makes ready. */
export interface PollRequest {
  readonly names: readonly string[]
  /** `-Infinity` in a sweep. */
  readonly fromMs: number
  /** The worker is evidently alive, so it counts no crash of its own, and keeps the items that it is running. */
  readonly worker: string
  readonly running: readonly string[]
  /** False while expired leases are left to their owners. */
  readonly mayTakeOver: boolean
}

/** Makes the items ready whose timers or leases have expired. */
export async function poll(database: Database, table: string, request: PollRequest): Promise<Poll> {
  const { names, fromMs, worker, running, mayTakeOver } = request
  return selectOne(database, pollSql(table), names, fromMs, worker, running, mayTakeOver)
}

const expiredSql = (table: string, condition: string, columns: string): string => `
  select ${columns} from hf.${table} as item where expires_at between ${atMs('$1')} and now() and ${condition}
  order by expires_at limit ${BATCH_ROWS} for update skip locked`

const isAmongSql = (rows: string): string =>
  `${isHeldSql()} and ctid = any(array(select ctid from ${rows}))`

const endOfFull = (batch: string): string =>
  `(select max(expires_at) from ${batch} having count(*) = ${BATCH_ROWS})`

const purgeSql = ({ table, isNeededSql, onDeletedSql = 'null' }: WorkTable): string => `
  with items as (${expiredSql(table, IS_OWNED, `ctid, expires_at, ${isNeededSql} as is_needed`)}),
    starts as (${expiredSql(`${table}_start`, `count > 0 and ${IS_OWNED}`, 'ctid, expires_at')}),
    breakers as (delete from hf.${table}_breaker where ctid = any(array(${expiredSql(`${table}_breaker`, 'failures > 0', 'ctid')}))),
    kept as (update hf.${table} set expires_at = now() + interval '1 day' where ${isAmongSql('items where is_needed')}),
    deleted_items as (delete from hf.${table} where ${isAmongSql('items where is_needed is not true')} returning ${onDeletedSql}),
    deleted_starts as (delete from hf.${table}_start where ${isAmongSql('starts')})
  select ${epochMs(`least(${endOfFull('items')}, ${endOfFull('starts')})`)} as "nextMs"`

/** Deletes a batch of rows that have expired since `fromMs`. Returns where to continue, if there are more. */
export async function purge(
  database: Database,
  kind: WorkTable,
  fromMs: number,
): Promise<number | null> {
  return (await selectOne<{ nextMs: number | null }>(database, purgeSql(kind), fromMs)).nextMs
}
