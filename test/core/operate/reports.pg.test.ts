/** No alert, dashboard, report or command named work that had failed for good. V6 runs the alerts in Prometheus. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runCli } from '../../support/command-line.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { letter } from '../../support/failed-work/jobs.ts'
import { failOnce, FOLDER, query, start } from '../../support/failed-work/stage.ts'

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
