/**
 * Changes what holds keys back: their running items, their circuit breakers and their rates.
 *
 * Only the turns of such a key are postponed, so its items cost nothing meanwhile. If a wakeup is
 * lost, the turns still come back by themselves (`limits.ts`).
 */
import { type Database, inMs, queryByIndex, type Statement } from '../../db/index.ts'
import type { QueueDefinition } from './kind.ts'

/** A process that is paused while it holds the lock of a queue delays other claims for about this long. */
export const LOCK_TIMEOUT = { timeoutMs: 3_000 }

/** Bounds the lanes that one wakeup readies, if many users wait for one key. */
const WOKEN_MAX = 16

/** Returns the statement that serializes the claims of a queue with shared limits. */
export function lockStatement(table: string, name: string): Statement {
  return {
    text: `select pg_advisory_xact_lock('hf.${table}'::regclass::oid::int, hashtext($1))`,
    params: [name],
  }
}

/** Ends a statement whose query `given` has scopes, and makes their postponed turns due, in a shuffled order. */
const wakeSql = (table: string): string => `
  woken as (
    update hf.${table}_key_turn set turn_at = clock_timestamp(), held_by = null where ctid = any(array(
      select location from given, lateral (select ctid as location from hf.${table}_key_turn where held_by = given.scope and turn_at > now()
        order by rank, turn_at limit ${WOKEN_MAX} for update skip locked) as held))
    returning name, account, rank, turn_at)
  insert into hf.${table}_account_turn (name, account, rank, from_at, turn_at)
  select name, account, rank, turn_at, max(turn_at) over () from woken order by hashtext(account || extract(epoch from turn_at))`

/** The attempts with one key that have ended. */
export interface KeyOutcomes {
  readonly scope: string
  readonly hasSucceeded: boolean
  /** The failures after the last success. */
  readonly failures: number
}

const recordSql = (table: string): string => `
  with given as materialized (select * from json_to_recordset($1::text::json) as given(scope text, "hasSucceeded" boolean, failures int)),
  closed as (delete from hf.${table}_breaker where scope = any(array(select scope from given where "hasSucceeded" and failures = 0))),
  failed as (
    insert into hf.${table}_breaker as breaker (scope, failures, retry_at, expires_at)
    select scope, failures, ${inMs('$2')}, ${inMs('$2')} + interval '1 day' from given where failures > 0 and $2 > 0
    on conflict (scope) do update set retry_at = excluded.retry_at, expires_at = excluded.expires_at,
      failures = excluded.failures + (select case when "hasSucceeded" then 0 else breaker.failures end from given where scope = breaker.scope)),
  ${wakeSql(table)}`

/** Updates the circuit breakers of keys, and wakes the keys. @throws HF_DB_* */
export async function recordOutcomes(
  database: Database,
  table: string,
  { name, breaker }: QueueDefinition,
  outcomes: readonly KeyOutcomes[],
): Promise<void> {
  const params = [JSON.stringify(outcomes), breaker?.cooldownMs ?? 0]
  await queryByIndex(
    // A claim that still saw these items running must postpone their keys before this wakes them.
    {
      queryAll: (statements) =>
        database.queryAll([lockStatement(table, name), ...statements], LOCK_TIMEOUT),
    },
    { text: recordSql(table), params, isPlannedOnce: true },
  )
}

/** Returns the statement that sets or removes the rate of a scope, in the application's transaction. */
export function setRateStatement(
  table: string,
  scope: string,
  rate: { readonly max: number; readonly perMs: number } | null,
  declaredMs: number,
): Statement {
  const change =
    rate === null
      ? `delete from hf.${table}_rate where scope = $1`
      : `insert into hf.${table}_rate (scope, max, per_ms) values ($1, $3::int, $2::float8)
       on conflict (scope) do update set max = excluded.max, per_ms = excluded.per_ms, bucket = excluded.bucket`
  // Without the earlier starts, a longer period would begin with a burst.
  const text = `
    with given as (select $1::text as scope), changed as (${change}),
    extended as (update hf.${table}_start set expires_at = expires_at + ($2::float8 - window_ms) * interval '1 millisecond', window_ms = $2
      where scope = $1 and window_ms < $2::float8), ${wakeSql(table)}`
  return { text, params: rate === null ? [scope, declaredMs] : [scope, rate.perMs, rate.max] }
}
