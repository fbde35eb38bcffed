/**
 * Runs work that holds back the writes of a move's buckets.
 *
 * While the mover waits for a bucket's lock, new writes queue behind it. It therefore gives up
 * quickly if a long transaction has the lock, lets the queue drain, and tries again with a longer timeout.
 */
import type { TransactionOptions } from '../../../core/db/database.ts'
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import { Deadline } from '../../../core/base/time/deadline.ts'
import { sleep } from '../../../core/base/world/wait.ts'
import { exponentialBackoffMs } from '../../../core/base/async/exponential-backoff.ts'
import type { MoveRun } from './move-run.ts'

const ATTEMPTS_MAX = 12
const LOCK_TIMEOUT_MS_FIRST = 20

/** The limits of one attempt. */
export interface Pause {
  readonly deadline: Deadline
  /** How long to wait for a lock that holds back requests. */
  readonly lockTimeoutMs: number
}

/** Returns the options for a transaction that must end by the deadline. */
export function until(deadline: Deadline): TransactionOptions {
  return { timeoutMs: Math.max(1, deadline.remainingMs()) }
}

/** Runs `work` until it does not fail with a lock timeout, and reports how long each attempt took. */
export async function withPause<T>(run: MoveRun, work: (pause: Pause) => Promise<T>): Promise<T> {
  const { clock, timers } = run.world
  const { maxPauseMs } = run.move
  for (let attempt = 1; ; attempt += 1) {
    run.throwIfStopped()
    const lockTimeoutMs = exponentialBackoffMs(LOCK_TIMEOUT_MS_FIRST, attempt - 1, maxPauseMs / 2)
    const startedMs = clock.monotonicMs()
    const deadline = Deadline.in(clock, maxPauseMs)
    try {
      return await work({ deadline, lockTimeoutMs })
    } catch (error) {
      if (isHoldfastError(error) && deadline.hasPassed())
        throw new HoldfastError('HF_DB_TIMEOUT', { detail: error.detail, cause: error })
      if (!isHoldfastError(error, 'HF_DB_LOCK_TIMEOUT') || attempt === ATTEMPTS_MAX) throw error
    } finally {
      run.report({ pauseMs: clock.monotonicMs() - startedMs })
    }
    await sleep(timers, 2 * lockTimeoutMs)
  }
}
