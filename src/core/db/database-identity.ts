/**
 * Identifies a database to a system outside it, such as a broker.
 */
import { hash } from 'node:crypto'
import { assert } from '../base/errors/assert.ts'
import type { Executor } from './connection.ts'

/** A branch at Neon has the `hf.database_identity()` of its parent. */
const SELECT_IDENTITY = `
  select concat_ws('/', hf.database_identity(), nullif(current_setting('neon.branch_id', true), '')) as identity`

/** Returns 16 hexadecimal digits that a failover keeps, and that a restore from a dump changes. @throws HF_DB_* */
export async function readDatabaseIdentity(database: Executor): Promise<string> {
  const [row] = (await database.query<{ identity: string }>(SELECT_IDENTITY, [])).rows
  assert(row !== undefined, 'the query returns one row')
  return hash('sha256', row.identity).slice(0, 16)
}
