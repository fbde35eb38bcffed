/**
 * Serves the `payments` service without a network. Its database on PGlite is shared by all tests in a
 * process, and that on PostgreSQL by all tests in a file.
 */
import type { Database } from '../../src/core/db/database.ts'
import { afterAllFiles, betweenFiles, type DatabaseEngine, pglite } from './databases.ts'
import {
  type PaymentsHooks,
  truncatePayments,
  paymentsService,
  paymentsSystem,
  paymentsTables,
} from './payments.ts'
import {
  type RequestOptions,
  createTestServer,
  type TestServer,
  createDatabaseWithTables,
} from './test-server.ts'

/** A sample charge. */
export const charge = { orderId: 'o1', cents: 500 }

/** A request with that charge for `authorize`, whose idempotency key is derived from its input. */
export const authorize = { path: '/payments/authorize', body: charge } as const

/** Builds a request for `pay`, whose idempotency key the caller chooses. */
export function payRequest(
  key: string,
  headers: Readonly<Record<string, string>> = {},
): RequestOptions {
  return { path: '/payments/pay', body: charge, headers: { 'idempotency-key': key, ...headers } }
}

const databases = new Map<DatabaseEngine, Database>()

/** Empties the engine's database and serves `payments` on it. */
export async function paymentsShop(
  engine: DatabaseEngine = pglite,
  hooks: PaymentsHooks = {},
): Promise<TestServer> {
  const database = databases.get(engine) ?? (await createDatabaseWithTables(engine, paymentsTables))
  databases.set(engine, database)
  await database.query(truncatePayments)
  const service = paymentsService(hooks)
  return createTestServer(database, { service, system: paymentsSystem(service) })
}

betweenFiles(async () => {
  for (const [engine, database] of databases) {
    if (engine === pglite) continue
    databases.delete(engine)
    await database.close()
  }
})

afterAllFiles(() => Promise.all([...databases.values()].map((database) => database.close())))
