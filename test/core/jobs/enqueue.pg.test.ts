/**
 * Enqueuing from the application: the statements that it costs with each SQL client, and the notification that
 * its commit sends.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drizzle } from 'drizzle-orm/node-postgres'
import { connect, job, type SqlExecutor } from 'holdfast'
import { Kysely, PostgresDialect } from 'kysely'
import { type Client, Pool } from 'pg'
import postgres from 'postgres'
import { z } from 'zod'
import { latest, mail, openProducers, startOn, sweep, trial } from './producer-rig.ts'
import { asPrismaTransaction, autocommit, holdfast } from '../../support/holdfast.ts'
import { toExecutor } from '../../../src/core/db/sql-clients/executor.ts'
import { openApplication } from '../client/rig.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { eventually } from '../../support/eventually.ts'

type Work = (tx: SqlExecutor) => Promise<unknown>

const enqueue = (tx: object) => holdfast.in(tx).jobs.enqueue(mail, 1)

for (const query of ['', '?schema=app'])
  test(`after its first use, every client adds work in one statement ${query}`, async (t) => {
    await using rig = await openProducers(query)
    const producer = connect({ environment: { DATABASE_URL: rig.url + query } })
    const client = await rig.connect()
    const pool = rig.stack.adopt(new Pool({ connectionString: rig.url }), (each) => each.end())
    const sql = rig.stack.adopt(postgres(rig.url), (each) => each.end())
    const [kysely, orm] = [new Kysely({ dialect: new PostgresDialect({ pool }) }), drizzle(pool)]
    const prisma = asPrismaTransaction(client)
    const clients = {
      pg: (work: Work) =>
        client
          .query('begin')
          .then(() => work(toExecutor(client)))
          .then(() => client.query('commit')),
      prisma: (work: Work) => work(toExecutor({ ...prisma })),
      kysely: (work: Work) => kysely.transaction().execute((tx) => work(toExecutor(tx))),
      drizzle: (work: Work) => orm.transaction((tx) => work(toExecutor(tx))),
      postgres: (work: Work) => sql.begin((tx) => work(toExecutor(tx))),
    }
    // The first use of each kind of work also checks its tables.
    await clients.pg((tx) => producer.in(tx).workflows.get(trial, 'none'))
    for (const [name, transact] of Object.entries(clients)) {
      const assertOne = (work: Work) =>
        transact(async (tx) => {
          const { mock } = t.mock.method(tx, 'query')
          await work(tx)
          assert.equal(mock.callCount(), 1, name)
        })
      await transact((tx) => producer.in(tx).jobs.enqueue(mail, 0))
      await assertOne((tx) => producer.in(tx).jobs.enqueue(mail, 1))
      await assertOne((tx) => producer.in(tx).workflows.start(trial, name))
      for (const each of [mail, latest, sweep])
        await assertOne((tx) => producer.in(tx).jobs.enqueue(each, 1, { uniqueKey: 'k' }))
      const batch = ['acme', 'bolt'].map((tenant) => ({ input: 1, tenant }))
      await assertOne((tx) => producer.in(tx).jobs.enqueueMany(mail, batch))
    }
    assert.equal((await client.query(`table ${query ? 'hf_app' : 'hf'}.job`)).rowCount, 5 * 5 + 3)
  })

test('a remembered schema is not used once the search path has changed', async () => {
  await using rig = await openProducers()
  const client = await rig.connect()
  const tx = autocommit(client)
  await holdfast.in(tx).jobs.enqueue(mail, 1)
  await client.query('set search_path = app')
  await (await startOn(`${rig.url}?schema=app`)).drain()
  await holdfast.in(tx).jobs.enqueue(mail, 2)
  assert.deepEqual((await client.query('select input from hf.job')).rows, [{ input: 1 }])
  assert.deepEqual((await client.query('select input from hf_app.job')).rows, [{ input: 2 }])
})

test('before the migration of the tables of jobs, an enqueue says what to do', async () => {
  await using rig = await openProducers()
  const client = await rig.connect()
  await client.query('drop function hf.enqueue_jobs')
  await assert.rejects(enqueue(autocommit(client)), { fix: /holdfast migrate/ })
  await assert.rejects(drizzle(client).transaction(enqueue), { fix: /holdfast migrate/ })
})

test('tables of version 0.2 get no work, and the error says to run `holdfast migrate`', async () => {
  await using rig = await openProducers()
  const client = await rig.connect()
  await client.query('drop function hf.enqueue_jobs, hf.notify_at_commit, hf.is_only_schema')
  const refusal = { code: 'HF_MIGRATION_INCOMPATIBLE', fix: /^Stop every.*`holdfast migrate`/ }
  await assert.rejects(holdfast.in(autocommit(client)).workflows.start(trial, 'a'), refusal)
  await assert.rejects(enqueue(autocommit(client)), refusal)
})

test('a duplicate enqueue through `postgres.camel` returns the first job', async () => {
  await using app = await openApplication()
  const remind = job({ name: 'remind', input: z.string(), run() {} })
  const worker = await app.startWorker({ jobs: [remind] })
  const sql = postgres(app.url, { transform: postgres.camel })
  const remindAda = () =>
    sql.begin((tx) => worker.in(tx).jobs.enqueue(remind, 'ada', { uniqueKey: 'ada', delay: '1h' }))

  const first = await remindAda()
  const second = await remindAda()
  await sql.end()

  assert.deepEqual(second, { id: first.id, isNew: false })
  assert.equal(await worker.jobs.cancel(remind, second.id), 'canceled')
})

test('1,200 concurrent enqueues are stored, and the worker runs jobs meanwhile', async (t) => {
  const url = await freshPostgresUrl()
  const worker = await startOn(url)
  t.after(() => worker.drain())
  await Promise.all(Array.from({ length: 1_200 }, (_, n) => worker.jobs.enqueue(mail, n)))
  const text = `select count(*)::int, min(started_at) < max(enqueued_at) as overlaps from hf.job`
  assert.deepEqual(await queryOnce(url, text), [{ count: 1_200, overlaps: true }])
})

async function begin(client: Client, start = 'begin'): Promise<void> {
  await client.query(start)
  await holdfast.in(client).jobs.enqueue(mail, 1)
}

test('the commit decides whether to notify', async (t) => {
  await using rig = await openProducers()
  const [listener, one, two] = await Promise.all([rig.connect(), rig.connect(), rig.connect()])
  const payloads: unknown[] = []
  listener.on('notification', ({ payload }) => payloads.push(payload))
  await listener.query('listen "hf.jobs"')
  const hold = (key: string) =>
    two.query(`select pg_advisory_lock('hf.notification'::regclass::int, ${key})`)
  const assertSent = async (...expected: string[]): Promise<void> => {
    await listener.query(`notify "hf.jobs", 'end'`)
    await eventually(async () => payloads.includes('end'))
    assert.deepEqual(payloads.splice(0), [...expected, 'end'])
    assert.equal((await listener.query('table hf.notification')).rowCount, 0)
  }

  await t.test(
    'both of two overlapping transactions notify, and they do not conflict',
    async () => {
      for (let round = 0; round < 20; round += 1) {
        for (const each of [one, two]) await begin(each, 'begin isolation level serializable')
        for (const each of [one, two]) await each.query('commit')
        await assertSent('mail', 'mail')
      }
    },
  )

  await t.test('each name is sent once, unless it is rolled back', async () => {
    await begin(one)
    await holdfast.in(one).jobs.enqueue(mail, 2, { uniqueKey: 'k' })
    await holdfast.in(one).workflows.start(trial, 'a')
    await one.query('savepoint s')
    await holdfast.in(one).jobs.enqueue(latest, 1)
    await one.query(`rollback to s; select hf.enqueue('sweep', '1', 1); commit`)
    await assertSent('mail', 'workflow:trial', 'sweep')
    await holdfast.in(autocommit(one)).workflows.send(trial, 'a', 'paid', 1)
    await assertSent('workflow:trial')
  })

  await t.test('immediate constraints and another role change nothing', async () => {
    await begin(one, 'begin; set constraints all immediate')
    await one.query('set constraints all immediate; set local role pg_monitor')
    await holdfast.in(autocommit(two)).jobs.enqueue(latest, 1)
    await one.query('commit')
    await assertSent('latest', 'mail')
  })

  await t.test('the transaction can be prepared', async () => {
    await begin(one)
    await one.query(`prepare transaction 'enqueue'`)
    await one.query(`commit prepared 'enqueue'`)
    await assertSent()
  })

  await t.test(
    'a second concurrent commit sends an empty payload, and a third nothing',
    async () => {
      await hold(`hashtext('hf.jobs')`)
      await holdfast.in(autocommit(one)).jobs.enqueue(mail, 1)
      await assertSent('')
      await hold(`~hashtext('hf.jobs')`)
      await holdfast.in(autocommit(one)).jobs.enqueue(mail, 1)
      await assertSent()
    },
  )
})
