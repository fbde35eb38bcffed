/**
 * Lets the steps of a running item count against quotas, which the claims of jobs count against too (ADR 0138).
 *
 * A step needs a permit to start. Its item asks for one, and if the quota is used up, it gives up its slot and becomes
 * `ready` in a line of its own for that quota. The claims of that line count against the quota, so an item that
 * comes from there brings its permit with it. A backlog therefore costs nothing until the quota has room.
 * In the line, accounts take turns and priorities apply, as they do for jobs.
 *
 * Invariants:
 *   each-step-attempt-has-a-permit: Each attempt of a step with a quota was counted less than a lease before it starts.
 *   lines-precede-direct-permits: A running item gets only the room that the claims of lines have left unused for a
 *     moment. Refusing it all room while others wait would waste the quota when a line lacks slots.
 *   busy-items-take-turns: An item with a step in flight cannot enter a line. It competes with that line on equal terms
 *     once each account in it has been served, and then gets up to half of the room.
 *   any-change-leaves-the-line: `quota_id` is set only while an item is ready and has nothing else to do. A trigger
 *     clears it whenever a statement sets the item's status or wakes it, and a poll does so at its `timer_at`.
 *   waiting-keeps-its-place: An item that has left a line without a permit returns to its place, which is `queued_at`.
 *   unused-permits-are-returned: A start for which no function was called stops counting. Otherwise a backlog of runs
 *     that have passed their deadlines would use up the quota, and new runs would pass theirs behind it.
 *
 * Rejected alternatives: a timer for each waiting run, which replays the whole backlog in each period; and booking a
 * future start, which gives tenants no turns, and wastes the bookings of canceled runs.
 */

import { fnv1aString } from '../base/world/fnv.ts'
import { isHeldSql } from '../db/bucket-fence.ts'
import type { Database } from '../db/database.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { PRIORITY_MAX } from './tables.ts'
import type { Quota, Rate } from '../model/work-queue.ts'
import type { ClaimedItem } from './kind.ts'
import { type Limits, quotaScopeOf, rateScopeOf } from './limits.ts'
import { selectOne } from './periodic-statements.ts'

/**
 * Returns the `quota_id` of an item that waits for a quota. It is stored, so it must never change. It is below every
 * priority, because version 0.4 writes it to that column (`jobs/quota-lines.sql`).
 */
export function quotaIdOf({ quota }: Quota): number {
  return -PRIORITY_MAX - 1 - (fnv1aString(quota) >>> 2)
}

/** Returns the line in which the items with a name wait for a quota. It mirrors `hf.job_line`. */
export function quotaLineOf(name: string, quota: Quota): string {
  return `${name} ${quotaIdOf(quota)}`
}

/** Returns the scopes in which one start of an item is counted. */
export function listStartScopes(item: ClaimedItem, rate: Rate): readonly string[] {
  const scope = quotaScopeOf(rate)
  return [scope ?? item.name, rateScopeOf(item.name, scope, item)]
}

/** Counts up to `wanted` starts of a running item. `confirmStarts` must follow. @throws HF_DB_* */
export function takePermits(
  database: Database,
  table: string,
  item: ClaimedItem,
  request: {
    readonly owner: string
    readonly leaseMs: number
    readonly line: string
    readonly limits: Limits
    readonly perMs: number
    readonly wanted: number
    /** For an item that cannot wait in the line, the time since its account has last had a permit. */
    readonly unservedMs: number | undefined
  },
): Promise<{ readonly granted: number; readonly waitMs: number; readonly hasLine: boolean }> {
  const { owner, leaseMs, line, limits, perMs, wanted, unservedMs } = request
  const { quota, starts, startsPerKey } = limits
  return selectOne(
    database,
    `select granted, wait_ms as "waitMs", has_line as "hasLine"
    from hf.${table}_take_permits($1::text, $2::float8, $3::text::json, $4::text, $5::int, $6::int)`,
    owner,
    leaseMs,
    JSON.stringify({
      line,
      quota,
      rate_max: starts,
      rate_max_per_key: startsPerKey,
      rate_per_ms: perMs,
      unserved_ms: unservedMs,
    }),
    rateScopeOf(item.name, quota, item),
    item.bucket,
    wanted,
  )
}

/** Takes back starts that `owner` has counted, one for each element of `scopes`. @throws HF_DB_* */
export async function returnPermits(
  database: Database,
  table: string,
  owner: string,
  scopes: readonly string[],
): Promise<void> {
  // $1 is the owner, and $2 the scopes.
  const text = `
    -- The largest row of each scope, and how many of its starts remain. One that "setRate" has locked stays as it is.
    with returned as materialized (
      select distinct on (scope) address, count - cardinality(array_positions($2::text[], scope)) as remaining
      from (
        select ctid as address, scope, count
        from hf.${table}_start
        where owner = $1
          and scope = any($2::text[])
          and ${isHeldSql()}
        for update skip locked
      ) as own
      order by scope, count desc
    ),
    reduced as (
      update hf.${table}_start
      set count = remaining
      from returned
      where ctid = address
        and remaining > 0
    ),
    removed as (
      delete from hf.${table}_start
      where ctid = any(array(select address from returned where remaining <= 0))
    )
    -- The keys that were held back may now have room.
    select hf.${table}_wake_keys($2::text[])::text`
  await queryByIndex(database, { text, params: [owner, scopes] })
}
