/**
 * A job with an unknown outcome waits for an operator, perhaps for days, so it must not hold up later jobs with its
 * unique key. It gives the key up by appending `!` and its ID. Filters still find it, and a retry takes the key back.
 * The SQL refers to a row of `hf.job`.
 */

/** The hash of the unique key of the row `job`, whether or not it holds that key. */
export const UNIQUE_KEY_SQL: string = `split_part(job.unique_key, '!', 1)`

/** The assignment that gives the key up. */
export const RELEASE_KEY_SQL: string = `unique_key = split_part(unique_key, '!', 1) || '!' || id`

/** Returns the condition that a column has a hash in either form. An index can apply it, as `"` follows `!`. */
export const hasHashSql = (column: string, hash: string): string =>
  `${column} between ${hash} and ${hash} || '"'`
