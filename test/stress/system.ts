/**
 * The system for the stress tests. `writers` emits ordered (`kept`) and unordered (`loose`) events,
 * and `readers` records them.
 *
 * Each service has its own database on one real PostgreSQL server. They communicate through an
 * in-process network that drops some responses, which causes redeliveries.
 */
import { command, contract } from '../../src/calls/model/contract.ts'
import { event } from '../../src/core/model/event.ts'
import { type Schema, voidSchema } from '../../src/core/model/schema.ts'
import { service, type Service } from '../../src/services/model/service.ts'
import { sql } from '../../src/core/model/executor.ts'
import { system, type System } from '../../src/services/model/system.ts'
import { subscribe } from '../../src/core/model/subscription.ts'
import type { TelemetryEvent } from '../../src/core/telemetry/events.ts'
import type { Database } from '../../src/core/db/database.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import type { Network, World } from '../../src/core/base/world/world.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { HoldfastError } from '../../src/core/base/errors/error.ts'
import { type Relay } from '../../src/core/events/relay/relay.ts'
import { httpPush } from '../../src/services/host/http-push.ts'
import type { ServiceContext } from '../../src/services/context/service-context.ts'
import { connectPostgres, ensureDatabase } from '../../src/core/db/postgres/pool.ts'
import { createServiceRelay, createServiceServer, withWork } from '../support/service-server.ts'
import { HANDLER_OUTBOX } from '../../src/core/events/outbox/handler-outbox.ts'

/** The payload of every event. */
export interface Payload {
  readonly id: string
  readonly key: string
}

const Payload: Schema<Payload> = {
  '~standard': {
    version: 1,
    vendor: 'stress',
    validate: (value) =>
      typeof value === 'object' && value !== null && 'id' in value && 'key' in value
        ? { value: value as Payload }
        : { issues: [{ message: 'expected an object with id and key' }] },
  },
}

export const writers = contract('writers', {
  write: command({ input: voidSchema }),
  kept: event({ payload: Payload, orderingKey: (payload) => payload.key }),
  loose: event({ payload: Payload }),
})

const NO_MIGRATIONS = sql({ migrations: new URL('file:///nowhere/') })

const writersService: Service = service(writers, NO_MIGRATIONS, { handlers: { write: () => {} } })

const INSERT_SEEN = 'insert into seen (id, key) values ($1, $2)'

const readersService: Service = service(contract('readers', {}), NO_MIGRATIONS, {
  handlers: {},
  subscriptions: [
    subscribe(writers.kept, async ({ tx, event: payload }) => {
      await tx.query(INSERT_SEEN, [payload.id, payload.key])
    }),
    subscribe(writers.loose, async ({ tx, event: payload }) => {
      await tx.query(INSERT_SEEN, [payload.id, ''])
    }),
  ],
})

const stressSystem: System = system('stress', { services: [writersService, readersService] })

/** The running system. */
export interface StressSystem {
  readonly serviceContext: ServiceContext
  readonly source: Database
  readonly sourceUrl: string
  readonly target: Database
  /** Replaces the relay with a new one. For messages in flight, this is equivalent to a crash. */
  restart(): Promise<void>
  stop(): Promise<void>
}

export interface StressSystemOptions {
  /** The URL of a PostgreSQL server on which databases can be created. */
  readonly url: string
  /** The name prefix of the two databases. */
  readonly name: string
  readonly poolSize: number
  /** Called after the consumer has committed. The response is lost if it returns true. */
  readonly shouldLoseResponse: () => boolean
  readonly onTelemetry: (telemetry: TelemetryEvent) => void
  /** Populates the source database before the relay starts. */
  readonly before?: (source: Database) => Promise<void>
}

/** Creates and migrates both databases, then starts the consumer and the relay. */
export async function startStressSystem(options: StressSystemOptions): Promise<StressSystem> {
  const { url, name, poolSize, shouldLoseResponse, onTelemetry } = options
  const sourceUrl = await ensureDatabase(url, `${name}_writers`)
  const source = await openAndMigrate(sourceUrl, poolSize, SOURCE_SCHEMA)
  await options.before?.(source)
  const target = await openAndMigrate(
    await ensureDatabase(url, `${name}_readers`),
    poolSize,
    TARGET_SCHEMA,
  )
  const consumer = createServiceServer({
    ...createContext(readersService, target, onTelemetry),
    resolve: () => '',
  })
  const serviceContext = {
    ...createContext(
      writersService,
      source,
      onTelemetry,
      createLossySender((request) => consumer.handle(request), shouldLoseResponse),
    ),
    wake: () => running.wake(),
  }
  let running: Relay = createServiceRelay(serviceContext, httpPush(serviceContext))
  running.start()
  const restart = async (): Promise<void> => {
    const previous = running
    running = createServiceRelay(serviceContext, httpPush(serviceContext))
    running.start()
    await previous.stop()
  }
  const stop = async (): Promise<void> => {
    await running.stop()
    await consumer.drain()
    await Promise.all([source.close(), target.close()])
  }
  return { serviceContext, source, sourceUrl, target, restart, stop }
}

const SOURCE_SCHEMA = `
  create table effort (n int);
  create table written (id text primary key, key text not null, place bigserial)`

const TARGET_SCHEMA =
  'create table seen (place bigserial primary key, id text not null, key text not null)'

/** Opens a database without migrating it. */
export function openAt(url: string, poolSize: number): Database {
  return openDatabase(connectPostgres({ url, poolSize }), createWorld(NO_NETWORK))
}

async function openAndMigrate(url: string, poolSize: number, tables: string): Promise<Database> {
  const database = openAt(url, poolSize)
  await migrate(database, [{ number: 1, name: 'stress', sql: tables }])
  return database
}

function createContext(
  definition: Service,
  database: Database,
  onTelemetry: (telemetry: TelemetryEvent) => void,
  send: Network['send'] = NO_NETWORK,
): ServiceContext {
  return withWork({
    service: definition,
    system: stressSystem,
    world: createWorld(send),
    database,
    resolve: (target) => `http://${target}`,
    onTelemetry,
    outbox: HANDLER_OUTBOX,
    wake: () => {},
  })
}

const NO_NETWORK: Network['send'] = () => Promise.reject(new Error('there is no network'))

const listen: Network['listen'] = () =>
  Promise.reject(new Error('the stress test network does not support listening'))

function createWorld(send: Network['send']): World {
  return {
    clock: nodeClock,
    timers: nodeTimers,
    random: nodeRandom,
    network: { send, listen },
  }
}

/** Creates a sender that delivers every request to the consumer and drops some of the responses. */
function createLossySender(
  handle: ReturnType<typeof createServiceServer>['handle'],
  shouldLoseResponse: () => boolean,
): Network['send'] {
  return async (_, { method, path, headers, body, signal }) => {
    const response = await handle({
      method,
      path,
      headers,
      readBody: async () => body ?? new Uint8Array(),
      signal,
    })
    if (!shouldLoseResponse()) return response
    throw new HoldfastError('HF_CONNECTION_LOST', {
      detail: 'the stress test dropped this response',
    })
  }
}
