/** A worker behind the imitations of Supavisor and of Neon's proxy. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, startWorker } from 'holdfast'
import { Pool } from 'pg'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { connectPostgres, type PostgresOptions } from '../../../src/core/db/postgres/pool.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { startNeonProxy, startSupavisor } from '../../support/hosted-proxies.ts'
import { startPgBouncer } from '../../support/pgbouncer.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

function open(stack: AsyncDisposableStack, options: PostgresOptions) {
  const database = openDatabase(connectPostgres(options), world)
  stack.defer(() => database.close())
  return database
}

const withOptions = (url: string, options: string): string =>
  `${url}?options=${encodeURIComponent(options)}`

const SETTINGS = `select current_setting('search_path') as path, current_user::text as role`

for (const client of ['its own', "the application's"]) {
  test(`any error that ends ${client} connection repeats the transaction, and not the job`, async () => {
    await using stack = new AsyncDisposableStack()
    const direct = await freshPostgresUrl('jobs')
    const proxy = stack.use(await startSupavisor(direct))
    const DATABASE_URL = proxy.through(direct)
    const pool = new Pool({ connectionString: DATABASE_URL }).on('error', () => undefined)
    stack.defer(() => pool.end())
    let starts = 0
    const pay = job({
      name: 'pay',
      retry: { maxAttempts: 1 },
      ...(client === "the application's" && { db: pool }),
      run({ complete }) {
        starts += 1
        return complete(async ({ tx }) => void (await Object(tx).query(`select 'marked'`)))
      },
    })
    const worker = await startWorker({
      jobs: [pay],
      environment: { DATABASE_URL, HOLDFAST_LOG_OUTPUT: 'none' },
    })
    stack.defer(() => worker.drain())

    // A server whose messages are translated has other words for the severity.
    for (const [S, statement] of [
      ['FATAL', /marked/],
      ['ВАЖНО', /marked/],
      ['ERROR', /assert_job_held/],
    ] as const) {
      starts = 0
      proxy.intercept = (sent) => {
        if (!statement.test(sent)) return undefined
        proxy.intercept = undefined
        return { S, C: 'XX000', M: '(ECHECKOUTTIMEOUT) no connection is free' }
      }
      const { id } = await worker.jobs.enqueue(pay, null)
      const status = await eventually(async () => {
        const found = await worker.jobs.get(pay, id)
        return ['completed', 'parked', 'failed'].find((each) => each === found?.status) ?? false
      })

      assert.deepEqual([status, starts, proxy.intercept], ['completed', 1, undefined], S)
    }
  })
}

test("the error of a lost connection has the pooler's message, and an unknown effect", async () => {
  await using stack = new AsyncDisposableStack()
  const direct = await freshPostgresUrl()
  const proxy = stack.use(await startSupavisor(direct, { mode: 'session' }))
  const error = { S: 'FATAL', C: 'XX000', M: '(EDBHANDLEREXITED) the server has gone' }
  proxy.intercept = (sent) => (sent.includes('marked') ? error : undefined)

  await assert.rejects(open(stack, { url: proxy.through(direct) }).query(`select 'marked'`), {
    effect: 'unknown',
    message: /the server has gone/,
  })
})

test('no-state-behind-a-pooler: a job runs behind a pooler that rejects changes to the session', async () => {
  await using stack = new AsyncDisposableStack()
  const direct = await freshPostgresUrl('jobs')
  const proxy = stack.use(await startSupavisor(direct))
  const rejected: string[] = []
  proxy.intercept = (sent) => {
    const [change] = /set_config\([^()]*false\)|\0(?:listen|discard|reset) /.exec(sent) ?? []
    if (change !== undefined) rejected.push(change)
    return undefined
  }
  const mail = job({
    name: 'mail',
    run: ({ complete }) => complete(({ tx }) => tx.defer('select')),
  })
  const environment = { DATABASE_URL: proxy.through(direct), HOLDFAST_LOG_OUTPUT: 'none' }
  const worker = await startWorker({ jobs: [mail], environment })
  stack.defer(() => worker.drain())

  const { id } = await worker.jobs.enqueue(mail, null)
  await eventually(async () => (await worker.jobs.get(mail, id))?.status === 'completed')

  assert.deepEqual(rejected, [])
})

test('the options that are meant for a proxy do not reach the server, and the others do', async () => {
  await using stack = new AsyncDisposableStack()
  const direct = await freshPostgresUrl()
  const supavisor = stack.use(await startSupavisor(direct)).through(direct)
  const neon = stack.use(await startNeonProxy(direct, { needsEndpoint: true })).through(direct)
  // Neon's pooled endpoint is a PgBouncer behind its proxy, which rejects the search path.
  const pooled = stack.use(await startPgBouncer([direct], 'transaction')).through(direct)
  const neonPooled = stack
    .use(await startNeonProxy(pooled, { needsEndpoint: true }))
    .through(direct)

  for (const url of [
    withOptions(supavisor, 'reference=shop -c search_path=preview'),
    withOptions(supavisor, '--reference=shop -c log_level=info --search_path=preview'),
    withOptions(neon, 'endpoint=ep-quiet-lake-1 -csearch_path=preview'),
    withOptions(neonPooled, '-c search_path=preview endpoint=ep-quiet-lake-1'),
  ]) {
    const { rows } = await open(stack, { url }).query(SETTINGS)

    assert.deepEqual(rows, [{ path: 'preview', role: 'postgres' }], url)
  }
  for (const options of [
    'search_path=a',
    'currentSchema=a',
    `'-csearch_path=a'`,
    '-c serach_path=a',
  ]) {
    const misspelled = open(stack, { url: withOptions(supavisor, options) })

    await assert.rejects(
      misspelled.query(SETTINGS),
      { message: /unknown form|serach_path/ },
      options,
    )
  }
})

test('a role in the options applies if the proxy passes it on', async () => {
  await using stack = new AsyncDisposableStack()
  const direct = await freshPostgresUrl()
  const neon = stack.use(await startNeonProxy(direct)).through(direct)

  const { rows } = await open(stack, { url: withOptions(neon, '-c role=pg_monitor') }).query(
    SETTINGS,
  )

  assert.equal(Object(rows[0]).role, 'pg_monitor')
})

test('PGOPTIONS applies behind a pooler that rejects it at startup', async (t) => {
  await using stack = new AsyncDisposableStack()
  const direct = await freshPostgresUrl()
  const url = stack.use(await startPgBouncer([direct], 'transaction')).through(direct)
  t.mock.property(process, 'env', { ...process.env, PGOPTIONS: '-c search_path=preview' })

  const { rows } = await open(stack, { url }).query(SETTINGS)

  assert.equal(Object(rows[0]).path, 'preview')
})

test('a listening URL is trusted if its proxy gives each client a session', async () => {
  await using stack = new AsyncDisposableStack()
  const direct = await freshPostgresUrl()
  const url = stack.use(await startSupavisor(direct)).through(direct)
  for (const proxy of [startNeonProxy(direct), startSupavisor(direct, { mode: 'session' })]) {
    const listen = { url: stack.use(await proxy).through(direct), onError: assert.ifError }
    const payloads: string[] = []
    const driver = { options: 'reference=shop' }
    open(stack, { url, listen, driver }).listen?.('hf.jobs', (payload) => payloads.push(payload))
    await eventually(() => payloads.length > 0)

    await queryOnce(direct, `notify "hf.jobs", 'mail'`)

    await eventually(() => payloads.includes('mail'))
  }
})

test('a pooler in statement mode is named as the cause', async () => {
  await using stack = new AsyncDisposableStack()
  const direct = await freshPostgresUrl('jobs')
  const DATABASE_URL = stack.use(await startPgBouncer([direct], 'statement')).through(direct)
  const environment = { DATABASE_URL, HOLDFAST_LOG_OUTPUT: 'none' }

  await assert.rejects(startWorker({ jobs: [job({ name: 'mail', run() {} })], environment }), {
    message: /statement pooling mode/,
    fix: /transaction mode/,
  })
})
