/**
 * The progress of a job or a run.
 */
import type { JobSummary } from '../api/types.ts'
import { formatCount } from '../format.ts'

/** It has a bar if the total is known. */
export function Progress({ progress }: { progress: NonNullable<JobSummary['progress']> }) {
  return (
    <div class="row wraps">
      {progress.total !== undefined && (
        <progress aria-label="Progress" value={progress.done} max={progress.total} />
      )}
      {formatCount(progress.done)}
      {progress.total !== undefined && ` of ${formatCount(progress.total)}`}
      <span class="muted">{progress.message}</span>
    </div>
  )
}
