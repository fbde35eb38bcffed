import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { warmUp, warmUpByCount } from './warm-up.ts'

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

/** Returns the operations and the report of a warm-up at a fixed rate. */
async function warmUpAt(t: TestContext, perSecond: number): Promise<[number, string]> {
  let [nowMs, operations, report] = [0, 0, '']
  t.mock.method(performance, 'now', () => nowMs)
  t.mock.method(console, 'error', (line: string) => (report += line))
  await warmUpByCount(async () => {
    nowMs += 1_000
    operations += perSecond
    return { count: perSecond }
  })
  return [operations, report]
}

test('a warm-up by count runs 20,000 operations', async (t) => {
  const [operations, report] = await warmUpAt(t, 500)

  assert.equal(operations, 20_000)
  assert.doesNotMatch(report, /time limit/)
})

test('a warm-up by count stops at its time limit, and reports that', async (t) => {
  const [operations, report] = await warmUpAt(t, 10)

  assert.equal(operations, 1_200)
  assert.match(report, /time limit after 1200 of 20000 operations/)
})
