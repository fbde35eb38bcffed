/**
 * Attaches jobs to the core.
 */
import type { Feature } from '../../host/index.ts'
import { jobRuntimeOf } from './runtime.ts'
import { JOB_DUE_WORK } from './simulator-sql.ts'
import { JOB_MIGRATIONS } from './tables.ts'
import { JobWorker } from './worker.ts'

/** Background jobs. */
export const jobsFeature: Feature = {
  name: 'jobs',
  isUsedBy: ({ service }) => service.jobs.length > 0,
  migrations: JOB_MIGRATIONS,
  dueWork: JOB_DUE_WORK,
  attach(context) {
    const { jobs } = context.service
    const runtime = jobRuntimeOf(context)
    return {
      hooks: runtime.hooks,
      createWorker: (calls) =>
        jobs.length === 0 ? undefined : new JobWorker(context, calls, runtime, jobs),
    }
  },
}
