/**
 * The echo operation in Holdfast: a query with validation on both sides, a deadline, retries and tracing.
 *
 * Its database does nothing, because the peers have no database.
 */
import { z } from 'zod'
import { httpNetwork, nodeWorld } from '../../packages/holdfast/src/adapters/index.ts'
import { createServiceServer } from '../../packages/holdfast/src/host/service-server.ts'
import { createClient } from '../../packages/holdfast/src/rpc/index.ts'
import {
  client,
  contract,
  edge,
  query,
  service,
  system,
} from '../../packages/holdfast/src/model/index.ts'
import { noMigrations, noopDatabase } from '../method/services.ts'
import { request } from './request.ts'

const echo = contract('echo', {
  call: query({
    input: z.object({ id: z.string(), n: z.int(), items: z.array(z.string()), note: z.string() }),
    output: z.object({ ok: z.boolean(), id: z.string(), n: z.int(), count: z.int() }),
  }),
})

/** Starts the server and returns its port. */
export async function startEchoServer(): Promise<number> {
  const echoService = service(echo, noMigrations, {
    handlers: {
      call: ({ input }) => ({ ok: true, id: input.id, n: input.n + 1, count: input.items.length }),
    },
  })
  const world = nodeWorld(httpNetwork())
  const { handle } = createServiceServer({
    service: echoService,
    system: system('bench', {
      services: [echoService],
      clients: [client('bench', { uses: [edge(echo, { deadline: '5s' })] })],
    }),
    world,
    database: noopDatabase,
    resolve: () => '',
    onTelemetry: () => {},
    wake: () => {},
  })
  const { origin } = await world.network.listen({ host: '127.0.0.1', port: 0 }, handle)
  return Number(new URL(origin).port)
}

/** Returns a function that makes one call over the given transport. */
export function echoClient(port: string, transport: 'http' | 'mux'): () => Promise<unknown> {
  const toEcho = edge(echo, {
    deadline: '5s',
    concurrency: 256,
    transport,
    ops: { call: { maxAttempts: 2 } },
  })
  const call = createClient({
    world: nodeWorld(httpNetwork()),
    resolve: () => `http://127.0.0.1:${port}`,
    name: 'bench',
  })
  return () => call(toEcho.call, request)
}
