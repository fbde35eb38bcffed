/** The money transfer as a Holdfast command with an idempotency key, over HTTP and on PostgreSQL. */
import {
  client,
  command,
  contract,
  edge,
  type RunningSystem,
  serve,
  service,
  sql,
  system,
} from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { jwt } from 'holdfast/jwt'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { z } from 'zod'
import { assembleHost } from '../../src/serve/assemble-host.ts'
import type { HandlerExecutor } from '../../src/core/model/executor.ts'
import { noMigrations } from '../method/services.ts'
import { MIGRATIONS, type Production, TENANT_ROLE, TOKEN_CHECKS, toKeySet } from './production.ts'
import {
  DISTRIBUTED_SCHEMA,
  PATH,
  POOL_SIZE,
  type Query,
  SCHEMA,
  type Transfer,
  transfer,
} from './workload.ts'

/** The method of `tx` with which the handler writes. With `defer`, its three writes are sent with COMMIT. */
export type Writes = 'query' | 'defer'

const operation = {
  input: z.object({ id: z.string(), source: z.int(), target: z.int(), cents: z.int() }),
  output: z.object({ balance: z.int() }),
  idempotencyKey: ({ id }: Transfer) => id,
}

function createHandler(writes: Writes) {
  return ({ tx, input }: { readonly tx: HandlerExecutor; readonly input: Transfer }) => {
    const query: Query = (text, values) => tx.query(text, values)
    return transfer(query, (text, values) => tx[writes](text, values), input)
  }
}

/** Starts the service on an empty database, with an internal port and without telemetry. */
export async function startServer(
  url: string,
  writes: Writes,
  { isDistributed = false } = {},
): Promise<Pick<RunningSystem, 'origin' | 'drain'>> {
  const bank = contract('bank', { transfer: command(operation) })
  const database = isDistributed ? distributed(noMigrations) : noMigrations
  const bankService = service(bank, database, { handlers: { transfer: createHandler(writes) } })
  const world = nodeWorld(httpNetwork())
  const host = assembleHost({
    service: bankService,
    system: system('bench', {
      services: [bankService],
      clients: [client('bench', { uses: [edge(bank, { deadline: '5s' })] })],
    }),
    world,
    connections: connectPostgres({ url, poolSize: POOL_SIZE }),
    migrations: [{ number: 1, name: 'tables', sql: isDistributed ? DISTRIBUTED_SCHEMA : SCHEMA }],
    resolve: () => '',
    onTelemetry: () => {},
  })
  await host.start()
  const listener = await world.network.listen({ host: '127.0.0.1', port: 0 }, host.handle)
  return {
    origin: listener.origin,
    async drain() {
      await host.drain()
      await listener.close()
    },
  }
}

/** Starts the service on an empty database as in production. It reports to the registered OpenTelemetry SDK. */
export function startProductionServer(
  url: string,
  writes: Writes,
  { signingKey }: Production,
  environment: Readonly<Record<string, string>> = {},
): Promise<RunningSystem> {
  const bank = contract(
    'bank',
    {
      transfer: command({
        ...operation,
        idempotencyScope: 'principal',
        http: { route: `POST ${PATH}` },
      }),
    },
    { principal: z.object({ id: z.string(), tenant: z.string() }) },
  )
  const bankService = service(bank, sql({ migrations: MIGRATIONS }), {
    authenticate: jwt({
      ...TOKEN_CHECKS,
      toPrincipal: ({ sub, org }) => ({ id: sub, tenant: org }),
    }),
    authorize: { transfer: 'authenticated' },
    tenancy: { role: TENANT_ROLE },
    handlers: { transfer: createHandler(writes) },
  })
  return serve(system('bench', { services: [bankService] }), {
    environment: {
      NODE_ENV: 'production',
      PORT: '0',
      DATABASE_URL_BANK: url,
      HOLDFAST_DB_POOL_SIZE: String(POOL_SIZE),
      HOLDFAST_JWT_JWKS: JSON.stringify(toKeySet(signingKey)),
      // This applies to the internal port, which is not called.
      HOLDFAST_ALLOW_PLAINTEXT: 'true',
      HOLDFAST_SHUTDOWN_DELAY_MS: '0',
      ...environment,
    },
  })
}
