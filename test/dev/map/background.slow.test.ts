/**
 * Tests how the map analyzes, draws and compares workflows, schedules and leaders.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { workflow, schedule, withPrepare } from 'holdfast'
import { contract, edge, query, service, sql, system } from 'holdfast/services'
import { leader } from 'holdfast/leaders'
import { z } from 'zod'
import {
  buildMap,
  diffMaps,
  renderMermaid,
  renderSvg,
  renderText,
  type SystemMap,
} from '../../../packages/dev/src/map/index.ts'
import { openPgliteMemory } from '../../../packages/dev/src/pglite/index.ts'
import { observeSimulation } from '../../../packages/dev/src/sim/index.ts'
import { runCli } from '../../support/command-line.ts'
import { importScenario } from '../../support/leaders/scenario.ts'
import { createBooks } from '../../support/leaders/system.ts'
import { createTravel, database, defaults, travel, trips } from '../../support/travel/system.ts'
import { aggregateTelemetry } from '../../support/aggregate-telemetry.ts'

const map = buildMap(travel)

function pathOf({ paths }: SystemMap, name: string): SystemMap['paths'][number] {
  const path = paths.find((each) => each.name === name)
  assert.ok(path, name)
  return path
}

test('a workflow is one node, with its timeout, events and limits', () => {
  assert.ok(
    renderText(map).includes(
      '  trips:booking  timeout 72 h; waits for cleared, flagged; 100 at a time; 34 attempts per step',
    ),
  )
  assert.deepEqual(map.graph.jobs, [])
})

test("a workflow's commands are not on the path of a request", () => {
  const [quote, book] = [pathOf(map, 'trips.quote'), pathOf(map, 'trips.book')]

  assert.deepEqual(
    map.calls.filter((each) => !each.isBackgroundOnly).map(({ edge: { name } }) => name),
    ['trips>hotel.price', 'trips>bank.isSettled'],
  )
  assert.equal(quote.waits.enforcedMs, 2_000 + 3_000)
  assert.deepEqual(quote.asyncDependencies, [])
  assert.deepEqual([book.waits.enforcedMs, book.availability.needs], [0, ['trips', 'db(trips)']])
  assert.deepEqual(book.asyncDependencies, ['bank', 'hotel'])
})

test('`causes` puts a call of a workflow on the path of a handler that also makes it', () => {
  const causes = { 'trips.quote': { calls: { 'trips>bank.charge': 1 } } }
  const shared = buildMap(travel, { causes })

  assert.ok(pathOf(shared, 'trips.quote').availability.needs.includes('bank'))
  assert.match(renderText(shared).join('\n'), /==charge==>.*may also be called by workflow booking/)
})

test("a handler is charged for its own edge to a leader's operation, and for a schedule's calls", () => {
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
      schedules: [schedule({ name: 'refresh', cron: '@daily', run: handler })],
      leaders: [leader('get', { every: '5s', uses: [slow.get] }, handler)],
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
    ['trips>hotel.price', 'trips>bank.isSettled'],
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

test('the diagrams show workflows, awaited events, schedules and the protection of effects', () => {
  // The description of an SVG repeats the text format.
  const svg = renderSvg(map).replace(/<desc.*<\/desc>/s, '')
  const common = [
    'workflow booking',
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

test('the examples in docs/services/map.md match the actual output', () => {
  const page = readFileSync('docs/services/map.md', 'utf8')
  const example = /```text\n(schedules\n.*?)```/s.exec(page)?.[1] ?? 'missing'

  for (const part of example.split('…\n'))
    assert.ok(renderText(map).join('\n').includes(part), part)
})

test('the diff reports an added and a removed workflow, and a changed schedule and leader', () => {
  const refund = workflow(trips, database, { ...defaults, name: 'refund', async run() {} })
  const changed = buildMap(
    createTravel({ workflows: [refund], cron: '0 3 * * *', notifies: false }),
  )
  const differences = diffMaps(map, changed)

  assert.deepEqual(
    differences
      .filter(({ kind }) => kind === 'workflow' || kind === 'job')
      .map(({ change, name }) => `${change} ${name}`),
    ['removed trips:booking', 'added trips:refund'],
  )
  assert.partialDeepStrictEqual(differences, [
    { name: 'ledger.leader:statements', before: ['bank.notify: UNPROTECTED'] },
  ])
  assert.deepEqual(differences.find(({ name }) => name === 'hotel@expire')?.after, [
    'runs `0 3 * * * Europe/Berlin`',
  ])
  assert.deepEqual(diffMaps(map, buildMap(createTravel())), [])
})

const holdfast = (...args: readonly string[]) => runCli([...args, 'test/support/travel'])

test('`explain` names the background work that uses an edge', async () => {
  assert.match(
    (await holdfast('explain', 'trips>hotel')).out,
    /release\n {2}may be called by workflow booking/,
  )
  assert.match(
    (await holdfast('explain', 'ledger>bank')).out,
    /notify\n {2}called by leader statements \(UNPROTECTED\).*may be called by schedule rates/s,
  )
})
