/**
 * Endpoint cache: decides which service discovery results to accept for a name, and when to refresh
 * them.
 *
 * A resolver can be slow, down, empty or flapping, like any other service. Dropping a healthy
 * endpoint costs more than keeping a dead one: outlier detection ejects a dead endpoint within a
 * few calls, but nothing restores a dropped one. A longer list is therefore accepted immediately,
 * and a much shorter one only after confirmation.
 *
 * Invariants:
 *   last-good-list-is-kept: While the resolver fails or returns nothing, the last good list is used for up to
 *     `retentionMs`.
 *   shrunken-list-needs-confirmation: A list with fewer than half of the current addresses replaces them only if a
 *     similarly short list is returned again at least `confirmMs` later.
 *   lookups-are-rate-limited: Only one lookup is in flight, and at most one starts per `refreshMsMin`, regardless of
 *     how many calls fail to connect.
 *   lookups-follow-the-ttl: Normally the next lookup is due after min(TTL, `refreshMs`) ± 20%.
 *
 * Source: Finagle's StabilizingAddr keeps removed endpoints while they are healthy, and gRPC
 * re-resolves on failure.
 *
 * Rejected alternative: relying on the TTL alone (undici's DNS interceptor), which refreshes too
 * rarely during failures.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { type RandomSource, jitter } from '../../core/base/async/jitter.ts'

/** Options for `EndpointCache`. All values are in ms. */
export interface EndpointCacheOptions {
  /** The maximum time between lookups. @defaultValue 10_000 */
  readonly refreshMs?: number
  /**
   * The delay before a much shorter list is looked up again for confirmation.
   *
   * @defaultValue 5_000
   */
  readonly confirmMs?: number
  /** The minimum time between lookups. @defaultValue 1_000 */
  readonly refreshMsMin?: number
  /** How long the last good list is used without a successful lookup. @defaultValue 3_600_000 */
  readonly retentionMs?: number
}

const REFRESH_JITTER = 0.2

/** A list shorter than this fraction of the current one needs confirmation. */
const SHRINK_RATIO = 0.5

/**
 * Caches the addresses of one name.
 *
 * @example
 * if (cache.isDue(nowMs)) {
 *   cache.beginLookup(nowMs)
 *   cache.recordResult({ addresses: ['10.0.0.1:80'] }, clock.monotonicMs(), random)
 * }
 */
export class EndpointCache {
  readonly #options: Required<EndpointCacheOptions>
  #addresses: readonly string[] = []
  #acceptedAtMs = 0
  #lookupStartedAtMs = Number.NEGATIVE_INFINITY
  #dueMs = Number.NEGATIVE_INFINITY
  #isLookupInFlight = false
  /** When the resolver first returned a much shorter list that is not yet confirmed. */
  #shortSinceMs: number | undefined

  constructor(options: EndpointCacheOptions = {}) {
    this.#options = {
      refreshMs: 10_000,
      confirmMs: 5_000,
      refreshMsMin: 1_000,
      retentionMs: 3_600_000,
      ...options,
    }
  }

  /**
   * Returns the current addresses. The list is empty before the first result and after
   * `retentionMs` without one.
   */
  addresses(nowMs: number): readonly string[] {
    return nowMs - this.#acceptedAtMs <= this.#options.retentionMs ? this.#addresses : []
  }

  /** Returns true if a lookup should start now. */
  isDue(nowMs: number): boolean {
    return !this.#isLookupInFlight && nowMs >= this.#dueMs
  }

  /** Returns the time at which the next lookup is due, on the same clock as `nowMs`. */
  dueMs(): number {
    return this.#dueMs
  }

  /**
   * Marks a lookup as started. Follow it with exactly one call to `recordResult` or
   * `recordFailure`.
   */
  beginLookup(nowMs: number): void {
    assert(!this.#isLookupInFlight, 'lookups-are-rate-limited: a lookup is already in flight')
    this.#isLookupInFlight = true
    this.#lookupStartedAtMs = nowMs
  }

  /** Records the resolver's addresses and their optional TTL. */
  recordResult(
    { addresses, ttlMs }: { readonly addresses: readonly string[]; readonly ttlMs?: number },
    nowMs: number,
    random: RandomSource,
  ): void {
    if (addresses.length === 0) return this.recordFailure(nowMs, random)
    this.#isLookupInFlight = false
    if (this.#needsConfirmation(addresses, nowMs)) {
      this.#dueMs = nowMs + this.#options.confirmMs
      return
    }
    this.#shortSinceMs = undefined
    this.#acceptedAtMs = nowMs
    this.#addresses = reuseIfEqual(this.#addresses, addresses)
    const ms = Math.min(
      Math.max(ttlMs ?? Infinity, this.#options.refreshMsMin),
      this.#options.refreshMs,
    )
    this.#dueMs = nowMs + jitter({ ms, ratio: REFRESH_JITTER }, random)
  }

  /** Records that the lookup failed or returned no addresses. */
  recordFailure(nowMs: number, random: RandomSource): void {
    this.#isLookupInFlight = false
    const ms = this.#addresses.length === 0 ? this.#options.refreshMsMin : this.#options.refreshMs
    this.#dueMs = nowMs + jitter({ ms, ratio: REFRESH_JITTER }, random)
  }

  /**
   * Schedules an early lookup because a call could not reach an address, which may have changed.
   */
  recordUnreachable(): void {
    this.#dueMs = Math.min(this.#dueMs, this.#lookupStartedAtMs + this.#options.refreshMsMin)
  }

  #needsConfirmation(addresses: readonly string[], nowMs: number): boolean {
    const isShort = addresses.length < this.#addresses.length * SHRINK_RATIO
    // Accept any list with a new address, because a service that was relocated keeps none of its
    // old ones.
    const hasNew = addresses.some((address) => !this.#addresses.includes(address))
    if (!isShort || hasNew) return false
    this.#shortSinceMs ??= nowMs
    return nowMs - this.#shortSinceMs < this.#options.confirmMs
  }
}

/**
 * Returns the current array if the addresses are unchanged, so that callers can compare by
 * identity.
 */
function reuseIfEqual(inUse: readonly string[], resolved: readonly string[]): readonly string[] {
  const sorted = [...new Set(resolved)].toSorted()
  return sorted.join(' ') === inUse.join(' ') ? inUse : sorted
}
