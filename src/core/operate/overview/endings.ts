/**
 * Counts from the rows how much work has ended, which restores the counts that a killed worker had only in memory.
 *
 * No index has the time at which a row has ended. But its expiry is that time plus its retention, so the index of the
 * purge finds the rows for each retention that is in use.
 */
import { epochMs } from '../../db/sql-times.ts'
import { HAS_FAILED_SQL } from '../../jobs/failures.ts'
import { ENDED_AT_SQL } from '../../jobs/columns.ts'
import { IN_CREATED_INDEX } from '../../jobs/tables.ts'
import type { Counter, Counts, Ending } from './intervals.ts'

/** The endings of one name in one minute. */
export interface EndedMinute {
  readonly atMs: number
  readonly counts: Counts<`sampled-${Ending}`>
}

/**
 * Selects the `name` and the JSON array of `EndedMinute`s for the names in the relation `queue`. It reads at most
 * `limit` rows, the latest first. `from` and `to` are SQL expressions.
 */
export const selectEndings = (from: string, to: string, limit: number): string => `
  select name, json_agg(json_build_object('atMs', at_ms, 'counts', counts)) as ended
  from (
    select name, ${epochMs(`date_trunc('minute', ended_at)`)} as at_ms, json_build_object(
      'sampled-completed', count(*) filter (where not has_failed and not has_error),
      'sampled-rejected', count(*) filter (where not has_failed and has_error),
      'sampled-failed', count(*) filter (where has_failed)
    ) as counts
    from (
      select item.*, retention.ms
      from (
        -- The retention of the newest row of each name and status.
        select distinct head.retention_ms as ms
        from queue, unnest('{completed,failed}'::text[]) as lane(status), lateral (
          select retention_ms
          from hf.job
          where name = queue.name
            and status = lane.status
            and ${IN_CREATED_INDEX}
          order by enqueued_at desc
          limit 1
        ) as head
      ) as retention, lateral (
        select name, status, retention_ms, ${ENDED_AT_SQL} as ended_at, ${HAS_FAILED_SQL} as has_failed,
          error is not null as has_error
        from hf.job
        where expires_at >= ${from} + retention.ms * interval '1 millisecond'
          and expires_at < ${to} + retention.ms * interval '1 millisecond'
        order by expires_at desc
        limit ${limit}
      ) as item
      limit ${limit}
    ) as item
    where retention_ms = ms
      and status <> 'canceled'
    group by 1, 2
  ) as minute
  group by name`

/**
 * Returns the number of endings in the interval `index`: those that workers have counted, and those that only a sample
 * has found. A worker's clock can place an ending in a neighboring interval, and it must not count twice then.
 */
export function countEndings(
  intervals: readonly Counts<Counter>[],
  index: number,
  ending: Ending,
): number {
  const uncountedIn = (counts: Counts<Counter> = {}): number =>
    (counts[`sampled-${ending}`] ?? 0) - (counts[ending] ?? 0)
  const [before, own, after] = [intervals[index - 1], intervals[index], intervals[index + 1]]
  const misplaced = Math.max(0, -uncountedIn(before)) + Math.max(0, -uncountedIn(after))
  return (own?.[ending] ?? 0) + Math.max(0, uncountedIn(own) - misplaced)
}
