/**
 * Names for the pieces of SQL that change how PostgreSQL runs a statement, but not what it returns.
 *
 * Tables of pending work are almost always empty, so their statistics are wrong exactly when a
 * backlog builds up. The hints, together with `planner-settings.ts`, leave the planner only the
 * plan that the author intended.
 *
 * Never use these constants in a migration, whose text must not change.
 */

/**
 * Ends a subquery that PostgreSQL must run as it is written, instead of merging it into the query
 * around it. PostgreSQL never merges a subquery with an `offset`, and this one skips no row.
 *
 * - A `lateral` or `exists` subquery stays one index lookup for each outer row. Otherwise it could
 *   become a join that reads the whole table.
 * - Each column of the subquery is computed once. Otherwise its expression would be copied to every
 *   place that uses the column.
 */
export const OPTIMIZATION_FENCE = 'offset 0'

/**
 * A condition that lets the purge of starts use the index in the order of their expiry.
 *
 * It is true for every row. That index is a partial one with this condition, so PostgreSQL considers it only for scans
 * that repeat it. A lookup of one scope omits it, and so cannot be planned as a scan of all scopes.
 */
export const USE_START_EXPIRY_INDEX = 'count > 0'

/** Like `USE_START_EXPIRY_INDEX`, for the purge of circuit breakers. A lookup of one scope omits it. */
export const USE_BREAKER_EXPIRY_INDEX = 'failures > 0'

/**
 * A condition that lets a scan whose status comes from a join use the partial `_timer` index.
 * PostgreSQL does not know that status when it plans, and this proves that the index has the rows.
 * It is written with `or`, because an `in` list would itself become a condition of the index scan.
 */
export const USE_TIMER_INDEX =
  "(status = 'scheduled' or status = 'blocked' or status = 'running' or status = 'parked')"

/**
 * Returns a condition that filters the rows of a scan but cannot decide which index the scan uses,
 * because PostgreSQL does not match a comparison inside `is true` to an index.
 */
export const withoutIndex = (condition: string): string => `(${condition}) is true`
