/**
 * Tests for the load lints, with expected values computed by hand.
 *
 * Two entry points at 100 requests per second send 200 per second to the service that both call, or
 * 220 with retries. At up to 1 s each, that is 200 calls in flight.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chain, type Plan, buildSystem } from '../../../../../test/support/map-systems.ts'
import type { FindingCode } from './finding.ts'
import { buildMap, type MapOptions, type SystemMap } from '../system-map.ts'
import { renderText } from '../render/text.ts'

const diamond: Plan = {
  web: { calls: { stock: { maxAttempts: 3 } }, route: 'GET /web' },
  app: { calls: { stock: { maxAttempts: 3 } }, route: 'GET /app' },
  stock: {},
}

function messages(map: SystemMap, code: FindingCode): readonly string[] {
  return map.findings.filter((each) => each.code === code).map((each) => each.message)
}

function buildDiamondMap(options: MapOptions): SystemMap {
  return buildMap(buildSystem(diamond), options)
}

/** Builds a plan in which `count` services call the same service. */
function fanIn(count: number): Plan {
  const names = Array.from({ length: count }, (_, index) => `c${index}`)
  return { ...Object.fromEntries(names.map((each) => [each, { calls: { stock: {} } }])), stock: {} }
}

/** Builds a plan in which one service calls `count` others. */
function fanOut(count: number): Plan {
  const names = Array.from({ length: count }, (_, index) => `s${index}`)
  return {
    web: { calls: Object.fromEntries(names.map((each) => [each, {}])) },
    ...Object.fromEntries(names.map((each) => [each, {}])),
  }
}

test('the load on a service is the sum of its entry points plus retries', () => {
  const map = buildDiamondMap({ ratePerSecond: 100, capacityPerSecond: { stock: 330 } })
  const stock = map.demands.find(({ service }) => service === 'stock')

  assert.equal(stock?.ratePerSecond, 200)
  assert.ok(Math.abs(stock.worstPerSecond - 220) < 1e-9)
  assert.ok(Math.abs((stock.headroom ?? 0) - 1.5) < 1e-9)
  assert.match(
    renderText(map).join('\n'),
    /stock +200 requests\/s, 220 with retries; capacity 330, headroom 1\.5/,
  )
  assert.deepEqual(messages(map, 'retry-storm-risk'), [])
})

test('a service is at risk of a retry storm if retries can exceed its capacity', () => {
  const map = buildDiamondMap({ ratePerSecond: 100, capacityPerSecond: { stock: 210 } })

  assert.deepEqual(messages(map, 'retry-storm-risk'), [
    'stock can receive 220 requests per second including retries, but its capacity is 210, so only admission control protects it during a failure',
  ])
})

test('a bulkhead of 64 is too small for 100 calls in flight with one instance, but not with two', () => {
  const one = buildDiamondMap({ ratePerSecond: 100 })
  const two = buildDiamondMap({ ratePerSecond: 100, instances: { web: 2, app: 2 } })

  assert.equal(messages(one, 'bulkhead-too-small').length, 2)
  assert.match(
    messages(one, 'bulkhead-too-small')[0] ?? '',
    /up to 100 calls can be in flight, but the edge allows 64 across all instances of web/,
  )
  assert.deepEqual(messages(two, 'bulkhead-too-small'), [])
})

test('seven callers oversubscribe one instance, and six do not', () => {
  assert.deepEqual(messages(buildMap(buildSystem(fanIn(7))), 'callee-must-shed'), [
    '7 callers can send 448 concurrent requests to stock, which admits 256 and rejects the rest',
  ])
  assert.deepEqual(messages(buildMap(buildSystem(fanIn(6))), 'callee-must-shed'), [])
})

test('a fan-out of eleven calls is reported, and a fan-out of three is not', () => {
  assert.match(
    messages(buildMap(buildSystem(fanOut(11))), 'wide-fan-out')[0] ?? '',
    /one request makes 11 calls, so 10\.5% of requests/,
  )
  assert.deepEqual(messages(buildMap(buildSystem(fanOut(3))), 'wide-fan-out'), [])
})

test('cycles-have-unbounded-load: the load downstream of a cycle is reported as unbounded', () => {
  const loop: Plan = { ...chain(['a', 'b']), b: { calls: { a: {} }, route: 'GET /b' } }
  const { demands } = buildMap(buildSystem(loop), { ratePerSecond: 1, capacityPerSecond: { a: 5 } })

  assert.deepEqual(
    demands.map(({ ratePerSecond, headroom }) => [ratePerSecond, headroom]),
    [
      [Infinity, 0],
      [Infinity, undefined],
    ],
  )
})

test('a capacity for an unknown service, or zero instances, throws an error that names the service', () => {
  assert.throws(
    () => buildDiamondMap({ capacityPerSecond: { shop: 1 } }),
    /'shop' is not a service in this system/,
  )
  assert.throws(
    () => buildDiamondMap({ instances: { stock: 0 } }),
    /'stock' .* 0 is not greater than 0/,
  )
})
