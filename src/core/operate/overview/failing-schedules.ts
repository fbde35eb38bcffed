/**
 * Counts the schedules that cannot be evaluated, or whose last slot has an unresolved error.
 */
import type { Database } from '../../db/database.ts'
import { isOwnedSql } from '../../db/bucket-fence.ts'
import { SCHEDULE_ERROR_SQL } from '../../jobs/stored-schedules.ts'
import { type BoundedCount, selectNames, selectRows, shareSql } from '../search/bounded-reads.ts'

/** The failing schedules with one name, and the error of one of them. */
export interface FailingSchedules extends BoundedCount {
  readonly name: string
  readonly message: string | null
}

const BUDGET = 10_000

/** Returns a count for the given name, or for each name that has schedules. @throws HF_DB_* (effect none) */
export function countFailingSchedules(
  database: Database,
  name: string | undefined,
  timeoutMs?: number,
): Promise<FailingSchedules[]> {
  return selectRows(
    database,
    (bind) => `
      select name, counted.*
      from (select name, ${shareSql(BUDGET)} from (${selectNames(bind, name, 'job_schedule')}) as queue) as lane,
        lateral (
          select count(error)::int as count, count(*) = share as "isCapped", min(error) as message
          from (
            select case when ${isOwnedSql()} then ${SCHEDULE_ERROR_SQL} end as error
            from hf.job_schedule as stored
            where name = lane.name
            order by tenant, id
            limit share
          ) as schedule
        ) as counted`,
    timeoutMs,
  )
}
