/**
 * Gives work the retention of the worker that runs it, if it was started from a declaration without `run`.
 */
import type { Runtime } from '../runtime/runtime.ts'
import type { ClaimedItem } from '../queue/kind.ts'
import type { Job } from '../model/jobs/job.ts'
import type { WriteRetrier } from './write-retrier.ts'

/** $1, $2 and $3 are the primary key, and $4 is the retention in milliseconds. */
const SET_RETENTION = `
  update hf.job
  set retention_ms = $4::float8,
    context = context - 'assumedRetentionMs'
  where (name, tenant, id) = ($1, $2, $3::uuid)`

interface ClaimedWork {
  readonly runtime: Runtime
  readonly job: Job
  readonly claimed: ClaimedItem & { readonly context: { readonly assumedRetentionMs?: number } }
}

/** Replaces the retention that the producer has assumed. Returns `undefined` if that was right, which is usual. */
export function correctRetention(
  { runtime, job, claimed }: ClaimedWork,
  retrier: WriteRetrier,
): Promise<unknown> | undefined {
  const { name, tenant, id, context } = claimed
  if ((context.assumedRetentionMs ?? job.retentionMs) === job.retentionMs) return undefined
  return retrier.persist(() =>
    runtime.database.query(SET_RETENTION, [name, tenant, id, job.retentionMs]),
  )
}
