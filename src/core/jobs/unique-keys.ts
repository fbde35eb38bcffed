/**
 * A job with an unknown outcome waits for an operator, perhaps for days, so it must not hold up later jobs with its
 * unique key. It gives the key up by appending `!` and its ID. Filters still find it, and a retry takes the key back.
 * The SQL refers to a row of `hf.job`.
 */
import { isHeldSql } from '../db/bucket-fence.ts'
import { IS_OUTCOME_UNKNOWN_SQL } from '../queue/transitions.ts'

/** The hash of the unique key of the row `job`, whether or not it holds that key. */
export const UNIQUE_KEY_SQL: string = `split_part(job.unique_key, '!', 1)`

/** The assignment that gives the key up. */
export const RELEASE_KEY_SQL: string = `unique_key = split_part(unique_key, '!', 1) || '!' || id`

/** Returns the condition that a column has a hash in either form. An index can apply it, as `"` follows `!`. */
export const hasHashSql = (column: string, hash: string): string =>
  `${column} between ${hash} and ${hash} || '"'`

/** Makes the jobs that version 0.3 has parked give up their keys. `$1` has their names. */
export const RELEASE_PARKED_KEYS: string = `
  update hf.job
  set ${RELEASE_KEY_SQL}
  where ${isHeldSql()}
    and ctid = any(array(
      select ctid
      from hf.job
      where name = any($1::text[])
        and ${IS_OUTCOME_UNKNOWN_SQL}
        and strpos(unique_key, '!') = 0
      for update skip locked))`
