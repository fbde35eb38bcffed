/**
 * What only postgres.js has: its ways to end a transaction (`statements-need-their-open-transaction`), queries that run
 * only when they are awaited, and a client that Holdfast patches. Its major versions send queries differently.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { build } from 'esbuild'
import { event, job, startWorker, subscribe, workflow } from 'holdfast'
import { contract } from 'holdfast/services'
import postgres3 from 'postgres'
import postgres4 from 'postgres-4'
import { z } from 'zod'
import { toExecutor } from '../../../src/core/db/sql-clients/executor.ts'
import { inlineSqlInEsbuild } from '../../../tools/inline-sql.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { transact } from '../../support/own-clients/transact.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const OUTSIDE = { code: 'HF_DB_OUTSIDE_TRANSACTION' }

const url = await freshPostgresUrl()
await queryOnce(url, 'create table orders (id text)')
const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }

const insert = (tx: unknown, id = 'refused') =>
  toExecutor(tx).query('insert into orders values ($1) returning id', [id])
const rollBack = async (tx: postgres4.TransactionSql) => tx.rollback()
const takeOrders = () => queryOnce(url, 'delete from orders returning id')

function open(t: TestContext, version: number): postgres4.Sql {
  const sql = Reflect.apply(version === 3 ? postgres3 : postgres4, undefined, [
    url,
    { onnotice: () => {}, transform: postgres3.pascal },
  ])
  t.after(() => sql.end({ timeout: 0 }))
  return sql
}

for (const version of [3, 4]) {
  test(`postgres.js ${version}: a nested transaction ends with the rollback of an enclosing one`, async (t) => {
    await open(t, version).begin(async (tx) => {
      // The driver is observed from its first use on. A scope that has ended before that counts as its transaction.
      await insert(tx, 'outermost')
      let inner: unknown
      const outer = tx.savepoint(async (nested) => {
        await nested.savepoint((given) => void (inner = given))
        throw new RangeError('no')
      })
      await assert.rejects(outer, RangeError)

      await assert.rejects(insert(inner), OUTSIDE)
    })

    assert.deepEqual(await takeOrders(), [{ id: 'outermost' }])
  })

  test(`postgres.js ${version}: client-refuses-other-connections: no method of the client uses another connection`, async (t) => {
    const sql = open(t, version)
    const uses = [() => sql.begin(() => {}), () => sql.reserve(), () => sql.file('missing.sql')]

    await transact(sql, async (tx) => {
      for (const use of uses) await assert.rejects(async () => use(), OUTSIDE)
      assert.throws(() => Object(tx).file('missing.sql'), OUTSIDE)
    })
  })

  test(`postgres.js ${version}: an executor does not join the next transaction of a reserved connection`, async (t) => {
    const reserved = await open(t, version).reserve()
    await reserved`begin`
    const executor = toExecutor(reserved)

    await reserved`rollback`
    await reserved`begin`

    await assert.rejects(executor.query('select 1'), OUTSIDE)
  })

  test(`postgres.js ${version}: a reserved connection is accepted only between BEGIN and its end`, async (t) => {
    const reserved = await open(t, version).reserve()

    await assert.rejects(insert(reserved), OUTSIDE)
    for (const end of ['rollback', 'commit']) {
      const beginning = reserved`begin`.execute()
      await insert(reserved, end)
      const ending = reserved.unsafe(end).execute()
      await assert.rejects(insert(reserved), OUTSIDE)
      await Promise.all([beginning, ending])
    }

    assert.deepEqual(await takeOrders(), [{ id: 'commit' }])
  })

  test(`postgres.js ${version}: a transaction that a nested one has ended in SQL is refused`, async (t) => {
    await open(t, version)
      .begin(async (tx) => {
        await tx.savepoint((nested) => nested`rollback`)
        await assert.rejects(insert(tx), OUTSIDE)
      })
      .catch((error: unknown) => assert.equal(Object(error).code, '25P01'))

    assert.deepEqual(await takeOrders(), [])
  })
}

test('postgres.js 4: a transaction is refused after `rollback()`, or a batch that ends it', async (t) => {
  const sql = open(t, 4)
  const ends: readonly ((tx: postgres4.TransactionSql) => Promise<unknown>)[] = [
    rollBack,
    (tx) => tx.batch([tx`select 1`, tx`rollback`]),
  ]

  for (const end of ends)
    await assert.rejects(
      sql.begin(async (tx) => {
        await insert(tx, 'rolled back')
        await end(tx)
        await insert(tx)
      }),
      OUTSIDE,
    )

  assert.deepEqual(await takeOrders(), [])
})

test("postgres.js 4: callback-cannot-commit: `rollback()` fails Holdfast's transaction, also from a nested one", async (t) => {
  const sql = open(t, 4)

  for (const end of [rollBack, (tx: postgres4.TransactionSql) => tx.begin(rollBack)])
    await assert.rejects(
      transact(sql, async (tx) => {
        await insert(tx)
        await end(Object(tx)).catch(() => {})
      }),
      OUTSIDE,
    )

  assert.deepEqual(await takeOrders(), [])
})

const transfer = (tx: postgres3.TransactionSql, way: string): never =>
  // The types expect most of these callbacks to return nothing.
  [-100, 100].map((cents) => tx`insert into ledger values (${way}, ${cents})`) as never

test('each kind of transaction runs the list of queries that its callback returns', async (t) => {
  const db = postgres3(url)
  await db`create table ledger (way text, cents int)`
  const { moved } = contract('bank', { moved: event({ payload: z.string() }) })
  const move = job({
    name: 'move',
    db,
    async run({ transaction, complete }) {
      await transaction(({ tx }) => transfer(tx, 'transaction'))
      return complete(({ tx }) => transfer(tx, 'complete'))
    },
  })
  const failing = job({
    name: 'failing',
    db,
    run: ({ fail }) => fail('no'),
    onFailed: ({ tx }) => transfer(tx, 'onFailed'),
  })
  const flow = workflow({
    name: 'flow',
    db,
    id: String,
    run: (w) => w.transaction('move', ({ tx }) => transfer(tx, 'step')),
  })
  const listener = subscribe(moved, ({ tx }) => transfer(tx, 'event'), {
    subscriber: 'listener',
    db,
  })
  const worker = await startWorker({
    jobs: [move, failing],
    workflows: [flow],
    subscriptions: [listener],
    environment,
  })
  t.after(() => worker.drain().then(() => db.end()))

  for (const each of [move, failing]) await worker.jobs.enqueue(each, undefined)
  await worker.workflows.start(flow, 'a')
  await worker.emit(moved, 'a')
  await worker.settle()

  const rows = await db`select way from ledger group by way having count(*) = 2`
  assert.deepEqual(
    new Set(rows.map(({ way }) => way)),
    new Set(['transaction', 'complete', 'onFailed', 'step', 'event']),
  )
})

test("two copies of Holdfast in one process can each enqueue in a transaction, and neither commits apart from the other's", async (t) => {
  const folder = mkdtempSync(join(import.meta.dirname, '../../../node_modules/.second-copy-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const outfile = join(folder, 'copy.mjs')
  const contents = `export { connect, job } from './index.ts'`
  const resolveDir = join(import.meta.dirname, '../../../src')
  await build({
    stdin: { contents, resolveDir },
    outfile,
    bundle: true,
    plugins: [inlineSqlInEsbuild],
    packages: 'external',
    platform: 'node',
    format: 'esm',
  })
  const copy = await import(outfile)
  const db = postgres3(url)
  const [client, mail] = [copy.connect({ environment }), copy.job({ name: 'mail' })]
  const codes: unknown[] = []
  const careless = job({
    name: 'careless',
    db,
    run: ({ complete }) =>
      complete(async ({ tx }) => {
        await client.jobs
          .enqueue(mail, 'apart')
          .catch((error: unknown) => codes.push(Object(error).code))
        await client.in(tx).jobs.enqueue(mail, 'joined')
      }),
  })
  const worker = await startWorker({ jobs: [careless], environment })
  t.after(() => Promise.all([worker.drain(), client.close()]).then(() => db.end()))

  await db.begin((tx) => worker.in(tx).jobs.enqueue(careless, undefined))
  await db.begin((tx) => client.in(tx).jobs.enqueue(mail, 'own'))
  await worker.settle()

  assert.deepEqual(codes, ['HF_DB_OUTSIDE_TRANSACTION'])
  assert.equal((await client.jobs.count(mail)).count, 2)
})
