/** An enqueue looked up the schema, inserted and notified, each in its own statement. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drizzle } from 'drizzle-orm/node-postgres'
import { connect, type SqlExecutor } from 'holdfast'
import { Kysely, PostgresDialect } from 'kysely'
import { Pool } from 'pg'
import postgres from 'postgres'
import { latest, mail, openProducers, startOn, sweep, trial } from './producer-rig.ts'
import { asPrismaTransaction, autocommit, holdfast } from '../../support/holdfast.ts'
import { toExecutor } from '../../../src/core/db/sql-clients/executor.ts'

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
    }
    assert.equal((await client.query(`table ${query ? 'hf_app' : 'hf'}.job`)).rowCount, 5 * 3 + 3)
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

test('tables of version 0.2 get no work, and the error says to upgrade to 0.3', async () => {
  await using rig = await openProducers()
  const client = await rig.connect()
  await client.query('drop function hf.enqueue_jobs, hf.notify_at_commit, hf.is_only_schema')
  const refusal = { code: 'HF_MIGRATION_INCOMPATIBLE', message: /upgraded to 0\.3 first/ }
  await assert.rejects(holdfast.in(autocommit(client)).workflows.start(trial, 'a'), refusal)
  await assert.rejects(enqueue(autocommit(client)), refusal)
})
