/**
 * Implements `read`, with which a prepare phase queries the service's own database.
 *
 * Invariants:
 *   prepare-reads-are-read-only: Each `read` is one read-only transaction that ends by the handler's deadline.
 *   no-calls-inside-prepare-reads: No call starts inside it, so a slow dependency cannot hold a connection.
 */
import { awaitQueries, transact } from './own-client.ts'
import { openExecutor } from './application-executor.ts'
import { currentPrincipal } from '../telemetry/context.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { currentShareClaim } from '../db/connection-share.ts'
import { currentTransaction } from '../db/transaction-context.ts'
import { findDatabaseError } from '../db/sqlstate.ts'
import type { Transaction } from '../db/database.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { DEADLINE_MS_MAX } from '../model/limits.ts'
import type { Deadline } from '../base/time/deadline.ts'
import type { UntypedCall } from '../runtime/calls.ts'

/** Distinguishes errors of this service's database from those that a callee reports about its own. */
const readErrors = new WeakSet<HoldfastError>()

/** Returns true if the database failed during a `read`. */
export function isReadError(error: HoldfastError): boolean {
  return readErrors.has(error)
}

/**
 * Runs `work` in a read-only transaction (prepare-reads-are-read-only), which is on the primary unless `route` opens
 * it.
 */
export async function runRead<T>(
  runtime: Runtime,
  deadline: Pick<Deadline, 'remainingMs'>,
  work: (tx: unknown) => T | PromiseLike<T>,
  route?: (run: (tx: Transaction) => Promise<T>) => Promise<T>,
): Promise<T> {
  const { db } = runtime.work
  const principal = currentPrincipal()
  const timeoutMs = Math.min(deadline.remainingMs(), DEADLINE_MS_MAX)
  if (timeoutMs <= 0)
    throw new HoldfastError('HF_DEADLINE_EXPIRED', {
      detail: 'the deadline passed before `read` could begin',
    })
  const { isolation = 'read committed' } = db
  const options = { timeoutMs, readOnly: true, isolation, share: currentShareClaim() }
  const run = async (tx: Transaction): Promise<T> =>
    awaitQueries(
      work(tx.client?.tx ?? db.wrapExecutor(openExecutor(runtime, tx, principal, 'read-only'))),
    )
  try {
    return await (route?.(run) ?? transact(runtime, options, run))
  } catch (cause) {
    // The replica router rejects a read that would overload the primary.
    const error = isHoldfastError(cause, 'HF_OVERLOADED') ? cause : findDatabaseError(cause)
    if (error === undefined) throw cause
    // This is a bug in the handler. HF_DB_READ_ONLY would be retried as a failover.
    if (error.code === 'HF_DB_READ_ONLY') {
      throw new HoldfastError('HF_HANDLER_FAILED', {
        detail: '`read` tried to write or to lock rows',
        fix: 'Move the statement to the transaction phase of the handler.',
        cause,
      })
    }
    readErrors.add(error)
    throw error
  }
}

/** Returns a `call` function that fails inside a transaction (no-calls-inside-prepare-reads). */
export function refuseInsideRead(call: UntypedCall): UntypedCall {
  const outcome: UntypedCall['outcome'] = (operation, input, options) =>
    currentTransaction() === undefined
      ? call.outcome(operation, input, options)
      : Promise.resolve({ kind: 'failed', error: callInsideReadError() })
  const guarded: (...args: Parameters<UntypedCall>) => Promise<unknown> = (
    operation,
    input,
    options,
  ) =>
    currentTransaction() === undefined
      ? call(operation, input, options)
      : Promise.reject(callInsideReadError())
  return Object.assign(guarded, { outcome })
}

function callInsideReadError(): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail:
      '`call` was used inside `read` or another transaction, which holds a database connection',
    fix: 'Return the data from the transaction, and make the call afterward.',
  })
}
