/**
 * Measures the queues of jobs and runs, and their failures.
 */
import type { Runtime } from '../runtime/runtime.ts'
import { measureQueues, type QueueCounts } from '../queue/measure.ts'
import { type FailureCounts, measureFailures } from '../operate/overview/measure-failures.ts'

/** The state of the jobs or runs with one name. */
export type JobCounts = QueueCounts & FailureCounts & { readonly job: string }

/** Counts the jobs of each declared or stored name. @throws HF_DB_* after at most `timeoutMs`. */
export async function measureJobs(
  { work, database }: Runtime,
  timeoutMs: number,
): Promise<readonly JobCounts[]> {
  const queues = await measureQueues(database, 'job', work.jobs, timeoutMs)
  const failuresOf = await measureFailures(database, timeoutMs)
  return queues.map(({ name, ...rest }) => Object.assign({ job: name }, rest, failuresOf(name)))
}
