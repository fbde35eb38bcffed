/**
 * Attaches jobs to the core.
 */
import type { Feature } from '../../host/index.ts'
import { JOB_OPERATIONS } from './admin-operations.ts'
import { measureJobs } from './measure.ts'
import { jobRuntimeOf } from './runtime.ts'
import { JOB_DUE_WORK, JOB_HEARTBEAT } from './simulator-sql.ts'
import { JOB_MIGRATIONS } from './tables.ts'
import { JobWorker } from './worker.ts'

/** Background jobs. */
export const jobsFeature: Feature = {
  name: 'jobs',
  isUsedBy: ({ service }) => service.jobs.length > 0,
  migrations: JOB_MIGRATIONS,
  dueWork: JOB_DUE_WORK,
  heartbeat: JOB_HEARTBEAT,
  operations: JOB_OPERATIONS,
  attach(context) {
    const { jobs } = context.service
    const runtime = jobRuntimeOf(context)
    return {
      measure: (timeoutMs) => measureJobs(context.database, context.service, timeoutMs),
      hooks: runtime.hooks,
      createWorker: (calls) =>
        jobs.length === 0 ? undefined : new JobWorker(context, calls, runtime, jobs),
    }
  },
}
