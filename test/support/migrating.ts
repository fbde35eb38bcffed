/** Helpers for tests of migrations. */
import {
  contract,
  type DatabaseOptions,
  service,
  sql,
  type System,
  system,
} from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import type { ConnectionPool } from '../../src/core/db/connection.ts'
import type { Database } from '../../src/core/db/database.ts'
import type { Migration } from '../../src/core/db/migrations/migration.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { readMigrations } from '../../src/services/host/migrations.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'

/** Opens a database in real time. Disposing it closes the pool. */
export function open(connections: ConnectionPool): Database & AsyncDisposable {
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const database = openDatabase(connections, world)
  return Object.assign(database, { [Symbol.asyncDispose]: () => database.close() })
}

/** Returns the first column of each row. */
export async function column(database: Database, text: string): Promise<unknown[]> {
  const { rows } = await database.query(text, [], { timeoutMs: 60_000 })
  return rows.map((row) => Object.values(row)[0])
}

/** Runs several statements in one transaction. */
export async function script(database: Database, text: string): Promise<void> {
  await database.transaction({ timeoutMs: 60_000 }, (tx) => tx.script(text))
}

/** Numbers the scripts from 1. */
export function numbered(...scripts: readonly string[]): Migration[] {
  return scripts.map((text, index) => ({ number: index + 1, name: 'change', sql: text }))
}

const ordersWith = (options: DatabaseOptions) =>
  service(contract('orders', {}), sql(options), { handlers: {} })

/** A system whose only service, `orders`, has these options and no operations. */
export function shopWith(options: DatabaseOptions): System {
  return system('shop', { services: [ordersWith(options)] })
}

/** Reads a folder as a service does. */
export async function readFolder(migrations: URL): Promise<readonly Migration[]> {
  return readMigrations(ordersWith({ migrations }))
}

/** Simulates the system once per seed, and returns the rows of a query on `orders` for each. */
export async function queryInSimulation(
  shop: System,
  text: string,
  seeds: readonly number[] = [1],
): Promise<unknown[]> {
  const results: unknown[] = []
  const strings = Object.assign([text], { raw: [text] })
  const { violations } = await simulate(shop, {
    seeds,
    workload: () => undefined,
    allow: { emptyWorkload: true },
    finally: { 'the query runs': async (run) => results.push(await run.sql('orders')(strings)) },
  })
  if (violations.length > 0) throw new Error(JSON.stringify(violations))
  return results
}
