/**
 * V6: each kind of work fails once, and its worker is replaced before Prometheus has scraped it.
 */
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { callConsole } from '../console/overview/rig.ts'
import { runCli } from '../support/command-line.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { failOnce, FOLDER, query, scrapeNewWorker, start } from '../support/failed-work/stage.ts'
import { promtool } from '../support/prometheus-server.ts'

let DATABASE_URL = ''
let scraped = ''

before(async () => {
  DATABASE_URL = await freshPostgresUrl()
  const first = await start({ DATABASE_URL })
  try {
    await failOnce(first, DATABASE_URL)
  } finally {
    await first.drain()
  }
  await query(
    DATABASE_URL,
    `update hf.waiting_event set enqueued_at = now() - interval '11 minutes'`,
  )
  scraped = await scrapeNewWorker(DATABASE_URL)
})

/** Returns the labels of an alert that is written as `alertname job` or `alertname edge event`. */
function toLabels(alert: string): string {
  const [alertname, name, event] = alert.split(' ')
  return event === undefined
    ? `{alertname="${alertname}", holdfast_job="${name}"}`
    : `{alertname="${alertname}", holdfast_edge="${name}", messaging_destination_name="${event}"}`
}

/** Repeats the scrape each minute, and compares the alerts that fire at some times. */
async function assertFiring(
  rules: string,
  expected: Readonly<Record<string, readonly string[]>>,
): Promise<void> {
  const input = [...scraped.matchAll(/^(holdfast_.*) (\S+)$/gm)].map(([, series, value]) => ({
    series,
    values: `${value}x10`,
  }))
  const checks = Object.entries(expected).map(([time, alerts]) => ({
    expr: 'count by (alertname, holdfast_job, holdfast_edge, messaging_destination_name) (ALERTS{alertstate="firing"})',
    eval_time: time,
    exp_samples: alerts.map((each) => ({
      labels: toLabels(each),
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
  const atOnce = [...failed, 'HoldfastDeadLetters claims>archive claims.filed']
  const later = [
    'HoldfastSchedulesFailing digest',
    'HoldfastEventsStuck claims>notify claims.filed',
  ]

  await assertFiring(rules, { '0m': atOnce, '10m': [...atOnce, ...later] })
})

test('V6: the console has a problem and a group of errors for each kind of work', async () => {
  const { queues } = await callConsole(DATABASE_URL, 'GET /api/overview')
  const { groups } = await callConsole(DATABASE_URL, 'GET /api/errors')

  assert.deepEqual(
    queues
      .flatMap(({ name, problems }) => problems.map(({ kind }) => `${name} ${kind}`))
      .toSorted(),
    [
      'archive<claims.filed failed',
      'digest failed',
      'digest schedules',
      'letter failed',
      'notify<claims.filed retrying',
      'workflow:payout compensated',
    ],
  )
  assert.deepEqual(groups.map(({ name }) => name).toSorted(), [
    'archive<claims.filed',
    'digest',
    'letter',
    'notify<claims.filed',
    'workflow:payout',
  ])
})
