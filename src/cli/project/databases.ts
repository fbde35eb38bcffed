/**
 * Opens the database of each local service in turn, for commands that inspect or migrate them.
 * Other services are skipped, because their databases may not be configured.
 */
import { connectService, missingDatabaseError } from '../../serve/connections.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import type { Config } from '../../services/config/config.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import { claimSchema, verifySearchPath } from '../../core/db/schema-owner.ts'
import type { ConnectionPool } from '../../core/db/connection.ts'
import type { Database } from '../../core/db/database.ts'
import { explainStandbyWait } from '../../core/db/standby-hint.ts'
import { openDurableDatabase } from '../../extensions/quorum/quorum-database.ts'
import { verifyFrameworkVersion } from '../../core/schema/framework-migrations.ts'
import type { ShardDatabase } from '../../extensions/sharding/routing/membership.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../core/base/world/node.ts'
import { featureTablesOf } from './features.ts'
import { projectConfig } from './load-system.ts'
import { WORKER } from '../../core/model/worker-name.ts'
import { openApplicationDatabase } from '../../core/client/open-database.ts'

interface OpenOptions {
  readonly creates?: boolean
  readonly dryRun?: boolean
  /** If true, `work` also runs while the database is unreachable. */
  readonly mayBeDown?: boolean
  /** If true, tables that this version of Holdfast would have to migrate, or cannot use, are refused. */
  readonly checksVersion?: boolean
}

/**
 * Runs `work` with the database of each service in `HOLDFAST_SERVICES`, one at a time, and closes
 * each database afterward. A sharded service has one per shard.
 * `only` limits it to one of those services. With `dryRun`, no service becomes the owner of a schema.
 *
 * @throws HF_DB_IN_USE (effect none) if an embedded database is open in another process.
 * @throws HF_CONFIG_INVALID if a service has never run, unless `creates` allows its database to be
 *   created.
 */
export async function withEachDatabase<T>(
  system: System,
  work: (service: Service, database: Database, shard: string | undefined) => Promise<T>,
  options: OpenOptions & { readonly only?: Service } = {},
): Promise<T[]> {
  const config: Config = projectConfig(system)
  const results: T[] = []
  for (const service of localServices(system)) {
    if (options.only !== undefined && service !== options.only) continue
    const shards = config.shards.get(service.name)?.map(({ name }) => name) ?? [undefined]
    for (const shard of shards) {
      const run = (database: Database): Promise<T> => work(service, database, shard)
      results.push(await withDatabase(config, service, { ...options, shard }, run))
    }
  }
  return results
}

/** Returns the services in `HOLDFAST_SERVICES`. */
export function localServices(system: System): readonly Service[] {
  const { services } = projectConfig(system)
  return system.services.filter(({ name }) => services.includes(name))
}

/**
 * Runs `work` with all shards of a service open, beginning with the first. An unsharded service has
 * one, whose name is empty. With `mayBeDown`, any of several shards can be unreachable.
 *
 * @throws the errors of `withEachDatabase`.
 */
export async function withShardDatabases<T>(
  system: System,
  service: Service,
  work: (shards: readonly ShardDatabase[]) => Promise<T>,
  {
    mayBeDown = false,
    checksVersion = false,
  }: Pick<OpenOptions, 'mayBeDown' | 'checksVersion'> = {},
): Promise<T> {
  const config: Config = projectConfig(system)
  const names = config.shards.get(service.name)?.map(({ name }) => name) ?? ['']
  const openRest = async (opened: readonly ShardDatabase[]): Promise<T> => {
    const name = names[opened.length]
    if (name === undefined) return work(opened)
    const options = { shard: name, mayBeDown: mayBeDown && names.length > 1, checksVersion }
    return withDatabase(config, service, options, (database) =>
      openRest([...opened, { name, database }]),
    )
  }
  return openRest([])
}

async function withDatabase<T>(
  config: Config,
  service: Service,
  {
    creates = false,
    dryRun = false,
    mayBeDown = false,
    checksVersion = false,
    shard,
  }: OpenOptions & { readonly shard: string | undefined },
  work: (database: Database) => Promise<T>,
): Promise<T> {
  const connections = await connect(config, service, {
    createIfMissing: creates,
    shard,
    isCommand: true,
  })
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const database =
    service.name === WORKER
      ? await openApplicationDatabase(connections, world)
      : openDurableDatabase(connections, world, service.db)
  const verify = async (): Promise<void> => {
    await verifySearchPath(database, service.name)
    if (!creates && !(await hasHoldfastSchema(database)))
      throw missingDatabaseError(
        service,
        shard ? `the database of shard '${shard}'` : 'this database',
        shard,
      )
    if (checksVersion) await verifyFrameworkVersion(database, featureTablesOf(service, config))
    await claimSchema(database, service.name, { dryRun, jobs: creates ? service.jobs : [] })
  }
  try {
    await verify().catch((error: unknown) => {
      const isDown =
        isHoldfastError(error, 'HF_DB_UNREACHABLE') || isHoldfastError(error, 'HF_DB_TIMEOUT')
      if (!(mayBeDown && isDown)) throw error
    })
    return await work(database)
  } catch (error) {
    throw await explainStandbyWait(database, error)
  } finally {
    await database.close()
  }
}

/**
 * Returns the options for `withEachDatabase` that the value of `--service` stands for.
 *
 * @throws HF_USAGE if the service is unknown or not in `HOLDFAST_SERVICES`.
 */
export function selectService(system: System, name: string | undefined): { only?: Service } {
  if (name === undefined) return {}
  const { services } = projectConfig(system)
  const only = system.services.find((each) => each.name === name && services.includes(name))
  if (only !== undefined) return { only }
  throw new HoldfastError('HF_USAGE', {
    detail: `--service must be one of: ${services.join(', ')}`,
  })
}

async function hasHoldfastSchema(database: Database): Promise<boolean> {
  const { rows } = await database.query(`select where to_regclass('hf.outbox') is not null`)
  return rows.length > 0
}

/**
 * Connects to a service's database. Only one process can open an embedded database, and that is
 * often `holdfast dev`.
 */
async function connect(
  config: Config,
  service: Service,
  options: Parameters<typeof connectService>[2],
): Promise<ConnectionPool> {
  try {
    return await connectService(config, service, options)
  } catch (error) {
    if (!isHoldfastError(error, 'HF_DB_IN_USE')) throw error
    throw new HoldfastError('HF_DB_IN_USE', {
      detail: `${service.name}: ${error.detail}`,
      fix: 'If `holdfast dev` is running, stop it with Ctrl-C, run this command, and start it again. No accepted work is lost. To run both at once, set DATABASE_URL to a PostgreSQL server.',
      cause: error,
    })
  }
}
