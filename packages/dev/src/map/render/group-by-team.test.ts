/**
 * Tests for grouping a large diagram by team.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../../../holdfast/src/base/errors/index.ts'
import { type Plan, buildSystem } from '../../../../../test/support/map-systems.ts'
import { groupByTeam } from './group-by-team.ts'
import { aggregateTelemetry } from '../observed/aggregate.ts'
import { buildDiagram } from './diagram.ts'
import { renderSvg } from './svg.ts'
import { buildMap } from '../system-map.ts'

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
  const { nodes, edges } = groupByTeam(buildDiagram(map), map, undefined)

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

test('P1: every edge between two nodes is counted in exactly one merged edge', () => {
  const { edges } = groupByTeam(buildDiagram(map), map, undefined)
  const events = edges.find(({ kind, source }) => kind === 'event' && source === 'team shop')

  assert.equal(events?.lines[0]?.text, '2 events')
})

test('P2: violated limits and undeclared edges stay visible after grouping', () => {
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
  const { edges } = groupByTeam(buildDiagram(observedMap), observedMap, undefined)
  const merged = edges.find(({ kind, target }) => kind === 'call' && target === 'team goods')

  assert.equal(merged?.lines[0]?.text, '2 calls')
  assert.equal(merged.status, 'violated')
  assert.equal(edges.find((each) => each.source === 'team no team')?.status, 'undeclared')
})

test('P3: an undeclared edge is never merged with declared edges', () => {
  const called = { type: 'call.completed', outcome: 'ok', attempts: 1, durationMs: 1 }
  const observation = aggregateTelemetry([
    { ...called, edge: 'stock>mail.get' },
    { ...called, edge: 'web>cart.pay' },
  ])
  const observedMap = buildMap(buildSystem(plan), { observation })
  const undeclaredLabels = (expandedTeam?: string): readonly string[] =>
    groupByTeam(buildDiagram(observedMap), observedMap, expandedTeam)
      .edges.filter(({ status }) => status === 'undeclared')
      .map((edge) => `${edge.target}: ${edge.lines.map(({ text }) => text).join(', ')}`)

  assert.deepEqual(undeclaredLabels(), ['team no team: get, undeclared'])
  assert.deepEqual(undeclaredLabels('shop'), ['cart: pay, undeclared'])
})

test('an expanded team shows its services and the teams that it interacts with', () => {
  const { nodes, edges } = groupByTeam(buildDiagram(map), map, 'shop')

  assert.deepEqual(
    nodes.map(({ name }) => name),
    ['web', 'cart', 'team find', 'team goods'],
  )
  assert.ok(edges.some(({ source, target }) => source === 'web' && target === 'cart'))
  assert.ok(!edges.some(({ source }) => source === 'team find'))
  assert.match(renderSvg(map, { team: 'shop' }), /planned: team shop/)
})

test('an unknown team is rejected with the list of valid teams', () => {
  assert.throws(
    () => renderSvg(map, { team: 'sales' }),
    (error) => isHoldfastError(error, 'HF_USAGE') && error.fix.includes('shop, find, goods'),
  )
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
