/**
 * Connects Holdfast to Node.js: the real clocks, the network and the configured databases.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Config } from '../host/index.ts'
import { type Outbox, outboxOf } from '../execution/index.ts'
import { HoldfastError } from '../base/errors/index.ts'
import type { Contract, Service, System } from '../model/index.ts'
import type { ConnectionPool } from '../db/index.ts'
import {
  type Network,
  nodeClock,
  nodeRandom,
  createNodeTimerWheel,
  type World,
} from '../base/world/index.ts'
import { applicationTracer } from './telemetry/joining-tracer.ts'
import { connectPglite } from './pglite/pglite.ts'
import { type CredentialsProvider, passwordFromFile } from './postgres/credentials.ts'
import { databaseExists, ensureDatabase } from './postgres/ensure-database.ts'
import { connectPostgres, type PostgresOptions } from './postgres/pool.ts'
import { addressOf, describeDatabase, parseUrl, withDatabase } from './postgres/url.ts'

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
  { createIfMissing = true, credentials, shard }: ConnectOptions = {},
): Promise<ConnectionPool> {
  const postgres = postgresOptionsOf(config, service, credentials, shard)
  const location = locate(config, service, shard)
  if (postgres === undefined) {
    const files = join(config.directory, 'db', location.name)
    if (!createIfMissing && !existsSync(files)) throw missingDatabaseError(service, files, shard)
    return connectPglite({ directory: files })
  }
  const { databaseUrl } = config
  if (databaseUrl !== undefined && location.url === undefined) {
    const name = databaseNameOf(databaseUrl, location)
    if (createIfMissing) await ensureDatabase(databaseUrl, name, postgres)
    else if (!(await databaseExists(databaseUrl, name, postgres)))
      throw missingDatabaseError(service, describeDatabase(databaseUrl, name), shard)
  }
  return connectPostgres(postgres)
}

interface ConnectOptions {
  readonly createIfMissing?: boolean
  /** The shard of a sharded service. @defaultValue the first */
  readonly shard?: string | undefined
  /** Takes precedence over a password file. */
  readonly credentials?: CredentialsProvider | undefined
}

/** Returns how to connect to a service's database, or `undefined` if it is embedded. */
export function postgresOptionsOf(
  config: Config,
  service: Service,
  provider?: CredentialsProvider,
  shard?: string,
): PostgresOptions | undefined {
  const { databaseUrl, poolSize } = config
  const location = locate(config, service, shard)
  const url =
    location.url ??
    (databaseUrl && withDatabase(databaseUrl, databaseNameOf(databaseUrl, location)))
  if (url === undefined) return undefined
  const file = location.passwordFile
  const fallback = file === undefined ? undefined : passwordFromFile(file)
  return { url, poolSize, credentials: async () => (await provider?.()) ?? fallback?.() }
}

/** Returns how to connect to each read replica of a service, by a name that has no credentials. */
export function replicaOptionsOf(
  config: Config,
  service: Service,
  provider?: CredentialsProvider,
): ReadonlyMap<string, PostgresOptions> {
  const { databaseUrl, databaseUrls, replicaUrls, sharedReplicaUrls } = config
  const primary = postgresOptionsOf(config, service, provider)
  if (primary === undefined) return new Map()
  const shared =
    databaseUrl === undefined || databaseUrls.has(service.name)
      ? []
      : sharedReplicaUrls.map((url) =>
          withDatabase(url, databaseNameOf(url, locate(config, service, undefined))),
        )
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
  provider?: CredentialsProvider,
): ReadonlyMap<string, ConnectionPool> {
  const options = replicaOptionsOf(config, service, provider)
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
  return postgresOptionsOf(config, service, undefined, shard)?.url
}

/** Where a database is. `name` is used for an embedded one, and for one on the shared server. */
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
    ? { name, url: config.databaseUrls.get(name), passwordFile }
    : { name: `${name}__${found.name}`, url: found.url, passwordFile }
}

function databaseNameOf(serverUrl: string, { name }: Location): string {
  return `${parseUrl(serverUrl).database || 'holdfast'}_${name.toLowerCase()}`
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
  const advice = shard
    ? `If the shard '${shard}' is new, deploy the service with it, or run \`holdfast migrate\`. Otherwise use`
    : 'Use'
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the service '${name}' has never run with ${where}`,
    fix: `${advice} the same environment as the running services. HOLDFAST_DIR, DATABASE_URL and DATABASE_URL_<SERVICE> specify where their databases are.`,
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
 * await events.placed(fromPg(pgClient), order)
 */
export function outbox<C extends Contract>(contract: C, system: System): Outbox<C> {
  const tracer = applicationTracer(contract['~contract'].name)
  return outboxOf(contract, { system, tracer, world: { clock: nodeClock, random: nodeRandom } })
}
