import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chain, buildSystem } from '../../../../../test/support/map-systems.ts'
import { checkThresholds, type Thresholds } from './thresholds.ts'
import { buildMap } from '../system-map.ts'

const map = buildMap(buildSystem(chain(['web', 'a', 'b', 'c'], { maxAttempts: 3, deadline: '1s' })))

function violated(thresholds: Thresholds): readonly string[] {
  return checkThresholds(map, thresholds).map(
    ({ threshold, entryPoint }) => `${threshold} ${entryPoint}`,
  )
}

test('a value equal to its threshold is not a violation', () => {
  const thresholds = {
    amplificationMax: 27,
    latencyMsMax: 1_000,
    depthMax: 3,
    availabilityMin: 0.999 ** 8,
  }

  assert.deepEqual(violated(thresholds), [])
  assert.deepEqual(violated({}), [])
})

test('a violation reports the path, its value and the threshold', () => {
  assert.deepEqual(violated({ amplificationMax: 26 }), ['amplification web.get'])
  assert.deepEqual(violated({ latencyMsMax: 999 }), ['latency web.get'])
  assert.deepEqual(violated({ depthMax: 2 }), ['depth web.get'])
  assert.deepEqual(violated({ availabilityMin: 0.9921 }), ['availability web.get'])

  const [violation] = checkThresholds(map, { amplificationMax: 26 })
  assert.equal(
    violation?.message,
    'one request can become 27 requests (limit 26): web.get > a.get > b.get > c.get',
  )
})

test('an unbounded value violates every threshold', () => {
  const loop = buildMap(
    buildSystem({ a: { calls: { b: {} }, route: 'GET /a' }, b: { calls: { a: {} } } }),
  )
  const violations = checkThresholds(loop, { amplificationMax: 1e12, depthMax: 1_000 })

  assert.deepEqual(
    violations.map(({ threshold }) => threshold),
    ['amplification', 'depth'],
  )
  assert.match(violations[0]?.message ?? '', /can become unbounded/)
})
