/**
 * Load balancer: picks the less loaded of two random endpoints (power of two choices, with peak
 * EWMA).
 *
 * An endpoint's cost is its latency multiplied by its pending calls. Comparing all endpoints would
 * send every caller to the same one. Comparing two is nearly as good and avoids that herding. The
 * latency estimate rises immediately and decays slowly, because one slow response is a warning but
 * one fast response does not prove recovery.
 *
 * Consecutive failures count as very slow responses. Otherwise an endpoint that fails in half a
 * millisecond would attract the most traffic. A single failure is not penalized: of two busy
 * instances, the one that failed would sit idle for seconds while the other took twice the load.
 *
 * Invariants:
 *   cheaper-of-two-is-picked: The balancer compares two distinct endpoints and picks the cheaper one, except during
 *     slow start (new-endpoints-start-slowly).
 *   idle-cost-decays: The cost decays while there are no samples, so a penalized endpoint is eventually tried again.
 *     After two time constants (20 s) without a sample, its latency is unknown.
 *   unknown-endpoint-gets-one-call: An endpoint with unknown latency gets one call at a time until its first response.
 *   new-endpoints-start-slowly: The fraction of its picks that a new endpoint accepts grows from 10% to 100% over
 *     `slowStartMs`.
 *   held-endpoints-are-picked-last: During its `Retry-After`, an endpoint is picked only if the alternatives are worse
 *     or missing.
 *   some-endpoint-is-always-picked: If any endpoint exists, one is picked even if none is allowed, because not sending
 *     is certain to fail.
 *   first-failure-penalty-is-bounded: A failure that follows a success raises the latency estimate to at most the
 *     duration of that call.
 *   trials-go-to-last-success: A circuit breaker's trial goes to the endpoint that succeeded last, among those whose
 *     latest call succeeded. Without one, trials go to each endpoint in turn. The cost would be the wrong guide,
 *     because it favors endpoints that have not been heard from (idle-cost-decays).
 *
 * Source: Mitzenmacher, "The Power of Two Choices" (2001), and the peak EWMA of Finagle and
 * Linkerd.
 *
 * Rejected alternatives: round robin (when one of eleven servers hangs, 95.5% of calls finish
 * within a second instead of 99.9%); and least pending calls alone (a replica that fails fast
 * attracts 16% of the traffic instead of 10%).
 */
import { assert } from '../../core/base/errors/assert.ts'
import type { RandomSource } from '../../core/base/async/jitter.ts'

/** Options for `LoadBalancer`. */
export interface LoadBalancerOptions {
  /** The time constant of the latency decay, in ms. @defaultValue 10_000 */
  readonly decayMs?: number
  /** The minimum latency recorded for a consecutive failure, in ms. @defaultValue 5_000 */
  readonly penaltyMs?: number
  /** The warm-up period of a new endpoint, in ms. @defaultValue 10_000 */
  readonly slowStartMs?: number
}

/** The result of a call to an endpoint. */
export interface EndpointResult {
  /** With `interrupted`, the duration is only a lower bound and the outcome is unknown. */
  readonly verdict: 'success' | 'failure' | 'interrupted'
  readonly durationMs: number
  readonly nowMs: number
  /** The endpoint's `Retry-After` value, capped at 300,000 ms. */
  readonly retryAfterMs?: number
}

const RETRY_AFTER_MS_MAX = 300_000
/** Differences below a millisecond are noise, and a latency of 0 would hide pending calls. */
const LATENCY_MS_MIN = 1
const SLOW_START_WEIGHT_MIN = 0.1
/** The cost of an endpoint with unknown latency and a call pending. It exceeds any real cost. */
const COST_PROBING = 1e12
/** The cost of an endpoint during its `Retry-After`. It exceeds `COST_PROBING`. */
const COST_AVOIDED = 2e12

/** Tracks the latency and pending calls of one endpoint, as seen by this process. */
export class Endpoint {
  readonly id: string
  readonly #options: Required<LoadBalancerOptions>
  readonly #addedAtMs: number
  #pending = 0
  #latencyMs = 0
  #sampledAtMs = Number.NEGATIVE_INFINITY
  #avoidUntilMs = Number.NEGATIVE_INFINITY
  #hasFailed = false
  /** Unlike `#hasFailed`, these also change when a call is interrupted, because the endpoint may hang. */
  #hasSucceeded = false
  #endedAtMs = Number.NEGATIVE_INFINITY

  /** Pass -Infinity as `addedAtMs` to skip slow start. */
  constructor(id: string, options: Required<LoadBalancerOptions>, addedAtMs: number) {
    this.id = id
    this.#options = options
    this.#addedAtMs = addedAtMs
  }

  /** Records that a call was sent to this endpoint. */
  begin(): void {
    this.#pending += 1
  }

  /**
   * Records the end of a call. Call it exactly once for each `begin`, including for aborted calls.
   */
  end({ verdict, durationMs, nowMs, retryAfterMs = 0 }: EndpointResult): void {
    assert(this.#pending > 0, 'end() was called, but the endpoint has no pending call')
    this.#pending -= 1
    this.#endedAtMs = nowMs
    this.#hasSucceeded = verdict === 'success'
    if (verdict === 'interrupted') return this.#raise(durationMs, nowMs)
    const isFirstFailure = verdict === 'failure' && !this.#hasFailed
    this.#hasFailed = verdict === 'failure'
    if (this.#hasFailed && retryAfterMs > 0)
      this.#avoidUntilMs = nowMs + Math.min(retryAfterMs, RETRY_AFTER_MS_MAX)
    if (isFirstFailure) return this.#raise(durationMs, nowMs)
    this.#observe(
      this.#hasFailed ? Math.max(durationMs, this.#options.penaltyMs) : durationMs,
      nowMs,
    )
  }

  /** Returns the cost of one more call: the latency in ms multiplied by the number of calls. */
  cost(nowMs: number): number {
    if (nowMs < this.#avoidUntilMs) return COST_AVOIDED + this.#pending
    if (this.#isUnknown(nowMs)) return this.#pending === 0 ? 0 : COST_PROBING + this.#pending
    return Math.max(LATENCY_MS_MIN, this.#decayedMs(nowMs)) * (this.#pending + 1)
  }

  /**
   * Returns the fraction of its picks that the endpoint accepts. It is below 1 during slow start.
   */
  slowStartWeight(nowMs: number): number {
    return Math.max(
      SLOW_START_WEIGHT_MIN,
      Math.min(1, (nowMs - this.#addedAtMs) / this.#options.slowStartMs),
    )
  }

  /** Returns false if the last call failed or a `Retry-After` is in effect. */
  isHealthy(nowMs: number): boolean {
    return !this.#hasFailed && nowMs >= this.#avoidUntilMs
  }

  /** Returns true if a call is more likely to succeed here than at the other endpoint (trials-go-to-last-success). */
  isBetterForTrial(other: Endpoint): boolean {
    if (this.#hasSucceeded !== other.#hasSucceeded) return this.#hasSucceeded
    if (this.#hasSucceeded) return this.#endedAtMs > other.#endedAtMs
    return (
      Math.max(this.#endedAtMs, this.#avoidUntilMs) <
      Math.max(other.#endedAtMs, other.#avoidUntilMs)
    )
  }

  /** Returns the number of calls in flight. */
  pending(): number {
    return this.#pending
  }

  #isUnknown(nowMs: number): boolean {
    return nowMs - this.#sampledAtMs > 2 * this.#options.decayMs
  }

  #decayedMs(nowMs: number): number {
    return this.#latencyMs * Math.exp((this.#sampledAtMs - nowMs) / this.#options.decayMs)
  }

  #observe(latencyMs: number, nowMs: number): void {
    const weight = Math.exp((this.#sampledAtMs - nowMs) / this.#options.decayMs)
    const isPeak = latencyMs > this.#latencyMs || this.#isUnknown(nowMs)
    this.#latencyMs = isPeak ? latencyMs : this.#latencyMs * weight + latencyMs * (1 - weight)
    this.#sampledAtMs = nowMs
  }

  /** Applies a lower bound on the latency, which can only raise the estimate. */
  #raise(latencyMs: number, nowMs: number): void {
    if (latencyMs > this.#decayedMs(nowMs)) this.#observe(latencyMs, nowMs)
  }
}

/**
 * Picks among the endpoints of one service.
 *
 * @example
 * const balancer = new LoadBalancer()
 * balancer.update(['10.0.0.1:80', '10.0.0.2:80'], clock.monotonicMs())
 * const endpoint = balancer.pick(clock.monotonicMs(), random, ({ id }) => !tried.has(id))
 */
export class LoadBalancer {
  readonly #options: Required<LoadBalancerOptions>
  #endpoints: readonly Endpoint[] = []

  constructor(options: LoadBalancerOptions = {}) {
    this.#options = { decayMs: 10_000, penaltyMs: 5_000, slowStartMs: 10_000, ...options }
  }

  /**
   * Replaces the endpoint list. Known endpoints keep their state. New ones use slow start unless
   * the list was empty.
   */
  update(ids: readonly string[], nowMs: number): void {
    const known = new Map(this.#endpoints.map((endpoint) => [endpoint.id, endpoint]))
    const addedAtMs = known.size === 0 ? Number.NEGATIVE_INFINITY : nowMs
    this.#endpoints = [...new Set(ids)].map(
      (id) => known.get(id) ?? new Endpoint(id, this.#options, addedAtMs),
    )
  }

  /** Returns the endpoint for the next attempt, or `undefined` if there are no endpoints. */
  pick(
    nowMs: number,
    random: RandomSource,
    isAllowed?: (endpoint: Endpoint) => boolean,
  ): Endpoint | undefined {
    const allowed = isAllowed === undefined ? this.#endpoints : this.#endpoints.filter(isAllowed)
    const candidates = allowed.length > 0 ? allowed : this.#endpoints
    if (candidates.length < 2) return candidates[0]
    const first = Math.floor(random() * candidates.length)
    const step = 1 + Math.floor(random() * (candidates.length - 1))
    return pickCheaper(
      candidates[first],
      candidates[(first + step) % candidates.length],
      nowMs,
      random,
    )
  }

  /**
   * Returns the endpoint for a circuit breaker's trial (trials-go-to-last-success), or `undefined` if there are no
   * endpoints.
   */
  pickForTrial(): Endpoint | undefined {
    let best: Endpoint | undefined
    for (const each of this.#endpoints)
      if (best === undefined || each.isBetterForTrial(best)) best = each
    return best
  }

  /** Returns all endpoints, for diagnostics. */
  endpoints(): readonly Endpoint[] {
    return this.#endpoints
  }
}

function pickCheaper(
  one: Endpoint | undefined,
  other: Endpoint | undefined,
  nowMs: number,
  random: RandomSource,
): Endpoint | undefined {
  if (one === undefined || other === undefined) return one ?? other
  const isOne = one.cost(nowMs) <= other.cost(nowMs)
  const [best, second] = isOne ? [one, other] : [other, one]
  const slowStartWeight = best.slowStartWeight(nowMs)
  return slowStartWeight < 1 && second.isHealthy(nowMs) && random() >= slowStartWeight
    ? second
    : best
}
