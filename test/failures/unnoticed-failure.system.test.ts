/**
 * V6: work fails once, and its worker is replaced before Prometheus has scraped it.
 */
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { runCli } from '../support/command-line.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { failOnce, FOLDER, scrapeNewWorker, start } from '../support/failed-work/stage.ts'
import { promtool } from '../support/prometheus-server.ts'

let scraped = ''

before(async () => {
  const DATABASE_URL = await freshPostgresUrl()
  const first = await start({ DATABASE_URL })
  try {
    await failOnce(first, DATABASE_URL)
  } finally {
    await first.drain()
  }
  scraped = await scrapeNewWorker(DATABASE_URL)
})

/** Repeats the scrape each minute, and compares the alerts that fire at some times, as `alertname job`. */
async function assertFiring(
  rules: string,
  expected: Readonly<Record<string, readonly string[]>>,
): Promise<void> {
  const input = [...scraped.matchAll(/^(holdfast_.*) (\S+)$/gm)].map(([, series, value]) => ({
    series,
    values: `${value}x10`,
  }))
  const checks = Object.entries(expected).map(([time, alerts]) => ({
    expr: 'count by (alertname, holdfast_job) (ALERTS{alertstate="firing"})',
    eval_time: time,
    exp_samples: alerts.map((each) => ({
      labels: each.replace(/(.*) (.*)/, '{alertname="$1", holdfast_job="$2"}'),
      value: 1,
    })),
  }))
  const tests = [{ interval: '1m', input_series: input, promql_expr_test: checks }]
  const file = JSON.stringify({ rule_files: ['rules.yml'], tests })
  await promtool(['test', 'rules', 'test.yml'], { files: { 'rules.yml': rules, 'test.yml': file } })
}

test('V6: alerts on counters and backlogs stay quiet', async () => {
  const rules = ['errors_total', 'job_changes_total', 'job_queue_age_seconds', 'jobs_stuck'].map(
    (name) => {
      assert.ok(scraped.includes(`holdfast_${name}{`))
      return { alert: name, expr: `holdfast_${name} > 0` }
    },
  )

  await assertFiring(JSON.stringify({ groups: [{ name: 'usual', rules }] }), { '10m': [] })
})

test('V6: the generated alerts name a single failure at the first scrape, and no rejected run', async () => {
  const { out: rules } = await runCli(['export', 'alerts', FOLDER])
  const failed = ['letter', 'digest', 'workflow:payout'].map((name) => `HoldfastJobsFailed ${name}`)

  await assertFiring(rules, { '0m': failed, '10m': [...failed, 'HoldfastSchedulesFailing digest'] })
})
