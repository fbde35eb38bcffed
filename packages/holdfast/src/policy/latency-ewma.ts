/**
 * How long a callee usually takes: who gives it less and hears nothing has learnt nothing about it.
 *
 * Intuition: who hangs up after the first ring cannot say that nobody is at home. A handler that spent its time
 * on one neighbour has 50 ms left for the next, who needs 70 ms and is well. Twenty such calls would open the
 * circuit for everybody.
 *
 * Invariants:
 *   U1. Too little is less than the mean of what recent answers took. More than half of all calls end within
 *       their mean where a few take much longer, so that with more time haste alone opens no circuit.
 *   U2. Without an answer in the last ten seconds nothing is too little: a callee that hangs is found out,
 *       however hasty all its callers are.
 *
 * Rejected: a share of what the edge gives. Where all callers have less than that, no silence would ever count.
 */

/** So long an answer says something about the present, in ms: as long as a circuit counts. */
const FRESH_MS = 10_000

/** Of one answer in what is known. */
const WEIGHT = 1 / 16

/** The time that one operation of a callee takes, as one caller sees it. */
export class UsualTime {
  #meanMs = 0
  #learntAtMs = Number.NEGATIVE_INFINITY

  /** It was answered after so long. */
  learn(tookMs: number, nowMs: number): void {
    const weight = nowMs - this.#learntAtMs > FRESH_MS ? 1 : WEIGHT
    this.#meanMs += weight * (tookMs - this.#meanMs)
    this.#learntAtMs = nowMs
  }

  /** True if so little time proves nothing when it passes without an answer. */
  isMoreThan(allowedMs: number, nowMs: number): boolean {
    return nowMs - this.#learntAtMs <= FRESH_MS && allowedMs < this.#meanMs
  }
}
