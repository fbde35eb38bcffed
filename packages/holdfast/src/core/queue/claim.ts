/**
 * Calls the function that completes and claims items. `core/db/queue/claim.sql` has the function and its invariants.
 */
import { assert } from '../base/errors/assert.ts'
import type { Database } from '../db/database.ts'
import { sqlTag } from '../db/statement-tags.ts'
import { ATTEMPT_SQL } from './history.ts'
import type { WorkTable } from './kind.ts'
import { memoize } from './memoize.ts'

/** The arguments of one claim. */
export interface ClaimRequest {
  /** Becomes the `owner` of the items. No two claims have the same, so not even a failover can confuse two attempts. */
  readonly owner: string
  readonly leaseMs: number
  /** The most items to take from all lines together. */
  readonly slots: number
  readonly mayStartSuspect: boolean
  /** One object for each line, with the fields of the SQL type `KIND_request`. */
  readonly lines: readonly object[]
  /** The JSON of each completion. */
  readonly completions: readonly string[]
}

/** What a claim has found in one line. The times are by the database's clock. */
export interface LineReport {
  /** The number of items that it has taken. */
  readonly taken: number
  readonly nowMs: number
  /** The first turn that remains, and the first one after `nowMs`. */
  readonly firstMs: number | null
  readonly laterMs: number | null
  /** Set if `rate.max` is used up. */
  readonly pausedUntilMs: number | null
  /** True if another claim could take more at once. */
  readonly hasMore: boolean
  /** True if a suspect had to wait (`crashes.ts`). */
  readonly hasSuspects: boolean
  /** The accounts with an override that had a turn. */
  readonly overridden: readonly string[]
}

/** The result of a claim. */
export interface Claim<Item> {
  /** The positions of the completions that it has applied, counted from 1. */
  readonly completed: readonly number[]
  /** A report is null if the line's name was locked. A restored shard returns none until it may claim. */
  readonly reports: readonly (LineReport | null)[]
  /** In the order of the lines. */
  readonly items: readonly Item[]
}

/** The parameters are the members of `ClaimRequest`, in their order. */
const claimSql = memoize(
  ({ table, claimedSql }: WorkTable) => `
  select ${sqlTag('claim')} coalesce(to_json(completed), '[]') as completed,
    coalesce(to_json(lines), '[]') as reports,
    (
      select coalesce(json_agg(claimed), '[]')
      from (
        select name, tenant, id, account, key, owner, bucket, version, failures, crashes,
          error_code as "errorCode",
          ${ATTEMPT_SQL} as attempt,
          retried_ms as "retriedMs",
          date_part('epoch', started_at - ready_at[ordinality]) * 1000 as "waitedMs",
          date_part('epoch', started_at - retrying_since) * 1000 as "retryingMs",
          ${claimedSql}
        from unnest(items) with ordinality as item
      ) as claimed
    ) as items
  from hf.${table}_claim($1::text, $2::float8, $3::int, $4::boolean, $5::text::json, $6::text::json)`,
)

/** Sends one claim. @throws HF_DB_* */
export async function claim<Item>(
  database: Pick<Database, 'queryAll'>,
  kind: WorkTable,
  { owner, leaseMs, slots, mayStartSuspect, lines, completions }: ClaimRequest,
): Promise<Claim<Item>> {
  const completionsJson = completions.length > 0 ? `[${completions.join()}]` : null
  const params = [owner, leaseMs, slots, mayStartSuspect, JSON.stringify(lines), completionsJson]
  const [result] = await database.queryAll([{ text: claimSql(kind), params, isPlannedOnce: true }])
  assert(result?.rows[0] !== undefined, 'the function returns one row')
  // The statement determines the row type.
  return result.rows[0] as Claim<Item>
}
