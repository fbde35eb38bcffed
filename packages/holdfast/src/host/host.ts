/**
 * Runs one declared service: its arrows, its relay, its health, its end.
 *
 * The host knows neither Node nor the simulation: it is given a `World` and connections, so that what
 * is simulated is what runs.
 *
 * Invariants:
 *   H1. Nothing is served before the migrations are applied and the declared subscriptions are active.
 *   H2. Drain is ordered: new work is refused, running work ends, the relay puts its leases back, and
 *       only then the broker is left and the database is closed. An answer that was promised is not cut off.
 */
import { activateSubscriptions } from '../outbox/index.ts'
import { type BrokerOf, httpPush, relay } from '../messaging/index.ts'
import { EVENTS_PATH, type Permits } from '../rpc/index.ts'
import type { PublicOptions, Site } from '../context/index.ts'
import { server } from './service-server.ts'
import { vacate } from '../coordination/index.ts'
import { edgeOperations, type Service, type System } from '../model/index.ts'
import type { Observe } from '../telemetry/index.ts'
import {
  type Connections,
  migrate,
  type Migrated,
  type Migration,
  openDatabase,
} from '../db/index.ts'
import type { IncomingRequest, WireHandler, World } from '../world/index.ts'
import { type Health, health, type Phase } from './health.ts'

/** Everything that a service needs to run. */
export interface HostOptions {
  readonly service: Service
  readonly system: System
  readonly world: World
  readonly connections: Connections
  /** The service's own migrations, read beforehand (`readMigrations`). */
  readonly migrations: readonly Migration[]
  /** The origin of a service of the system. */
  readonly resolve: Site['resolve']
  /** Hears of callees that could not be reached. @defaultValue nobody listens */
  readonly unreachable?: (target: string) => void
  /** For foreign services. @defaultValue none */
  readonly credentials?: Site['credentials']
  /** How `handleStranger` treats requests. @defaultValue no trusted proxies and a 5 s deadline */
  readonly public?: PublicOptions | undefined
  readonly observe: Observe
  /** What carries its events. @defaultValue `httpPush` */
  readonly broker?: BrokerOf | undefined
}

/** A service that can be started, asked and stopped. */
export interface ServiceHost {
  /** Answers calls, event deliveries, `/livez` and `/readyz`. Usable before `start`: then it is not ready. */
  readonly handle: WireHandler
  /** Handles requests from untrusted clients: only declared routes, and no internal headers (`docs/public-port.md`). */
  readonly handleStranger: WireHandler
  readonly health: Health
  /** Migrates the database and begins to relay. @throws HF_DB_*, HF_MIGRATION_*, HF_BROKER_* */
  start(): Promise<void>
  /** Refuses new work, finishes what runs within the longest accepted deadline, stops and closes. */
  drain(): Promise<void>
  /** What it holds now: all zeros once it has drained, or something was not given back. */
  ledger(): HostLedger
}

/** What a service holds: requests that it answers, and permits of its own calls, by callee. */
export interface HostLedger {
  readonly inFlight: number
  readonly permits: readonly Permits[]
}

/** Makes the host of a service. Nothing happens before `start`. */
export function hostService(options: HostOptions): ServiceHost {
  const { service, system, world, connections, migrations, resolve, unreachable, observe } = options
  const { broker: brokerOf = httpPush } = options
  const database = openDatabase(connections, world)
  let phase: Phase = 'starting'
  const enter = (next: Phase, detail: string): void => {
    phase = next
    observe({ fact: 'lifecycle', service: service.name, phase, detail })
  }
  const site: Site = {
    service,
    system,
    world,
    database,
    resolve,
    ...(unreachable === undefined ? {} : { unreachable }),
    credentials: options.credentials,
    public: options.public,
    observe,
    wake: (edges) => events.wake(edges),
  }
  const calls = server(site)
  const broker = brokerOf(site)
  const events = relay(site, broker)
  const vital = health(
    database,
    world,
    () => phase,
    () => events.health(),
  )
  const drain = async (): Promise<void> => {
    enter('draining', `requests in flight: ${calls.inFlight()}`)
    // While the gate is open: what the broker handed over would be refused otherwise, and come again.
    await broker.intake?.stop()
    await calls.drain()
    await events.stop()
    await broker.intake?.close()
    await database.close()
    enter('stopped', 'nothing in flight')
  }
  let drained: Promise<void> | undefined
  return {
    health: vital,
    ledger: () => ({ inFlight: calls.inFlight(), permits: calls.permits() }),
    handle: async (request) =>
      (await (isAskedForSign(request) ? vital.consumerReadiness() : vital.answer(request))) ??
      (await calls.handle(request)),
    handleStranger: async (request) =>
      (await vital.answer(request)) ?? (await calls.handleStranger(request)),
    async start() {
      enter('starting', `migrations declared: ${migrations.length}`)
      const migrated = await migrate(database, migrations)
      // Nobody else can have this database open, so whoever held its leases is dead.
      if (database.exclusive) await vacate(database)
      await activateSubscriptions(site)
      // The deadline of the first call is as short as any.
      if (callsOverHttp(options)) await world.network.prepare?.()
      await broker.intake?.start(calls.handle)
      events.start()
      enter('ready', wordsOf(migrated))
    },
    drain: () => (drained ??= drain()),
  }
}

function wordsOf({ applied, newer }: Migrated): string {
  const own = applied.filter(({ scope }) => scope === 'service')
  const words = `migrations applied: ${own.map(({ fileName }) => fileName).join(', ') || 'none'}`
  if (newer.length === 0) return words
  const others = newer.map(({ scope, fileName }) => `${scope}/${fileName}`)
  return `${words}; by a newer release: ${others.join(', ')}`
}

/** Whoever sends events asks by a GET, at the same place, whether an event is to blame or the service is unwell. */
function isAskedForSign({ method, path }: IncomingRequest): boolean {
  return path === EVENTS_PATH && method === 'GET'
}

/** True unless every edge of the service uses the multiplexed transport. External services always use HTTP. */
function callsOverHttp({ service, system }: HostOptions): boolean {
  const strangers = new Set(system.foreign.map(({ name }) => name))
  return service.uses.some(
    (edge) =>
      strangers.has(edge['~edge'].target) ||
      edgeOperations(edge).some(({ policy }) => policy.edge.transport === 'http'),
  )
}
