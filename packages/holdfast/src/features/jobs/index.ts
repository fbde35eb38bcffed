/**
 * Background jobs.
 *
 * Start with `attempt.ts`, which runs one job, and `lease.ts`, which fences it. `worker.ts` finds the
 * jobs that are ready, and `claim.ts` takes them within their limits.
 */
export type { JobResults } from './admin-operations.ts'
export {
  createJobWriter,
  isJobId,
  SELECT_SNAPSHOTS,
  type SnapshotRow,
  toSnapshot,
} from './client.ts'
export { jobsFeature } from './feature.ts'
export { type JobRuntime, jobRuntimeOf, NOTIFY_JOBS_SQL, NOTIFY_MS } from './runtime.ts'
export { PARKED_BY_CRASHES } from './crashes.ts'
export { JOB_SIMULATOR_SQL } from './simulator-sql.ts'
export type { JobScheduleResults, JobScheduleStatus } from './schedule-operations.ts'
export { decodeValue, jobValues } from './values.ts'
export type { AnyJobContext } from './attempt.ts'
export { cancelJobs, findEndedJobs, readJobValues, retryJobs } from './children.ts'
export { deriveKey } from './idempotency-key.ts'
export { enqueueJobs, type JobAccess, type JobParent } from './enqueue.ts'
