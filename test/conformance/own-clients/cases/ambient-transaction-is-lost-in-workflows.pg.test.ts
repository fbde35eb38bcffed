/** A client that kept its transaction in an `AsyncLocalStorage` worked in a job, but not in `w.transaction`. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { test } from 'node:test'
import { startWorker, workflow } from 'holdfast'
import { Sequelize } from 'sequelize'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'

test("a step has the ambient transaction and its caller's stores, and a later step has no transaction", async (t) => {
  const url = await freshPostgresUrl()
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
