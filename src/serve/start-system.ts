/**
 * Starts a system with the network, the databases and the broker that its configuration specifies. `serve` loads this
 * module on demand, so that a program that only imports a contract loads no server and no extension.
 */
import type { System } from '../services/model/system.ts'
import { configOf, type ServeOptions } from './serve-options.ts'
import { type InternalServeOptions, networkWrapperOf, ON_HOST_STARTED } from './internal-options.ts'
import { type RunningSystem, runSystem, type SystemOptions } from '../services/host/run-system.ts'
import { assertPortsAreProtected } from '../services/config/security-config.ts'
import { assertValidEtcd } from '../extensions/leaders/campaign.ts'
import { createAdminApi, openAdminPort } from '../core/worker/admin/admin-port.ts'
import { EXTENSIONS, SERVICE_OPERATIONS } from './extensions.ts'
import { judgeObjectives } from '../services/metrics/objective-events.ts'
import { Instruments } from '../core/telemetry/process/instruments.ts'
import type { TelemetryListener } from '../core/telemetry/events.ts'
import { httpNetwork } from '../calls/http/network.ts'
import { nodeWorld } from '../core/base/world/node.ts'
import { openMetrics } from '../core/metrics/export/open-metrics.ts'
import { createRecorder } from '../services/metrics/recorder.ts'
import { assembleHost } from './assemble-host.ts'
import { openServiceNetworks } from '../services/network/service-networks.ts'
import { readWorkerSettings } from '../core/worker/worker-config.ts'
import { targetOf } from '../services/host/host.ts'
import { createDnsDiscovery } from '../calls/discovery/dns-resolver.ts'
import { readGauges } from '../services/metrics/gauges.ts'
import type { Config } from '../services/config/config.ts'
import { isForeign } from '../services/model/foreign-service.ts'
import { toCredentials } from '../calls/client/external/credentials.ts'
import type { Service } from '../services/model/service.ts'
import {
  connectReplicas,
  connectService,
  fitPoolSizeOf,
  postgresOptionsOf,
  replicationUrlOf,
} from './connections.ts'
import { reportError } from '../core/telemetry/report-error.ts'
import type { BrokerFactory } from '../services/context/broker-factory.ts'
import { assertTopicsHaveKafka } from '../services/host/publishing.ts'
import { importModule } from '../core/base/modules/optional-module.ts'
import { HoldfastError } from '../core/base/errors/error.ts'
import { findKeyring } from '../core/encryption/keyring.ts'

/** Does the work of `serve`. */
export async function startSystem(
  system: System,
  options: ServeOptions & InternalServeOptions,
  listenPublic: SystemOptions['listenPublic'],
): Promise<RunningSystem> {
  const { environment = process.env } = options
  const nodeEnv = environment['NODE_ENV'] ?? process.env['NODE_ENV'] ?? ''
  const config = configOf(system, options)
  assertPortsAreProtected(config, nodeEnv)
  assertValidEtcd(options.etcd)
  const credentials = mergeCredentials(system, config, options)
  const admin = createAdmin(system, config, (event) => onTelemetry(event))
  const listeners = admin?.recorder.tap(options)
  const instruments = new Instruments({ ...options, ...listeners, own: options, environment })
  const onTelemetry: TelemetryListener = instruments.onTelemetry
  await instruments.open()
  const network = httpNetwork()
  const networks = new AsyncDisposableStack()
  networks.defer(async () => instruments.close())
  networks.defer(async () => network.close())
  const wrapNetwork = networkWrapperOf(options)
  try {
    const local = system.services.filter(({ name }) => config.services.includes(name))
    const metrics = await openMetrics(
      {
        environment,
        defaultHost: config.internalHost,
        createRecorder: (sink) => createRecorder(system, local, sink),
      },
      networks,
    )
    const adminOrigin =
      admin && config.admin && (await openAdminPort(admin, config.admin, networks))
    const running = await runSystem({
      createHost: assembleHost,
      system,
      world: nodeWorld(wrapNetwork(network)),
      networks: await openServiceNetworks(config, network, networks, onTelemetry, wrapNetwork),
      config: { ...config, credentials, etcd: options.etcd ?? config.etcd },
      isDevelopment: nodeEnv === 'development',
      environment,
      nodeEnv,
      replacements: options.replacements,
      worker: readWorkerSettings(options, environment),
      keyring: findKeyring({ ...options, environment }),
      ...createConnectors(system, config, onTelemetry),
      onTelemetry: metrics.tap(onTelemetry),
      instruments,
      onHostStarted(host) {
        admin?.add({ target: targetOf(host), inspect: () => host.inspect() })
        options[ON_HOST_STARTED]?.(host)
      },
      onUnknownRoute: options.onUnknownRoute,
      listenPublic,
      broker: await selectBroker(system, config, options, nodeEnv),
      lookup: createDnsDiscovery(),
    })
    const { role } = config
    metrics.observe(async () => readGauges(system, await running.inspect(), EXTENSIONS, role))
    const drainAndClose = async (): Promise<void> => {
      await running.drain()
      await networks.disposeAsync()
    }
    let draining: Promise<void> | undefined
    // A repeated call, such as for SIGINT after SIGTERM, waits for the same drain.
    return { ...running, adminOrigin, drain: () => (draining ??= drainAndClose()) }
  } catch (error) {
    await networks.disposeAsync()
    throw error
  }
}

function createAdmin(system: System, { admin, services }: Config, onTelemetry: TelemetryListener) {
  if (admin === undefined) return undefined
  return createAdminApi(admin, {
    system: system.name,
    services,
    operations: SERVICE_OPERATIONS,
    objectives: judgeObjectives(system.services.flatMap(({ objectives }) => objectives)),
    onTelemetry,
  })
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
    return sizes.getOrInsertComputed(postgres.url, () =>
      fitPoolSizeOf(config, system, service, postgres),
    )
  }
  return {
    connect: async (service, shard) =>
      connectService(config, service, {
        shard,
        poolSize: await sizeOf(service, shard),
        onListenError: (error) => reportError({ work: service, onTelemetry }, 'listen', error),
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
      'kafka/client/kafka',
      '@platformatic/kafka',
    )
    const create: BrokerFactory = (context) =>
      kafka({ url: urlsByService.get(context.service.name) ?? url, replicas })(context)
    return Object.assign(create, { isKafka: true })
  }
  if (redisUrl === undefined) return undefined
  const { redis } = await importBroker<typeof import('../extensions/redis/redis.ts')>(
    'redis',
    'redis/redis',
    '@redis/client',
  )
  return (context) =>
    redis({ url: redisUrlsByService.get(context.service.name) ?? redisUrl, acceptDataLoss })(
      context,
    )
}

async function importBroker<Module>(name: string, path: string, client: string): Promise<Module> {
  return importModule<Module>(`extensions/${path}`).catch((cause: unknown) => {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'a broker is configured, but its client is not installed',
      fix: `npm install ${client}. If the program is bundled, import \`${name}\` from 'holdfast/${name}' and pass it to \`serve\` as \`broker\`.`,
      cause,
    })
  })
}
