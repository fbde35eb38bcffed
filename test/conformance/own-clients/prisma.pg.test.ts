/** What only Prisma has: lists of queries, nested writes, and a timeout of its own. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { after, test } from 'node:test'
import { job, startWorker, type TransactionFunction } from 'holdfast'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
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

/** The first insert lasts for most of the timeout, and the second one until after it. */
const SLOW_ORDERS = `${ORDERS};
  create sequence inserts;
  create function slow() returns trigger language plpgsql as
    $$ begin perform pg_sleep(0.3) where nextval('inserts') <= 2; return new; end $$;
  create trigger slow before insert on orders for each row execute function slow()`

// The remaining statements of a nested write must not follow the ROLLBACK, where they would autocommit.
for (const cause of ['a timeout', 'a promise that rejects'])
  test(`each row of a nested write is stored once after ${cause}`, async (t) => {
    const slowUrl = await freshPostgresUrl()
    await queryOnce(slowUrl, SLOW_ORDERS)
    const client = await clientNamed('Prisma').open(slowUrl)
    const outside = AsyncLocalStorage.snapshot()
    const ids = ['a', 'b', 'c', 'd', 'e']
    let calls = 0
    const write = (tx: unknown) => {
      const connectOrCreate = ids.map((id) => ({ where: { id: `${id} ${calls}` }, create: { id } }))
      return Object(tx).batches.create({ data: { id: 'batch', orders: { connectOrCreate } } })
    }
    const hasBegun = async () =>
      (await queryOnce(slowUrl, 'select from inserts where is_called')).length > 0
    async function rejectOnce(): Promise<void> {
      if (calls > 1 || cause === 'a timeout') return
      await outside(() => eventually(hasBegun, 'the write has begun'))
      throw new RangeError('not yet')
    }
    const credit = job({
      name: 'credit',
      db: client.db,
      retry: ['1ms'],
      run({ transaction }) {
        calls += 1
        const timeout = calls === 1 && cause === 'a timeout' ? '450ms' : '60s'
        return transaction(async ({ tx }) => void (await Promise.all([write(tx), rejectOnce()])), {
          timeout,
        })
      },
    })
    const worker = await startWorker({
      jobs: [credit],
      environment: { DATABASE_URL: slowUrl, HOLDFAST_LOG_OUTPUT: 'none' },
    })
    t.after(() => worker.drain().then(() => client.close()))

    const { id } = await worker.jobs.enqueue(credit, undefined)
    await worker.settle()

    assert.deepEqual([(await worker.jobs.get(credit, id))?.status, calls], ['completed', 2])
    assert.deepEqual(
      (await queryOnce<{ id: string }>(slowUrl, 'select id from orders order by id')).map(
        (row) => row.id,
      ),
      ids,
    )
  })
