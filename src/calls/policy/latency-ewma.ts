/**
 * Moving average of an operation's latency. A timeout shorter than this average is not evidence
 * that the upstream is unhealthy, so the circuit breaker ignores it.
 *
 * For example, a handler that spent most of its deadline on one dependency may have 50 ms left for
 * a healthy one that needs 70 ms. Twenty such timeouts would otherwise open the circuit for all
 * callers.
 *
 * Invariants:
 *   short-timeouts-are-below-mean: A timeout is too short if it is below the mean latency of recent responses. In a
 *     long-tailed distribution, more than half of all calls finish within the mean, so longer timeouts alone cannot
 *     open the circuit.
 *   silent-callee-counts-every-timeout: Without a response in the last ten seconds, no timeout is too short. A callee
 *     that hangs is therefore detected even if all its callers have short deadlines.
 *
 * Rejected alternative: a fixed fraction of the edge's deadline. If all callers had less time than
 * that, no timeout would ever count.
 */

/** How long a sample remains relevant, in ms. This matches the circuit breaker's window. */
const FRESH_MS = 10_000

/** The weight of each new sample. */
const WEIGHT = 1 / 16

/** Tracks the average latency of one operation, as seen by one caller. */
export class LatencyEwma {
  #meanMs = 0
  #sampledAtMs = Number.NEGATIVE_INFINITY

  /** Records the latency of a response. */
  record(durationMs: number, nowMs: number): void {
    const weight = nowMs - this.#sampledAtMs > FRESH_MS ? 1 : WEIGHT
    this.#meanMs += weight * (durationMs - this.#meanMs)
    this.#sampledAtMs = nowMs
  }

  /**
   * Returns true if the recent average exceeds `allowedMs`, in which case a timeout should be
   * ignored.
   */
  exceeds(allowedMs: number, nowMs: number): boolean {
    return nowMs - this.#sampledAtMs <= FRESH_MS && allowedMs < this.#meanMs
  }
}
