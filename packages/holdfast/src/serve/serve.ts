/**
 * Runs a whole system on Node.js, with the configuration, network and databases that the
 * environment specifies.
 */
import { hostname } from 'node:os'
import type { Duration } from '../core/base/time/duration.ts'
import { assertRunsOnNode } from '../core/base/modules/runtime-check.ts'
import { CleanupStack } from '../core/base/async/cleanup-stack.ts'
import type { AccessMode, ServiceContext } from '../services/context/service-context.ts'
import { assertTopicsHaveKafka } from '../extensions/brokers/publishing.ts'
import type { BrokerFactory } from '../core/events/transport/broker.ts'
import { HoldfastError } from '../core/base/errors/error.ts'
import { assertPortsAreProtected } from '../services/config/security-config.ts'
import { type Config, readConfig } from '../services/config/config.ts'
import type { EtcdOptions } from '../extensions/leaders/declarations/settings.ts'
import type { HostOptions } from '../services/host/host-options.ts'
import { readRelease } from '../core/worker/admin/admin-config.ts'
import { type RunningSystem, runSystem, type SystemOptions } from '../services/host/run-system.ts'
import { serviceContextOf, type ServiceHost } from '../services/host/host.ts'
import { assertCount, assertKnownOptions, optionMs } from '../core/model/options.ts'
import type { Environment, Replacement } from '../core/model/dependency.ts'
import type { ExternalCredentials } from '../calls/model/external-credentials.ts'
import { isForeign } from '../services/model/foreign-service.ts'
import type { Service } from '../services/model/service.ts'
import type { System } from '../services/model/system.ts'
import { WORKER } from '../services/model/worker-system.ts'
import { toCredentials } from '../calls/client/external/credentials.ts'
import { reportError } from '../core/telemetry/report-error.ts'
import type { TelemetryListener } from '../core/telemetry/events.ts'
import { createAdminApi, openAdminPort } from '../core/worker/admin/admin-port.ts'
import { assertValidEtcd } from '../extensions/leaders/campaign.ts'
import type { Holdfast } from '../core/client/client.ts'
import { createHostedClient } from '../core/client/hosted-client.ts'
import { httpNetwork } from '../calls/http/network.ts'
import { createDnsDiscovery } from '../calls/discovery/dns-resolver.ts'
import { guardPgPools } from '../services/sql-clients/guard-pg-pools.ts'
import { openMetrics } from '../core/metrics/export/open-metrics.ts'
import {
  connectReplicas,
  connectService,
  nodeWorld,
  postgresOptionsOf,
  replicationUrlOf,
  fitPoolSizeOf,
} from './connections.ts'
import { importAdapter } from '../core/base/modules/optional-module.ts'
import type { DatabaseCredentials } from '../core/db/postgres/credentials.ts'
import { openServiceNetworks } from '../services/network/service-networks.ts'
import { withoutActiveSpan } from '../core/telemetry/process/application-sdk.ts'
import { type InstrumentListeners, Instruments } from '../core/telemetry/process/instruments.ts'
import {
  APPLICATION_POOL,
  type InternalServeOptions,
  networkWrapperOf,
  ON_HOST_STARTED,
} from './internal-options.ts'
import { loadHost } from './load-host.ts'
import { findSimulatedProcess, type SimulatedProcess } from '../core/client/simulated-process.ts'

/** Options for `serve`. */
export interface ServeOptions extends InstrumentListeners {
  /**
   * The environment variables, as listed in `docs/reference/configuration.md`. The services'
   * `dependencies` read them too.
   *
   * @defaultValue `process.env`
   */
  readonly environment?: Readonly<Record<string, string | undefined>>
  /**
   * How long this process may fail to renew the lease of a running job or step before another one takes it over,
   * from 5 seconds to 1 hour. Raise it above the longest time for which your code blocks the event loop. After a
   * crash, the work of this process waits for that long.
   *
   * @defaultValue '15s'
   */
  readonly lease?: Duration | undefined
  /** The `concurrency` of `startWorker`, for each service and shard in this process. */
  readonly jobConcurrency?: number | undefined
  /** Replacements for the services' `dependencies`, created by `replace`. @defaultValue none */
  readonly replacements?: readonly Replacement[]
  /**
   * Receives every telemetry event as it occurs.
   *
   * @defaultValue none
   */
  readonly onTelemetry?: TelemetryListener
  /**
   * Called for each request to the public port that matches no route. The path has no query and at
   * most 200 characters. It is untrusted input, which is why it is not a telemetry event. The
   * function must not throw or block.
   *
   * @defaultValue none
   */
  readonly onUnknownRoute?: (method: string, path: string) => void
  /**
   * The broker that carries events, such as `redis(…)` from `holdfast/redis`.
   *
   * @defaultValue the one whose `HOLDFAST_KAFKA_URL` or `HOLDFAST_REDIS_URL` is set, and
   *   otherwise HTTP without a broker
   */
  readonly broker?: BrokerFactory
  /**
   * With `'audit'`, services report the internal requests that no edge allows, but accept them.
   *
   * @defaultValue `HOLDFAST_ACCESS`, or `'enforce'` if that is not set
   */
  readonly access?: AccessMode
  /**
   * The etcd cluster that grants the leases of leaders.
   *
   * @defaultValue `HOLDFAST_ETCD_URL` if it is set, and otherwise each service's database
   */
  readonly etcd?: EtcdOptions
  /**
   * Returns the current database credentials of a service or of one of its shards. It is called before each new connection,
   * so it should cache what is expensive. If it fails or is too slow, the connection fails with
   * HF_DB_UNREACHABLE (effect none).
   *
   * @defaultValue `DATABASE_PASSWORD_FILE` or else the URL, which also apply if it returns `undefined`
   */
  readonly databaseCredentials?: (
    service: string,
    shard?: string,
  ) => DatabaseCredentials | undefined | Promise<DatabaseCredentials | undefined>
  /**
   * The credentials of external services, by name.
   *
   * @defaultValue `HOLDFAST_CREDENTIALS_<NAME>`
   */
  readonly externalCredentials?: Readonly<Record<string, ExternalCredentials>>
  /**
   * Makes every `pg.Pool` in the process throw HF_DB_OUTSIDE_TRANSACTION (effect none) when it is
   * used inside a Holdfast transaction. This patches `pg.Pool.prototype.connect` until the process
   * exits. `holdfast dev` and `holdfast sim` always enable it. To protect a single pool without
   * patching, use `guardClient(pool)`.
   *
   * @defaultValue false
   */
  readonly guardPgPools?: boolean
}

/** The names in `ServeOptions`. */
export const SERVE_OPTIONS: readonly (keyof ServeOptions)[] = [
  'environment',
  'replacements',
  'onTelemetry',
  'onError',
  'logger',
  'onLog',
  'onSpan',
  'lease',
  'jobConcurrency',
  'onUnknownRoute',
  'broker',
  'access',
  'etcd',
  'databaseCredentials',
  'externalCredentials',
  'guardPgPools',
]

/**
 * Runs all services of a system until `drain` is called. It does not install signal handlers.
 *
 * @throws HF_CONFIG_INVALID, HF_CERTIFICATE_INVALID, HF_DEPENDENCY_FAILED, HF_PORT_IN_USE,
 *   HF_DB_*, HF_MIGRATION_*,
 *   HF_BROKER_* (effect none).
 * @example
 * const running = await serve(system('shop', { services: [ordersService] }))
 * process.once('SIGTERM', () => running.drain().then(() => process.exit()))
 */
export async function serve(
  system: System,
  options: ServeOptions = {},
): Promise<RunningSystem & Holdfast> {
  assertRunsOnNode('`serve`')
  assertKnownOptions('serve', options, SERVE_OPTIONS)
  return serveWith(system, options, undefined)
}

/** Starts a system in place of `serve` or `mount`, by calling `proceed`. */
type ServeInterceptor = (
  system: System,
  options: ServeOptions,
  proceed: (options: ServeOptions) => Promise<RunningSystem>,
) => Promise<RunningSystem>

let intercept: ServeInterceptor = (_, options, proceed) => proceed(options)

/** Lets `holdfast dev` add its tools to a system that an application starts. */
export function interceptServe(interceptor: ServeInterceptor): void {
  intercept = interceptor
}

/** Like `serve`, but `listenPublic` can replace the public port. */
export async function serveWith(
  system: System,
  options: ServeOptions & InternalServeOptions,
  listenPublic: SystemOptions['listenPublic'],
): Promise<RunningSystem & Holdfast> {
  const contexts: ServiceContext[] = []
  const onHostStarted = (host: ServiceHost): void => {
    contexts.push(serviceContextOf(host))
    options[ON_HOST_STARTED]?.(host)
  }
  const running = await withoutActiveSpan(async () =>
    intercept(system, options, (changed) =>
      start(system, { ...changed, [ON_HOST_STARTED]: onHostStarted }, listenPublic),
    ),
  )
  return { ...running, ...createHostedClient(system, contexts) }
}

/** Returns the configuration that `serve` has with these options. @throws HF_CONFIG_INVALID (effect none) */
export function configOf(system: System, options: ServeOptions & InternalServeOptions): Config {
  const { environment = process.env, databaseCredentials, broker } = options
  const HOLDFAST_ACCESS = options.access ?? environment['HOLDFAST_ACCESS']
  const NODE_ENV = environment['NODE_ENV'] ?? process.env['NODE_ENV']
  const config = readConfig({ ...environment, HOLDFAST_ACCESS, NODE_ENV }, system)
  const kafka = broker?.kafka ? { ...broker.kafka, urlsByService: new Map() } : config.kafka
  return { ...config, kafka, databaseCredentials, applicationPool: options[APPLICATION_POOL] }
}

async function start(
  system: System,
  options: ServeOptions & InternalServeOptions,
  listenPublic: SystemOptions['listenPublic'],
): Promise<RunningSystem> {
  const { environment = process.env } = options
  const nodeEnv = environment['NODE_ENV'] ?? process.env['NODE_ENV']
  const config = configOf(system, options)
  assertPortsAreProtected(config, nodeEnv)
  assertValidEtcd(options.etcd)
  const credentials = mergeCredentials(system, config, options)
  const simulated = system.name === WORKER ? findSimulatedProcess() : undefined
  if (simulated !== undefined) return startSimulated(simulated, system, config, options)
  if (options.guardPgPools === true) guardPgPools()
  const admin = createAdminApi(system, config, (event) => onTelemetry(event))
  const listeners = admin?.recorder.tap(options)
  const instruments = new Instruments({ ...options, ...listeners, own: options, environment })
  const onTelemetry: TelemetryListener = instruments.onTelemetry
  await instruments.open()
  const network = httpNetwork()
  const networks = new CleanupStack()
  networks.defer(async () => instruments.close())
  networks.defer(async () => network.close())
  const wrapNetwork = networkWrapperOf(options)
  const world = nodeWorld(wrapNetwork(network))
  try {
    const metrics = await openMetrics({ system, config, environment, world }, networks)
    const adminOrigin = await openAdminPort(admin, config, networks)
    const running = await runSystem({
      createHost: loadHost,
      system,
      world,
      networks: await openServiceNetworks(config, network, networks, onTelemetry, wrapNetwork),
      config: { ...config, credentials, etcd: options.etcd ?? config.etcd },
      isDevelopment: nodeEnv === 'development',
      environment,
      nodeEnv,
      replacements: options.replacements,
      worker: readWorkerSettings(options, environment),
      ...createConnectors(system, config, onTelemetry),
      onTelemetry: metrics.tap(onTelemetry),
      instruments,
      onHostStarted(host) {
        admin?.addHost(host)
        options[ON_HOST_STARTED]?.(host)
      },
      onUnknownRoute: options.onUnknownRoute,
      listenPublic,
      broker: await selectBroker(system, config, options, nodeEnv),
      lookup: createDnsDiscovery(),
    })
    metrics.observe(async () => running.inspect())
    const drainAndClose = async (): Promise<void> => {
      await running.drain()
      await networks.dispose()
    }
    let draining: Promise<void> | undefined
    // A repeated call, such as for SIGINT after SIGTERM, waits for the same drain.
    return { ...running, adminOrigin, drain: () => (draining ??= drainAndClose()) }
  } catch (error) {
    await networks.dispose()
    throw error
  }
}

/** A simulated worker opens no ports and exports no telemetry. */
async function startSimulated(
  simulated: SimulatedProcess,
  system: System,
  { role, shutdownGraceMs, applicationPool }: Config,
  options: ServeOptions & InternalServeOptions,
): Promise<RunningSystem> {
  const { environment = process.env, replacements, onTelemetry, onError } = options
  const host = await simulated.startWorker({
    system,
    environment,
    replacements,
    onTelemetry,
    onError,
    role,
    shutdownGraceMs,
    worker: readWorkerSettings(options, environment),
    driver: applicationPool?.driver,
  })
  options[ON_HOST_STARTED]?.(host)
  let draining: Promise<void> | undefined
  return {
    origin: '',
    services: [],
    inspect: async () => [await host.inspect()],
    drain: () => (draining ??= host.drain()),
  }
}

function mergeCredentials(
  system: System,
  config: Config,
  options: ServeOptions,
): Config['credentials'] {
  const names = system.external.filter((each) => !isForeign(each)).map(({ name }) => name)
  const given = toCredentials('serve: externalCredentials', options.externalCredentials, names)
  return new Map([...config.credentials, ...given])
}

function createConnectors(
  system: System,
  config: Config,
  onTelemetry: TelemetryListener,
): Pick<SystemOptions, 'connect' | 'connectReplicas' | 'replicationUrlOf'> {
  const sizes = new Map<string, Promise<number>>()
  const sizeOf = (service: Service, shard?: string): Promise<number> | undefined => {
    const postgres = postgresOptionsOf(config, service, shard)
    if (postgres === undefined) return undefined
    const size = sizes.get(postgres.url) ?? fitPoolSizeOf(config, system, service, postgres)
    sizes.set(postgres.url, size)
    return size
  }
  return {
    connect: async (service, shard) =>
      connectService(config, service, {
        shard,
        poolSize: await sizeOf(service, shard),
        onListenError: (error) => reportError({ service, onTelemetry }, 'listen', error),
      }),
    connectReplicas: (service) => connectReplicas(config, service),
    replicationUrlOf: (service, shard) => replicationUrlOf(config, service, shard),
  }
}

async function selectBroker(
  system: System,
  config: Config,
  options: ServeOptions,
  nodeEnv: string | undefined,
): Promise<BrokerFactory | undefined> {
  const broker = options.broker ?? (await loadBroker(config))
  for (const service of system.services.filter(({ name }) => config.services.includes(name)))
    assertTopicsHaveKafka(service, broker, nodeEnv)
  return broker
}

/**
 * Loads the configured broker. Its client is imported on demand, because it is an optional
 * dependency.
 */
async function loadBroker({
  kafka: kafkaConfig,
  redisUrl,
  redisUrlsByService,
  acceptsBrokerDataLoss: acceptDataLoss,
}: Config): Promise<BrokerFactory | undefined> {
  if (kafkaConfig !== undefined) {
    const { url, urlsByService, replicas } = kafkaConfig
    const { kafka } = await importBroker<typeof import('../extensions/kafka/client/kafka.ts')>(
      'kafka',
      '@platformatic/kafka',
    )
    const create: BrokerFactory = (context) =>
      kafka({ url: urlsByService.get(context.service.name) ?? url, replicas })(context)
    return Object.assign(create, { isKafka: true })
  }
  if (redisUrl === undefined) return undefined
  const { redis } = await importBroker<typeof import('../extensions/redis/redis.ts')>(
    'redis',
    '@redis/client',
  )
  return (context) =>
    redis({ url: redisUrlsByService.get(context.service.name) ?? redisUrl, acceptDataLoss })(
      context,
    )
}

async function importBroker<Module>(name: string, client: string): Promise<Module> {
  return importAdapter<Module>(`${name}/${name}`).catch((cause: unknown) => {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'a broker is configured, but its client is not installed',
      fix: `npm install ${client}. If the program is bundled, import \`${name}\` from 'holdfast/${name}' and pass it to \`serve\` as \`broker\`.`,
      cause,
    })
  })
}

/** A lease must outlast the interval between two renewals, which is about 2 seconds. */
const LEASE_MS = { min: 5_000, max: 3_600_000 }

const JOB_CONCURRENCY_MAX = 10_000

/** @throws HF_DECLARATION_INVALID, HF_CONFIG_INVALID if an option has the wrong type, or is out of range. */
function readWorkerSettings(
  { lease, jobConcurrency }: ServeOptions,
  environment: Environment,
): HostOptions['worker'] {
  const leaseMs = lease === undefined ? undefined : optionMs('options', 'lease', lease)
  if (leaseMs !== undefined && (leaseMs < LEASE_MS.min || leaseMs > LEASE_MS.max))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `\`lease\` is '${lease}'`,
      fix: "Choose a duration from '5s' to '1h'.",
    })
  if (jobConcurrency !== undefined)
    assertCount('options', 'the concurrency of jobs', jobConcurrency, JOB_CONCURRENCY_MAX)
  const name = `${hostname().replaceAll(' ', '-')}:${process.pid}`
  return { name, release: readRelease(environment), leaseMs, jobConcurrency }
}
