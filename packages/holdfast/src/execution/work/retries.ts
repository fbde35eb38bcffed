/**
 * Decides what happens to an item after an attempt that has not completed it. It does no I/O.
 */
import { exponentialBackoffMs } from '../../base/async/index.ts'
import { isHoldfastError } from '../../base/errors/index.ts'
import type { DueTime } from '../../base/time/index.ts'
import { describeError } from '../background/index.ts'
import type { RetryPolicy } from '../../model/index.ts'
import type { Release } from './transitions.ts'
import { isOverridden } from '../../policy/index.ts'

/** What the decision depends on. */
export interface RetryState {
  readonly retry: RetryPolicy
  /** The failed attempts before this one. */
  readonly failures: number
  /** The time since the first setback after the last progress. */
  readonly retryingMs: number
  /** The part of that time that attempts and their delays have taken, without pauses and backlogs. */
  readonly retriedMs: number
  /** A random number in [0.5, 1). */
  readonly jitter: number
}

const FIRST_RETRY_MS = 1_000

/** Work that Holdfast has turned away, and a parked item, resume within this time after a repair. */
const RECHECK_MS_MAX = 300_000

/** An operator who clears an override expects the work to resume soon. */
const OVERRIDE_RECHECK_MS = 30_000

/** Only a failure of the item itself counts as an attempt. */
export function afterError(
  state: RetryState,
  cause: unknown,
  isFailure: boolean,
  error: string = describeError(cause),
): Release {
  const { retry, failures, jitter } = state
  if (isFailure && failures + 1 >= retry.maxAttempts) return { status: 'failed', error, isFailure }
  const retryAfterMs = (isHoldfastError(cause) && cause.retryAfterMs) || 0
  const backoffMs = Math.min(
    isFailure ? exponentialBackoffMs(FIRST_RETRY_MS, failures) : recheckMs(state),
    retry.maxDelayMs,
  )
  if (isOverridden(cause)) {
    const inMs = retryAfterMs + jitter * Math.min(backoffMs, OVERRIDE_RECHECK_MS)
    return { status: 'scheduled', due: { inMs }, error }
  }
  const listedMs = isFailure ? retry.delaysMs?.[failures] : undefined
  const inMs = retryAfterMs + (listedMs ?? jitter * backoffMs)
  // The time that an item has waited without failing must not cost it its retries.
  const retriedMs = isFailure && failures === 0 ? 0 : state.retriedMs
  return { ...retryAt({ ...state, retriedMs }, { inMs }, error), isFailure }
}

/** Schedules the next attempt, unless the item has been retried for too long. */
export function retryAt({ retry, retriedMs }: RetryState, due: DueTime, error = ''): Release {
  if (retriedMs < retry.maxDurationMs) return { status: 'scheduled', due, error, retriedMs }
  return {
    status: 'failed',
    error: `${error || 'It kept asking for a retry'} (limited by \`retry.maxDuration\`)`,
  }
}

/** Applies only if the attempt still has its lease, as after a failover or if it has canceled itself. */
export function afterFence(state: RetryState): Release {
  return retryAt(
    state,
    { inMs: state.jitter * recheckMs(state) },
    'The attempt was canceled, or lost its lease or its database',
  )
}

/** Parks an item that this release cannot read. It is offered again, because another release may. */
export function park(state: Pick<RetryState, 'retryingMs' | 'jitter'>, cause: unknown): Release {
  return {
    status: 'parked',
    due: { inMs: state.jitter * recheckMs(state) },
    error: describeError(cause),
  }
}

/** Waiting for as long as the problem has lasted doubles the delay without a counter. */
function recheckMs({ retryingMs }: Pick<RetryState, 'retryingMs'>): number {
  return Math.min(Math.max(FIRST_RETRY_MS, retryingMs), RECHECK_MS_MAX)
}
