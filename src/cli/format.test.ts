import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { computeInFlight, computeHeadroom } from '../../packages/dev/src/map/analysis/capacity.ts'
import { slowRequestRatio } from '../../packages/dev/src/map/analysis/tail-latency.ts'
import { formatCount, formatDuration, formatList, formatPercent } from './format.ts'

test('a duration is formatted with its unit', () => {
  assert.deepEqual([0, 800, 2_000, 6_150, 90_000, Infinity].map(formatDuration), [
    '0 ms',
    '800 ms',
    '2 s',
    '6.15 s',
    '1.5 min',
    'unbounded',
  ])
})

test('a count is rounded, and an infinite count is shown as unbounded', () => {
  assert.deepEqual([1, 2.662, 27, 243.4, 1e9, Infinity].map(formatCount), [
    '1',
    '2.66',
    '27',
    '243',
    '1.0e+9',
    'unbounded',
  ])
})

test('percentages-round-down: a percentage is rounded down and keeps its nines', async () => {
  assert.deepEqual([1, 0.999, 0.998001, 0.99999, 0.5].map(formatPercent), [
    '100 %',
    '99.90 %',
    '99.80 %',
    '99.999 %',
    '50.00 %',
  ])
  await fc.assert(
    fc.property(fc.double({ min: 0, max: 1, noNaN: true }), (ratio) => {
      assert.ok(Number.parseFloat(formatPercent(ratio)) <= ratio * 100 + 1e-6)
    }),
  )
})

test('a long list ends with the number of omitted names', () => {
  assert.equal(formatList(['a', 'b', 'c'], ', ', 2), 'a, b, 1 more')
  assert.equal(formatList(['a', 'b'], ' x '), 'a x b')
})

test('with a fan-out of 100 calls, 63% of requests see the 99th percentile latency', () => {
  assert.equal(slowRequestRatio(1).toFixed(4), '0.0100')
  assert.equal(slowRequestRatio(100).toFixed(3), '0.634')
})

test("by Little's law, 200 calls per second that take 300 ms each keep 60 in flight", () => {
  assert.equal(computeInFlight({ ratePerSecond: 200, holdMs: 300 }), 60)
  assert.equal(computeHeadroom({ capacityPerSecond: 900, worstPerSecond: 900 }), 1)
})
