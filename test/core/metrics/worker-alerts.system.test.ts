/** Runs the generated rules in `promtool` while workers come and go. Each value of a series stands for one minute. */
import { test } from 'node:test'
import { job } from 'holdfast'
import { generateAlertRules } from '../../../packages/dev/src/slo/index.ts'
import { select } from '../../../packages/dev/src/slo/promql.ts'
import { workerSystem } from '../../../src/services/model/worker-system.ts'
import { promtool } from '../../support/prometheus-server.ts'
import { notebook } from './notes.ts'

interface Series {
  readonly series: string
  readonly values: string
}

const ALWAYS = '1x30'
/** The target vanishes after 10 minutes, and is back after 20. */
const OUTAGE = '1x9 stale _x9 1x10'

const LIBRARY = { system: 'worker', service: 'worker' }

function rulesOf(...names: readonly string[]): string {
  return generateAlertRules(workerSystem({ jobs: names.map((name) => job({ name, run() {} })) }))
}

function on(target: string, selector: string, values: string): Series {
  return { series: selector.replace('{', `{${target}, `), values }
}

/** The gauge of the job keeps its value while the database is down, as it can in an application's SDK. */
function worker(target: string, name: string, isUp: string): readonly Series[] {
  return [
    on(target, select('databaseUp', LIBRARY), isUp),
    on(target, select('stuckJobs', { ...LIBRARY, job: name }), isUp.replaceAll('1x', '0x')),
  ]
}

function instance(target: string, service: string, role: string, isUp: string): readonly Series[] {
  const labels = { system: 'notebook', service }
  const background = role === 'requests' ? isUp.replaceAll('1x', '0x') : isUp
  return [
    on(target, select('databaseUp', labels), isUp),
    on(target, select('background', labels), background),
  ]
}

/** Compares the alerts that page at each time, by the labels that say whose workers are down. */
async function assertPages(
  ruleFiles: readonly string[],
  series: readonly (readonly Series[])[],
  expected: Readonly<Record<string, readonly string[]>>,
): Promise<void> {
  const alerts = 'ALERTS{alertname="HoldfastWorkersDown", alertstate="firing", severity="page"}'
  const checks = Object.entries(expected).map(([time, labels]) => ({
    expr: `count by (holdfast_service, work, job, namespace) (${alerts})`,
    eval_time: time,
    exp_samples: labels.map((each) => ({ labels: `{${each}}`, value: 1 })),
  }))
  const files = Object.fromEntries(ruleFiles.map((text, index) => [`${index}.yml`, text]))
  const tests = [{ interval: '1m', input_series: series.flat(), promql_expr_test: checks }]
  const file = JSON.stringify({ rule_files: Object.keys(files), tests })
  await promtool(['test', 'rules', 'test.yml'], { files: { ...files, 'test.yml': file } })
}

const MAIL = 'holdfast_service="worker", work="mail"'
const NOTES = 'holdfast_service="notes"'
const ARCHIVE = 'holdfast_service="archive"'

test('workers that were never scraped page', async () => {
  await assertPages([rulesOf('mail'), generateAlertRules(notebook)], [], {
    '4m': [],
    '5m': [MAIL, NOTES, ARCHIVE],
  })
})

for (const [cause, isUp] of [
  ['has vanished', OUTAGE],
  ['cannot reach the database', '1x9 0x9 1x10'],
] as const) {
  test(`the last worker pages once while it ${cause}`, async () => {
    const series = [
      worker('instance="a"', 'mail', '1x2 stale'),
      worker('instance="b"', 'mail', isUp),
    ]

    await assertPages([rulesOf('mail')], series, { '14m': [], '15m': [MAIL], '20m': [] })
  })
}

test('a deploy pages nobody, although it stops the old worker first and removes a job', async () => {
  const series = [
    worker('job="shop", instance="old"', 'fax', '1x9 0 stale'),
    worker('job="shop", instance="new"', 'mail.v2', '_x13 0 1x16'),
  ]
  const times = Array.from({ length: 30 }, (_, minute) => [`${minute}m`, []])

  await assertPages([rulesOf('fax', 'mail.v2')], series, Object.fromEntries(times))
})

test("the workers of another application do not hide an application's outage", async () => {
  const series = [worker('instance="a"', 'mail', OUTAGE), worker('instance="b"', 'report', ALWAYS)]

  await assertPages([rulesOf('mail'), rulesOf('report')], series, { '15m': [MAIL], '20m': [] })
})

test('another deployment of the same code does not hide an outage', async () => {
  const series = [
    worker('job="shop", instance="a"', 'mail', OUTAGE),
    worker('job="blog", instance="b"', 'mail', ALWAYS),
    instance('namespace="live", instance="c"', 'notes', 'all', OUTAGE),
    instance('namespace="test", instance="d"', 'notes', 'all', ALWAYS),
    instance('namespace="live", instance="e"', 'archive', 'all', ALWAYS),
  ]

  await assertPages([rulesOf('mail'), generateAlertRules(notebook)], series, {
    '14m': [],
    '15m': ['holdfast_service="worker", job="shop"', `${NOTES}, namespace="live"`],
    '20m': [],
  })
})

test('a service pages if only its processes for requests are left', async () => {
  const series = [
    instance('job="web", instance="a"', 'notes', 'requests', ALWAYS),
    instance('job="workers", instance="b"', 'notes', 'background', OUTAGE),
    // The previous version does not report its role.
    instance('job="web", instance="c"', 'archive', 'all', ALWAYS).slice(0, 1),
  ]

  await assertPages([generateAlertRules(notebook)], series, {
    '14m': [],
    '15m': [NOTES],
    '20m': [],
  })
})
