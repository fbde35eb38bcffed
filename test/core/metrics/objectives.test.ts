import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { event, subscribe, withPrepare } from 'holdfast'
import {
  contract,
  edge,
  external,
  query,
  service,
  type Service,
  sql,
  system,
} from 'holdfast/services'
import { buildMap, type MapOptions } from 'holdfast-dev/map'
import { judgeEvent, METRICS, prometheusName } from 'holdfast/internal'
import { z } from 'zod'
import type { OperationObjectives } from '../../../src/services/model/objective.ts'
import { market } from '../../../examples/market/system.ts'
import { burnRules, evaluateObjective } from '../../../packages/dev/src/slo/burn-rate.ts'

const get = query({ input: z.object({}), output: z.object({}) })
const front = contract('front', { get })
const back = contract('back', { get, changed: event({ payload: z.object({}) }) })
const tables = (name: string) => sql({ migrations: new URL(`./${name}/`, import.meta.url) })
const lag = { lag: { within: '30s', target: 0.99 } } as const

function backWith(objectives?: OperationObjectives): Service {
  const declared = objectives === undefined ? {} : { get: objectives }
  return service(back, tables('back'), { objectives: declared, handlers: { get: () => ({}) } })
}

test('an objective must name an operation and have valid numbers', () => {
  const handlers = { get: () => ({}) }
  assert.throws(
    () =>
      // @ts-expect-error -- an event is not an operation.
      service(back, tables('back'), { handlers, objectives: { changed: { availability: 0.9 } } }),
    /unknown option 'changed'. Valid options: get/,
  )
  for (const availability of [99.9, 1, 0, Number.NaN])
    assert.throws(() => backWith({ availability }), /must be a fraction/)
  assert.throws(() => backWith({}), /declare `availability`/)
  assert.throws(() => backWith({ availability: 0.9, window: '1h' }), /from 7d to 90d/)
  // @ts-expect-error -- a latency needs a target.
  assert.throws(() => backWith({ latency: '300ms' }), /must look like/)
})

test('a lag objective requires a producer that is not external', () => {
  const consumer = service(front, tables('front'), {
    handlers: { get: () => ({}) },
    subscriptions: [subscribe(back.changed, () => {}, { objectives: lag })],
  })

  assert.throws(() => system('s', { services: [consumer], external: [external(back)] }), /external/)
})

test("shed-requests-are-bad, caller-faults-are-neutral: business errors are good, shed requests are bad, and the caller's faults are neither", () => {
  const { objectives } = backWith({ availability: 0.99, latency: { within: '100ms', target: 0.9 } })
  const request = {
    type: 'request.completed',
    service: 'back',
    operation: 'back.get',
    caller: 'x',
    replayed: false,
    traceId: '',
    durationMs: 1,
  } as const
  const judge = (status: number, code?: string, more = {}): string =>
    objectives.map((each) => judgeEvent(each, { ...request, status, code, ...more }) ?? '-').join()

  assert.equal(judge(200), 'good,good')
  assert.equal(judge(200, undefined, { durationMs: 101 }), 'good,bad')
  assert.equal(judge(200, undefined, { operation: 'back.other' }), '-,-')
  assert.equal(judge(422), 'good,good')
  assert.equal(judge(503, 'HF_OVERLOADED'), 'bad,bad')
  assert.equal(judge(409, 'HF_DB_LOCK_TIMEOUT'), 'bad,bad')
  assert.equal(judge(504, 'HF_DEADLINE_EXPIRED'), 'bad,bad')
  assert.equal(judge(504, 'HF_DEADLINE_EXPIRED', { hasShortDeadline: true }), '-,-')
  assert.equal(
    judge(504, 'HF_DEADLINE_EXPIRED', { hasShortDeadline: true, durationMs: 2_000 }),
    'bad,bad',
  )
  assert.equal(judge(400, 'HF_INPUT_INVALID'), '-,-')
  assert.equal(judge(429, 'HF_QUOTA_EXCEEDED'), '-,-')
})

test('missing-data-is-never-ok: the budget follows the counts, and an objective without data is not ok', () => {
  const [objective] = backWith({ availability: 0.999 }).objectives
  assert.ok(objective)
  const stateAfter = (good: number, bad: number, nowMs = 1): string =>
    evaluateObjective(objective, [{ atMs: 1, good, bad }], nowMs).state
  const { budgetRemaining } = evaluateObjective(objective, [{ atMs: 1, good: 3_999, bad: 1 }], 1)

  assert.deepEqual(
    burnRules(objective).map(({ badRatio }) => badRatio),
    [0.0144, 0.006, 0.001],
  )
  assert.equal(budgetRemaining?.toFixed(3), '0.750')
  assert.deepEqual(
    [
      stateAfter(9, 0),
      stateAfter(0, 0),
      stateAfter(9, 1),
      stateAfter(9, 5),
      stateAfter(9, 0, 400_000),
    ],
    ['ok', 'idle', 'exhausted', 'burning', 'no-data'],
  )
})

function warnings(
  objectives: OperationObjectives,
  {
    callee,
    hasFallback,
    ...options
  }: MapOptions & { callee?: OperationObjectives; hasFallback?: true } = {},
): string {
  const toBack = edge(back, { deadline: '1s', ops: { get: hasFallback ? { fallback: {} } : {} } })
  const caller = service(front, tables('front'), {
    uses: [toBack],
    objectives: { get: objectives },
    handlers: {
      get: withPrepare(
        async ({ call }) => call(toBack.get, {}),
        () => ({}),
      ),
    },
  })
  const { findings } = buildMap(system('s', { services: [caller, backWith(callee)] }), options)
  return findings
    .filter(({ code }) => code === 'objective-unsupported')
    .map(({ message }) => message)
    .join('\n')
}

test('the map warns about an objective that its dependencies cannot support', () => {
  const availability = 0.999
  const latency = { within: '100ms', target: 0.9 } as const

  assert.match(warnings({ availability }), /support only 99.80 % \(back at 99.90 %, db\(back\)/)
  assert.match(
    warnings({ availability }, { callee: { availability: 0.99 } }),
    /back.get at 99.00 %/,
  )
  assert.match(
    warnings({ latency }, { callee: { latency: { ...latency, within: '1s' } } }),
    /back.get may take 1 s/,
  )
  assert.match(
    warnings({ availability }, { hasFallback: true, availability: { 'db(front)': 0.99 } }),
    /db\(front\)/,
  )
  assert.equal(warnings({ availability: 0.99, latency }), '')
  assert.equal(warnings({ availability }, { hasFallback: true }), '')
  assert.equal(warnings({ availability }, { callee: { availability } }), '')
  assert.ok(buildMap(market).findings.every(({ code }) => code !== 'objective-unsupported'))
})

test('the reference lists exactly the metrics that exist', () => {
  const page = readFileSync('docs/reference/metrics.md', 'utf8')
  const rows = page.matchAll(/^\| `((?!process_|nodejs_)[a-z_]+)`/gm)
  const undivided = /except within ([^.]+)\./.exec(page)?.[1]?.match(/\w+_\w+/g) ?? []
  const separator = new RegExp(`(${undivided.join('|')})|_`, 'g')
  const inOpenTelemetry = (name: string): string =>
    name.replace(/_(total|seconds)$/, '').replaceAll(separator, (_, kept?: string) => kept ?? '.')

  assert.deepEqual(
    [...rows].map(([, name = '']) => `${name} ${inOpenTelemetry(name)}`).toSorted(),
    Object.values(METRICS)
      .map((each) => `${prometheusName(each)} ${each.name}`)
      .toSorted(),
  )
})
