/**
 * Measures the failures on which the generated alerts fire (ADR 0130).
 */
import type { Database } from '../../db/database.ts'
import { isOwnedSql } from '../../db/bucket-fence.ts'
import { IS_UNRESOLVED_SQL, selectErrors } from '../../jobs/failures.ts'
import { ENDED_AT_SQL } from '../../jobs/columns.ts'
import { selectNames, selectRows } from '../search/bounded-reads.ts'
import { countFailingSchedules } from './failing-schedules.ts'

const ROWS_PER_NAME_MAX = 1_000

/** Returns a function with the counts of any name. @throws HF_DB_* (effect none) after `timeoutMs` of a statement */
export async function measureFailures(
  database: Database,
  timeoutMs: number,
): Promise<(name: string) => FailureCounts> {
  const failed = await selectRows<{ name: string; count: number }>(
    database,
    (bind) => `
      select queue.name, (
        select count(*)::int
        from (${selectErrors('queue.name', `'failed'`, ROWS_PER_NAME_MAX)}) as job
        -- Only the checkpoints of recent runs are parsed.
        where case when ${ENDED_AT_SQL} > now() - interval '1 hour' then ${IS_UNRESOLVED_SQL} end
          and ${isOwnedSql()}
      )
      from (${selectNames(bind, undefined)}) as queue`,
    timeoutMs,
  )
  const schedules = await countFailingSchedules(database, undefined, timeoutMs)
  return (name) => ({
    recentFailures: failed.find((each) => each.name === name)?.count ?? 0,
    failingSchedules: schedules.find((each) => each.name === name)?.count ?? 0,
  })
}

/** The failures of the jobs or runs with one name. A business rejection is not a failure. */
export interface FailureCounts {
  /** Those that have failed for good in the last hour, and have not been repaired. It stops at 1,000. */
  readonly recentFailures: number
  /** The schedules whose last slot has an error, or that cannot be evaluated. */
  readonly failingSchedules: number
}
