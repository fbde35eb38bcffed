/**
 * Decides what happens to a job, a step or an event after an attempt that has not completed it. It does no I/O.
 *
 * Invariant:
 *   free-retries-are-spaced: A retry that uses no attempt waits about a second at least, whatever a function, a header
 *     or `retry.maxDelay` asks for. So does any retry after `QUICK_RETRIES_MAX`. A handover is bounded by
 *     `interruptions.ts` instead.
 */
import { exponentialBackoffMs } from '../base/async/exponential-backoff.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { FIRST_RETRY_MS, type RetryPolicy } from '../model/retry-policy.ts'
import { isOverridden } from '../runtime/active-overrides.ts'
import { describeError } from '../runtime/background/stored-values.ts'
import { type ErrorClass, errorCodeOf, unwrapError } from './classify-error.ts'
import { RETRY_AFTER_MS_MIN, RetryRequest } from './endings.ts'
import { InterruptedError } from './function-runner.ts'
import type { Release } from './transitions.ts'
import { isConclusive } from './unanswered.ts'

/** What the decision depends on. */
export interface RetryState {
  readonly retry: RetryPolicy
  /** The failed attempts before this one. */
  readonly failures: number
  /** The time since the first unsuccessful attempt that followed the last progress. */
  readonly retryingMs: number
  /** The part of that time that attempts and their delays have taken, without pauses and backlogs. */
  readonly retriedMs: number
  /** A random number in [0.5, 1). */
  readonly jitter: number
  /** True if the attempt has called a function that `maxAttempts: 1` allows to start only once. */
  readonly hasUsedOnlyStart?: boolean
}

/** Work that Holdfast has turned away, and a parked item, resume within this time after a repair. */
const RECHECK_MS_MAX = 300_000

/** After this many failures, `retry.maxDelay` counts as at least `FIRST_RETRY_MS`. Attempts can be unlimited. */
const QUICK_RETRIES_MAX = 10

/** An operator who clears an override expects the work to resume soon. */
const OVERRIDE_RECHECK_MS = 30_000

/** Returns how an attempt that has ended with an error is released. `text` replaces the description of the error. */
export function afterAttempt(
  state: RetryState,
  thrown: unknown,
  errorClass: ErrorClass,
  text?: string,
): Release {
  const cause = unwrapError(thrown)
  const error =
    text ?? (isHoldfastError(cause, 'HF_FAIL_REQUESTED') ? cause.detail : describeError(cause))
  const code = errorCodeOf(cause)
  const retryAfterMs = (isHoldfastError(cause) && cause.retryAfterMs) || 0
  const isFailure = errorClass === 'failed' || errorClass === 'permanent'
  if (state.hasUsedOnlyStart === true && !isConclusive(cause))
    return { ...parkOnlyStart(error), isFailure }
  if (errorClass === 'permanent') return { status: 'failed', error, code, isFailure }
  if (errorClass === 'failed')
    return { ...afterFailure(state, retryAfterMs, error), code, isFailure }
  if (errorClass === 'postponed') {
    // The request of an event's handler reaches the sender as `retryAfterMs`.
    const asked = cause instanceof RetryRequest ? cause.due : { inMs: retryAfterMs }
    const due = { ...asked, inMs: Math.max(asked.inMs ?? 0, RETRY_AFTER_MS_MIN) }
    return { ...retryAt(state, due, text ?? ''), code }
  }
  if (cause instanceof InterruptedError && cause.reason === 'handover')
    return { status: 'ready', code }
  const backoffMs = Math.min(recheckMs(state), Math.max(state.retry.maxDelayMs, FIRST_RETRY_MS))
  if (!isOverridden(cause))
    return { ...retryAt(state, { inMs: retryAfterMs + state.jitter * backoffMs }, error), code }
  // An operator's pause must fail no work, so it does not count toward `retry.maxDuration`.
  const inMs = retryAfterMs + state.jitter * Math.min(backoffMs, OVERRIDE_RECHECK_MS)
  return { status: 'scheduled', due: { inMs }, error, code }
}

function afterFailure(state: RetryState, retryAfterMs: number, error: string): Release {
  const { retry, failures, jitter } = state
  if (failures + 1 >= retry.maxAttempts) return { status: 'failed', error }
  const maxDelayMs = Math.max(retry.maxDelayMs, failures < QUICK_RETRIES_MAX ? 0 : FIRST_RETRY_MS)
  const delayMs =
    retry.delaysMs?.[failures] ??
    jitter * exponentialBackoffMs(FIRST_RETRY_MS, failures, maxDelayMs)
  // The time that an item has waited before its first failure must not cost it its retries.
  const retriedMs = failures === 0 ? 0 : state.retriedMs
  return retryAt({ ...state, retriedMs }, { inMs: retryAfterMs + delayMs }, error)
}

/** Schedules the next attempt, unless the item has been retried for too long. */
function retryAt(
  { retry, retriedMs }: RetryState,
  due: NonNullable<Release['due']>,
  error: string,
): Release {
  if (retriedMs < retry.maxDurationMs) return { status: 'scheduled', due, error, retriedMs }
  return {
    status: 'failed',
    error: `${error || 'It kept asking for a retry'} (limited by \`retry.maxDuration\`)`,
  }
}

/** Parks work whose only start has ended without an outcome. `cause` says how it has ended. */
export function parkOnlyStart(cause: string): Release & { readonly error: string } {
  return parkUnknown(
    `\`maxAttempts: 1\` forbids a second start. Check before you retry it. It has ended with ${cause}`,
  )
}

/** Parks work until an operator has found out whether it has taken effect. */
export function parkUnknown(detail: string): Release & { readonly error: string } {
  const error = new HoldfastError('HF_OUTCOME_UNKNOWN', { detail })
  return { status: 'parked', error: describeError(error), code: error.code }
}

/** Parks an item that this release cannot handle. It is offered again, because another release may be able to. */
export function park(state: Pick<RetryState, 'retryingMs' | 'jitter'>, cause: unknown): Release {
  return {
    status: 'parked',
    due: { inMs: state.jitter * recheckMs(state) },
    error: describeError(unwrapError(cause)),
    code: errorCodeOf(cause),
  }
}

/** Returns the delay before another look at a problem. It equals the problem's age, so it doubles without a counter. */
function recheckMs({ retryingMs }: Pick<RetryState, 'retryingMs'>): number {
  return Math.min(Math.max(FIRST_RETRY_MS, retryingMs), RECHECK_MS_MAX)
}
