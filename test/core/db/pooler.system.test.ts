/** Prepared statements and notifications behind a real PgBouncer in transaction mode. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, startWorker } from 'holdfast'
import { Pool } from 'pg'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { installTool } from '../../../tools/test/install-servers.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { startPgBouncer } from '../../support/pgbouncer.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { assertSessionsAreRestored } from '../../support/session-state.ts'
import { eventually } from '../../support/eventually.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

async function openPooler(stack: AsyncDisposableStack, ...settings: string[]) {
  const direct = await freshPostgresUrl()
  const all = [`admin_users = ${new URL(direct).username}`, ...settings]
  const pooler = await startPgBouncer([direct], 'transaction', all, installTool('pgbouncer-trixie'))
  stack.defer(async () => pooler[Symbol.asyncDispose]())
  const url = pooler.through(direct)
  const adminUrl = Object.assign(new URL(url), { pathname: '/pgbouncer' }).href
  return { direct, url, admin: (command: string) => queryOnce(adminUrl, command) }
}

/** Starts a worker on the application's pool. Each of its jobs writes one row. */
async function openWorker(stack: AsyncDisposableStack, url: string, DATABASE_LISTEN_URL: string) {
  await queryOnce(url, 'create table if not exists written (id text)')
  const starts: string[] = []
  const errors: string[] = []
  const write = job({
    name: 'write',
    retry: { maxAttempts: 1 },
    run({ id, complete }) {
      starts.push(id)
      return complete(({ tx }) => tx.defer('insert into written values ($1)', [id]))
    },
  })
  const worker = await startWorker({
    jobs: [write],
    pool: new Pool({ connectionString: url }),
    environment: { HOLDFAST_LOG_OUTPUT: 'none', DATABASE_LISTEN_URL },
    onTelemetry: (event) => void (event.type === 'error' && errors.push(String(event.error))),
  })
  stack.defer(() => worker.drain())
  const runOne = async (): Promise<void> => {
    const { id } = await worker.jobs.enqueue(write, 1)
    await eventually(async () => (await worker.jobs.get(write, id))?.status === 'completed')
  }
  return { starts, errors, runOne }
}

test('a transaction leaves nothing on the server connection', async () => {
  await using stack = new AsyncDisposableStack()
  const { url } = await openPooler(stack, 'default_pool_size = 1')
  const database = openDatabase(connectPostgres({ url }), world)
  stack.defer(() => database.close())

  await assertSessionsAreRestored(database)
})

test('each claim uses a plan that the server has kept', async () => {
  await using stack = new AsyncDisposableStack()
  const { url, direct } = await openPooler(stack, 'default_pool_size = 1')
  const { runOne } = await openWorker(stack, url, direct)

  // PostgreSQL plans the first five executions of a prepared statement separately.
  for (let count = 0; count < 15; count += 1) await runOne()

  const text = `
    select generic_plans >= 10 and custom_plans <= 5 as "isReused"
    from pg_prepared_statements
    where statement like '%hf.job_claim(%'`
  assert.deepEqual(await queryOnce(url, text), [{ isReused: true }])
  assert.deepEqual(
    await queryOnce(
      url,
      `select from pg_prepared_statements where statement like '%into written%'`,
    ),
    [],
  )
})

test('nothing stays prepared behind a pooler that does not track statements', async () => {
  await using stack = new AsyncDisposableStack()
  const { url, direct } = await openPooler(
    stack,
    'default_pool_size = 1',
    'max_prepared_statements = 0',
  )

  await (await openWorker(stack, url, direct)).runOne()

  assert.deepEqual(await queryOnce(url, 'select name from pg_prepared_statements'), [])
})

for (const [before, command] of [
  [200, 'set max_prepared_statements = 0'],
  [200, 'set max_prepared_statements = 2'],
  [0, 'set max_prepared_statements = 200'],
  [200, 'reconnect'],
] as const) {
  test(`each job starts and writes once if the pooler receives \`${command}\` under load`, async () => {
    await using stack = new AsyncDisposableStack()
    const { url, direct, admin } = await openPooler(
      stack,
      'default_pool_size = 3',
      `max_prepared_statements = ${before}`,
    )
    const { runOne, starts, errors } = await openWorker(stack, url, direct)
    const runMany = () => Promise.all(Array.from({ length: 15 }, runOne))

    await runMany()
    await Promise.all([runMany(), admin(command)])
    await runMany()

    const written = await queryOnce<{ id: string }>(url, 'table written')
    assert.deepEqual(written.map(({ id }) => id).toSorted(), starts.toSorted())
    assert.deepEqual([starts.length, errors], [45, []])
  })
}

for (const command of ['show version', 'reconnect']) {
  test(`a statement returns its new columns after a migration and \`${command}\``, async () => {
    await using stack = new AsyncDisposableStack()
    const { url, admin } = await openPooler(stack, 'default_pool_size = 1')
    const database = openDatabase(connectPostgres({ url }), world)
    stack.defer(() => database.close())
    const read = async () =>
      (
        await database.queryAll([{ text: 'select * from item', params: [], isPlannedOnce: true }])
      )[0]?.rows
    await queryOnce(url, 'create table item as select 1 as a, 2 as b')
    await read()

    await queryOnce(url, 'alter table item drop a')
    await admin(command)

    assert.deepEqual([await read(), await read()], [[{ b: 2 }], [{ b: 2 }]])
  })
}

test("a direct URL receives each notification on the channel of the pool's schema", async () => {
  await using stack = new AsyncDisposableStack()
  const { url, direct } = await openPooler(stack)
  await queryOnce(url, 'create schema orders')
  const listen = { url: direct, onError: assert.ifError }
  const database = openDatabase(connectPostgres({ url, schemaName: 'orders', listen }), world)
  stack.defer(() => database.close())
  let count = 0
  database.listen?.('hf.jobs', () => (count += 1))
  await eventually(() => count === 1)

  for (let sent = 0; sent < 5; sent += 1) await database.query(`select pg_notify('hf.jobs', '')`)

  await eventually(() => count === 6)
})

test('a worker listens on DATABASE_LISTEN_URL, or reports why it cannot and keeps working', async () => {
  await using stack = new AsyncDisposableStack()
  const { url, direct } = await openPooler(stack)
  for (const [listenUrl, reason] of [
    [url, /has not passed on a test notification/],
    [await freshPostgresUrl(), /is not the same database/],
    ['postgres://ada:secret@127.0.0.1:1/shop', /127.0.0.1:1\/shop: the connection was refused/],
  ] as const) {
    await using own = new AsyncDisposableStack()
    const { runOne, errors } = await openWorker(own, url, listenUrl)
    const report = await eventually(() => errors[0] ?? false)
    assert.match(report, /DATABASE_LISTEN_URL cannot be used/)
    assert.match(report, reason)
    assert.doesNotMatch(report, /secret/)
    await runOne()
  }

  const { errors } = await openWorker(stack, url, direct)

  const text = `select from pg_stat_activity where datname = current_database() and query like 'listen %'`
  await eventually(async () => (await queryOnce(direct, text)).length === 1)
  assert.deepEqual(errors, [])
})
