import assert from 'node:assert/strict'
import { test } from 'node:test'
import { warmUp } from './warm-up.ts'

/** Returns bursts of one second, with the rate that `rateOf` gives for the burst's number. */
function bursts(rateOf: (burst: number) => number): Parameters<typeof warmUp>[0] {
  let burst = 0
  return async () => ({ count: rateOf((burst += 1)), seconds: 1 })
}

test('a warm-up continues until the rate has stopped rising', async () => {
  const rates = await warmUp(bursts((burst) => 1_000 * Math.min(burst, 10)))

  assert.deepEqual(rates.slice(-4), [10_000, 10_000, 10_000, 10_000])
})

test('a slow subject is not taken for warm after a few operations', async () => {
  assert.equal((await warmUp(bursts(() => 10))).length, 20)
})

test('a rate that never stops rising fails the benchmark', async () => {
  await assert.rejects(warmUp(bursts((burst) => 2 ** burst)), /still rising/)
})
