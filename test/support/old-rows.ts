/** Repeats the migrations that convert old rows, for a test that has written such rows into current tables. */
import type { Database } from '../../src/core/db/database.ts'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { ALL_FEATURES } from './all-features.ts'
import { open } from './migrating.ts'

const INSTALLED = { features: ALL_FEATURES.features.map((each) => ({ ...each, isUsed: false })) }

/** Makes the conversions pending, in a database that 0.4 has upgraded. */
export async function forgetConversions(database: Database): Promise<void> {
  await database.query(`delete from hf.migration where name = 'old_rows'`)
  await database.query(
    `update hf.migration set applied_at = applied_at - interval '1 day' where scope = 'hf' and number <= 5`,
  )
}

/** Takes a database or its URL. */
export async function convertOldRows(database: Database | string): Promise<void> {
  if (typeof database === 'string') {
    await using opened = open(connectPostgres({ url: database }))
    return await convertOldRows(opened)
  }
  await forgetConversions(database)
  await migrate(database, [], INSTALLED)
}
