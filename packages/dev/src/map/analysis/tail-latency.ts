/**
 * Tail latency of a fan-out: the fraction of requests that include at least one slow call.
 *
 * If 1% of calls are slow, then 1% of requests that make one call are slow, but 63% of requests
 * that make 100 calls are.
 *
 * Based on Dean and Barroso, "The Tail at Scale" (2013).
 */

/**
 * Returns the fraction of requests with a slow call, if each of `calls` calls is slow with
 * probability `slowRatio`.
 */
export function slowRequestRatio(calls: number, slowRatio = 0.01): number {
  return 1 - (1 - slowRatio) ** calls
}
