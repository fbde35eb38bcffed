/**
 * Opens the transactions of the application's code, with its own SQL client if the work has one (ADR 0123).
 */
import { withTimeout } from '../base/async/with-timeout.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { assertInEnvironment, readEnvironment } from '../db/client-environment.ts'
import { hasMethods } from '../db/sql-clients/members.ts'
import { isSqlClient } from '../db/sql-clients/open-transaction.ts'
import type { Transaction, TransactionOptions } from '../db/database.ts'
import { type ClientHost, transactThrough } from '../db/sql-clients/client-transaction.ts'
import { type ClientSource, dependencyOf, listClients } from '../model/own-client.ts'
import { reportError } from '../telemetry/report-error.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { useOf } from '../runtime/use.ts'

/** The limit for a function that creates the client, which is that of a dependency, and for the test of a client. */
const START_MS_MAX = 30_000

/** Selects the current role if it lacks a privilege on the table `$2` in the schema `$1`. */
const SELECT_UNPRIVILEGED = `
  select distinct current_user::text as role
  from unnest(array['select', 'insert', 'update']) as needed
  where case
    when has_schema_privilege($1::text, 'usage') then not has_table_privilege($1::text || '.' || $2::text, needed)
    else true
  end`

/** Works like `Database.transaction`. With a `sqlClient` in the context, `tx.client` has that client's transaction. */
export function transact<T>(
  runtime: Runtime,
  options: TransactionOptions,
  work: (tx: Transaction) => Promise<T>,
): Promise<T> {
  const { database, sqlClient } = runtime
  if (sqlClient === undefined) return database.transaction(options, work)
  const host = { ...hostOf(runtime), awaitCommits: database.awaitCommits }
  return findClient(runtime, sqlClient).then((db) => transactThrough(db, host, options, work))
}

function hostOf(runtime: Runtime): ClientHost {
  const { database, world } = runtime
  const onErrorAfterCommit = (error: unknown): void =>
    reportError(runtime, 'db after its commit', error)
  return { database, world, onErrorAfterCommit }
}

/**
 * Commits an empty transaction with each `db` of a service, which also guards its client. A mistake would otherwise
 * show only after a job's function has had its effects.
 *
 * @throws HF_CONFIG_INVALID, HF_DB_* (effect none)
 */
export async function verifyClients(runtime: Runtime): Promise<void> {
  const { work } = runtime
  const options = { timeoutMs: START_MS_MAX, isolation: work.db.isolation ?? 'read committed' }
  const table = work.jobs.length > 0 ? 'job' : 'inbox'
  const verified = new Set<unknown>()
  for (const { name, source } of listClients(work)) {
    if (verified.has(source())) continue
    verified.add(source())
    const environment = await readEnvironment(runtime.database)
    // This does not wait for a cluster's workers, so that a start succeeds while one of them restarts.
    const verifying = findClient(runtime, source).then((db) =>
      transactThrough(db, hostOf(runtime), options, async (tx) => {
        await assertMayWrite(tx, table)
        if (environment !== undefined) await assertInEnvironment(tx, environment)
      }),
    )
    await verifying.catch((cause: unknown) => {
      if (!isHoldfastError(cause)) throw cause
      const detail = `the option \`db\` of '${name}' does not work: ${cause.detail}`
      throw new HoldfastError(cause.code, { detail, fix: cause.fix, effect: 'none', cause })
    })
  }
}

async function assertMayWrite(tx: Transaction, table: string): Promise<void> {
  const [found] = (await tx.query<{ role: string }>(SELECT_UNPRIVILEGED, [tx.schema, table])).rows
  if (found === undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `its role '${found.role}' may not write ${tx.schema}.${table}`,
    fix: "Grant it the privileges of the worker's role, or switch to it only inside the callback.",
  })
}

/**
 * Waits for what the callback of a transaction has returned, and for the items of a list. Several libraries send a query
 * only when it is awaited, so a list of queries would otherwise be dropped.
 */
export async function awaitQueries<T>(returned: T | PromiseLike<T>): Promise<T> {
  const value = await returned
  if (!Array.isArray(value) || !value.some((each) => hasMethods(each, 'then'))) return value
  // The caller gets the results in place of the queries.
  return Promise.all(value)
}

async function findClient(runtime: Runtime, source: ClientSource): Promise<unknown> {
  const dependency = dependencyOf(source)
  if (dependency !== undefined) return useOf(runtime)(dependency)
  const value = source()
  // A function with a parameter opens transactions, and the clients of Knex and postgres.js are functions too.
  if (typeof value !== 'function' || value.length > 0 || isSqlClient(value)) return value
  return withTimeout(runtime.world.timers, START_MS_MAX, Promise.resolve(value()))
}
