/**
 * A client that has seen a job or a workflow complete also reads the effects of its events.
 */
import assert from 'node:assert/strict'
import { stripTypeScriptTypes } from 'node:module'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { event, job, subscribe, withPrepare, workflow } from 'holdfast'
import {
  command,
  type Contract,
  contract,
  edge,
  query,
  service,
  sql,
  system,
  withCalls,
} from 'holdfast/services'
import { rawRoute, serverSentEvents, watchJob } from 'holdfast/http'
import { z } from 'zod'
import { generateClient } from '../../../packages/dev/src/codegen/index.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { migration, start } from './support.ts'

const Id = z.object({ id: z.string() })
const Work = Id.extend({ how: z.enum(['transaction', 'call', 'child', 'many']) })
const output = z.string()

const billing = contract('billing', {
  charge: command({ input: Id, idempotencyKey: ({ id }) => id }),
  charged: event({ payload: Id }),
})
const orders = contract('orders', {
  start: command({ input: Work, http: { route: 'POST /runs' } }),
  status: query({ input: Id, output, http: { route: 'GET /runs/:id' } }),
  enqueue: command({ input: Work, output, http: { route: 'POST /jobs' } }),
  jobStatus: query({ input: Id, output, http: { route: 'GET /jobs/:id' } }),
  watch: query({ input: Id, output: serverSentEvents(output), http: { route: 'GET /live/:id' } }),
  page: rawRoute('/page'),
  confirmed: event({ payload: Id }),
})
const history = contract('history', {
  has: query({
    input: Id,
    output: z.boolean(),
    freshness: 'read-your-writes',
    http: { route: 'GET /history/:id' },
  }),
})

const toBilling = edge(billing, { deadline: '30s' })
const toHistory = edge(history, { deadline: '30s' })
const readsOfJobs: unknown[] = []

const confirm = job(orders, sql(), {
  name: 'confirm',
  input: Work,
  async run({ input: { id, how }, call, complete }) {
    if (how === 'call') return call(toBilling.charge, { id })
    readsOfJobs.push(await call.outcome(toHistory.has, { id }))
    return complete(({ emit }) => {
      for (let count = how === 'many' ? 20 : 1; count > 0; count -= 1) emit.confirmed({ id })
    })
  },
})

const checkout = workflow(orders, sql(), {
  name: 'checkout',
  input: Work,
  id: ({ id }) => id,
  async run(w, { id, how }) {
    if (how === 'call') await w.call('charge', toBilling.charge, { id }, { pivot: true })
    else if (how === 'child') await w.child('confirm', confirm, { id, how })
    else await w.transaction('confirm', ({ emit }) => emit.confirmed({ id }))
  },
})

const shop = system('shop', {
  services: [
    service(billing, sql(), { handlers: { charge: ({ emit, input }) => emit.charged(input) } }),
    service(orders, sql(), {
      uses: [toBilling, toHistory],
      jobs: [confirm],
      workflows: [checkout],
      authorize: {
        start: 'anyone',
        page: 'anyone',
        status: 'anyone',
        enqueue: 'anyone',
        jobStatus: 'anyone',
        watch: 'anyone',
      },
      handlers: {
        start: async ({ workflows, input }) => void (await workflows.start(checkout, input)),
        status: withCalls(
          async ({ workflows, input }) => (await workflows.wait(checkout, input.id))?.status ?? '',
        ),
        page: async ({ call }) => Response.json(await call(toHistory.has, { id: '' })),
        enqueue: async ({ jobs, input }) => (await jobs.enqueue(confirm, input)).id,
        jobStatus: async ({ jobs, input }) => (await jobs.get(confirm, input.id))?.status ?? '',
        watch: ({ input }) => watchJob(confirm, input.id, ({ status }) => status),
      },
    }),
    service(history, sql({ migrations: migration('create table seen (id text)') }), {
      authorize: { has: 'anyone' },
      subscriptions: [orders.confirmed, billing.charged].map((each) =>
        subscribe(
          each,
          withPrepare(
            () => sleep(300),
            ({ tx, event: { id } }) => tx.defer('insert into seen values ($1)', [id]),
          ),
        ),
      ),
      handlers: {
        has: async ({ tx, input }) =>
          (await tx.query('select from seen where id = $1', [input.id])).rowCount > 0,
      },
    }),
  ],
})

async function connect(origin: string, declared: Contract) {
  const source = stripTypeScriptTypes(generateClient(declared))
  const module = await import(`data:text/javascript,${encodeURIComponent(source)}`)
  return module[`${declared['~contract'].name}Client`]({ origin, deadlineMs: 60_000 })
}

test('seeing background work complete covers its events', async (t) => {
  await using app = await start(shop, { DATABASE_URL: await freshPostgresUrl() })
  const [writer, reader] = [await connect(app.origin, orders), await connect(app.origin, history)]
  const assertFresh = async (id: string): Promise<void> =>
    assert.deepEqual(await reader.has({ id }), { kind: 'ok', value: true })
  const runJob = async (id: string, how: string): Promise<void> => {
    const { value } = await writer.enqueue({ id, how })
    await eventually(async () => (await writer.jobStatus({ id: value })).value === 'completed')
  }

  for (const how of ['transaction', 'call', 'child'])
    await t.test(`the ${how} of a workflow`, async () => {
      await writer.start({ id: how, how })
      assert.equal((await writer.status({ id: how })).value, 'completed')
      await assertFresh(how)
    })
  for (const how of ['transaction', 'call'])
    await t.test(`the ${how} of a job`, async () => {
      await runJob(`job-${how}`, how)
      await assertFresh(`job-${how}`)
    })
  await t.test('a job that is watched', async () => {
    const { value: id } = await writer.enqueue({ id: 'watched', how: 'transaction' })
    for await (const { value } of writer.watch({ id })) if (value === 'completed') break
    await assertFresh('watched')
  })
  await t.test('a job with more events than it can keep receipts for is marked', async () => {
    await runJob('many', 'many')
    assert.match((await reader.has({ id: 'many' })).degraded, /^stale/)
  })
  await t.test('a raw route passes the mark on', async () => {
    assert.match(
      (await fetch(`${app.origin}/page`)).headers.get('holdfast-degraded') ?? '',
      /^stale/,
    )
  })
  await t.test("a job's own reads are marked, because it has no receipt for its cause", () => {
    assert.deepEqual(readsOfJobs[0], { kind: 'ok', value: false, degraded: true })
  })
})
