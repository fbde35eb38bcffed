import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { jitter } from './jitter.ts'

test('jitter-stays-within-ratio: a jittered duration stays within its range and covers all of it', async () => {
  const unit = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true })
  await fc.assert(
    fc.property(fc.nat({ max: 60_000 }), unit, unit, (ms, ratio, roll) => {
      const jitteredMs = jitter({ ms, ratio }, () => roll)

      assert.ok(jitteredMs >= ms * (1 - ratio) - 1e-6 && jitteredMs <= ms * (1 + ratio) + 1e-6)
    }),
  )
  assert.equal(
    jitter({ ms: 100, ratio: 0.2 }, () => 0),
    80,
  )
  assert.ok(jitter({ ms: 100, ratio: 0.2 }, () => 0.999) > 119)
})
