/**
 * The pattern by which errors are grouped, which `queue/error-pattern.sql` defines (ADR 0139).
 *
 * Invariant:
 *   errors-are-stored-with-their-pattern: A statement that stores an error also stores its pattern, because computing
 *     that is too slow for a page that reads thousands of errors. Work that succeeds computes none.
 */

/** Returns the assignments that store an error. The argument is a SQL expression, which may be null. */
export const setErrorSql = (error: string): string =>
  `error = ${error}, error_pattern = hf.error_pattern(${error})`

/**
 * The pattern of a row's error. A statement that clears an error may leave it. An erased error has none, and is its own
 * pattern.
 */
export const PATTERN_SQL = `(case
  when error is null then ''
  else coalesce(error_pattern, error)
end collate "C")`
