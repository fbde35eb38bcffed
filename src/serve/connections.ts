/**
 * Connects Holdfast to Node.js: the real clocks, the network and the configured databases.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type Config, toEnvName } from '../services/config/config.ts'
import { HoldfastError } from '../core/base/errors/error.ts'
import { schemaNameOf } from '../core/model/executor.ts'
import type { Service } from '../services/model/service.ts'
import type { System } from '../services/model/system.ts'
import type { ConnectionPool } from '../core/db/connection.ts'
import { connectPglite } from '../core/db/pglite/pglite.ts'
import { passwordFromFile } from '../core/db/postgres/credentials.ts'
import { databaseExists, ensureDatabase } from '../core/db/postgres/ensure-database.ts'
import { connectPostgres, type PostgresOptions } from '../core/db/postgres/pool.ts'
import { PG_VARIABLES_FIX } from '../core/client/application-pool.ts'
import { fitPoolSize } from '../core/db/postgres/pool-size.ts'
import { addressOf, describeDatabase, parseUrl, withDatabase } from '../core/db/postgres/url.ts'
import { WORKER } from '../core/model/worker-name.ts'

/**
 * `holdfast dev` sets this variable in its own process. Any other process without a URL has a wrong configuration, and
 * would confirm work that it stores only in a local folder.
 */
export const EMBEDDED_VARIABLE = 'HOLDFAST_DEV_EMBEDDED'

/**
 * Opens the database of a service. In order of preference, this is the URL configured for the
 * service, its schema in the shared database, or under `holdfast dev` an embedded database in the data directory. An
 * embedded database, or that of a shard without a URL, is created unless `createIfMissing` is false.
 *
 * @throws HF_DB_UNREACHABLE, HF_DB_IN_USE (effect none); HF_CONFIG_INVALID if the service has no database, or if
 *   it is missing and `createIfMissing` is false.
 */
export async function connectService(
  config: Config,
  service: Service,
  options: ConnectOptions = {},
): Promise<ConnectionPool> {
  const { createIfMissing = true, shard, poolSize = config.poolSize, onListenError } = options
  const postgres = postgresOptionsOf(config, service, shard)
  const { name, url } = locate(config, service, shard)
  if (postgres === undefined) {
    const files = join(config.directory, 'db', name)
    if (!createIfMissing && !existsSync(files)) throw missingDatabaseError(service, files, shard)
    const isLeftByDev =
      options.isCommand === true && process.env['NODE_ENV'] !== 'production' && existsSync(files)
    if (process.env[EMBEDDED_VARIABLE] !== 'true' && !isLeftByDev) throw missingUrlError(service)
    return connectPglite({ directory: files })
  }
  const { databaseUrl } = config
  if (databaseUrl !== undefined && url === undefined) {
    const database = databaseNameOf(databaseUrl, name)
    if (createIfMissing) await ensureDatabase(databaseUrl, database, postgres)
    else if (!(await databaseExists(databaseUrl, database, postgres)))
      throw missingDatabaseError(service, describeDatabase(databaseUrl, database), shard)
  }
  const listenUrl = listenUrlOf(config, service, shard)
  const listen = listenUrl && onListenError ? { url: listenUrl, onError: onListenError } : undefined
  return connectPostgres({ ...postgres, poolSize, listen })
}

/** Returns the direct URL of a database. A service that overrides `DATABASE_URL` does not use the shared one. */
export function listenUrlOf(
  config: Config,
  { name }: Service,
  shard: string | undefined,
): string | undefined {
  const { listenUrl, listenUrls, databaseUrl, databaseUrls } = config
  const shards = config.shards.get(name) ?? []
  const found = shards.find((each) => each.name === shard) ?? shards[0]
  if (found !== shards[0]) return found?.listenUrl
  const isShared = databaseUrl === undefined || !databaseUrls.has(name)
  return found?.listenUrl ?? listenUrls.get(name) ?? (isShared ? listenUrl : undefined)
}

interface ConnectOptions extends Pick<PostgresOptions, 'poolSize'> {
  readonly createIfMissing?: boolean
  /** True for a command of the CLI. Outside production, it may open an embedded database that exists. */
  readonly isCommand?: boolean
  /** Receives the problems of `DATABASE_LISTEN_URL`, which is used only with this option. */
  readonly onListenError?: (error: HoldfastError) => void
  /** The shard of a sharded service. @defaultValue the first */
  readonly shard?: string | undefined
}

/** Returns how to connect to a service's database, or `undefined` if it is embedded. */
export function postgresOptionsOf(
  config: Config,
  service: Service,
  shard?: string,
): PostgresOptions | undefined {
  const { databaseUrl, databaseUrls, poolSize } = config
  const { name, passwordFile, ...location } = locate(config, service, shard)
  const url =
    location.url ?? (databaseUrl && withDatabase(databaseUrl, databaseNameOf(databaseUrl, name)))
  if (url === undefined) return undefined
  const fallback = passwordFile === undefined ? undefined : passwordFromFile(passwordFile)
  // All shards of a service need the same schema.
  const schema = schemaNameOf(service)
  const isAsGiven =
    databaseUrl === undefined || databaseUrls.has(service.name) || schema === 'public'
  return {
    url,
    poolSize,
    schemaName: isAsGiven ? undefined : schema,
    driver: config.driver,
    credentials: async () =>
      (await config.databaseCredentials?.(service.name, shard)) ?? fallback?.(),
  }
}

/** Returns the size of a service's pool. By default, it shares the server's limit with the others that have its URL. */
export async function fitPoolSizeOf(
  config: Config,
  system: System,
  service: Service,
  postgres: PostgresOptions,
): Promise<number> {
  const urlOf = (each: Service): string | undefined => locate(config, each, undefined).url
  const sharing = system.services.filter(
    (each) => config.services.includes(each.name) && urlOf(each) === urlOf(service),
  )
  const taken = sharing.reduce((sum, each) => sum + connectionsPerInstance(each, 0), 0)
  return config.poolSize ?? fitPoolSize(postgres, sharing.length, taken)
}

/** Returns how to connect to each read replica of a service, by a name that has no credentials. */
export function replicaOptionsOf(
  config: Config,
  service: Service,
): ReadonlyMap<string, PostgresOptions> {
  const { databaseUrl, databaseUrls, replicaUrls, sharedReplicaUrls } = config
  const primary = postgresOptionsOf(config, service)
  if (primary === undefined) return new Map()
  const shared =
    databaseUrl === undefined || databaseUrls.has(service.name) ? [] : sharedReplicaUrls
  const options = new Map<string, PostgresOptions>()
  for (const [index, url] of (replicaUrls.get(service.name) ?? shared).entries()) {
    const address = addressOf(url)
    const isDistinct = address !== undefined && !options.has(address)
    options.set(isDistinct ? address : `replica-${index + 1}`, { ...primary, url })
  }
  return options
}

/** Creates the pools of a service's read replicas. They connect on first use. */
export function connectReplicas(
  config: Config,
  service: Service,
): ReadonlyMap<string, ConnectionPool> {
  const options = replicaOptionsOf(config, service)
  return new Map(Array.from(options, ([name, each]) => [name, connectPostgres(each)]))
}

/**
 * Returns the URL with which other shards' servers connect to a shard. It defaults to the service's
 * own URL, unless that lacks its password.
 */
export function replicationUrlOf(
  config: Config,
  service: Service,
  shard: string,
): string | undefined {
  const given = config.shards.get(service.name)?.find(({ name }) => name === shard)?.replicationUrl
  if (given !== undefined || locate(config, service, shard).passwordFile !== undefined) return given
  return postgresOptionsOf(config, service, shard)?.url
}

/** Where a database is. `name` is used for an embedded one, and for a shard without a URL. */
interface Location {
  readonly name: string
  readonly url: string | undefined
  readonly passwordFile: string | undefined
}

/** The first shard is the service's own database, so that sharding a service keeps its data. */
function locate(config: Config, { name }: Service, shard: string | undefined): Location {
  const shards = config.shards.get(name) ?? []
  const found = shards.find((each) => each.name === shard) ?? shards[0]
  const passwordFile = found?.passwordFile ?? config.databasePasswordFiles.get(name)
  return found === undefined || found === shards[0]
    ? { name, url: config.databaseUrls.get(name) ?? config.databaseUrl, passwordFile }
    : { name: `${name}__${found.name}`, url: found.url, passwordFile }
}

function databaseNameOf(serverUrl: string, name: string): string {
  return `${parseUrl(serverUrl).database || 'holdfast'}_${name.toLowerCase()}`
}

function missingUrlError({ name }: Service): HoldfastError {
  const isWorker = name === WORKER
  const variables = isWorker ? 'DATABASE_URL' : `DATABASE_URL or DATABASE_URL_${toEnvName(name)}`
  const tool = isWorker ? 'holdfast db run main.ts' : 'holdfast dev main.ts'
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `${isWorker ? 'the worker' : `the service '${name}'`} has no database`,
    fix:
      `Set ${variables}. For an embedded database, start the program with \`${tool}\`, ` +
      `or use the test kit. ${PG_VARIABLES_FIX}`,
  })
}

/**
 * Returns the error for a service database that does not exist, which usually means that the
 * configuration is wrong. For a shard, it can also mean that the shard is new.
 */
export function missingDatabaseError(
  { name }: Service,
  where: string,
  shard?: string,
): HoldfastError {
  if (name === WORKER)
    return new HoldfastError('HF_CONFIG_INVALID', {
      detail: `Holdfast has never run with ${where}`,
      fix: 'Check DATABASE_URL. If it is right, start the worker once, or run `holdfast migrate`.',
    })
  const advice = shard
    ? `If the shard '${shard}' is new, deploy the service with it, or run \`holdfast migrate\`. Otherwise use`
    : 'Use'
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the service '${name}' has never run with ${where}`,
    fix:
      `${advice} the same environment as the running services. ` +
      'HOLDFAST_DIR, DATABASE_URL and DATABASE_URL_<SERVICE> specify where their databases are.',
  })
}

/**
 * The most connections that one instance opens: its pool, one for notifications, one for the leases of queued
 * work, one for those of leaders and one for the quorum or for Citus. Instances can have any role, so all count alike.
 */
export function connectionsPerInstance(service: Service, poolSize: number): number {
  const { jobs, subscriptions, leaders, db } = service
  const others = [
    true,
    jobs.length + subscriptions.length > 0,
    leaders.length > 0,
    db.durability === 'quorum' || db['~distribution'] !== undefined,
  ]
  return poolSize + others.filter(Boolean).length
}
