/**
 * The SQL client libraries in whose transactions the outbox and inbox must work. Each opens a
 * transaction in the way that its users do.
 */
import { PGlite } from '@electric-sql/pglite'
import { drizzle as drizzleOverPg } from 'drizzle-orm/node-postgres'
import { drizzle as drizzleOverPglite } from 'drizzle-orm/pglite'
import { drizzle as drizzleOverPostgresJs } from 'drizzle-orm/postgres-js'
import { CamelCasePlugin, Kysely, ParseJSONResultsPlugin, PostgresDialect } from 'kysely'
import { Client, Pool } from 'pg'
import postgres from 'postgres'
import type { SqlExecutor } from '../../src/core/model/executor.ts'
import { CORE_MIGRATIONS, MIGRATION_TABLE } from '../../src/core/schema/core-migrations.ts'
import { JOB_MIGRATIONS } from '../../src/core/jobs/tables.ts'
import { WORKFLOW_MIGRATIONS } from '../../src/core/workflows/tables.ts'
import { copyTemplate } from '../../src/core/db/pglite/template.ts'
import { toExecutor } from '../../src/core/db/sql-clients/executor.ts'

/** A client library and its transaction API. */
export interface SqlLibrary {
  readonly name: string
  /** Commits if `work` resolves, rolls back if it rejects. */
  transaction<T>(work: (executor: SqlExecutor) => Promise<T>): Promise<T>
  close(): Promise<void>
}

/**
 * Opens every library, either on the migrated PostgreSQL database at `url` or on a new, migrated
 * PGlite.
 */
export async function openSqlLibraries(url: string): Promise<readonly SqlLibrary[]> {
  return Promise.all([
    openPg(url),
    openPglite(),
    openPostgresJs(url),
    openKysely(url),
    openDrizzlePg(url),
    openDrizzlePostgresJs(url),
    openDrizzlePglite(),
  ])
}

async function openPg(url: string): Promise<SqlLibrary> {
  const client = new Client({ connectionString: url })
  await client.connect()
  return {
    name: 'pg',
    async transaction(work) {
      await client.query('begin')
      try {
        const value = await work(toExecutor(client))
        await client.query('commit')
        return value
      } catch (error) {
        await client.query('rollback')
        throw error
      }
    },
    close: () => client.end(),
  }
}

async function openPglite(): Promise<SqlLibrary> {
  const pglite = await createMigratedPglite()
  return {
    name: 'PGlite',
    transaction: (work) => pglite.transaction((tx) => work(toExecutor(tx))),
    close: () => pglite.close(),
  }
}

async function openPostgresJs(url: string): Promise<SqlLibrary> {
  const client = postgres(url, { max: 2, onnotice: () => {} })
  return {
    name: 'postgres.js',
    transaction: async (work) => {
      // The types of postgres.js unwrap promises in the result, so wrap the value in an object.
      const box = await client.begin(async (tx) => ({ value: await work(toExecutor(tx)) }))
      return box.value
    },
    close: () => client.end(),
  }
}

async function openKysely(url: string): Promise<SqlLibrary> {
  const kysely = new Kysely<unknown>({
    dialect: new PostgresDialect({ pool: new Pool({ connectionString: url, max: 2 }) }),
    plugins: [new CamelCasePlugin(), new ParseJSONResultsPlugin()],
  })
  return {
    name: 'Kysely',
    transaction: (work) => kysely.transaction().execute((trx) => work(toExecutor(trx))),
    close: () => kysely.destroy(),
  }
}

async function openDrizzlePg(url: string): Promise<SqlLibrary> {
  const pool = new Pool({ connectionString: url, max: 2 })
  const drizzle = drizzleOverPg({ client: pool })
  return {
    name: 'Drizzle over pg',
    transaction: (work) => drizzle.transaction((tx) => work(toExecutor(tx))),
    close: () => pool.end(),
  }
}

async function openDrizzlePostgresJs(url: string): Promise<SqlLibrary> {
  const client = postgres(url, { max: 2, onnotice: () => {} })
  const drizzle = drizzleOverPostgresJs({ client })
  return {
    name: 'Drizzle over postgres.js',
    transaction: (work) => drizzle.transaction((tx) => work(toExecutor(tx))),
    close: () => client.end(),
  }
}

async function openDrizzlePglite(): Promise<SqlLibrary> {
  const pglite = await createMigratedPglite()
  const drizzle = drizzleOverPglite({ client: pglite })
  return {
    name: 'Drizzle over PGlite',
    transaction: (work) => drizzle.transaction((tx) => work(toExecutor(tx))),
    close: () => pglite.close(),
  }
}

async function createMigratedPglite(): Promise<PGlite> {
  const pglite = await PGlite.create({ loadDataDir: new Blob([await copyTemplate()]) })
  await pglite.exec(
    `create schema hf; ${MIGRATION_TABLE}; ${[...CORE_MIGRATIONS, ...JOB_MIGRATIONS, ...WORKFLOW_MIGRATIONS].map(({ sql }) => sql.replaceAll('index concurrently', 'index')).join(';')}`,
  )
  return pglite
}
