/**
 * The retry loop: the client stage that sends attempts, waits between them, and hedges.
 *
 * `AttemptScheduler` is a pure state machine that receives events and returns decisions. This
 * module only carries out those decisions: it sends, sleeps, aborts and completes the call.
 *
 * Invariants:
 *   call-ends-exactly-once: A call ends exactly once. Its timers and listeners are then removed, and its remaining
 *     attempts are aborted.
 *   uncertain-call-is-never-failed: Once an attempt may have had an effect, the call's outcome cannot be `failed`.
 *   call-returns-an-attempt-failure: A call that is not retried returns the failure of one of its attempts. If a retry
 *     by an outer caller would be useless, the failure has the retry hint `never`.
 *   cancellation-ends-call-immediately: Canceling a call ends it immediately, even during backoff.
 */
import { assert } from '../../core/base/errors/assert.ts'
import type { RetryHint } from '../../core/base/errors/error.ts'
import { firstAttemptLimitMs } from '../model/policy.ts'
import {
  AttemptScheduler,
  type AttemptsPolicy,
  type AttemptStep as Decision,
  attemptTimeoutMs,
} from '../policy/attempts.ts'
import { lowestLimit } from '../../core/runtime/active-overrides.ts'
import { OUTCOME_TRAITS } from '../policy/outcome-class.ts'
import type { AbortListener } from '../../core/base/world/network.ts'
import {
  type EdgeRuntime,
  classifyResult,
  type Hooks,
  type CallResult,
  type CallFailure,
  createFailure,
  failureFromError,
  type Next,
  type CallContext,
  type Interceptor,
} from './types.ts'

/**
 * Makes attempts until the call succeeds, fails permanently, or has no time for another attempt.
 */
export function attemptsStage(runtime: EdgeRuntime): Interceptor {
  const { upstream, isIdempotent, hedge } = runtime
  const { target, policy: declared } = runtime.reference
  const { attemptsMax } = declared
  const firstAttemptMs = firstAttemptLimitMs(declared, runtime.caller.isExternal(target))
  const basePolicy = { attemptsMax, isIdempotent, firstAttemptMs, budget: upstream.budget }
  const shortDeadlinePolicy = { ...basePolicy, budget: upstream.shortDeadlineBudget }
  const hedgedPolicy: AttemptsPolicy = hedge === undefined ? basePolicy : { ...basePolicy, hedge }
  const selectDeclared = ({ client }: CallContext): AttemptsPolicy => {
    if (client?.hasShortDeadline === true) return shortDeadlinePolicy
    return upstream.hasChoice ? hedgedPolicy : basePolicy
  }
  const selectPolicy = (call: CallContext): AttemptsPolicy => {
    const policy = selectDeclared(call)
    const lowered = lowestLimit(call.overrides, 'attempts')
    return lowered < attemptsMax ? { ...policy, attemptsMax: lowered, isLowered: true } : policy
  }
  if (hedge === undefined)
    return { withNext: (next) => firstAttemptHooks(next, runtime, selectPolicy) }
  const around = (next: Next): Next => {
    return async (call) => new RetryLoop(next, runtime, call, selectPolicy(call)).run()
  }
  return { around }
}

/**
 * Runs the first attempt without a scheduler, because almost every call needs only one. If it
 * fails, the scheduler is created afterward and given the attempt's start time.
 */
function firstAttemptHooks(
  next: Next,
  runtime: EdgeRuntime,
  selectPolicy: (call: CallContext) => AttemptsPolicy,
): Hooks {
  return {
    onRequest: (call) => {
      call.startAttempt(
        1,
        call.nowMs,
        attemptTimeoutMs(selectPolicy(call), 1, call.untilMs - call.nowMs),
      )
      return undefined
    },
    onResponse: (call, result) => {
      if (result === undefined) return undefined
      const policy = selectPolicy(call)
      if ('error' in result)
        return new RetryLoop(next, runtime, call, policy).resume(result, call.attemptBeganMs)
      policy.budget.deposit()
      return undefined
    },
  }
}

/** Runs the attempts of one call. */
class RetryLoop implements AbortListener {
  readonly #next: Next
  readonly #runtime: EdgeRuntime
  readonly #call: CallContext
  readonly #scheduler: AttemptScheduler
  readonly #isHedged: boolean
  readonly #completion = Promise.withResolvers<CallResult>()
  /** Indexed by attempt number, starting at 1. */
  readonly #results: (CallResult | undefined)[] = []
  /**
   * The controllers of the attempts in flight. Only a hedged call needs them, because it has
   * concurrent attempts.
   */
  readonly #controllers = new Map<number, AbortController>()
  #inFlight = 0
  #sent = 0
  #cancelTimer: (() => void) | undefined

  constructor(next: Next, runtime: EdgeRuntime, call: CallContext, policy: AttemptsPolicy) {
    this.#next = next
    this.#runtime = runtime
    this.#call = call
    this.#isHedged = policy.hedge !== undefined
    this.#scheduler = new AttemptScheduler(policy, call.untilMs)
    // Create the list now so that the contexts of all attempts share it.
    call.triedOrigins ??= []
  }

  async run(): Promise<CallResult> {
    return this.#runToCompletion(() => this.#execute(this.#scheduler.begin(this.#nowMs())))
  }

  /** Continues the call after its first attempt has failed. */
  async resume(result: CallFailure, beganMs: number): Promise<CallResult> {
    return this.#runToCompletion(() => {
      this.#scheduler.begin(beganMs)
      this.#inFlight = 1
      this.#sent = 1
      this.#onAttemptEnd(1, result, beganMs)
    })
  }

  async #runToCompletion(begin: () => void): Promise<CallResult> {
    const { abort } = this.#call
    abort?.addEventListener('abort', this, { once: true })
    begin()
    try {
      return await this.#completion.promise
    } finally {
      abort?.removeEventListener('abort', this)
      this.#cancelTimer?.()
      if (this.#controllers.size > 0) this.#abortAll(new Error('another attempt was faster'))
    }
  }

  #execute(step: Decision): void {
    switch (step.step) {
      case 'send':
        if (step.hedgeAfterMs !== undefined) this.#setTimer(step.hedgeAfterMs, () => this.#hedge())
        void this.#send(step.attempt, step.timeoutMs)
        return
      case 'wait':
        this.#setTimer(step.delayMs, () =>
          this.#execute(this.#scheduler.onWaitElapsed(this.#nowMs())),
        )
        return
      case 'settle':
        this.#settle(this.#results[step.attempt], step.suppressesRetries)
        return
      case 'nothing':
    }
  }

  /** Never rejects. If an inner stage throws, the call rejects with that error. */
  async #send(attempt: number, plannedMs: number): Promise<void> {
    const beganMs = this.#nowMs()
    // The process may have been paused since the scheduler read the clock.
    const timeoutMs = Math.min(plannedMs, this.#call.untilMs - beganMs)
    const abort = this.#isHedged ? this.#createSignal(attempt) : this.#call.abort
    this.#inFlight += 1
    this.#sent += 1
    try {
      const attemptContext = this.#call.fork({ abort }).startAttempt(attempt, beganMs, timeoutMs)
      this.#onAttemptEnd(attempt, await this.#next(attemptContext), beganMs)
    } catch (error) {
      this.#completion.reject(error)
    }
  }

  #onAttemptEnd(attempt: number, result: CallResult, beganMs: number): void {
    const nowMs = this.#nowMs()
    const { hedge, upstream, random } = this.#runtime
    this.#inFlight -= 1
    this.#controllers.delete(attempt)
    this.#cancelTimer?.()
    const isCanceled = this.#call.abort?.aborted === true && 'error' in result
    const outcomeClass = isCanceled ? 'cancelled' : classifyResult(result)
    if (outcomeClass === 'local') this.#sent -= 1
    // Interrupted attempts are recorded too. Without the slow attempts, the percentile would be too
    // low.
    if (hedge !== undefined && this.#call.client?.hasShortDeadline !== true) {
      const mayHaveActed = OUTCOME_TRAITS[outcomeClass].processed !== 'no'
      hedge.record({ durationMs: nowMs - beganMs, nowMs }, mayHaveActed)
    }
    this.#results[attempt] = result
    const { hasChoice } = upstream
    const outcome = {
      attempt,
      class: outcomeClass,
      hasOtherEndpoint: hasChoice,
      ...extractRetryHints(result, hasChoice),
    }
    this.#execute(this.#scheduler.onAttemptEnd(outcome, nowMs, random))
  }

  #hedge(): void {
    const nowMs = this.#nowMs()
    const state = this.#runtime.breakers?.get(this.#call.validated).state(nowMs) ?? 'closed'
    // A hedge that had to wait for a `Retry-After` hold would waste budget.
    if (state === 'closed' && this.#runtime.upstream.retryAfterHold.remainingMs(nowMs) === 0)
      this.#execute(this.#scheduler.onHedgeTimer(nowMs))
  }

  /**
   * Handles cancellation. Attempts in flight end through their signals, and a backoff ends
   * immediately.
   */
  handleEvent(): void {
    if (this.#inFlight > 0) return this.#abortAll(this.#call.abort?.reason)
    this.#scheduler.cancel()
    this.#settle(
      this.#results.findLast((each) => each !== undefined),
      false,
    )
  }

  #settle(result: CallResult | undefined, suppressesRetries: boolean): void {
    assert(result !== undefined, 'a call must settle with the result of a completed attempt')
    this.#completion.resolve(this.#finalResult(result, suppressesRetries))
  }

  /**
   * Returns the result of the whole call. If any attempt may have had an effect, the call's effect
   * is `unknown`.
   */
  #finalResult(result: CallResult, suppressesRetries: boolean): CallResult {
    const sent = this.#sent
    if (!('error' in result)) return { ...result, attempts: sent }
    const mayHaveActed = this.#results.some((each) => each?.kind === 'unknown')
    const isEffectAccurate = result.kind === 'unknown' || !mayHaveActed
    if (isEffectAccurate && !suppressesRetries) return { ...result, attempts: sent }
    return failureFromError(this.#runtime, { attempt: sent }, result.error, {
      effect: mayHaveActed ? 'unknown' : result.error.effect,
      retryHint: suppressesRetries ? 'never' : result.error.retryHint,
      class: result.class,
    })
  }

  #createSignal(attempt: number): AbortSignal {
    const { abort } = this.#call
    const controller = new AbortController()
    // A signal that is already aborted does not fire its event again.
    if (abort?.aborted === true) controller.abort(abort.reason)
    this.#controllers.set(attempt, controller)
    return controller.signal
  }

  #abortAll(reason: unknown): void {
    for (const each of this.#controllers.values()) each.abort(reason)
  }

  #setTimer(delayMs: number, run: () => void): void {
    this.#cancelTimer = this.#runtime.caller.world.timers.after(delayMs, run)
  }

  #nowMs(): number {
    return this.#runtime.caller.world.clock.monotonicMs()
  }
}

/** Returns what a failure says about when and where to retry. */
function extractRetryHints(
  result: CallResult,
  hasChoice: boolean,
): { readonly retryAfterMs?: number; readonly retryHint?: RetryHint } {
  if (!('error' in result)) return {}
  const { retryAfterMs, retryHint } = result.error
  // With the hint `elsewhere`, `Retry-After` applies only to that endpoint, and the load balancer
  // enforces it.
  if (retryHint === 'elsewhere' && hasChoice) return { retryHint }
  return {
    ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
    // There is no other endpoint, so retry the same one later.
    ...(retryHint === undefined
      ? {}
      : { retryHint: retryHint === 'elsewhere' ? 'later' : retryHint }),
  }
}

/** Sets the attempt's timeout in whole milliseconds, which is the value sent to the callee. */
export function attemptDeadlineStage(runtime: EdgeRuntime): Interceptor {
  return {
    onRequest: (call) => {
      const remainingMs = Math.max(0, call.attemptUntilMs - call.nowMs)
      // The local timeout must equal the one that is sent. Rounding down never extends the deadline
      // (derived-deadline-is-never-later in `core/base/time/deadline.ts`).
      call.attemptMs = Math.floor(remainingMs)
      if (call.attemptMs >= 1) return undefined
      return createFailure(runtime, call, 'HF_DEADLINE_EXPIRED', {
        detail: `${remainingMs.toFixed(1)} ms remained for attempt ${call.attempt}, but it needs at least 1 ms`,
        class: 'local',
      })
    },
  }
}
