/**
 * A second worker with another list was taken for a new release of the first. It was refused, or parked the
 * runs of the first.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { startWorker, type WorkerOptions, workflow } from 'holdfast'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { sendReceipt } from '../jobs/receipts/jobs.ts'
import { eventually } from '../../support/eventually.ts'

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
