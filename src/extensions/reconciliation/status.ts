/**
 * What operators see of reconciliations, and how they request a comparison.
 */
import type { Database } from '../../core/db/database.ts'
import type { Executor } from '../../core/db/connection.ts'
import type { Service } from '../../services/model/service.ts'
import type { ReconciliationStatus } from './declarations/reconciliation-status.ts'
import { type ComparisonRequest, isoSql } from './store.ts'

const STATUS = `
  select declared.name, outcome, detail, ${isoSql('finished_at')} as "finishedAt",
    (1000 * extract(epoch from clock_timestamp() - coalesce(completed_at, created_at)))::float8 as "ageMs",
    coalesce(records, 0)::float8 as records, counts.*,
    coalesce(repairs, 0)::float8 as "repairsTotal", request is not null as "isRequested"
  from unnest($1::text[]) with ordinality as declared (name, place)
  left join hf.reconciliation stored on stored.name = declared.name
  cross join lateral (
    select count(*) filter (where state = 'suspected')::int as suspected,
      count(*) filter (where state = 'repaired')::int as repaired,
      count(*) filter (where state not in ('suspected', 'repaired'))::int as unrepaired
    from hf.difference where reconciliation = declared.name) as counts
  order by place`

/** Returns the status of each reconciliation that the service declares. */
export async function readReconciliations(
  { leaders }: Service,
  database: Database,
  timeoutMs = 5_000,
): Promise<readonly ReconciliationStatus[]> {
  const names = leaders.flatMap(({ reconciliation }) => reconciliation?.name ?? [])
  if (names.length === 0) return []
  return (await database.query<ReconciliationStatus>(STATUS, [names], { timeoutMs })).rows
}

/** Makes a comparison due now. It replaces an earlier request that has not started. */
export async function requestComparison(
  database: Executor,
  name: string,
  request: ComparisonRequest,
): Promise<void> {
  await database.query(
    `insert into hf.reconciliation (name, request)
    values ($1, $2::text::jsonb || jsonb_build_object('at', ${isoSql('clock_timestamp()')}))
    on conflict (name) do update set request = excluded.request`,
    [name, JSON.stringify(request)],
  )
}
