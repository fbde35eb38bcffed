/**
 * Tests what the map says about followers and projections.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { event, subscribe } from 'holdfast'
import { contract, edge, type Freshness, query, service, sql, system } from 'holdfast/services'
import { follow, projection, stream, streamHistory } from 'holdfast/event-sourcing'
import { z } from 'zod'
import {
  buildMap,
  renderMermaid,
  renderSvg,
  renderText,
  type SystemMap,
  toJson,
} from '../../../packages/dev/src/map/index.ts'

interface Options {
  readonly mine?: Freshness
  readonly report?: Freshness
  readonly isChained?: boolean
  readonly mode?: 'async' | 'inline'
}

const Id = z.object({ id: z.string() })
const databaseOf = (name: string) => sql({ migrations: new URL(`file:///${name}/`) })

/** `loans.mine` reads a projection, and `reports` follows the stream as the guide describes. */
function buildLibrary({
  mine = 'primary',
  report = '30s',
  mode = 'async',
  isChained,
}: Options): SystemMap {
  const loans = contract('loans', {
    mine: query({ input: Id, output: z.int(), freshness: mine }),
    history: streamHistory(),
    borrowed: event({ payload: Id, orderingKey: ({ id }) => id }),
  })
  const loan = stream('loan', { events: [loans.borrowed], initial: () => 0, evolve: () => 1 })
  const list = projection('list', { streams: [loan], tables: ['loan_v1'], mode, apply: () => {} })
  const loansService = service(loans, databaseOf('loans'), {
    streams: [loan],
    projections: [list],
    subscriptions: isChained === true ? [subscribe(loans.borrowed, () => {})] : [],
    handlers: {
      mine: ({ projections }) => projections.version('list'),
      history: ({ streams, input }) => streams.feed(loan, input),
    },
  })
  const reports = contract('reports', {
    all: query({ input: Id, output: z.int(), freshness: report }),
    printed: event({ payload: Id }),
  })
  const toLoans = edge(loans, { only: ['history'], preset: 'background' })
  const reportsService = service(reports, databaseOf('reports'), {
    uses: [toLoans],
    followers: [follow('report', { history: toLoans.history, events: [loans.borrowed] }, () => {})],
    handlers: { all: () => 0 },
  })
  return buildMap(system('library', { services: [loansService, reportsService] }))
}

function findWeakened(options: Options): readonly string[] {
  return buildLibrary(options)
    .findings.filter(({ code }) => code === 'read-model-weakens-freshness')
    .map(({ severity, location }) => `${severity} ${location}`)
}

test('a follower is the caller of the history, which is then not an entry point', () => {
  const text = renderText(buildLibrary({})).join('\n')

  assert.match(text, /called by follower report/)
  assert.match(text, /reports\.follower:report +loans\.history: borrowed/)
  assert.match(text, /2 entry points/)
  assert.doesNotMatch(text, /POST \/loans\/history/)
})

test("a follower's edge with the background preset has no findings", () => {
  assert.deepEqual(buildLibrary({}).findings, [])
})

test('a follower emits no events', () => {
  const { handlers } = buildLibrary({}).graph

  assert.deepEqual(handlers.find(({ name }) => name === 'reports<loans.borrowed')?.emits, [])
})

test("a query's staleness includes the follower's lag, and the history has no lag", () => {
  const map = buildLibrary({})

  assert.match(
    renderText(map).join('\n'),
    /reports\.all .*up to 30 s stale.*plus an unbounded lag if it reads follower reports\.report/,
  )
  assert.deepEqual(map.staleness.get('loans.history')?.projections, [])
})

test('the diagrams and the JSON have the follower', () => {
  const map = buildLibrary({ mine: 'read-your-writes' })
  const schema = JSON.parse(readFileSync('docs/services/reference/map.schema.json', 'utf8'))
  const isValid = new Ajv2020({ allowUnionTypes: true }).compile(schema)
  const json = JSON.parse(JSON.stringify(toJson(map)))

  assert.equal(json.followers[0].history, 'loans.history')
  assert.ok(isValid(json), JSON.stringify(isValid.errors))
  assert.match(renderMermaid(map), /follower report<br\/>loans\.history/)
  assert.match(renderSvg(map), />follower report</)
})

test('a level that promises the latest write is reported over a read model that lags', () => {
  assert.deepEqual(findWeakened({ mine: 'read-your-writes' }), ['warning loans.mine'])
  assert.deepEqual(findWeakened({ mine: 'linearizable' }), ['warning loans.mine'])
  assert.deepEqual(findWeakened({ report: 'linearizable' }), ['note reports.all'])
  assert.deepEqual(findWeakened({ report: 'read-your-writes' }), [])
  assert.deepEqual(findWeakened({ report: 'read-your-writes', isChained: true }), [
    'note reports.all',
  ])
  assert.deepEqual(findWeakened({ mine: 'read-your-writes', mode: 'inline' }), [])
  assert.deepEqual(findWeakened({ mine: 'eventual' }), [])
})
