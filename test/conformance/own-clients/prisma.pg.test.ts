/** What only Prisma has: lists of queries, and a timeout of its own. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { TransactionFunction } from 'holdfast'
import { freshPostgresUrl } from '../../support/databases.ts'
import { clientNamed } from '../../support/own-clients/clients.ts'
import { ORDERS } from '../../support/own-clients/own-client.ts'
import { transact } from '../../support/own-clients/transact.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const url = await freshPostgresUrl()
await queryOnce(url, `${ORDERS}; alter table orders add primary key (id)`)
const own = await clientNamed('Prisma').open(url)
after(() => own.close())

const create = (tx: unknown, id: string) => Object(tx).orders.create({ data: { id } })
const takeOrders = () => queryOnce(url, 'delete from orders returning id')

test('a list passed to `tx.$transaction` is atomic, and belongs to the outer transaction', async () => {
  for (const id of ['kept', 'undone'])
    await transact(own.db, async (given) => {
      const tx = Object(given)
      const results = await tx.$transaction([create(tx, id), tx.orders.count({ where: { id } })])
      assert.equal(results[1], 1)
      await assert.rejects(tx.$transaction([create(tx, 'half'), create(tx, id)]), { code: 'P2002' })
      await assert.rejects(tx.$transaction([create(own.db, 'outside')]), {
        code: 'HF_DB_OUTSIDE_TRANSACTION',
      })
      if (id === 'undone') throw new RangeError('no')
    }).catch((error: unknown) => assert.ok(error instanceof RangeError, String(error)))

  assert.deepEqual(await takeOrders(), [{ id: 'kept' }])
})

test("prisma-timeout-interrupts-no-request: Prisma's timeout does not end a transaction of a function, not even its first", async (t) => {
  const unused = await clientNamed('Prisma').open(url)
  t.after(() => unused.close())
  const db: TransactionFunction<unknown> = (work) =>
    Object(unused.db).$transaction(work, { maxWait: 120_000, timeout: 50 })

  await transact(db, async (tx) => {
    await unused.run(tx, 'select pg_sleep(0.1)')
    await create(tx, 'slow')
  })

  assert.deepEqual(await takeOrders(), [{ id: 'slow' }])
})

test('prisma-timeout-interrupts-no-request: the Rust engine gets a timeout soon after the deadline, because it keeps each transaction that long', async (t) => {
  const native = await clientNamed("Prisma's native engine").open(url)
  t.after(() => native.close())
  const { mock } = t.mock.method(Reflect.get(native.db, '_engine'), 'transaction')

  await transact(native.db, async () => {})

  const { timeout } = Object(mock.calls[0]?.arguments.at(2))
  assert.ok(timeout > 120_000 && timeout < 180_000, `the timeout is ${timeout} ms`)
})
