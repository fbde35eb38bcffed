/**
 * Runs services in a `ManualWorld`, connected by its in-memory network. The clock is manual, so
 * nothing depends on the machine's speed. Without the `database` option, their operations must be
 * queries that run no SQL.
 */
import type { PublicOptions } from '../../src/services/context/service-context.ts'
import type { Server } from '../../src/services/server/server.ts'
import { type DatabaseDeclaration, sql, type SqlExecutor } from '../../src/core/model/executor.ts'
import { type ExternalService, system } from '../../src/services/model/system.ts'
import type { Service } from '../../src/services/model/service.ts'
import type { TelemetryEvent } from '../../src/core/telemetry/events.ts'
import type { Database, Transaction } from '../../src/core/db/database.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import type { IncomingRequest } from '../../src/core/base/world/network.ts'
import { pglite } from './databases.ts'
import type { ManualWorld } from './manual-world.ts'
import { createServiceServer, withWork } from './service-server.ts'
import { HANDLER_OUTBOX } from '../../src/core/events/outbox/handler-outbox.ts'

/** The database declaration for these services. Its migrations are never read. */
export const noDatabase: DatabaseDeclaration<SqlExecutor> = sql({
  migrations: new URL('./', import.meta.url),
})

/** The parts of a request that a test chooses. The default is `GET` from 203.0.113.1. */
export type TestRequest = Partial<IncomingRequest> & { readonly path: string }

/** The parts of a response that tests inspect. */
export interface TestResponse {
  readonly status: number
  readonly text: string
  readonly code: string | undefined
}

/** Running services. Requests go to the first one. */
export interface ManualServices {
  readonly telemetry: readonly TelemetryEvent[]
  readonly sendPublic: (request: TestRequest) => Promise<TestResponse>
  readonly sendInternal: (request: TestRequest) => Promise<TestResponse>
}

/** Starts the services. All but the first listen at `http://<name>:1`. */
export async function startServices(
  world: ManualWorld,
  services: readonly [Service, ...Service[]],
  options: {
    readonly public?: PublicOptions
    readonly database?: Database
    readonly external?: readonly ExternalService[]
  } = {},
): Promise<ManualServices> {
  const telemetry: TelemetryEvent[] = []
  const start = (service: Service): Server =>
    createServiceServer(
      withWork({
        service,
        system: system('test', { services, external: options.external ?? [] }),
        world,
        database: options.database ?? database,
        public: options.public,
        // Tests send requests under any name. Access control has its own tests.
        access: 'audit',
        resolve: (target) => `http://${target}:1`,
        onTelemetry: (event) => telemetry.push(event),
        outbox: HANDLER_OUTBOX,
        wake: () => {},
      }),
    )
  const [first, ...others] = services
  await Promise.all(
    others.map((service) =>
      world.network.listen({ host: service.name, port: 1 }, start(service).handle),
    ),
  )
  const { handle, handlePublic } = start(first)
  return {
    telemetry,
    sendPublic: (request) => send(handlePublic, request),
    sendInternal: (request) => send(handle, request),
  }
}

/** Opens an embedded database with these tables, on the world's clock. The test must close it. */
export async function manualDatabase(world: ManualWorld, tables: string): Promise<Database> {
  const opened = openDatabase(await pglite.fresh('core'), world)
  await migrate(opened, [{ number: 1, name: 'tables', sql: tables }])
  return opened
}

async function send(handle: Server['handle'], request: TestRequest): Promise<TestResponse> {
  const { status, body } = await handle({
    method: 'GET',
    headers: {},
    remoteAddress: '203.0.113.1',
    readBody: () => new Uint8Array(),
    signal: new AbortController().signal,
    ...request,
  })
  const text = Buffer.from(body).toString()
  return { status, text, code: /"code":"(\w+)"/.exec(text)?.[1] }
}

function unsupported(): never {
  throw new Error('services in a manual world have no database')
}

const transaction: Transaction = {
  schema: 'hf',
  application: { query: unsupported, defer: unsupported },
  deferAll: unsupported,
  sendDeferred: async () => {},
  addCheck: unsupported,
  query: unsupported,
  queryAll: unsupported,
  script: unsupported,
  beforeCommit: unsupported,
  afterCommit: unsupported,
  frameworkQuery: unsupported,
  frameworkQueryAll: unsupported,
  frameworkDefer: unsupported,
  savepoint: unsupported,
  restart: unsupported,
}

const database: Database = {
  exclusive: true,
  query: unsupported,
  queryAll: unsupported,
  transaction: (_options, work) => work(transaction),
  close: async () => {},
}
