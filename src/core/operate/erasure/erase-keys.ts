/**
 * Removes the keys of erased jobs and runs from the queue's other tables. A rate from `setRate` stays, because it is
 * the application's configuration. So do the starts under a quota, which have only a hash of the key.
 */
import { isHeldSql } from '../../db/bucket-fence.ts'
import { SCOPE_SQL } from '../../queue/limits.ts'

/** Skips the rows that a worker is changing, because waiting could deadlock. Those rows expire by themselves. */
export const deleteUnlockedSql = (table: string, condition: string): string => `
  delete from ${table}
  where ctid = any(array(
    select ctid
    from ${table}
    where ${condition}
    for update skip locked
  ))`

const IS_UNUSED = 'scope = any(array(select scope from unused))'
const IS_UNUSED_TURN =
  '(line, account, tenant, key) in (select line, account, tenant, key from unused)'

/**
 * Returns the statement that deletes the starts, circuit breakers and turns of keys that no unfinished work has.
 * `source` follows `from`, and has the `name`, `account`, `tenant` and `key` from before the erasure.
 */
export const eraseKeysSql = (source: string): string => `
  with recursive erased as materialized (
    select name, account, tenant, key, ${SCOPE_SQL} as scope from ${source}
  ),
  known_line(name, line) as (
    -- The line of each name, and those in which its runs wait for quotas. Each step is one index lookup.
    select distinct name, name collate "C"
    from erased
    union all
    select name, (select min(line) from hf.job_turn where line > previous.line and line < name || '!')
    from known_line as previous
    where line is not null
  ),
  traced as materialized (
    -- The keys that one of the tables has. Without any, no backlog is read.
    select *
    from erased join known_line using (name)
    where key <> ''
      and (
        exists (select from hf.job_start where scope = erased.scope)
        or exists (select from hf.job_breaker where scope = erased.scope)
        or exists (select from hf.job_turn where (line, account, key) = (known_line.line, erased.account, erased.key))
      )
  ),
  unused as materialized (
    -- Leave out the keys of unfinished work. Each condition on the status has its own index.
    select *
    from traced
    where (name, tenant, key) not in (
      select distinct name, tenant, key
      from hf.job
      where name = any(array(select name from traced))
        and (status = 'ready' or status in ('scheduled', 'blocked', 'running', 'parked'))
        and key in (select key from traced)
    )
  ),
  starts as (${deleteUnlockedSql('hf.job_start', `${IS_UNUSED} and ${isHeldSql()}`)}),
  breakers as (${deleteUnlockedSql('hf.job_breaker', IS_UNUSED)})
  -- Work that commits later has its own turns (ready-items-are-reachable in claim.sql).
  ${deleteUnlockedSql('hf.job_turn', IS_UNUSED_TURN)}`
