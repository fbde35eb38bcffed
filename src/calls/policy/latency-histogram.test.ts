import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { LatencyHistogram } from './latency-histogram.ts'

const latencies = fc.array(fc.double({ min: 0.0625, max: 130_000, noNaN: true }), {
  minLength: 1,
  maxLength: 200,
})

test('quantile-error-is-bounded: a quantile is never underestimated and is overestimated by at most 4.4%', async () => {
  await fc.assert(
    fc.property(latencies, fc.double({ min: 0, max: 1, noNaN: true }), (durations, fraction) => {
      const latency = new LatencyHistogram()
      for (const durationMs of durations) latency.record({ durationMs, nowMs: 5 })
      const rank = Math.max(1, Math.ceil(fraction * durations.length))
      const exact = durations.toSorted((one, other) => one - other)[rank - 1] ?? Number.NaN

      const found = latency.quantile({ fraction, nowMs: 5 }) ?? Number.NaN

      assert.ok(found >= exact * (1 - 1e-9), `${found} for ${exact}`)
      assert.ok(found <= exact * 2 ** (1 / 16) * (1 + 1e-9), `${found} for ${exact}`)
    }),
  )
})

test('quantile-error-is-bounded: an empty histogram has no quantile, and out-of-range latencies read as the minimum or Infinity', () => {
  const latency = new LatencyHistogram()
  assert.equal(latency.quantile({ fraction: 0.5, nowMs: 0 }), undefined)

  latency.record({ durationMs: 0, nowMs: 0 })
  assert.ok((latency.quantile({ fraction: 1, nowMs: 0 }) ?? 1) <= 0.0625 * 2 ** (1 / 16))
  latency.record({ durationMs: 200_000, nowMs: 0 })
  assert.equal(latency.quantile({ fraction: 1, nowMs: 0 }), Number.POSITIVE_INFINITY)
})

test('latency-samples-expire: a sample expires after 20 to 30 s, even without traffic', async () => {
  await fc.assert(
    fc.property(fc.double({ min: 0, max: 100_000, noNaN: true }), (atMs) => {
      const latency = new LatencyHistogram()
      latency.record({ durationMs: 10, nowMs: atMs })

      assert.equal(latency.samples(atMs + 19_999), 1)
      assert.equal(latency.samples(atMs + 30_001), 0)
    }),
  )
})
