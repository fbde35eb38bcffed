/**
 * The SQL of `child-holds.ts`. A hold is the field `isOnHold` in the column `parent` of the child's row, which the
 * child's own saves do not overwrite.
 */
import { CHILD_STATE_SQL, CHILD_STATES, wakeSql } from '../jobs/tables.ts'

/** True for a row of `hf.job` that is on hold. Version 0.4 keeps the field when it repairs a run. */
export const IS_ON_HOLD_SQL = `(parent->'isOnHold' is not null and cancel_reason is not null)`

/**
 * True for a run on hold that has stopped, and waits for its parent. It reads the checkpoint only of a run
 * (stored-json-gets-no-operators in `stored-json.ts`).
 */
export const AWAITS_PARENT_SQL: string = `(case
  when ${IS_ON_HOLD_SQL} and expires_at is null
  then checkpoint->'stoppedAtMs' is not null and checkpoint->'failure' is not null
  else false
end)`

/** The value of `parent` for a run that is put on hold. */
export const WITH_HOLD_SQL = `parent || '{"isOnHold": true}'`

/** The value of `parent` for a run that is no longer on hold. */
export const WITHOUT_HOLD_SQL = `parent - 'isOnHold'`

const LIFT = `parent = ${WITHOUT_HOLD_SQL}, ${wakeSql()}`

/** Lifts the hold of the children of the step with the key $1. */
export const LIFT_HOLDS: string = `
  update hf.job as job
  set ${LIFT}
  where parent->>'key' = $1
    and parent is not null
    and ${CHILD_STATE_SQL} = ${CHILD_STATES.canceling}
    and ${IS_ON_HOLD_SQL}`

/**
 * Wakes the parent of the run whose primary key is in $1, $2 and $3, if it waits for that run (no-child-end-is-missed
 * in `children.ts`). A parked parent stays parked, and looks at its children when it continues.
 */
export const WAKE_PARENT: string = `
  update hf.job as job
  set ${wakeSql('false')}
  where (name, tenant, id) = (
      select parent->>'name', parent->>'tenant', (parent->>'id')::uuid
      from hf.job
      where (name, tenant, id) = ($1, $2, $3::uuid)
        and parent->>'wakes' = 'always'
    )
    and expires_at is null`

/** Lifts the hold of that run if its parent will not (holds-need-a-parent-that-lifts-them). */
export const LIFT_ORPHANED_HOLD: string = `
  update hf.job as job
  set ${LIFT}
  where (name, tenant, id) = ($1, $2, $3::uuid)
    and not exists (
      select
      from hf.job as holder
      where (name, tenant, id) = (job.parent->>'name', job.parent->>'tenant', (job.parent->>'id')::uuid)
        and expires_at is null
        and case
          -- No worker has acted on the parent's cancellation yet.
          when checkpoint->'failure' is null then cancel_reason is not null
          else checkpoint->>'holdingSave' = commits::text
        end
    )`
