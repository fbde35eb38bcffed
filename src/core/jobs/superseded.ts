/**
 * Recognizes a failed job whose unique key a later job has taken. A retry could overlap that job, or undo its work.
 *
 * A failure can be kept for longer than the later job, so the purge notes in its context that there was one. The SQL
 * refers to a row of `hf.job`.
 */
import { isHeldSql } from '../db/bucket-fence.ts'
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { hasHashSql, UNIQUE_KEY_SQL } from './unique-keys.ts'

/** True if a later job has, or has had, the unique key of the row `job`. */
export const IS_SUPERSEDED_SQL: string = `(job.context->'isSuperseded' is not null or exists (
  select
  from hf.job as later
  where ${hasHashSql('unique_key', UNIQUE_KEY_SQL)}
    and enqueued_at > job.enqueued_at
    and status <> 'canceled'
  ${OPTIMIZATION_FENCE}
))`

const MARK = `'{"isSuperseded": true}'::jsonb`

/** What the purge adds to the context of a row that it keeps. It cannot change that row a second time. */
export const SUPERSEDED_MARK_SQL: string = `(case
  when status = 'failed' and unique_key is not null and ${IS_SUPERSEDED_SQL} then ${MARK}
  else '{}'
end)`

/** Selects the failures that precede the job `deleted`, and whose `unique_key` meets a condition. */
const earlierFailuresSql = (condition: string): string => `
  select ctid
  from hf.job
  where ${condition}
    and enqueued_at < deleted.enqueued_at
    and status || '' = 'failed' -- The expression rules out the indexes of statuses.
    and expires_at > now()`

/**
 * Returns the statement that marks the failures which the deleted jobs have superseded. `addresses` selects the `ctid`
 * of those jobs. The latest failure with each key suffices, because it supersedes the earlier ones in turn.
 */
export const markSupersededSql = (addresses: string): string => `
  update hf.job
  set context = context || ${MARK}
  where ${isHeldSql()}
    and ctid = any(array(
      select ctid
      from hf.job
      where context->'isSuperseded' is null
        and ctid = any(array(
          select earlier.ctid
          from (
            select ${UNIQUE_KEY_SQL} as hash, max(enqueued_at) as enqueued_at
            from hf.job as job
            where ctid = any(array(${addresses}))
              and unique_key || '' <> '' -- The expression rules out the indexes of unique keys.
              and status <> 'canceled'
            group by 1
          ) as deleted, lateral (
            (${earlierFailuresSql('unique_key = hash')} order by enqueued_at desc limit 1)
            union all
            -- These have given up their key.
            ${earlierFailuresSql(`unique_key > hash and unique_key < hash || '"'`)}
          ) as earlier
        ))
      for no key update skip locked
    ))`
