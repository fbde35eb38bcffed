/**
 * Opens the transaction of a local step. It is the only transaction in which a saga runs the
 * application's code.
 *
 * Invariants:
 *   T1. The step's `timeout` starts when it has a connection, and its claim is renewed until then.
 *   T2. A timeout is the step's failure only if its handler had the whole time.
 *   T3. That includes a timeout during COMMIT, which carries the deferred statements. If the step
 *       commits nevertheless, R5 in `store.ts` keeps the failure from being saved.
 */
import { HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import type { Timers } from '../../base/world/index.ts'
import { findDatabaseError } from '../../db/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import { executeTransaction } from '../../execution/index.ts'
import { NotAttempted } from './outcomes.ts'
import type { Action, TransactionStep } from './planner.ts'
import { ON_COMPENSATED } from './progress.ts'

/** After this wait for a connection, the step is delayed and gives up its slot. */
const CONNECT_TIMEOUT_MS = 10_000

/** The first renewal must fall within the margin of the claim. */
const RENEW_MS = { first: 1_000, later: 3_000 }

/** The part of a step's `timeout` that still counts as the whole time, because timers are inexact. */
const WHOLE_TIME_RATIO = 0.9

/**
 * Runs `work` in a transaction, again after each conflict. `renew` extends the saga's claim.
 *
 * @throws NotAttempted, HF_SAGA_STEP_TIMEOUT, or the error of `work` or of the database.
 */
export async function executeLocalStep<T>(
  serviceContext: ServiceContext,
  action: Action<TransactionStep>,
  renew: (forMs: number) => Promise<void>,
  work: Parameters<typeof executeTransaction<T>>[2],
): Promise<T> {
  const { clock, timers } = serviceContext.world
  const { timeoutMs } = action.step
  const stopRenewing = keepRenewing(timers, () => renew(timeoutMs + RENEW_MS.later))
  const requestedMs = clock.monotonicMs()
  let startedMs: number | undefined
  const start: typeof work = (tx, context) => {
    stopRenewing()
    startedMs = clock.monotonicMs()
    return work(tx, context)
  }
  try {
    const options = { connectTimeoutMs: CONNECT_TIMEOUT_MS }
    return await executeTransaction(serviceContext, timeoutMs, start, options)
  } catch (cause) {
    if (startedMs === undefined) throw new NotAttempted('the step did not begin', { cause })
    const isUnknown = isHoldfastError(cause, 'HF_DB_COMMIT_UNKNOWN')
    if (!isHoldfastError(findDatabaseError(isUnknown ? cause.cause : cause), 'HF_DB_TIMEOUT'))
      throw cause
    const nowMs = clock.monotonicMs()
    const wholeMs = timeoutMs * WHOLE_TIME_RATIO
    if (nowMs - startedMs >= wholeMs) throw timeoutError(action)
    // A conflict or a move of the bucket has used up a part of the time.
    if (!isUnknown && nowMs - requestedMs >= wholeMs)
      throw new NotAttempted('the step began late', { cause })
    throw cause
  } finally {
    stopRenewing()
  }
}

/** Renews until the returned function is called. If a renewal fails, the claim may expire. */
function keepRenewing(timers: Timers, renew: () => Promise<void>): () => void {
  let isStopped = false
  const schedule = (): void => {
    if (!isStopped) cancel = timers.after(RENEW_MS.later, run)
  }
  const run = (): void => void renew().then(schedule, schedule)
  let cancel = timers.after(RENEW_MS.first, run)
  return () => {
    isStopped = true
    cancel()
  }
}

function timeoutError({ step, path }: Action<TransactionStep>): HoldfastError {
  const detail =
    path === ON_COMPENSATED
      ? `\`onCompensated\` did not finish within its fixed limit of ${step.timeoutMs} ms`
      : `step '${path}' did not finish within its \`timeout\` of ${step.timeoutMs} ms, which can be raised to 60 seconds`
  return new HoldfastError('HF_SAGA_STEP_TIMEOUT', { detail })
}
