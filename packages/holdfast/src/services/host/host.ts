/**
 * The service host runs one declared service: its server, relay, health checks and shutdown.
 *
 * The host depends on neither Node nor the simulator. It receives a `World` and a connection pool,
 * so the simulator runs the same code as production.
 *
 * Invariants:
 *   H1. Nothing is served before the migrations are applied and the declared subscriptions are
 *       active.
 *   H2. Draining happens in order: new work is rejected, in-flight work finishes, the relay
 *       releases its leases, and only then are the broker connection and the database closed. The
 *       response to an accepted request is never cut off.
 */
import { Deadline } from '../../core/base/time/deadline.ts'
import { SHUTDOWN_GRACE_MS } from '../config/config.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { createBroker } from '../../extensions/brokers/publishing.ts'
import { httpPush } from './http-push.ts'
import { withSendSpans } from '../../core/events/transport/traced-broker.ts'
import { EVENTS_PATH } from '../../core/http/headers.ts'
import type { Permits } from '../../calls/client/client.ts'
import type { Server } from '../server/server.ts'
import { withCors } from '../server/http/cors.ts'
import type { ServiceContext } from '../context/service-context.ts'
import type { ServiceSnapshot } from '../../core/metrics/snapshot.ts'
import { borrowPool } from '../../core/worker/borrowed-pool.ts'
import { checkReplacements, ServiceDependencies } from '../../core/worker/dependencies.ts'
import { createServiceServer } from './service-server.ts'
import type { Use } from '../../core/model/dependency.ts'
import type { MigrateResult } from '../../core/db/migrations/migrate.ts'
import type { IncomingRequest, WireHandler } from '../../core/base/world/network.ts'
import type { Health, Phase } from './health.ts'
import type { HostOptions } from './host-options.ts'
import { RunningDatabase } from '../../core/worker/create-worker.ts'
import type { HostFeatures } from './service-extension.ts'
import {
  type CreateDatabaseHost,
  openSingleDatabase,
  type ServiceDatabases,
} from './service-databases.ts'
import { OperatorOverrides } from '../../core/runtime/active-overrides.ts'

export type { HostOptions } from './host-options.ts'

/** Starts and stops one service and handles its requests. */
export interface ServiceHost {
  /**
   * Handles calls, event deliveries, `/livez` and `/readyz`. Before `start` completes, it reports
   * that the service is not ready.
   */
  readonly handle: WireHandler
  /**
   * Handles requests from untrusted clients: only declared routes, and no internal headers
   * (`docs/operate/public-port.md`).
   */
  readonly handlePublic: WireHandler
  readonly health: Health
  /**
   * Creates the dependencies, migrates the database and starts the relay. If it fails, call `drain`.
   *
   * @throws HF_CONFIG_INVALID, HF_DEPENDENCY_FAILED, HF_DB_*, HF_MIGRATION_*, HF_BROKER_*
   */
  start(): Promise<void>
  /**
   * Rejects new work, waits for in-flight work up to the longest accepted deadline, and then shuts
   * down.
   */
  drain(): Promise<void>
  /** Returns the resources in use. After draining, any count other than zero indicates a leak. */
  stats(): HostStats
  /** Returns the service's current state. It never rejects, and takes at most about 2 seconds. */
  inspect(): Promise<ServiceSnapshot>
}

/**
 * The resources that a service is using: its in-flight requests, and the permits of its outgoing
 * calls by upstream.
 */
export interface HostStats {
  readonly inFlight: number
  readonly permits: readonly Permits[]
}

/** The databases by `ServiceHost.health`, which keeps them out of the public interface. */
const internals = new WeakMap<Health, ServiceDatabases>()

const servers = new WeakMap<Health, Server>()

/** Starts to end a host's uploads, downloads and event streams, which would keep its port open. */
export function drainTransfers({ health }: ServiceHost): void {
  void servers.get(health)?.transfers.drain()
}

/** Returns the databases of a host that `createServiceHost` has created. */
export function databasesOf({ health }: ServiceHost): ServiceDatabases {
  const databases = internals.get(health)
  assert(databases !== undefined, 'a host must come from createServiceHost')
  return databases
}

/** Returns the context of a host's only database, or of its first shard. */
export function serviceContextOf(host: ServiceHost): ServiceContext {
  return databasesOf(host).first.context
}

/** What a host gets from the layers above the core. */
export interface HostParts extends Pick<ServiceContext, 'externalLeases' | 'parseMultipart'> {
  readonly features: HostFeatures
}

function openDatabases(
  options: HostOptions,
  parts: HostParts & Pick<ServiceContext, 'shutdown'>,
  use: Use,
): ServiceDatabases {
  const { features, ...adapters } = parts
  const operatorOverrides = new OperatorOverrides()
  const createHost: CreateDatabaseHost = (connections, shard) =>
    new RunningDatabase({ ...options, connections }, features, {
      ...shard,
      use,
      operatorOverrides,
      ...adapters,
    })
  const [several] = features.used.flatMap((each) => each.openDatabases?.(options, createHost) ?? [])
  return several ?? openSingleDatabase(options, createHost)
}

/** Creates the host of a service. It does nothing until `start` is called. */
export function createServiceHost(options: HostOptions, parts: HostParts): ServiceHost {
  const { service, system, world, migrations } = options
  let preparing: Promise<MigrateResult> | undefined
  const prepare = (): Promise<MigrateResult> => (preparing ??= databases.prepare())
  const pool = borrowPool(service, () => prepare().then(() => serviceContext.database))
  const dependencies = new ServiceDependencies(service, world.timers, options, pool)
  const { shutdownGraceMs = SHUTDOWN_GRACE_MS.fallback } = options
  const shutdown: { deadline?: Deadline } = {}
  const beginShutdown = (): unknown =>
    (shutdown.deadline ??= Deadline.in(world.clock, shutdownGraceMs))
  const databases: ServiceDatabases = openDatabases(
    options,
    { ...parts, shutdown },
    dependencies.use,
  )
  const serviceContext = databases.first.context
  let phase: Phase = 'starting'
  const enterPhase = (next: Phase, detail: string): void => {
    phase = next
    for (const { inspector } of databases.all) inspector.phase = next
    serviceContext.onTelemetry({ type: 'lifecycle', service: service.name, phase, detail })
  }
  const rpcServer = createServiceServer(serviceContext)
  const broker = createBroker(serviceContext, options.broker ?? httpPush)
  for (const each of databases.all)
    each.attach(rpcServer.calls, withSendSpans(broker, options.tracer))
  const health = databases.createHealth(() => phase)
  const serviceHealth: Health = {
    ...health,
    failReadiness() {
      beginShutdown()
      health.failReadiness()
    },
  }
  internals.set(serviceHealth, databases)
  servers.set(serviceHealth, rpcServer)
  const drain = async (): Promise<void> => {
    beginShutdown()
    enterPhase('draining', `requests in flight: ${rpcServer.inFlight()}`)
    // Stop consuming before the server drains. Otherwise messages already fetched from the broker
    // would be rejected and redelivered.
    await broker.receiver?.stop()
    await Promise.all([rpcServer.drain(), databases.stopWorkers()])
    await Promise.all(databases.all.map((each) => each.stopRelay()))
    await broker.receiver?.close()
    const unclosed = await dependencies.close()
    await databases.close()
    enterPhase('stopped', describeStop(unclosed))
  }
  let drainPromise: Promise<void> | undefined
  return {
    health: serviceHealth,
    stats: () => ({ inFlight: rpcServer.inFlight(), permits: rpcServer.permits() }),
    inspect: async () => ({
      ...(await databases.inspect(rpcServer)),
      ...inspectOverrides(serviceContext),
    }),
    ...createHandlers(options, serviceHealth, rpcServer),
    async start() {
      enterPhase('starting', `migrations declared: ${migrations.length}`)
      checkReplacements(system, options.replacements)
      // This comes first, so that a release with an invalid configuration migrates nothing.
      await dependencies.open(serviceContext)
      rpcServer.verify()
      const migrated = await prepare()
      // Initialize the HTTP client now, so that the first call does not spend part of its deadline
      // on that.
      if (options.service.uses.length > 0) await world.network.prepare?.()
      await broker.receiver?.start(rpcServer.handle)
      databases.start()
      enterPhase('ready', describeMigrations(migrated))
    },
    drain: () => (drainPromise ??= drain()),
  }
}

type RequestHandlers = Pick<ServiceHost, 'handle' | 'handlePublic'>

/** Serves health checks, and passes all other requests to the RPC server. */
function createHandlers(
  { service, system }: HostOptions,
  serviceHealth: Health,
  rpcServer: Server,
): RequestHandlers {
  return {
    handle: async (request) =>
      (await (isConsumerProbe(request)
        ? (rpcServer.accessControl.checkProbe(request) ?? serviceHealth.consumerReadiness())
        : serviceHealth.handle(request))) ?? (await rpcServer.handle(request)),
    handlePublic: withCors({ services: [service], http: system.http }, async (request) => {
      const response = await serviceHealth.handle(request)
      if (response === undefined) return rpcServer.handlePublic(request)
      return rpcServer.formatError?.(request, response) ?? response
    }),
  }
}

function inspectOverrides({
  operatorOverrides,
  world,
}: ServiceContext): Pick<ServiceSnapshot, 'overrides'> {
  const active = operatorOverrides?.list(world.clock.monotonicMs()) ?? []
  const overrides = active.map(({ stored, hasMatched }) => Object.assign({ hasMatched }, stored))
  return overrides.length === 0 ? {} : { overrides }
}

function describeStop(unclosed: readonly string[]): string {
  const suffix = unclosed.length === 0 ? '' : `; failed to close: ${unclosed.join(', ')}`
  return `nothing in flight${suffix}`
}

function describeMigrations({ applied, adopted, newer }: MigrateResult): string {
  const serviceMigrations = applied.filter(({ scope }) => scope === 'service')
  const byOtherTool =
    adopted.length === 0 ? '' : `; already applied by another tool: ${adopted.length}`
  const files = serviceMigrations.map(({ fileName }) => fileName).join(', ')
  const withoutFiles = applied.length === 0 ? 'none' : "only Holdfast's own"
  const summary = `migrations applied: ${files || withoutFiles}${byOtherTool}`
  if (newer.length === 0) return summary
  const newerFiles = newer.map(({ scope, fileName }) => `${scope}/${fileName}`)
  return `${summary}; by a newer release: ${newerFiles.join(', ')}`
}

/**
 * A relay sends a GET request to the events path to find out whether a failure was caused by an
 * event or by an unhealthy consumer.
 */
function isConsumerProbe({ method, path }: IncomingRequest): boolean {
  return path === EVENTS_PATH && method === 'GET'
}
