/**
 * Keeps the application's callback from committing a transaction that Holdfast must complete. Its writes would be
 * saved without their fence or key, and a retry would repeat them.
 *
 * PostgreSQL runs the query of a cursor WITH HOLD during COMMIT, and rolls back if that query fails. So the
 * transaction has such a cursor while the callback runs. This needs no table, and covers every way to send a COMMIT.
 *
 * Rejected: a deferred trigger, which `set constraints all immediate` would fire, and checks in each library, which
 * miss scripts and procedures.
 */
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import type { Executor } from '../connection.ts'
import { sqlTag } from '../statement-tags.ts'
import { findServerError } from './client-errors.ts'

/** No setting has this name, so the server's error quotes it. */
const REFUSAL = 'Holdfast commits this transaction, so do not commit it yourself'

/** The statement of `forbidCommit`. */
export const DECLARE: string = `declare hf_commit_guard cursor with hold for select current_setting('${REFUSAL}') ${sqlTag('commit-guard')}`

const CLOSE = `close hf_commit_guard ${sqlTag('commit-guard')}`

/** The first statement of the transaction makes this setting. */
export const OPEN_MARKER = 'holdfast.is_open'

/** The server's log quotes the name. */
export const ABORT: string = `select current_setting('Holdfast rolls this transaction back')`

const NO_CURSOR_SQLSTATE = '34000'

/** The error of a callback that has ended its transaction. */
export class EndedByCallbackError extends HoldfastError {
  constructor(cause?: unknown) {
    super('HF_DB_OUTSIDE_TRANSACTION', {
      detail: 'the callback has sent its own COMMIT or ROLLBACK, so its writes were rolled back',
      fix: 'Return from the callback to commit, and throw to roll back.',
      cause,
    })
  }
}

/** Creates the error of a callback that has not waited for a nested transaction. */
export function openNestedError(): HoldfastError {
  return new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
    detail:
      'the callback has returned while a nested transaction was open, so nothing was committed',
    fix: 'Await each nested transaction.',
  })
}

/** Creates the error for a transaction that has been committed or rolled back, or was never begun. */
export function notOpenError(library: string, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
    detail: `the ${library} transaction has ended or has not begun`,
    fix: 'Use a transaction only between its BEGIN and its end, and await each call before the callback returns. After a rollback to a savepoint, call `holdfast.in` again.',
    cause,
  })
}

/** Makes every COMMIT fail until `allowCommit`. */
export async function forbidCommit(executor: Executor): Promise<void> {
  await executor.query(DECLARE, [])
}

/**
 * Fails if the transaction has ended, or if an ignored error has aborted it.
 *
 * @param cleanup - PL/pgSQL that runs in the same round trip.
 */
export async function allowCommit(executor: Executor, cleanup: string): Promise<void> {
  const text = cleanup === '' ? CLOSE : `do $$ begin execute '${CLOSE}'; ${cleanup} end $$`
  await executor.query(text, []).catch((error: unknown) => {
    const hasEnded = findServerError(error)?.code === NO_CURSOR_SQLSTATE
    throw hasEnded ? new EndedByCallbackError(error) : error
  })
}

/**
 * Makes the server refuse every later statement of the transaction. It waits for those that the library has already
 * queued. The result is `unanswered` if the connection is lost or the driver has given up on the statement
 * (unanswered-rollback-closes-the-connection in `pg-driver.ts`).
 */
export function abortTransaction(executor: Executor): Promise<'aborted' | 'ended' | 'unanswered'> {
  return executor.query(ABORT, []).then(
    () => 'ended',
    (error: unknown) => {
      if (isHoldfastError(error)) return 'ended'
      return findServerError(error) === undefined ? 'unanswered' : 'aborted'
    },
  )
}

/** Replaces the server's error for a forbidden COMMIT, and returns any other as it is. */
export function explainCommit(error: unknown): unknown {
  if (error instanceof EndedByCallbackError) return error
  return findServerError(error)?.message.includes(REFUSAL) ? new EndedByCallbackError(error) : error
}
