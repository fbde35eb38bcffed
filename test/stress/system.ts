/**
 * The system under stress: `writers` emits ordered and unordered events, `readers` writes them down.
 *
 * The two have a database each on one real PostgreSQL; between them is a network of this process that
 * loses answers, so that deliveries happen twice.
 */
import {
  command,
  contract,
  event,
  voidSchema,
  service,
  sql,
  system,
  subscribe,
  type Schema,
  type Service,
  type System,
} from '../../packages/holdfast/src/model/index.ts'
import type { TelemetryEvent } from '../../packages/holdfast/src/telemetry/index.ts'
import { type Database, migrate, openDatabase } from '../../packages/holdfast/src/db/index.ts'
import {
  type Network,
  nodeClock,
  nodeRandom,
  nodeTimers,
  type World,
} from '../../packages/holdfast/src/world/index.ts'
import { HoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import { createRelay, httpPush } from '../../packages/holdfast/src/messaging/index.ts'
import { createServiceServer } from '../../packages/holdfast/src/host/service-server.ts'
import type { Relay } from '../../packages/holdfast/src/messaging/relay/relay.ts'
import type { ServiceContext } from '../../packages/holdfast/src/context/index.ts'
import {
  connectPostgres,
  ensureDatabase,
} from '../../packages/holdfast/src/adapters/postgres/pool.ts'

/** What an event of the run carries. */
export interface Mark {
  readonly id: string
  readonly key: string
}

const Mark: Schema<Mark> = {
  '~standard': {
    version: 1,
    vendor: 'stress',
    validate: (value) =>
      typeof value === 'object' && value !== null && 'id' in value && 'key' in value
        ? { value: value as Mark }
        : { issues: [{ message: 'is not a mark' }] },
  },
}

/** What the writers promise. */
export const writers = contract('writers', {
  write: command({ input: voidSchema }),
  kept: event({ payload: Mark, orderingKey: (mark) => mark.key }),
  loose: event({ payload: Mark }),
})

const NOWHERE = sql({ migrations: new URL('file:///nowhere/') })

const writing: Service = service(writers, NOWHERE, { handlers: { write: () => {} } })

const SEEN = 'insert into seen (id, key) values ($1, $2)'

const reading: Service = service(contract('readers', {}), NOWHERE, {
  handlers: {},
  subscriptions: [
    subscribe(writers.kept, async ({ tx, event: mark }) => {
      await tx.query(SEEN, [mark.id, mark.key])
    }),
    subscribe(writers.loose, async ({ tx, event: mark }) => {
      await tx.query(SEEN, [mark.id, ''])
    }),
  ],
})

const whole: System = system('stress', { services: [writing, reading] })

/** The running system. */
export interface Stressed {
  readonly serviceContext: ServiceContext
  readonly source: Database
  readonly sourceUrl: string
  readonly target: Database
  /** Ends the relay as a crash would end its process, as far as its messages can tell, and starts anew. */
  restart(): Promise<void>
  stop(): Promise<void>
}

/** How the run is made. */
export interface StressedOptions {
  /** Of a PostgreSQL server whose databases may be created. */
  readonly url: string
  /** Begins the names of both. */
  readonly name: string
  readonly poolSize: number
  /** Share of the answers that are lost after the consumer committed. */
  readonly lostShare: number
  readonly onTelemetry: (fact: TelemetryEvent) => void
  /** What stands in the source before its relay starts. */
  readonly before?: (source: Database) => Promise<void>
}

/** Two migrated databases, a consumer, and a relay that runs. */
export async function startStressed(options: StressedOptions): Promise<Stressed> {
  const { url, name, poolSize, lostShare, onTelemetry } = options
  const sourceUrl = await ensureDatabase(url, `${name}_writers`)
  const source = await opened(sourceUrl, poolSize, WRITTEN)
  await options.before?.(source)
  const target = await opened(await ensureDatabase(url, `${name}_readers`), poolSize, READ)
  const consumer = createServiceServer({ ...siteOf(reading, target, onTelemetry), resolve: () => '' })
  const serviceContext = {
    ...siteOf(
      writing,
      source,
      onTelemetry,
      lossy((request) => consumer.handle(request), lostShare),
    ),
    wake: () => running.wake(),
  }
  let running: Relay = createRelay(serviceContext, httpPush(serviceContext))
  running.start()
  const restart = async (): Promise<void> => {
    const former = running
    running = createRelay(serviceContext, httpPush(serviceContext))
    running.start()
    await former.stop()
  }
  const stop = async (): Promise<void> => {
    await running.stop()
    await consumer.drain()
    await Promise.all([source.close(), target.close()])
  }
  return { serviceContext, source, sourceUrl, target, restart, stop }
}

const WRITTEN = `
  create table effort (n int);
  create table written (id text primary key, key text not null, place bigserial)`

const READ = 'create table seen (place bigserial primary key, id text not null, key text not null)'

/** A database of the real server, as it is. */
export function openAt(url: string, poolSize: number): Database {
  return openDatabase(connectPostgres({ url, poolSize }), worldOver(NO_NETWORK))
}

async function opened(url: string, poolSize: number, tables: string): Promise<Database> {
  const database = openAt(url, poolSize)
  await migrate(database, [{ number: 1, name: 'stress', sql: tables }])
  return database
}

function siteOf(
  one: Service,
  database: Database,
  onTelemetry: (fact: TelemetryEvent) => void,
  send: Network['send'] = NO_NETWORK,
): ServiceContext {
  return {
    service: one,
    system: whole,
    world: worldOver(send),
    database,
    resolve: (target) => `http://${target}`,
    onTelemetry,
    wake: () => {},
  }
}

const NO_NETWORK: Network['send'] = () => Promise.reject(new Error('there is no network'))

const listen: Network['listen'] = () => Promise.reject(new Error('nobody listens here'))

function worldOver(send: Network['send']): World {
  return {
    clock: nodeClock,
    timers: nodeTimers,
    random: nodeRandom,
    network: { send, listen },
  }
}

/** Carries every request to the consumer, and loses some of the answers. */
function lossy(handle: ReturnType<typeof createServiceServer>['handle'], lostShare: number): Network['send'] {
  return async (_, { method, path, headers, body, signal }) => {
    const answer = await handle({
      method,
      path,
      headers,
      readBody: async () => body ?? new Uint8Array(),
      signal,
    })
    if (nodeRandom.float() >= lostShare) return answer
    throw new HoldfastError('HF_CONNECTION_LOST', { detail: 'the stress run lost this answer' })
  }
}
