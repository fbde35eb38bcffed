/**
 * Tells a stream writer about the savepoints of its handler.
 *
 * A writer buffers appends and remembers its locks. Without this, a rollback to a savepoint would
 * miss an append that is still buffered, undo an earlier one that was sent after the savepoint, and
 * release a lock unnoticed.
 */
import { isRollbackToSavepoint } from '../../../core/db/transaction.ts'
import type { HandlerExecutor } from '../../../core/model/executor.ts'
import type { Writer } from './writer.ts'

/** A false match only sends the appends earlier. */
const MENTIONS_SAVEPOINT = /\bsavepoint\b/i

/** Returns the executor for a handler that has this writer. */
export function reportSavepoints(executor: HandlerExecutor, writer: Writer): HandlerExecutor {
  const report = (text: string): void => {
    if (isRollbackToSavepoint(text)) writer.beforeRollback()
    // If the appends fail, so does the statement that follows them.
    else if (MENTIONS_SAVEPOINT.test(text)) writer.flush().catch(() => undefined)
  }
  return {
    ...executor,
    query: (text, params, rowMode) => {
      report(text)
      return executor.query(text, params, rowMode)
    },
    defer: (text, params) => {
      report(text)
      executor.defer(text, params)
    },
  }
}
