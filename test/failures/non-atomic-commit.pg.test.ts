/**
 * C11: one connection hides two databases, and only one of them commits.
 *
 * The foreign table is created after the service has started, which bypasses the protection.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { connect, job } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { Hono } from 'hono'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { openDatabase } from 'holdfast/internal'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { Client, Pool } from 'pg'
import { z } from 'zod'
import { assembleHost } from '../../src/serve/assemble-host.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { foreignTableSql, migrationFolder, post, serveOrders } from '../support/foreign-tables.ts'
import { queryOnce } from '../support/postgres-cluster.ts'

const orders = contract('orders', {
  pay: command({
    input: z.object({ id: z.string() }),
    idempotencyKey: ({ id }) => id,
    http: { route: 'POST /pay' },
  }),
})

/** Makes the first commit wait for advisory lock 1, after its last statement has succeeded. */
const TABLES = `
  create table quota (used int);
  create table pause ();
  create function pause() returns trigger language plpgsql
    as 'begin perform pg_advisory_xact_lock(1); return null; end';
  create constraint trigger pause after insert on pause initially deferred
    for each row execute function pause()`

const USE_QUOTA = 'insert into quota select count(*) from quota'

function createShop(t: TestContext, table: string, onAttempt = () => {}) {
  const database = sql({ migrations: migrationFolder(t, TABLES), isolation: 'serializable' })
  const ordersService = service(orders, database, {
    authorize: { pay: 'anyone' },
    handlers: {
      async pay({ tx, input }) {
        onAttempt()
        await tx.query(USE_QUOTA)
        await tx.query(`insert into ${table} values ($1)`, [input.id])
        await tx.query('insert into pause default values')
      },
    },
  })
  return system('shop', { services: [ordersService] })
}

/** Sends one command, whose first commit loses a serialization conflict. */
async function payWithConflict(t: TestContext, table: string) {
  const url = await freshPostgresUrl()
  let attempts = 0
  const origin = await serveOrders(
    t,
    createShop(t, table, () => {
      attempts += 1
    }),
    url,
  )
  await queryOnce(url, foreignTableSql(url))
  const rival = new Client(url)
  await rival.connect()
  t.after(() => rival.end())
  await rival.query(
    `begin isolation level serializable; select pg_advisory_xact_lock(1); ${USE_QUOTA}`,
  )

  const response = post(`${origin}/pay`, { id: 'p1' })
  const blocked =
    'select from pg_locks where not granted and pg_backend_pid() = any(pg_blocking_pids(pid))'
  await eventually(async () => (await rival.query(blocked)).rowCount === 1, 'the commit waits')
  await rival.query('commit')

  assert.equal((await response).ok, true)
  return { attempts, payments: (await queryOnce(url, 'table payment')).length }
}

test('with a foreign table, a conflict makes one command pay twice', async (t) => {
  assert.deepEqual(await payWithConflict(t, 'remote_payment'), { attempts: 2, payments: 2 })
})

test('with a local table, the same conflict leads to one payment', async (t) => {
  assert.deepEqual(await payWithConflict(t, 'payment'), { attempts: 2, payments: 1 })
})

test('a running service reports a foreign table that has become writable, and refuses its writes', async (t) => {
  const url = await freshPostgresUrl()
  const shop = createShop(t, 'payment')
  const world = nodeWorld(httpNetwork())
  const minutes: (() => void)[] = []
  const after: typeof world.timers.after = (ms, run) => {
    if (ms === 60_000) minutes.push(run)
    return world.timers.after(ms, run)
  }
  const errors: unknown[] = []
  const host = assembleHost({
    service: shop.services[0] ?? assert.fail(),
    system: shop,
    world: { ...world, timers: { after } },
    connections: connectPostgres({ url }),
    migrations: [],
    resolve: () => '',
    onTelemetry: (each) => void (each.type === 'error' && errors.push(each.error)),
  })
  await host.start()
  t.after(() => host.drain())
  await queryOnce(url, foreignTableSql(url))

  for (const pass of minutes.splice(0)) pass()

  await eventually(() => errors.length > 0, 'the table is reported')
  assert.match(String(errors[0]), /foreign table.*: remote_payment/)
  const database = openDatabase(connectPostgres({ url }), world)
  t.after(() => database.close())
  const pay = (table: string) =>
    database.transaction({ timeoutMs: 30_000 }, (tx) =>
      tx.query(`insert into ${table} values ('${table}')`),
    )
  await assert.rejects(pay('remote_payment'), /has written to a foreign table/)
  await pay('payment')
  assert.deepEqual(await queryOnce(url, 'table payment'), [{ id: 'payment' }])
})

test('a service refuses to start with a writable foreign table', async (t) => {
  const url = await freshPostgresUrl()
  const shop = createShop(t, 'remote_payment')
  await serveOrders(t, shop, url)
  await queryOnce(url, foreignTableSql(url))

  await assert.rejects(serveOrders(t, shop, url), {
    code: 'HF_CONFIG_INVALID',
    message: /'orders'.* foreign table.*: remote_payment \(as postgres\)/,
    fix: /updatable 'false'/,
  })
})

test('`connect` refuses a database with a writable foreign table, in each kind of call', async (t) => {
  const url = await freshPostgresUrl('core')
  await queryOnce(url, foreignTableSql(url))
  const db = new Pool({ connectionString: url })
  const holdfast = connect({ pool: db })
  const tx = await db.connect()
  t.after(async () => {
    tx.release()
    await holdfast.close()
    await db.end()
  })
  const pay = job({ name: 'pay', input: z.string() })
  const refusal = { code: 'HF_CONFIG_INVALID', message: /foreign table.*: remote_payment/ }
  const app = new Hono().post('/', async (c) => {
    const response = holdfast.respondOnce(c, { db, caller: 'ada' }, () => assert.fail('it ran'))
    await assert.rejects(response, refusal)
    return c.body(null, 204)
  })

  await assert.rejects(holdfast.jobs.enqueue(pay, 'p1'), refusal)
  await tx.query('begin')
  await assert.rejects(holdfast.in(tx).jobs.enqueue(pay, 'p1'), refusal)
  await tx.query('rollback')
  assert.equal((await app.request('/', { method: 'POST' })).status, 204)
})
