/** `db` as a function that runs a callback in a transaction. `situations.pg.test.ts` has it with every library. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { event, job, startWorker, subscribe, type TransactionFunction, workflow } from 'holdfast'
import { contract } from 'holdfast/services'
import type { Knex } from 'knex'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { clientNamed } from '../../support/own-clients/clients.ts'
import { ORDERS } from '../../support/own-clients/own-client.ts'
import { transact } from '../../support/own-clients/transact.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const url = await freshPostgresUrl()
await queryOnce(url, ORDERS)
const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
const own = await clientNamed('Knex').open(url)
after(() => own.close())
// The client of that name is an instance of Knex.
const knex = own.db as Knex

const takeOrders = async (): Promise<unknown[]> =>
  (await queryOnce<{ id: string }>(url, 'delete from orders returning id')).map(({ id }) => id)

const forTenant: TransactionFunction<Knex.Transaction> = (work, { tenant = 'none' }) =>
  knex.transaction(async (tx) => {
    await tx.raw(`select set_config('app.tenant', ?, true)`, [tenant])
    await work(tx, knex)
  })

const record = (tx: Knex.Transaction, kind: string) =>
  tx.raw(`insert into orders (id) values (? || ' for ' || current_setting('app.tenant'))`, [kind])

test('each kind of work tells the function its tenant', async (t) => {
  const { placed } = contract('shop', { placed: event({ payload: z.string() }) })
  const place = job({
    name: 'place',
    db: forTenant,
    run: ({ complete }) =>
      complete(async ({ tx, emit }) => {
        await record(tx, 'job')
        emit(placed, 'order')
      }),
  })
  const flow = workflow({
    name: 'flow',
    db: forTenant,
    id: String,
    run: (w) => w.transaction('record', async ({ tx }) => void (await record(tx, 'step'))),
  })
  const listener = subscribe(placed, async ({ tx }) => void (await record(tx, 'event')), {
    subscriber: 'listener',
    db: forTenant,
  })
  const worker = await startWorker({
    jobs: [place],
    workflows: [flow],
    subscriptions: [listener],
    environment,
  })
  t.after(() => worker.drain())

  await worker.jobs.enqueue(place, undefined, { tenant: 'ada' })
  await worker.workflows.start(flow, 'a', { tenant: 'bob' })
  await worker.settle()

  assert.deepEqual(
    new Set(await takeOrders()),
    new Set(['job for ada', 'step for bob', 'event for ada']),
  )
})

const MISTAKES: Readonly<Record<string, readonly [TransactionFunction<unknown>, RegExp]>> = {
  'passes the client': [(work) => work(knex), /has not passed a transaction/],
  'leaves out the client': [(work) => knex.transaction((tx) => work(tx)), /without its client/],
  'never calls the callback': [async (_work) => {}, /without the outcome of its callback/],
  'does not await the callback': [
    (work) => knex.transaction(async (tx) => void work(tx, knex).catch(() => {})),
    /without the outcome of its callback|own COMMIT/,
  ],
}

for (const [name, [db, message]] of Object.entries(MISTAKES))
  test(`function-calls-the-callback-once: a worker does not start with a function that ${name}`, async () => {
    const jobs = [job({ name: 'wrong', db, run() {} })]

    await assert.rejects(startWorker({ jobs, environment }), { message })
  })

test('function-calls-the-callback-once: nothing commits if the function joins an enclosing transaction', async () => {
  await knex.transaction(async (outer) => {
    const db: TransactionFunction<unknown> = (work) => work(outer, knex)
    const joined = transact(db, (tx) => own.insert(tx, 'joined'))
    await assert.rejects(joined, /has joined an enclosing transaction/)
  })

  assert.deepEqual(await takeOrders(), [])
})

const ignoring: TransactionFunction<unknown> = (work) =>
  knex.transaction((tx) => work(tx, knex).catch(() => {}))

const twice: TransactionFunction<unknown> = async (work, context) => {
  await ignoring(work, context)
  await ignoring(work, context)
}

test('function-calls-the-callback-once: nothing commits if the function ignores the error of the callback, or calls it again', async () => {
  let calls = 0

  const failing = transact(twice, async (tx) => {
    await own.insert(tx, `call ${(calls += 1)}`)
    if (calls === 1) throw new RangeError('no')
  })

  await assert.rejects(failing, RangeError)
  assert.deepEqual([calls, await takeOrders()], [1, []])
})
