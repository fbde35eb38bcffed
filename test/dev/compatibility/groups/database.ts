/**
 * Database clients and job queues. Each application creates its own tables when it starts, and
 * then takes orders.
 */
import assert from 'node:assert/strict'
import type { Scenario, WorkloadContext } from 'holdfast-dev/sim'
import type { Entry } from '../entry.ts'

const ORDERS = 6
const STOCK = 100
const MAX_ATTEMPTS = 50

const STOCK_CHECK = 'each order takes one item from the stock'
const SHIPMENT_CHECK = 'each order is shipped once'

/** Faults that cause repeated and slow requests, and break no database connection. */
const RETRY_FAULTS = ['request-loss', 'response-loss', 'slow-statement'] as const

const app = (file: string): URL => new URL(`../apps/database/${file}.ts`, import.meta.url)

async function placeOrders(w: WorkloadContext): Promise<void> {
  await w.concurrently(ORDERS + 1, async (index) => {
    // One order is sent twice, as after a double click.
    const order = index % ORDERS
    const request = { method: 'POST', path: `/orders/${order}`, deadline: '5s' } as const
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
      const response = await w.request('shop', request).catch(() => undefined)
      if (response?.status === 201) return
      await w.sleep('200ms')
    }
    assert.fail(`order ${order} was never accepted`)
  })
}

function createScenario(entry: URL, hasBug: boolean): Scenario {
  const env = {
    DATABASE_URL: 'postgres://shop:secret@db.example.com:6543/shop_production',
    ...(hasBug && { BUG: '1' }),
  }
  return { programs: { shop: { entry, env } }, workload: placeOrders }
}

/** Returns the entry of an application that reads the stock and writes it back in a transaction. */
export function client(name: string, pkg: string, uses: string, entry: URL = app(pkg)): Entry {
  return {
    name,
    kind: 'Database client',
    package: pkg,
    uses,
    bug: 'Reads the stock without a lock',
    check: STOCK_CHECK,
    seeds: [1, 2],
    scenario: ({ hasBug }) => ({
      ...createScenario(entry, hasBug),
      finally: {
        [STOCK_CHECK]: async ({ sql }) =>
          assert.deepEqual(
            await sql(
              'shop',
            )`select available, (select count(*)::int from orders) as sold from stock`,
            [{ available: STOCK - ORDERS, sold: ORDERS }],
          ),
      },
    }),
  }
}

function queue(name: string, uses: string): Entry {
  return {
    name,
    kind: 'Job queue',
    package: name,
    uses,
    bug: 'Adds a second job for a repeated request',
    check: SHIPMENT_CHECK,
    seeds: [1, 2],
    scenario: ({ hasBug }) => ({
      ...createScenario(app(name), hasBug),
      // After a crash or a lost connection, these queues keep a job locked for minutes or hours.
      faults: RETRY_FAULTS,
      workload: async (w) => {
        await placeOrders(w)
        await w.sleep('10s')
      },
      finally: {
        [SHIPMENT_CHECK]: async ({ sql }) =>
          assert.deepEqual(
            await sql('shop')`select order_id from shipments order by 1`,
            Array.from({ length: ORDERS }, (_, order) => ({ order_id: order })),
          ),
      },
    }),
  }
}

function withFaults(entry: Entry, faults: NonNullable<Scenario['faults']>): Entry {
  return { ...entry, scenario: (options) => ({ ...entry.scenario(options), faults }) }
}

export const entries: readonly Entry[] = [
  client('pg', 'pg', 'A pool, `ssl`, named statements, an advisory lock'),
  // postgres.js throws an uncaught error if a connection is lost in a transaction, or if the query
  // with which it loads types fails.
  withFaults(client('postgres.js', 'postgres', '`sql.begin`, prepared statements, `ssl`'), [
    ...RETRY_FAULTS,
    'crash',
  ]),
  client('Knex', 'knex', '`migrate.latest`, transactions'),
  client('Kysely', 'kysely', 'The migrator, transactions'),
  client('Drizzle', 'drizzle-orm', 'The migrator, transactions', app('drizzle')),
  client('TypeORM', 'typeorm', '`synchronize`, `uuid-ossp` and `citext`, `localhost:5432`'),
  queue('pg-boss', 'Its own migrations, a job sent in a transaction, polling'),
  queue('graphile-worker', 'Its own migrations, `add_job` in SQL, `LISTEN`'),
]
