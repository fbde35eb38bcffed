/**
 * Reads the configuration from environment variables, and reports all invalid ones in a single
 * error.
 *
 * The variables are documented in `docs/reference/configuration.md`.
 *
 * Invariants:
 *   config-errors-omit-passwords: An error message never includes the value of a variable that may contain a password.
 */
import type { AccessMode, PublicOptions } from '../context/service-context.ts'
import type { Credentials } from '../../calls/client/types.ts'
import type { Role } from '../context/role.ts'
import {
  describeEtcdProblem,
  type EtcdOptions,
} from '../../extensions/leaders/declarations/settings.ts'
import { DEADLINE_MS_DEFAULT, DEADLINE_MS_MAX } from '../../core/model/limits.ts'
import { hasOutsideCallers, type System } from '../model/system.ts'
import { isForeign, isThirdParty } from '../model/foreign-service.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { isLoopback, parseAddressRange } from '../../core/http/client-address.ts'
import { type AdminConfig, readAdminConfig } from '../../core/worker/admin/admin-config.ts'
import { readCredentials } from './credentials-config.ts'
import { type EndpointConfig, parseEndpointConfig } from '../../calls/discovery/endpoint-config.ts'
import {
  readReplicaConfig,
  type ReplicaConfig,
} from '../../extensions/replicas/declarations/settings.ts'
import { readRole } from './role-config.ts'
import {
  KAFKA_REPLICAS,
  type KafkaConfig,
  readKafkaUrls,
} from '../../extensions/kafka/declarations/settings.ts'
import {
  readShardConfig,
  type ShardConfig,
} from '../../extensions/sharding/declarations/settings.ts'
import { readSecurityConfig, type SecurityConfig } from './security-config.ts'
import { type DatabaseAddress, readDatabaseUrl } from '../../core/client/application-pool.ts'
import {
  readInteger,
  readMilliseconds,
  readPoolSize,
  readShutdownGraceMs,
} from '../../core/worker/worker-config.ts'
import { assertKnownVariables } from '../../core/runtime/known-variables.ts'
import { isDevelopmentOrTest } from './node-env.ts'

/** A validated configuration. */
export interface Config extends ReplicaConfig {
  /** The direct URL of the database in `databaseUrl`, for LISTEN. */
  readonly listenUrl: string | undefined
  /** The same for individual services, by service name. */
  readonly listenUrls: ReadonlyMap<string, string>
  /** The bind address of the public port. */
  readonly host: string
  /** The bind address of the services' internal ports. */
  readonly internalHost: string
  /** How the internal ports are protected. */
  readonly security: SecurityConfig
  /** A port on `internalHost` that serves only health checks, if any. */
  readonly healthPort: number | undefined
  readonly public: Required<PublicOptions>
  /** The public port. With 0, the operating system chooses all ports. */
  readonly port: number
  /** False if only the services in this process call each other, which then needs no port. */
  readonly opensInternalPorts: boolean
  /** The internal port of each service in this process, by service name. */
  readonly servicePorts: ReadonlyMap<string, number>
  /** How long requests are still served after readiness starts to fail, in ms. */
  readonly shutdownDelayMs: number
  /** How long running jobs may continue after readiness starts to fail, in ms. */
  readonly shutdownGraceMs: number
  readonly directory: string
  /** If it is not set, the pools fit the server's limit. */
  readonly poolSize: number | undefined
  /** The database for all services, or `undefined` to use embedded databases. */
  readonly databaseUrl: string | undefined
  /** The database URLs of individual services, by service name. */
  readonly databaseUrls: ReadonlyMap<string, string>
  /** The files that hold the services' database passwords, by service name. */
  readonly databasePasswordFiles: ReadonlyMap<string, string>
  /** The option of `serve` with this name. No variable sets it. */
  readonly databaseCredentials?: CredentialsCallback | undefined
  /** The settings of the `pg.Pool` that a worker's file exports, with which a command connects. */
  readonly driver?: DatabaseAddress['driver'] | undefined
  /** The shards of the sharded services, by service name. */
  readonly shards: ReadonlyMap<string, readonly ShardConfig[]>
  /** The endpoints that were set with `HOLDFAST_URL_<NAME>`, by service name. */
  readonly endpoints: ReadonlyMap<string, EndpointConfig>
  /** The credentials of each external service, by service name. */
  readonly credentials: Credentials
  /** The services that run in this process. */
  readonly services: readonly string[]
  /** The part of their work that this process does. */
  readonly role: Role
  /** Present if Kafka is the broker. */
  readonly kafka: KafkaConfig | undefined
  /** The Redis URL, if Redis is the broker. */
  readonly redisUrl: string | undefined
  /** `HOLDFAST_BROKER_ACCEPT_DATA_LOSS`: allows a Redis server that can lose acknowledged events. */
  readonly acceptsBrokerDataLoss: boolean
  /** The Redis URLs of individual services, with their credentials, by service name. */
  readonly redisUrlsByService: ReadonlyMap<string, string>
  readonly access: AccessMode
  /** The admin port, if one is configured. */
  readonly admin: AdminConfig | undefined
  /** The etcd cluster, if it grants the leases of leaders. */
  readonly etcd: EtcdOptions | undefined
}

type Login = { readonly user?: string | undefined; readonly password: string } | undefined
type CredentialsCallback = (service: string, shard?: string) => Login | Promise<Login>

/** Each of these says that other processes call this one. */
const INTERNAL_PORT_VARIABLE = /^HOLDFAST_(?:SERVICES$|INTERNAL_|TLS_|MESH_|ALLOW_PLAINTEXT$)/

type Environment = Readonly<Record<string, string | undefined>>

/**
 * Reads and validates the configuration of a system.
 *
 * @throws HF_CONFIG_INVALID (effect none) with a list of every invalid variable.
 */
export function readConfig(environment: Environment, system: System): Config {
  const problems: string[] = []
  const names = [...system.services, ...system.external].map((each) => each.name)
  const services = readServices(environment, system, problems)
  const local = system.services.filter(({ name }) => services.includes(name))
  const portLimits = { fallback: 4_000, min: 0, max: 65_535 - names.length }
  const port = readInteger(environment, 'PORT', portLimits, problems)
  const config: Config = {
    host:
      environment['HOST'] || (environment['NODE_ENV'] === 'production' ? '0.0.0.0' : '127.0.0.1'),
    internalHost: readInternalHost(environment, problems),
    ...readInternalPorts(environment, system, services, problems),
    public: {
      trustedProxies: readTrustedProxies(environment, problems),
      timeoutMs: readMilliseconds(
        environment,
        'HOLDFAST_PUBLIC_TIMEOUT_MS',
        { fallback: DEADLINE_MS_DEFAULT, min: 1, max: DEADLINE_MS_MAX },
        problems,
      ),
    },
    port,
    opensInternalPorts: isCalledFromOutside(environment, system),
    servicePorts: readServicePorts(environment, system, { services, port }, problems),
    shutdownGraceMs: readShutdownGraceMs(environment, problems),
    shutdownDelayMs: readShutdownDelay(environment, problems),
    directory: environment['HOLDFAST_DIR'] || '.holdfast',
    poolSize: readPoolSize(environment, problems),
    ...readDatabaseUrls(environment, names, problems),
    ...readReplicaConfig(environment, system.services, toEnvName, problems),
    databasePasswordFiles: readByName(names, (name) => readPasswordFile(environment, name)),
    shards: readShards(environment, system, problems),
    endpoints: readByName(names, (name) => readEndpointConfig(environment, system, name, problems)),
    credentials: readByName(
      system.external.map((each) => each.name),
      (name) => {
        const credentials = readCredentials(environment, toEnvName(name), problems)
        if (credentials !== undefined && !isThirdParty(system, name))
          problems.push(`remove the credentials of '${name}': a foreign service uses mutual TLS`)
        return credentials
      },
    ),
    services,
    role: readRole(environment['HOLDFAST_ROLE'] || 'all', local, problems),
    acceptsBrokerDataLoss: readDataLossConsent(environment, problems),
    kafka: readKafka(environment, system, problems),
    redisUrl: readRedisUrl(environment, problems),
    redisUrlsByService: readServiceRedisUrls(environment, system, problems),
    access: readAccessMode(environment, problems),
    admin: readAdminConfig(environment, problems),
    etcd: readEtcd(environment, problems),
  }
  if (problems.length > 0)
    throw new HoldfastError('HF_CONFIG_INVALID', { detail: problems.join('; '), data: problems })
  assertKnownVariables(environment)
  return config
}

/**
 * Converts a service name to its form in an environment variable: `cartItems` becomes `CART_ITEMS`.
 */
export function toEnvName(name: string): string {
  return name.replaceAll(/(?<=[a-z0-9])(?=[A-Z])/g, '_').toUpperCase()
}

function readByName<T>(
  names: readonly string[],
  read: (name: string) => T | undefined,
): ReadonlyMap<string, T> {
  return new Map(
    names.flatMap((name) => {
      const value = read(name)
      return value === undefined ? [] : [[name, value] as const]
    }),
  )
}

/** Never derived from `HOST`: exposing the public port must not expose the internal ones. */
function readInternalHost(environment: Environment, problems: string[]): string {
  const text = environment['HOLDFAST_INTERNAL_HOST'] || '127.0.0.1'
  // A URL requires brackets around an IPv6 address.
  const host = text.includes(':') && !text.startsWith('[') ? `[${text}]` : text
  const url = URL.parse(`http://${host}`)
  if (url?.href !== `http://${url?.hostname}/`)
    problems.push(
      `HOLDFAST_INTERNAL_HOST must be a host name or an address without a port, not '${text}'`,
    )
  return text
}

function readInternalPorts(
  environment: Environment,
  system: System,
  services: readonly string[],
  problems: string[],
): Pick<Config, 'security' | 'healthPort'> {
  const identities = Object.fromEntries(
    readByName(
      [...system.services, ...system.external.filter(isForeign), ...system.clients].map(
        ({ name }) => name,
      ),
      (name) => environment[`HOLDFAST_IDENTITY_${toEnvName(name)}`] || undefined,
    ),
  )
  const limits = { fallback: 0, min: 1, max: 65_535 }
  return {
    security: readSecurityConfig(environment, { services, identities }, problems),
    healthPort: readInteger(environment, 'HOLDFAST_HEALTH_PORT', limits, problems) || undefined,
  }
}

/** The default ports follow `PORT` in the order of the names, so reordering a system keeps them. */
function readServicePorts(
  environment: Environment,
  system: System,
  { services, port }: Pick<Config, 'services' | 'port'>,
  problems: string[],
): ReadonlyMap<string, number> {
  const prefix = 'HOLDFAST_INTERNAL_PORT_'
  const known = system.services.map(({ name }) => prefix + toEnvName(name))
  for (const name of Object.keys(environment)) {
    if (name.startsWith(prefix) && !known.includes(name))
      problems.push(`${name} names no service. Valid variables: ${known.join(', ')}`)
  }
  const ports = new Map<string, number>()
  for (const [index, name] of services.toSorted().entries()) {
    const variable = prefix + toEnvName(name)
    const limits = { fallback: port === 0 ? 0 : port + 1 + index, min: 1, max: 65_535 }
    const own = readInteger(environment, variable, limits, problems)
    const [other] = [...ports].find(([, each]) => each === own && own !== 0) ?? []
    if (other !== undefined)
      problems.push(`'${other}' and '${name}' both have the internal port ${own}: set ${variable}`)
    ports.set(name, own)
  }
  return ports
}

/** Only a deployment has a load balancer to wait for. The last public request then has its 5 seconds. */
function readShutdownDelay(environment: Environment, problems: string[]): number {
  const { NODE_ENV: nodeEnv, HOST: host } = environment
  const isDeployed = nodeEnv ? !isDevelopmentOrTest(nodeEnv) : !isLoopback(host || '127.0.0.1')
  const fallback = isDeployed ? 3_000 : 0
  const limits = { fallback, min: 0, max: 300_000 }
  return readMilliseconds(environment, 'HOLDFAST_SHUTDOWN_DELAY_MS', limits, problems)
}

function readTrustedProxies(environment: Environment, problems: string[]): readonly string[] {
  const text = environment['HOLDFAST_TRUSTED_PROXIES']
  if (text === undefined || text === '') return []
  const ranges = text.split(',').map((each) => each.trim())
  for (const range of ranges.filter((each) => parseAddressRange(each) === undefined)) {
    problems.push(
      `HOLDFAST_TRUSTED_PROXIES must list IP addresses or CIDR ranges such as 10.0.0.0/8, not '${range.slice(0, 60)}'`,
    )
  }
  return ranges
}

function readDatabaseUrls(
  environment: Environment,
  names: readonly string[],
  problems: string[],
): Pick<Config, 'databaseUrl' | 'databaseUrls' | 'listenUrl' | 'listenUrls'> {
  return {
    databaseUrl: readDatabaseUrl(environment, 'DATABASE_URL', problems),
    databaseUrls: readByName(names, (name) =>
      readDatabaseUrl(environment, `DATABASE_URL_${toEnvName(name)}`, problems),
    ),
    listenUrl: readDatabaseUrl(environment, 'DATABASE_LISTEN_URL', problems),
    listenUrls: readByName(names, (name) =>
      readDatabaseUrl(environment, `DATABASE_LISTEN_URL_${toEnvName(name)}`, problems),
    ),
  }
}

function readShards(
  environment: Environment,
  system: System,
  problems: string[],
): Config['shards'] {
  const readUrl = (name: string): string | undefined => readDatabaseUrl(environment, name, problems)
  return new Map(
    system.services.flatMap((service) => {
      const reader = { envName: toEnvName(service.name), readUrl, problems }
      const shards = readShardConfig(environment, service, reader)
      return shards === undefined ? [] : [[service.name, shards] as const]
    }),
  )
}

function readPasswordFile(environment: Environment, service: string): string | undefined {
  const own = environment[`DATABASE_PASSWORD_FILE_${toEnvName(service)}`]
  return own || environment['DATABASE_PASSWORD_FILE'] || undefined
}

function readKafka(
  environment: Environment,
  { services }: System,
  problems: string[],
): Config['kafka'] {
  const envNames = new Map(services.map(({ name }) => [name, toEnvName(name)]))
  const urls = readKafkaUrls(environment, envNames, problems)
  if (urls === undefined) return undefined
  return {
    ...urls,
    replicas: readInteger(environment, 'HOLDFAST_KAFKA_REPLICAS', KAFKA_REPLICAS, problems),
  }
}

function readRedisUrl(environment: Environment, problems: string[]): string | undefined {
  const text = environment['HOLDFAST_REDIS_URL']
  if (text === undefined || text === '') return undefined
  if (!isRedisUrl(text))
    problems.push('HOLDFAST_REDIS_URL must look like redis://host:6379 (its value is not shown)')
  return text
}

function readServiceRedisUrls(
  environment: Environment,
  { services }: System,
  problems: string[],
): Config['redisUrlsByService'] {
  const names = services.map(({ name }) => name)
  return readByName(names, (service) => {
    const name = `HOLDFAST_REDIS_URL_${toEnvName(service)}`
    const text = environment[name]
    if (text === undefined || text === '') return undefined
    if (!environment['HOLDFAST_REDIS_URL'])
      problems.push(`${name} is set, but HOLDFAST_REDIS_URL is not`)
    else if (!isRedisUrl(text))
      problems.push(
        `${name} must have the same form as HOLDFAST_REDIS_URL (its value is not shown)`,
      )
    return text
  })
}

function splitList(text: string): readonly string[] {
  return text.split(',').map((each) => each.trim())
}

function readDataLossConsent(environment: Environment, problems: string[]): boolean {
  const text = environment['HOLDFAST_BROKER_ACCEPT_DATA_LOSS'] || 'false'
  if (text !== 'true' && text !== 'false')
    problems.push(
      `HOLDFAST_BROKER_ACCEPT_DATA_LOSS must be 'true' or 'false', not '${text.slice(0, 20)}'`,
    )
  return text === 'true'
}

function readAccessMode(environment: Environment, problems: string[]): AccessMode {
  const text = environment['HOLDFAST_ACCESS'] || 'enforce'
  if (text === 'enforce' || text === 'audit') return text
  problems.push(`HOLDFAST_ACCESS must be 'enforce' or 'audit', not '${text.slice(0, 20)}'`)
  return 'enforce'
}

function isRedisUrl(text: string): boolean {
  return URL.canParse(text) && /^rediss?:$/.test(new URL(text).protocol)
}

function readEtcd(environment: Environment, problems: string[]): EtcdOptions | undefined {
  const text = environment['HOLDFAST_ETCD_URL']
  const prefix = environment['HOLDFAST_ETCD_PREFIX'] || undefined
  if (text === undefined || text === '') {
    if (prefix !== undefined)
      problems.push('HOLDFAST_ETCD_PREFIX is set, but HOLDFAST_ETCD_URL is not')
    return undefined
  }
  const etcd = { endpoints: splitList(text), prefix }
  const problem = describeEtcdProblem(etcd)
  if (problem !== undefined) problems.push(`HOLDFAST_ETCD_URL: ${problem}`)
  return etcd
}

/**
 * Matches one header. Headers that Holdfast sets are excluded, because they describe the request
 * and not its sender.
 */
function readEndpointConfig(
  environment: Environment,
  system: System,
  service: string,
  problems: string[],
): EndpointConfig | undefined {
  const name = `HOLDFAST_URL_${toEnvName(service)}`
  const isExternal = isThirdParty(system, service)
  const text = environment[name]
  if (text === undefined || text === '') return undefined
  const found = parseEndpointConfig(text, { allowsPath: isExternal })
  if (found === undefined)
    problems.push(
      `${name} must be ${isExternal ? 'a URL without a query or credentials (such as https://api.example/v2)' : 'an origin without a path (such as http://payments.internal:8080)'}, a comma-separated list of origins, dns+http://host:port, or srv+http://name`,
    )
  return found
}

function readServices(
  environment: Environment,
  system: System,
  problems: string[],
): readonly string[] {
  const all = system.services.map(({ name }) => name)
  const text = environment['HOLDFAST_SERVICES']
  if (text === undefined || text === '') return all
  const requested = text.split(',').map((name) => name.trim())
  const unknown = requested.filter((name) => !all.includes(name))
  if (unknown.length > 0)
    problems.push(
      `HOLDFAST_SERVICES contains unknown services: ${unknown.map((name) => `'${name}'`).join(', ')}. Valid services: ${all.join(', ')}`,
    )
  return all.filter((name) => requested.includes(name))
}

function isCalledFromOutside(environment: Environment, system: System): boolean {
  return (
    hasOutsideCallers(system) ||
    system.services.some(({ name }) => environment[`HOLDFAST_URL_${toEnvName(name)}`]) ||
    Object.entries(environment).some(([name, value]) => value && INTERNAL_PORT_VARIABLE.test(name))
  )
}
