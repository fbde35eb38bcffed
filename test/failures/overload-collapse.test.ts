/**
 * O6: every instance is saturated, so load balancing cannot help.
 *
 * A service should keep its goodput at up to ten times its capacity. The tests run admission
 * control in front of a modeled worker at 1.2 to 10 times its capacity. Callers time out after 250
 * ms, and a rejection costs 5% of a request.
 *
 * `npm run bench -- overload` measures the same on real processes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { maxGoodput, measureSteadyState } from '../dev/papers/overload.ts'

test('without admission control, goodput collapses at twice the capacity', () => {
  const { goodPerSecond } = measureSteadyState(2, {
    hasAdmissionControl: false,
    rejectBelow: 'never',
  })

  assert.ok(goodPerSecond < 10, `${goodPerSecond} per second`)
})

for (const times of [1.2, 2, 4, 10])
  test(`with admission control, goodput at ${times} times the capacity is at least 85% of the maximum`, () => {
    const { goodPerSecond } = measureSteadyState(times)

    assert.ok(goodPerSecond > 0.85 * maxGoodput(times), `${goodPerSecond} per second`)
  })

test('at twice the capacity, the least critical requests are shed first', () => {
  const { served } = measureSteadyState(2)

  assert.ok(served['critical-plus'] > 0.99)
  assert.ok(served.critical > 0.7)
  assert.ok(served.sheddable < 0.02)
})
