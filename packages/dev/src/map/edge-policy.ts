/**
 * The parts of a call edge's policy that the map's analysis needs.
 */
import type { ResolvedPolicy } from 'holdfast/internal'

/** The behaviour of a call arrow, in numbers. */
export interface ArrowPolicy {
  /** All attempts of one call together end within this. */
  readonly deadlineMs: number
  /** Attempts in all, the first included. */
  readonly attemptsMax: number
  /** True if a declared value answers where the callee does not. */
  readonly hasFallback: boolean
  /** The share that retries and hedges may add to the load in the long run; `undefined`: no budget. */
  readonly budgetRatio: number | undefined
  /** True if a call that gave up tells everybody above not to try again. */
  readonly isStamped: boolean
}

/** The arrow's policy, as the numbers by which the call edge enforces it add up. */
export function policyOf({ deadlineMs, attemptsMax, fallback, edge }: ResolvedPolicy): ArrowPolicy {
  return {
    deadlineMs,
    attemptsMax,
    hasFallback: fallback !== undefined,
    budgetRatio: 1 / edge.budget.callsPerRetry,
    isStamped: true,
  }
}
