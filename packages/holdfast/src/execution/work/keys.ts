/**
 * Changes what holds keys back: their running items, their circuit breakers and their rates.
 *
 * Only the turns of such a key are postponed, so its items cost nothing meanwhile. If a wakeup is
 * lost, the turns still come back by themselves (`limits.ts`).
 */
import { type Database, inMs, queryAllByIndex, type Statement } from '../../db/index.ts'
import type { QueueDefinition } from './kind.ts'

/**
 * The timeout of a transaction that locks a queue. A process that freezes while it holds the lock
 * delays other claims for about this long.
 */
export const LOCK_TIMEOUT = { timeoutMs: 3_000 }

/** Bounds the lanes that one wakeup readies, if many users wait for one key. */
const WOKEN_MAX = 16

/**
 * Returns the statement that serializes the claims of a queue with shared limits. The advisory lock
 * is identified by the table and by the name of the queue (`$1`).
 */
export function lockStatement(table: string, name: string): Statement {
  return {
    text: `select pg_advisory_xact_lock('hf.${table}'::regclass::oid::int, hashtext($1))`,
    params: [name],
  }
}

/** Sorts work by queue. Every transaction locks its queues in this order, so that none can deadlock. */
export function inLockOrder<T extends { readonly queue: QueueDefinition }>(all: readonly T[]): T[] {
  return all.toSorted((one, other) => (one.queue.name < other.queue.name ? -1 : 1))
}

/** Returns a `from` list with the postponed turns of each `given` scope, beginning with the lowest rank. */
const heldTurnsSql = (table: string, locking = ''): string => `
  given,
  lateral (
    select ctid as row_address, *
    from hf.${table}_key_turn
    where held_by = given.scope
      and turn_at > now()
    order by rank, turn_at
    limit ${WOKEN_MAX}
    ${locking}
  ) as held`

/** Moves those turns to the present. */
const moveTurnsSql = (table: string): string => `
  update hf.${table}_key_turn
  set turn_at = clock_timestamp(),
    held_by = null
  where ctid = any(array(select row_address from ${heldTurnsSql(table, 'for update skip locked')}))`

/**
 * Adds a turn in the present for each of those turns. An application's transaction must not lock a turn, which could
 * then stay at the head of its line and take the slots of other keys.
 */
const copyTurnsSql = (table: string): string => `
  insert into hf.${table}_key_turn (name, account, rank, tenant, key, from_at, turn_at)
  select name, account, rank, tenant, key, from_at, clock_timestamp()
  from ${heldTurnsSql(table)}`

/**
 * Returns the end of a statement that wakes keys with `moveTurnsSql` or `copyTurnsSql`. The
 * statement must begin with a common table expression `given`, which has a column `scope`.
 */
const wakeSql = (table: string, turnsSql: typeof moveTurnsSql): string => `
  -- Give the lanes of each scope turns that are due now.
  woken as (
    ${turnsSql(table)}
    returning name, account, rank, turn_at
  )

  -- Give their accounts turns through which a worker reaches them. All get the same time, and the
  -- hash shuffles them, so that the same account does not always get a key that several share.
  insert into hf.${table}_account_turn (name, account, rank, from_at, turn_at)
  select name, account, rank, turn_at, max(turn_at) over ()
  from woken
  order by hashtext(account || extract(epoch from turn_at))`

/** The attempts with one key that have ended. */
export interface KeyOutcomes {
  readonly scope: string
  readonly hasSucceeded: boolean
  /** The failures after the last success. */
  readonly failures: number
}

/**
 * - `$1`: the list of `KeyOutcomes`, as JSON.
 * - `$2`: the cooldown in milliseconds, or 0 if the queue has no circuit breaker.
 */
const recordSql = (table: string): string => `
  -- The keys whose attempts have ended.
  with given as materialized (
    select *
    from json_to_recordset($1::text::json) as given(scope text, "hasSucceeded" boolean, failures int)
  ),

  -- Close the breakers of the keys that have succeeded and not failed since.
  closed as (
    delete from hf.${table}_breaker
    where scope = any(array(select scope from given where "hasSucceeded" and failures = 0))
  ),

  -- Count the failures and begin a new cooldown. After a success, the count starts from zero.
  failed as (
    insert into hf.${table}_breaker as breaker (scope, failures, retry_at, expires_at)
    select scope, failures, ${inMs('$2')}, ${inMs('$2')} + interval '1 day'
    from given
    where failures > 0
      and $2 > 0
    on conflict (scope) do update
    set retry_at = excluded.retry_at,
      expires_at = excluded.expires_at,
      failures = excluded.failures + (
        select case when "hasSucceeded" then 0 else breaker.failures end
        from given
        where scope = breaker.scope
      )
  ),
  ${wakeSql(table, moveTurnsSql)}`

/** Updates the circuit breakers of keys, and wakes the keys, in one round trip for all queues. @throws HF_DB_* */
export async function recordOutcomes(
  database: Database,
  table: string,
  ended: readonly { readonly queue: QueueDefinition; readonly outcomes: readonly KeyOutcomes[] }[],
): Promise<void> {
  const statements = inLockOrder(ended).flatMap(({ queue, outcomes }) => [
    // A concurrent claim may have seen these items running, and be about to postpone their keys.
    // The lock makes the wakeup wait for that claim, so that it finds the postponed turns.
    lockStatement(table, queue.name),
    {
      text: recordSql(table),
      params: [JSON.stringify(outcomes), queue.breaker?.cooldownMs ?? 0],
      isPlannedOnce: true,
    },
  ])
  await queryAllByIndex(database, statements, LOCK_TIMEOUT)
}

/** Returns the statement that sets or removes the rate of a scope, in the application's transaction. */
export function setRateStatement(
  table: string,
  scope: string,
  rate: { readonly max: number; readonly perMs: number } | null,
  declaredMs: number,
): Statement {
  // $1 is the scope, $2 the period in milliseconds that applies from now on, and $3 the maximum.
  const change =
    rate === null
      ? `delete from hf.${table}_rate where scope = $1`
      : `insert into hf.${table}_rate (scope, max, per_ms)
         values ($1, $3::int, $2::float8)
         on conflict (scope) do update
         set max = excluded.max, per_ms = excluded.per_ms, bucket = excluded.bucket`
  const text = `
    -- The scope to wake, because its new rate may let items start.
    with given as (select $1::text as scope),

    -- Store or remove the rate.
    changed as (${change}),

    -- If the period has grown, make the recent starts count for all of it. Otherwise they would
    -- expire early, and the longer period would begin with a burst.
    extended as (
      update hf.${table}_start
      set expires_at = expires_at + ($2::float8 - window_ms) * interval '1 millisecond',
        window_ms = $2
      where scope = $1
        and window_ms < $2::float8
    ),
    ${wakeSql(table, copyTurnsSql)}`
  return { text, params: rate === null ? [scope, declaredMs] : [scope, rate.perMs, rate.max] }
}
