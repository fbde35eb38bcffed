/**
 * Runs the statements that a worker repeats in the background: its polls, sweeps, purges and measurements.
 */
import { assert } from '../base/errors/assert.ts'
import type { Database } from '../db/database.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { sqlTag } from '../db/statement-tags.ts'

/** Bounds the rows that one statement changes for one name. */
export const BATCH_ROWS = 1_000

/** Runs a periodic statement, with a tag that hides it in simulator traces. @throws HF_DB_* */
export async function select<Row>(
  database: Pick<Database, 'queryAll'>,
  text: string,
  ...params: unknown[]
): Promise<Row[]> {
  const statement = { text: `${text} ${sqlTag('job-poll')}`, params, isPlannedOnce: true }
  return (await queryByIndex<Row>(database, statement)).rows
}

/** Like `select`, for a statement without a table. @throws HF_DB_* */
export async function selectOne<Row>(
  database: Database,
  text: string,
  ...params: unknown[]
): Promise<Row> {
  const [row] = await select<Row>(database, text, ...params)
  assert(row !== undefined, 'a select without a table returns one row')
  return row
}
