/**
 * Provides a new database on each engine, for tests that run SQL. It is empty unless the test names a template, which
 * every test should do that can (`migrated-templates.ts`).
 *
 * PGlite runs in memory on this thread (`pglite-instances.ts`). PostgreSQL is a real server (`postgres-server.ts`) in a
 * temporary directory. It starts on first use, once per test process, and each test gets its own
 * database on it, which lasts until the end of the test's file.
 *
 * @example
 * for (const engine of engines) {
 *   test(`${engine.name}: a claim is made once`, async () => {
 *     await using fresh = await engine.fresh('core')
 *     const database = openDatabase(fresh, world)
 *   })
 * }
 */
import { after } from 'node:test'
import { Client } from 'pg'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import type { ConnectionPool } from '../../src/core/db/connection.ts'
import { createRoles } from './documented-roles.ts'
import { type HostedProxy, startNeonProxy, startSupavisor } from './hosted-proxies.ts'
import type { Template } from './migrated-templates.ts'
import { type PgBouncer, startPgBouncer } from './pgbouncer.ts'
import { borrowPglite, closePgliteInstances } from './pglite-instances.ts'
import { type SharedServer, startSharedServer } from './database-server.ts'

/** A connection pool for a database that belongs to one test. */
export type FreshDatabase = ConnectionPool & AsyncDisposable & { readonly url: string | undefined }

/** A database engine on which tests can run. */
export interface DatabaseEngine {
  readonly name: 'pglite' | 'postgres'
  /** True if the engine has several connections, so that transactions can overlap. */
  readonly isConcurrent: boolean
  fresh(template?: Template): Promise<FreshDatabase>
}

/** The pool size of one test's database on PostgreSQL. */
const POOL_SIZE = 60

export const pglite: DatabaseEngine = {
  name: 'pglite',
  isConcurrent: false,
  fresh: async (template) => withUrl(await borrowPglite(template), undefined),
}

export const postgres: DatabaseEngine = {
  name: 'postgres',
  isConcurrent: true,
  async fresh(template) {
    // A restricted role has Holdfast's tables in a schema of its own.
    const url = await applyAccess(
      await freshPostgresUrl(access === 'restricted' ? undefined : template),
    )
    return withUrl(connectPostgres({ url, poolSize: POOL_SIZE }), url)
  },
}

/**
 * How `postgres.fresh` connects: `pgbouncer`, `restricted` or, by default, directly as a superuser. With `supavisor` or
 * `neon`, every URL of `freshPostgresUrl` leads through the imitation of that proxy.
 */
export const access: string | undefined = process.env['TEST_DATABASE_ACCESS']

async function applyAccess(url: string): Promise<string> {
  if (access === 'pgbouncer')
    return (await (pooler ??= startPgBouncer([url], 'transaction'))).through(url)
  if (access !== 'restricted') return url
  await createRoles(url, 'neighbor')
  return (await createRoles(url, 'orders')).service
}

const engineNames = (process.env['TEST_ENGINES'] ?? 'pglite,postgres').split(',')

/** The engines of this run, which depend on the file's suffix (`tools/test/suites.ts`). */
export const engines: readonly DatabaseEngine[] = [pglite, postgres].filter(({ name }) =>
  engineNames.includes(name),
)

/** Creates a database on this process's PostgreSQL server and returns its URL. */
export async function freshPostgresUrl(template?: Template): Promise<string> {
  server ??= startSharedServer()
  const url = await (await server).createDatabase(`test_${(databases += 1)}`, template)
  if (access !== 'supavisor' && access !== 'neon') return url
  proxy ??= access === 'neon' ? startNeonProxy(url) : startSupavisor(url)
  return (await proxy).through(url)
}

/** Registers cleanup for a helper module whose state is shared by all test files of a process. */
export function afterAllFiles(cleanup: () => Promise<unknown>): void {
  cleanups.push(cleanup)
}

/** Registers cleanup for what a helper module keeps for one test file, such as a database on PostgreSQL. */
export function betweenFiles(cleanup: () => Promise<unknown>): void {
  fileCleanups.push(cleanup)
}

/** The runner calls this before a process takes another file. */
export async function cleanUpFile(): Promise<void> {
  await Promise.all(fileCleanups.map((cleanup) => cleanup()))
  await (await server?.catch(() => undefined))?.dropDatabases()
}

const fileCleanups: (() => Promise<unknown>)[] = []
const cleanups: (() => Promise<unknown>)[] = []
let server: Promise<SharedServer> | undefined
let pooler: Promise<PgBouncer> | undefined
let proxy: Promise<HostedProxy> | undefined
let databases = 0

// Registered at module level, because a hook registered when the server starts would belong to the
// first test.
after(async () => {
  await Promise.all(cleanups.map((cleanup) => cleanup()))
  await closePgliteInstances()
  await (await pooler?.catch(() => undefined))?.[Symbol.asyncDispose]()
  await (await proxy?.catch(() => undefined))?.[Symbol.asyncDispose]()
  // If the server did not start, the test that asked for it has already failed.
  await (await server?.catch(() => undefined))?.stop()
})

function withUrl(connections: ConnectionPool, url: string | undefined): FreshDatabase {
  return {
    url,
    exclusive: connections.exclusive,
    acquire: (waitMsMax) => connections.acquire(waitMsMax),
    close: () => connections.close(),
    [Symbol.asyncDispose]: () => connections.close(),
  }
}

/** True from PostgreSQL 17, where Holdfast sets `transaction_timeout` in each transaction. */
export async function hasTransactionTimeout(url: string): Promise<boolean> {
  const client = new Client(url)
  await client.connect()
  const text = `select from pg_settings where name = 'transaction_timeout'`
  const { rowCount } = await client.query(text)
  await client.end()
  return rowCount === 1
}
