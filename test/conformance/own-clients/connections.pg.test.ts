/** What becomes of the application's connection when its transaction is over. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from 'holdfast'
import { Hono } from 'hono'
import { drizzle } from 'drizzle-orm/node-postgres'
import { Pool } from 'pg'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { clientNamed } from '../../support/own-clients/clients.ts'
import { ORDERS } from '../../support/own-clients/own-client.ts'

/** Drizzle has `execute`, and pg and TypeORM have `query`. */
type Runner = Record<'execute' | 'query', (text: string) => Promise<unknown>>

async function open() {
  const url = await freshPostgresUrl()
  const pool = new Pool({ connectionString: url })
  await pool.query(ORDERS)
  const holdfast = connect({ pool })
  return {
    url,
    pool,
    orders: async () =>
      (await pool.query('select id from orders order by id')).rows.map(({ id }) => id),
    /** Returns the status of a request whose handler runs `work`. */
    async post(db: object, work: (tx: Runner) => Promise<unknown>): Promise<number> {
      const app = new Hono()
        .onError((error, c) => c.text('', error instanceof RangeError ? 409 : 500))
        .post('/', (c) =>
          holdfast.respondOnce(c, { db, caller: 'ann' }, ({ tx }) =>
            work(Object(tx)).then(() => ({ status: 201 })),
          ),
        )
      return (await app.request('/', { method: 'POST' })).status
    },
    [Symbol.asyncDispose]: () => holdfast.close().then(() => pool.end()),
  }
}

test("a connection whose ROLLBACK has expired in pg's queue does not take the next caller's write", async () => {
  await using app = await open()
  const pool = new Pool({ connectionString: app.url, query_timeout: 500, max: 1 })
  const holder = await app.pool.connect()
  await holder.query('select pg_advisory_lock(1)')

  const status = await app.post(drizzle({ client: pool }), (tx) =>
    tx
      .execute('set local lock_timeout = 0')
      .then(() => tx.execute('select pg_advisory_xact_lock(1)')),
  )

  assert.deepEqual([status, pool.totalCount], [500, 0])
  holder.release(true)
  await pool.end()
})

test("a ROLLBACK that has expired under Prisma does not take the next caller's write", async () => {
  await using app = await open()
  const { PrismaClient } = await import('../../support/own-clients/prisma-client.ts')
  const { PrismaPg } = await import('@prisma/adapter-pg')
  const adapter = new PrismaPg({ connectionString: app.url, query_timeout: 500, max: 1 })
  const db = new PrismaClient({ adapter })
  const holder = await app.pool.connect()
  await holder.query('select pg_advisory_lock(1)')

  const status = await app.post(db, async (tx) => {
    await Object(tx).$executeRaw`set local lock_timeout = 0`
    await Object(tx).$executeRaw`select pg_advisory_xact_lock(1)`
  })
  holder.release(true)
  const write = () => db.$executeRaw`insert into orders values ('next') on conflict do nothing`
  // On a busy machine, this statement can expire too.
  await eventually(async () => assert.ok((await write()) >= 0))
  await db.$disconnect()

  assert.deepEqual([status, await app.orders()], [500, ['next']])
})

test("lost-transaction-ends-no-process: Kysely's lost connection fails only its request", async () => {
  await using app = await open()
  const own = await clientNamed('Kysely').open(app.url)

  const status = await app.post(own.db, async (tx) =>
    own.run(tx, 'select pg_terminate_backend(pg_backend_pid())'),
  )

  assert.notEqual(status, 201)
  await own.close()
})

test("TypeORM's `afterTransactionCommit` can write with the event's manager", async () => {
  await using app = await open()
  const client = await clientNamed('TypeORM').open(app.url)
  Object(client.db).subscribers.push({
    afterTransactionCommit: ({ manager }: { manager: Runner }) =>
      manager.query(`insert into orders values ('after')`),
  })

  const status = await app.post(client.db, (tx) => tx.query(`insert into orders values ('main')`))

  assert.deepEqual([status, await app.orders()], [201, ['after', 'main']])
  await client.close()
})

test("a handler's own error is kept although its cause is a lock that was not available", async () => {
  await using app = await open()
  const refuse = `do 'begin raise lock_not_available; end'`
  const db = new Pool({ connectionString: app.url })

  const status = await app.post(db, (tx) =>
    tx.query(refuse).catch((cause: unknown) => Promise.reject(new RangeError('busy', { cause }))),
  )

  assert.equal(status, 409)
  await db.end()
})
