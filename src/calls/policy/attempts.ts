/**
 * Attempt scheduler: one state machine that decides the retries and hedges of a call.
 *
 * A retry is another attempt after a failure, and a hedge is another attempt before the response.
 * As separate layers they would multiply (three retries times two hedges). In one state machine
 * they share the attempt limit, the deadline and the retry budget. The caller reports events and
 * performs the returned step.
 *
 * Invariants:
 *   sent-attempts-are-bounded: At most `attemptsMax` attempts are sent, counting both retries and hedges.
 *   possible-effect-stops-unsafe-retries: Unless `isIdempotent` is set, nothing is sent after an attempt that may have
 *     had an effect.
 *   two-unknown-effects-stop-retries: If it is set, nothing is sent after two attempts with an unknown effect have
 *     failed.
 *   extra-attempts-are-charged: Every attempt after the first is charged to the budget, except the retry of the first
 *     `not-sent` attempt, which never reached the callee.
 *   attempts-respect-delay-and-deadline: No attempt starts before a `Retry-After` has elapsed, or at or after the
 *     deadline.
 *   settled-call-sends-nothing: Nothing is sent after `settle` or `cancel`, regardless of later events.
 *   last-possible-effect-is-reported: A failed call reports the failure of one of its attempts, never "budget
 *     exhausted". If several attempts failed, it reports the last one that may have had an effect.
 *   exhausted-retries-set-the-hint: The do-not-retry hint propagates to callers. It is set if a response carried it, or
 *     if this edge allows retries but ran out of attempts, of budget or (after a retry) of time.
 *
 * The budget is charged before the backoff, so that a call does not wait only to find the budget
 * empty.
 *
 * Source: gRPC proposal A6 (retries and hedges throttled by the same tokens; transparent retry) and
 * the Google SRE book, chapter 21 (retry next to the failure and tell callers not to: at depth 3,
 * the leaf sees 3 calls instead of 27).
 *
 * Rejected alternatives: a retry layer around a hedge layer; and retrying only at the outermost
 * hop, which has the same success rate but repeats the work of every intermediate hop.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { BACKOFF_BASE_MS, BACKOFF_CAP_MS, FIRST_ATTEMPT_RATIO } from '../../core/model/limits.ts'
import { backoffMs, jitterRetryAfterMs } from './backoff.ts'
import type { RetryBudget } from './retry-budget.ts'
import type { RandomSource } from '../../core/base/async/jitter.ts'
import type { Hedge } from './hedge.ts'
import type { OutcomeClass } from '../../core/http/status.ts'
import { OUTCOME_TRAITS, type OutcomeTraits } from './outcome-class.ts'

/**
 * The limits on one call's attempts. The budget and the hedge belong to the edge and outlive the
 * call.
 */
export interface AttemptsPolicy {
  /** The maximum number of attempts, including the first. */
  readonly attemptsMax: number
  /** True if an operator has lowered `attemptsMax`. Outer callers must not make up for that. */
  readonly isLowered?: boolean
  /** True for a query, or for a command with an idempotency key. */
  readonly isIdempotent: boolean
  /** The limit on the first of several attempts. @defaultValue `FIRST_ATTEMPT_RATIO` of the time */
  readonly firstAttemptMs?: number | undefined
  readonly budget: RetryBudget
  /** Set only for a query with at least two endpoints. */
  readonly hedge?: Hedge
}

/** The outcome of one attempt. */
export interface AttemptOutcome {
  /** The attempt number from the `send` step. */
  readonly attempt: number
  readonly class: OutcomeClass
  /** The callee's `Retry-After` value. */
  readonly retryAfterMs?: number
  /**
   * The callee's `holdfast-retry` hint. `never` means that a downstream edge has already retried.
   */
  readonly retryHint?: 'never' | 'elsewhere' | 'later'
  /** True if another endpoint is available. @defaultValue false */
  readonly hasOtherEndpoint?: boolean
}

/** The reason why a call ended. */
export type SettleReason =
  /** The outcome is a success, or a failure that must not be retried. */
  | 'final'
  | 'attempts-exhausted'
  | 'budget-exhausted'
  /** The next attempt would start after the deadline. */
  | 'too-late'

/** The action that the caller must take next. */
export type AttemptStep =
  | {
      readonly step: 'send'
      /** Attempts are numbered from 1. */
      readonly attempt: number
      /** The timeout of this attempt, which is also sent to the callee. */
      readonly timeoutMs: number
      /**
       * Call `onHedgeTimer` after this delay unless the attempt has ended. `undefined` means no
       * hedge.
       */
      readonly hedgeAfterMs: number | undefined
    }
  /** Call `onWaitElapsed` after this delay. */
  | { readonly step: 'wait'; readonly delayMs: number }
  /** Another attempt is still in flight, or the call has ended. */
  | { readonly step: 'nothing' }
  | {
      readonly step: 'settle'
      /** The attempt whose outcome becomes the result of the call. Abort all others. */
      readonly attempt: number
      readonly reason: SettleReason
      /**
       * Whether any attempt may have had an effect. Irrelevant for a success or a declared refusal.
       */
      readonly mayHaveEffect: boolean
      /** Whether to respond to this service's own caller with `holdfast-retry: never`. */
      readonly suppressesRetries: boolean
    }

const NOTHING: AttemptStep = { step: 'nothing' }
/** The full-jitter backoff range when the callee is overloaded. */
const THROTTLED_MS = 1_000
/** The maximum number of attempts per call with an unknown effect. */
const AMBIGUOUS_MAX = 2

/** The fixed parameters of retries, as shown by `holdfast explain`. */
export const ATTEMPT_CONSTANTS: Readonly<Record<string, number>> = {
  firstAttemptRatio: FIRST_ATTEMPT_RATIO,
  unknownOutcomesMax: AMBIGUOUS_MAX,
  backoffBaseMs: BACKOFF_BASE_MS,
  backoffMsMax: BACKOFF_CAP_MS,
  backoffMsIfShed: THROTTLED_MS,
}

/**
 * Returns the timeout of attempt number `attempt`, given the call's remaining time.
 *
 * An attempt that timed out may have had an effect, so only idempotent calls reserve time for a
 * retry.
 */
export function attemptTimeoutMs(
  { attemptsMax, isIdempotent, firstAttemptMs }: AttemptsPolicy,
  attempt: number,
  remainingMs: number,
): number {
  const reservesTime = attempt === 1 && attemptsMax > 1 && isIdempotent
  if (!reservesTime) return remainingMs
  return Math.min(remainingMs, firstAttemptMs ?? remainingMs * FIRST_ATTEMPT_RATIO)
}

/**
 * Schedules the attempts of one call.
 *
 * @example
 * const policy = { attemptsMax: 3, isIdempotent: true, budget }
 * const attempts = new AttemptScheduler(policy, nowMs + 1_000)
 * let step = attempts.begin(nowMs)
 * // Send the request, then report its outcome.
 * step = attempts.onAttemptEnd({ attempt: 1, class: 'not-sent' }, nowMs, random)
 */
export class AttemptScheduler {
  readonly #policy: AttemptsPolicy
  readonly #deadlineMs: number
  #phase: 'new' | 'sending' | 'waiting' | 'over' = 'new'
  #sent = 0
  #inFlight = 0
  #ambiguous = 0
  #mayHaveEffect = false
  /** The time at which the latest `Retry-After` expires. */
  #notBeforeMs = Number.NEGATIVE_INFINITY
  #hasFreeRetry = true
  #suppressesRetries = false
  /** The attempt to report if the call fails, and how informative its outcome is (last-possible-effect-is-reported). */
  #reportedAttempt = 1
  #reportedWeight = -1

  /** `deadlineMs` is the call's deadline on the monotonic clock. */
  constructor(policy: AttemptsPolicy, deadlineMs: number) {
    assert(policy.attemptsMax >= 1, 'attemptsMax must be at least 1')
    this.#policy = policy
    this.#deadlineMs = deadlineMs
  }

  /** Returns the step that sends the first attempt. */
  begin(nowMs: number): AttemptStep {
    assert(this.#phase === 'new', 'begin() must be called only once')
    return this.#send(nowMs, this.#hedgeAfterMs(nowMs))
  }

  /** Records the outcome of an attempt and returns the next step. */
  onAttemptEnd(outcome: AttemptOutcome, nowMs: number, random: RandomSource): AttemptStep {
    if (this.#phase === 'over') return NOTHING
    assert(this.#inFlight > 0, 'an attempt ended, but none was in flight')
    this.#inFlight -= 1
    const traits = OUTCOME_TRAITS[outcome.class]
    this.#recordOutcome(outcome, traits)
    this.#applyRetryAfter(outcome, nowMs, random)
    if (traits.retry === 'never' && outcome.class !== 'local')
      return this.#settle('final', outcome.attempt, traits.circuit !== 'success')
    if (this.#inFlight > 0) return NOTHING
    return this.#afterFailure(outcome, traits, nowMs, random)
  }

  /** Returns the next step after the delay of a `wait` step has elapsed. */
  onWaitElapsed(nowMs: number): AttemptStep {
    if (this.#phase !== 'waiting') return NOTHING
    if (nowMs >= this.#deadlineMs) return this.#giveUp('too-late')
    return this.#send(nowMs, undefined)
  }

  /**
   * Returns the next step after the hedge delay has elapsed. Call it only while the circuit is
   * closed.
   */
  onHedgeTimer(nowMs: number): AttemptStep {
    const { hedge, budget } = this.#policy
    const canHedge = this.#phase === 'sending' && this.#sent === 1 && this.#mayHedge()
    if (!canHedge || hedge === undefined || nowMs >= this.#deadlineMs) return NOTHING
    if (!hedge.isAffordable() || !budget.tryWithdraw(nowMs)) return NOTHING
    hedge.tryWithdraw()
    return this.#send(nowMs, undefined)
  }

  /** Ends the call without a result. The caller must abort any attempts in flight. */
  cancel(): void {
    this.#phase = 'over'
  }

  #afterFailure(
    outcome: AttemptOutcome,
    traits: OutcomeTraits,
    nowMs: number,
    random: RandomSource,
  ): AttemptStep {
    const { attemptsMax, isIdempotent, budget } = this.#policy
    const isRetryable =
      traits.retry === 'always' || (traits.retry === 'if-idempotent' && isIdempotent)
    if (!isRetryable || this.#suppressesRetries) return this.#giveUp('final')
    if (this.#sent >= attemptsMax || this.#ambiguous >= AMBIGUOUS_MAX)
      return this.#giveUp('attempts-exhausted')
    const delayMs = this.#delayMs(outcome, nowMs, random)
    if (nowMs + delayMs >= this.#deadlineMs) return this.#giveUp('too-late')
    if (!this.#tryFreeRetry(outcome) && !budget.tryWithdraw(nowMs))
      return this.#giveUp('budget-exhausted')
    this.#phase = 'waiting'
    return delayMs === 0 ? this.onWaitElapsed(nowMs) : { step: 'wait', delayMs }
  }

  #recordOutcome(
    { attempt, class: outcomeClass, retryHint }: AttemptOutcome,
    traits: OutcomeTraits,
  ): void {
    // A shed request also counts as a success for the circuit breaker, but it must not fund
    // retries.
    const isDone = traits.retry === 'never' && traits.circuit === 'success'
    if (attempt === 1 && isDone) this.#policy.budget.deposit()
    if (retryHint === 'never') this.#suppressesRetries = true
    if (traits.processed === 'unknown') this.#ambiguous += 1
    if (traits.processed !== 'no') this.#mayHaveEffect = true
    const weight = outcomeClass === 'local' ? 0 : traits.processed === 'unknown' ? 2 : 1
    if (weight < this.#reportedWeight) return
    this.#reportedAttempt = attempt
    this.#reportedWeight = weight
  }

  #applyRetryAfter(
    { retryAfterMs = 0 }: AttemptOutcome,
    nowMs: number,
    random: RandomSource,
  ): void {
    if (retryAfterMs <= 0) return
    const untilMs = nowMs + jitterRetryAfterMs({ afterMs: retryAfterMs, roll: random() })
    this.#notBeforeMs = Math.max(this.#notBeforeMs, untilMs)
  }

  #delayMs(
    { class: outcomeClass, retryHint, hasOtherEndpoint = false }: AttemptOutcome,
    nowMs: number,
    random: RandomSource,
  ): number {
    const requestedMs = Math.max(0, this.#notBeforeMs - nowMs)
    if (outcomeClass === 'throttled' || retryHint === 'later')
      return Math.max(requestedMs, random() * THROTTLED_MS)
    // The attempt had no effect, so the first retry can go to another endpoint immediately.
    // Retrying the same endpoint needs a backoff, or all rejected callers would return at the same
    // time.
    const isNack =
      outcomeClass === 'not-sent' || outcomeClass === 'rejected' || outcomeClass === 'shed'
    if (isNack && hasOtherEndpoint && this.#sent === 1) return requestedMs
    return Math.max(requestedMs, backoffMs({ retry: this.#sent, roll: random() }))
  }

  /** Uses the call's one free retry if the attempt was never sent (extra-attempts-are-charged). */
  #tryFreeRetry({ class: outcomeClass }: AttemptOutcome): boolean {
    const isFree = outcomeClass === 'not-sent' && this.#hasFreeRetry
    if (isFree) this.#hasFreeRetry = false
    return isFree
  }

  #hedgeAfterMs(nowMs: number): number | undefined {
    const afterMs = this.#policy.hedge?.begin(nowMs)
    return afterMs !== undefined && this.#mayHedge() && nowMs + afterMs < this.#deadlineMs
      ? afterMs
      : undefined
  }

  #mayHedge(): boolean {
    return this.#policy.isIdempotent && this.#policy.attemptsMax > 1
  }

  #send(nowMs: number, hedgeAfterMs: number | undefined): AttemptStep {
    this.#phase = 'sending'
    this.#sent += 1
    this.#inFlight += 1
    const timeoutMs = attemptTimeoutMs(this.#policy, this.#sent, this.#deadlineMs - nowMs)
    return { step: 'send', attempt: this.#sent, timeoutMs, hedgeAfterMs }
  }

  #giveUp(reason: SettleReason): AttemptStep {
    const couldRetry = this.#policy.attemptsMax > 1 || this.#policy.isLowered === true
    if (reason === 'attempts-exhausted' || reason === 'budget-exhausted')
      this.#suppressesRetries ||= couldRetry
    if (reason === 'too-late') this.#suppressesRetries ||= this.#sent > 1
    return this.#settle(reason, this.#reportedAttempt, true)
  }

  #settle(reason: SettleReason, attempt: number, isFailure: boolean): AttemptStep {
    this.#phase = 'over'
    const suppressesRetries = isFailure && this.#suppressesRetries
    return {
      step: 'settle',
      attempt,
      reason,
      mayHaveEffect: this.#mayHaveEffect,
      suppressesRetries,
    }
  }
}
