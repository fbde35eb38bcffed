/**
 * The SQL with which the simulator waits for schedules.
 */
import { isOwnedSql } from '../db/bucket-fence.ts'
import { SERVICE_BUCKET } from '../db/tables/buckets.ts'
import type { Job } from '../model/jobs/job.ts'
import type { DueWork } from '../runtime/background/stored-work.ts'
import { HOLDS_UP_SCHEDULE, LAST_JOB, PARKED_UNTIL } from './stored-schedules.ts'

/** The number of retries of a declared schedule's job for which the simulator stops when it skips idle time. */
const SIMULATED_FAILURES_MAX = 8

/** Aggregates the column `schedule` of `DueWork.query`. */
function describeSchedulesSql(jobs: readonly Job[]): string {
  const dropping = jobs.filter(({ schedule }) => schedule && schedule.missed !== 'all')
  return `jsonb_build_object(
    'name', min(name),
    'cron', min(cron),
    'timeZone', min(time_zone),
    'mayDrop', bool_and(
      name = any(array[${dropping.map(({ name }) => `'${name}'`).join(', ')}]::text[])
      or context->'keepsOnlyLatest' is not null
      or cron like '%; missed: skip'
    )
  )`
}

function selectDueSchedules(jobs: readonly Job[]): string {
  const schedule = describeSchedulesSql(jobs)
  return `
    select concat_ws(' ', 'schedules of job', name, cron, time_zone) as name, min(least(slot_at, next_at)) as due_at,
      count(*) as timers, null as detail, min(slot_at) as slot_at, ${schedule} as schedule
    from hf.job_schedule as stored
    where next_at is not null
      and error is null
      and ${isOwnedSql()}
      and (next_at <= slot_at or not exists (select from ${LAST_JOB} and ${HOLDS_UP_SCHEDULE}))
    group by 1
    union all
    -- A slot whose wait has ended is overdue, but starts only when the scheduler next looks at it.
    select concat('waiting slots of job ', name), min(next_at), count(*), null, min(slot_at), ${schedule}
    from hf.job_schedule as stored
    where next_at > slot_at
      and error is null
      and ${isOwnedSql()}
      and not exists (select from ${LAST_JOB} and ${HOLDS_UP_SCHEDULE})
    group by 1
    union all
    -- A slot that waits for a failing job can start after that job's next attempt, or when it stops waiting.
    select concat('held slots of job ', name), min(held.until), count(*), null, min(slot_at), ${schedule}
    from hf.job_schedule as stored,
      lateral (
        select case when status = 'parked' then ${PARKED_UNTIL} else wake_at end as until
        from ${LAST_JOB}
          and ${HOLDS_UP_SCHEDULE}
          and (status = 'parked' or status = 'scheduled' and job.error is not null)
      ) as held
    where next_at > slot_at
      and error is null
      and ${isOwnedSql()}
    group by 1
    union all
    select concat('retry of ', name), wake_at, 1, null, enqueued_at, null
    from hf.job
    where bucket = ${SERVICE_BUCKET}
      and status = 'scheduled'
      and failures <= ${SIMULATED_FAILURES_MAX}`
}

/**
 * Tells the simulator when the schedules are due, unless they wait for a job. The schedules of a job that
 * have the same expression and zone are reported as one row.
 */
export const JOB_SCHEDULE_DUE_WORK: DueWork = {
  table: 'hf.job_schedule',
  query: (declared) => selectDueSchedules(declared.flatMap(({ jobs }) => jobs)),
  recurring: { stop: 'update hf.job_schedule set next_at = null' },
}
