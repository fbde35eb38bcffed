/**
 * Reads what has become of the children of a run's steps, which the run's own journal does not record.
 */
import type { Database } from '../../db/database.ts'
import { ATTEMPT_SQL } from '../../queue/history.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { CHILD_STATE_SQL, CHILD_STATES } from '../../jobs/tables.ts'
import { combineEffects, describeEffects, type Effect } from '../jobs/effects.ts'
import { JOB_STATUS_SQL } from '../search/job-snapshots.ts'
import type { TreeEffects } from './child-effects.ts'
import { RUN_STATUS_SQL } from '../../workflows/status.ts'
import { attemptOf, type Entry, taskOf } from '../../workflows/states.ts'
import { toOutline } from '../../workflows/stored-journal.ts'

/** A job or a run that a step has started. */
export interface ChildSummary {
  readonly isRun: boolean
  readonly name: string
  readonly tenant: string
  readonly id: string
  /** The status of the job or the run. */
  readonly status: string
  readonly effect: Effect
  /** The same in words, unless there is nothing to say. */
  readonly effectText?: string | undefined
  /** The unsuccessful attempts of a job, or of a run's step that has had the most. */
  readonly attempts: number
  readonly error: string | null
}

/** The retained children of one step. */
export interface StepChildren {
  readonly step: string
  readonly unfinished: number
  readonly completed: number
  /** Those that have ended without completing. */
  readonly failed: number
  /** True if not all were read, so that the counts are lower bounds. */
  readonly isPartial: boolean
  /** Up to 20. Those with an error come first, and then the unfinished ones. */
  readonly items: readonly ChildSummary[]
}

const STEPS_MAX = 200
const SHOWN_MAX = 20

/** The steps share this number of rows for each of `CHILD_STATES`. */
const ROWS_MAX = 2_000

/** Selects `StepChildren`. $1 has the name and the key of each step, as JSON. $2 bounds the rows of each state. */
const SELECT_CHILDREN = `
  select step, summary.*
  from json_to_recordset($1::text::json) as given(step text, "stepKey" text), lateral (
    with child as materialized (
      select state, found.*
      from generate_series(${CHILD_STATES.open}, ${CHILD_STATES.failed}) as state, lateral (
        select name, tenant, id, enqueued_at, error is not null as has_error
        from hf.job
        where parent is not null
          and parent->>'key' = "stepKey"
          and ${CHILD_STATE_SQL} = state
        order by enqueued_at
        limit $2::int
      ) as found
    ),
    shown as (
      select *, row_number() over (order by not has_error, state = ${CHILD_STATES.completed}, enqueued_at, id) as place
      from child
      order by place
      limit ${SHOWN_MAX}
    )
    select count(*) filter (where state <= ${CHILD_STATES.canceling})::int as unfinished,
      count(*) filter (where state = ${CHILD_STATES.completed})::int as completed,
      count(*) filter (where state = ${CHILD_STATES.failed})::int as failed,
      exists (select from child group by state having count(*) = $2::int) as "isPartial",
      (
        select coalesce(json_agg(item order by place), '[]')
        from shown, lateral (
          select run_id is not null as "isRun", tenant, coalesce(run_id, id::text) as id, id as "rowId", error,
            case when run_id is null then name else substr(name, ${WORKFLOW_JOB_PREFIX.length + 1}) end as name,
            case when run_id is null then ${JOB_STATUS_SQL} else ${RUN_STATUS_SQL} end as status,
            case when run_id is null then ${ATTEMPT_SQL} - 1 else 0 end as attempts,
            case when run_id is not null and error is not null then checkpoint::text end as checkpoint
          from hf.job as job
          where (job.name, job.tenant, job.id) = (shown.name, shown.tenant, shown.id)
          limit 1
        ) as item
      ) as items
    from child
  ) as summary`

interface StoredChild extends Omit<ChildSummary, 'effect' | 'effectText'> {
  readonly rowId: string
  readonly checkpoint: string | null
}

interface StoredChildren extends Omit<StepChildren, 'items'> {
  readonly items: readonly StoredChild[]
}

/** Returns the children of up to 200 steps. It prefers the steps that have not succeeded, and then the latest. */
export async function readChildren(
  database: Database,
  entries: readonly Entry[],
  { byChild }: TreeEffects,
): Promise<StepChildren[]> {
  const steps = entries
    .toSorted((one, other) => rankOf(one) - rankOf(other) || other.position - one.position)
    .flatMap(({ name, children }) => (children ? { step: name, stepKey: children.key } : []))
    .slice(0, STEPS_MAX)
  if (steps.length === 0) return []
  const params = [JSON.stringify(steps), Math.floor(ROWS_MAX / steps.length)]
  const { rows } = await database.query<StoredChildren>(SELECT_CHILDREN, params)
  return rows.map((row) =>
    Object.assign(row, { items: row.items.map((child) => toSummary(child, byChild)) }),
  )
}

function rankOf(entry: Entry): number {
  return Number(taskOf(entry).state === 'succeeded')
}

function toSummary(
  { rowId, checkpoint, ...child }: StoredChild,
  byChild: TreeEffects['byChild'],
): ChildSummary {
  const { status, error } = child
  const effects = byChild.get(rowId) ?? [status === 'completed' ? 'stands' : 'unknown']
  const isUnderWay = error === null && ['ready', 'running', 'waiting'].includes(status)
  return {
    ...child,
    effect: combineEffects(effects),
    effectText: describeEffects(effects, isUnderWay),
    attempts: checkpoint === null ? child.attempts : countAttempts(checkpoint),
  }
}

function countAttempts(checkpoint: string): number {
  const failing = toOutline(checkpoint, null).entries.filter((entry) => rankOf(entry) === 0)
  return Math.max(1, ...failing.map(attemptOf)) - 1
}
