/**
 * Tests that a call of `in(tx)` which outlives its transaction writes nothing (statements-need-their-open-transaction
 * of `transaction-watch.ts`). Each pool has one connection, so the next caller gets the same one.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { after, describe, test } from 'node:test'
import { job, startWorker } from 'holdfast'
import { Pool } from 'pg'
import { z } from 'zod'
import { eventually } from '../eventually.ts'
import { send, serveExpress } from '../idempotent-routes.ts'
import { nest, type OpenClient, ORDERS, type OwnClient } from './own-client.ts'
import { transact } from './transact.ts'

type Work = (tx: unknown) => Promise<void>

const SCHEMA = `${ORDERS};
  do $$ begin create role rollback_guest; exception when duplicate_object then end $$;
  grant select, insert on orders to rollback_guest`

const TAKE_WRITES = `
  with orders as (delete from orders returning id),
    jobs as (delete from hf.job where name = 'receipt' returning input #>> '{}')
  table orders union all table jobs`

const ignore = (): void => undefined

/** Rejects after a number of microtasks, which decides how far its siblings have come. */
async function failAfter(ticks: number): Promise<never> {
  for (let tick = 0; tick < ticks; tick += 1) await Promise.resolve()
  throw new RangeError('no stock')
}

/** `url` leads to an empty database. */
export async function testRollback(clients: readonly OwnClient[], url: string): Promise<void> {
  const pool = new Pool({ connectionString: url, max: 1 })
  await pool.query(SCHEMA)
  let own: OpenClient
  const receipt = job({ name: 'receipt', input: z.string() })
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  const worker = await startWorker({ jobs: [job({ name: 'idle', run() {} })], environment })
  const outside = AsyncLocalStorage.snapshot()
  const enqueue = async (tx: unknown, id: string) => worker.in(Object(tx)).jobs.enqueue(receipt, id)
  const takeWrites = async () => (await pool.query(TAKE_WRITES)).rows.map(({ id }) => id)

  const begin = async (work: Work) => own.begin(work)

  /** Runs `late` in the middle of the next caller's savepoint. Only that caller's writes may exist afterward. */
  async function assertHarmless(late: () => Promise<unknown>): Promise<void> {
    await begin(async (tx) => {
      await nest(own, tx, async (nested) => {
        await own.insert(nested, 'next')
        await outside(late)
      })
    })
    assert.deepEqual(await takeWrites(), ['next'])
  }

  describe('a rollback', () => {
    after(() => Promise.all([worker.drain(), pool.end()]))

    for (const client of clients)
      describe(client.name, async () => {
        const opened = await client.open(url, { poolSize: 1 })
        after(() => opened.close())
        const check = (name: string, work: () => Promise<void>): void =>
          void test(name, { timeout: 30_000 }, async () => {
            own = opened
            await takeWrites()
            await work()
          })

        check('`in(tx)` beside a rejected sibling stores nothing', async () => {
          const calls: Promise<unknown>[] = []
          for (const ticks of [0, 0, 3, 10, 20, 40, 80])
            await begin(async (tx) => {
              calls.push(enqueue(tx, `after ${ticks}`).catch(ignore))
              await failAfter(ticks)
            }).catch(ignore)

          await assertHarmless(() => Promise.all(calls))
        })

        // Prisma does not reveal a savepoint that is written in SQL.
        if (opened.nest || !client.name.startsWith('Prisma'))
          check('`in(tx)` in a savepoint that rolls back stores nothing', async () => {
            await begin(async (tx) => {
              const outer = worker.in(Object(tx))
              for (const ticks of [0, 10, 40]) {
                let call: Promise<unknown> | undefined
                await nest(own, tx, async (nested) => {
                  call = enqueue(nested, `after ${ticks}`).catch(ignore)
                  await failAfter(ticks)
                }).catch(ignore)
                await call
              }
              await outer.jobs.enqueue(receipt, 'outer')
            })

            assert.deepEqual(await takeWrites(), ['outer'])
          })

        check("`in(tx)` does not join the connection's next transaction", async () => {
          let late: (() => Promise<unknown>) | undefined
          await begin(async (tx) => {
            const { jobs } = worker.in(Object(tx))
            late = () => jobs.enqueue(receipt, 'late')
          })

          await assertHarmless(() =>
            assert.rejects(async () => late?.(), { code: 'HF_DB_OUTSIDE_TRANSACTION' }),
          )
        })

        if (client.name.startsWith('postgres.js'))
          check('a callback survives the loss of its connection', async () => {
            const failing = transact(own.db, async (tx) => {
              const [{ pid }] = await Object(tx)`select pg_backend_pid() as pid`
              await outside(() => pool.query('select pg_terminate_backend($1)', [pid]))
              // The client has reconnected when this succeeds.
              await outside(() =>
                eventually(
                  () =>
                    begin(async () => {}).then(
                      () => true,
                      () => false,
                    ),
                  'it is back',
                ),
              )
              await own.insert(tx, 'late')
            })

            await assert.rejects(failing)
            assert.deepEqual(await takeWrites(), [])
            await assertHarmless(async () => {})
          })

        check('a route can change the role', async () => {
          await using app = await serveExpress((res, caller) =>
            worker.respondOnce(res, { db: own.db, caller }, async ({ tx }) => {
              await own.run(tx, 'set local role rollback_guest')
              await own.insert(tx, 'as guest')
              return { status: 200 }
            }),
          )

          const { status } = await send(app, {
            key: `${client.name.replaceAll(/\W/g, '-')}-0123456789abcdef`,
          })

          assert.deepEqual([status, await takeWrites()], [200, ['as guest']])
        })
      })
  })
}
