/**
 * Capacity calculations. By Little's law, the number of calls in flight is the arrival rate times
 * the duration of a call.
 *
 * Based on Little, "A proof for the queuing formula L = λW" (1961). The law holds for any
 * distribution, as long as every call eventually completes.
 */

/**
 * Returns the number of calls in flight if `ratePerSecond` calls start each second and each takes
 * `holdMs`.
 */
export function computeInFlight({
  ratePerSecond,
  holdMs,
}: {
  readonly ratePerSecond: number
  readonly holdMs: number
}): number {
  return (ratePerSecond * holdMs) / 1_000
}

/**
 * Returns the ratio of capacity to the worst-case load, including retries. At 1 or more, retries
 * alone cannot keep the callee overloaded after the original cause is gone. Below 1, it needs a
 * retry budget or must shed load.
 */
export function computeHeadroom({
  capacityPerSecond,
  worstPerSecond,
}: {
  readonly capacityPerSecond: number
  readonly worstPerSecond: number
}): number {
  return capacityPerSecond / worstPerSecond
}
