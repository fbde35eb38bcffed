/**
 * Decides what happens to a job after an attempt that has not completed it. It does no I/O.
 */
import { exponentialBackoffMs } from '../../base/async/index.ts'
import { isHoldfastError } from '../../base/errors/index.ts'
import { findDatabaseError } from '../../db/index.ts'
import { describeError } from '../../execution/background/index.ts'
import type { RetryPolicy } from '../../model/index.ts'
import { isTurnedAway } from '../../rpc/index.ts'
import type { Release } from './lease.ts'
import type { DueTime } from './values.ts'
import { isOverridden } from '../../policy/index.ts'

/** What the decision depends on. */
export interface RetryState {
  readonly retry: RetryPolicy
  /** The failed attempts before this one. */
  readonly failures: number
  /** The time since the first setback after the last new checkpoint. */
  readonly retryingMs: number
  /** A random number in [0.5, 1). */
  readonly jitter: number
}

const FIRST_RETRY_MS = 1_000

/** Work that Holdfast has turned away, and a parked job, resume within this time after a repair. */
const RECHECK_MS_MAX = 300_000

/** An operator who clears an override expects the work to resume soon. */
const OVERRIDE_RECHECK_MS = 30_000

/** Only a failure of the job itself counts as an attempt. */
export function afterError(state: RetryState, thrown: unknown): Release {
  const { retry, failures, jitter } = state
  const cause = findDatabaseError(thrown) ?? thrown
  const error = describeError(cause)
  const isFailure = !isTurnedAway(cause) && !isHoldfastError(cause, 'HF_DB_COMMIT_UNKNOWN')
  if (isFailure && failures + 1 >= retry.maxAttempts) return { status: 'failed', error, isFailure }
  const backoffMs = isFailure ? exponentialBackoffMs(FIRST_RETRY_MS, failures) : recheckMs(state)
  const retryAfterMs = (isHoldfastError(cause) && cause.retryAfterMs) || 0
  const inMs =
    retryAfterMs +
    jitter *
      Math.min(backoffMs, retry.maxDelayMs, isOverridden(cause) ? OVERRIDE_RECHECK_MS : Infinity)
  // The time that a job has waited without failing must not cost it its retries.
  const retryingMs = isOverridden(cause) || (isFailure && failures === 0) ? 0 : state.retryingMs
  return { ...retryAt({ ...state, retryingMs }, { inMs }, error), isFailure }
}

/** Schedules the next attempt, unless the job has been retried for too long. */
export function retryAt({ retry, retryingMs }: RetryState, due: DueTime, error?: string): Release {
  if (retryingMs < retry.maxDurationMs) return { status: 'scheduled', due, error }
  return {
    status: 'failed',
    error: `${error ?? 'The job kept asking for a retry'} (limited by \`retry.maxDuration\`)`,
  }
}

/** Applies only if the attempt still has its lease, as after a failover or if it has canceled its own job. */
export function afterFence(state: RetryState): Release {
  return retryAt(
    state,
    { inMs: state.jitter * recheckMs(state) },
    'The attempt was canceled, or lost its lease or its database',
  )
}

/** Parks a job that this release cannot read. It is offered again, because another release may. */
export function park(state: RetryState, cause: unknown): Release {
  return {
    status: 'parked',
    due: { inMs: state.jitter * recheckMs(state) },
    error: describeError(cause),
  }
}

/** Waiting for as long as the problem has lasted doubles the delay without a counter. */
function recheckMs({ retryingMs }: RetryState): number {
  return Math.min(Math.max(FIRST_RETRY_MS, retryingMs), RECHECK_MS_MAX)
}
