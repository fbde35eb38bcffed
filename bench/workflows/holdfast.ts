/** The workflows in Holdfast. A command starts each one, without a network, because the peers have no network hop either. */
import { z } from 'zod'
import { assembleHost } from '../../src/serve/assemble-host.ts'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { command, contract } from '../../src/calls/model/contract.ts'
import { compensation } from '../../src/calls/model/compensation.ts'
import { edge } from '../../src/calls/model/edge.ts'
import { workflow } from '../../src/core/model/workflows/workflow.ts'
import { service } from '../../src/services/model/service.ts'
import { system } from '../../src/services/model/system.ts'
import { loadPeer } from '../method/peers.ts'
import { benchClient, noMigrations, post } from '../method/services.ts'
import { CONCURRENCY, type Engine, type EngineOptions } from './engine.ts'

const Order = z.object({ id: z.string() })
const Receipt = z.object({ receipt: z.string() })

const provider = contract('provider', {
  apply: command({ input: Order, output: Receipt, idempotencyKey: 'from-caller' }),
  undo: compensation('apply'),
})

const start = command({ input: Order })
const orders = contract('orders', {
  local: start,
  deferred: start,
  calls: start,
  sdk: start,
})

const toProvider = edge(provider, { only: ['apply', 'undo'], deadline: '5s' })

const common = {
  input: Order,
  // As with the peers, only the benchmark limits how many are in progress.
  concurrency: { perInstance: 2 * CONCURRENCY },
  id: ({ id }: { readonly id: string }) => id,
}

/** The method of `tx` with which a local step writes. */
type Writes = 'query' | 'defer'

const localWorkflow = (name: string, writes: Writes) =>
  workflow(orders, noMigrations, {
    ...common,
    name,
    async run(w, { id }) {
      for (const step of ['a', 'b', 'c'])
        await w.transaction(step, async ({ tx }) => {
          await tx[writes]('insert into effects values ($1, $2)', [id, step])
        })
    },
  })

const local = localWorkflow('local', 'query')
const deferred = localWorkflow('deferred', 'defer')

const calls = workflow(orders, noMigrations, {
  ...common,
  name: 'calls',
  async run(w, order) {
    for (const step of ['a', 'b', 'c'])
      await w.call(step, toProvider.apply, order, { compensate: toProvider.undo })
  },
})

/** The client that the peers' steps use. */
let callProvider: Caller

const sdk = workflow(orders, noMigrations, {
  ...common,
  name: 'sdk',
  async run(w, { id }) {
    for (const step of ['a', 'b', 'c']) await w.step(step, () => callProvider(id, step))
  },
})

const ordersService = service(orders, noMigrations, {
  uses: [toProvider],
  workflows: [local, deferred, calls, sdk],
  handlers: {
    local: async ({ workflows, input }) => void (await workflows.start(local, input)),
    deferred: async ({ workflows, input }) => void (await workflows.start(deferred, input)),
    calls: async ({ workflows, input }) => void (await workflows.start(calls, input)),
    sdk: async ({ workflows, input }) => void (await workflows.start(sdk, input)),
  },
})

/** It is only declared. The shared endpoint responds in its place. */
const providerService = service(provider, noMigrations, {
  handlers: { apply: () => ({ receipt: '' }), undo: () => {} },
})

type Caller = (id: string, step: string) => Promise<unknown>

/** Starts the service. */
export async function startHoldfast(
  options: EngineOptions,
  variant: Writes | 'sdk',
  environment: Readonly<Record<string, string>>,
): Promise<Engine> {
  callProvider = (await loadPeer<(origin: string) => Caller>('workflows.js', 'clients', 'http'))(
    options.endpointOrigin,
  )
  const onCompleted = new Map<string, () => void>()
  const host = assembleHost({
    service: ordersService,
    system: system('bench', {
      services: [ordersService, providerService],
      clients: [benchClient(orders)],
    }),
    world: nodeWorld(httpNetwork()),
    connections: connectPostgres({ url: options.databaseUrl, poolSize: options.poolSize }),
    migrations: [],
    environment,
    resolve: () => options.endpointOrigin,
    onTelemetry(event) {
      if (event.type === 'workflow' && event.change === 'completed') onCompleted.get(event.id)?.()
      // Failures distort the measurement, so they must be visible.
      if (event.type === 'error' || (event.type === 'workflow' && event.change === 'step-failed'))
        console.error(event)
    },
  })
  await host.start()
  const run = (path: string) => async (id: string) => {
    const { promise, resolve } = Promise.withResolvers<void>()
    onCompleted.set(id, resolve)
    await post(host, path, { id })
    await promise
    onCompleted.delete(id)
  }
  return {
    local: run(variant === 'defer' ? '/orders/deferred' : '/orders/local'),
    calls: run(variant === 'sdk' ? '/orders/sdk' : '/orders/calls'),
  }
}
