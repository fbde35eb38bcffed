/**
 * The service host runs one declared service: its server, relay, health checks and shutdown.
 *
 * The host depends on neither Node nor the simulator. It receives a `World` and a connection pool,
 * so the simulator runs the same code as production.
 *
 * Invariants:
 *   nothing-is-served-before-activation: Nothing is served before the migrations are applied and the declared
 *     subscriptions are active.
 *   host-drains-in-order: Draining happens in order: new work is rejected, in-flight work finishes, the relay releases
 *     its leases, and only then are the broker connection and the database closed. The response to an accepted request
 *     is never cut off.
 */
import { Deadline } from '../../core/base/time/deadline.ts'
import { SHUTDOWN_GRACE_MS } from '../../core/worker/worker-config.ts'
import { EVENTS_PATH } from '../../core/http/headers.ts'
import type { Permits } from '../../calls/client/client.ts'
import { createRpcServer, type Server } from '../server/server.ts'
import { withCors } from '../server/http/cors.ts'
import type { ServiceContext } from '../context/service-context.ts'
import type { ServiceSnapshot } from '../metrics/snapshot.ts'
import { borrowPool } from '../../core/worker/borrowed-pool.ts'
import { checkReplacements, Dependencies } from '../../core/worker/dependencies.ts'
import type { MigrateResult } from '../../core/schema/migrate.ts'
import type { IncomingRequest, WireHandler } from '../../core/base/world/network.ts'
import type { Health, Phase } from './health.ts'
import type { HostOptions } from './host-options.ts'
import type { ServiceDatabases } from './service-databases.ts'
import type { ServiceTarget } from './service-extension.ts'
import { startBroker } from './broker-record.ts'
import { createServiceWorkers, type HostParts } from './service-workers.ts'
import { ServiceInspector } from '../metrics/service-inspector.ts'
import type { EventReceiver } from '../server/types.ts'
import { describeMigrations, describeStop } from '../../core/worker/launch-worker.ts'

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
   * (`docs/services/deploy.md`).
   */
  readonly handlePublic: WireHandler
  readonly health: Health
  /** The workers of its databases. */
  readonly databases: ServiceDatabases
  /** Starts to end its uploads, downloads and event streams, which would keep its port open. */
  drainTransfers(): void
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

/** Returns the context of a host's only database, or of its first shard. */
export function serviceContextOf({ databases }: ServiceHost): ServiceContext {
  return databases.first.runtime
}

/** Returns the target for the operator actions on a running service. */
export function targetOf({ databases }: ServiceHost): ServiceTarget {
  const { work, system, service, world, database, keyring } = databases.first.runtime
  const all = databases.all.map(({ runtime }) => runtime.database)
  return {
    work,
    system,
    service,
    world,
    keyring,
    database,
    databases: all,
    running: databases.all,
    serviceDatabases: databases,
  }
}

/** Creates the host of a service. It does nothing until `start` is called. */
export function createServiceHost(options: HostOptions, parts: HostParts): ServiceHost {
  const { service, system, world, migrations } = options
  let preparing: Promise<MigrateResult> | undefined
  const prepare = (): Promise<MigrateResult> => (preparing ??= databases.prepare())
  const pool = borrowPool(service, () => prepare().then(() => serviceContext.database))
  const dependencies = new Dependencies(service, world.timers, options, pool)
  const { shutdownGraceMs = SHUTDOWN_GRACE_MS.fallback } = options
  const shutdown: { deadline?: Deadline } = {}
  const beginShutdown = (): unknown =>
    (shutdown.deadline ??= Deadline.in(world.clock, shutdownGraceMs))
  const inspector = new ServiceInspector(system, service)
  const onTelemetry = inspector.tap(options.onTelemetry)
  const { databases, calls, broker } = createServiceWorkers({ ...options, onTelemetry }, parts, {
    use: dependencies.use,
    shutdown,
  })
  const serviceContext: ServiceContext = databases.first.runtime
  let phase: Phase = 'starting'
  const enterPhase = (next: Phase, detail: string): void => {
    phase = next
    serviceContext.onTelemetry({ type: 'lifecycle', service: service.name, phase, detail })
  }
  const topics = parts.topicReaderOf(serviceContext)
  const receive: EventReceiver = (request, given) =>
    databases.first.consumer.receive(request, { ...given, topics })
  const rpcServer = createRpcServer(serviceContext, receive, calls)
  const health = beginningShutdown(
    databases.createHealth(() => phase),
    beginShutdown,
  )
  const drain = async (): Promise<void> => {
    beginShutdown()
    enterPhase('draining', `requests in flight: ${rpcServer.inFlight()}`)
    // Stop consuming before the server drains. Otherwise messages already fetched from the broker
    // would be rejected and redelivered.
    await broker.receiver?.stop()
    await Promise.all([rpcServer.drain(), databases.stopLoops()])
    await Promise.all(databases.all.map((each) => each.stopRelay()))
    await broker.receiver?.close()
    const unclosed = await dependencies.close()
    await databases.close()
    enterPhase('stopped', describeStop(unclosed))
  }
  let drainPromise: Promise<void> | undefined
  return {
    health,
    stats: () => ({ inFlight: rpcServer.inFlight(), permits: rpcServer.permits() }),
    databases,
    drainTransfers: () => void rpcServer.transfers.drain(),
    async inspect() {
      const [snapshot, replicas] = await Promise.all([
        databases.inspect(phase),
        phase === 'ready' ? serviceContext.replicas?.inspect() : undefined,
      ])
      const own = inspector.inspect(rpcServer.inFlight(), calls.breakers())
      return { ...snapshot, ...own, ...(replicas && { replicas }) }
    },
    ...createHandlers(options, health, rpcServer),
    async start() {
      enterPhase('starting', `migrations declared: ${migrations.length}`)
      checkReplacements(system.services, options.replacements)
      // This comes first, so that a release with an invalid configuration migrates nothing.
      await dependencies.open(serviceContext)
      rpcServer.verify()
      const migrated = await prepare()
      // Initialize the HTTP client now, so that the first call does not spend part of its deadline
      // on that.
      if (options.service.uses.length > 0) await world.network.prepare?.()
      await startBroker(serviceContext, broker, rpcServer.handle)
      databases.start()
      enterPhase('ready', describeMigrations(migrated))
    },
    drain: () => (drainPromise ??= drain()),
  }
}

/** The time for the shutdown counts from the moment at which readiness fails. */
function beginningShutdown(health: Health, beginShutdown: () => unknown): Health {
  return {
    ...health,
    failReadiness() {
      beginShutdown()
      health.failReadiness()
    },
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

/**
 * A relay sends a GET request to the events path to find out whether a failure was caused by an
 * event or by an unhealthy consumer.
 */
function isConsumerProbe({ method, path }: IncomingRequest): boolean {
  return path === EVENTS_PATH && method === 'GET'
}
