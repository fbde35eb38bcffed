/**
 * Attaches jobs to the core.
 */
import { combineWorkers } from '../runtime/background/background-worker.ts'
import { runsJob } from '../../services/context/role.ts'
import type { Feature } from '../../services/host/service-extension.ts'
import { measureQueues, WORK_STATES } from '../queue/measure.ts'
import { handlesSharedEvents } from '../../services/model/worker-system.ts'
import { JOB_OPERATIONS } from './admin-operations.ts'
import { declareStatement } from './declarations.ts'
import { createHeartbeat } from './live-workers.ts'
import { JOB_ORPHANS } from './orphans.ts'
import { overrideTargetOf } from './overrides.ts'
import { measureFailures } from './overview/measure-failures.ts'
import { OVERVIEW_OPERATIONS } from './overview/operations.ts'
import { StatisticsRecorder } from './overview/recorder.ts'
import { jobRuntimeOf } from './runtime.ts'
import { JOB_DUE_WORK } from './simulator-sql.ts'
import { SCHEDULE_OPERATIONS } from './schedule-operations.ts'
import { JOB_SCHEDULE_DUE_WORK } from './schedule-store.ts'
import { JobScheduler } from './scheduler.ts'
import { findTarget } from './slot-target.ts'
import { JOB_MIGRATIONS } from './tables.ts'
import { RELEASE_PARKED_KEYS } from './unique-keys.ts'
import { createJobWorker } from './worker.ts'

/** Background jobs. */
export const jobsFeature: Feature = {
  name: 'jobs',
  isUsedBy: ({ service }) => service.jobs.length > 0 || handlesSharedEvents(service),
  migrations: JOB_MIGRATIONS,
  bucketTables: ['job', 'job_rate', 'job_schedule', 'job_start'],
  shardTables: [
    'job_breaker',
    'job_declaration',
    'job_deploy',
    'job_process',
    'job_renewal',
    'job_sample',
    'job_statistic',
    'job_turn',
    'job_worker',
  ],
  moveSafeTriggers: ['job_ended', 'work_inserted', 'work_updated', 'work_copied'],
  overrideTargets: ({ name, jobs }) => jobs.map((job) => overrideTargetOf(name, job)),
  gauges({ database }, report) {
    for (const { job, ...counts } of database?.jobs ?? []) {
      report('queueAge', counts.ageMs / 1_000, { job })
      report('stuckJobs', counts.stuck, { job })
      report('recentFailures', counts.recentFailures, { job })
      report('failingSchedules', counts.failingSchedules, { job })
      for (const state of WORK_STATES) report('jobs', counts[state], { job, state })
    }
  },
  dueWork: [JOB_DUE_WORK, JOB_SCHEDULE_DUE_WORK],
  heartbeat: { table: 'hf.job_worker', key: 'id', column: 'seen_at' },
  operations: { ...JOB_OPERATIONS, ...SCHEDULE_OPERATIONS, ...OVERVIEW_OPERATIONS },
  attach(context) {
    const runtime = jobRuntimeOf(context)
    return {
      async measure(timeoutMs) {
        const queues = await measureQueues(context.database, 'job', context.service.jobs, timeoutMs)
        const failuresOf = await measureFailures(context.database, timeoutMs)
        const counts = queues.map(({ name, ...rest }) =>
          Object.assign({ job: name }, rest, failuresOf(name)),
        )
        return counts.length === 0 ? {} : { jobs: counts }
      },
      hooks: runtime.hooks,
      orphans: JOB_ORPHANS,
      async afterMigrations() {
        if (context.service.jobs.length === 0) return
        // An invalid input of a declared schedule fails the start instead of the first slot.
        for (const job of context.service.jobs)
          if (job.schedule?.starts !== undefined) await findTarget(context.service, job)
        const names = context.service.jobs.map(({ name }) => name)
        await context.database.queryAll([
          declareStatement(context.service.jobs, 'replace'),
          { text: RELEASE_PARKED_KEYS, params: [names] },
        ])
      },
      createWorker(calls) {
        const isFirstShard = context.shard === context.shards?.all[0]?.name
        const jobs = context.service.jobs.filter(
          ({ name, schedule }) =>
            runsJob(context.role, name) && (schedule === undefined || isFirstShard),
        )
        if (jobs.length === 0) return undefined
        // A simulated process has no `worker`, and no console that would read its statistics.
        const statistics = context.worker && new StatisticsRecorder(context, jobs)
        const worker = createJobWorker(context, calls, runtime, jobs, statistics)
        const scheduler = new JobScheduler(context, runtime, jobs)
        runtime.runner = { jobs, worker, scheduler, statistics }
        const heartbeat = createHeartbeat(context, jobs)
        const loops = combineWorkers([worker, scheduler, heartbeat])
        return { ...(statistics?.around(loops) ?? loops), startsInEveryRole: true }
      },
    }
  },
}
