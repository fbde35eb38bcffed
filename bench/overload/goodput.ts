/**
 * Goodput: the answers of a second that came while they were still worth something.
 *
 * Invariant O1: nobody is credited with more than his places can do. So an answer counts when it comes, and not when
 * it was asked for: else the queue that is worked off after the load has ended would count as the load's.
 */

/** Later than this an answer is worth nothing. */
export const DEADLINE_MS = 200

/** One call of a load. */
export interface Arrival {
  readonly dueMs: number
  /** `Infinity` if it failed, or still waits. */
  readonly answeredMs: number
}

/** What was done within a time. */
export interface Goodput {
  /** Answers in time, each second. */
  readonly goodput: number
  /** Of the calls that were due, how many were answered in time: 0 to 1. */
  readonly share: number
}

/** Counts what lies between two moments. */
export function goodputOf(
  arrivals: readonly Arrival[],
  { fromMs, untilMs }: { readonly fromMs: number; readonly untilMs: number },
): Goodput {
  const isWithin = (atMs: number): boolean => atMs >= fromMs && atMs < untilMs
  const due = arrivals.filter(({ dueMs }) => isWithin(dueMs))
  const answered = arrivals.filter(({ answeredMs }) => isWithin(answeredMs))
  return {
    goodput: (answered.filter(isInTime).length * 1_000) / (untilMs - fromMs),
    share: due.filter(isInTime).length / due.length,
  }
}

function isInTime({ dueMs, answeredMs }: Arrival): boolean {
  return answeredMs - dueMs <= DEADLINE_MS
}
