/**
 * The scan of a line of turns (`turns.ts`).
 */
import { USE_TURN_ORDER_INDEX } from '../../db/index.ts'

/** Bounds the rows of turns that one scan reads. */
export const TURNS_MAX = 10_000

/** Selects the head of a line. Each member is SQL. */
interface LineScan {
  /** A table of turns. */
  readonly table: string
  /** The condition of the index that has the order of the line. */
  readonly index?: string
  /** True for the turns of the line. */
  readonly condition: string
  /** The column that says whose turn a row is. */
  readonly column: string
  /** The scan stops after this many different values of `column` for which `isCounted` is true. */
  readonly count: string
  readonly isCounted?: string
}

/**
 * Returns a subquery for the first turn of each account or key in a line. `distinct on` would read
 * and sort the whole line, whereas this reads only as far as it has to.
 */
export const firstTurnsSql = ({
  table,
  index = USE_TURN_ORDER_INDEX,
  condition,
  column,
  count,
  isCounted = 'true',
}: LineScan): string => `(
  -- The turns that are due. PostgreSQL fetches these rows only as "found" asks for them.
  with recursive line as materialized (
    select *
    from ${table}
    where ${condition}
      and turn_at <= now()
      and ${index}
    order by turn_at, id
    limit ${TURNS_MAX}
  ),

  -- Begin with the first turn. Each step adds the next turn whose ${column} has not been seen.
  found as (
    (
      select *, array[${column}] as seen, (${isCounted})::int as counted
      from line
      limit 1
    )
    union all
    select next.*
    from
      found,
      lateral (
        select *, seen || ${column}, counted + (${isCounted})::int
        from line
        where (turn_at, id) > (found.turn_at, found.id)
          and ${column} <> all(seen)
        limit 1
      ) as next
    where counted < ${count}
  )
  select *
  from found
)`
