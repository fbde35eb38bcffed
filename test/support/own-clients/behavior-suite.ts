/** Tests what the option `db` promises about errors, limits and settings. The invariants are in `core/db/sql-clients`. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { after, describe, test, type TestContext } from 'node:test'
import { event, job, type JobContext, startWorker, subscribe, workflow } from 'holdfast'
import { type Contract, contract } from 'holdfast/services'
import { Pool } from 'pg'
import { z } from 'zod'
import { eventually } from '../eventually.ts'
import { startCommitProxy } from './commit-proxy.ts'
import { commitsOf, nest, type OpenClient, ORDERS, type OwnClient } from './own-client.ts'
import { transact } from './transact.ts'

type Context = JobContext<Contract, unknown, unknown, void, never>

/** An order whose ID begins with a SQLSTATE fails with it. */
const SCHEMA = `${ORDERS};
  create function fail() returns trigger language plpgsql as $$
    begin raise using errcode = left(new.id, 5); end $$;
  create trigger fail before insert on orders for each row when (new.id ~ '^[0-9]') execute function fail();
  create function fail_commit() returns trigger language plpgsql as $$
    begin raise serialization_failure; end $$;
  create constraint trigger fail_commit after insert on orders initially deferred
    for each row when (new.id = 'fails at commit') execute function fail_commit();
  do $$ begin
    create role own_client_guest;
    create role own_client_strict superuser login password 'strict';
  exception when duplicate_object then end $$;
  grant select, insert on orders to own_client_guest;
  alter role own_client_strict set default_transaction_isolation = serializable`

const failureOf = (work: PromiseLike<unknown>): Promise<Record<string, unknown>> =>
  Promise.resolve(work).then(() => ({}), Object)

/** `url` and `otherUrl` lead to two empty databases. */
export async function testBehavior(
  clients: readonly OwnClient[],
  url: string,
  otherUrl: string,
): Promise<void> {
  const pool = new Pool({ connectionString: url, max: 2 })
  await pool.query(SCHEMA)
  let current: OpenClient | undefined
  let body: (context: Context) => unknown
  const db = async (): Promise<object> => current?.db ?? pool
  // Each declaration remembers the isolation level of its client.
  const [scripted, strict] = ['scripted', 'strict'].map((name) =>
    job({ name, db, retry: { maxAttempts: 1 }, run: (context) => body(context) }),
  )
  assert.ok(scripted && strict)
  const later = job({ name: 'later', input: z.string(), run: () => {} })
  const batchSizes: number[] = []
  const batched = job({
    name: 'batched',
    db,
    input: z.string(),
    key: () => 'all',
    ordered: true,
    onFailed() {},
    batch: {
      run: ({ items, complete, fail }) =>
        complete(async ({ tx }) => {
          batchSizes.push(items.length)
          for (const { input } of items) await current?.insert(tx, input)
          return items.some(({ input }) => input === 'bad') ? fail('It is bad.') : undefined
        }),
    },
  })
  const flow = workflow({
    name: 'flow',
    db,
    input: z.string(),
    id: (id) => id,
    events: { go: z.string() },
    async run(w, id) {
      await w.wait('go', 'go', { timeout: '1h' })
      await w.fanOut('each', later, {
        async items({ tx, after: last }) {
          if (last !== undefined) return []
          await current?.insert(tx, id)
          return ['a', 'b']
        },
      })
    },
  })
  const shop = contract('shop', { placed: event({ payload: z.string() }) })
  const received: string[] = []
  const record = subscribe(shop.placed, ({ event: id }) => void received.push(id), {
    subscriber: 'record',
  })
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  const reported = new Set<unknown>()
  const worker = await startWorker({
    onTelemetry: (each) => void (each.type === 'error' && reported.add(each.error)),
    jobs: [scripted, strict, later, batched],
    workflows: [flow],
    subscriptions: [record],
    environment,
  })
  const outside = AsyncLocalStorage.snapshot()
  const orders = async (): Promise<string[]> =>
    (await outside(() => pool.query('select id from orders order by id'))).rows.map(({ id }) => id)

  /** Runs one job, which its first failure parks, and returns its row. */
  async function run(given: typeof body, declared = scripted) {
    assert.ok(declared)
    body = given
    await pool.query('delete from orders')
    const { id } = await worker.jobs.enqueue(declared, undefined)
    const text = `select status, error from hf.job where id = $1 and (expires_at is not null or status = 'parked')`
    let row: { status: string; error: string | null } | undefined
    await eventually(
      async () => (row = (await pool.query(text, [id])).rows[0]) !== undefined,
      'the job has ended',
    )
    assert.ok(row)
    return row
  }

  const COMPLETED = { status: 'completed', error: null }

  describe('the option `db`', () => {
    after(() => Promise.all([worker.drain(), pool.end()]))

    for (const client of clients)
      describe(client.name, async () => {
        const own = await client.open(url)
        after(() => own.close())
        const check = (name: string, work: (t: TestContext) => Promise<void>): void =>
          void test(name, (t) => ((current = own), work(t)))
        const useOther = async (
          t: TestContext,
          address: string,
          poolSize = 2,
        ): Promise<OpenClient> => {
          const other = (current = await client.open(address, { poolSize }))
          t.after(() => other.close())
          return other
        }

        check('a conflict in a statement or at the commit repeats the transaction', async () => {
          const ids = ['40001', '40P01', 'fails at commit', 'done']

          const row = await run(({ transaction }) =>
            transaction(({ tx }) => own.insert(tx, ids.shift() ?? '')),
          )

          assert.deepEqual([row, await orders()], [COMPLETED, ['done']])
        })

        check('a batch commits once, and without the writes of its bad job', async () => {
          await pool.query('delete from orders')
          batchSizes.length = 0

          await worker.jobs.enqueueMany(
            batched,
            ['a', 'b', 'bad', 'c'].map((input) => ({ input })),
          )

          await eventually(async () => (await orders()).includes('c'))
          assert.deepEqual(
            [await orders(), batchSizes],
            [
              ['a', 'b', 'c'],
              [4, 2, 2, 1, 1],
            ],
          )
        })

        check("any other error rolls back, and remains the library's own", async () => {
          const errors: unknown[] = []

          await run(async ({ transaction }) => {
            const failing = transaction(async ({ tx }) => {
              await own.insert(tx, 'undone')
              errors.push(await failureOf(own.insert(tx, '23505')))
              throw errors[0]
            })
            errors.push(await failureOf(failing))
          })

          assert.equal(errors[1], errors[0])
          assert.deepEqual(await orders(), [])
        })

        check('an ignored error fails the job instead of completing it', async () => {
          const { status, error } = await run(({ complete }) =>
            complete(({ tx }) => failureOf(own.insert(tx, '23505'))),
          )

          assert.equal(status, 'parked')
          assert.match(error ?? '', /its error was ignored/)
        })

        check(
          'callback-cannot-commit: a commit in the callback fails the job, and saves nothing',
          async () => {
            for (const commit of commitsOf(own)) {
              const { status, error } = await run(({ complete }) =>
                complete(async ({ tx }) => {
                  await own.insert(tx, 'unfenced')
                  await commit(tx)
                }),
              )

              assert.deepEqual([status, await orders()], ['parked', []])
              assert.match(error ?? '', /its own COMMIT|transaction has ended/)
            }
          },
        )

        check(
          'callback-cannot-commit: no write autocommits after a ROLLBACK in SQL, even if errors are ignored',
          async () => {
            const { status } = await run(({ complete }) =>
              complete(async ({ tx }) => {
                await own.insert(tx, 'before')
                for (const send of [
                  async () => own.run(tx, 'rollback'),
                  async () => own.insert(tx, 'after'),
                ])
                  await failureOf(send())
              }),
            )

            assert.deepEqual([status, await orders()], ['parked', []])
          },
        )

        if (client.name === 'Sequelize')
          check(
            'the error of a hook after the commit is reported, and repeats nothing',
            async () => {
              const error = new RangeError('no mail server')

              const row = await run(({ transaction }) =>
                transaction(async ({ tx }) => {
                  Object(tx).afterCommit(() => Promise.reject(error))
                  await own.insert(tx, 'once')
                }),
              )

              await eventually(async () => reported.has(error), 'the error is reported')
              await worker.settle()
              assert.deepEqual([row, await orders()], [COMPLETED, ['once']])
            },
          )

        if (client.name === 'TypeORM')
          check('a nested transaction that is left open fails the job', async () => {
            const { status, error } = await run(({ complete }) =>
              complete(async ({ tx }) => {
                await own.insert(tx, 'undone')
                await Object(tx).queryRunner.startTransaction()
              }),
            )

            assert.deepEqual([status, await orders()], ['parked', []])
            assert.match(error ?? '', /a nested transaction was open/)
          })

        check('a nested transaction that rolls back also undoes its events', async () => {
          received.length = 0

          const row = await run(({ complete }) =>
            complete(async ({ tx, emit }) => {
              emit(shop.placed, 'before')
              for (const id of ['undone', 'kept'])
                await nest(own, tx, async (nested) => {
                  emit(shop.placed, id)
                  await own.insert(nested, id)
                  if (id === 'undone') throw new RangeError('no')
                }).catch(() => {})
            }),
          )
          await worker.settle()

          assert.deepEqual([row, await orders()], [COMPLETED, ['kept']])
          assert.deepEqual(received.toSorted(), ['before', 'kept'])
        })

        check(
          'client-refuses-other-connections: the client itself cannot write inside the transaction',
          async () => {
            let failure: Record<string, unknown> = {}

            await run(async ({ transaction }) => {
              failure = await failureOf(transaction(async () => own.insert(undefined, 'inside')))
              await own.insert(undefined, 'outside')
            })

            assert.match(
              `${String(failure['message'])} ${String(failure['cause'])}`,
              /client was used inside a Holdfast transaction/,
            )
            assert.deepEqual(await orders(), ['outside'])
          },
        )

        check('the callback can change the role and the search path', async () => {
          const row = await run(({ complete }) =>
            complete(async ({ tx }) => {
              await own.run(tx, 'set local role own_client_guest')
              await own.insert(tx, 'as guest')
              await own.run(tx, `set local search_path = ''`)
            }),
          )

          assert.deepEqual([row, await orders()], [COMPLETED, ['as guest']])
        })

        check(
          "`read`, the context's functions and `fanOut` use the client's transaction",
          async () => {
            const id = client.name
            let results: unknown[] = []

            const row = await run(async ({ read, transaction }) => {
              const refused = await failureOf(read((tx) => own.insert(tx, 'read')))
              results = await transaction(async ({ jobs, workflows }) => {
                const first = await jobs.enqueue(later, id, { uniqueKey: id, delay: '1d' })
                const second = await jobs.enqueue(later, id, { uniqueKey: id })
                await workflows.start(flow, id)
                await workflows.send(flow, id, 'go', 'now', { idempotencyKey: id })
                const found = await jobs.get(later, first.id)
                return [refused['detail'], second.id === first.id, second.isNew, found?.status]
              })
            })

            assert.deepEqual(
              [row, ...results],
              [COMPLETED, '`read` tried to write or to lock rows', true, false, 'scheduled'],
            )
            const { error } = await eventually(async () => {
              const found = await worker.workflows.get(flow, id)
              if (found === undefined) return false
              return (found.status === 'completed' || found.status === 'parked') && found
            }, 'the run has completed')
            assert.equal(error, undefined)
            assert.deepEqual(await orders(), [id])
          },
        )

        check(
          'client-reaches-the-same-database: a client of another database fails the job before its callback',
          async (t) => {
            await useOther(t, otherUrl)

            const { status, error } = await run(({ complete }) =>
              complete(() => assert.fail('it ran')),
            )

            assert.equal(status, 'parked')
            assert.match(error ?? '', /is connected to the database '\w+', but Holdfast uses/)
          },
        )

        check(
          'lost-client-connection-is-unreachable: the wait for a busy pool is not part of the timeout',
          async (t) => {
            const other = await useOther(t, url, 1)
            const held = Promise.withResolvers<void>()
            const busy = transact(other.db, async (tx) => {
              await held.promise
              await other.run(tx, 'select 1 as slept from pg_sleep(0.7)')
            })

            const row = await run(({ complete }) => {
              held.resolve()
              return complete(({ tx }) => other.insert(tx, 'waited'), { timeout: '600ms' })
            })

            await busy
            assert.deepEqual([row, await orders()], [COMPLETED, ['waited']])
          },
        )

        check(
          'lost-client-connection-is-unreachable: a lost connection and an unreachable server are not failed attempts',
          async (t) => {
            const proxy = await startCommitProxy(url)
            const other = await useOther(t, proxy.url, 1)
            t.after(() => proxy[Symbol.dispose]())
            let calls = 0

            const row = await run(({ complete }) =>
              complete(async ({ tx }) => {
                await other.insert(tx, `call ${(calls += 1)}`)
                proxy.refusals = calls === 1 ? 1 : 0
                if (calls === 1)
                  await other.run(
                    tx,
                    'select 1 as ended from pg_terminate_backend(pg_backend_pid())',
                  )
              }),
            )

            assert.deepEqual([row, await orders()], [COMPLETED, ['call 2']])
          },
        )

        check(
          "client-keeps-its-isolation-level: the client's own isolation level is kept, and the lease is locked first",
          async (t) => {
            const other = await useOther(
              t,
              Object.assign(new URL(url), { username: 'own_client_strict', password: 'strict' })
                .href,
            )
            const seen: unknown[] = []

            const row = await run(
              ({ id, complete }) =>
                complete(async ({ tx }) => {
                  await other.run(
                    tx,
                    `insert into orders (id) values (current_setting('transaction_isolation'))`,
                  )
                  const renew = 'select from hf.job where id = $1 for no key update skip locked'
                  seen.push((await outside(() => pool.query(renew, [id]))).rowCount)
                }),
              strict,
            )

            assert.deepEqual([row, seen, await orders()], [COMPLETED, [0], ['serializable']])
          },
        )
      })
  })
}
