/**
 * Reads the rows of `hf.job_schedule`, each with the state of its last job.
 */
import { epochMs } from '../db/sql-times.ts'
import { isOwnedSql } from '../db/bucket-fence.ts'
import { IS_OUTCOME_UNKNOWN_SQL } from '../queue/transitions.ts'
import { CAN_DISMISS_SQL, IN_ERROR_INDEX, IS_UNRESOLVED_SQL } from './failures.ts'
import { HAS_MISSED_SLOTS_SQL } from './missed-slots.ts'
import { HAS_REPLACED_SLOT_SQL, type ReplacedTiming } from './replaced-timing.ts'

/** A row of `hf.job_schedule`, and the database's time. */
export interface StoredSchedule {
  /** The row's `ctid`, which identifies the row while it is locked. */
  readonly location: string
  readonly name: string
  readonly tenant: string
  readonly id: string
  readonly bucket: number
  readonly cron: string
  readonly timeZone: string
  /** True if it was created at run time with `missed: 'latest'`. */
  readonly keepsOnlyLatest: boolean
  /** The previous times, while one of their slots is due. */
  readonly replaced: ReplacedTiming | null
  /** The oldest slot that has been neither enqueued nor skipped. */
  readonly slotMs: number
  /** When the scheduler next looks at the schedule. */
  readonly nextMs: number
  readonly lastSlotMs: number | null
  /** The last slot's job, until it has ended. `isRetrying` means that it waits after an error, and is not a run. */
  readonly unfinished: {
    readonly id: string
    readonly ageMs: number
    readonly isRetrying: boolean
    readonly hasCheckpoint: boolean
  } | null
  /** Why the expression cannot be evaluated, why the last slot's job is failing, or which slots were missed. */
  readonly error: string | null
  /** The failed job or run that stands for missed slots, until it is resolved. `name` is the stored one. */
  readonly missedWork: { readonly name: string; readonly id: string } | null
  readonly nowMs: number
}

/**
 * Follows `from`, and finds the job of the last slot of the schedule `stored`. If a declared schedule has started
 * a job or a workflow, its context has the name of that.
 */
export const LAST_JOB = `hf.job where (job.name, job.tenant, job.id) =
  (coalesce(stored.context->>'lastName', stored.name), stored.tenant, last_job)`

/** The time until which a parked job holds up its schedule. */
export const PARKED_UNTIL = `enqueued_at + interval '24 hours'`

/**
 * True for a job that the next slot has to wait for. A job that is parked with an unknown outcome no longer runs,
 * and one deploy must not stop its schedule until an operator has looked at it. Any other parked job gives the
 * operator a day to keep the slots in order.
 */
export const HOLDS_UP_SCHEDULE: string = `expires_at is null
  and not ${IS_OUTCOME_UNKNOWN_SQL}
  and (status <> 'parked' or ${PARKED_UNTIL} > now())`

/** Like `LAST_JOB`, but finds the job that stands for its missed slots (`missed-slots.ts`). */
export const MISSED_JOB = `hf.job where (job.name, job.tenant, job.id) =
  (stored.context->'missedJob'->>'name', stored.tenant, (stored.context->'missedJob'->>'id')::uuid)`

/** Why the schedule `stored` is failing, or null. A run that was rejected has not failed. */
export const SCHEDULE_ERROR_SQL: string = `coalesce(error, (
  select case when ${IN_ERROR_INDEX} and ${IS_UNRESOLVED_SQL} then job.error end
  from ${LAST_JOB}
), (
  select case when ${IN_ERROR_INDEX} and ${IS_UNRESOLVED_SQL} then job.error end
  from ${MISSED_JOB}
))`

/** Selects the `StoredSchedule`s that this shard owns. */
export const SELECT_SCHEDULES: string = `
  select stored.ctid::text as location, name, tenant, id, bucket, cron, time_zone as "timeZone",
    ${epochMs('slot_at')} as "slotMs",
    ${epochMs('next_at')} as "nextMs",
    ${epochMs('last_slot_at')} as "lastSlotMs",
    ${epochMs('now()')} as "nowMs",
    ${SCHEDULE_ERROR_SQL} as error,
    case when context->'missedJob' is not null then (
      select case when ${CAN_DISMISS_SQL} and ${HAS_MISSED_SLOTS_SQL}
        then json_build_object('name', job.name, 'id', coalesce(run_id, job.id::text))
      end
      from ${MISSED_JOB}
    ) end as "missedWork",
    context->'keepsOnlyLatest' is not null as "keepsOnlyLatest",
    case when ${HAS_REPLACED_SLOT_SQL} then context->'replaced' end as replaced,
    (
      select case when ${HOLDS_UP_SCHEDULE} then json_build_object(
        'id', job.id,
        'ageMs', ${epochMs('now()')} - ${epochMs('enqueued_at')},
        'isRetrying', status = 'scheduled' and job.error is not null and run_id is null,
        'hasCheckpoint', checkpoint is not null
      ) end
      from ${LAST_JOB}
    ) as unfinished
  from hf.job_schedule as stored
  where ${isOwnedSql()}`
