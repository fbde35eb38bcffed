/**
 * Describes a job to the work queue. Clients need this too, and must not load the worker for it.
 */
import type { Runtime } from '../runtime/runtime.ts'
import type { QueueDefinition } from '../queue/kind.ts'
import { type Job, jobOperation, WORKFLOW_JOB_PREFIX } from '../model/jobs/job.ts'
import { ORDERED_LINE } from './order.ts'

/** Returns the job's queue, with the limits that this process gives it. */
export function toQueue({ work, settings }: Runtime, job: Job): QueueDefinition {
  const perInstance = job.concurrency.perInstance ?? settings?.jobConcurrency
  return {
    ...job,
    concurrency: { ...job.concurrency, perInstance },
    overrideTargets: overrideTargetsOf(work.name, job),
    ...(job.isOrdered === true && { lines: [job.name + ORDERED_LINE] }),
  }
}

/** A renamed workflow also obeys the overrides of its stored name, so that the rename does not end a pause. */
export function overrideTargetsOf(service: string, job: Job): string[] {
  const stored =
    job.workflow === undefined
      ? job
      : { ...job, workflow: job.name.slice(WORKFLOW_JOB_PREFIX.length) }
  return [...new Set([jobOperation(service, job), jobOperation(service, stored)])]
}
