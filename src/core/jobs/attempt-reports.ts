/**
 * Tells the statistics and the telemetry what has happened to a claimed job.
 */
import type { Code } from '../base/errors/code.ts'
import type { Job } from '../model/jobs/job.ts'
import type { ClaimedItem } from '../queue/kind.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { JobChange } from '../telemetry/events.ts'
import type { AttemptStatistics } from './statistics.ts'

/** The part of `AttemptOptions` that a report needs. */
interface Reported {
  readonly runtime: Runtime
  readonly job: Job
  readonly claimed: ClaimedItem & { readonly error: string | null; readonly enqueuedAtMs: number }
  readonly statistics: AttemptStatistics | undefined
}

/** `ms` is the wait before a start, or else the duration of the attempt. `detail` is usually an error. */
export function reportChange(
  { runtime, job, claimed, statistics }: Reported,
  traceId: string | undefined,
  change: JobChange,
  ms?: number,
  detail?: string,
  code?: Code,
): void {
  if (change === 'started') statistics?.countStart(claimed, claimed.attempt === 1)
  if (change === 'completed') statistics?.count(claimed.name, 'completed', ms)
  if (change === 'retrying' || change === 'failed') statistics?.count(claimed.name, 'errors', ms)
  // A parked job is offered again and again, and counts only the first time.
  if (change === 'failed' || (change === 'parked' && detail !== claimed.error))
    statistics?.count(claimed.name, 'failed')
  runtime.onTelemetry({
    type: 'job',
    service: runtime.work.name,
    job: job.name,
    id: claimed.id,
    change,
    detail,
    code,
    durationMs: ms,
    traceId,
  })
}
