/**
 * Holdfast works behind a PgBouncer with default settings, and leaves nothing on a server connection that
 * the next client could see.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { campaign, fence } from 'holdfast/services'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { Client } from 'pg'
import { detectPoolerMode } from '../../../src/core/db/postgres/pooler-mode.ts'
import { confineToTenant } from '../../../src/services/auth/tenancy.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import type { LeaderLease } from '../../../src/core/model/leader-lease.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { startPgBouncer } from '../../support/pgbouncer.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { place, startShop, waitForOrder } from '../../support/shop/shop.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const bounds = { timeoutMs: 30_000 }

/** With one server connection, the next client sees whatever the previous one left behind. */
const ONE_CONNECTION = ['default_pool_size = 1']

const SESSION_STATE = `
  select (select count(*)::int from pg_prepared_statements where name !~ '^PGBOUNCER_') as prepared,
    (select count(*)::int from pg_listening_channels()) as channels,
    (select count(*)::int from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()) as locks,
    array(select name::text from pg_settings where source = 'session' and name <> 'application_name'
      and setting <> reset_val) as settings,
    current_user::text as role, coalesce(current_setting('holdfast.tenant', true), '') as tenant`

const CLEAN = [{ prepared: 0, channels: 0, locks: 0, settings: [], role: 'postgres', tenant: '' }]

for (const mode of ['session', 'transaction'] as const) {
  test(`${mode} mode: two instances create their schemas, migrate and process orders`, async () => {
    const url = await freshPostgresUrl()
    await using pooler = await startPgBouncer([url], mode, ['default_pool_size = 40'])
    const start = () => startShop({}, { environment: { DATABASE_URL: pooler.through(url) } })
    const [one, other] = await Promise.all([start(), start()])
    await using instances = new AsyncDisposableStack()
    const ids = Array.from({ length: 8 }, (_, index) => `order-${index}`)
    for (const each of [one, other]) instances.use(each)

    await Promise.all(ids.map((id, index) => place(index % 2 === 0 ? one : other, id)))

    const urls = inSchemas(url)
    await Promise.all(ids.map((id) => waitForOrder(urls, id)))
    assert.equal((await queryOnce(urls.ledger, 'select from lines')).length, ids.length)
    assert.equal(await detectPoolerMode({ url: pooler.through(url) }), mode)
    assert.equal(await detectPoolerMode({ url }), 'direct')
  })
}

const inSchemas = (base: string) => ({
  orders: `${base}?options=-csearch_path%3Dorders`,
  ledger: `${base}?options=-c%20search_path%3Dledger,public&lock_timeout=9000`,
})

test("a running system leaves nothing on the server connection, not even the URL's options", async () => {
  const url = await freshPostgresUrl()
  await queryOnce(url, 'create schema orders; create schema ledger')
  await using pooler = await startPgBouncer([url], 'transaction', ONE_CONNECTION)
  await using running = await startShop(inSchemas(pooler.through(url)))

  await place(running, 'a')
  await waitForOrder(inSchemas(url), 'a')

  assert.deepEqual(await queryOnce(pooler.through(url), SESSION_STATE), CLEAN)
})

test("the URL's search path selects the same schema as on a direct connection", async (t) => {
  const url = await freshPostgresUrl()
  await queryOnce(url, 'create schema orders')
  await using pooler = await startPgBouncer([url], 'transaction')
  const schemaAt = (base: string): Promise<string> => {
    const connections = connectPostgres({ url: `${base}?options=-csearch_path%3DOrders` })
    t.after(() => connections.close())
    return openDatabase(connections, world).transaction(bounds, async (tx) => tx.schema)
  }

  assert.equal(await schemaAt(url), 'hf_orders')
  assert.equal(await schemaAt(pooler.through(url)), 'hf_orders')
})

test("a role in the URL's options is refused, because resetting it would select the login role", async (t) => {
  const url = await freshPostgresUrl()
  await using pooler = await startPgBouncer([url], 'transaction')
  const connections = connectPostgres({ url: `${pooler.through(url)}?options=-crole%3Dpg_monitor` })
  t.after(() => connections.close())

  const roleAfterHandler = openDatabase(connections, world).transaction(bounds, async (tx) => {
    await confineToTenant({ tenancy: { role: 'pg_monitor' } }, tx, { id: 'u', tenant: 'a' }).query(
      'select',
    )
    assert.deepEqual((await tx.query('select current_user::text')).rows, [
      { current_user: 'pg_monitor' },
    ])
  })

  await assert.rejects(roleAfterHandler, { code: 'HF_CONFIG_INVALID', fix: /ALTER ROLE/ })
})

for (const ignored of [[], ['ignore_startup_parameters = statement_timeout']]) {
  test(`the server enforces timeouts (${ignored[0] ?? 'default settings'})`, async (t) => {
    const url = await freshPostgresUrl()
    await using pooler = await startPgBouncer([url], 'transaction', [...ONE_CONNECTION, ...ignored])
    const database = openDatabase(connectPostgres({ url: pooler.through(url) }), world)
    t.after(() => database.close())

    const { rows } = await database.query('show statement_timeout')
    const inTransaction = await database.transaction(
      { timeoutMs: 30_000, lockTimeoutMs: 700 },
      (tx) =>
        tx.query(`select current_setting('lock_timeout') as lock,
        current_setting('statement_timeout')::interval between '1ms' and '30s' as "isLimited"`),
    )
    const sleeping = database.transaction({ timeoutMs: 300 }, (tx) =>
      tx.query('select pg_sleep(600)'),
    )

    assert.deepEqual(rows, [{ statement_timeout: '1min' }])
    assert.deepEqual(inTransaction.rows, [{ lock: '700ms', isLimited: true }])
    await assert.rejects(sleeping, { code: /HF_DB_TIMEOUT|HF_DB_UNREACHABLE/ })
    // The only server connection is free again, so the statement has ended.
    assert.deepEqual(await queryOnce(pooler.through(url), SESSION_STATE), CLEAN)
  })
}

test('a tenant is confined, and the next client has neither its role nor its name', async (t) => {
  const url = await freshPostgresUrl()
  const role = `tenant_${new URL(url).pathname.slice(1)}`
  await queryOnce(
    url,
    `create role ${role}; create table note as select unnest(array['a', 'b']) as tenant;
     alter table note enable row level security; grant select on note to ${role};
     create policy own on note using (tenant = current_setting('holdfast.tenant'))`,
  )
  await using pooler = await startPgBouncer([url], 'transaction', ONE_CONNECTION)
  const database = openDatabase(connectPostgres({ url: pooler.through(url) }), world)
  t.after(() => database.close())

  const { rows } = await database.transaction(bounds, (tx) =>
    confineToTenant({ tenancy: { role } }, tx, { id: 'u', tenant: 'a' }).query('table note'),
  )

  assert.deepEqual(rows, [{ tenant: 'a' }])
  assert.deepEqual(await queryOnce(pooler.through(url), SESSION_STATE), CLEAN)
})

test('a fence accepts the current lease and rejects a released one', async () => {
  const url = await freshPostgresUrl()
  await using pooler = await startPgBouncer([url], 'transaction')
  const elected = Promise.withResolvers<LeaderLease>()
  const options = { database: pooler.through(url), ttl: '2m' } as const
  const running = await campaign('reports', options, async ({ lease, signal }) => {
    elected.resolve(lease)
    await new Promise((resolve) => signal.addEventListener('abort', resolve))
  })
  const lease = await elected.promise
  const client = new Client(pooler.through(url))
  await client.connect()
  const runFenced = async (): Promise<void> => {
    await client.query('begin')
    try {
      await fence(client, lease)
    } finally {
      await client.query('commit')
    }
  }

  try {
    await runFenced()
  } finally {
    await running.stop()
  }

  await assert.rejects(runFenced(), { code: 'HF_LEASE_LOST' })
  await client.end()
})
