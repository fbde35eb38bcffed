/**
 * The waiting jobs of a renamed job never ran, and neither the log nor the doctor said so.
 * `test/failures/orphaned-work.slow.test.ts` covers the log, in virtual time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, schedule, startWorker } from 'holdfast'
import { z } from 'zod'
import { runCli } from '../../../support/command-line.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { sendReceipt } from '../receipts/jobs.ts'

const FOLDER = 'test/core/jobs/receipts'

test('the doctor names due work without a live worker, and its fixes work', async () => {
  const url = await freshPostgresUrl()
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  const checkAfter = async (change: string): Promise<string> => {
    await queryOnce(url, change)
    const { out } = await runCli(['doctor', FOLDER, '--json'], environment)
    const { checks }: { checks: Record<string, string>[] } = JSON.parse(out)
    const { status, detail, fix } = checks.find(({ check }) => check === 'orphaned-work') ?? {}
    return `${status}: ${detail}. ${fix}`
  }
  const mailReceipt = job({ name: 'mailReceipt', input: z.int(), run() {} })
  const schedules = [schedule({ name: 'digest', cron: '0 0 29 2 *', run: () => {} })]
  const old = await startWorker({ jobs: [mailReceipt, sendReceipt], schedules, environment })
  for (const each of [mailReceipt, mailReceipt, sendReceipt])
    await old.jobs.enqueue(each, 1, { delay: '1h' })
  await old.drain()
  const past = `now() - interval '1 minute'`

  assert.match(await checkAfter(`update hf.job_worker set seen_at = ${past}`), /^pass/)
  const due = await checkAfter(
    `update hf.job set wake_at = ${past}; update hf.job_schedule set next_at = ${past}`,
  )
  assert.match(due, /^fail: .*the schedule 'digest'.*the job 'mailReceipt' \(2 due since /)

  const cancel = ['jobs', 'cancel', 'mailReceipt', '--all', '--reason=renamed', '--yes']
  assert.equal((await runCli([...cancel, FOLDER], environment)).code, 0)
  const declared = await checkAfter(/`(delete .+?)`/.exec(due)?.[1] ?? assert.fail(due))
  assert.match(declared, /^unknown: no live worker declares the job 'sendReceipt' [^;]+$/)

  // A worker that is draining sends no heartbeat.
  const leased = await checkAfter(`insert into hf.job (name, tenant, id, status, wake_at)
    values ('sendReceipt', '', gen_random_uuid(), 'running', now() + interval '1 hour')`)
  assert.match(leased, /^pass/)
})
