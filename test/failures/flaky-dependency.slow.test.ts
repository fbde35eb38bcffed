/**
 * F2: 30% of responses are errors.
 *
 * Retries should hide many of the errors while adding little load. The stock service rejects three
 * of every ten requests, and clients arrive over one minute.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { type CallMode, buildLayers, whileStockIsDown } from './support/layers.ts'
import { type StockStub, createStockStub } from './support/stock-stub.ts'

const CLIENTS = 100

/** Returns the success rate and the number of upstream requests per client request. */
async function measurePage(
  mode: CallMode,
  upstream: StockStub,
): Promise<{ readonly successRate: number; readonly requests: number }> {
  let successes = 0
  const system = buildLayers(1, mode)
  const { violations } = await simulate(system, {
    allow: whileStockIsDown(system),
    seeds: 1,
    faults: [],
    stubs: { stock: upstream.stub },
    workload: async (world) => {
      for (let n = 0; n < CLIENTS; n += 1) {
        const body = { sku: `s${n}` }
        const { status } = await world.request('page', {
          method: 'POST',
          path: '/page/count',
          body,
        })
        if (status === 200) successes += 1
        await world.sleep('600ms')
      }
    },
  })
  assert.deepEqual(violations, [])
  return { successRate: successes / CLIENTS, requests: upstream.requestCount / CLIENTS }
}

/** Rejects three of every ten requests, evenly spread. */
const flaky = (): StockStub => createStockStub((n) => ((n * 7) % 10 < 3 ? 503 : 200))

const noRetries: CallMode = { deadline: '2s', ops: { count: { retry: { maxAttempts: 1 } } } }
const withRetries: CallMode = { deadline: '2s', ops: { count: { retry: { maxAttempts: 3 } } } }

const down = (): StockStub => createStockStub(() => 503)

test('without retries, three of ten requests fail', async () => {
  const { successRate } = await measurePage(noRetries, flaky())

  assert.ok(successRate <= 0.7, `${successRate}`)
})

test('three naive attempts hide the errors but triple the load on an upstream that is down', async () => {
  assert.equal((await measurePage('naive', flaky())).successRate, 1)
  assert.equal((await measurePage('naive', down())).requests, 3)
})

test('an edge hides half of the errors with at most 25% more load, whether the upstream is flaky or down', async () => {
  const stats = await measurePage(withRetries, flaky())
  const { requests } = await measurePage(withRetries, down())

  assert.ok(stats.successRate >= 0.85, `success rate ${stats.successRate}`)
  assert.ok(stats.requests <= 1.25, `${stats.requests} upstream requests per client request`)
  assert.ok(
    requests <= 1.25,
    `${requests} upstream requests per client request while the upstream is down`,
  )
})
