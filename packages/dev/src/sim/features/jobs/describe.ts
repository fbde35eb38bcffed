/**
 * Describes job faults for failure reports.
 */

const JOB_FAULT = /^job-(crash|pause|cancel):(\S+) (before|after) (\d+)#\d+$/

/** Describes a fault that was directed at a job, or returns `undefined` for any other fault. */
export function describeJobFault(fault: string): string | undefined {
  const [, kind, job, side, position] = JOB_FAULT.exec(fault) ?? []
  if (kind === undefined) return undefined
  const when = `${side} its ${side === 'after' ? 'commit' : 'database access'} number ${position}`
  if (kind === 'cancel') return `job ${job} was canceled ${when}`
  return `the process of job ${job} ${kind === 'crash' ? 'crashed' : 'was paused'} ${when}`
}
