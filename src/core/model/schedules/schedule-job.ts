/**
 * The job that runs the occurrences of a declared schedule.
 */
import type { Job } from '../jobs/job.ts'
import { unchecked } from '../unchecked.ts'
import type { Schedule } from './schedule.ts'

const RETENTION_MS = 7 * 86_400_000

/** Returns the name of a schedule's job. No declared job can have it. */
export function scheduleJobName(name: string): string {
  return `@${name}`
}

/** Returns the job of a schedule. The runtime wraps `run`, which is only the transaction phase. */
export function scheduleJobOf(service: string, declared: Schedule): Job {
  const { name, handler, timeoutMs, retry, location } = declared
  return {
    name: scheduleJobName(name),
    schedule: declared,
    service,
    principal: undefined,
    input: unchecked(),
    db: declared.db,
    run: handler.run,
    timeoutMs,
    retry,
    // Not even a backfill overlaps another run. The shards would divide a `max`.
    concurrency: { perInstance: 1, maxPerKey: 1 },
    onDuplicate: 'ignore',
    retentionMs: RETENTION_MS,
    version: 1,
    upcast: {},
    location,
  }
}
