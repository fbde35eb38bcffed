/** Code that reaches the database without naming `tx`: Sequelize's CLS and hooks, and the templates of postgres.js. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { test } from 'node:test'
import { startWorker, workflow } from 'holdfast'
import postgres from 'postgres'
import { Sequelize } from 'sequelize'
import { freshPostgresUrl } from '../../support/databases.ts'
import { transact } from '../../support/own-clients/transact.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const url = await freshPostgresUrl()

test('a failed transaction of Sequelize runs no hook, and CLS lets no late statement autocommit', async (t) => {
  const storage = new AsyncLocalStorage<Map<string, unknown>>()
  Sequelize.useCLS({
    run: (work: () => void) => storage.run(new Map(), work),
    bind: (work: () => void) => AsyncLocalStorage.bind(work),
    get: (key: string) => storage.getStore()?.get(key),
    set: (key: string, value: unknown) => storage.getStore()?.set(key, value),
  })
  t.after(() => Reflect.deleteProperty(Sequelize, '_cls'))
  const db = new Sequelize(url, { logging: false })
  t.after(() => db.close())
  await db.query('create table orders (id int unique initially deferred)')

  for (const failing of ['select 1 / 0', 'insert into orders values (1), (1)']) {
    const ended = Promise.withResolvers<void>()
    let late: Promise<unknown> | undefined
    let hasRunHook = false

    await assert.rejects(
      transact(db, async (tx) => {
        Object(tx).afterCommit(() => (hasRunHook = true))
        late = ended.promise.then(() => db.query('insert into orders values (2)'))
        await db.query(failing)
      }),
    )
    ended.resolve()

    await assert.rejects(async () => late, /can no longer use it/)
    assert.equal(hasRunHook, false)
  }
})

test('inside a transaction, the client of postgres.js builds fragments but sends nothing', async (t) => {
  const db = postgres(url)
  t.after(() => db.end())

  await transact(db, async (tx) => {
    await Object(tx)`select ${db`1`} order by 1 ${db.unsafe('desc')}`
    await assert.rejects(async () => db`select 1`, { code: 'HF_DB_OUTSIDE_TRANSACTION' })
  })
})

test("a step has the ambient transaction and its caller's stores, and a later step has no transaction", async (t) => {
  await queryOnce(url, 'create table notes (text text)')
  const [storage, author] = [
    new AsyncLocalStorage<Map<string, unknown>>(),
    new AsyncLocalStorage<string>(),
  ]
  Sequelize.useCLS({
    run: (work: () => void) => storage.run(new Map(storage.getStore()), work),
    bind: (work: () => void) => work,
    get: (key: string) => storage.getStore()?.get(key),
    set: (key: string, value: unknown) => storage.getStore()?.set(key, value),
  })
  const db = new Sequelize(url, { logging: false })
  const addNote = async (): Promise<void> =>
    void (await db.query('insert into notes values ($1)', {
      bind: [author.getStore() ?? 'nobody'],
    }))
  const flow = workflow({
    name: 'flow',
    db,
    id: String,
    async run(w) {
      await author.run('ada', () => w.transaction('note', addNote))
      return w.step('look', () => storage.getStore() === undefined)
    },
  })
  const worker = await startWorker({
    workflows: [flow],
    environment: { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' },
  })
  t.after(() => worker.drain().then(() => db.close()))
  t.after(() => Reflect.deleteProperty(Sequelize, '_cls'))

  await worker.workflows.start(flow, 'a')
  await worker.settle()

  assert.equal((await worker.workflows.get(flow, 'a'))?.result, true)
  assert.deepEqual(await queryOnce(url, 'table notes'), [{ text: 'ada' }])
})
