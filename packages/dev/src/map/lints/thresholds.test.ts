import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chain, buildSystem } from '../../../../../test/support/map-systems.ts'
import { checkThresholds, type Limits } from './thresholds.ts'
import { buildMap } from '../system-map.ts'

const map = buildMap(buildSystem(chain(['web', 'a', 'b', 'c'], { maxAttempts: 3, deadline: '1s' })))

function gates(limits: Limits): readonly string[] {
  return checkThresholds(map, limits).map(({ threshold, entryPoint }) => `${threshold} ${entryPoint}`)
}

test('a value equal to its threshold is not a violation', () => {
  const limits = {
    amplificationMax: 27,
    latencyMsMax: 1_000,
    depthMax: 3,
    availabilityMin: 0.999 ** 8,
  }

  assert.deepEqual(gates(limits), [])
  assert.deepEqual(gates({}), [])
})

test('a violation reports the path, its value and the threshold', () => {
  assert.deepEqual(gates({ amplificationMax: 26 }), ['amplification web.ask'])
  assert.deepEqual(gates({ latencyMsMax: 999 }), ['latency web.ask'])
  assert.deepEqual(gates({ depthMax: 2 }), ['depth web.ask'])
  assert.deepEqual(gates({ availabilityMin: 0.9921 }), ['availability web.ask'])

  const [loud] = checkThresholds(map, { amplificationMax: 26 })
  assert.equal(
    loud?.message,
    'one request can become 27 requests (limit 26): web.ask > a.ask > b.ask > c.ask',
  )
})

test('an unbounded value violates every threshold', () => {
  const loop = buildMap(buildSystem({ a: { calls: { b: {} }, route: 'GET /a' }, b: { calls: { a: {} } } }))
  const breaches = checkThresholds(loop, { amplificationMax: 1e12, depthMax: 1_000 })

  assert.deepEqual(
    breaches.map(({ threshold }) => threshold),
    ['amplification', 'depth'],
  )
  assert.match(breaches[0]?.message ?? '', /can become unbounded/)
})
