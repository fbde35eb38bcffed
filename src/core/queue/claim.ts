/**
 * Calls the function that completes and claims items. `core/queue/claim.sql` has the function and its invariants.
 */
import { assert } from '../base/errors/assert.ts'
import type { Database } from '../db/database.ts'
import { sqlTag } from '../db/statement-tags.ts'
import { epochMs } from '../db/sql-times.ts'
import { claimedItemSql, createItemReader } from './claimed-columns.ts'
import type { ClaimedItem, SlotHolder, WorkTable } from './kind.ts'
import { memoize } from './memoize.ts'

/** Bounds the payloads in the response of one claim (claim-responses-are-small). */
const PAYLOAD_BYTES_MAX = 65_536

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
  /** The first turn that remains, and the first one after `nowMs`. The second is null with `hasMore`. */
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

/** A leased item whose payload was too large for the response of its claim. `large-items.ts` reads it. */
export interface UnreadItem extends SlotHolder {
  readonly id: string
  /** When it became ready, as the database's text. */
  readonly unreadSince: string
}

/** The result of a claim. */
export interface Claim<Item> {
  /** The database's time at its end. */
  readonly nowMs: number
  /** The positions of the completions that it has applied, counted from 1. */
  readonly completed: readonly number[]
  /** A report is null if the line's name was locked. A restored shard returns none until it may claim. */
  readonly reports: readonly (LineReport | null)[]
  /** In the order of the lines. */
  readonly items: readonly (Item | UnreadItem)[]
}

/** The parameters are the members of `ClaimRequest`, in their order. */
const claimSql = memoize(
  (kind: WorkTable) => `
  select ${sqlTag('claim')} coalesce(to_json(completed), '[]') as completed,
    coalesce(to_json(lines), '[]') as reports,
    ${epochMs('clock_timestamp()')} as "nowMs",
    (
      select coalesce(json_agg(case
        when status is not null then ${claimedItemSql(kind)}
        else json_build_object(
          'name', name, 'tenant', tenant, 'id', id, 'account', account, 'key', key, 'crashes', crashes,
          'unreadSince', ready_at
        )
      end), '[]')
      from (
        select item.*, claimed.ready_at[ordinality] as ready_at
        from unnest(items) with ordinality as item
      ) as item
    ) as items
  from hf.${kind.table}_claim(
    $1::text, $2::float8, $3::int, $4::boolean, $5::text::json, $6::text::json, ${PAYLOAD_BYTES_MAX}
  ) as claimed`,
)

/** Sends one claim. @throws HF_DB_* */
export async function claim<Item extends ClaimedItem>(
  database: Pick<Database, 'queryAll'>,
  kind: WorkTable,
  { owner, leaseMs, slots, mayStartSuspect, lines, completions }: ClaimRequest,
): Promise<Claim<Item>> {
  const completionsJson = completions.length > 0 ? `[${completions.join()}]` : null
  const params = [owner, leaseMs, slots, mayStartSuspect, JSON.stringify(lines), completionsJson]
  const [result] = await database.queryAll([{ text: claimSql(kind), params, isPlannedOnce: true }])
  assert(result?.rows[0] !== undefined, 'the function returns one row')
  // The statement determines the row type.
  const row = result.rows[0] as Claim<unknown[]>
  const toItem = createItemReader<Item>(kind, { owner, nowMs: row.nowMs })
  return { ...row, items: row.items.map((each) => (Array.isArray(each) ? toItem(each) : each)) }
}
