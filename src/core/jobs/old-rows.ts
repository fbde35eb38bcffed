/**
 * Converts the rows that versions 0.2 and 0.3 have left in `hf.job`.
 *
 * This file is a migration, so its SQL must not change once it is released.
 */
import { convertRowsSql, FIRST_MIGRATION_OF_0_4 } from '../db/migrations/convert-rows.ts'

const IS_ERASED = `context->'isErased' is not null`

/** The SQL of the migration. */
export const OLD_JOB_ROWS: string = convertRowsSql(FIRST_MIGRATION_OF_0_4, [
  {
    table: 'hf.job',
    primaryKey: ['name', 'tenant', 'id'],
    conversions: [
      // An error had no pattern.
      {
        where: 'error is not null and error_pattern is null',
        statement: 'update hf.job set error_pattern = hf.error_pattern(error)',
      },
      // A job with an unknown outcome has held its unique key (`unique-keys.ts`).
      {
        where: `status = 'parked' and error_code = 'HF_OUTCOME_UNKNOWN' and strpos(unique_key, '!') = 0`,
        statement: `update hf.job set unique_key = unique_key || '!' || id`,
      },
      // An erased job has kept the hash of its unique key.
      {
        where: `${IS_ERASED} and unique_key is not null`,
        statement: 'update hf.job set unique_key = null',
      },
      // An erased run has stored the events that arrived later.
      {
        where: `${IS_ERASED} and run_id is not null`,
        statement: 'perform hf.delete_run(id) from hf.job',
      },
    ],
  },
])
