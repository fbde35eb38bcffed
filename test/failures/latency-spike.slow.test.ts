/**
 * N3: average latency is fine, but one response in twenty takes 3 s.
 *
 * An occasional slow response should barely affect callers. The stock service responds in 20 ms,
 * except to every twentieth request.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { percentile } from '../support/queue-simulator.ts'
import { type CallMode, buildLayers } from './support/layers.ts'
import { type StockStub, createStockStub } from './support/stock-stub.ts'

const CLIENTS = 400

/** The latency percentiles and success rate that clients saw. */
interface PageStats {
  readonly p50Ms: number
  readonly p99Ms: number
  readonly successRate: number
}

const spiky = (): StockStub =>
  createStockStub(async (n, sleep) => {
    await sleep(n % 20 === 0 ? 3_000 : 20)
    return 200
  })

async function measurePage(mode: CallMode): Promise<PageStats> {
  const durationsMs: number[] = []
  let successes = 0
  const { violations } = await simulate(buildLayers(1, mode), {
    seeds: 1,
    faults: [],
    stubs: { stock: spiky().stub },
    workload: async (world) =>
      world.concurrently(CLIENTS, async (n) => {
        const startMs = performance.now()
        const body = { sku: `s${n}` }
        const { status } = await world.request('page', {
          method: 'POST',
          path: '/page/count',
          body,
        })
        if (status === 200) successes += 1
        durationsMs.push(performance.now() - startMs)
      }),
  })
  assert.deepEqual(violations, [])
  const [p50Ms, p99Ms] = [percentile(durationsMs, 0.5), percentile(durationsMs, 0.99)]
  return { p50Ms, p99Ms, successRate: successes / CLIENTS }
}

test('with a 10 s deadline and no retries, one request in twenty takes 3 s', async () => {
  const { p50Ms, p99Ms } = await measurePage({
    deadline: '10s',
    ops: { count: { retry: { maxAttempts: 1 } } },
  })

  assert.ok(p50Ms < 100, `p50 ${p50Ms} ms`)
  assert.ok(p99Ms > 3_000, `p99 ${p99Ms} ms`)
})

test('with a 500 ms deadline and retries, nearly all requests succeed within 500 ms', async () => {
  const stats = await measurePage({
    deadline: '500ms',
    firstAttemptTimeout: '300ms',
    ops: { count: { retry: { maxAttempts: 3 } } },
  })

  assert.ok(stats.p50Ms < 100, `p50 ${stats.p50Ms} ms`)
  assert.ok(stats.p99Ms < 500, `p99 ${stats.p99Ms} ms`)
  assert.ok(stats.successRate > 0.98, `success rate ${stats.successRate}`)
})
