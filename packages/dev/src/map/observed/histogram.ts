/**
 * A log-scale histogram that estimates latency quantiles in bounded memory.
 *
 * Durations within 2 % of each other share a bucket.
 *
 * Invariants:
 *   quantile-is-never-underestimated: An estimated quantile is never below the true value and at most 2 % above it.
 *   histogram-buckets-are-bounded: There are at most 1,745 buckets, which cover one microsecond to 30 years.
 */
const STEP = Math.log(1.02)
const MS_MIN = 0.001
const MS_MAX = 1e12

/** A histogram of durations. */
export class Histogram {
  readonly #buckets = new Map<number, number>()
  #count = 0
  #maxMs = 0

  /** The number of recorded durations. */
  get count(): number {
    return this.#count
  }

  /** The exact maximum duration in milliseconds, or 0 if the histogram is empty. */
  get maxMs(): number {
    return this.#maxMs
  }

  /** Records a duration in milliseconds. */
  add(ms: number): void {
    const bucket = Math.ceil(Math.log(Math.min(Math.max(ms, MS_MIN), MS_MAX)) / STEP)
    this.#buckets.set(bucket, (this.#buckets.get(bucket) ?? 0) + 1)
    this.#count += 1
    this.#maxMs = Math.max(this.#maxMs, ms)
  }

  /**
   * Returns the quantile for `fraction` (0 to 1) in milliseconds, or 0 if the histogram is empty.
   */
  quantile(fraction: number): number {
    let remaining = Math.ceil(this.#count * fraction)
    for (const [bucket, count] of [...this.#buckets].toSorted(([a], [b]) => a - b)) {
      remaining -= count
      if (remaining <= 0) return Math.min(Math.exp(bucket * STEP), this.#maxMs)
    }
    return 0
  }
}
