/**
 * Hedged requests: when a response is unusually slow, send the request to a second endpoint and use
 * the first response.
 *
 * About one call in a hundred hits a garbage collection pause or a full queue, so a page that makes
 * a hundred calls is usually affected. Hedging after the 95th percentile adds 5% load and removes
 * that tail, provided that slow calls are rare. If all calls become slow, hedging would double the
 * load, so a token bucket caps the ratio.
 *
 * 5% of calls exceed the 95th percentile and 5% may be hedged, so tokens are spent almost as fast
 * as they accrue. With a burst of 5, the bucket was empty for one straggler in fourteen. A burst of
 * 30 avoids that, even for a page that makes a hundred concurrent calls. The retry budget, which
 * allows a burst of 10, limits the extra load on a callee that slows down as a whole.
 *
 * Invariants:
 *   hedges-follow-calls: In any interval, hedges ≤ burst + ratioMax · calls. Tokens are not refilled over time.
 *   hedge-delay-needs-samples: The delay is a percentile of at least `samplesMin` recent latencies, and is at least 1
 *     ms. There is no hedge with fewer samples, or if the percentile is beyond the histogram's range.
 *   refused-hedge-costs-nothing: A failed withdrawal costs nothing.
 *
 * Record every attempt, including the interrupted loser with its elapsed time. Omitting losers
 * lowers the percentile, which causes more hedges, which lowers it further.
 *
 * Source: Dean and Barroso, "The Tail at Scale" (2013), and Finagle's backup requests.
 *
 * Rejected alternatives: supporting only a fixed delay, which quickly becomes outdated; and a
 * minimum number of hedges per second.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { type LatencySample, LatencyHistogram } from './latency-histogram.ts'

/** Options that determine when a hedge is sent, and how often. */
export interface HedgeOptions {
  /** A fixed delay in ms, used instead of a percentile. */
  readonly delayMs?: number
  /** The latency quantile after which a hedge is sent. @defaultValue 0.95 */
  readonly quantile?: number
  /** The maximum ratio of hedges to calls. @defaultValue 0.05 */
  readonly ratioMax?: number
  /** The number of unused hedges that can accumulate. @defaultValue 30 */
  readonly burst?: number
  /**
   * The minimum number of latency samples. Of 100 samples, five are above the 95th percentile.
   *
   * @defaultValue 100
   */
  readonly samplesMin?: number
}

/** Percentiles change slowly, so the delay is recomputed only at this interval. */
const REFRESH_MS = 1_000
const DELAY_MS_MIN = 1

/**
 * The hedge delay and budget of one operation on one edge. Each hedge must also be charged to the
 * retry budget.
 */
export class Hedge {
  readonly #options: HedgeOptions & Required<Omit<HedgeOptions, 'delayMs'>>
  readonly #latency = new LatencyHistogram()
  /** One hedge costs a balance of 1. */
  #balance: number
  #delayMs: number | undefined
  #refreshAtMs = Number.NEGATIVE_INFINITY

  constructor(options: HedgeOptions = {}) {
    this.#options = { quantile: 0.95, ratioMax: 0.05, burst: 30, samplesMin: 100, ...options }
    assert(
      this.#options.burst >= 0 && this.#options.ratioMax <= 1,
      'burst must be at least 0 and ratioMax at most 1',
    )
    this.#balance = this.#options.burst
  }

  /**
   * Records the start of a call, which adds to the balance. Returns the hedge delay in ms, or
   * `undefined` for no hedge.
   */
  begin(nowMs: number): number | undefined {
    this.#balance = Math.min(this.#options.burst, this.#balance + this.#options.ratioMax)
    if (nowMs >= this.#refreshAtMs) this.#refresh(nowMs)
    return this.#delayMs
  }

  /**
   * Records the duration of a completed or interrupted attempt.
   *
   * An attempt that the callee did not process counts only if it took at least the hedge delay.
   * Counting refused connections would drive the percentile toward zero, and omitting requests that
   * were shed from a queue would lower it under overload.
   */
  record(sample: LatencySample, wasProcessed = true): void {
    if (wasProcessed || sample.durationMs >= (this.#delayMs ?? Infinity))
      this.#latency.record(sample)
  }

  /** Returns true if the balance covers one hedge. */
  isAffordable(): boolean {
    // Tolerate floating-point error, so that twenty deposits of 0.05 always cover one hedge.
    return this.#balance >= 1 - 1e-9
  }

  /** Withdraws the cost of one hedge. Returns false if the balance is too low. */
  tryWithdraw(): boolean {
    if (!this.isAffordable()) return false
    this.#balance = Math.max(0, this.#balance - 1)
    return true
  }

  #refresh(nowMs: number): void {
    this.#refreshAtMs = nowMs + REFRESH_MS
    this.#delayMs = this.#options.delayMs ?? this.#percentile(nowMs)
  }

  #percentile(nowMs: number): number | undefined {
    if (this.#latency.samples(nowMs) < this.#options.samplesMin) return undefined
    const delayMs = this.#latency.quantile({ fraction: this.#options.quantile, nowMs })
    return delayMs === undefined || !Number.isFinite(delayMs)
      ? undefined
      : Math.max(DELAY_MS_MIN, delayMs)
  }
}
