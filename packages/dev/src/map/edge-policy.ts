/**
 * The parts of a call edge's policy that the map's analysis needs.
 */
import type { ResolvedPolicy } from 'holdfast/internal'

/** The limits that a call edge enforces. */
export interface EdgePolicySummary {
  /** The time limit for one call, including all of its attempts. */
  readonly deadlineMs: number
  /** The maximum number of attempts, including the first. */
  readonly attemptsMax: number
  /** True if the edge returns a declared value when the callee is unavailable. */
  readonly hasFallback: boolean
  /**
   * The fraction of extra load that retries and hedges may add in the long run, or `undefined` if
   * there is no retry budget.
   */
  readonly budgetRatio: number | undefined
  /**
   * True if a call that has exhausted its attempts marks its error so that callers further up do
   * not retry.
   */
  readonly suppressesRetries: boolean
}

/** Summarizes the resolved policy that a call edge enforces. */
export function summarizePolicy({
  deadlineMs,
  attemptsMax,
  fallback,
  edge,
}: ResolvedPolicy): EdgePolicySummary {
  return {
    deadlineMs,
    attemptsMax,
    hasFallback: fallback !== undefined,
    budgetRatio: 1 / edge.budget.callsPerRetry,
    suppressesRetries: true,
  }
}
