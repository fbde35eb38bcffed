/**
 * Runs the generated rules in `promtool`, and requires that at every step of a scenario Prometheus
 * fires exactly the alerts that `evaluateObjective` does.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Objective } from 'holdfast/internal'
import {
  evaluateObjective,
  generateAlertRules,
  type ObjectiveSample,
} from '../../../packages/dev/src/slo/index.ts'
import { select } from '../../../packages/dev/src/slo/promql.ts'
import { shardedShop } from '../../support/kafka-shop/sharded/system.ts'
import { runCli } from '../../support/command-line.ts'
import { promtool } from '../../support/prometheus-server.ts'
import { mirror } from '../../support/reconciliation/system.ts'
import { notebook } from './notes.ts'

const MINUTE_MS = 60_000
const rules = generateAlertRules(notebook)

interface Scenario {
  readonly name: string
  readonly objective: string
  readonly stepMinutes: number
  readonly steps: number
  /** Returns the events of one step, or `undefined` if nothing is scraped. */
  readonly at: (step: number) => Omit<ObjectiveSample, 'atMs'> | undefined
  /** These fire at some point, and no others do. All have cleared at the end. */
  readonly alerts: readonly string[]
}

const CHECK = 'notes.check:availability'
const LAG = 'archive<notes.saved:lag'
const ALL_BURNS = ['HoldfastFastBurn', 'HoldfastMediumBurn', 'HoldfastSlowBurn']
const between = (step: number, from: number, to: number): boolean => step >= from && step < to

const scenarios: readonly Scenario[] = [
  {
    name: 'an outage fires every burn alert, and each clears after its short period',
    objective: CHECK,
    stepMinutes: 1,
    steps: 500,
    at: (step) => (between(step, 100, 120) ? { good: 890, bad: 110 } : { good: 1_000, bad: 0 }),
    alerts: ALL_BURNS,
  },
  {
    name: 'a slow burn opens a ticket and does not page',
    objective: CHECK,
    stepMinutes: 5,
    steps: 220,
    at: (step) => ({ good: 1_000, bad: between(step, 20, 140) ? 3 : 0 }),
    alerts: ['HoldfastSlowBurn'],
  },
  {
    name: 'one error at low traffic fires nothing',
    objective: CHECK,
    stepMinutes: 1,
    steps: 40,
    at: (step) => ({ good: Number(step === 10), bad: Number(step === 20) }),
    alerts: [],
  },
  {
    name: 'missing data pages',
    objective: CHECK,
    stepMinutes: 1,
    steps: 40,
    at: (step) => (between(step, 10, 25) ? undefined : { good: 10, bad: 0 }),
    alerts: ['HoldfastObjectiveNoData'],
  },
  {
    name: 'a stalled edge burns its budget although it delivers nothing',
    objective: LAG,
    stepMinutes: 1,
    steps: 470,
    at: (step) => {
      if (between(step, 80, 90)) return { good: 0, bad: 0, overdue: 23 * (step - 79) }
      return { good: 100, bad: step === 90 ? 230 : 0, overdue: 0 }
    },
    alerts: ALL_BURNS,
  },
  {
    name: 'a backlog that is too long to count pages, however much was delivered before',
    objective: LAG,
    stepMinutes: 1,
    steps: 30,
    at: (step) => ({ good: 10_000_000, bad: 0, overdue: between(step, 15, 20) ? 10_000 : 0 }),
    alerts: ['HoldfastFastBurn'],
  },
  {
    name: "a lag objective pages if the producer's database cannot be measured",
    objective: LAG,
    stepMinutes: 1,
    steps: 40,
    at: (step) => ({ good: 0, bad: 0, overdue: between(step, 10, 25) ? undefined : 0 }),
    alerts: ['HoldfastObjectiveNoData'],
  },
]

for (const { name, stepMinutes, steps, at, alerts, ...scenario } of scenarios) {
  test(name, async () => {
    const objective = notebook.services
      .flatMap((service) => service.objectives)
      .find((each) => each.name === scenario.objective)
    assert.ok(objective)
    const timeOf = (step: number): number => step * stepMinutes * MINUTE_MS
    // Counters start at zero.
    const counts = Array.from({ length: steps }, (_, step) =>
      step === 0 ? { good: 0, bad: 0, overdue: 0 } : at(step),
    )
    const samples = counts.flatMap((each, step) => (each ? [{ ...each, atMs: timeOf(step) }] : []))

    const firing = counts.map(
      (_, step) => evaluateObjective(objective, samples, timeOf(step)).firing,
    )

    assert.deepEqual(new Set(firing.flat().map(({ alert }) => alert)), new Set(alerts))
    assert.deepEqual(firing.at(-1), [])
    const expr = `sum by (alertname, severity) (ALERTS{holdfast_objective="${objective.name}"})`
    const checks = firing.map((expected, step) => ({
      expr,
      eval_time: `${step * stepMinutes}m`,
      exp_samples: expected.map(({ alert, severity }) => ({
        labels: `{alertname="${alert}", severity="${severity}"}`,
        value: 1,
      })),
    }))
    await testRules(stepMinutes, toSeries(objective, counts), checks)
  })
}

test('dead letters and waiting, stuck, parked or orphaned work open a ticket, once for all instances', async () => {
  const labels = { system: 'notebook', service: 'notes' }
  const dead = select('deadLetters', { ...labels, edge: 'notes>archive', event: 'notes.saved' })
  const lag = select('outboxLag', { ...labels, edge: 'notes>archive', event: 'notes.saved' })
  const age = select('queueAge', { ...labels, job: 'index' })
  const parked = select('jobs', { ...labels, job: 'index', state: 'parked' })
  const series = ['a', 'b'].flatMap((instance) => [
    { series: onInstance(age, instance), values: '0 0 901x12 899x5' },
    {
      series: onInstance(select('stuckJobs', { ...labels, job: 'index' }), instance),
      values: '0 0 1x12 0x5',
    },
    {
      series: onInstance(select('orphanedWork', { ...labels, queue: 'index' }), instance),
      values: '0 0 1x12 stale',
    },
    { series: onInstance(parked, instance), values: '0 0 1x12 0x5' },
    { series: onInstance(dead, instance), values: '0 0 2x12 0x5' },
    { series: onInstance(lag, instance), values: '0 0 601x12 599x5' },
  ])
  const expected = {
    '1m': [],
    '2m': ['HoldfastDeadLetters'],
    '12m': [
      'HoldfastDeadLetters',
      'HoldfastEventsStuck',
      'HoldfastJobsParked',
      'HoldfastJobsStuck',
      'HoldfastJobsWaiting',
      'HoldfastWorkOrphaned',
    ],
    '15m': [],
  }

  const checks = Object.entries(expected).map(([time, names]) => ({
    expr: 'count by (alertname) (ALERTS{alertstate="firing", severity="ticket"})',
    eval_time: time,
    exp_samples: names.map((each) => ({ labels: `{alertname="${each}"}`, value: 1 })),
  }))

  await testRules(1, series, checks)
})

test('a failed job that is deleted before the next scrape opens a ticket', async () => {
  const labels = { system: 'notebook', service: 'notes', job: 'index' }
  const series = [
    { series: select('recentFailures', labels), values: '0x10' },
    { series: select('jobChanges', { ...labels, change: 'failed' }), values: '0 0 1x8' },
  ]
  const checks = Object.entries({ '1m': 0, '2m': 1, '9m': 0 }).map(([time, value]) => ({
    expr: 'count(ALERTS{alertstate="firing", alertname="HoldfastJobsFailed"}) or vector(0)',
    eval_time: time,
    exp_samples: [{ labels: '{}', value }],
  }))

  await testRules(1, series, checks)
})

test('unrepaired drift and a reconciliation that no longer completes open a ticket', async () => {
  const labels = { system: 'mirror', service: 'copy', reconciliation: 'items' }
  const series = [
    { series: select('drift', { ...labels, state: 'repaired' }), values: '5 5 5' },
    { series: select('drift', { ...labels, state: 'unrepaired' }), values: '0 1 0' },
    { series: select('reconciliationAge', labels), values: '1 3600 3700' },
  ]
  const checks = [[], ['HoldfastDrift'], ['HoldfastReconciliationLate']].map((names, minute) => ({
    expr: 'count by (alertname) (ALERTS{alertstate="firing", severity="ticket"})',
    eval_time: `${minute}m`,
    exp_samples: names.map((each) => ({ labels: `{alertname="${each}"}`, value: 1 })),
  }))

  await testRules(1, series, checks, generateAlertRules(mirror))
})

test('a shard move that stays interrupted opens a ticket', async () => {
  const labels = { system: shardedShop.name, service: 'ledger' }
  const series = [
    { series: select('shardMoves', { ...labels, state: 'running' }), values: '1x15' },
    { series: select('shardMoves', { ...labels, state: 'interrupted' }), values: '0 0 1x12 0' },
  ]
  const checks = Object.entries({ '11m': 0, '12m': 1, '15m': 0 }).map(([time, value]) => ({
    expr: 'count(ALERTS{alertstate="firing", alertname="HoldfastMoveInterrupted"}) or vector(0)',
    eval_time: time,
    exp_samples: [{ labels: '{}', value }],
  }))

  await testRules(1, series, checks, generateAlertRules(shardedShop))
})

test('a lag objective pages if its consumer is down, although the producer has nothing overdue', async () => {
  const labels = { system: 'notebook', service: 'notes' }
  const series = [
    { series: select('overdue', { ...labels, objective: LAG }), values: '0x15' },
    { series: select('databaseUp', labels), values: '1x15' },
    { series: select('databaseUp', { ...labels, service: 'archive' }), values: '1x5' },
  ]
  const checks = Object.entries({ '5m': 0, '15m': 1 }).map(([time, value]) => ({
    expr: `count(ALERTS{alertname="HoldfastObjectiveNoData", holdfast_objective="${LAG}"}) or vector(0)`,
    eval_time: time,
    exp_samples: [{ labels: '{}', value }],
  }))

  await testRules(1, series, checks)
})

test('two objectives of one operation do not produce duplicate rules', async () => {
  await promtool(['check', 'rules', '--lint-fatal', 'rules.yml'], { files: { 'rules.yml': rules } })
})

test('every command that an alert names is complete', async () => {
  const commands = [...rules.matchAll(/`holdfast ([^`]+)`/g)].map(([, command = '']) => command)
  assert.ok(commands.length >= 3)

  for (const command of commands) {
    // A command looks for the system only after it has accepted its arguments.
    const { errors } = await runCli([...command.split(' '), 'no-such-folder'])
    assert.match(errors, /system\.ts/, command)
  }
})

function onInstance(selector: string, instance: string): string {
  return selector.replace('{', `{instance="${instance}", `)
}

/** Two instances count half of the events each, and both report the same overdue events. */
function toSeries(objective: Objective, counts: readonly ReturnType<Scenario['at']>[]): object[] {
  const labels = { system: 'notebook', service: 'notes', objective: objective.name }
  const series = (['good', 'bad'] as const).map((outcome) => {
    let total = 0
    const values = counts.map((each) => (each ? (total += each[outcome] / 2) : '_'))
    return { selector: select('objectiveEvents', { ...labels, outcome }), values }
  })
  // While the database is down, the gauge keeps a value, as it does in an application's SDK.
  const overdue = counts.map((each) => each?.overdue ?? 0)
  const isUp = counts.map((each) => Number(each?.overdue !== undefined))
  if (objective.kind === 'lag') {
    series.push({ selector: select('overdue', labels), values: overdue })
    series.push({
      selector: select('databaseUp', { system: 'notebook', service: 'notes' }),
      values: isUp,
    })
    series.push({
      selector: select('databaseUp', { system: 'notebook', service: 'archive' }),
      values: counts.map(() => 1),
    })
  }
  return ['a', 'b'].flatMap((instance) =>
    series.map(({ selector, values }) => ({
      series: onInstance(selector, instance),
      values: values.join(' '),
    })),
  )
}

async function testRules(
  stepMinutes: number,
  series: object[],
  checks: object[],
  yaml = rules,
): Promise<void> {
  const interval = `${stepMinutes}m`
  const tests = [{ interval, input_series: series, promql_expr_test: checks }]
  const file = JSON.stringify({ rule_files: ['rules.yml'], evaluation_interval: interval, tests })
  await promtool(['test', 'rules', 'test.yml'], { files: { 'rules.yml': yaml, 'test.yml': file } })
}
