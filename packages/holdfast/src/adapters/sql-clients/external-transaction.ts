/**
 * Shared code for adapting a caller-managed transaction of any SQL library to a Holdfast executor.
 *
 * Invariants:
 *   X1. Every statement goes to the caller's transaction and to no other connection.
 *   X2. `rowCount` is the number of affected rows, even if the statement returns none.
 *   X3. Nothing is sent from inside a Holdfast transaction, because the statement would run on a
 *       different connection.
 *   X4. An object that is known not to be a transaction is rejected before anything is sent.
 *       Otherwise each statement would autocommit, and an event could be published for an order
 *       that was rolled back.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import type { Rows, RowMode, SqlExecutor } from '../../model/index.ts'
import { assertOutsideTransaction, registerClient } from '../../db/index.ts'

/**
 * Creates an executor for a transaction of `library`. `send` runs one statement in that
 * transaction.
 *
 * `client` is any object that the library shares between the transactions of one connection or pool, for which
 * Holdfast's schema is remembered. Most libraries document none. If it is missing, each transaction costs a lookup.
 */
export function createExternalExecutor(
  library: string,
  client: unknown,
  send: (text: string, params: unknown[]) => Promise<Rows<unknown>>,
): SqlExecutor {
  const executor: SqlExecutor = {
    // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- required by `SqlExecutor`.
    async query<Row>(text: string, params: readonly unknown[] = [], rowMode?: RowMode) {
      assertOutsideTransaction(`a ${library} transaction`)
      if ((rowMode ?? 'object') !== 'object') throw arrayModeError(library)
      const { rows, rowCount } = await send(text, [...params])
      // The cast is unchecked: `Row` is the type that the author of the statement declared.
      return { rows: rows as Row[], rowCount }
    },
  }
  if (Object(client) === client) registerClient(executor, Object(client))
  return executor
}

/**
 * Rejects a pool or client that was passed instead of a transaction (X4).
 *
 * @throws HF_DB_OUTSIDE_TRANSACTION (effect none) if `isClient` is true.
 */
export function assertNotClient(library: string, isClient: boolean): void {
  if (!isClient) return
  throw new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
    detail: `expected a ${library} transaction but received a client, so each statement would autocommit`,
    fix: 'Pass the object that the library gives to its transaction callback, or a single client after BEGIN.',
  })
}

/** Returns true if the object has the property `member` and does not have the property `butNot`. */
export function hasMember(object: object, member: string, butNot?: string): boolean {
  return member in object && (butNot === undefined || !(butNot in object))
}

function arrayModeError(library: string): HoldfastError {
  return new HoldfastError('HF_DB_STATEMENT_FAILED', {
    detail: `a caller-managed ${library} transaction does not support array-mode rows`,
    fix: 'Run the query with the library that opened the transaction.',
  })
}
