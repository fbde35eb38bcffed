/**
 * Circuit breaker: stops sending calls to a callee while most of them fail.
 *
 * While closed, the breaker counts results. While open, it rejects calls immediately, which saves
 * the caller time and lets the callee recover. It then becomes half-open: it admits one call, then
 * five, and closes if they succeed. The initial open period is short, because it delays traffic to
 * a recovered callee and two probes per second are a negligible load. Each permit carries the
 * generation that issued it, because a call sent before the circuit opened is not evidence of the
 * callee's current health.
 *
 * Invariants:
 *   results-count-in-their-generation: A result counts only in the generation that issued its permit. Every state
 *     change starts a new generation, so nothing counts twice.
 *   opening-needs-enough-failures: The circuit opens only if the last ten seconds have at least `callsMin` results, of
 *     which `failureRate` failed, or `failureOrSlowRate` failed or were slow.
 *   ignored-results-change-nothing: An `ignored` result (4xx, 429, cancellation or local rejection) does not affect the
 *     state.
 *   half-open-admits-fixed-trials: A half-open circuit admits exactly 1 call, then exactly 5. Other calls are rejected,
 *     not queued.
 *   open-period-backs-off: The circuit stays open for min(openMsMax, openMs · 2^n) ± 20%, where n is the number of
 *     earlier openings since it last closed.
 *   unreturned-permit-is-a-failure: A permit that is not returned within `halfOpenMsMax` counts as a failure.
 *
 * Use one breaker per edge, operation and shard class, never one per system. A circuit that opens
 * because one shard is down turns a partial failure into a total one. Outlier detection handles
 * individual bad endpoints.
 *
 * Source: Nygard, "Release It!"; the sliding windows of resilience4j; and Polly #217 and cockatiel
 * for results that arrive after a state change.
 *
 * Rejected alternatives: counting consecutive failures (occasional successes hide a 90% outage);
 * having no minimum call count (opossum opens on the first failure); and queueing calls behind the
 * probe.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { BREAKER_WINDOW_MS } from '../../core/model/limits.ts'
import { exponentialBackoffMs } from '../../core/base/async/exponential-backoff.ts'
import { type RandomSource, jitter } from '../../core/base/async/jitter.ts'
import { SlidingWindow } from './sliding-window.ts'

/** Options that determine when the circuit opens, and for how long. */
export interface BreakerOptions {
  /** The minimum number of results before the circuit can open. @defaultValue 20 */
  readonly callsMin?: number
  /** The fraction of failed calls that opens the circuit. @defaultValue 0.5 */
  readonly failureRate?: number
  /** The fraction of failed or slow calls that opens the circuit. @defaultValue 0.8 */
  readonly failureOrSlowRate?: number
  /** The initial open period, in ms. @defaultValue 500 */
  readonly openMs?: number
  /** The maximum open period, in ms, before ±20% jitter. @defaultValue 30_000 */
  readonly openMsMax?: number
  /** How long a half-open circuit waits for outstanding permits, in ms. @defaultValue 10_000 */
  readonly halfOpenMsMax?: number
}

/**
 * The result of a call. `slow` is a success that used nearly all of its timeout (for example, 90%).
 */
export type BreakerVerdict = 'success' | 'slow' | 'failure' | 'ignored'

/**
 * Permission to make a call, which must be passed to `record`. All calls of one generation share
 * the object.
 */
export interface BreakerPermit {
  readonly generation: number
  /** True if the circuit is half-open, so that the call decides whether it closes. */
  readonly isTrial: boolean
}

interface ProbeRound {
  readonly size: number
  inFlight: number
  /** Includes the slow calls. */
  succeeded: number
  slow: number
  failed: number
  admittedAtMs: number
}

type State =
  | { readonly name: 'closed' }
  | { readonly name: 'open'; readonly untilMs: number }
  | { readonly name: 'half-open'; readonly round: ProbeRound }

/** Called when a circuit changes its state. */
export type BreakerListener = (from: State['name'], to: State['name']) => void

const CALLS = 0
const FAILED = 1
const FAILED_OR_SLOW = 2
const JITTER = 0.2
const HALF_OPEN_FIRST_CALLS = 1
const HALF_OPEN_LAST_CALLS = 5
const WINDOW = { slices: 10, sliceMs: BREAKER_WINDOW_MS / 10 }
const CLOSED: State = { name: 'closed' }

/** The fixed parameters of the circuit breaker, as shown by `holdfast explain`. */
export const BREAKER_CONSTANTS: Readonly<Record<string, number>> = {
  windowMs: BREAKER_WINDOW_MS,
  halfOpenFirstCalls: HALF_OPEN_FIRST_CALLS,
  halfOpenLastCalls: HALF_OPEN_LAST_CALLS,
  openJitterRatio: JITTER,
}

/**
 * The state of one circuit.
 *
 * @example
 * const permit = breaker.tryAcquire(clock.monotonicMs(), random)
 * if (permit === undefined) throw new Error('The circuit is open.')
 * await send()
 * breaker.record(permit, 'success', clock.monotonicMs(), random)
 */
export class CircuitBreaker {
  readonly #options: Required<BreakerOptions>
  readonly #counts = new SlidingWindow({ ...WINDOW, columns: 3 })
  readonly #onChange: BreakerListener | undefined
  #state: State = CLOSED
  #permit: BreakerPermit = { generation: 1, isTrial: false }
  #openings = 0

  constructor(options: BreakerOptions = {}, onChange?: BreakerListener) {
    this.#onChange = onChange
    this.#options = {
      callsMin: 20,
      failureRate: 0.5,
      failureOrSlowRate: 0.8,
      openMs: 500,
      openMsMax: 30_000,
      halfOpenMsMax: 10_000,
      ...options,
    }
    assert(
      this.#options.failureRate > 0 && this.#options.failureOrSlowRate > 0,
      'failureRate and failureOrSlowRate must be positive',
    )
  }

  /**
   * Returns a permit, or `undefined` if the call is rejected. Always return the permit through
   * `record`.
   */
  tryAcquire(nowMs: number, random: RandomSource): BreakerPermit | undefined {
    if (this.#state.name === 'open' && nowMs >= this.#state.untilMs)
      this.#halfOpen(HALF_OPEN_FIRST_CALLS)
    if (this.#state.name === 'half-open' && !this.#admit(this.#state.round, nowMs, random))
      return undefined
    return this.#state.name === 'open' ? undefined : this.#permit
  }

  /** Records the result of a permitted call. */
  record(
    permit: BreakerPermit,
    verdict: BreakerVerdict,
    nowMs: number,
    random: RandomSource,
  ): void {
    if (permit !== this.#permit) return
    if (this.#state.name === 'closed') this.#count(verdict, nowMs, random)
    if (this.#state.name === 'half-open' && permit === this.#permit)
      this.#recordProbe(this.#state.round, verdict, nowMs, random)
  }

  /** Returns the state that a call would encounter now. */
  state(nowMs: number): State['name'] {
    const { name } = this.#state
    return name === 'open' && this.retryAfterMs(nowMs) === 0 ? 'half-open' : name
  }

  /** Returns the remaining open period in ms, or 0 if the circuit is not open. */
  retryAfterMs(nowMs: number): number {
    return this.#state.name === 'open' ? Math.max(0, this.#state.untilMs - nowMs) : 0
  }

  #count(verdict: BreakerVerdict, nowMs: number, random: RandomSource): void {
    if (verdict === 'ignored') return
    const counts = this.#counts.at(nowMs)
    counts.add(CALLS)
    if (verdict === 'success') return
    counts.add(FAILED_OR_SLOW)
    if (verdict === 'failure') counts.add(FAILED)
    const { callsMin, failureRate, failureOrSlowRate } = this.#options
    const calls = counts.total(CALLS)
    if (calls < callsMin) return
    const hasFailed = counts.total(FAILED) >= failureRate * calls
    if (hasFailed || counts.total(FAILED_OR_SLOW) >= failureOrSlowRate * calls)
      this.#open(nowMs, random)
  }

  #admit(round: ProbeRound, nowMs: number, random: RandomSource): boolean {
    if (round.inFlight + round.succeeded + round.failed < round.size) {
      round.inFlight += 1
      round.admittedAtMs = nowMs
      return true
    }
    if (nowMs - round.admittedAtMs < this.#options.halfOpenMsMax) return false
    round.failed += round.inFlight
    round.inFlight = 0
    this.#evaluateRound(round, nowMs, random)
    return this.#state.name === 'closed'
  }

  #recordProbe(
    round: ProbeRound,
    verdict: BreakerVerdict,
    nowMs: number,
    random: RandomSource,
  ): void {
    round.inFlight -= 1
    if (verdict === 'failure') round.failed += 1
    else if (verdict !== 'ignored') round.succeeded += 1
    if (verdict === 'slow') round.slow += 1
    this.#evaluateRound(round, nowMs, random)
  }

  /**
   * Probes use the same rates as the closed state. A circuit that closes would then stay closed, and
   * one that would have stayed closed can close again.
   */
  #evaluateRound(round: ProbeRound, nowMs: number, random: RandomSource): void {
    const { failureRate, failureOrSlowRate } = this.#options
    const hasFailed = round.failed >= failureRate * round.size
    if (hasFailed || round.failed + round.slow >= failureOrSlowRate * round.size)
      this.#open(nowMs, random)
    else if (round.succeeded + round.failed < round.size) return
    else if (round.size === HALF_OPEN_FIRST_CALLS) this.#halfOpen(HALF_OPEN_LAST_CALLS)
    else this.#close()
  }

  #open(nowMs: number, random: RandomSource): void {
    const { openMs, openMsMax } = this.#options
    const ms = exponentialBackoffMs(openMs, this.#openings, openMsMax)
    this.#openings += 1
    this.#enter({ name: 'open', untilMs: nowMs + jitter({ ms, ratio: JITTER }, random) })
  }

  #halfOpen(size: number): void {
    const round = { size, inFlight: 0, succeeded: 0, slow: 0, failed: 0, admittedAtMs: 0 }
    this.#enter({ name: 'half-open', round })
  }

  #close(): void {
    this.#openings = 0
    this.#counts.clear()
    this.#enter(CLOSED)
  }

  #enter(state: State): void {
    const from = this.#state.name
    this.#state = state
    this.#permit = { generation: this.#permit.generation + 1, isTrial: state.name === 'half-open' }
    if (from !== state.name) this.#onChange?.(from, state.name)
  }
}
