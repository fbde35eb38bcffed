/**
 * Runs Holdfast's statements in a transaction of the application's own SQL library.
 *
 * Invariants:
 *   statements-stay-in-given-transaction: Every statement goes to that transaction and to no other connection.
 *   row-count-means-affected-rows: `rowCount` is the number of affected rows, even if the statement returns none.
 *   nothing-sent-from-other-transactions: Nothing is sent from inside a transaction on one of Holdfast's connections,
 *     because the two would commit separately.
 *   ended-transaction-never-autocommits: A statement is sent only in the transaction that was open at `toExecutor`
 *     (`transaction-watch.ts`). Otherwise it would autocommit, and an event could be published for an order that was
 *     rolled back.
 *   library-parsers-change-no-result: The library's type parsers and name mapping do not change a result
 *     (`json-rows.ts`).
 */
import { convertTemporal } from '../temporal-parameters.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import { devHooks } from '../../base/world/dev-hooks.ts'
import type { Rows, SqlExecutor } from '../../model/executor.ts'
import { withOrigin } from '../schema-lookup.ts'
import { assertOutsideTransaction, currentTransaction } from '../transaction-context.ts'
import { findLibrary, LIBRARY_NAMES } from './find-library.ts'
import { toJsonStatement } from './json-rows.ts'
import type { Send } from './library.ts'
import { member } from './members.ts'

/** The results of `toExecutor`. */
const executors = new WeakSet<object>()

/**
 * Returns an executor for the transaction object of Prisma, TypeORM (an `EntityManager` or a `QueryRunner`), Knex,
 * Sequelize, Drizzle, Kysely, postgres.js or PGlite, or for a client of `pg` after BEGIN. The plain `tx` of a handler
 * is returned as it is. The library's errors are not converted.
 *
 * @throws HF_DB_OUTSIDE_TRANSACTION (effect none) for a pool or a library's root object. A statement throws it if the
 *   transaction is not open.
 * @throws HF_CONFIG_INVALID (effect none) for any other value.
 */
export function toExecutor(tx: unknown): SqlExecutor {
  // Only Holdfast's own executors have this member, or are in that set.
  if (typeof member(tx, '~schema') === 'string' || executors.has(Object(tx)))
    return tx as SqlExecutor
  const library = findLibrary(tx)
  if (library === undefined) throw unknownTransactionError()
  if (library.kindOf(tx) === 'client')
    throw new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
      detail: `expected a ${library.name} transaction but received a client or a pool, so each statement would autocommit`,
      fix: 'Pass the object that the library gives to its transaction callback, or a single client after BEGIN.',
    })
  const send = library.sender(tx)
  const executor: SqlExecutor = {
    async query(text, params = []) {
      if (currentTransaction()?.client === undefined)
        assertOutsideTransaction(`a ${library.name} transaction`)
      return runStatement(send, text, params)
    },
  }
  executors.add(executor)
  return withOrigin(executor, {
    client: library.sharedBy(tx),
    librarySchema: library.schemaOf?.(tx),
  })
}

/** Runs one of Holdfast's statements (row-count-means-affected-rows, library-parsers-change-no-result). */
export async function runStatement<Row>(
  send: Send,
  text: string,
  params: readonly unknown[],
): Promise<Rows<Row>> {
  const statement = toJsonStatement(text)
  devHooks.onClientStatement?.(statement.text)
  const { rows, count } = await send(statement, params.map(convertTemporal))
  if (!Array.isArray(rows)) throw unknownTransactionError()
  if (statement.returns === 'nothing') return { rows: [], rowCount: Number(count ?? 0) }
  // `Array.from` drops the class of a driver's result. The driver may have renamed the only column.
  const parsed = Array.from(rows, (row): Row =>
    statement.returns === 'json' ? JSON.parse(String(Object.values(row)[0])) : row,
  )
  return { rows: parsed, rowCount: parsed.length }
}

function unknownTransactionError(): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: 'the value is not a PostgreSQL transaction of a library that Holdfast knows',
    fix: `Pass the transaction object of one of these: ${LIBRARY_NAMES}. Prisma's must be interactive, as in \`$transaction(async (tx) => …)\`.`,
  })
}
