/**
 * Runs services in a `ManualWorld` for the authentication tests, and records everything they send.
 */
import { inspect } from 'node:util'
import type { ServiceContext } from '../../../src/services/context/service-context.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { type ExternalService, system, type System } from '../../../src/services/model/system.ts'
import type { Service } from '../../../src/services/model/service.ts'
import type { TelemetryEvent } from '../../../src/core/telemetry/events.ts'
import type { WireHandler } from '../../../src/core/base/world/network.ts'
import type { ManualWorld } from '../../support/manual-world.ts'
import { createServiceServer, withWork } from '../../support/service-server.ts'
import { hooksOf } from '../../../src/services/host/service-checks.ts'
import { HANDLER_OUTBOX } from '../../../src/core/events/outbox/handler-outbox.ts'

/** A request, such as `send('POST /orders', headers, body)`. */
export type Send = (
  route: string,
  headers?: Readonly<Record<string, string>>,
  options?: { readonly body?: unknown; readonly from?: string },
) => Promise<{
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly cookies: readonly string[]
  readonly text: string
}>

/** Running services. Requests go to the first one. */
export interface Harness {
  readonly send: Send
  readonly sendInternal: Send
  readonly telemetry: readonly TelemetryEvent[]
  /** Returns all telemetry, responses and outgoing requests as text. */
  transcript(): string
}

/** Starts the services. Without a database, their handlers must run no SQL. */
export async function startHarness(
  world: ManualWorld,
  services: readonly [Service, ...Service[]],
  options: Partial<
    Pick<ServiceContext, 'database' | 'environment' | 'public' | 'hooks' | 'access'>
  > & {
    readonly external?: readonly ExternalService[]
    readonly clients?: System['clients']
    readonly http?: Parameters<typeof system>[1]['http']
  } = {},
): Promise<Harness> {
  const telemetry: TelemetryEvent[] = []
  const responses: unknown[] = []
  const start = (service: Service): ReturnType<typeof createServiceServer> =>
    createServiceServer(
      withWork({
        service,
        system: system('test', {
          services,
          external: options.external ?? [],
          clients: options.clients ?? [],
          http: options.http ?? {},
        }),
        world,
        database: noSql,
        // `sendInternal` stands for any other service. Edges are tested elsewhere.
        access: 'audit',
        ...options,
        hooks: [
          hooksOf({ service, database: options.database ?? noSql }),
          ...(options.hooks ?? []),
        ],
        resolve: (target) => `http://${target}:1`,
        onTelemetry: (event) => telemetry.push(event),
        outbox: HANDLER_OUTBOX,
        wake: () => {},
      }),
    )
  const [first, ...others] = services
  await Promise.all(
    others.map(async (each) =>
      world.network.listen({ host: each.name, port: 1 }, start(each).handle),
    ),
  )
  const server = start(first)
  server.verify()
  const sender =
    (handle: WireHandler): Send =>
    async (route, headers = {}, { body, from = '203.0.113.1' } = {}) => {
      const [method = '', path = ''] = route.split(' ')
      const response = await handle({
        method,
        path,
        headers: { 'content-type': 'application/json', ...headers },
        remoteAddress: from,
        readBody: () => Buffer.from(method === 'GET' ? '' : JSON.stringify(body ?? {})),
        signal: new AbortController().signal,
      })
      const text = Buffer.from(response.body).toString()
      responses.push([response.headers, text])
      const { status, cookies = [] } = response
      return { status, headers: response.headers, cookies, text }
    }
  const limits = { depth: null, maxArrayLength: null, maxStringLength: null }
  return {
    send: sender(server.handlePublic),
    sendInternal: sender(server.handle),
    telemetry,
    transcript: () => inspect([telemetry, responses, world.network.sent], limits),
  }
}

/** Returns the header that carries a token. */
export function bearer(token: string): { readonly authorization: string } {
  return { authorization: `Bearer ${token}` }
}

function unsupported(): never {
  throw new Error('these services have no database')
}

const noSql: Database = {
  exclusive: true,
  query: unsupported,
  queryAll: unsupported,
  transaction: async (_options, work) =>
    work({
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
    }),
  close: async () => {},
}
