/**
 * Limits how long the writes of an attempt wait for a locked row.
 *
 * An application's transaction locks the job that it cancels, or the run to which it sends an event, until it ends.
 * A write that waits for that row occupies a connection, so a few such jobs would stop all others. The write therefore
 * fails early with HF_DB_LOCK_TIMEOUT, and its attempt waits without a connection before it repeats the write.
 *
 * Rejected alternative: `nowait`. It does not cover the trigger that wakes a parent, and a run that receives events
 * all the time would never get its row.
 */
import { isHoldfastError } from '../base/errors/error.ts'
import type { Database, FinalStatement } from '../db/database.ts'
import { LOCK_MS_DEFAULT, setLockTimeout } from '../db/transaction.ts'

/** The short wait outlasts the worker's own statements, and the long one an ordinary request's transaction. */
const WAIT_MS = { short: 100, long: 1_000 }

/** The pools in which a write is making a long wait. */
const waitingPools = new WeakSet<object>()

/** Returns a database whose statements make the short wait. One of them at a time then also makes the long one. */
export function withShortLockWaits(database: Database): Pick<Database, 'queryAll'> {
  const pool = database.share ?? database
  return {
    async queryAll(statements, options) {
      const write = async (ms: number) =>
        (await database.queryAll([setLockTimeout(ms), ...statements], options)).slice(1)
      try {
        return await write(WAIT_MS.short)
      } catch (error) {
        if (!isHoldfastError(error, 'HF_DB_LOCK_TIMEOUT') || waitingPools.has(pool)) throw error
      }
      waitingPools.add(pool)
      return write(WAIT_MS.long).finally(() => waitingPools.delete(pool))
    },
  }
}

const BEFORE_FENCE = `select set_config('lock_timeout', $1, true), set_config('enable_seqscan', 'off', true)`

/** The application's deferred triggers run after the fence. */
const AFTER_FENCE: FinalStatement = {
  ...setLockTimeout(LOCK_MS_DEFAULT),
  text: `select set_config('lock_timeout', $1, true), set_config('enable_seqscan', null, true)`,
}

/**
 * Surrounds the fence of a transaction that has `timeoutMs`. The fence then uses the primary key. It makes the long
 * wait, because its failure rolls back the application's statements. `ConnectionShare` limits the number of such
 * transactions.
 */
export function withFenceSettings(
  statements: readonly FinalStatement[],
  timeoutMs: number,
): readonly FinalStatement[] {
  const ms = Math.min(WAIT_MS.long, Math.ceil(timeoutMs / 2))
  return [{ ...setLockTimeout(ms), text: BEFORE_FENCE }, ...statements, AFTER_FENCE]
}
