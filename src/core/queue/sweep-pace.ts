/**
 * Decides how often a worker sweeps. Dead index entries make sweeps slow (polls-skip-dead-index-entries in `poll.ts`),
 * so the interval grows with their duration.
 *
 * Invariants:
 *   one-slow-sweep-postpones-nothing: Only the fastest of the last few sweeps counts, because a pause of the process or
 *     a wait for a connection makes a single one slow.
 */

const SWEEPS_COMPARED = 3

/** Sweeps take this part of the time, within the bounds of the interval. */
const TIME_RATIO = 0.02
const INTERVAL_MS = { min: 1_000, max: 5_000 }

/** Even a sweep that takes seconds gets no more than this part. */
const TIME_RATIO_MAX = 0.2

/** The pace of one loop. */
export class SweepPace {
  readonly #durationsMs: number[] = Array.from({ length: SWEEPS_COMPARED }, () => 0)

  /** Records a sweep, and returns the time from its start until the next one. */
  intervalAfter(durationMs: number): number {
    this.#durationsMs.shift()
    this.#durationsMs.push(durationMs)
    const fastestMs = Math.min(...this.#durationsMs)
    const wantedMs = Math.min(fastestMs / TIME_RATIO, INTERVAL_MS.max)
    return Math.max(INTERVAL_MS.min, wantedMs, fastestMs / TIME_RATIO_MAX)
  }
}
