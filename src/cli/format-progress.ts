/**
 * Formats the progress of a job or a run.
 */
import type { JobProgress } from '../core/model/jobs/work-filter.ts'

/** Returns text such as `3/10  Encoding`, which the caller must escape. */
export function formatProgress({ done, total, message }: JobProgress): string {
  return `${done}/${total ?? '?'}${message ? `  ${message}` : ''}`
}
