/**
 * Finds the jobs, runs and schedules that are due, but that no live worker declares (`core/queue/orphans.ts`).
 */
import { isHeldVersionSql } from '../db/tables/copies.ts'
import { isOwnedSql } from '../db/bucket-fence.ts'
import {
  ORPHAN_CUTOFF_SQL,
  ORPHAN_SCAN_ROWS,
  type OrphanSource,
  selectLeased,
  selectOverdue,
  selectStoredNames,
} from '../queue/orphans.ts'
import { scheduleJobName } from '../model/schedules/schedule-job.ts'
import { WORKFLOW_JOB_PREFIX } from '../model/jobs/job.ts'
import { liveVersionSql } from './live-workers.ts'

const UNFINISHED = ['scheduled', 'ready', 'running', 'blocked', 'parked']

const SELECT_ORPHANS = `
  with queue as materialized (
    -- Each stored name, with the highest version that a live worker runs. That is 0 if the name has no worker.
    select name, greatest(0, ${liveVersionSql('stored.name')},
      (select max(version) from (${selectLeased('job', 'stored.name')}) as leased)) as live_version
    from ((${selectStoredNames('job')}) union (${selectStoredNames('job_schedule')})) as stored
  )
  select name, version, 'job' as type, due_at
  from queue, lateral (${selectOverdue('job', 'queue.name', UNFINISHED)}) as item
  where version > live_version
  union all
  -- A worker of any version enqueues the slots of a schedule, so only the name matters.
  select name, version, 'schedule', next_at
  from queue, lateral (
    select version, next_at
    from hf.job_schedule
    where name = queue.name
      and next_at < ${ORPHAN_CUTOFF_SQL}
      and ${isOwnedSql()}
    order by next_at
    limit ${ORPHAN_SCAN_ROWS}) as schedule
  where live_version = 0
    or ${isHeldVersionSql()}`

/** The orphans in the tables of jobs. */
export const JOB_ORPHANS: OrphanSource = {
  select: () => SELECT_ORPHANS,
  describe({ name, version, types, schema }) {
    const prefix = version > 1 ? `version ${version} of the` : 'the'
    const affected = version > 1 ? 'those that no worker takes' : 'them'
    const unschedule = `run \`delete from ${schema}.job_schedule where name = '${name}'\``
    if (name.startsWith(WORKFLOW_JOB_PREFIX)) {
      const workflow = name.slice(WORKFLOW_JOB_PREFIX.length)
      const steps = types.map((type) =>
        type === 'job'
          ? `list the runs with \`holdfast workflows list --name ${workflow}\`, and \`abandon\` ${affected}`
          : unschedule,
      )
      return { subject: `${prefix} workflow '${workflow}'`, discard: steps.join(', and ') }
    }
    const steps = types.map((type) =>
      type === 'job'
        ? `list the jobs with \`holdfast jobs list --name ${name}\`, and \`cancel\` ${affected}`
        : unschedule,
    )
    const subject = name.startsWith(scheduleJobName(''))
      ? `the schedule '${name.slice(scheduleJobName('').length)}'`
      : `${prefix} job '${name}'`
    return { subject, discard: steps.join(', and ') }
  },
}
