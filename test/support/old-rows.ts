/** Repeats the migrations that convert old rows, for a test that has written such rows into current tables. */
import type { Database } from '../../src/core/db/database.ts'
import { qualify } from '../../src/core/db/framework-schema.ts'
import { splitScript } from '../../src/core/db/migrations/sql-script.ts'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { JOB_MIGRATIONS } from '../../src/core/jobs/tables.ts'
import { CORE_MIGRATIONS } from '../../src/core/schema/core-migrations.ts'
import { open } from './migrating.ts'

const OPTIONS = { timeoutMs: 60_000 }

const STATEMENTS = [...CORE_MIGRATIONS, ...JOB_MIGRATIONS]
  .filter(({ name }) => name === 'old_rows')
  .flatMap(({ sql }) => splitScript(sql))

/** Takes a database or its URL. */
export async function convertOldRows(database: Database | string): Promise<void> {
  if (typeof database === 'string') {
    await using opened = open(connectPostgres({ url: database }))
    return await convertOldRows(opened)
  }
  const schema = await database.transaction(OPTIONS, async (tx) => tx.schema)
  for (const { text } of STATEMENTS) await database.runStandalone?.(qualify(text, schema), OPTIONS)
}
