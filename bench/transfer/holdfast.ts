/** The money transfer as a Holdfast command with an idempotency key, over HTTP and on PostgreSQL. */
import { z } from 'zod'
import {
  assembleHost,
  connectPostgres,
  httpNetwork,
  nodeWorld,
} from '../../packages/holdfast/src/adapters/index.ts'
import { createClient } from '../../packages/holdfast/src/rpc/index.ts'
import {
  command,
  client,
  contract,
  edge,
  service,
  system,
} from '../../packages/holdfast/src/model/index.ts'
import { noMigrations } from '../method/services.ts'
import { nextTransfer, POOL_SIZE, type Query, SCHEMA, transfer } from './workload.ts'

const bank = contract('bank', {
  transfer: command({
    input: z.object({ id: z.string(), source: z.int(), target: z.int(), cents: z.int() }),
    output: z.object({ balance: z.int() }),
    idempotencyKey: ({ id }) => id,
  }),
})

/** Starts the server and returns its port. With `defer`, the handler's three writes are sent with COMMIT. */
export async function startServer(url: string, writes: 'query' | 'defer'): Promise<number> {
  const bankService = service(bank, noMigrations, {
    handlers: {
      transfer: ({ tx, input }) => {
        const query: Query = (text, values) => tx.query(text, values)
        return transfer(query, (text, values) => tx[writes](text, values), input)
      },
    },
  })
  const world = nodeWorld(httpNetwork())
  const host = assembleHost({
    service: bankService,
    system: system('bench', {
      services: [bankService],
      clients: [client('bench', { uses: [edge(bank, { deadline: '5s' })] })],
    }),
    world,
    connections: connectPostgres({ url, poolSize: POOL_SIZE }),
    migrations: [{ number: 1, name: 'tables', sql: SCHEMA }],
    resolve: () => '',
    onTelemetry: () => {},
  })
  await host.start()
  const { origin } = await world.network.listen({ host: '127.0.0.1', port: 0 }, host.handle)
  return Number(new URL(origin).port)
}

/** Returns a function that makes one transfer. */
export function createCall(port: string): () => Promise<unknown> {
  const toBank = edge(bank, {
    deadline: '5s',
    concurrency: 256,
    ops: { transfer: { maxAttempts: 2 } },
  })
  const call = createClient({
    world: nodeWorld(httpNetwork()),
    resolve: () => `http://127.0.0.1:${port}`,
    name: 'bench',
  })
  return () => call(toBank.transfer, nextTransfer())
}
