/**
 * The simulated cluster: the processes, database servers and replicas of one run.
 */
import type { Environment, Replacement } from 'holdfast'
import {
  isForeign,
  ServiceDiscovery,
  type HostStats,
  createServiceHost,
  type System,
  type TelemetryEvent,
  type TelemetryListener,
  type Migration,
  type ServiceHost,
  hasOnlyTopics,
  readWorkerConfig,
} from 'holdfast/internal'
import { simulatedWebhookSecrets, withBrowserSupport } from './public-http.ts'
import { withWholeResponses } from './streamed-responses.ts'
import { createTestIssuer } from '../../tokens/index.ts'
import type { EngineLimits } from '../database/engine-limit.ts'
import { FORCED_POLICIES_SQL } from '../database/roles.ts'
import { FencingMonitor } from '../database/fencing-monitor.ts'
import type { MonitorViolation } from '../kernel/monitor.ts'
import { never } from '../kernel/current-process.ts'
import type { SimulatedBroker } from '../network/broker.ts'
import { SimulatedDiscovery } from '../network/discovery.ts'
import type { Faults } from '../kernel/faults/fault.ts'
import { PORT, type RunningStubs, stubVariables } from './external-stub.ts'
import { createInstruments, type InstrumentOptions } from './instruments.ts'
import {
  drawInstanceCounts,
  instanceNames,
  type Instances,
  withStandbyInstances,
} from './instances.ts'
import { maybeCrashAtCommit } from './nemesis.ts'
import { withWorkloadClient } from '../network/identity.ts'
import type { SimulatedNetwork } from '../network/network.ts'
import { EmbeddedHoldfast, type EmbeddingOptions } from './embedded-holdfast.ts'
import { createProgramMain } from './program.ts'
import type { DatabaseUser, PreparedDatabase } from './prepared-database.ts'
import { randomFor } from '../kernel/prng.ts'
import {
  type ClockError,
  describeError,
  type Incarnation,
  Process,
  type ProcessMain,
  type ProcessHost,
} from '../kernel/process.ts'
import { loadIsolatedVersion } from './module-isolation.ts'
import { type Cost, withCpuCost, resolveCpuCost } from '../kernel/cpu-model.ts'
import type { RollingDeploy, Version } from './rolling-deploy.ts'
import type { Scheduler } from '../kernel/scheduler.ts'
import type { ProgramReplica } from '../database/wire-session.ts'
import type {
  ClusterBuilder,
  ClusterFeature,
  ServerHooks,
  ServiceParts,
} from './cluster-feature.ts'
import { withStatementStacks } from '../database/statement-origin.ts'
import { createConnectionPool, DatabaseServer } from '../database/server.ts'

type DatabaseSite = Pick<PreparedDatabase, 'name' | 'postgres'>

/** The inputs from which a cluster is built. `SimulateOptions` documents those that a scenario sets. */
export interface ClusterOptions extends InstrumentOptions {
  readonly system: System
  readonly prepared: readonly PreparedDatabase[]
  readonly runningStubs: RunningStubs
  /** The services of the system that a stub replaces. They are not among `prepared`. */
  readonly replaced?: readonly string[]
  /** Receives each event that a service has committed. */
  readonly onEmitted?: (
    service: string,
    event: { readonly contract?: string; readonly event: string; readonly payload: unknown },
  ) => void
  readonly onHostStarted?: (host: ServiceHost, incarnation: Incarnation) => void
  readonly hosts?: Readonly<Record<string, string | null>>
  readonly environment?: Environment | undefined
  readonly replacements?: readonly Replacement[] | undefined
  readonly instances?: Instances
  /** The connection limit of every database. @defaultValue Determined by the seed. */
  readonly connectionsMax?: number
  readonly cpu?: Readonly<Record<string, Cost>>
  readonly modules?: URL | 'shared'
  readonly features: readonly ClusterFeature[]
  readonly access?: 'enforce' | 'audit' | undefined
  readonly onWorker?: EmbeddingOptions['onWorker']
  readonly onTelemetry: TelemetryListener
  /** Decides which version of a service each process runs. */
  readonly rollout: RollingDeploy
  /** The message broker, or `undefined` if events are pushed over HTTP. */
  readonly broker: SimulatedBroker | undefined
  readonly scheduler: Scheduler
  readonly faults: Faults
  readonly network: SimulatedNetwork
  readonly surroundings: ProcessHost
  /** Called after each commit on any server. */
  readonly onCommit: () => void
  readonly engineLimits?: EngineLimits
  /** Called when a server has accepted a stale fencing token. */
  readonly onFencingViolation: (violation: MonitorViolation) => void
}

/** A running service that can be stopped. */
export interface Stoppable {
  stop(): Promise<void>
  stats(): HostStats
  readonly inspect: ServiceHost['inspect']
}

/** A running service together with its incarnation. */
export interface RunningService extends Stoppable {
  readonly incarnation: Incarnation
}

/** All processes and servers of one run. */
export interface Cluster {
  readonly servers: ReadonlyMap<string, DatabaseServer>
  readonly replicas: readonly ProgramReplica[]
  readonly services: readonly Process[]
  readonly stubs: readonly Process[]
  /** Every process created so far, including the client. */
  readonly processes: readonly Process[]
  /** Adds a process without starting it. */
  readonly addProcess: ClusterBuilder['addProcess']
  /** Starts the client process, which runs `work` once. */
  startClient(work: (incarnation: Incarnation) => Promise<void>): Process
  /** Describes each service or stub that is currently unavailable, with the reason. */
  describeUnavailable(): readonly string[]
  /** True if the incarnation has finished starting, even if it has ended since. */
  hasStarted(incarnation: Incarnation): boolean
  readonly resolve: (target: string) => string | readonly string[]
  readonly createTelemetryListener: (name: string) => TelemetryListener
  /** Returns the handles needed to stop each running Holdfast service. */
  readonly listRunning: () => readonly RunningService[]
}

/** Builds the cluster for a seed without starting any process. */
export function buildCluster(options: ClusterOptions): Cluster {
  const { seed, system, scheduler, faults, network, surroundings, features } = options
  const ready = new WeakSet<Incarnation>()
  const started = new WeakMap<Incarnation, Stoppable>()
  const servers = new Map<string, DatabaseServer>()
  const replicas: ProgramReplica[] = []
  const processes: Process[] = []
  const instances = drawInstanceCounts(seed, withStandbyInstances(system, options.instances))
  const instanceOrigins = listInstanceOrigins(instances)
  const discovery = new SimulatedDiscovery({ seed, scheduler, faults, origins: instanceOrigins })
  const resolve: Cluster['resolve'] = (target) => instanceOrigins.get(target) ?? `http://${target}`
  const addProcess: ClusterBuilder['addProcess'] = (name, program, processOptions) => {
    const clockError = chooseClockError(name, options)
    const process = new Process(name, program, surroundings, { ...processOptions, clockError })
    network.register(process)
    processes.push(process)
    return process
  }
  const createTelemetryListener = (name: string): TelemetryListener => traceTelemetry(name, options)
  const shared = { replicas, features, discovery, createTelemetryListener, ready, started }
  const services = options.prepared.flatMap((prepared) => {
    const users: (readonly Process[])[] = []
    const server = addServers(options, prepared, { users, servers, addProcess })
    server.service = prepared.worker?.name ?? server.service
    const { migrations } = prepared
    for (const tenant of prepared.users) {
      const program = createMain(tenant, options, { ...shared, migrations, server })
      const kind = 'service' in tenant ? 'service' : 'program'
      const cpuCost = resolveCpuCost(options.cpu?.[tenant.name], kind)
      const names = instanceNames(tenant.name, instances[tenant.name])
      const settings = {
        service: tenant.name,
        cpuCost,
        isFramework: kind === 'service',
        isProgram: kind === 'program',
      }
      users.push(names.map((name) => addProcess(name, program, settings)))
    }
    return users.flat()
  })
  replicas.push(...features.flatMap((feature) => feature.createProgramReplicas?.() ?? []))
  const called = system.external.filter((each) => isForeign(each) || !hasOnlyTopics(each.contract))
  const { vendorHosts } = options.runningStubs
  const stubs = [
    ...called.map(({ name }) => name),
    ...(options.replaced ?? []),
    ...Object.values(vendorHosts),
  ].map((name) => addProcess(name, options.runningStubs.createMain(name, ready)))
  network.hosts.add({ ...vendorHosts, ...options.hosts })
  return {
    servers,
    replicas,
    services,
    stubs,
    processes,
    addProcess,
    startClient: (work) => {
      const process = addProcess('client', work)
      process.start()
      return process
    },
    describeUnavailable: () =>
      [...services, ...stubs].flatMap((each) => explainUnavailability(each, ready, options)),
    hasStarted: (incarnation) => ready.has(incarnation),
    resolve,
    createTelemetryListener,
    listRunning: () => services.flatMap(({ alive }) => findRunning(started, alive)),
  }
}

/** Adds the servers of a database to `servers`, and returns the one that has the database's name. */
function addServers(
  options: ClusterOptions,
  prepared: PreparedDatabase,
  cluster: Pick<ClusterBuilder, 'addProcess'> & {
    readonly users: readonly (readonly Process[])[]
    readonly servers: Map<string, DatabaseServer>
  },
): DatabaseServer {
  const { users, servers, addProcess } = cluster
  const addServer: ClusterBuilder['addServer'] = (database, hooks) => {
    const added = createDatabaseServer(options, database, {
      users,
      databaseUsers: prepared.users,
      hooks,
    })
    servers.set(database.name, added)
    return added
  }
  for (const feature of options.features) feature.addServers?.(prepared, { addServer, addProcess })
  const addedByFeature = servers.get(prepared.name)
  if (addedByFeature !== undefined) return reportIgnoredPolicies(options, prepared, addedByFeature)
  const server = addServer(prepared)
  for (const feature of options.features) feature.attach?.(server)
  if (!canApplyPolicies(prepared, server)) return reportIgnoredPolicies(options, prepared, server)
  server.applyForcedPolicies()
  return server
}

/** With `tenancy`, handlers run as its role, to which the policies apply in any case. */
function reportIgnoredPolicies(
  { engineLimits }: ClusterOptions,
  { users }: PreparedDatabase,
  server: DatabaseServer,
): DatabaseServer {
  const reason =
    'its row-level security policies are not applied, because it has no `tenancy`, and has shards, replicas or a program on its database'
  for (const user of users)
    if ('service' in user && !user.service.tenancy && server.peek(FORCED_POLICIES_SQL).length > 0)
      engineLimits?.add({ subject: user.name, reason, isUnreliable: false })
  return server
}

/** Programs log in as their own users, and simulated replicas need the superuser. */
function canApplyPolicies({ users }: PreparedDatabase, server: DatabaseServer): boolean {
  const hasReplica = server.observer !== undefined
  return !hasReplica && users.every((user) => 'service' in user)
}

function traceTelemetry(
  name: string,
  { scheduler, onTelemetry }: ClusterOptions,
): TelemetryListener {
  return (event) => {
    scheduler.note(name, 'telemetry', formatTelemetryEvent(event), () => ({ telemetry: event }))
    onTelemetry(event)
  }
}

/** Returns the reason why a process is unavailable, or nothing if it is serving. */
function explainUnavailability(
  { name, service, alive, lastExitReason, pausedUntilUs }: Process,
  ready: WeakSet<Incarnation>,
  { scheduler, network, rollout }: Pick<ClusterOptions, 'scheduler' | 'network' | 'rollout'>,
): readonly string[] {
  if (alive === undefined || !ready.has(alive)) return [`${name} is down: ${lastExitReason}`]
  if (rollout.isStopping(alive)) return [`${name} is stopping for a deploy`]
  const listenerProblem = network.explainMissingListener(service)
  if (listenerProblem !== undefined) return [listenerProblem]
  return pausedUntilUs > scheduler.nowUs ? [`${name} is paused`] : []
}

function findRunning(
  started: WeakMap<Incarnation, Stoppable>,
  incarnation: Incarnation | undefined,
): readonly RunningService[] {
  const stoppable = incarnation && started.get(incarnation)
  if (incarnation === undefined || stoppable === undefined) return []
  return [{ incarnation, ...stoppable }]
}

/**
 * Creates a database server. Each commit may crash one of the services that use the database. If
 * the chosen service has several instances, the instance that made the commit is preferred.
 */
function createDatabaseServer(
  clusterOptions: ClusterOptions,
  { name, postgres }: DatabaseSite,
  {
    users,
    databaseUsers,
    hooks,
  }: {
    readonly users: readonly (readonly Process[])[]
    readonly databaseUsers: readonly DatabaseUser[]
    readonly hooks: ServerHooks | undefined
  },
): DatabaseServer {
  const { seed, scheduler, faults, connectionsMax } = clusterOptions
  const hasProgram = databaseUsers.some((each) => 'program' in each)
  const isSynchronous = databaseUsers.some(needsQuorum)
  const onCommit = (ordinal: number, client: Incarnation): void => {
    clusterOptions.onCommit()
    hooks?.onCommit(ordinal, client)
    const serviceIndex = Math.floor(
      randomFor(seed, `commit target ${name}`, ordinal) * users.length,
    )
    const instances = users[serviceIndex] ?? []
    const process = instances.find((each) => each === client.process) ?? instances[0]
    if (process !== undefined) maybeCrashAtCommit({ seed, faults }, process, ordinal, name)
  }
  return new DatabaseServer({
    name,
    seed,
    scheduler,
    faults,
    postgres,
    clockError: chooseClockError(`db:${name}`, clusterOptions),
    onCommit,
    fencing: new FencingMonitor(name, clusterOptions.onFencingViolation),
    isSynchronous,
    limits: clusterOptions.engineLimits,
    wrapRunner: hooks?.wrapRunner,
    watchStatement: hooks?.watchStatement,
    connectionsMax: hasProgram || isSynchronous ? POSTGRES_CONNECTIONS_MAX : connectionsMax,
  })
}

function needsQuorum(user: DatabaseUser): boolean {
  return 'service' in user && user.service.db.durability === 'quorum'
}

/** PostgreSQL's default `max_connections`. An unmodified program's pool applies its own limit. */
const POSTGRES_CONNECTIONS_MAX = 100

/** The maximum clock error: an offset of 2 seconds and a drift of 17 seconds per day. */
const CLOCK_SKEW_MAX = { offsetMs: 2_000, driftPpm: 200 }

/** Chooses the clock error of a process or database server. */
function chooseClockError(
  name: string,
  { seed, faults }: Pick<ClusterOptions, 'seed' | 'faults'>,
): ClockError {
  if (!faults.maybeInjectPermanent('clock-skew', name)) return { offsetMs: 0, driftPpm: 0 }
  const signedRandom = (stream: string): number => 2 * randomFor(seed, `skew ${stream} ${name}`) - 1
  return {
    offsetMs: signedRandom('offset') * CLOCK_SKEW_MAX.offsetMs,
    driftPpm: signedRandom('drift') * CLOCK_SKEW_MAX.driftPpm,
  }
}

/** Makes `jwt()` trust the tokens of the workload. */
const ISSUER_VARIABLES = createTestIssuer().environment

type ServiceObservers = InstrumentOptions & Pick<ClusterOptions, 'onEmitted' | 'onHostStarted'>

/** The parts of the cluster that a service's process uses. */
interface ServiceEnvironment {
  readonly migrations: readonly Migration[]
  readonly server: DatabaseServer
  /** The replicas of all databases. The list is filled before the first process starts. */
  readonly replicas: readonly ProgramReplica[]
  readonly features: readonly ClusterFeature[]
  readonly discovery: SimulatedDiscovery
  readonly createTelemetryListener: Cluster['createTelemetryListener']
  readonly ready: WeakSet<Incarnation>
  readonly started: WeakMap<Incarnation, Stoppable>
}

/** Creates the main function of a service's processes. */
function createMain(
  tenant: DatabaseUser,
  clusterOptions: Pick<
    ClusterOptions,
    | 'rollout'
    | 'onWorker'
    | 'system'
    | 'broker'
    | 'modules'
    | 'access'
    | 'environment'
    | 'replacements'
  > &
    ServiceObservers,
  environment: ServiceEnvironment,
): ProcessMain {
  const { rollout, system, broker, modules, access } = clusterOptions
  if ('service' in tenant) {
    const current = { service: tenant.service, system }
    const versionOf = async (process: string): Promise<Version> => {
      const version = rollout.versionOf(process, current)
      const isIsolated = version === current && modules instanceof URL
      return isIsolated ? loadIsolatedVersion(modules, current) : version
    }
    const sources = {
      environment: clusterOptions.environment,
      replacements: clusterOptions.replacements,
    }
    return createServiceMain({
      rollout,
      versionOf,
      observers: clusterOptions,
      broker,
      access,
      ...sources,
      ...environment,
    })
  }
  return createProgramMain({
    ...environment,
    rollout,
    embed: (incarnation) =>
      new EmbeddedHoldfast(incarnation, { ...clusterOptions, ...environment }),
    service: tenant.program,
    ready: (incarnation) => environment.ready.add(incarnation),
  })
}

/** Creates the main function of a Holdfast service, which runs the same host as production does. */
function createServiceMain(
  options: ServiceEnvironment &
    Pick<ClusterOptions, 'rollout' | 'broker' | 'access' | 'environment' | 'replacements'> & {
      readonly versionOf: (process: string) => Promise<Version>
      readonly observers: ServiceObservers
    },
): ProcessMain {
  const { versionOf, migrations, server, discovery, createTelemetryListener, ready, started } =
    options
  return async (incarnation) => {
    const { world, name, process } = incarnation
    const { service, system } = await versionOf(process.name)
    const { handlerUs } = process.cpuCost
    const occupy = async (): Promise<void> => incarnation.occupy(handlerUs)
    const topology = new ServiceDiscovery(world, discovery.createLookups(incarnation))
    await topology.start()
    const pool = createConnectionPool(server, incarnation)
    const costed = handlerUs === 0 ? service : withCpuCost(service, occupy)
    const { watch, ...parts } = options.features.reduce<ServiceParts>(
      (equipped, feature) => feature.equip?.(equipped, incarnation) ?? equipped,
      { service: costed, system, world, connections: pool, watch: (handle) => handle },
    )
    const grace = options.environment?.['HOLDFAST_SHUTDOWN_GRACE_MS']
    const host = createServiceHost({
      ...parts,
      service: withStatementStacks(parts.service),
      system: withWorkloadClient(system),
      migrations,
      resolve: (target) => (topology.has(target) ? topology.resolve(target) : `http://${target}`),
      onUnreachable: (target) => topology.reportUnreachable(target),
      ...createInstruments(
        options.observers,
        incarnation,
        service.name,
        createTelemetryListener(name),
      ),
      onEmitted: (event) => options.observers.onEmitted?.(service.name, event),
      access: options.access,
      broker: options.broker?.connect(incarnation),
      shutdownGraceMs: readWorkerConfig({ HOLDFAST_SHUTDOWN_GRACE_MS: grace }).shutdownGraceMs,
      environment: {
        ...ISSUER_VARIABLES,
        ...stubVariables(system),
        ...simulatedWebhookSecrets(service),
        ...options.environment,
      },
      // The previous version of a rolling deploy may not have every dependency yet.
      replacements: options.replacements?.filter((each) =>
        service.dependencies.some((listed) => listed.name === each['~replacement'].name),
      ),
    })
    const handle = withBrowserSupport(
      system,
      service,
      watch(withWholeResponses(world.timers, host.handle)),
    )
    const listener = await world.network.listen({ host: service.name, port: PORT }, handle)
    await host.start()
    options.observers.onHostStarted?.(host, incarnation)
    ready.add(incarnation)
    const stop = async (): Promise<void> => {
      topology.stop()
      await host.drain()
      await listener.close()
    }
    options.rollout.onStop(incarnation, stop)
    started.set(incarnation, { stop, stats: () => host.stats(), inspect: () => host.inspect() })
    await never()
  }
}

/**
 * Returns the origins of each service that has several instances. Each instance has its own
 * hostname.
 */
function listInstanceOrigins(
  instances: Readonly<Record<string, number>>,
): ReadonlyMap<string, readonly string[]> {
  return new Map(
    Object.entries(instances)
      .filter(([, count]) => count > 1)
      .map(([name, count]) => [
        name,
        instanceNames(name, count).map((instance) => `http://${instance}`),
      ]),
  )
}

/**
 * Formats a telemetry event for the trace. It makes a single pass because it is on the hot path.
 */
function formatTelemetryEvent(event: TelemetryEvent): string {
  let text = ''
  for (const name of Object.keys(event)) {
    // The trace shows elsewhere why a call has failed, which work has, and whether an error was final.
    if (name === 'service' || name === 'isFinal' || name === 'work') continue
    if (name === 'detail' && event.type === 'call.completed') continue
    const value: unknown = event[name as keyof TelemetryEvent] // The name comes from `Object.keys`.
    if (text !== '') text += ' '
    text += `${name}=${name === 'error' ? describeError(value) : formatValue(value)}`
  }
  return text
}

function formatValue(value: unknown): string {
  if (typeof value === 'string') return value
  // These common values do not need `JSON.stringify`.
  if (value === undefined || typeof value === 'boolean') return String(value)
  return JSON.stringify(value) ?? 'undefined'
}
