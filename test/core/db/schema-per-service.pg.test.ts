/** Services that share a database each keep Holdfast's tables in a schema of their own. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { campaign, connectSystem, external, fence, system } from 'holdfast/services'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { readMigrations } from '../../../src/services/host/migrations.ts'
import { Client, Pool } from 'pg'
import { claimSchema } from '../../../src/core/db/schema-owner.ts'
import { inspectPrivileges } from '../../../src/core/db/migrations/privileges.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import type { LeaderLease } from '../../../src/core/model/leader-lease.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { createRoles } from '../../support/documented-roles.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import {
  confirmation,
  orders,
  ordersService,
  place,
  shop,
  type ShopUrls,
  startShop,
  waitForOrder,
} from '../../support/shop/shop.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { holdfast } from '../../support/holdfast.ts'
import { toExecutor } from '../../../src/core/db/sql-clients/executor.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

const inSchema = (url: string, path: string): string => `${url}?options=-csearch_path%3D${path}`

async function createShopRoles(url: string): Promise<ShopUrls> {
  return {
    orders: (await createRoles(url, 'orders')).service,
    ledger: (await createRoles(url, 'ledger')).service,
  }
}

async function claim(url: string, service: string): Promise<void> {
  const database = openDatabase(connectPostgres({ url }), world)
  try {
    await claimSchema(database, service)
    await migrate(database, [])
  } finally {
    await database.close()
  }
}

test('services with the documented roles work, and cannot read each other', async () => {
  const urls = await createShopRoles(await freshPostgresUrl())
  await using running = await startShop(urls)

  await place(running, 'a')

  await waitForOrder(urls, 'a')
  await assert.rejects(queryOnce(urls.ledger, 'table hf_orders.outbox'), { code: '42501' })
  assert.deepEqual(
    await queryOnce(urls.orders, `select where to_regnamespace('hf') is not null`),
    [],
  )
})

test('one role is enough if each URL names a schema, whatever its name', async () => {
  const url = await freshPostgresUrl()
  await queryOnce(url, 'create schema orders; create schema "The-Ledger"')
  const urls = { orders: inSchema(url, 'orders'), ledger: inSchema(url, '%22The-Ledger%22') }
  await using running = await startShop(urls)

  await place(running, 'a')

  await waitForOrder(urls, 'a')
})

test("the application's own transaction finds the schema, even without a search path", async () => {
  const urls = await createShopRoles(await freshPostgresUrl())
  await using _ = await startShop(urls)
  const client = new Client(urls.orders)
  await client.connect()
  const tx = toExecutor(client)

  await client.query(`begin; set local search_path = ''`)
  await holdfast.in(tx).runOnce('a', async () => {
    await client.query(`insert into orders.orders (id) values ('a')`)
    await connectSystem(shop).in(tx).emit(orders.placed, { id: 'a' })
    await holdfast.in(tx).workflows.start(confirmation, { id: 'a' })
  })
  assert.equal((await holdfast.in(tx).workflows.get(confirmation, 'a'))?.status, 'ready')
  await client.query('commit')
  await client.end()

  await waitForOrder(urls, 'a')
})

test("the application's own transaction cannot write to the tables of another service", async (t) => {
  const url = await freshPostgresUrl()
  await queryOnce(url, 'create schema orders; create schema hf_orders')
  await claim(url, 'ledger')
  await claim(inSchema(url, 'orders'), 'orders')
  const client = new Client(url)
  await client.connect()
  t.after(() => client.end())
  const tx = toExecutor(client)

  await client.query('begin')
  await holdfast.in(tx).runOnce('a', async () => null)
  await connectSystem(shop).in(tx).emit(orders.placed, { id: 'a' })

  assert.equal((await client.query('table hf.outbox')).rowCount, 0)
  assert.equal((await client.query('table hf_orders.outbox')).rowCount, 1)
  const ofOrders = connectSystem(
    system('shop', {
      services: [ordersService],
      external: [external(shop.services[1]?.contract ?? assert.fail())],
    }),
  )
  await assert.rejects(
    ofOrders.in(tx).runOnce('a', async () => null),
    /would use the idempotency keys of service 'ledger'/,
  )
})

test('leaders with the same name in different schemas lead at once, and are fenced', async (t) => {
  const urls = await createShopRoles(await freshPostgresUrl())
  const pool = new Pool({ connectionString: urls.orders })
  const lead = async (database: Pool | string) => {
    const elected = Promise.withResolvers<LeaderLease>()
    const running = await campaign('reports', { database, ttl: '2m' }, async (term) => {
      elected.resolve(term.lease)
      await new Promise((resolve) => term.signal.addEventListener('abort', resolve))
    })
    t.after(() => running.stop())
    return elected.promise
  }
  const [own, foreign] = await Promise.all([lead(pool), lead(urls.ledger)])
  t.after(() => pool.end())
  const client = await pool.connect()

  try {
    await client.query('begin')
    await fence(client, own)
    const values = [String(own.token), own.holder]
    await client.query(`select hf_orders.fence('leader:reports', $1, $2)`, values)
    await assert.rejects(fence(client, foreign), { code: 'HF_LEASE_LOST' })
  } finally {
    client.release(true)
  }
})

test('a service runs with a role that cannot migrate, and missing grants are listed', async (t) => {
  const url = await freshPostgresUrl()
  const roles = await createRoles(url, 'orders', { hasMigrator: true })
  const urls = { orders: roles.service, ledger: (await createRoles(url, 'ledger')).service }
  const migrator = openDatabase(connectPostgres({ url: roles.migrator }), world)
  const restricted = openDatabase(connectPostgres({ url: roles.service }), world)
  t.after(() => Promise.all([migrator.close(), restricted.close()]))
  await claimSchema(migrator, 'orders')
  await migrate(migrator, await readMigrations(ordersService), ALL_FEATURES)
  const role = new URL(roles.service).username

  {
    await using running = await startShop(urls)
    await place(running, 'a')
    await waitForOrder(urls, 'a')
  }

  await assert.rejects(queryOnce(roles.service, 'drop table orders'), { code: '42501' })
  const expected = { role, schema: 'hf_orders', canMigrate: false, missing: [], excess: [] }
  assert.deepEqual(await inspectPrivileges(restricted), expected)
  await queryOnce(url, `revoke delete on hf_orders.outbox from ${role}`)
  assert.deepEqual((await inspectPrivileges(restricted)).missing, [
    `grant select, insert, update, delete on all tables in schema hf_orders to ${role}`,
  ])
})

test('two services on the same tables are refused before the second migrates', async () => {
  const url = await freshPostgresUrl()

  await assert.rejects(startShop({ orders: url, ledger: url }), {
    code: 'HF_DB_SHARED',
    message: /the services '\w+' and '\w+' share a database/,
  })

  const tables = `select from pg_tables where schemaname = 'public'`
  assert.ok((await queryOnce(url, tables)).length <= 1)
})

test('a changed search path never leads to empty tables or to those of another copy', async () => {
  const [url, other] = [await freshPostgresUrl(), await freshPostgresUrl()]
  await Promise.all([url, other].map((each) => queryOnce(each, 'create schema app')))
  await claim(url, 'orders')
  await claim(inSchema(other, 'app'), 'orders')

  await assert.rejects(claim(inSchema(url, 'app,public'), 'orders'), {
    message: /search_path does not begin with public/,
  })

  assert.deepEqual(await queryOnce(url, `select where to_regnamespace('hf_app') is not null`), [])
  await assert.rejects(claim(inSchema(url, 'app'), 'orders'), {
    message: /does not begin with public/,
  })
  await assert.rejects(claim(other, 'orders'), { message: /search_path does not begin with app/ })
})

test('a missing privilege is reported with the way to get it', async () => {
  const url = await freshPostgresUrl()
  const urls = await createShopRoles(url)
  await queryOnce(url, 'drop schema hf_orders')

  await assert.rejects(claim(urls.orders, 'orders'), {
    code: 'HF_CONFIG_INVALID',
    fix: /create schema hf_orders authorization orders_/,
  })
  await assert.rejects(startShop({}, { environment: { DATABASE_URL: urls.orders } }), {
    code: 'HF_CONFIG_INVALID',
    fix: /create schema hf_orders authorization orders_/,
  })
})
