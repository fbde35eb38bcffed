/**
 * Counts the work on the console's page of errors, for the badge that every page shows.
 */
import type { Database } from '../../db/database.ts'
import { isOwnedSql } from '../../db/bucket-fence.ts'
import { ERROR_STATES, IS_UNRESOLVED_SQL, selectErrors } from '../../jobs/failures.ts'
import { selectNames, selectRows } from '../search/bounded-reads.ts'

/** The badge shows a larger number as `99+`. */
export const BADGE_COUNT_MAX = 100

/** Returns the number of jobs and runs with an unresolved error, up to 100. @throws HF_DB_* (effect none) */
export async function countUnresolved(database: Database): Promise<number> {
  const rows = await selectRows(
    database,
    (bind) => `
      select
      from (${selectNames(bind, undefined)}) as queue,
        unnest('{${ERROR_STATES.join()}}'::text[]) as state,
        lateral (
          select
          from (${selectErrors('queue.name', 'state', BADGE_COUNT_MAX)}) as job
          where ${IS_UNRESOLVED_SQL}
            and ${isOwnedSql()}
        ) as item
      limit ${BADGE_COUNT_MAX}`,
  )
  return rows.length
}
