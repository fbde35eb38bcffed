/**
 * Runs one service on a real database without a network, for tests of the server pipeline.
 */
import type { ServiceContext } from '../../src/services/context/service-context.ts'
import { HoldfastError } from '../../src/core/base/errors/error.ts'
import type { Service } from '../../src/services/model/service.ts'
import type { System } from '../../src/services/model/system.ts'
import type { TelemetryEvent } from '../../src/core/telemetry/events.ts'
import type { Database } from '../../src/core/db/database.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import type { WireHandler, WireResponse } from '../../src/core/base/world/network.ts'
import type { World } from '../../src/core/base/world/world.ts'
import type { DatabaseEngine } from './databases.ts'
import { ManualNetwork } from './manual-world.ts'
import { createServiceServer, withWork } from './service-server.ts'
import { HANDLER_OUTBOX } from '../../src/core/events/outbox/handler-outbox.ts'

/** The parts of a request that a test chooses. The rest are those of a well-behaved caller. */
export interface RequestOptions {
  readonly method?: string
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  /** Strings and bytes are sent unchanged, and any other value as JSON. */
  readonly body?: unknown
  readonly signal?: AbortSignal
}

/** A response with its body parsed. */
export interface ParsedResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly text: string
  readonly json: Readonly<Record<string, unknown>>
}

/** A running service and its recorded telemetry events. */
export interface TestServer {
  readonly database: Database
  readonly telemetry: TelemetryEvent[]
  readonly network: ManualNetwork
  readonly handle: WireHandler
  readonly drain: () => Promise<void>
  readonly inFlight: () => number
  send(request: RequestOptions): Promise<ParsedResponse>
  /** Sends the request to the public port, as an external client. */
  sendPublic(request: RequestOptions): Promise<ParsedResponse>
  /** Evaluates a scalar SQL query as an integer. */
  queryNumber(text: string): Promise<number>
}

/** Serves a service on a database that already has its tables. */
export function createTestServer(
  database: Database,
  options: { readonly service: Service; readonly system: System },
): TestServer {
  const network = new ManualNetwork()
  const telemetry: TelemetryEvent[] = []
  const serviceContext: ServiceContext = withWork({
    // Tests send requests under any name. Access control has its own tests.
    access: 'audit',
    ...options,
    world: realWorld(network),
    database,
    resolve: (target) => `http://${target}:1`,
    onTelemetry: (event) => event.type !== 'access.denied' && telemetry.push(event),
    outbox: HANDLER_OUTBOX,
    wake: () => {},
  })
  const { handle, ...server } = createServiceServer(serviceContext)
  return {
    database,
    telemetry,
    network,
    handle,
    drain: () => server.drain(),
    inFlight: () => server.inFlight(),
    send: async (request) => parseResponse(await handle(buildRequest(request))),
    sendPublic: async (request) => parseResponse(await server.handlePublic(buildRequest(request))),
    queryNumber: async (text) => {
      const { rows } = await database.query<{ n: number }>(`select (${text})::int as n`)
      return rows[0]?.n ?? 0
    },
  }
}

/** Creates a database with the framework's tables and the given ones. */
export async function createDatabaseWithTables(
  engine: DatabaseEngine,
  tables: string,
): Promise<Database> {
  const database = openDatabase(await engine.fresh('core'), realWorld(new ManualNetwork()))
  await migrate(database, [{ number: 1, name: 'tables', sql: tables }])
  return database
}

/** Uses the real clock, because the database runs in real time. */
function realWorld(network: ManualNetwork): World {
  return { clock: nodeClock, timers: nodeTimers, random: nodeRandom, network }
}

function buildRequest(request: RequestOptions): Parameters<TestServer['handle']>[0] {
  const { method = 'POST', path, headers = {}, body, signal } = request
  const bytes = encodeBody(body)
  const type = body === undefined ? {} : { 'content-type': 'application/json' }
  return {
    method,
    path,
    headers: { ...type, ...headers },
    readBody: async (bytesMax) => {
      if (bytes.length <= bytesMax) return bytes
      throw new HoldfastError('HF_BODY_TOO_LARGE', { detail: `over ${bytesMax} bytes` })
    },
    signal: signal ?? new AbortController().signal,
  }
}

function encodeBody(body: unknown): Uint8Array {
  if (body === undefined) return new Uint8Array()
  if (body instanceof Uint8Array) return body
  return new TextEncoder().encode(typeof body === 'string' ? body : JSON.stringify(body))
}

function parseResponse({ status, headers, body }: WireResponse): ParsedResponse {
  const text = new TextDecoder().decode(body)
  const json: unknown = text === '' ? {} : JSON.parse(text)
  return { status, headers, text, json: Object.fromEntries(Object.entries(json ?? {})) }
}
