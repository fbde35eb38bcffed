/**
 * A second worker with another list was taken for a new release of the first. It was refused, or parked the
 * runs of the first.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { workflow } from 'holdfast'
import { startWorker, type WorkerOptions } from 'holdfast/node'
import { z } from 'zod'
import { runCli } from '../../../support/command-line.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { sendReceipt } from './programs/jobs.ts'
import { eventually } from '../../../support/eventually.ts'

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
  return { url, environment, start, billing }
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

test('`workflows check` leaves out the workflow of another live program, and finds a removed one', async (t) => {
  const { url, environment, start, billing } = await startBilling(t)
  const check = async (): Promise<string> => {
    const { code, out } = await runCli(
      ['workflows', 'check', 'test/features/jobs/regressions/programs'],
      environment,
    )
    return `${code} ${out}`
  }
  const removed = /^1 worker:trial {2}a\n.*not in the service's `workflows`/

  assert.match(await check(), /^0 .*Not checked: trial, which another live worker declares/s)

  await billing.drain()
  await queryOnce(url, `update hf.job_worker set seen_at = now() - interval '1 minute'`)
  assert.match(await check(), removed)

  // This is the previous release of the program that is checked.
  await start({ jobs: [sendReceipt], workflows: [trial] })
  await eventually(async () => (await queryOnce(url, 'table hf.job_worker')).length === 2)
  assert.match(await check(), removed)
})
