import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { Hedge } from './hedge.ts'
import { percentile, seededRandom } from '../../../test/support/queue-simulator.ts'

test('hedges-follow-calls: in any interval, hedges do not exceed the burst plus 5% of calls', async () => {
  const events = fc.array(fc.constantFrom('call', 'call', 'hedge'), { maxLength: 500 })
  await fc.assert(
    fc.property(events, fc.nat(), (all, cut) => {
      const hedge = new Hedge()
      const from = cut % (all.length + 1)
      let [calls, hedges] = [0, 0]
      for (const [index, event] of all.entries()) {
        if (index === from) [calls, hedges] = [0, 0]
        if (event === 'call') {
          hedge.begin(index)
          calls += 1
        } else if (hedge.tryWithdraw()) hedges += 1
        assert.ok(hedges <= 30 + calls / 20 + 1e-6)
      }
    }),
  )
})

test('hedges-follow-calls, refused-hedge-costs-nothing: twenty calls fund one hedge, time adds nothing, and a failed withdrawal is free', () => {
  const hedge = new Hedge({ burst: 1 })
  assert.equal(hedge.tryWithdraw(), true)
  for (let call = 0; call < 19; call += 1) hedge.begin(call * 3_600_000)
  for (let attempt = 0; attempt < 50; attempt += 1) assert.equal(hedge.tryWithdraw(), false)

  hedge.begin(0)

  assert.equal(hedge.tryWithdraw(), true)
})

function delayAfter(samples: number, durationMs: number): number | undefined {
  const hedge = new Hedge()
  for (let sample = 0; sample < samples; sample += 1) hedge.record({ durationMs, nowMs: 0 })
  return hedge.begin(0)
}

test('hedge-delay-needs-samples: there is no hedge with too few samples or with latencies beyond the histogram range', () => {
  assert.equal(delayAfter(99, 10), undefined)
  assert.ok(Math.abs((delayAfter(100, 10) ?? 0) - 10) < 0.45)
  assert.equal(delayAfter(100, 0.1), 1)
  assert.equal(delayAfter(100, 500_000), undefined)
})

test('hedge-delay-needs-samples: the delay reflects the last 30 s and is recomputed once per second', () => {
  const hedge = new Hedge()
  for (let sample = 0; sample < 100; sample += 1) hedge.record({ durationMs: 10, nowMs: 0 })
  const before = hedge.begin(0)
  for (let sample = 0; sample < 100; sample += 1) hedge.record({ durationMs: 80, nowMs: 500 })

  assert.equal(hedge.begin(999), before)
  assert.ok((hedge.begin(1_000) ?? 0) >= 80)
  assert.equal(hedge.begin(40_000), undefined)
})

test('a fixed delay is used unchanged', () => {
  assert.equal(new Hedge({ delayMs: 80 }).begin(0), 80)
})

interface Measurement {
  readonly p99: number
  readonly extra: number
}

/**
 * Simulates calls that take `latency()`. The faster attempt of a hedged call wins, and both are
 * recorded.
 */
function measure(calls: number, hedge: Hedge | undefined, latency: () => number): Measurement {
  let hedges = 0
  const latencies: number[] = []
  for (let call = 0; call < calls; call += 1) {
    const nowMs = call * 5
    const first = latency()
    const afterMs = hedge?.begin(nowMs)
    const isHedged = afterMs !== undefined && first > afterMs && hedge?.tryWithdraw() === true
    const durationMs = isHedged ? Math.min(first, afterMs + latency()) : first
    if (isHedged) hedges += 1
    if (isHedged) hedge?.record({ durationMs: durationMs - afterMs, nowMs })
    hedge?.record({ durationMs, nowMs })
    latencies.push(durationMs)
  }
  return { p99: percentile(latencies.slice(5_000), 0.99), extra: hedges / calls }
}

function lognormal(draw: () => number): number {
  const normal = Math.sqrt(-2 * Math.log(1 - draw())) * Math.cos(2 * Math.PI * draw())
  return 10 * Math.exp(0.3 * normal)
}

test('with 1% stragglers, hedging cuts p99 to a tenth at the cost of 5% more calls', () => {
  const draw = seededRandom(11)
  const latency = (): number => (draw() < 0.01 ? 500 + 1_000 * draw() : lognormal(draw))

  const without = measure(50_000, undefined, latency)
  const withHedge = measure(50_000, new Hedge(), latency)

  assert.ok(without.p99 > 400, `p99 without a hedge is ${without.p99} ms`)
  assert.ok(withHedge.p99 < 30, `p99 with a hedge is ${withHedge.p99} ms`)
  assert.ok(withHedge.extra <= 0.051, `${withHedge.extra * 100} % more calls`)
})

test('when all calls become slower than the hedge delay, hedges still add at most 5%', () => {
  const draw = seededRandom(5)
  let calls = 0
  const latency = (): number => lognormal(draw) * ((calls += 1) > 5_000 ? 5 : 1)

  const { extra } = measure(20_000, new Hedge(), latency)

  assert.ok(extra <= 0.0505, `${extra * 100} % more calls`)
})
