/**
 * Stores operator overrides as a log of changes.
 *
 * A change is written to every shard that can be reached, and readers merge what all shards have. For
 * each selector and `part`, the latest change wins. Overrides therefore work while any one shard is up.
 * Instances copy a change to a shard that missed it. `plan.ts` chooses the parts.
 *
 * A change's `part` is stored in the column `limits`, where version 0.4 reads it too.
 *
 * Source: the last-writer-wins register (Shapiro et al., "A comprehensive study of Convergent and
 * Commutative Replicated Data Types", 2011).
 */
import { assert } from '../../base/errors/assert.ts'
import { AUDIT_RETENTION } from '../../db/audit.ts'
import type { Database } from '../../db/database.ts'
import type { Statement } from '../../db/connection.ts'
import {
  type OperatorOverride,
  OVERRIDE_PARTS,
  overrideKey,
  partOf,
} from '../../runtime/active-overrides.ts'

/** The end of a pause that lasts until it is cleared. JSON has no infinity, so it is in the year 9999. */
export const NO_EXPIRY_MS = 253_370_764_800_000

/** The longest override that expires. It is far shorter than the seven days for which an event can wait. */
export const OVERRIDE_MS_MAX = 86_400_000

/** Of older changes, only the last for each selector and part can have an effect. The extra hour covers differences between the clocks of shards. */
const RELEVANT = `interval '25 hours'`

/** A shard that hangs must not keep an operator from changing the others. */
export const OVERRIDE_TIMEOUT = { timeoutMs: 5_000 }

const epochMs = (time: string): string => `round(extract(epoch from ${time}) * 1000)::float8`

/** A SQL expression that differs after a change, after an expiry, and after a failover has lost a change. */
export const FINGERPRINT_SQL: string = `(select concat(sum(extract(epoch from starts_at)), '/', count(*) filter (where ends_at > now())) from hf.override)`

const IS_RECENT = `starts_at > least(now(), to_timestamp($1::float8 / 1000)) - ${RELEVANT}`

const SELECT = `
  select ${epochMs('now()')} as "nowMs", ${FINGERPRINT_SQL} as fingerprint, coalesce(json_agg(change), '[]') as changes
  from (select id, target, tenant, caller, limits->>'part' as part, limits - 'part' as limits, actor, reason,
               ${epochMs('starts_at')} as "startsAtMs", ${epochMs('ends_at')} as "endsAtMs"
        from hf.override where ${IS_RECENT} or id in (
          select distinct on (target, tenant, caller, limits->>'part') id from hf.override where not ${IS_RECENT}
          order by target, tenant, caller, limits->>'part', starts_at desc, id desc)) as change`

/** The part that the change `old` sets. */
const OLD_PART = `coalesce(old.limits->>'part', case when old.limits->>'pause' is null then 'limits' else 'pause' end)`

/** True if the change `later` replaces what `old` sets. */
const REPLACES_PART = `coalesce(later.limits->>'part' = ${OLD_PART}, ${OLD_PART} in ('pause', 'limits'))`

// A change is deleted with those that it has replaced, or a pause without an expiry would apply again.
const INSERT = `
  with expired as (delete from hf.override as old using (
    select * from hf.override where starts_at < now() - ${AUDIT_RETENTION} for update skip locked) as later
    where (old.target, old.tenant, old.caller) = (later.target, later.tenant, later.caller)
      and (old.id = later.id and old.ends_at < now() - ${AUDIT_RETENTION}
        or (old.starts_at, old.id) < (later.starts_at, later.id) and old.ends_at > now() and ${REPLACES_PART}))
  insert into hf.override (id, target, tenant, caller, limits, actor, reason, starts_at, ends_at)
  values ($1, $2, $3, $4, $5::text::jsonb, $6, $7, to_timestamp($8::float8 / 1000), to_timestamp($9::float8 / 1000))
  on conflict (id) do nothing`

/** The changes in one database. */
export interface OverrideLog {
  /** By the database's clock. */
  readonly nowMs: number
  readonly fingerprint: string
  readonly changes: readonly OperatorOverride[]
}

/** Reads the changes that can have an effect now, or could have had one since `sinceMs`. */
export async function readOverrideLog(
  database: Pick<Database, 'query'>,
  sinceMs?: number,
): Promise<OverrideLog> {
  const [log] = (await database.query<OverrideLog>(SELECT, [sinceMs ?? null], OVERRIDE_TIMEOUT))
    .rows
  assert(log !== undefined, 'an aggregate returns one row')
  return log
}

/** Returns the statement that appends a change. One that ends when it starts clears the override. */
export function appendStatement(change: OperatorOverride): Statement {
  const { id, target, tenant, caller, part, limits, actor, reason, startsAtMs, endsAtMs } = change
  return {
    text: INSERT,
    params: [
      id,
      target,
      tenant,
      caller,
      JSON.stringify({ ...limits, part }),
      actor,
      reason,
      startsAtMs,
      endsAtMs,
    ],
  }
}

/** Returns the distinct changes of all logs, oldest first. */
export function mergeChanges(logs: readonly OverrideLog[]): readonly OperatorOverride[] {
  const byId = new Map(logs.flatMap(({ changes }) => changes).map((each) => [each.id, each]))
  return [...byId.values()].toSorted(
    (a, b) => a.startsAtMs - b.startsAtMs || (a.id < b.id ? -1 : 1),
  )
}

/** Groups changes by `overrideKey`. A change without a part sets one part and clears the other. */
export function groupChanges(
  changes: readonly OperatorOverride[],
): Map<string, OperatorOverride[]> {
  return Map.groupBy(changes.flatMap(splitChange), overrideKey)
}

function splitChange(change: OperatorOverride): OperatorOverride[] {
  if (change.part) return [change]
  return OVERRIDE_PARTS.map((part) => ({
    ...change,
    part,
    endsAtMs: part === partOf(change.limits) ? change.endsAtMs : change.startsAtMs,
  }))
}

/** Returns the overrides that are in force, given the result of `mergeChanges`. */
export function selectInForce(
  changes: readonly OperatorOverride[],
  nowMs: number,
): readonly OperatorOverride[] {
  return [...groupChanges(changes).values()]
    .flatMap((group) => group.slice(-1))
    .filter(({ startsAtMs, endsAtMs }) => endsAtMs > Math.max(startsAtMs, nowMs))
}

/** Returns the overrides that were in force at any time since `sinceMs`, each with its actual end. */
export function selectSince(
  changes: readonly OperatorOverride[],
  sinceMs: number,
): readonly OperatorOverride[] {
  return [...groupChanges(changes).values()].flatMap((group) =>
    group.flatMap((each, index) => {
      const endsAtMs = Math.min(each.endsAtMs, group[index + 1]?.startsAtMs ?? Infinity)
      return endsAtMs > Math.max(each.startsAtMs, sinceMs) ? { ...each, endsAtMs } : []
    }),
  )
}
