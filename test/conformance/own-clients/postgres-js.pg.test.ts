/**
 * Tests `statements-need-their-open-transaction` for the ways in which only postgres.js can end a transaction. Its
 * major versions send queries differently.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import postgres3 from 'postgres'
import postgres4 from 'postgres-4'
import { toExecutor } from '../../../src/core/db/sql-clients/executor.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { transact } from '../../support/own-clients/transact.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const OUTSIDE = { code: 'HF_DB_OUTSIDE_TRANSACTION' }

const url = await freshPostgresUrl()
await queryOnce(url, 'create table orders (id text)')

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
