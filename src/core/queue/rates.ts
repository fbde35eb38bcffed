/**
 * The statements on rates besides the claim, which counts the starts.
 *
 * Invariants:
 *   starts-count-from-the-call: A start counts against a rate from its claim until a whole window after its function
 *     was called. A slow commit or a pause therefore cannot move two batches of starts into one window.
 */
import { assert } from '../base/errors/assert.ts'
import type { Database } from '../db/database.ts'
import { epochMs, inMs } from '../db/sql-times.ts'
import { isHeldSql } from '../db/bucket-fence.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import type { Statement } from '../db/connection.ts'

/** What is stored about a scope. Times are by the database's clock. */
export interface ScopeUsage {
  /** The starts in the current window, and when the first of them leaves it. */
  readonly starts?: number
  readonly freeAtMs?: number
  /** The rate that applies, which the application may have set. */
  readonly max?: number
  readonly perMs?: number
  readonly failures?: number
  readonly retryAtMs?: number
}

/** Reads the usage of a scope as a claim would see it. `rate` is the declared one. @throws HF_DB_* */
export async function readScopeUsage(
  database: Database,
  table: string,
  scope: string,
  rate: { readonly max: number | undefined; readonly perMs: number | undefined },
  breakerScope: string = scope,
): Promise<ScopeUsage> {
  const text = `
    select json_strip_nulls(json_build_object(
      'starts', starts, 'freeAtMs', ${epochMs('free_at')} + 1, 'max', max, 'perMs', per_ms,
      'failures', failures, 'retryAtMs', ${epochMs('retry_at')}
    )) as usage
    from (select) as one
    left join hf.${table}_rate_usage($1, $2::int, $3::float8) on $2::int is not null
    left join hf.${table}_breaker on scope = $4`
  const params = [scope, rate.max ?? null, rate.perMs ?? null, breakerScope]
  const [row] = (await database.query<{ usage: ScopeUsage }>(text, params)).rows
  assert(row !== undefined, 'the outer joins keep their one row')
  return row.usage
}

/** Begins the windows of a claim whose functions have been called. @throws HF_DB_* */
export async function confirmStarts(
  database: Database,
  table: string,
  owner: string,
): Promise<void> {
  // $1 is the ID of the claim. A start that `setRate` has locked keeps its later expiry.
  const text = `
    update hf.${table}_start
    set expires_at = ${inMs('window_ms')}
    where ctid = any(array(
        select ctid
        from hf.${table}_start
        where owner = $1
        for no key update skip locked
      ))
      and ${isHeldSql()}`
  await queryByIndex(database, { text, params: [owner], isPlannedOnce: true })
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
    -- Store or remove the rate.
    with changed as (${change}),

    -- If the period has grown, make the recent starts count for all of it. Otherwise they would
    -- expire early, and the longer period would begin with a burst.
    extended as (
      update hf.${table}_start
      set expires_at = expires_at + ($2::float8 - window_ms) * interval '1 millisecond',
        window_ms = $2
      where scope = $1
        and window_ms < $2::float8
    )
    -- The new rate may let items start. Some clients cannot read a column of the type "void".
    select hf.${table}_wake_keys(array[$1::text])::text`
  return { text, params: rate === null ? [scope, declaredMs] : [scope, rate.perMs, rate.max] }
}
