/**
 * What an operator confirms in the preview of a repair (`operate/jobs/revisions.ts`). It does no I/O.
 */
import { deriveKey } from '../../jobs/idempotency-key.ts'
import type { RunRepair } from './repair.ts'

/** Returns the revision of the run's row, followed by a digest of what happens to the run and its descendants. */
export function revisionOf(repairs: readonly [RunRepair, ...RunRepair[]]): string {
  const plan = repairs.map((repair) => {
    const { key, revision, status, cancelReason, journal } = repair.run
    const state = [key, revision, status, cancelReason !== null, journal.header.cycle]
    const jobs = repair.jobs.map((job) => [job.id, job.revision])
    return deriveKey(state, repair.steps, repair.risks, jobs)
  })
  return `${repairs[0].run.revision}_${deriveKey(plan)}`
}
