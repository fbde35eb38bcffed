/** The remaining statements of a nested write followed the ROLLBACK and autocommitted. The retry then repeated them. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { test } from 'node:test'
import { job, startWorker } from 'holdfast'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { eventually } from '../../../support/eventually.ts'
import { clientNamed } from '../../../support/own-clients/clients.ts'
import { ORDERS } from '../../../support/own-clients/own-client.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'

/** The first insert lasts for most of the timeout, and the second one until after it. */
const SCHEMA = `${ORDERS};
  create sequence inserts;
  create function slow() returns trigger language plpgsql as
    $$ begin perform pg_sleep(0.3) where nextval('inserts') <= 2; return new; end $$;
  create trigger slow before insert on orders for each row execute function slow()`

for (const cause of ['a timeout', 'a promise that rejects'])
  test(`each row of a nested write is stored once after ${cause}`, async (t) => {
    const url = await freshPostgresUrl()
    await queryOnce(url, SCHEMA)
    const own = await clientNamed('Prisma').open(url)
    const outside = AsyncLocalStorage.snapshot()
    const ids = ['a', 'b', 'c', 'd', 'e']
    let calls = 0
    const write = (tx: unknown) => {
      const connectOrCreate = ids.map((id) => ({ where: { id: `${id} ${calls}` }, create: { id } }))
      return Object(tx).batches.create({ data: { id: 'batch', orders: { connectOrCreate } } })
    }
    const hasBegun = async () =>
      (await queryOnce(url, 'select from inserts where is_called')).length > 0
    async function rejectOnce(): Promise<void> {
      if (calls > 1 || cause === 'a timeout') return
      await outside(() => eventually(hasBegun, 'the write has begun'))
      throw new RangeError('not yet')
    }
    const credit = job({
      name: 'credit',
      db: own.db,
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
      environment: { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' },
    })
    t.after(() => worker.drain().then(() => own.close()))

    const { id } = await worker.jobs.enqueue(credit, undefined)
    await worker.settle()

    assert.deepEqual([(await worker.jobs.get(credit, id))?.status, calls], ['completed', 2])
    assert.deepEqual(
      (await queryOnce<{ id: string }>(url, 'select id from orders order by id')).map(
        (row) => row.id,
      ),
      ids,
    )
  })
