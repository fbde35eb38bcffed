/**
 * The echo operation in Holdfast: a query with validation on both sides, a deadline, retries and tracing.
 *
 * Its database does nothing, because the peers have no database.
 */
import { join } from 'node:path'
import { z } from 'zod'
import { mutualTlsNetwork } from '../../src/calls/tls/tls-network.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { createClient } from '../../src/calls/client/client.ts'
import { client } from '../../src/services/model/client.ts'
import { contract, query } from '../../src/calls/model/contract.ts'
import { edge } from '../../src/calls/model/edge.ts'
import { service } from '../../src/services/model/service.ts'
import { system } from '../../src/services/model/system.ts'
import type { Network } from '../../src/core/base/world/world.ts'
import { noMigrations, noopDatabase } from '../method/services.ts'
import { request } from './request.ts'
import { OperatorOverrides } from '../../src/core/runtime/active-overrides.ts'
import { createServiceServer, withWork } from '../../test/support/service-server.ts'
import { HANDLER_OUTBOX } from '../../src/core/events/outbox/handler-outbox.ts'

/** The contract of the echo service. */
export const echo = contract('echo', {
  call: query({
    input: z.object({ id: z.string(), n: z.int(), items: z.array(z.string()), note: z.string() }),
    output: z.object({ ok: z.boolean(), id: z.string(), n: z.int(), count: z.int() }),
  }),
})

/** Starts the server and returns its port. */
export async function startEchoServer(certs?: string): Promise<number> {
  const echoService = service(echo, noMigrations, {
    handlers: {
      call: ({ input }) => ({ ok: true, id: input.id, n: input.n + 1, count: input.items.length }),
    },
  })
  const world = nodeWorld(await openNetwork('echo', certs))
  const { handle } = createServiceServer(
    withWork({
      service: echoService,
      system: system('bench', {
        services: [echoService],
        clients: [client('bench', { uses: [edge(echo, { deadline: '5s' })] })],
      }),
      world,
      database: noopDatabase,
      operatorOverrides: new OperatorOverrides(),
      resolve: () => '',
      onTelemetry: () => {},
      outbox: HANDLER_OUTBOX,
      wake: () => {},
    }),
  )
  const { origin } = await world.network.listen({ host: '127.0.0.1', port: 0 }, handle)
  return Number(new URL(origin).port)
}

/** Returns a function that makes one call. */
export async function echoClient(port: string, certs?: string): Promise<() => Promise<unknown>> {
  const toEcho = edge(echo, {
    deadline: '5s',
    concurrency: 256,
    ops: { call: { retry: { maxAttempts: 2 } } },
  })
  const call = createClient({
    world: nodeWorld(await openNetwork('bench', certs)),
    resolve: () => `http://127.0.0.1:${port}`,
    name: 'bench',
  })
  return () => call(toEcho.call, request)
}

/** Uses mutual TLS if there is a folder of development certificates. */
async function openNetwork(name: string, certs: string | undefined): Promise<Network> {
  if (certs === undefined) return httpNetwork()
  const file = join(certs, `${name}.pem`)
  const identity = 'spiffe://holdfast.localhost/svc/{service}'
  return mutualTlsNetwork({
    name,
    identity,
    certFile: file,
    keyFile: file,
    caFile: join(certs, 'ca.crt'),
  })
}
