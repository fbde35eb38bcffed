/**
 * Latency histogram: estimates quantiles of recent latencies in constant memory.
 *
 * There are sixteen buckets per power of two, so the relative error is the same at one millisecond
 * and at one minute. Samples expire in three slices of ten seconds each.
 *
 * Invariants:
 *   quantile-error-is-bounded: exact ≤ quantile ≤ exact · 2^(1/16) (at most 4.4% too high) for latencies from 1/16 ms
 *     to 131 s. Shorter latencies read as 1/16 ms, and longer ones as Infinity.
 *   latency-samples-expire: A sample counts for 20 to 30 s, regardless of traffic.
 *   histogram-memory-is-fixed: Memory is fixed: 3 · 338 counters, or 4 KB.
 *
 * Source: the log-linear buckets of HdrHistogram, and Finagle's backup requests (3 × 10 s).
 *
 * Rejected alternatives: reservoir sampling, which is noisiest in the tail; and P² and t-digest,
 * which cannot expire samples by age.
 */
import { SlidingWindow } from './sliding-window.ts'

const BUCKETS_PER_DOUBLING = 16
/** log2 of the smallest distinguishable latency, 1/16 ms. */
const EXPONENT_MIN = -4
/** log2 of the largest latency, 131,072 ms, which exceeds the maximum deadline of 60 s. */
const EXPONENT_MAX = 17
/** The bucket for all larger latencies. */
const OVERFLOW = (EXPONENT_MAX - EXPONENT_MIN) * BUCKETS_PER_DOUBLING

/** The column that holds the total sample count. */
const SAMPLES = OVERFLOW + 1

/** A latency and the time at which it was observed. */
export interface LatencySample {
  readonly durationMs: number
  readonly nowMs: number
}

/** Holds the latencies of the last 20 to 30 s. */
export class LatencyHistogram {
  readonly #counts = new SlidingWindow({ slices: 3, sliceMs: 10_000, columns: SAMPLES + 1 })

  /** Records one latency. */
  record({ durationMs, nowMs }: LatencySample): void {
    const counts = this.#counts.at(nowMs)
    counts.add(bucketOf(durationMs))
    counts.add(SAMPLES)
  }

  /** Returns the number of samples in the window. */
  samples(nowMs: number): number {
    return this.#counts.at(nowMs).total(SAMPLES)
  }

  /**
   * Returns the latency that `fraction` (0 to 1) of the samples did not exceed, or `undefined`
   * without samples.
   */
  quantile({
    fraction,
    nowMs,
  }: {
    readonly fraction: number
    readonly nowMs: number
  }): number | undefined {
    const samples = this.samples(nowMs)
    if (samples === 0) return undefined
    const rank = Math.max(1, Math.ceil(fraction * samples))
    let cumulative = 0
    for (let bucket = 0; bucket < OVERFLOW; bucket += 1) {
      cumulative += this.#counts.total(bucket)
      if (cumulative >= rank) return upperBoundMs(bucket)
    }
    return Number.POSITIVE_INFINITY
  }
}

function bucketOf(durationMs: number): number {
  const bucket = Math.floor((Math.log2(durationMs) - EXPONENT_MIN) * BUCKETS_PER_DOUBLING)
  return Math.max(0, Math.min(OVERFLOW, bucket))
}

function upperBoundMs(bucket: number): number {
  return 2 ** (EXPONENT_MIN + (bucket + 1) / BUCKETS_PER_DOUBLING)
}
