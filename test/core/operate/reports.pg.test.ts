/**
 * Alerts, dashboards, reports and commands name the work that has failed, or that no worker runs.
 *
 * V6 runs the alerts in Prometheus, and `test/failures/orphaned-work.slow.test.ts` covers the log.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { hostname } from 'node:os'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { job, schedule, startWorker } from 'holdfast'
import { z } from 'zod'
import { runCli } from '../../support/command-line.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { letter } from '../../support/failed-work/jobs.ts'
import { failOnce, FOLDER, query, start } from '../../support/failed-work/stage.ts'
import { letter as rejectedLetter, mailing } from '../jobs/letters/jobs.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { sendReceipt } from '../jobs/receipts/jobs.ts'

test('the alerts and the dashboard cover failed work and failing schedules', async () => {
  for (const kind of ['alerts', 'dashboards']) {
    const { out } = await runCli(['export', kind, FOLDER])
    assert.match(out, /holdfast_jobs_failed_recently[^]*holdfast_schedules_failing/)
  }
})

test('failed work is reported, and a rejected run is not', async (t) => {
  const DATABASE_URL = await freshPostgresUrl()
  const environment = { DATABASE_URL, HOLDFAST_ADMIN_TOKEN: crypto.randomUUID() }
  const worker = await start({ ...environment, HOLDFAST_ADMIN_PORT: '0', HOLDFAST_RELEASE: 'v7' })
  t.after(() => worker.drain())
  const id = await failOnce(worker, DATABASE_URL)
  const report = async (): Promise<string> => {
    const options = [
      '--since',
      '30m',
      '--storage',
      ':memory:',
      '--instance',
      worker.adminOrigin ?? '',
    ]
    const { out, errors } = await runCli(['incident', FOLDER, ...options], environment)
    return out + errors
  }
  const awaitAlarms = (names: string): Promise<unknown> =>
    eventually(async () => {
      const snapshot = await worker.inspect()
      return (
        snapshot.database?.jobs
          ?.flatMap((each) => (each.recentFailures > 0 ? each.job : []))
          .join() === names
      )
    }, `the recent failures are '${names}'`)

  await t.test('the incident report has each error', async () => {
    const text = await report()

    assert.match(text, /^\| letter \| 1 \| 0 \| 0 .* v7 .*account is locked/m)
    assert.match(text, /^\| workflow:payout \| 1 .*bank is closed/m)
    assert.match(text, /^\| digest \| 1 \| The mailbox is full/m)
    assert.doesNotMatch(text, /review|were not read/)
  })

  await t.test(
    "`schedules list` finds a tenant's schedule behind thousands of healthy ones",
    async () => {
      await query(
        DATABASE_URL,
        `insert into hf.job_schedule (name, tenant, id, cron, time_zone, slot_at, next_at)
       select name, 'a' || n, id, cron, time_zone, slot_at, next_at
       from hf.job_schedule, generate_series(1, 2100) as n
       where name = 'digest'`,
      )
      const { code, out } = await runCli(['schedules', 'list', FOLDER], { DATABASE_URL })

      assert.match(out, /^digest yearly \(tenant acme\).*failing\n.*\n.*mailbox is full\.\s*$/)
      assert.equal(code, 1)
    },
  )

  await t.test('a repair ends the alarm, and the report still has the failure', async () => {
    await worker.jobs.retry(letter, id)
    await worker.settle()
    await awaitAlarms('digest,workflow:payout')
    const text = await report()

    assert.match(text, /^\| letter \| 1 \| 0 \| 1 \|/m)
    assert.match(text, /of letter failed: .*account is locked/)
  })

  await t.test('a dismissal ends the alarm', async () => {
    await query(
      DATABASE_URL,
      `update hf.job set dismissed_until = expires_at where name = 'digest'`,
    )

    await awaitAlarms('workflow:payout')
  })

  await t.test('an alarm ends after an hour', async () => {
    await query(DATABASE_URL, `update hf.job set expires_at = expires_at - interval '1 hour'`)

    await awaitAlarms('')
  })
})

test('jobs show and workflows show print each attempt after its worker has gone', async (t) => {
  const environment = { DATABASE_URL: await freshPostgresUrl(), HOLDFAST_RELEASE: 'v 7' }
  const worker = await startWorker({
    jobs: [rejectedLetter],
    workflows: [mailing],
    environment,
    onLog() {},
  })
  t.after(() => worker.drain())
  const { id } = await worker.jobs.enqueue(rejectedLetter, 'c1')
  await worker.workflows.start(mailing, 'c1')
  await eventually(async () => (await worker.jobs.get(rejectedLetter, id))?.status === 'failed')
  await eventually(async () => (await worker.workflows.get(mailing, 'c1'))?.status === 'failed')
  await worker.drain()

  const folder = fileURLToPath(new URL('../jobs/letters/', import.meta.url))
  const cli = ['--conditions=holdfast-src', 'src/cli/main.ts']
  for (const command of [
    ['jobs', 'show', 'letter', id],
    ['workflows', 'show', 'mailing', 'c1'],
  ]) {
    const { stdout } = await promisify(execFile)(process.execPath, [...cli, ...command, folder], {
      env: { ...process.env, ...environment },
    })
    assert.match(
      stdout,
      /#1 .* ms .*trace \w{32}\n.*was rejected\n.*renderAddress[^]*Caused by RangeError[^]*#2 .*\n.*locked/,
    )
    assert.ok(stdout.includes(`on ${hostname()}:${process.pid}  release v 7`), stdout)
  }
})

const RECEIPTS = 'test/core/jobs/receipts'

test('the doctor names due work without a live worker, and its fixes work', async () => {
  const url = await freshPostgresUrl()
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  const checkAfter = async (change: string): Promise<string> => {
    await queryOnce(url, change)
    const { out } = await runCli(['doctor', RECEIPTS, '--json'], environment)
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
  assert.equal((await runCli([...cancel, RECEIPTS], environment)).code, 0)
  const declared = await checkAfter(/`(delete .+?)`/.exec(due)?.[1] ?? assert.fail(due))
  assert.match(declared, /^unknown: no live worker declares the job 'sendReceipt' [^;]+$/)

  // A worker that is draining sends no heartbeat.
  const leased = await checkAfter(`insert into hf.job (name, tenant, id, status, wake_at)
    values ('sendReceipt', '', gen_random_uuid(), 'running', now() + interval '1 hour')`)
  assert.match(leased, /^pass/)
})
