/**
 * The real world on Node: its clocks, its network, and the databases that a configuration names.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Config } from '../host/index.ts'
import { type Outbox, outboxOf } from '../execution/index.ts'
import { HoldfastError } from '../errors/index.ts'
import type { Contract, Service, System } from '../model/index.ts'
import type { Connections } from '../db/index.ts'
import { type Network, nodeClock, nodeRandom, nodeWheel, type World } from '../world/index.ts'
import { connectPglite } from './pglite/pglite.ts'
import { connectPostgres, ensureDatabase, exists, withDatabase } from './postgres/pool.ts'

/** Node's world with the given network. */
export function nodeWorld(network: Network): World {
  return { clock: nodeClock, timers: nodeWheel(), random: nodeRandom, network }
}

/**
 * Opens the database of a service: the one that was named for it, its own on the named server, or an
 * embedded one in the directory. One that is missing is created, unless `creates` is false.
 *
 * @throws HF_DB_UNREACHABLE, HF_DB_IN_USE (effect none); HF_CONFIG_INVALID if it is missing and must not be created.
 */
export async function connectService(
  config: Config,
  service: Service,
  { creates = true }: { readonly creates?: boolean } = {},
): Promise<Connections> {
  const { databaseUrls, databaseUrl, sessionsMax, directory } = config
  const own = databaseUrls.get(service.name)
  if (own !== undefined) return connectPostgres({ url: own, sessionsMax })
  if (databaseUrl === undefined) {
    const files = join(directory, 'db', service.name)
    if (!creates && !existsSync(files)) throw missing(service, files)
    return connectPglite({ directory: files })
  }
  const base = decodeURIComponent(new URL(databaseUrl).pathname.slice(1)) || 'holdfast'
  const name = `${base}_${service.name.toLowerCase()}`
  const url = creates ? await ensureDatabase(databaseUrl, name) : withDatabase(databaseUrl, name)
  if (!creates && !(await exists(url))) throw missing(service, `the database '${name}'`)
  return connectPostgres({ url, sessionsMax })
}

/** Whoever looks into a database where there is none has come to the wrong place. */
export function missing({ name }: Service, where: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the service '${name}' has never run with ${where}`,
    fix: 'Run this where its services run: HOLDFAST_DIR, DATABASE_URL and DATABASE_URL_<SERVICE> say where their databases are.',
  })
}

/**
 * The outbox of the service that keeps `contract`, for transactions that you open yourself: what is
 * emitted commits or vanishes with them, and the service's host carries it. Make it once for each database:
 * it remembers how much waits there, and throws HF_OUTBOX_FULL at the bound that the event declares.
 *
 * @throws HF_DECLARATION_INVALID if the service is not in the system.
 * @example
 * const events = outbox(orders, shop)
 * await events.placed(fromPg(client), order)
 */
export function outbox<C extends Contract>(contract: C, system: System): Outbox<C> {
  return outboxOf(contract, { system, world: { clock: nodeClock, random: nodeRandom } })
}
