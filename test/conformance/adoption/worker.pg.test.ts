/**
 * Jobs, workflows and schedules as a library, on the application's own database.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drizzle } from 'drizzle-orm/node-postgres'
import { job, schedule, startWorker, workflow } from 'holdfast'
import { contract, service, sql, system } from 'holdfast/services'
import { Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { start } from './support.ts'
import { eventually } from '../../support/eventually.ts'
import { holdfast } from '../../support/holdfast.ts'

const INSERT = 'insert into mail values ($1)'
const environment = { HOLDFAST_LOG_OUTPUT: 'none' }

const welcome = job({
  name: 'welcome',
  input: z.string(),
  run: ({ input, complete }) => complete(({ tx }) => tx.defer(INSERT, [input])),
})

const trial = workflow({
  name: 'trial',
  input: z.string(),
  id: (user) => user,
  events: { paid: z.int() },
  async run(w, user) {
    const event = await w.wait('payment', 'paid', { timeout: '1d' })
    await w.transaction('thank', ({ tx }) => tx.defer(INSERT, [`${user} paid ${event?.payload}`]))
  },
})

const ports = () => process.getActiveResourcesInfo().filter((each) => each === 'TCPServerWrap')

async function openApplication() {
  const url = await freshPostgresUrl()
  const pool = new pg.Pool({ connectionString: url })
  await pool.query('create table mail (text text)')
  const read = async () => (await pool.query('table mail order by 1')).rows.map(({ text }) => text)

  const waitForMail = async (...wanted: string[]): Promise<void> => {
    await eventually(async () => (await read()).length >= wanted.length)
    assert.deepEqual(await read(), wanted)
  }
  return { url, pool, waitForMail, [Symbol.asyncDispose]: () => pool.end() }
}

test("work commits and rolls back with the application's own transactions", async (t) => {
  await using app = await openApplication()
  const { pool } = app
  const before = ports()
  const worker = await startWorker({ pool, environment, jobs: [welcome], workflows: [trial] })
  t.after(() => worker.drain())
  assert.deepEqual(ports(), before)

  const client = await pool.connect()
  for (const end of ['rollback', 'commit']) {
    await client.query('begin')
    await holdfast.in(client).jobs.enqueue(welcome, `pg ${end}`)
    await holdfast.in(client).workflows.start(trial, end)
    await client.query(end)
  }
  client.release()
  await new Kysely({ dialect: new PostgresDialect({ pool }) })
    .transaction()
    .execute((tx) => holdfast.in(tx).jobs.enqueue(welcome, 'kysely'))
  await drizzle(pool).transaction((tx) => holdfast.in(tx).jobs.enqueue(welcome, 'drizzle'))
  await worker.workflows.send(trial, 'commit', 'paid', 5)

  await app.waitForMail('commit paid 5', 'drizzle', 'kysely', 'pg commit')
  assert.equal(await worker.workflows.get(trial, 'rollback'), undefined)
  const { rows } = await pool.query(
    `select nspname from pg_namespace where nspname !~ '^(pg_|info)'`,
  )
  assert.deepEqual(new Set(rows.map(({ nspname }) => nspname)), new Set(['hf', 'public']))
})

test('a service takes over the waiting work of a worker, and cannot leave it behind', async () => {
  await using app = await openApplication()
  const declared = { jobs: [welcome], workflows: [trial] }
  const nightly = schedule({ name: 'nightly', cron: '0 3 * * *', run: () => {} })
  const worker = await startWorker({
    pool: app.pool,
    environment,
    ...declared,
    schedules: [nightly],
  })
  await worker.workflows.start(trial, 'ada')
  await worker.drain()
  const client = await app.pool.connect()
  await client.query('begin')
  await holdfast.in(client).jobs.enqueue(welcome, 'waiting')
  await holdfast.in(client).workflows.send(trial, 'ada', 'paid', 7)
  await client.query('commit').finally(() => client.release())
  const startWith = (database: ReturnType<typeof sql>) => {
    const users = service(contract('users', {}), database, { ...declared, handlers: {} })
    return start(system('shop', { services: [users] }), { DATABASE_URL: app.url })
  }

  await assert.rejects(startWith(sql()), /leave its waiting work behind/)
  await using _ = await startWith(sql({ schemaName: 'public' }))
  await app.waitForMail('ada paid 7', 'waiting')
})

test('a missing database or worker gives an error that says what to do', async () => {
  await using app = await openApplication()
  await assert.rejects(startWorker({ environment, jobs: [welcome] }), { fix: /DATABASE_URL/ })
  await assert.rejects(
    drizzle(app.pool).transaction((tx) => holdfast.in(tx).jobs.enqueue(welcome, 'early')),
    { fix: /startWorker/ },
  )
})

test("jobs use the search path that the pool's hook sets", async (t) => {
  await using app = await openApplication()
  await app.pool.query('create schema staging; create table staging.mail (text text)')
  const pool = new pg.Pool({ connectionString: `${app.url}?options=-cwork_mem%3D5MB` })
  pool.on('connect', (client) => void client.query('set search_path = staging, public'))
  const worker = await startWorker({ pool, environment, jobs: [welcome] })
  t.after(() => worker.drain().then(() => pool.end()))

  const { id } = await worker.jobs.enqueue(welcome, 'staged')
  await eventually(async () => (await worker.jobs.get(welcome, id))?.status === 'completed')
  assert.deepEqual((await app.pool.query('table staging.mail')).rows, [{ text: 'staged' }])
})

test('a worker without work and a job without its declaration are refused', async () => {
  await using app = await openApplication()
  const { pool } = app

  await assert.rejects(
    startWorker({ pool, jobs: [] }),
    /has no job, workflow, schedule or subscription/,
  )
  await assert.rejects(
    holdfast
      .in({ '~schema': 'hf', query: async () => assert.fail() })
      .jobs.enqueue<string>({ name: 'welcome' }, 'ada'),
    /pass the declaration of 'welcome'/,
  )
})

test('concurrent requests add no job to a running one with ignore-until-finished', async (t) => {
  await using app = await openApplication()
  const [started, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const sweep = job({
    name: 'sweep',
    input: z.null(),
    onDuplicate: 'ignore-until-finished',
    run: () => (started.resolve(), released.promise),
  })
  const worker = await startWorker({ pool: app.pool, environment, jobs: [sweep] })
  t.after(() => worker.drain())
  const enqueue = () => worker.jobs.enqueue(sweep, null, { uniqueKey: 'all' })

  const results = await Promise.all(Array.from({ length: 20 }, enqueue))
  await started.promise
  results.push(...(await Promise.all(Array.from({ length: 20 }, enqueue))))
  released.resolve()

  assert.equal(new Set(results.map(({ id }) => id)).size, 1)
  assert.equal(results.filter(({ isNew }) => isNew).length, 1)
})
