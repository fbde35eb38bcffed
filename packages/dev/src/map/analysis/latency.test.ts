import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { chain, buildSystem } from '../../../../../test/support/map-systems.ts'
import { callLatency } from './latency.ts'
import type { EdgePolicySummary } from '../edge-policy.ts'
import { buildMap, type MapOptions, type SystemMap } from '../system-map.ts'

function policy(deadlineMs: number, attemptsMax: number): EdgePolicySummary {
  return {
    deadlineMs,
    attemptsMax,
    hasFallback: false,
    budgetRatio: undefined,
    suppressesRetries: false,
  }
}

const policies = fc
  .record({
    deadlineMs: fc.integer({ min: 1, max: 60_000 }),
    attempts: fc.integer({ min: 1, max: 5 }),
  })
  .map(({ deadlineMs, attempts }) => policy(deadlineMs, attempts))
const times = fc.oneof(fc.integer({ min: 0, max: 120_000 }), fc.constant(Infinity))

function uniformLatency(ms: number): { enforcedMs: number; unenforcedMs: number } {
  return { enforcedMs: ms, unenforcedMs: ms }
}

function waits(map: SystemMap, name: string): { enforcedMs: number; unenforcedMs: number } {
  const { enforcedMs, unenforcedMs } =
    map.paths.find((each) => each.name === name)?.waits ?? uniformLatency(-1)
  return { enforcedMs, unenforcedMs }
}

test('three attempts end within a 2 s deadline, but would take 6.3 s with a timeout per attempt', () => {
  const found = callLatency(policy(2_000, 3), uniformLatency(Infinity))

  assert.deepEqual(found, { enforcedMs: 2_000, unenforcedMs: 6_300 })
})

test('a call to a callee that responds within 10 ms takes at most its attempts plus the backoff', () => {
  // 10 + 100 + 10 + 200 + 10, which is well within the deadline.
  assert.equal(callLatency(policy(2_000, 3), uniformLatency(10)).enforcedMs, 330)
})

test('enforced-latency-fits-deadline: the enforced latency exceeds neither the deadline nor the unenforced latency', async () => {
  await fc.assert(
    fc.property(policies, times, (each, calleeMs) => {
      const { enforcedMs, unenforcedMs } = callLatency(each, uniformLatency(calleeMs))

      assert.ok(enforcedMs <= each.deadlineMs)
      assert.ok(enforcedMs <= unenforcedMs + 1e-6)
    }),
  )
})

test('latency-bounds-are-monotonic: a longer deadline, another attempt or a slower callee never makes a call faster', async () => {
  await fc.assert(
    fc.property(policies, times, fc.integer({ min: 0, max: 5_000 }), (each, calleeMs, more) => {
      const before = callLatency(each, uniformLatency(calleeMs))
      const worse = [
        callLatency({ ...each, deadlineMs: each.deadlineMs + more }, uniformLatency(calleeMs)),
        callLatency({ ...each, attemptsMax: each.attemptsMax + 1 }, uniformLatency(calleeMs)),
        callLatency(each, uniformLatency(calleeMs + more)),
      ]

      for (const { enforcedMs, unenforcedMs } of worse) {
        assert.ok(enforcedMs >= before.enforcedMs - 1e-6)
        assert.ok(unenforcedMs >= before.unenforcedMs - 1e-6)
      }
    }),
  )
})

test('call-latencies-add-up: the latencies of ten sequential calls add up', () => {
  const targets = Array.from({ length: 10 }, (_, index) => `s${index}`)
  const calls = Object.fromEntries(
    targets.map((each) => [each, { deadline: '200ms', maxAttempts: 1 } as const]),
  )
  const map = buildMap(
    buildSystem({ web: { calls }, ...Object.fromEntries(targets.map((each) => [each, {}])) }),
  )

  assert.deepEqual(waits(map, 'web.get'), uniformLatency(2_000))
})

test('ten nested calls take the sum of their work, if its duration is known', () => {
  const names = Array.from({ length: 11 }, (_, index) => `s${index}`)
  const options: MapOptions = {
    workMs: Object.fromEntries(names.map((each) => [`${each}.get`, 100])),
  }
  const map = buildMap(buildSystem(chain(names, { deadline: '3s', maxAttempts: 1 })), options)

  assert.deepEqual(waits(map, 's0.get'), uniformLatency(1_000))
})

test('three layers of three attempts with a 1 s deadline end within 1 s instead of 3.3 s', () => {
  const map = buildMap(
    buildSystem(chain(['web', 'a', 'b', 'c'], { deadline: '1s', maxAttempts: 3 })),
  )

  assert.deepEqual(waits(map, 'web.get'), { enforcedMs: 1_000, unenforcedMs: 3_300 })
})

test('an event delivery ends within 10 s, even if its handler makes a call with a longer deadline', () => {
  const plan = {
    orders: {},
    payments: {
      subscribesTo: ['orders'],
      callsFromSubscriptions: true,
      calls: { bank: { deadline: '30s' } },
    },
    bank: {},
  } as const

  assert.equal(waits(buildMap(buildSystem(plan)), 'payments<orders.sent').enforcedMs, 10_000)
})
