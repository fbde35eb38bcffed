/**
 * Outlier detection: temporarily ejects an endpoint that fails while the service's other endpoints
 * succeed.
 *
 * The circuit breaker tracks the health of a whole service, and this module tracks individual
 * replicas. It ejects at most half of them, because if most are failing the cause is probably
 * shared. If too few remain to carry the load, all endpoints are used again (panic mode), since
 * some responses are better than none.
 *
 * Invariants:
 *   ejections-are-bounded: After an ejection, at most floor(ejectedRatioMax · endpoints) are ejected: none of 1, 1 of 2
 *     or 3, and 2 of 4 or 5.
 *   ejection-needs-failures: An endpoint is ejected only if it failed `consecutiveMax` times in a row, had a success
 *     rate below `successMin` over at least `callsMin` calls in the last ten seconds, or failed its first call after an
 *     ejection.
 *   ejection-period-backs-off: An ejection lasts min(ejectMsMax, ejectMs · 2^n) ± 50%, where n counts earlier
 *     ejections. The count resets once the endpoint has been back for `ejectMsMax`.
 *   calls-before-return-are-ignored: A call that started before the endpoint returned is ignored.
 *   panic-makes-all-eligible: While the fraction of endpoints in service is below `panicThreshold`, all endpoints are
 *     eligible. They also are while each one in service has failed `consecutiveMax` times in a row, because
 *     `ejections-are-bounded` keeps those in service, and an ejected one may have recovered.
 *   common-failures-eject-nothing: Failures common to all endpoints, such as those of a shared dependency, eject none
 *     of them. While the others are also failing, ejection requires more consecutive failures, or more than twice their
 *     failure rate.
 *
 * Source: Envoy's outlier detection and Linkerd's failure accrual. The limit applies after the
 * ejection, not before it (in Envoy #27066, a limit of 67% ejected all three endpoints).
 *
 * Rejected alternative: deviation from the mean success rate. It needs five endpoints with a
 * hundred calls each, which most systems do not have.
 */
import { exponentialBackoffMs } from '../../core/base/async/exponential-backoff.ts'
import { type RandomSource, jitter } from '../../core/base/async/jitter.ts'
import { SlidingWindow } from './sliding-window.ts'

/** Options that determine which endpoints are ejected, and for how long. */
export interface OutlierDetectorOptions {
  /** The number of consecutive failures that ejects an endpoint. @defaultValue 5 */
  readonly consecutiveMax?: number
  /** The success rate below which an endpoint is ejected. @defaultValue 0.8 */
  readonly successMin?: number
  /**
   * The minimum number of calls in ten seconds before the success rate applies.
   *
   * @defaultValue 10
   */
  readonly callsMin?: number
  /** The duration of the first ejection, in ms. @defaultValue 1_000 */
  readonly ejectMs?: number
  /** The maximum ejection duration before jitter, in ms. @defaultValue 60_000 */
  readonly ejectMsMax?: number
  /** The maximum fraction of endpoints that may be ejected. @defaultValue 0.5 */
  readonly ejectedRatioMax?: number
  /** The fraction of endpoints in service below which ejections are ignored. @defaultValue 0.5 */
  readonly panicThreshold?: number
}

/** The result of one call to one endpoint. */
export interface EndpointCallResult {
  readonly id: string
  readonly verdict: 'success' | 'failure'
  /** When the call was sent. */
  readonly beganMs: number
  readonly nowMs: number
}

interface EndpointState {
  readonly counts: SlidingWindow
  consecutiveFailures: number
  /** The number of recent ejections (n in ejection-period-backs-off). */
  ejections: number
  /** When the latest ejection ends or ended. */
  ejectedUntilMs: number
  isOnProbation: boolean
}

const CALLS = 0
const SUCCEEDED = 1
const JITTER = 0.5
/** An endpoint is an outlier only if its failure rate exceeds that of the others by this factor. */
const OUTLIER_FACTOR = 2
const WINDOW = { slices: 10, sliceMs: 1_000 }

/** The fixed parameters of outlier detection, as shown by `holdfast explain`. */
export const OUTLIER_DETECTION_CONSTANTS: Readonly<Record<string, number>> = {
  windowMs: WINDOW.slices * WINDOW.sliceMs,
  ejectJitterRatio: JITTER,
}

/** Tracks the health of one service's endpoints, as seen by this process. */
export class OutlierDetector {
  readonly #options: Required<OutlierDetectorOptions>
  #endpoints = new Map<string, EndpointState>()
  /** When the last ejection ends. After that, no endpoint is ejected. */
  #anyEjectedUntilMs = Number.NEGATIVE_INFINITY

  constructor(options: OutlierDetectorOptions = {}) {
    this.#options = {
      consecutiveMax: 5,
      successMin: 0.8,
      callsMin: 10,
      ejectMs: 1_000,
      ejectMsMax: 60_000,
      ejectedRatioMax: 0.5,
      panicThreshold: 0.5,
      ...options,
    }
  }

  /** Replaces the endpoint list. Known endpoints keep their state. */
  update(ids: readonly string[]): void {
    this.#endpoints = new Map(
      ids.map((id) => [id, this.#endpoints.get(id) ?? createEndpointState()]),
    )
  }

  /** Returns true if the endpoint may be picked. */
  isEligible(id: string, nowMs: number): boolean {
    if (nowMs >= this.#anyEjectedUntilMs || !this.#isEjected(id, nowMs)) return true
    const inService = this.#endpoints.size - this.ejectedCount(nowMs)
    return (
      inService < this.#options.panicThreshold * this.#endpoints.size || this.#areAllFailing(nowMs)
    )
  }

  /** Records a result. Returns true if it caused the endpoint to be ejected. */
  record({ id, verdict, beganMs, nowMs }: EndpointCallResult, random: RandomSource): boolean {
    const endpoint = this.#endpoints.get(id)
    if (endpoint === undefined || beganMs < endpoint.ejectedUntilMs) return false
    const isOutlier = this.#count(endpoint, verdict === 'success', nowMs)
    if (!isOutlier || !this.#canEject(nowMs)) return false
    this.#eject(endpoint, nowMs, random)
    return true
  }

  /** Returns the number of endpoints that are currently ejected. */
  ejectedCount(nowMs: number): number {
    let count = 0
    for (const { ejectedUntilMs } of this.#endpoints.values())
      if (nowMs < ejectedUntilMs) count += 1
    return count
  }

  #count(endpoint: EndpointState, isSuccess: boolean, nowMs: number): boolean {
    const counts = endpoint.counts.at(nowMs)
    counts.add(CALLS)
    if (isSuccess) {
      counts.add(SUCCEEDED)
      endpoint.consecutiveFailures = 0
      endpoint.isOnProbation = false
      return false
    }
    endpoint.consecutiveFailures += 1
    // A failure on the first call after an ejection ejects the endpoint again, unless the other
    // endpoints are mostly failing too. Otherwise an endpoint that returns during a service-wide
    // outage would stay ejected for up to a minute after the outage has ended.
    if (endpoint.isOnProbation) return OUTLIER_FACTOR * this.#othersFailureRate(endpoint, nowMs) < 1
    const { consecutiveMax, callsMin, successMin } = this.#options
    const calls = counts.total(CALLS)
    const isUnsuccessful = calls >= callsMin && counts.total(SUCCEEDED) < successMin * calls
    if (endpoint.consecutiveFailures < consecutiveMax && !isUnsuccessful) return false
    const othersFailureRate = this.#othersFailureRate(endpoint, nowMs)
    const failureRate = 1 - counts.total(SUCCEEDED) / calls
    return (
      endpoint.consecutiveFailures * (1 - othersFailureRate) >= consecutiveMax ||
      (isUnsuccessful && failureRate > OUTLIER_FACTOR * othersFailureRate)
    )
  }

  /** Returns the combined failure rate of all other endpoints, or 0 if they had no calls. */
  #othersFailureRate(endpoint: EndpointState, nowMs: number): number {
    let calls = 0
    let succeeded = 0
    for (const each of this.#endpoints.values()) {
      if (each === endpoint) continue
      calls += each.counts.at(nowMs).total(CALLS)
      succeeded += each.counts.total(SUCCEEDED)
    }
    return calls === 0 ? 0 : 1 - succeeded / calls
  }

  #areAllFailing(nowMs: number): boolean {
    const { consecutiveMax } = this.#options
    return [...this.#endpoints.values()].every(
      (each) => nowMs < each.ejectedUntilMs || each.consecutiveFailures >= consecutiveMax,
    )
  }

  #canEject(nowMs: number): boolean {
    return (
      this.ejectedCount(nowMs) + 1 <=
      Math.floor(this.#options.ejectedRatioMax * this.#endpoints.size)
    )
  }

  #eject(endpoint: EndpointState, nowMs: number, random: RandomSource): void {
    const { ejectMs, ejectMsMax } = this.#options
    if (nowMs - endpoint.ejectedUntilMs > ejectMsMax) endpoint.ejections = 0
    const ms = exponentialBackoffMs(ejectMs, endpoint.ejections, ejectMsMax)
    endpoint.ejections += 1
    endpoint.ejectedUntilMs = nowMs + jitter({ ms, ratio: JITTER }, random)
    endpoint.isOnProbation = true
    endpoint.consecutiveFailures = 0
    endpoint.counts.clear()
    this.#anyEjectedUntilMs = Math.max(this.#anyEjectedUntilMs, endpoint.ejectedUntilMs)
  }

  #isEjected(id: string, nowMs: number): boolean {
    return nowMs < (this.#endpoints.get(id)?.ejectedUntilMs ?? Number.NEGATIVE_INFINITY)
  }
}

function createEndpointState(): EndpointState {
  return {
    counts: new SlidingWindow({ ...WINDOW, columns: 2 }),
    consecutiveFailures: 0,
    ejections: 0,
    ejectedUntilMs: Number.NEGATIVE_INFINITY,
    isOnProbation: false,
  }
}
