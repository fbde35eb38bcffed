/**
 * Lets workers that declare different versions of one name share its queue, as in a canary release
 * or after a rollback.
 *
 * Every ready item gets a turn in the main line of its queue, whose `name` is that of the queue. A
 * claim that passes over items of a newer version gives their lane a turn in a version line, whose
 * `name` is, for example, `encode@2`. Only workers that declare at least that version read that
 * line. Apart from that, all lines work alike.
 *
 * Invariants:
 *   V1. A worker never claims or parks a newer item, and never ends its lease. It does make the item
 *       ready when its timer expires, because otherwise every sweep would read that timer again.
 *   V2. A worker never reads or moves the turns in the line of a newer version. Once it has passed
 *       over a backlog, that backlog costs it nothing, and it cannot delay the workers that can run it.
 *
 * Rejected: with only a filter on `version`, every claim would read the newer backlog again. Postponing
 * the turns would also hide them from newer workers.
 */
import { USE_TURN_ORDER_INDEX } from '../../db/index.ts'

/** Returns the SQL for the name of a version line. Only schedules, which have no versions, have `@` in their names. */
export const versionLineSql = (name: string, version: string): string =>
  `${name} || '@' || ${version}`

/**
 * Returns a subquery with the column `line`: the main line of a queue, and those of its version
 * lines that have turns and that a worker of `version` reads. `name` and `version` are SQL.
 */
export const linesSql = (table: string, name: string, version: string): string => `(
  -- Each step finds the next version line with one index lookup. "A" is the character after "@".
  with recursive found(line) as (
    select ${name} collate "C"
    union all
    select next.name
    from
      found,
      lateral (
        select name
        from hf.${table}_account_turn
        where name > greatest(line, ${name} || '@')
          and name < ${name} || 'A'
          and ${USE_TURN_ORDER_INDEX}
        order by name, turn_at
        limit 1
      ) as next
    where ${version} > 1
  )
  select line
  from found
  where case when line = ${name} then true else split_part(line, '@', 2)::int <= ${version} end
)`
