/**
 * Tests query builders as a service's database, on each engine and in the simulator. Covers the
 * invariants of `drizzle.ts` and `kysely.ts`, both in
 * `src/services/sql-clients`.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { eq, relations, sql as fragment } from 'drizzle-orm'
import {
  bigint,
  boolean,
  date,
  integer,
  jsonb,
  numeric,
  pgTable,
  serial,
  text,
  timestamp,
} from 'drizzle-orm/pg-core'
import { z } from 'zod'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import { command, contract } from '../../src/calls/model/contract.ts'
import { service } from '../../src/services/model/service.ts'
import { system } from '../../src/services/model/system.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import type { Transaction } from '../../src/core/db/database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { drizzle } from '../../src/services/sql-clients/drizzle.ts'
import { kysely } from '../../src/services/sql-clients/kysely.ts'
import { openPgliteMemory } from '../../packages/dev/src/pglite/in-memory.ts'
import { engines, type FreshDatabase, pglite } from '../support/databases.ts'
import { createTestServer, createDatabaseWithTables } from '../support/test-server.ts'

const buyers = pgTable('buyers', { id: serial().primaryKey(), name: text().notNull() })

const orders = pgTable('orders', {
  id: serial().primaryKey(),
  buyerId: integer('buyer_id').notNull(),
  name: text().notNull(),
  isPaid: boolean('is_paid').notNull(),
  cents: bigint({ mode: 'bigint' }).notNull(),
  price: numeric().notNull(),
  prices: numeric().array().notNull(),
  lines: jsonb().$type<readonly string[]>().notNull(),
  day: date({ mode: 'string' }).notNull(),
  at: timestamp({ withTimezone: true }).notNull(),
  exactly: timestamp({ mode: 'string' }).notNull(),
})

const buyersRelations = relations(buyers, ({ many }) => ({ orders: many(orders) }))
const ordersRelations = relations(orders, ({ one }) => ({
  buyer: one(buyers, { fields: [orders.buyerId], references: [buyers.id] }),
}))

const TABLES = `
  create table buyers (id serial primary key, name text not null);
  create table orders (id serial primary key, buyer_id int not null, name text not null,
    is_paid boolean not null, cents bigint not null, price numeric not null,
    prices numeric[] not null, lines jsonb not null,
    day date not null, at timestamptz not null, exactly timestamp not null)`

const ORDER = {
  buyerId: 1,
  name: "o'1",
  isPaid: true,
  cents: 9_007_199_254_740_993n,
  price: '1.50',
  prices: ['12345678901234567.89', '1.50'],
  lines: ['a', 'b'],
  day: '2026-03-01',
  at: new Date('2026-03-01T12:00:00.123Z'),
  exactly: '2026-03-01 12:00:00.123456',
}

const migrations = new URL('file:///nowhere/')
const declaration = drizzle({
  migrations,
  isolation: 'serializable',
  schema: { buyers, orders, buyersRelations, ordersRelations },
})

const isOutsideTransaction = (error: unknown): boolean =>
  isHoldfastError(error, 'HF_DB_OUTSIDE_TRANSACTION')

interface Tables {
  readonly buyers: { readonly id: number; readonly name: string }
}

async function withTransaction<T>(
  connections: FreshDatabase,
  work: (tx: Transaction) => Promise<T>,
): Promise<T> {
  const database = openDatabase(connections, {
    clock: nodeClock,
    timers: nodeTimers,
    random: nodeRandom,
  })
  return database.transaction({ timeoutMs: 120_000 }, async (tx) => {
    await tx.script(TABLES)
    return work(tx)
  })
}

for (const engine of engines) {
  describe(`query builders on ${engine.name}`, () => {
    test('drizzle-behaves-like-node-postgres: Drizzle reads back what it wrote, even when joined tables share column names', async () => {
      await using fresh = await engine.fresh()

      const joined = await withTransaction(fresh, async (executor) => {
        const tx = declaration.wrapExecutor(executor.application)
        await tx.insert(buyers).values({ name: 'Ada' })
        const [placed] = await tx.insert(orders).values(ORDER).returning()
        assert.deepEqual(placed, { id: 1, ...ORDER })
        return tx.select().from(orders).innerJoin(buyers, eq(orders.buyerId, buyers.id))
      })

      assert.deepEqual(joined, [{ orders: { id: 1, ...ORDER }, buyers: { id: 1, name: 'Ada' } }])
    })

    test('Drizzle follows relations and runs raw SQL', async () => {
      await using fresh = await engine.fresh()

      const [buyer, counted] = await withTransaction(fresh, async (executor) => {
        const tx = declaration.wrapExecutor(executor.application)
        await tx.insert(buyers).values({ name: 'Ada' })
        await tx.insert(orders).values([ORDER, { ...ORDER, name: 'o2' }])
        return [
          await tx.query.buyers.findFirst({ with: { orders: { columns: { name: true } } } }),
          await tx.execute(
            fragment`select count(*)::int as n from orders where day = ${ORDER.day}`,
          ),
        ]
      })

      assert.deepEqual(buyer, { id: 1, name: 'Ada', orders: [{ name: "o'1" }, { name: 'o2' }] })
      assert.deepEqual(counted, { command: 'SELECT', rowCount: 1, rows: [{ n: 2 }] })
    })

    test('kysely-transaction-throws: a handler cannot begin a second transaction', async () => {
      await using fresh = await engine.fresh()

      const attempts = withTransaction(fresh, async (executor) => {
        const inKysely = kysely<Tables>({ migrations }).wrapExecutor(executor.application)
        await assert.rejects(
          inKysely.transaction().execute(async () => {}),
          isOutsideTransaction,
        )
        await inKysely.insertInto('buyers').values({ id: 1, name: 'Ada' }).execute()
        return inKysely.selectFrom('buyers').selectAll().execute()
      })

      assert.deepEqual(await attempts, [{ id: 1, name: 'Ada' }])
    })
  })
}

test('drizzle-behaves-like-node-postgres: the simulated database supports array-mode rows and returns dates in PostgreSQL text format', async () => {
  const memory = await openPgliteMemory({ isExact: false })

  const { rows } = memory.query(
    `select 1 as id, 2 as id, '2026-03-01'::date as day, true as yes`,
    [],
    'array',
  )

  assert.deepEqual(rows, [[1, 2, '2026-03-01', true]])
})

test('the declaration preserves the isolation level and the migrations folder', () => {
  assert.deepEqual([declaration.isolation, declaration.migrations], ['serializable', migrations])
})

/** Creates a shop whose command fails with a conflict `conflicts` times and then adds a buyer. */
async function createShop(conflicts: number) {
  const shop = contract('shop', { join: command({ input: z.object({}) }) })
  let runs = 0
  const provider = service(shop, declaration, {
    handlers: {
      join: async ({ tx }) => {
        runs += 1
        await tx.insert(buyers).values({ name: `run ${runs}` })
        const conflict = fragment`do $$ begin raise exception 'x' using errcode = '40001'; end $$`
        if (runs <= conflicts) await tx.execute(conflict)
      },
    },
  })
  const database = await createDatabaseWithTables(pglite, TABLES)
  return createTestServer(database, {
    service: provider,
    system: system('s', { services: [provider] }),
  })
}

test('a conflict that Drizzle wraps in its own error is retried and reported as HF_DB_CONFLICT', async () => {
  const [conflictsTwice, conflictsAlways] = [
    await createShop(2),
    await createShop(Number.POSITIVE_INFINITY),
  ]

  const joined = await conflictsTwice.send({ path: '/shop/join', body: {} })
  const rejected = await conflictsAlways.send({ path: '/shop/join', body: {} })

  assert.deepEqual(
    [joined.status, await conflictsTwice.queryNumber('select count(*) from buyers')],
    [200, 1],
  )
  assert.deepEqual([rejected.status, rejected.json['code']], [409, 'HF_DB_CONFLICT'])
  await Promise.all([conflictsTwice.database.close(), conflictsAlways.database.close()])
})
