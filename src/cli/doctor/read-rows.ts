/**
 * Runs the statements of `holdfast doctor` in read-only transactions.
 */
import type { Database } from '../../core/db/database.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { REQUEST_MS_MAX } from './check.ts'

/** Returns the rows of a statement. */
export async function readRows<Row>(
  database: Database,
  text: string,
  params: readonly unknown[] = [],
): Promise<readonly Row[]> {
  const options = { timeoutMs: REQUEST_MS_MAX, readOnly: true }
  return (await database.transaction(options, (tx) => tx.query<Row>(text, params))).rows
}

/** Returns the row of a statement that always has one. */
export async function readRow<Row>(database: Database, text: string): Promise<Row> {
  const [row] = await readRows<Row>(database, text)
  assert(row !== undefined, 'the statement returns one row')
  return row
}
