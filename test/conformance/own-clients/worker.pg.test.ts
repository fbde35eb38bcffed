/** The parts of the option `db` that are the same for every client. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { connect, dependency, job, startWorker } from 'holdfast'
import { Client, Pool } from 'pg'
import { Sequelize } from 'sequelize'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const url = await freshPostgresUrl()
await queryOnce(url, 'create table orders (id text)')
await queryOnce(
  url,
  `do $$ begin create role wrong_db_guest login password 'guest'; exception when duplicate_object then end $$`,
)
const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
const holdfast = connect({ environment })
const insert = (id: string): string => `insert into orders values ('${id}')`
const count = async (id: string): Promise<number> =>
  (await queryOnce(url, `select from orders where id = '${id}'`)).length

/** The server may stop before this file's own cleanup. */
const openPool = (): Pool => new Pool({ connectionString: url }).on('error', () => undefined)

const pool = dependency('pool', openPool, {
  close: (each) => each.end(),
})
const sequelize = new Sequelize(url, { logging: false })
const outcomes: unknown[] = []

const aborted = job({
  name: 'aborted',
  db: () => abortingPool,
  async run({ transaction }) {
    const saved = transaction(({ tx }) => tx.query(insert('aborted')))
    outcomes.push(
      await saved.then(
        () => 'committed',
        (error: Error) => error.message,
      ),
    )
  },
})

let hasStarted = false

/** A statement fails between the fence and the COMMIT, as one that nobody has awaited can. */
const abortingPool = openPool().on('connect', (client) => {
  const query = client.query.bind(client)
  Object.assign(client, {
    async query(text: string, params?: unknown[]) {
      if (text === 'commit' && hasStarted) await query('select 1 / 0').catch(() => undefined)
      return query(text, params)
    },
  })
})

const hooked = job({
  name: 'hooked',
  db: sequelize,
  run: ({ complete }) =>
    complete(async ({ tx }) => {
      await sequelize.query(insert('hooked'), { transaction: tx })
      tx.afterCommit(() => {
        throw Object.assign(new Error('a hook has had a conflict'), { code: '40001' })
      })
    }),
})

const joined = job({
  name: 'joined',
  db: pool,
  run: ({ complete }) =>
    complete(async ({ tx }) => {
      await holdfast.in(tx).runOnce('once', async () => (await tx.query(insert('joined'))).rowCount)
    }),
})

const worker = await startWorker({
  jobs: [aborted, hooked, joined],
  dependencies: [pool],
  environment,
})
hasStarted = true

after(async () => {
  await worker.drain()
  await Promise.all([holdfast.close(), sequelize.close(), abortingPool.end()])
})

async function run(declared: typeof aborted): Promise<void> {
  const { id } = await worker.jobs.enqueue(declared, undefined)
  const { failures, error } = await eventually(async () => {
    const found = await worker.jobs.get(declared, id)
    return found !== undefined && (found.status === 'completed' || found.failures > 0) && found
  }, 'the job has completed')
  assert.equal(failures, 0, error)
}

test('server-decides-the-commit: a COMMIT that the server turns into a ROLLBACK is reported as a failure', async () => {
  await run(aborted)

  assert.match(String(outcomes), /25P02/)
  assert.equal(await count('aborted'), 0)
})

test('server-decides-the-commit: an error of a hook after the commit does not repeat the write', async () => {
  await run(hooked)

  assert.equal(await count('hooked'), 1)
})

test('`db` can be a dependency, and `holdfast.in` accepts its transaction', async () => {
  await run(joined)

  assert.equal(await count('joined'), 1)
})

test('a worker does not start with a `db` that has no pool', async () => {
  for (const [db, detail] of [
    [new Client(), /a single connection/],
    [{}, /not a client/],
  ] as const) {
    const jobs = [job({ name: 'wrong', db, run: () => {} })]

    await assert.rejects(startWorker({ jobs, environment }), { code: 'HF_CONFIG_INVALID', detail })
  }
})

const MISTAKES: Readonly<Record<string, readonly [Partial<URL>, RegExp]>> = {
  'another database': [{ pathname: '/postgres' }, /is connected to the database 'postgres'/],
  'a role that cannot log in': [{ username: 'misspelled_role' }, /misspelled_role/],
  'a role without privileges': [
    { username: 'wrong_db_guest', password: 'guest' },
    /'wrong_db_guest' may not write hf.job/,
  ],
}

for (const [name, [mistake, detail]] of Object.entries(MISTAKES))
  test(`a worker does not start with ${name}, in any form of \`db\``, async (t) => {
    const wrong = new Pool({ connectionString: String(Object.assign(new URL(url), mistake)) })
    t.after(() => wrong.end())
    const provided = dependency('pool', () => wrong)

    for (const db of [wrong, async () => wrong, provided]) {
      const jobs = [job({ name: 'welcome', db, run: () => assert.fail('it ran') })]
      const starting = startWorker({ jobs, dependencies: [provided], environment })

      await assert.rejects(starting, { detail, message: /`db` of 'welcome'/ })
    }
  })
