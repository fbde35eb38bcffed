/**
 * Tests how the map analyzes, draws and compares workflows, schedules and leaders.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import {
  contract,
  edge,
  query,
  type Workflow,
  workflow,
  schedule,
  service,
  sql,
  system,
  withPrepare,
} from 'holdfast'
import { z } from 'zod'
import {
  aggregateTelemetry,
  buildMap,
  diffMaps,
  findWorkflowConflicts,
  renderMermaid,
  renderWorkflowSvg,
  renderWorkflowText,
  renderSvg,
  renderText,
  type SystemMap,
} from '../../../packages/dev/src/map/index.ts'
import { openPgliteMemory } from '../../../packages/dev/src/pglite/index.ts'
import { observeSimulation } from '../../../packages/dev/src/sim/index.ts'
import { runCli } from '../../support/command-line.ts'
import { importScenario } from '../../support/leaders/scenario.ts'
import { createBooks } from '../../support/leaders/system.ts'
import {
  createTravel,
  database,
  defaults,
  pay,
  rooms,
  travel,
  trips,
} from '../../support/travel/system.ts'

const map = buildMap(travel)
const [booking] = map.graph.workflows
assert.ok(booking)

function pathOf({ paths }: SystemMap, name: string): SystemMap['paths'][number] {
  const path = paths.find((each) => each.name === name)
  assert.ok(path, name)
  return path
}

test('a workflow lists its steps in order, with compensations and both layers of retries', () => {
  assert.deepEqual(
    renderWorkflowText(booking).map((line) => line.trim().replaceAll(/ {2,}/g, ' | ')),
    [
      'trips:booking | compensated unless it reaches its pivot within 72 h; at most 100 at a time',
      '1 nights | for each item, at most 20',
      '1.1 reserve | call hotel.reserve | edge: 3 attempts in 2 s; workflow: 5 attempts in 72 h',
      'compensate: hotel.release | edge: 3 attempts in 2 s; workflow: retries for 7 d',
      '2 checks | in parallel',
      '2a.1 limit | local transaction | workflow: retries for 72 h',
      'compensate: local transaction | workflow: retries for 7 d',
      '2b.1 review (conditional) | wait for risk.cleared or risk.flagged | after 48 h, compensates',
      // The pivot declares `maxAttempts`, which does not apply to it.
      '3 charge (PIVOT) | call bank.charge | edge: 3 attempts in 3 s; workflow: retries for 7 d',
      '4 settle | repeat, at most 10 times',
      '4.1 pause | sleep 1 h',
      '4.2 poll | call bank.isSettled | edge: 3 attempts in 3 s; workflow: retries for 7 d',
      '5 finish (conditional) | group',
      '5.1 confirm | local transaction | workflow: retries for 7 d',
    ],
  )
})

test("a workflow's calls are not on the path of a request", () => {
  const [quote, book] = [pathOf(map, 'trips.quote'), pathOf(map, 'trips.book')]

  assert.deepEqual(
    [quote.waits.enforcedMs, quote.waits.path],
    [2_000, ['trips.quote', 'hotel.price']],
  )
  assert.ok(!quote.availability.needs.includes('bank'))
  assert.deepEqual(quote.asyncDependencies, [])
  assert.deepEqual([book.waits.enforcedMs, book.availability.needs], [0, ['trips', 'db(trips)']])
  assert.deepEqual(book.asyncDependencies, ['bank', 'hotel'])
})

test('`causes` puts a call of a workflow on the path of a handler that also makes it', () => {
  const causes = { 'trips.quote': { calls: { 'trips>bank.isSettled': 1 } } }
  const shared = buildMap(travel, { causes })

  assert.ok(pathOf(shared, 'trips.quote').availability.needs.includes('bank'))
  assert.match(
    renderText(shared).join('\n'),
    /==isSettled==>.*may also be called by workflow booking/,
  )
})

test("a handler is charged for its own edge to a workflow's operation, and for a schedule's calls", () => {
  const lookup = query({ input: z.object({}), output: z.void() })
  const prices = contract('prices', { get: lookup })
  const shop = contract('shop', { view: lookup })
  const [slow, fast] = [
    edge(prices, { only: 'all', deadline: '4s' }),
    edge(prices, { only: 'all', deadline: '1s' }),
  ]
  const handler = withPrepare(
    async () => {},
    () => undefined,
  )
  const services = [
    service(shop, database, {
      uses: [slow, fast],
      handlers: { view: handler },
      schedules: [schedule('refresh', { cron: '@daily' }, handler)],
      workflows: [
        workflow(shop, database, {
          ...defaults,
          steps: (steps) => steps.call('get', slow.get, { input: () => ({}) }),
        }),
      ],
    }),
    service(prices, sql({ migrations: new URL('file:///prices/') }), {
      handlers: { get: () => undefined },
    }),
  ]
  const shopMap = buildMap(system('shop', { services }))

  assert.deepEqual(
    shopMap.paths.map(({ name, waits }) => [name, waits.enforcedMs]),
    [['shop.view', 1_000]],
  )
  assert.deepEqual(
    shopMap.calls.map((each) => each.isBackgroundOnly),
    [true, false],
  )
})

test('an operation that only a workflow calls has a path, but is not an entry point', () => {
  const entryPoints = renderText(map).filter((line) => line.startsWith('  caller'))

  assert.equal(pathOf(map, 'hotel.reserve').isBackground, true)
  assert.equal(pathOf(map, 'hotel.reserve').amplification.callerAttempts, 3)
  assert.equal(pathOf(map, 'trips.quote').amplification.callerAttempts, 1)
  assert.deepEqual(
    entryPoints.map((line) => /==(\w+)==>/.exec(line)?.[1]),
    ['book', 'quote'],
  )
})

test('the calls in flight of background work are unknown, and not zero', () => {
  const { calls } = buildMap(travel, { ratePerSecond: 10 })
  const known = calls.filter(({ inFlight }) => inFlight !== undefined)

  assert.deepEqual(
    known.map((each) => each.edge.name),
    ['trips>hotel.price'],
  )
})

test('only the unprotected effect of a leader is a finding', () => {
  assert.deepEqual(
    map.findings.map(({ code, location }) => [code, location]),
    [['unprotected-effect', 'ledger>bank.notify']],
  )
  // The edge still has the command, so the schedule may call it.
  const { findings } = buildMap(createTravel({ notifies: false }))
  assert.deepEqual(
    findings.map(({ code, location }) => [code, location]),
    [['retried-work-without-key', 'ledger>bank.notify']],
  )
})

test('an observation of background calls finds no undeclared edge and no unused compensation', () => {
  const used = map.graph.calls.filter(
    ({ operation }) => operation !== 'release' && operation !== 'rates',
  )
  const observation = aggregateTelemetry(
    used.map(({ name }) => ({ type: 'call.completed', edge: name, outcome: 'ok', attempts: 1 })),
  )
  const drift = buildMap(travel, { observation }).findings.filter(
    ({ code, location }) => code !== 'unprotected-effect' && !location.startsWith('risk>'),
  )

  assert.deepEqual(
    drift.map(({ code, location }) => [code, location]),
    [['unused-edge', 'ledger>bank.rates']],
  )
})

test("a simulated leader's calls are observed on its declared edges", async () => {
  const books = createBooks()
  const options = { ...importScenario, seeds: 1, postgres: openPgliteMemory }
  const { observation } = await observeSimulation(books, options)
  const codes = buildMap(books, { observation }).findings.map(({ code }) => code)

  assert.ok(observation.calls.has('ledger>bank.pay'))
  assert.deepEqual(
    codes.filter((code) => /undeclared|unused|unreachable/.test(code)),
    [],
  )
})

test('the diagrams show steps, awaited events, schedules and the protection of effects', () => {
  // The description of an SVG repeats the text format.
  const svg = renderSvg(map).replace(/<desc.*<\/desc>/s, '')
  const common = [
    'charge (PIVOT)',
    'checks: in parallel',
    'hotel.release',
    'cleared (awaited',
    'Europe/Berlin',
    'bank.report: fenced',
    'bank.payOut: keyed',
    'bank.notify: UNPROTECTED',
  ]

  for (const diagram of [svg, renderMermaid(map)])
    for (const text of common) assert.ok(diagram.includes(text), text)
  assert.ok(!svg.includes('scored (awaited'))
  assert.ok(renderMermaid(map).includes('30 2 #42; #42; #42;'))
})

test('the examples in docs/test/map.md match the actual output', () => {
  const page = readFileSync('docs/test/map.md', 'utf8')
  const example = /```text\n(schedules\n.*?)```/s.exec(page)?.[1] ?? 'missing'

  for (const part of example.split('…\n'))
    assert.ok(renderText(map).join('\n').includes(part), part)
  assert.equal(
    readFileSync('docs/build/workflow.svg', 'utf8'),
    renderWorkflowSvg(booking),
    'Run `npm run holdfast -- map test/support/travel --workflow booking --svg docs/build/workflow.svg`.',
  )
})

const input = (): { id: string } => ({ id: 'a' })
const nothing = (): undefined => undefined

/** Builds the map of a version of the workflow that has the given local steps after a reservation. */
function version(names: readonly string[], options: object = {}): SystemMap {
  const declared: Workflow = workflow(trips, database, {
    ...defaults,
    ...options,
    steps: (steps) => {
      steps.call('reserve', rooms.reserve, { input, compensate: rooms.release })
      for (const name of names)
        if (name === 'charge') steps.pivot(name, pay.charge, { input })
        else steps.local(name, nothing)
    },
  })
  return buildMap(createTravel({ workflows: [declared] }))
}

function conflicts(after: SystemMap): string {
  return findWorkflowConflicts(version(['a', 'b']), after)
    .map(({ message, affected }) => `${message}: ${affected}`)
    .join('\n')
}

test('the diff reports a changed step order, schedule and leader', () => {
  const changed = buildMap(createTravel({ cron: '0 3 * * *', notifies: false }))
  const differences = [
    ...diffMaps(version(['a', 'b']), version(['b', 'a'])),
    ...diffMaps(map, changed),
  ]

  assert.deepEqual(
    differences
      .filter(({ kind }) => ['workflow', 'step', 'leader'].includes(kind))
      .map(({ name, before, after }) => [name, before, after]),
    [
      ['trips:booking', ['steps: reserve, a, b'], ['steps: reserve, b, a']],
      ['ledger.leader:statements', ['bank.notify: UNPROTECTED'], []],
    ],
  )
  assert.deepEqual(differences.find(({ name }) => name === 'hotel@expire')?.after, [
    'runs `0 3 * * * Europe/Berlin`',
  ])
  assert.deepEqual(diffMaps(map, buildMap(createTravel())), [])
})

test('running workflows can continue on added or reordered steps, and on a compatible state', () => {
  const required = defaults.state.extend({ n: z.int() })

  assert.equal(conflicts(version(['b', 'new', 'a', 'charge'])), '')
  assert.equal(
    conflicts(version(['a', 'b'], { state: defaults.state.extend({ n: z.int().default(0) }) })),
    '',
  )
  assert.equal(
    conflicts(version(['a', 'b'], { state: required, version: 2, upcast: { 1: nothing } })),
    '',
  )
})

test('the diff flags each change that running workflows cannot continue on', () => {
  const state = defaults.state.extend({ n: z.int() })

  assert.equal(
    conflicts(version(['a'])),
    "step 'b' was removed or renamed: unfinished workflows that have started 'b'",
  )
  assert.match(conflicts(version(['a', 'charge', 'b'])), /^step 'b' was changed .*after-pivot/)
  assert.equal(
    conflicts(buildMap(createTravel({ workflows: [] }))),
    'this release does not declare it: unfinished workflows',
  )
  assert.match(
    conflicts(version(['a', 'b'], { version: 3, upcast: { 2: nothing } })),
    /no upcaster for state version 1/,
  )
  assert.match(conflicts(version(['a', 'b'], { state })), /^`n` of the state is now required/)
})

const holdfast = (...args: readonly string[]) => runCli([...args, 'test/support/travel'])

test('`map --workflow` prints one workflow, and rejects an unknown name or an option that it would ignore', async () => {
  const unknown = await holdfast('map', '--workflow', 'checkout')
  const ignored = await holdfast('map', '--workflow', 'booking', '--max-depth', '1')

  assert.equal(
    (await holdfast('map', '--workflow', 'booking')).out,
    `${renderWorkflowText(booking).join('\n')}\n`,
  )
  assert.deepEqual([unknown.code, ignored.code], [2, 2])
  assert.match(unknown.errors, /no workflow 'checkout'.*trips:booking/s)
  assert.match(ignored.errors, /--max-depth cannot be used with --workflow/)
})

test('`explain` names the background work that uses an edge', async () => {
  assert.match(
    (await holdfast('explain', 'trips>hotel')).out,
    /release\n {2}compensation of trips:booking\/reserve \(edge: 3 attempts in 2 s; workflow: retries for 7 d\)/,
  )
  assert.match(
    (await holdfast('explain', 'ledger>bank')).out,
    /notify\n {2}called by leader statements \(UNPROTECTED\).*may be called by schedule rates/s,
  )
})
