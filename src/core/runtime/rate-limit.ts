/**
 * Per-key rate limiter with a burst size and a sustained rate, using the generic cell rate
 * algorithm (GCRA).
 *
 * Each key stores the time at which its bucket will be full again. An accepted request advances
 * that time by one interval. A request that would advance it beyond the burst is rejected and
 * changes nothing. This needs one number per key and no timer.
 *
 * Invariants:
 *   accepted-requests-follow-the-rate: For each key and any window of w ms, accepted ≤ burst + w · rate.
 *   rate-limited-request-costs-nothing: A rejected request costs nothing, and is accepted after `retryAfterMs`.
 *   remaining-is-exact: Exactly `remaining` more requests would be accepted at the same instant.
 *   rate-limit-keys-are-bounded: At most `keysMax` keys are stored. The least recently used key is evicted, which gives
 *     it a new burst.
 *   backward-clock-grants-nothing: A clock that moves backward does not allow extra requests.
 *
 * Source: ITU-T I.371, and draft-ietf-httpapi-ratelimit-headers for the reported values.
 *
 * Rejected alternatives: fixed windows, which admit twice the quota at a boundary (199 requests in
 * 63 ms at a limit of 100); and queueing excess requests, which hides the limit and costs memory.
 */
import { assert } from '../base/errors/assert.ts'

/** Options for `RateLimiter`. */
export interface RateLimitOptions {
  /** The sustained number of requests per second. */
  readonly perSecond: number
  /** The number of requests allowed at once. */
  readonly burst: number
  /** The maximum number of stored keys. @defaultValue 10_000 */
  readonly keysMax?: number
}

/**
 * The decision for one request, with the values for the `RateLimit` and `Retry-After` headers.
 * Times are in ms.
 */
export type RateLimitDecision =
  | { readonly isAllowed: true; readonly remaining: number }
  | {
      readonly isAllowed: false
      readonly remaining: 0
      /** The time until one request would be accepted. */
      readonly retryAfterMs: number
    }

/**
 * The tolerance for rounding errors in sums of intervals such as 1000 / 3 ms. It is too small to
 * affect any limit.
 */
const ROUNDING_MS = 1e-6

/**
 * Enforces the rate limit of one operation.
 *
 * @example
 * const limiter = new RateLimiter({ perSecond: 50, burst: 100 })
 * const { isAllowed } = limiter.take('tenant-7', clock.monotonicMs())
 */
export class RateLimiter {
  readonly #intervalMs: number
  readonly #burst: number
  readonly #keysMax: number
  /** When each key's bucket will be full again, ordered from least to most recently used. */
  readonly #fullAtMs = new Map<string, number>()

  constructor({ perSecond, burst, keysMax = 10_000 }: RateLimitOptions) {
    assert(
      perSecond > 0 && burst >= 1 && keysMax >= 1,
      'perSecond must be positive, and burst and keysMax must be at least 1',
    )
    this.#intervalMs = 1_000 / perSecond
    this.#burst = burst
    this.#keysMax = keysMax
  }

  /** Returns how long `key` must wait until a request is allowed, without counting one. */
  waitMs(key: string, nowMs: number): number {
    const overMs = (this.#fullAtMs.get(key) ?? nowMs) - nowMs - (this.#burst - 1) * this.#intervalMs
    return overMs > ROUNDING_MS ? overMs : 0
  }

  /** Returns how many requests for `key` would be allowed now, without counting any. */
  available(key: string, nowMs: number): number {
    const usedMs = Math.max(0, (this.#fullAtMs.get(key) ?? nowMs) - nowMs - ROUNDING_MS)
    return Math.max(0, Math.floor(this.#burst - usedMs / this.#intervalMs))
  }

  /** Decides whether to allow one request for `key`. */
  take(key: string, nowMs: number): RateLimitDecision {
    const fullAtMs = Math.max(nowMs, this.#fullAtMs.get(key) ?? nowMs)
    const overMs = fullAtMs - nowMs - (this.#burst - 1) * this.#intervalMs
    this.#store(key, overMs > ROUNDING_MS ? fullAtMs : fullAtMs + this.#intervalMs, nowMs)
    if (overMs > ROUNDING_MS) return { isAllowed: false, remaining: 0, retryAfterMs: overMs }
    const remaining = Math.floor((-overMs + ROUNDING_MS) / this.#intervalMs)
    return { isAllowed: true, remaining }
  }

  /**
   * Counts one request even if it is over the limit. Later requests then wait longer, instead of
   * `accepted-requests-follow-the-rate`.
   */
  charge(key: string, nowMs: number): void {
    this.#store(key, Math.max(nowMs, this.#fullAtMs.get(key) ?? nowMs) + this.#intervalMs, nowMs)
  }

  /** Returns the number of stored keys. */
  keys(): number {
    return this.#fullAtMs.size
  }

  #store(key: string, fullAtMs: number, nowMs: number): void {
    this.#fullAtMs.delete(key)
    this.#fullAtMs.set(key, fullAtMs)
    this.#evictFull(nowMs)
    if (this.#fullAtMs.size > this.#keysMax) this.#evictOldest()
  }

  /**
   * Removes up to two keys whose buckets are full, because a full bucket is equivalent to no entry.
   * Each request adds at most one key, so two removals per request are enough to shrink the map.
   */
  #evictFull(nowMs: number): void {
    let evicted = 0
    for (const [key, fullAtMs] of this.#fullAtMs) {
      if (fullAtMs > nowMs || evicted === 2) return
      this.#fullAtMs.delete(key)
      evicted += 1
    }
  }

  #evictOldest(): void {
    const [oldest] = this.#fullAtMs.keys()
    if (oldest !== undefined) this.#fullAtMs.delete(oldest)
  }
}
