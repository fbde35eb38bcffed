/**
 * The layout of a run's output stream in `hf.workflow_output`, and the statements with which a save changes it.
 *
 * The stream continues across the cycles of a run. A chunk's index counts from 1 in the whole stream, and never
 * changes. The column `number` has three ranges, in the order of the stream:
 *
 * - A negative number is the index of a chunk of an earlier cycle, minus 2^31. Its `step` is empty.
 * - The row with the number 0 is no chunk. Its `data` is the last index of the earlier cycles.
 * - A positive number counts the chunks of the current cycle.
 *
 * Version 0.4 therefore sees only the current cycle, which it limits to 100,000 numbers.
 *
 * Invariant:
 *   output-outlives-its-cycle: A new cycle deletes only chunks of the cycles before the one that has just ended, and
 *     only if they are older than the workflow's retention.
 */

const EARLIER_OFFSET = 2 ** 31

/** After this index the stream starts again, because a position has at most nine digits for it. */
const INDEX_MAX = 900_000_000

/** Returns the SQL for the last index of the earlier cycles of the run with an ID. */
export const earlierEndSql = (id: string): string => `coalesce((
  select data::int
  from hf.workflow_output
  where run = ${id}
    and number = 0
    and step = ''
), 0)`

/** Returns the SQL for the index of the chunk in the current row. `earlierEnd` is a result of `earlierEndSql`. */
export const indexSql = (earlierEnd: string): string =>
  `(number + case when number > 0 then ${earlierEnd} else ${EARLIER_OFFSET} end)`

/** Reverses `indexSql`. */
export const numberSql = (index: string, earlierEnd: string): string =>
  `(${index} - case when ${index} > ${earlierEnd} then ${earlierEnd} else ${EARLIER_OFFSET} end)::int`

/**
 * Fails unless the step $2 of the run $1 still has the $3 chunks that it wrote to the output stream. A failover can
 * lose chunks, and the step must then run again (result-needs-all-chunks in `output-writer.ts`).
 */
export const ASSERT_CHUNKS: string = `
  select hf.assert_job_held(count(*) >= $3::int)
  from (
    -- The step's chunks are among the latest, so the scan ends long before those of earlier steps.
    select
    from hf.workflow_output
    where run = $1::uuid
      and number > 0
      and step = $2
    order by number desc
    limit $3::int
  ) as latest`

/** Deletes what the steps $2 of the run $1 have written in their earlier attempts. */
export const DELETE_REPLACED_CHUNKS: string = `
  delete from hf.workflow_output
  where run = $1::uuid
    and number > 0
    and step = any($2::text[])`

/**
 * The end of a statement that begins a cycle of the run $1, from its common table expressions on. $2 is the retention
 * in milliseconds (output-outlives-its-cycle).
 */
export const END_OUTPUT_CYCLE: string = `
  earlier as materialized (
    -- The index after which the chunks of this cycle follow.
    select last > ${INDEX_MAX} as is_full, case when last > ${INDEX_MAX} then 0 else last end as last
    from (select ${earlierEndSql('$1::uuid')} as last) as stored
  ),
  expired as (
    -- Remove the chunks that precede the first one within the retention.
    delete from hf.workflow_output
    where run = $1::uuid
      and number < coalesce((
        select number
        from hf.workflow_output
        where run = $1::uuid
          and number < 0
          and not (select is_full from earlier)
          and extract(epoch from now() - written_at)::float8 * 1000 < $2::float8
        order by number
        limit 1
      ), 0)
    returning number
  ),
  moved as (
    -- Add the chunks of this cycle to the earlier ones. The count makes the deletion free their numbers first.
    update hf.workflow_output
    set number = number + (select last from earlier) - ${EARLIER_OFFSET},
      step = ''
    where run = $1::uuid
      and number > 0
      and (select count(*) from expired) >= 0
    returning number
  )
  insert into hf.workflow_output (run, number, step, data)
  select $1::uuid, 0, '', (max(number) + ${EARLIER_OFFSET})::text
  from moved
  having count(*) > 0
  on conflict (run, number) do update
  set data = excluded.data`
