/**
 * Retry budget: limits retries and hedges to a fixed fraction of an edge's traffic.
 *
 * Each call that succeeds on its first attempt adds one token, and each retry costs `callsPerRetry`
 * tokens. When the callee is down, nothing succeeds and the bucket empties, so the edge stops
 * amplifying the load.
 *
 * Invariants:
 *   balance-is-bounded: 0 ≤ balance ≤ balanceMax, where balanceMax = retriesMax · callsPerRetry.
 *   retries-follow-successes: In any interval, retries ≤ retriesMax + successes / callsPerRetry + interval /
 *     refillIntervalMs.
 *   refused-retry-costs-nothing: A failed withdrawal costs nothing. Only successes and elapsed time add tokens.
 *
 * Refilling over time is a trade-off. Finagle's reserve of ten retries per second becomes a
 * thousand per second with a hundred clients. Without any refill, however, an empty bucket can be
 * permanent. A low-traffic edge whose first attempt always hits a dead idle connection succeeds
 * only by retrying, so it never earns tokens. A refill of one retry per ten seconds prevents that.
 * This is an absolute rate, so it matters most at low load, and the system map accounts for it as
 * `instances / refillIntervalMs`. Set `refillIntervalMs` to `Infinity` to disable it.
 *
 * Source: Finagle's RetryBudget, and Brooker, "Fixing retries with token buckets and circuit
 * breakers" (2022). Only successes deposit tokens, because depositing on every request would
 * amplify a total outage by 1.1 at each hop.
 *
 * Rejected alternatives: a fraction of the calls in flight (Envoy), because that number shrinks
 * while calls fail; and a refund when a retry succeeds (AWS), because it rewards retrying.
 */
import { assert } from '../../core/base/errors/assert.ts'

/** Options for `RetryBudget`. */
export interface RetryBudgetOptions {
  /** The number of retries that a full bucket allows. The bucket starts full. @defaultValue 10 */
  readonly retriesMax?: number
  /**
   * The number of successes that fund one retry. A value of 10 allows 10% extra load.
   *
   * @defaultValue 10
   */
  readonly callsPerRetry?: number
  /**
   * The time that funds one retry, in ms. Use Infinity to disable the refill.
   *
   * @defaultValue 10_000
   */
  readonly refillIntervalMs?: number
}

/**
 * The token bucket of one edge in one process, shared by all of the edge's operations.
 *
 * @example
 * const budget = new RetryBudget({}, clock.monotonicMs())
 * if (firstAttemptSucceeded) budget.deposit()
 * else if (budget.tryWithdraw(clock.monotonicMs())) retry()
 */
export class RetryBudget {
  readonly #callsPerRetry: number
  readonly #balanceMax: number
  readonly #msPerToken: number
  #balance: number
  #refilledAtMs: number

  constructor(
    { retriesMax = 10, callsPerRetry = 10, refillIntervalMs = 10_000 }: RetryBudgetOptions,
    nowMs: number,
  ) {
    assert(
      retriesMax >= 0 && callsPerRetry > 0 && refillIntervalMs > 0,
      'retriesMax must be at least 0, and callsPerRetry and refillIntervalMs must be positive',
    )
    this.#callsPerRetry = callsPerRetry
    this.#balanceMax = retriesMax * callsPerRetry
    this.#msPerToken = refillIntervalMs / callsPerRetry
    this.#balance = this.#balanceMax
    this.#refilledAtMs = nowMs
  }

  /**
   * Adds a token for a successful first attempt. Do not call it for a successful retry or hedge.
   */
  deposit(): void {
    this.#balance = Math.min(this.#balanceMax, this.#balance + 1)
  }

  /**
   * Withdraws the cost of one retry or hedge. If it returns `false`, nothing was withdrawn and the
   * caller must not retry.
   */
  tryWithdraw(nowMs: number): boolean {
    this.#refill(nowMs)
    if (this.#balance < this.#callsPerRetry) return false
    this.#balance -= this.#callsPerRetry
    return true
  }

  /** Returns the number of retries currently available, including fractions, for diagnostics. */
  retriesLeft(nowMs: number): number {
    this.#refill(nowMs)
    return this.#balance / this.#callsPerRetry
  }

  #refill(nowMs: number): void {
    if (nowMs <= this.#refilledAtMs) return
    const tokens = (nowMs - this.#refilledAtMs) / this.#msPerToken
    this.#balance = Math.min(this.#balanceMax, this.#balance + tokens)
    this.#refilledAtMs = nowMs
  }
}
