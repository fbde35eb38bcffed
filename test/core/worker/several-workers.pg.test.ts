/**
 * Workers with different lists of work share a database. Each can start the work of the others, and none is taken
 * for a new release of another.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { job, startWorker, type WorkerOptions, workflow } from 'holdfast'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { sendReceipt } from '../jobs/receipts/jobs.ts'
import { eventually } from '../../support/eventually.ts'
import { openApplication } from '../client/rig.ts'

const declare = (name: string, options: object = {}) =>
  workflow({
    name,
    input: z.string(),
    id: (id) => id,
    ...options,
    run: (w) => w.sleep('week', '7d'),
  })

const trial = declare('trial', { version: 2, upcast: { 1: String } })

/** Starts a worker in which a run of `trial` sleeps. */
async function startBilling(t: TestContext) {
  const url = await freshPostgresUrl()
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  const start = async (options: WorkerOptions) => {
    const worker = await startWorker({ ...options, environment })
    t.after(() => worker.drain())
    return worker
  }
  const billing = await start({ workflows: [trial] })
  await billing.workflows.start(trial, 'a')
  await eventually(
    async () => (await queryOnce(url, `select from hf.job where status = 'scheduled'`)).length > 0,
  )
  return { url, start }
}

test('workers with other names or an older version start, and leave the run and its release alone', async (t) => {
  const { url, start } = await startBilling(t)
  const before = await queryOnce(url, 'table hf.job')
  await queryOnce(
    url,
    `insert into hf.workflow_start select 'workflow:report', n, n, null, '[]' from generate_series(1, 1100) as n`,
  )
  await queryOnce(url, `update hf.workflow_start set started_at = started_at - interval '8 days'`)

  await start({ workflows: [declare('report')] })
  await start({ jobs: [sendReceipt] })
  await start({ workflows: [declare('trial')] })

  assert.deepEqual(await queryOnce(url, 'table hf.job'), before)
  assert.deepEqual(
    await queryOnce(url, 'select name, count(*)::int from hf.workflow_start group by 1 order by 1'),
    [
      { name: 'workflow:report', count: 1_001 },
      { name: 'workflow:trial', count: 2 },
    ],
  )
})

test('jobs, steps and workers start the work of another worker, which inherits their tenant', async () => {
  await using app = await openApplication()
  const holdfast = app.connect()
  const seen: string[] = []
  const indexing = { name: 'index', input: z.string(), result: z.string() }
  const reviewing = { name: 'review', input: z.string(), id: (id: string) => id }
  const [index, review] = [job(indexing), workflow(reviewing)]
  const fullIndex = job({
    ...indexing,
    run: ({ input, tenant }) => (seen.push(`${input} ${tenant}`), 'indexed'),
  })
  const fullReview = workflow({
    ...reviewing,
    run: async (w, input) => void (await w.step('note', () => seen.push(`${input} ${w.tenant}`))),
  })
  const download = job({
    name: 'download',
    async run({ complete }) {
      await holdfast.jobs.enqueue(index, 'client in job')
      return complete(async ({ jobs, workflows }) => {
        await assert.rejects(holdfast.jobs.enqueue(index, 'apart'), /would commit apart/)
        await jobs.enqueue(fullIndex, 'complete')
        await jobs.enqueue(index, 'named', { tenant: 'other' })
        await workflows.start(review, 'run of job')
      })
    },
  })
  const parent = workflow({
    name: 'parent',
    id: () => 'one',
    async run(w) {
      await w.step('enqueue', () => holdfast.jobs.enqueue(index, 'client in step'))
      await w.child('review', review, 'child run')
      await w.fanOut('all', index, { items: ['item'] })
      return w.child('index', index, 'child job')
    },
  })
  await app.startWorker({ jobs: [fullIndex], workflows: [fullReview] })
  const worker = await app.startWorker({ jobs: [download], workflows: [parent] })

  await worker.jobs.enqueue(index, 'worker')
  await worker.jobs.enqueue(download, undefined, { tenant: 'acme' })
  await worker.workflows.start(parent, undefined, { tenant: 'zeta' })

  const result = `select result::text from hf.job where name = 'workflow:parent' and status = 'completed'`
  await eventually(
    async () => seen.length >= 9 && (await app.rows(result)).length > 0,
    'all has run',
  )
  assert.match(String(await app.rows(result)), /indexed/)
  assert.deepEqual(seen.toSorted(), [
    'child job zeta',
    'child run zeta',
    'client in job acme',
    'client in step zeta',
    'complete acme',
    'item zeta',
    'named other',
    'run of job acme',
    'worker undefined',
  ])
  await assert.rejects(app.startWorker({ jobs: [index] }), /job 'index' has no `run`/)
  await assert.rejects(app.startWorker({ workflows: [review] }), /workflow 'review' has no `run`/)
})
