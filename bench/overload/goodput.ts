/**
 * Computes goodput: the number of responses per second that meet their deadline.
 *
 * A response counts at the time it arrives. Counting it at the time of its request would include the queue that drains
 * after the load ends, and could report more than the service's capacity.
 */

/** How long a client waits for a response. */
export const DEADLINE_MS = 200

/** The timing of one call. */
export interface CallTiming {
  readonly dueMs: number
  /** `Infinity` if the call failed or is still in flight. */
  readonly completedMs: number
}

/** The timely responses within an interval. */
export interface Goodput {
  /** Timely responses per second. */
  readonly goodput: number
  /** The fraction of the calls due in the interval that got a timely response. */
  readonly successRatio: number
}

/** Computes the goodput within an interval. */
export function measureGoodput(
  calls: readonly CallTiming[],
  { fromMs, untilMs }: { readonly fromMs: number; readonly untilMs: number },
): Goodput {
  const isInInterval = (atMs: number): boolean => atMs >= fromMs && atMs < untilMs
  const due = calls.filter(({ dueMs }) => isInInterval(dueMs))
  const completed = calls.filter(({ completedMs }) => isInInterval(completedMs))
  return {
    goodput: (completed.filter(isTimely).length * 1_000) / (untilMs - fromMs),
    successRatio: due.filter(isTimely).length / due.length,
  }
}

function isTimely({ dueMs, completedMs }: CallTiming): boolean {
  return completedMs - dueMs <= DEADLINE_MS
}
