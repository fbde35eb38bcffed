/**
 * The echo operation with traces, metrics and logs. The caller is a service too, so that it has metrics.
 */
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { contract } from '../../src/calls/model/contract.ts'
import { edge } from '../../src/calls/model/edge.ts'
import { service } from '../../src/services/model/service.ts'
import { system } from '../../src/services/model/system.ts'
import { createClient } from '../../src/calls/client/client.ts'
import { noMigrations, noopDatabase } from '../method/services.ts'
import { echo } from './echo.ts'
import { request } from './request.ts'
import { openTelemetry } from './telemetry.ts'
import { OperatorOverrides } from '../../src/core/runtime/active-overrides.ts'
import { createServiceServer, withWork } from '../../test/support/service-server.ts'
import { HANDLER_OUTBOX } from '../../src/core/events/outbox/handler-outbox.ts'

const toEcho = edge(echo, {
  only: 'all',
  deadline: '5s',
  concurrency: 256,
  ops: { call: { retry: { maxAttempts: 2 } } },
})
const caller = service(contract('bench', {}), noMigrations, { uses: [toEcho], handlers: {} })
const callee = service(echo, noMigrations, {
  handlers: {
    call: ({ input, log }) => {
      log.info('echo', { id: input.id })
      return { ok: true, id: input.id, n: input.n + 1, count: input.items.length }
    },
  },
})
const both = system('bench', { services: [caller, callee] })

/** Starts the server and returns its port. */
export async function startObservedServer(collector: string): Promise<number> {
  const world = nodeWorld(httpNetwork())
  const { handle } = createServiceServer(
    withWork({
      ...(await openTelemetry(both, callee, collector)),
      service: callee,
      system: both,
      world,
      database: noopDatabase,
      operatorOverrides: new OperatorOverrides(),
      resolve: () => '',
      outbox: HANDLER_OUTBOX,
      wake: () => {},
    }),
  )
  const { origin } = await world.network.listen({ host: '127.0.0.1', port: 0 }, handle)
  return Number(new URL(origin).port)
}

/** Returns a function that makes one call. */
export async function observedClient(
  port: string,
  collector: string,
): Promise<() => Promise<unknown>> {
  const { tracer, onTelemetry } = await openTelemetry(both, caller, collector)
  const resolve = (): string => `http://127.0.0.1:${port}`
  const call = createClient(
    { world: nodeWorld(httpNetwork()), resolve, name: 'bench', onTelemetry },
    tracer,
  )
  return () => call(toEcho.call, request)
}
