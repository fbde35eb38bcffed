/**
 * Counts the unfinished sagas of a service, reading a bounded number of rows.
 */
import { type Database, isOwnedSql, queryWithRelaySettings } from '../../db/index.ts'
import { COUNT_MAX, type DatabaseSnapshot } from '../../host/metrics/index.ts'
import type { Service } from '../../model/index.ts'

/** Reports every declared saga. @throws HF_DB_* (effect none) after at most `timeoutMs`. */
export async function measureSagas(
  database: Database,
  { sagas }: Service,
  timeoutMs: number,
): Promise<Pick<DatabaseSnapshot, 'sagas'>> {
  if (sagas.length === 0) return { sagas: [] }
  const statement = { text: SAGAS, params: [sagas.map(({ name }) => name)], isPlannedOnce: true }
  const [result] = await queryWithRelaySettings(database, [statement], { timeoutMs })
  // The statement determines the row type.
  return { sagas: result?.rows as DatabaseSnapshot['sagas'] }
}

// Each branch reads one partial index, and none of them contains finished sagas.
const SAGAS = `
  with found as materialized (
    (select name, status from (select name, status, stuck_reason from hf.saga
      where is_ready and ${isOwnedSql()} order by name, key, is_woken desc, wake_at limit ${COUNT_MAX}) as ready where stuck_reason is null)
    union all
    (select name, status from (select name, status, stuck_reason from hf.saga
      where not is_ready and wake_at is not null and ${isOwnedSql()} order by wake_at limit ${COUNT_MAX}) as timed
      where stuck_reason is null)
    union all
    (select name, 'stuck' from hf.saga where stuck_reason is not null and ${isOwnedSql()} order by name limit ${COUNT_MAX}))
  select declared.saga,
    (count(*) filter (where status = 'running'))::int as running,
    (count(*) filter (where status = 'compensating'))::int as compensating,
    (count(*) filter (where status = 'stuck'))::int as stuck
  from unnest($1::text[]) as declared(saga) left join found on found.name = declared.saga
  group by declared.saga order by declared.saga`
