/**
 * Commits a transaction of the application together with the fence of its job or run (only-the-owning-attempt-commits
 * in `lease.ts`).
 *
 * A slow statement and a database that has stopped responding both end in a timeout, but only the first is a failure
 * of the work. So a timeout counts only if the application's code has started, and a small write succeeds afterward.
 * If the process was busy meanwhile, other functions may have used up the time, so the transaction is repeated first.
 */
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { findDatabaseError } from '../db/sqlstate.ts'
import type { FinalStatement, Transaction } from '../db/database.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { executeTransaction } from '../transaction/idempotent-transaction.ts'
import { classifyError } from '../queue/classify-error.ts'
import type { ClientSource } from '../model/own-client.ts'
import { fence, type FenceForm, type JobLease } from './lease.ts'
import { withFenceSettings, withShortLockWaits } from './lock-waits.ts'
import { addReceipts } from './receipts.ts'

/** The time limits of a transaction of a job or a workflow. */
export const TRANSACTION_MS = { default: 5_000, max: 60_000 } as const

/** The wait for a connection, which does not count toward the time limit. */
const CONNECT_TIMEOUT_MS = 30_000

/** A transaction that times out is repeated up to `times`, if the event loop was idle for less than this part of it. */
const BUSY = { idleRatioMax: 0.25, times: 2 }

/** The clients whose own isolation level has turned out to be above read committed. */
const strictClients = new WeakSet<ClientSource>()

/** Ends the first transaction of such a client before the application's code has started. */
class StrictClient extends Error {}

/** A transaction under a lease. */
export interface FencedTransaction<T> {
  readonly lease: JobLease
  /** The leases of all jobs of a batch. @defaultValue only `lease` */
  readonly batch?: readonly JobLease[]
  readonly timeoutMs: number
  /** Names the transaction in the error of a timeout. */
  readonly subject: string
  /** A sentence for that error, which says how to raise the limit. */
  readonly advice: string
  /** Runs the application's code. It is called again after a serialization conflict, or a timeout in a busy process. */
  readonly work: (tx: Transaction, context: { readonly tx: unknown }) => Promise<T>
  /** Returns the statements that save the result, and that fail unless the attempt still holds the lease. */
  readonly save: (result: T, form: FenceForm) => readonly FinalStatement[]
}

/**
 * Runs and commits the transaction, and returns the result of `work`.
 *
 * @throws the error of `work`; HF_DB_*; HF_ATTEMPT_TIMEOUT, whose effect is unknown if it occurred during COMMIT.
 */
export async function commitFenced<T>(
  runtime: Runtime,
  transaction: FencedTransaction<T>,
  repeatsLeft: number = BUSY.times,
): Promise<T> {
  const { database, sqlClient, world } = runtime
  const { lease, batch = [lease], timeoutMs, work, save } = transaction
  // Above read committed, a renewal of the lease during the transaction would be a serialization failure.
  // The transaction therefore locks the row first. The heartbeat skips a locked row, so the lease is extended before.
  const locksFirst =
    (runtime.work.db.isolation ?? 'read committed') !== 'read committed' ||
    (sqlClient !== undefined && strictClients.has(sqlClient))
  let hasStarted = false
  let idleBeforeMs: number | undefined
  const run: typeof work = async (tx, context) => {
    if (!locksFirst && tx.client?.isolation.startsWith('read ') === false) throw new StrictClient()
    if (locksFirst)
      await tx.queryAll(
        withFenceSettings(
          batch.map((each) => fence(each, ['lock'])),
          timeoutMs,
        ),
      )
    hasStarted = true
    idleBeforeMs = world.timers.idleMs?.()
    const result = await work(tx, context)
    // The application's own client skips the settings that an update needs.
    const statements = save(result, locksFirst || tx.client !== undefined ? 'upsert' : 'update')
    for (const statement of withFenceSettings(statements, timeoutMs)) tx.beforeCommit(statement)
    return result
  }
  try {
    if (locksFirst)
      await withShortLockWaits(database).queryAll(
        batch.map((each) => fence(each, ['extend', timeoutMs, null])),
      )
    return await executeTransaction(runtime, timeoutMs, run, {
      connectTimeoutMs: CONNECT_TIMEOUT_MS,
      storeReceipts: (receipts) => batch.map((each) => addReceipts(each, receipts)),
    })
  } catch (error) {
    if (error instanceof StrictClient && sqlClient !== undefined) {
      strictClients.add(sqlClient)
      return commitFenced(runtime, transaction)
    }
    if (!hasStarted) throw toWriteError(error)
    const idleMs = (world.timers.idleMs?.() ?? Infinity) - (idleBeforeMs ?? 0)
    const explained = await explainTimeout(runtime, transaction, error)
    const isRolledBack =
      isHoldfastError(explained, 'HF_ATTEMPT_TIMEOUT') && explained.effect === 'none'
    if (!isRolledBack || idleMs >= BUSY.idleRatioMax * timeoutMs || repeatsLeft === 0)
      throw explained
    return commitFenced(runtime, transaction, repeatsLeft - 1)
  }
}

/** Replaces a timeout by an error that says whose fault it is. Any other error is returned unchanged. */
async function explainTimeout<T>(
  { database }: Runtime,
  { lease, timeoutMs, subject, advice }: FencedTransaction<T>,
  error: unknown,
): Promise<unknown> {
  // COMMIT carries the deferred statements, so a timeout during it can be the application's too.
  const isUnknown = isHoldfastError(error, 'HF_DB_COMMIT_UNKNOWN')
  if (findDatabaseError(isUnknown ? error.cause : error)?.code !== 'HF_DB_TIMEOUT') return error
  try {
    await withShortLockWaits(database).queryAll([fence(lease, ['lock'])])
  } catch {
    return toWriteError(error)
  }
  return new HoldfastError('HF_ATTEMPT_TIMEOUT', {
    detail: `${subject} did not finish within its \`timeout\` of ${timeoutMs} ms. ${advice}`,
    effect: isUnknown ? 'unknown' : 'none',
    cause: error,
  })
}

/** Converts an outage during Holdfast's own write to an error that cannot be taken for a failure of the work. */
export function toWriteError(cause: unknown): unknown {
  if (classifyError(cause, 'write') === classifyError(cause, 'function')) return cause
  return new HoldfastError('HF_DB_UNREACHABLE', {
    detail: 'it did not respond in time',
    effect: 'none',
    cause,
  })
}
