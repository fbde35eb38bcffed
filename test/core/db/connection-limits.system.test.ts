/** A pool shares the connections that the server allows, and gives back those that it does not use. */
import assert from 'node:assert/strict'
import { Socket } from 'node:net'
import { test, type TestContext } from 'node:test'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { startSupavisor } from '../../support/hosted-proxies.ts'
import { startPgBouncer } from '../../support/pgbouncer.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const WAIT_MS = 30_000

/** Opens a pool of the default size for a role that has a connection limit. */
async function openLimited(t: TestContext, limit: number) {
  const admin = await freshPostgresUrl()
  const url = new URL(admin)
  const role = (url.username = url.password = `limited_${url.pathname.slice(1)}`)
  await queryOnce(admin, `create role ${role} login password '${role}' connection limit ${limit}`)
  const pool = connectPostgres({ url: url.href })
  t.after(() => pool.close())
  return { pool, liftLimit: () => queryOnce(admin, `alter role ${role} connection limit -1`) }
}

/** Returns the number of callers whose statement ran. */
async function runTogether(
  pool: ReturnType<typeof connectPostgres>,
  callers: number,
): Promise<number> {
  const run = async (): Promise<void> => {
    const connection = await pool.acquire(WAIT_MS)
    await connection.query('select pg_sleep(0.02)')
    connection.release({ broken: false })
  }
  const results = await Promise.allSettled(Array.from({ length: callers }, run))
  return results.filter(({ status }) => status === 'fulfilled').length
}

test('full-server-makes-callers-wait: callers share the connections that the server allows', async (t) => {
  const { pool } = await openLimited(t, 3)
  await runTogether(pool, 1)

  assert.equal(await runTogether(pool, 30), 30)
})

const FULL_POOLERS = {
  'PgBouncer refuses': (url: string) =>
    startPgBouncer([url], 'transaction', ['max_client_conn = 3']),
  'PgBouncer queues': (url: string) => startPgBouncer([url], 'session', ['default_pool_size = 3']),
  'Supavisor refuses': (url: string) => startSupavisor(url, { mode: 'session', clientsMax: 3 }),
}

for (const [name, start] of Object.entries(FULL_POOLERS)) {
  test(`full-server-makes-callers-wait: each caller is served if ${name} further connections`, async () => {
    const url = await freshPostgresUrl()
    await using pooler = await start(url)
    await using stack = new AsyncDisposableStack()
    const pool = connectPostgres({ url: pooler.through(url) })
    const dedicated = pool.openDedicated?.() ?? assert.fail()
    for (const each of [pool, dedicated]) stack.defer(() => each.close())

    assert.equal(await runTogether(pool, 30), 30)
    assert.equal(await runTogether(dedicated, 1), 1)
  })
}

test('refusal-pauses-opening: a full server does not get an attempt from every caller', async (t) => {
  const url = await freshPostgresUrl()
  await using proxy = await startSupavisor(url, { mode: 'session', clientsMax: 1 })
  let attempts = 0
  const credentials = () => void (attempts += 1)
  const pool = connectPostgres({ url: proxy.through(url), poolSize: 2, credentials })
  t.after(() => pool.close())
  const startMs = performance.now()

  assert.equal(await runTogether(pool, 20), 20)

  // Each pause lasts a second.
  assert.ok(attempts <= 3 + (performance.now() - startMs) / 1_000, `${attempts} attempts`)
})

test('unused-connections-are-closed: a pool that is never closed keeps no connection', async () => {
  const url = await freshPostgresUrl()
  const count = `select from pg_stat_activity where datname = current_database() and application_name = 'holdfast'`

  await runTogether(connectPostgres({ url }), 3)

  await eventually(async () => (await queryOnce(url, count)).length === 0)
})

test('a caller that gets none learns of the limit, and the pool grows once it is lifted', async (t) => {
  const { pool, liftLimit } = await openLimited(t, 1)
  const held = await pool.acquire(WAIT_MS)

  await assert.rejects(pool.acquire(2_000), { effect: 'none', message: /too many connections/ })
  await liftLimit()

  const others = await Promise.all(Array.from({ length: 9 }, () => pool.acquire(WAIT_MS)))
  for (const each of [held, ...others]) each.release({ broken: false })
  assert.equal(pool.usage?.().used, 0)
})

test('a pool without any connection reports the limit instead of waiting', async (t) => {
  const { pool } = await openLimited(t, 0)

  await assert.rejects(pool.acquire(3_600_000), { message: /too many connections/ })
})

test('full-server-makes-callers-wait: a dedicated pool, which renews leases, borrows a connection', async (t) => {
  const { pool } = await openLimited(t, 2)
  await runTogether(pool, 2)
  const dedicated = pool.openDedicated?.() ?? assert.fail()
  t.after(() => dedicated.close())

  assert.deepEqual(await Promise.all([runTogether(pool, 10), runTogether(dedicated, 3)]), [10, 3])
})

test('full-server-makes-callers-wait: the place of a discarded connection goes to a caller that was refused', async (t) => {
  const url = await freshPostgresUrl()
  await using proxy = await startSupavisor(url, { mode: 'session', clientsMax: 1 })
  const pool = connectPostgres({ url: proxy.through(url) })
  t.after(() => pool.close())
  const held = await pool.acquire(WAIT_MS)
  const waiting = runTogether(pool, 2)
  await assert.rejects(pool.acquire(300), { code: 'HF_DB_UNREACHABLE' })

  held.release({ broken: true })

  assert.equal(await waiting, 2)
})

test('a dedicated pool that has to borrow goes ahead of the callers that wait', async (t) => {
  const url = await freshPostgresUrl()
  await using proxy = await startSupavisor(url, { mode: 'session', clientsMax: 1 })
  const pool = connectPostgres({ url: proxy.through(url), poolSize: 1 })
  const dedicated = pool.openDedicated?.() ?? assert.fail()
  t.after(() => Promise.all([pool.close(), dedicated.close()]))
  const held = await pool.acquire(WAIT_MS)
  const order: string[] = []
  const served = Object.entries({ pool, dedicated }).map(([name, each]) =>
    runTogether(each, 1).then(() => order.push(name)),
  )
  await eventually(() => pool.usage?.().waiting === 2)

  held.release({ broken: false })

  await Promise.all(served)
  assert.deepEqual(order, ['dedicated', 'pool'])
})

test('a pool that is closed during a call opens no connection for it', async () => {
  const pool = connectPostgres({ url: await freshPostgresUrl() })

  const acquired = assert.rejects(pool.acquire(WAIT_MS), { message: /the pool is closed/ })

  await Promise.all([pool.close(), acquired])
})

test("unneeded-openings-end: an attempt leaves a pooler's queue when no caller needs it", async (t) => {
  const url = await freshPostgresUrl()
  await using pooler = await startPgBouncer([url], 'session', ['default_pool_size = 1'])
  const sockets: Socket[] = []
  const stream = () => sockets[sockets.push(new Socket()) - 1]
  const pool = connectPostgres({ url: pooler.through(url), driver: { stream } })
  t.after(() => pool.close())
  const held = await pool.acquire(WAIT_MS)
  const count = sockets.length
  const second = pool.acquire(3_600_000)
  await eventually(() => sockets.length > count)
  held.release({ broken: false })

  const taken = await second

  await eventually(() => sockets[count]?.destroyed === true)
  taken.release({ broken: false })
})
