/**
 * Exponential backoff with full jitter, so that callers that failed together do not retry together.
 *
 * The delay is uniformly distributed between zero and a limit that doubles with each retry. If
 * 1,000 callers fail at the same time, the busiest 10 ms interval sees 161 retries, compared with
 * 259 for ±20% jitter around the limit.
 *
 * Invariants:
 *   backoff-delay-is-bounded: 0 ≤ delay < min(BACKOFF_CAP_MS, BACKOFF_BASE_MS · 2^(retry − 1)).
 *
 * Source: AWS Architecture Blog, "Exponential Backoff and Jitter" (2015).
 */
import { backoffMsMax } from '../../core/model/limits.ts'

/**
 * Returns the delay in ms before retry number `retry` (starting at 1), given a random `roll` in [0,
 * 1).
 */
export function backoffMs({
  retry,
  roll,
}: {
  readonly retry: number
  readonly roll: number
}): number {
  return roll * backoffMsMax(retry)
}

/**
 * Returns a `Retry-After` delay plus jitter, in ms. The result is never shorter than `afterMs`.
 * Without jitter, all throttled clients would retry at exactly the same time.
 */
export function jitterRetryAfterMs({
  afterMs,
  roll,
}: {
  readonly afterMs: number
  readonly roll: number
}): number {
  return afterMs + roll * Math.min(1_000, afterMs / 10 + 50)
}
