/**
 * Runs the checks for caller-managed transactions (see `test/conformance/executor.pg.test.ts`) against
 * a generated Prisma client and a real PostgreSQL server.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { PrismaPg } from '@prisma/adapter-pg'
import { connect, isHoldfastError } from 'holdfast'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import { connectPostgres, ensureDatabase } from '../../../src/core/db/postgres/pool.ts'
import { startPostgres } from '../../../test/support/postgres-server.ts'
import { PrismaClient } from './.holdfast/client/client.ts'
import { place } from './place.js'

const ORDER = { orderId: 'o\'1 "é" $1', cents: 1_500 }

const server = await startPostgres()
const url = await ensureDatabase(server.url, 'recipe')
const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const holdfast = openDatabase(connectPostgres({ url }), world)
await migrate(holdfast, [
  { number: 1, name: 'orders', sql: 'create table orders (id text primary key, cents int)' },
])
const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) })

after(async () => {
  await prisma.$disconnect()
  await holdfast.close()
  await server.stop()
})

const truncateTables = () => holdfast.query('truncate hf.outbox, hf.inbox, orders')

const readTables = async () => {
  const outboxRows = await holdfast.query(
    'select edge, key, payload as body, due_at from hf.outbox',
  )
  const orders = await holdfast.query('select id, cents from orders')
  return [outboxRows.rows, orders.rows]
}

test('events-commit-with-the-caller, work-applies-once-per-key: the row, the event and the idempotency key commit together, once', async () => {
  await truncateTables()
  const first = await place(prisma, ORDER)
  const second = await place(prisma, ORDER)

  assert.deepEqual(
    [first, second],
    [
      { value: { orderId: ORDER.orderId }, isReplayed: false },
      { value: { orderId: ORDER.orderId }, isReplayed: true },
    ],
  )
  assert.deepEqual(await readTables(), [
    [{ edge: 'orders>mail', key: ORDER.orderId, body: ORDER, due_at: null }],
    [{ id: ORDER.orderId, cents: ORDER.cents }],
  ])
})

test('events-commit-with-the-caller, work-applies-once-per-key: rolling back a transaction or a savepoint discards its writes', async () => {
  await truncateTables()
  await holdfast.query('insert into orders (id) values ($1)', [ORDER.orderId])
  await assert.rejects(place(prisma, ORDER))
  await prisma.$transaction(async (tx) => {
    await tx.$executeRawUnsafe('savepoint mine')
    await tx.$executeRawUnsafe('insert into hf.inbox (id, kind) values (gen_random_uuid(), 1)')
    await tx.$executeRawUnsafe('rollback to savepoint mine')
  })

  const { rows } = await holdfast.query('select count(*)::int as n from hf.inbox')

  assert.deepEqual(rows, [{ n: 0 }])
  assert.deepEqual((await readTables())[0], [])
})

test('nothing-sent-from-other-transactions: a Prisma transaction inside a Holdfast transaction throws HF_DB_OUTSIDE_TRANSACTION', async () => {
  await truncateTables()
  const inside = prisma.$transaction((tx) =>
    holdfast.transaction({ timeoutMs: 4_000 }, () => connect().in(tx).cancelKey('key')),
  )

  await assert.rejects(inside, (error) => isHoldfastError(error, 'HF_DB_OUTSIDE_TRANSACTION'))
})
