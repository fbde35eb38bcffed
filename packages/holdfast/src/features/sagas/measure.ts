/**
 * Counts the unfinished sagas of a service, reading a bounded number of rows.
 */
import { atMs, type Database, isOwnedSql, queryWithRelaySettings } from '../../db/index.ts'
import { COUNT_MAX, type DatabaseSnapshot } from '../../host/metrics/index.ts'
import type { Service } from '../../model/index.ts'
import { keyParams, KEYS_FROM_PARAMS, readyOfKeysSql, type ScanBounds } from './scan-bounds.ts'
import { NO_TIME_BOUNDS } from './store.ts'

/** Reports every declared saga. @throws HF_DB_* (effect none) after at most `timeoutMs`. */
export async function measureSagas(
  database: Database,
  { sagas }: Service,
  timeoutMs: number,
  bounds?: ScanBounds,
): Promise<Pick<DatabaseSnapshot, 'sagas'>> {
  if (sagas.length === 0) return { sagas: [] }
  // The bounds are a second old, or older if the worker is idle, so they are used only if they help.
  const { allKeys, times = NO_TIME_BOUNDS } = bounds?.areNeeded === true ? bounds : {}
  const params = [sagas.map(({ name }) => name), times.timersFromMs]
  const statement = {
    text: sagasSql(allKeys === undefined ? ALL_READY : READY_WITHIN_BOUNDS),
    params: allKeys === undefined ? params : [...params, ...keyParams(allKeys)],
    isPlannedOnce: true,
  }
  const [result] = await queryWithRelaySettings(database, [statement], { timeoutMs })
  // The statement determines the row type.
  return { sagas: result?.rows as DatabaseSnapshot['sagas'] }
}

const ALL_READY = `select name, status, stuck_reason from hf.saga
  where is_ready and ${isOwnedSql()} order by name, key, is_woken desc, wake_at`

const READY_WITHIN_BOUNDS = `select name, status, stuck_reason
  from ${KEYS_FROM_PARAMS}, ${readyOfKeysSql(COUNT_MAX)} where ${isOwnedSql()}`

// Each branch reads one partial index, and none of them contains finished sagas.
const sagasSql = (ready: string): string => `
  with found as materialized (
    (select name, status from (${ready} limit ${COUNT_MAX}) as ready where stuck_reason is null)
    union all
    (select name, status from (select name, status, stuck_reason from hf.saga
      where not is_ready and wake_at >= ${atMs('$2')} and ${isOwnedSql()} order by wake_at limit ${COUNT_MAX}) as timed
      where stuck_reason is null)
    union all
    (select name, 'stuck' from hf.saga where stuck_reason is not null and ${isOwnedSql()} order by name limit ${COUNT_MAX}))
  select declared.saga,
    (count(*) filter (where status = 'running'))::int as running,
    (count(*) filter (where status = 'compensating'))::int as compensating,
    (count(*) filter (where status = 'stuck'))::int as stuck
  from unnest($1::text[]) as declared(saga) left join found on found.name = declared.saga
  group by declared.saga order by declared.saga`
