/**
 * Connects Holdfast to Node.js: the real clocks, the network and the configured databases.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Config } from '../host/index.ts'
import { type Outbox, outboxOf } from '../execution/index.ts'
import { HoldfastError } from '../errors/index.ts'
import type { Contract, Service, System } from '../model/index.ts'
import type { ConnectionPool } from '../db/index.ts'
import {
  type Network,
  nodeClock,
  nodeRandom,
  createNodeTimerWheel,
  type World,
} from '../world/index.ts'
import { applicationTracer } from './telemetry/joining-tracer.ts'
import { connectPglite } from './pglite/pglite.ts'
import { connectPostgres, ensureDatabase, databaseExists, withDatabase } from './postgres/pool.ts'

/** Creates a `World` from the Node.js clock, timers and random source, and the given network. */
export function nodeWorld(network: Network): World {
  return { clock: nodeClock, timers: createNodeTimerWheel(), random: nodeRandom, network }
}

/**
 * Opens the database of a service. In order of preference, this is the URL configured for the
 * service, a per-service database on the shared server, or an embedded database in the data
 * directory. A missing database is created unless `createIfMissing` is false.
 *
 * @throws HF_DB_UNREACHABLE, HF_DB_IN_USE (effect none); HF_CONFIG_INVALID if the database is
 *   missing and `createIfMissing` is false.
 */
export async function connectService(
  config: Config,
  service: Service,
  { createIfMissing = true }: { readonly createIfMissing?: boolean } = {},
): Promise<ConnectionPool> {
  const { databaseUrls, databaseUrl, poolSize, directory } = config
  const serviceUrl = databaseUrls.get(service.name)
  if (serviceUrl !== undefined) return connectPostgres({ url: serviceUrl, poolSize })
  if (databaseUrl === undefined) {
    const files = join(directory, 'db', service.name)
    if (!createIfMissing && !existsSync(files)) throw missingDatabaseError(service, files)
    return connectPglite({ directory: files })
  }
  const base = decodeURIComponent(new URL(databaseUrl).pathname.slice(1)) || 'holdfast'
  const name = `${base}_${service.name.toLowerCase()}`
  const url = createIfMissing
    ? await ensureDatabase(databaseUrl, name)
    : withDatabase(databaseUrl, name)
  if (!createIfMissing && !(await databaseExists(url)))
    throw missingDatabaseError(service, `the database '${name}'`)
  return connectPostgres({ url, poolSize })
}

/**
 * Returns the error for a service database that does not exist, which usually means that the
 * configuration is wrong.
 */
export function missingDatabaseError({ name }: Service, where: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the service '${name}' has never run with ${where}`,
    fix: 'Use the same environment as the running services. HOLDFAST_DIR, DATABASE_URL and DATABASE_URL_<SERVICE> specify where their databases are.',
  })
}

/**
 * Returns the outbox of the service that implements `contract`, for use in caller-managed
 * transactions. Emitted events commit or roll back with the transaction, and the service's host
 * delivers them. Create one outbox per database, because it tracks the backlog and throws
 * HF_OUTBOX_FULL at the limit that the event declares.
 *
 * @throws HF_DECLARATION_INVALID if the service is not in the system.
 * @example
 * const events = outbox(orders, shop)
 * await events.placed(fromPg(client), order)
 */
export function outbox<C extends Contract>(contract: C, system: System): Outbox<C> {
  const tracer = applicationTracer(contract['~contract'].name)
  return outboxOf(contract, { system, tracer, world: { clock: nodeClock, random: nodeRandom } })
}
