/**
 * Runs some or all services of a system in one process, behind one public port.
 *
 * Services call each other through a `Network` even within one process, so that what works there
 * also works when they are deployed separately. The public port serves only operations that declare
 * an `http` route.
 *
 * Invariants:
 *   public-port-opens-when-ready: The public port opens only when the services are ready, because a proxy tries another
 *     instance after a refused connection, but not after a 503. The other ports, and in development all of them, are
 *     bound before any database is opened, so a port conflict fails fast.
 *   failed-start-drains-all-services: If a service cannot start, all started services are drained and the first error
 *     is thrown.
 *   callers-drain-before-callees: Draining closes the public port first and then the services, callers before their
 *     callees, so accepted requests finish.
 *   configurations-are-checked-together: The configurations of all services are checked together, before anything is
 *     started.
 *   readiness-fails-before-draining: Before draining, readiness fails and requests are still served for the shutdown
 *     delay.
 *   background-processes-have-no-routes: A process that serves no requests has no public routes. Its internal ports
 *     stay open, because its own services reach each other through them.
 */
import type { BrokerFactory } from '../context/broker-factory.ts'
import { type Lookup, ServiceDiscovery } from '../../calls/discovery/discovery.ts'
import { servesRequests } from '../context/role.ts'
import type { ServiceContext } from '../context/service-context.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { ServiceSnapshot } from '../metrics/snapshot.ts'
import type { Service } from '../model/service.ts'
import type { System } from '../model/system.ts'
import type { LogSink } from '../../core/telemetry/logger.ts'
import { reportError } from '../../core/telemetry/report-error.ts'
import type { TelemetryListener } from '../../core/telemetry/events.ts'
import type { Tracer } from '../../core/telemetry/tracer.ts'
import type { ConnectionPool } from '../../core/db/connection.ts'
import type { Address, Listener, WireHandler } from '../../core/base/world/network.ts'
import type { Network, World } from '../../core/base/world/world.ts'
import { type Config, toEnvName } from '../config/config.ts'
import {
  checkConfigurations,
  checkReplacements,
  type DependencySources,
} from '../../core/worker/dependencies.ts'
import { createGateway, type GatewayOptions, type UnknownRouteListener } from './gateway.ts'
import type { HostOptions, ServiceHost } from './host.ts'
import { assertSeparateFolders, migrationsFor } from './migrations.ts'
import { ShutdownDelay } from './shutdown-delay.ts'
import type { DiscoveryConfig } from '../../calls/discovery/endpoint-config.ts'

/** The dependencies of `runSystem`. */
export interface SystemOptions extends DependencySources {
  /** Creates the host of one service, with its extensions. */
  readonly createHost: (options: HostOptions) => ServiceHost | Promise<ServiceHost>
  readonly system: System
  readonly world: World
  /** The network of each service that has an identity. @defaultValue `world.network` for all */
  readonly networks?: ReadonlyMap<string, Network>
  readonly config: Config
  /** Makes the public port list its routes, at `/` and in a 404. @defaultValue false */
  readonly isDevelopment?: boolean
  readonly nodeEnv?: string | undefined
  readonly worker?: HostOptions['worker']
  readonly keyring?: HostOptions['keyring']
  /** Opens the database of a service, or that of one of its shards. */
  readonly connect: (service: Service, shard?: string) => Promise<ConnectionPool>
  /** See `HostOptions.replicationUrlOf`. */
  readonly replicationUrlOf?: (service: Service, shard: string) => string | undefined
  /** Creates the pools of a service's read replicas, by name. @defaultValue none */
  readonly connectReplicas?: (service: Service) => ReadonlyMap<string, ConnectionPool>
  readonly onTelemetry: TelemetryListener
  /** Provides the tracers and the log. @defaultValue none */
  readonly instruments?: {
    readonly logs: LogSink
    readonly errorHook?: HostOptions['errorHook']
    readonly attemptScope?: HostOptions['attemptScope']
    tracerFor(service: string): Tracer
  }
  readonly onUnknownRoute?: UnknownRouteListener | undefined
  /** Takes the handler of the public port, instead of a server. @defaultValue a server on `PORT` */
  readonly listenPublic?: ((gateway: WireHandler) => Listener) | undefined
  /** Receives each host after all have started. @defaultValue none */
  readonly onHostStarted?: ((host: ServiceHost) => void) | undefined
  /** Creates the broker that carries each service's events. @defaultValue HTTP push */
  readonly broker?: BrokerFactory | undefined
  /** Creates the service discovery lookup for one service. */
  readonly lookup: (endpointConfig: DiscoveryConfig) => Lookup
}

/** A running system. */
export interface RunningSystem {
  /** The origin of the public port, as `http://host:port`. */
  readonly origin: string
  /** The `origin` of a service's internal port is empty if none is open. */
  readonly services: readonly { readonly name: string; readonly origin: string }[]
  /** The origin of the admin port, if `HOLDFAST_ADMIN_PORT` is set. */
  readonly adminOrigin?: string | undefined
  /** Returns the current state of each service in this process. It never rejects. */
  inspect(): Promise<readonly ServiceSnapshot[]>
  /**
   * Fails readiness, keeps serving for `HOLDFAST_SHUTDOWN_DELAY_MS`, and then finishes the accepted
   * requests and stops.
   */
  drain(): Promise<void>
}

/**
 * Starts the services that the configuration selects. If it throws, nothing is left running.
 *
 * @throws HF_CONFIG_INVALID, HF_PORT_IN_USE, HF_DB_*, HF_MIGRATION_*, HF_BROKER_* (effect none)
 */
export async function runSystem(options: SystemOptions): Promise<RunningSystem> {
  const { system, world, config, isDevelopment = false } = options
  const localServices = system.services.filter(({ name }) => config.services.includes(name))
  checkReplacements(system.services, options.replacements)
  assertSeparateFolders(system, localServices)
  await checkConfigurations(localServices, world.timers, options)
  const hosts = new Map<string, ServiceHost>()
  const origins = new Map<string, string>()
  const listeners: Listener[] = []
  let publicListener: Listener | undefined
  const topology = new ServiceDiscovery(world, createLookups(options))
  const shutdownDelay = new ShutdownDelay(world.timers, hosts)
  const listen = async (
    address: Address,
    handler: WireHandler,
    network = world.network,
  ): Promise<string> => {
    const listener = await network.listen(address, handler)
    listeners.push(listener)
    return listener.origin
  }
  const drain = async (delayMs: number): Promise<void> => {
    await Promise.allSettled([shutdownDelay.wait(delayMs)])
    // Running jobs still make calls, and the same deploy may replace their callees.
    await drainAll(system, hosts, publicListener, listeners).finally(() => topology.stop())
  }
  try {
    const gateway = createGateway({ ...system, services: localServices }, hosts, {
      isDevelopment,
      ...gatewayOptions(options),
    })
    const publicHandler = shutdownDelay.closingConnections(gateway)
    if (isDevelopment) publicListener = await listenPublic(options, publicHandler)
    if (config.healthPort !== undefined) {
      const address = { host: config.internalHost, port: config.healthPort, isPublic: true }
      listeners.push(await world.network.listen(address, onlyHealthChecks(gateway)))
    }
    for (const [name, port] of config.servicePorts) {
      const address = { host: config.internalHost, port, isPublic: false }
      origins.set(
        name,
        await listen(address, forwardToHost(hosts, name), options.networks?.get(name)),
      )
    }
    await topology.start()
    await startAll(options, {
      localServices,
      hosts,
      resolve: createResolver(config, topology, origins),
      topology,
    })
    publicListener ??= await listenPublic(options, publicHandler)
    for (const host of hosts.values()) options.onHostStarted?.(host)
    const services = localServices.map(({ name }) => ({
      name,
      origin: (config.opensInternalPorts && origins.get(name)) || '',
    }))
    return {
      origin: publicListener.origin,
      services,
      inspect: async () => inspectAll(hosts),
      drain: () => drain(config.shutdownDelayMs),
    }
  } catch (error) {
    await drain(0)
    throw error
  }
}

async function listenPublic(options: SystemOptions, gateway: WireHandler): Promise<Listener> {
  const { host, port, role } = options.config
  const handler = servesRequests(role) ? gateway : onlyHealthChecks(gateway)
  const address = { host, port, isPublic: true }
  return options.listenPublic?.(handler) ?? options.world.network.listen(address, handler)
}

/** Creates a lookup for each service whose endpoints come from service discovery. */
function createLookups({ system, config, lookup }: SystemOptions): ReadonlyMap<string, Lookup> {
  const lookups = new Map<string, Lookup>()
  for (const { name } of [...system.services, ...system.external]) {
    const endpointConfig = config.endpoints.get(name)
    if (endpointConfig !== undefined && endpointConfig.kind !== 'origins')
      lookups.set(name, lookup(endpointConfig))
  }
  return lookups
}

/**
 * Creates the resolver for calls. It tries the configured origins, then service discovery, then the
 * services in this process.
 */
function createResolver(
  config: Config,
  topology: ServiceDiscovery,
  localOrigins: ReadonlyMap<string, string>,
): ServiceContext['resolve'] {
  return (target) => {
    const endpointConfig = config.endpoints.get(target)
    if (endpointConfig?.kind === 'origins')
      return endpointConfig.origins.length === 1
        ? (endpointConfig.origins[0] ?? '')
        : endpointConfig.origins
    if (topology.has(target)) return topology.resolve(target)
    const origin = localOrigins.get(target)
    if (origin !== undefined) return origin
    throw new HoldfastError('HF_CALL_NOT_SENT', {
      detail: `no address is configured for '${target}'`,
      fix: `Set HOLDFAST_URL_${toEnvName(target)} to its origin. For an external service under \`holdfast dev\`, you can declare a \`stub\` instead.`,
    })
  }
}

interface StartupState {
  readonly localServices: readonly Service[]
  readonly hosts: Map<string, ServiceHost>
  readonly resolve: ServiceContext['resolve']
  readonly topology: ServiceDiscovery
}

async function startAll(
  {
    system,
    world,
    networks,
    config,
    createHost,
    connect,
    connectReplicas,
    replicationUrlOf,
    onTelemetry,
    instruments,
    broker,
    environment,
    nodeEnv,
    replacements,
    worker,
    keyring,
  }: SystemOptions,
  { localServices, hosts, resolve, topology }: StartupState,
): Promise<void> {
  const onUnreachable = (target: string): void => topology.reportUnreachable(target)
  const starts = localServices.map(async (service) => {
    // These pools open no connection before the host starts.
    const replicas = connectReplicas?.(service)
    const databases = await openDatabases(service, config, connect)
    const network = networks?.get(service.name)
    const host = await createHost({
      service,
      system,
      world: network === undefined ? world : { ...world, network },
      ...databases,
      replicationUrlOf: (shard) => replicationUrlOf?.(service, shard),
      replicas,
      resolve,
      onUnreachable,
      credentials: config.credentials,
      public: config.public,
      access: config.access,
      role: config.role,
      worker,
      keyring,
      shutdownGraceMs: config.shutdownGraceMs,
      etcd: config.etcd,
      onTelemetry,
      tracer: instruments?.tracerFor(service.name),
      logs: instruments?.logs,
      errorHook: instruments?.errorHook,
      attemptScope: instruments?.attemptScope,
      broker,
      environment,
      nodeEnv,
      replacements,
    })
    hosts.set(service.name, host)
    await host.start()
  })
  const failed = (await Promise.allSettled(starts)).find((result) => result.status === 'rejected')
  if (failed !== undefined) throw failed.reason
}

/** Opens the databases of a service and reads its migrations. If it throws, none is left open. */
async function openDatabases(
  service: Service,
  config: Config,
  connect: SystemOptions['connect'],
): Promise<Pick<HostOptions, 'connections' | 'shards' | 'migrations'>> {
  const [first, ...others] = config.shards.get(service.name) ?? []
  const connections = await connect(service, first?.name)
  const shards = new Map([[first?.name ?? '', connections]])
  try {
    for (const { name } of others) shards.set(name, await connect(service, name))
    const migrations = await migrationsFor(service, connections)
    return { connections, migrations, shards: first && shards }
  } catch (error) {
    await Promise.allSettled([...shards.values()].map(async (pool) => pool.close()))
    throw error
  }
}

async function inspectAll(hosts: ReadonlyMap<string, ServiceHost>): Promise<ServiceSnapshot[]> {
  return Promise.all([...hosts.values()].map(async (host) => host.inspect()))
}

/** The health port has no authentication, so it must not reach any operation. */
function onlyHealthChecks(gateway: WireHandler): WireHandler {
  return async (request) =>
    request.method === 'GET' && (request.path === '/livez' || request.path === '/readyz')
      ? gateway(request)
      : { status: 404, headers: {}, body: new Uint8Array() }
}

function forwardToHost(hosts: ReadonlyMap<string, ServiceHost>, name: string): WireHandler {
  return async (request) => {
    const host = hosts.get(name)
    if (host !== undefined) return host.handle(request)
    return { status: 503, headers: { 'retry-after': '1' }, body: new Uint8Array() }
  }
}

async function drainAll(
  system: System,
  hosts: ReadonlyMap<string, ServiceHost>,
  publicListener: Listener | undefined,
  internalListeners: readonly Listener[],
): Promise<void> {
  for (const host of hosts.values()) host.drainTransfers()
  await Promise.allSettled([publicListener?.close()])
  const drained = drainCallersFirst(system, hosts)
  // Services in one process may call each other until all have drained, so their ports stay open. A
  // single service has only remote callers, which move to another instance as soon as its port
  // closes.
  if (hosts.size > 1) await Promise.allSettled(drained)
  await Promise.allSettled([
    ...drained,
    ...internalListeners.map(async (listener) => listener.close()),
  ])
}

/** Starts to drain each service once its callers in this process have drained. A cycle is cut anywhere. */
function drainCallersFirst(
  { services }: System,
  hosts: ReadonlyMap<string, ServiceHost>,
): readonly Promise<void>[] {
  const started = new Map<string, Promise<void>>()
  const drain = (name: string, host: ServiceHost): Promise<void> => {
    const known = started.get(name)
    if (known !== undefined) return known
    started.set(name, Promise.resolve())
    const callers = services.flatMap((each) => {
      const caller = hosts.get(each.name)
      const isCaller = each.uses.some((edge) => edge['~edge'].target === name)
      return caller !== undefined && isCaller ? drain(each.name, caller) : []
    })
    const drained = Promise.allSettled(callers).then(() => host.drain())
    started.set(name, drained)
    return drained
  }
  return [...hosts].map(([name, host]) => drain(name, host))
}

function gatewayOptions({ system, onUnknownRoute, onTelemetry }: SystemOptions): GatewayOptions {
  return {
    onUnknownRoute,
    // The gateway belongs to no service, so the log names the system.
    onError: (error) => reportError({ work: system, onTelemetry }, 'error body', error),
    allServices: system.services,
  }
}
