/**
 * Tests for grouping a large diagram by team.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Plan, buildSystem } from '../../../../../test/support/map-systems.ts'
import { groupByTeam } from './group-by-team.ts'
import { buildDiagram } from './diagram.ts'
import { renderSvg } from './svg.ts'
import { buildMap } from '../system-map.ts'
import { aggregateTelemetry } from '../../../../../test/support/aggregate-telemetry.ts'

const plan: Plan = {
  web: {
    calls: { cart: {}, search: { deadline: '3s' }, stock: {} },
    team: 'shop',
    route: 'GET /web',
  },
  cart: { calls: { stock: {} }, team: 'shop' },
  search: { team: 'find', calls: { stock: {} } },
  stock: { team: 'goods', subscribesTo: ['cart', 'web'] },
  mail: { subscribesTo: ['stock'] },
}
const map = buildMap(buildSystem(plan))

test('each team becomes one node, and all calls between two teams become one edge', () => {
  const { nodes, edges } = groupByTeam(buildDiagram(map), map)

  assert.deepEqual(
    nodes.map(({ name, lines }) => `${name}: ${lines.map(({ text }) => text).join(', ')}`),
    [
      'team shop: 2 services, web, cart',
      'team find: 1 service, search',
      'team goods: 1 service, stock',
      'team no team: 1 service, mail',
    ],
  )
  assert.deepEqual(
    edges.map(({ kind, source, target }) => `${kind} ${source} > ${target}`),
    [
      'call team shop > team find',
      'call team shop > team goods',
      'call team find > team goods',
      'event team shop > team goods',
      'event team goods > team no team',
    ],
  )
})

test('grouping-is-a-partition: every edge between two nodes is counted in exactly one merged edge', () => {
  const { edges } = groupByTeam(buildDiagram(map), map)
  const events = edges.find(({ kind, source }) => kind === 'event' && source === 'team shop')

  assert.equal(events?.lines[0]?.text, '2 events')
})

test('merged-edge-shows-worst-status: violated limits and undeclared edges stay visible after grouping', () => {
  const observation = aggregateTelemetry([
    {
      type: 'call.completed',
      edge: 'web>stock.get',
      outcome: 'ok',
      attempts: 1,
      durationMs: 9_000,
    },
    { type: 'call.completed', edge: 'cart>stock.get', outcome: 'ok', attempts: 1, durationMs: 9 },
    { type: 'call.completed', edge: 'mail>web.get', outcome: 'ok', attempts: 1, durationMs: 1 },
  ])
  const observedMap = buildMap(buildSystem(plan), { observation })
  const { edges } = groupByTeam(buildDiagram(observedMap), observedMap)
  const merged = edges.find(({ kind, target }) => kind === 'call' && target === 'team goods')

  assert.equal(merged?.lines[0]?.text, '2 calls')
  assert.equal(merged.status, 'violated')
  assert.equal(edges.find((each) => each.source === 'team no team')?.status, 'undeclared')
})

test('undeclared-edges-are-never-merged: an undeclared edge is never merged with declared edges', () => {
  const called = { type: 'call.completed', outcome: 'ok', attempts: 1, durationMs: 1 }
  const observation = aggregateTelemetry([{ ...called, edge: 'stock>mail.get' }])
  const observedMap = buildMap(buildSystem(plan), { observation })
  const undeclaredLabels = groupByTeam(buildDiagram(observedMap), observedMap)
    .edges.filter(({ status }) => status === 'undeclared')
    .map((edge) => `${edge.target}: ${edge.lines.map(({ text }) => text).join(', ')}`)

  assert.deepEqual(undeclaredLabels, ['team no team: get, undeclared'])
})

test('a system that is too large to draw is grouped automatically', () => {
  const names = Array.from({ length: 130 }, (_, index) => `s${index}`)
  const large = Object.fromEntries(
    names.map((each, index) => [each, { team: `t${index % 7}`, calls: callsNext(names, index) }]),
  )
  const svg = renderSvg(buildMap(buildSystem(large)))

  assert.match(svg, /grouped by team, 129 calls/)
  assert.equal(svg.match(/class="team"/g)?.length, 7)
})

function callsNext(names: readonly string[], index: number): Record<string, object> {
  const next = names[index + 1]
  return next === undefined ? {} : { [next]: {} }
}
