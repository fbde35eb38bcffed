/**
 * Response cache with stale-while-revalidate, stale-if-error and request coalescing.
 *
 * An entry is first fresh, then stale but usable while it is being refreshed, and finally usable
 * only in place of an error. Concurrent misses for a key share one request: the first caller sends
 * it and the others join it. No caller owns the shared request, so the first caller's timeout does
 * not affect the others. The request is canceled when its last waiter leaves.
 *
 * Invariants:
 *   misses-share-one-request: Each key has at most one shared request in flight, and every miss joins it.
 *   last-waiter-cancels-the-request: A request is canceled only when its last waiter leaves. A background refresh is
 *     never canceled.
 *   only-current-response-is-cached: Only `recordResponse` for the current request changes an entry. Failures and late
 *     responses never do.
 *   entry-age-is-bounded: An entry is fresh for less than maxAgeMs · 1.1. After that, it is served during a refresh for
 *     at most `staleWhileRevalidateMs`, and in place of an error for at most `staleIfErrorMs`.
 *   cache-entries-are-bounded: There are at most `entriesMax` entries and as many shared requests. The least recently
 *     used entry is evicted, and requests above the limit bypass the cache.
 *
 * The key must include everything that the response depends on: edge, operation, canonical input
 * and identity. A key without the tenant leaks one tenant's response to another. Store only
 * validated responses.
 *
 * Source: RFC 9111, RFC 5861 and Go's singleflight. The LRU is a plain `Map`, which needs no
 * dependency and is deterministic.
 *
 * Rejected alternatives: caching failures (opossum replays one rejection for ten seconds); and
 * letting the first caller's signal abort all waiters (undici's deduplicate interceptor).
 */
import { assert } from '../../core/base/errors/assert.ts'
import { type RandomSource, jitter } from '../../core/base/async/jitter.ts'

/** Options for `ResponseCache`. Both stale periods start when an entry stops being fresh. */
export interface CacheOptions {
  readonly maxAgeMs: number
  /** @defaultValue 10_000 */
  readonly staleWhileRevalidateMs?: number
  /** @defaultValue 300_000 */
  readonly staleIfErrorMs?: number
  /** @defaultValue 1_000 */
  readonly entriesMax?: number
}

/** A cache key, the current time and the caller's deadline. */
export interface CacheLookup {
  readonly key: string
  readonly nowMs: number
  readonly untilMs: number
}

/**
 * The result of a lookup. A caller that receives a `lead` sends the request, then calls
 * `recordResponse` or `recordFailure`.
 */
export type CacheDecision<Value> =
  | { readonly decision: 'serve'; readonly value: Value; readonly isStale: boolean }
  /** Serve the stale value immediately and send the request in the background. */
  | {
      readonly decision: 'serve-and-refresh'
      readonly value: Value
      readonly lead: InFlightRequest
    }
  /** Send the request and wait for it. */
  | { readonly decision: 'lead'; readonly lead: InFlightRequest }
  /** Wait for another caller's request. */
  | { readonly decision: 'join'; readonly request: InFlightRequest }
  /**
   * Too many requests are in flight. Send one for this caller only, and do not store the response.
   */
  | { readonly decision: 'bypass' }

/** A stale value and its age. */
export interface StaleValue<Value> {
  readonly value: Value
  readonly ageMs: number
}

interface Entry<Value> {
  readonly value: Value
  readonly sinceMs: number
  readonly freshUntilMs: number
}

const JITTER = 0.1

/** A request in flight, shared by all callers that are waiting for the same key. */
export class InFlightRequest {
  readonly key: string
  readonly isRefresh: boolean
  #waiters = 0
  #untilMs: number

  constructor({ key, untilMs }: CacheLookup, isRefresh: boolean) {
    this.key = key
    this.isRefresh = isRefresh
    this.#untilMs = untilMs
  }

  /**
   * Returns the latest deadline of any waiter so far. It can increase, so check it again when it
   * expires.
   */
  untilMs(): number {
    return this.#untilMs
  }

  /** Adds a waiter with the given deadline. */
  join(untilMs: number): void {
    this.#waiters += 1
    this.#untilMs = Math.max(this.#untilMs, untilMs)
  }

  /** Removes a waiter. Returns true if it was the last one. */
  leave(): boolean {
    assert(this.#waiters > 0, 'leave() was called, but the request has no waiters')
    this.#waiters -= 1
    return this.#waiters === 0
  }
}

/** Holds the cached responses and shared requests of one edge. */
export class ResponseCache<Value> {
  readonly #options: Required<CacheOptions>
  /** Ordered from least to most recently used. */
  readonly #entries = new Map<string, Entry<Value>>()
  readonly #inFlight = new Map<string, InFlightRequest>()

  constructor(options: CacheOptions) {
    this.#options = {
      staleWhileRevalidateMs: 10_000,
      staleIfErrorMs: 300_000,
      entriesMax: 1_000,
      ...options,
    }
    assert(
      this.#options.maxAgeMs >= 0 && this.#options.entriesMax >= 1,
      'maxAgeMs must be at least 0 and entriesMax at least 1',
    )
  }

  /** Looks up a key and returns what the caller must do. A value that it does not accept is a miss. */
  lookup(query: CacheLookup, accepts?: (value: Value) => boolean): CacheDecision<Value> {
    const { key, nowMs } = query
    const entry = this.#entries.get(key)
    if (entry === undefined || !this.#isUsable(entry, nowMs)) return this.#fetch(query)
    if (accepts?.(entry.value) === false) return this.#fetch(query)
    this.#touch(key, entry)
    const { value } = entry
    if (nowMs < entry.freshUntilMs) return { decision: 'serve', value, isStale: false }
    const lead = this.#start(query, true)
    return lead === undefined
      ? { decision: 'serve', value, isStale: true }
      : { decision: 'serve-and-refresh', value, lead }
  }

  /** Completes a shared request and stores its validated response. */
  recordResponse(
    request: InFlightRequest,
    value: Value,
    nowMs: number,
    random: RandomSource,
  ): void {
    if (!this.#complete(request)) return
    const maxAgeMs = jitter({ ms: this.#options.maxAgeMs, ratio: JITTER }, random)
    this.#touch(request.key, { value, sinceMs: nowMs, freshUntilMs: nowMs + maxAgeMs })
    if (this.#entries.size > this.#options.entriesMax) this.#evictOldest()
  }

  /**
   * Completes a shared request that failed. Its waiters share the failure, and the next lookup
   * sends a new request.
   */
  recordFailure(request: InFlightRequest): void {
    this.#complete(request)
  }

  /**
   * Removes a waiter. Returns true if it was the last one and the caller must cancel the request.
   */
  leave(request: InFlightRequest): boolean {
    return request.leave() && !request.isRefresh && this.#complete(request)
  }

  /**
   * Returns a value that may be served in place of an error, or when too little time remains to
   * send a request.
   */
  staleIfError(key: string, nowMs: number): StaleValue<Value> | undefined {
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    const { value, sinceMs, freshUntilMs } = entry
    if (nowMs < freshUntilMs + this.#options.staleIfErrorMs)
      return { value, ageMs: nowMs - sinceMs }
    this.#entries.delete(key)
    return undefined
  }

  /** Returns the numbers of entries and of requests in flight, for diagnostics. */
  sizes(): { readonly entries: number; readonly inFlight: number } {
    return { entries: this.#entries.size, inFlight: this.#inFlight.size }
  }

  #isUsable(entry: Entry<Value>, nowMs: number): boolean {
    return nowMs < entry.freshUntilMs + this.#options.staleWhileRevalidateMs
  }

  #fetch(query: CacheLookup): CacheDecision<Value> {
    const request = this.#inFlight.get(query.key)
    if (request !== undefined) {
      request.join(query.untilMs)
      return { decision: 'join', request }
    }
    const lead = this.#start(query, false)
    lead?.join(query.untilMs)
    return lead === undefined ? { decision: 'bypass' } : { decision: 'lead', lead }
  }

  /** Starts a shared request, unless the key already has one or the limit has been reached. */
  #start(query: CacheLookup, isRefresh: boolean): InFlightRequest | undefined {
    if (this.#inFlight.has(query.key)) return undefined
    if (this.#inFlight.size >= this.#options.entriesMax) return undefined
    const request = new InFlightRequest(query, isRefresh)
    this.#inFlight.set(query.key, request)
    return request
  }

  /**
   * Unregisters a request. Returns false if it was already canceled, in which case its response is
   * discarded.
   */
  #complete(request: InFlightRequest): boolean {
    return this.#inFlight.get(request.key) === request && this.#inFlight.delete(request.key)
  }

  #touch(key: string, entry: Entry<Value>): void {
    this.#entries.delete(key)
    this.#entries.set(key, entry)
  }

  #evictOldest(): void {
    const [oldest] = this.#entries.keys()
    if (oldest !== undefined) this.#entries.delete(oldest)
  }
}
