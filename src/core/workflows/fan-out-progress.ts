/**
 * The progress of a run that reports none of its own, which is that of its fan-outs.
 *
 * It is counted when it is read. If each child added to a counter, they would all wait for the row of their parent.
 */

import { CHILD_STATE_SQL, CHILD_STATES } from '../jobs/tables.ts'

/** What the header of a journal says about a fan-out, so that a reader need not parse the entries. */
export interface FanOutSummary {
  readonly key: string
  /** The items that it has read, including those that could not be started. */
  readonly seen: number
  readonly invalid: number
  readonly total: number | undefined
}

/** Bounds the children that one count reads. A fan-out is exact while it has fewer open or fewer ended children. */
const CHILDREN_MAX = 100_000

const countSql = (states: string): string => `(
  select count(*)
  from (
    select
    from hf.job
    where parent->>'key' = fan_out.key
      and parent is not null
      and ${CHILD_STATE_SQL} ${states}
    order by ${CHILD_STATE_SQL}, enqueued_at
    limit ${CHILDREN_MAX}
  ) as child
)`

/** The SQL for the `JobProgress` of the fan-outs of the run in the row `job`, or for null if it has none. */
export const FAN_OUT_PROGRESS_SQL: string = `(
  select jsonb_strip_nulls(jsonb_build_object(
    'done', sum(coalesce(
      seen - nullif(${countSql(`<= ${CHILD_STATES.canceling}`)}, ${CHILDREN_MAX}),
      invalid + ${countSql(`> ${CHILD_STATES.canceling}`)}
    )),
    'total', case when count(total) = count(*) then sum(total) end
  ))
  from json_to_recordset(job.checkpoint->'fanOuts') as fan_out(key text, seen int, invalid int, total int)
  having count(*) > 0
)`

/** The SQL for the progress of the run in the row `job`. */
export const RUN_PROGRESS_SQL: string = `coalesce(job.progress, ${FAN_OUT_PROGRESS_SQL})`
