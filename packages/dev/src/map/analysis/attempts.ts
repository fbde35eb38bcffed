/**
 * Computes how many of an edge's declared attempts fit within its deadline.
 *
 * The first attempt has a timeout of its own and each later attempt gets all of the remaining time,
 * so there is no third attempt after two timeouts. Attempts that fail immediately cost only the
 * backoff between them.
 *
 * Invariants:
 *   attempt-counts-are-ordered: 1 ≤ slow ≤ fast ≤ attemptsMax.
 *   fast-attempts-fit-the-deadline: `fast` attempts start within the deadline, even if every backoff has its maximum
 *     length.
 *   at-most-two-slow-attempts: `slow` never exceeds 2, because the second attempt may use the rest of the deadline.
 */
import { backoffMsMax } from 'holdfast/internal'
import { type EdgePolicySummary, firstAttemptTimeoutMs } from '../edge-policy.ts'

/** The number of attempts that fit within a deadline. */
export interface AttemptsThatFit {
  /** The number of attempts if each one times out. */
  readonly slow: number
  /**
   * The number of attempts if each one fails immediately and every backoff has its maximum length.
   */
  readonly fast: number
}

/** A retry does not start with less than this much time remaining. */
const RETRY_MS_MIN = 1

/** Returns the number of attempts that fit within the policy's deadline. */
export function attemptsThatFit(policy: EdgePolicySummary): AttemptsThatFit {
  const { deadlineMs, attemptsMax } = policy
  const remainingMs = Math.floor(deadlineMs - firstAttemptTimeoutMs(policy))
  const hasSecond = attemptsMax > 1 && remainingMs >= backoffMsMax(1) + RETRY_MS_MIN
  let fast = 1
  let waitedMs = 0
  while (fast < attemptsMax) {
    waitedMs += backoffMsMax(fast)
    if (waitedMs + RETRY_MS_MIN > deadlineMs) break
    fast += 1
  }
  return { slow: hasSecond ? 2 : 1, fast }
}
