/**
 * F1: one dependency takes the whole product down.
 *
 * A page that can work without the stock service should respond quickly and report that it is
 * degraded. The stock service accepts requests and never responds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import {
  type CallMode,
  buildLayers,
  page,
  pageWithFallback,
  whileStockIsDown,
} from './support/layers.ts'
import { createStockStub } from './support/stock-stub.ts'

const CLIENTS = 60

/** The results of all page requests. */
interface PageStats {
  readonly successes: number
  readonly p75Ms: number
  readonly requestCount: number
}

async function measurePage(mode: CallMode): Promise<PageStats> {
  const durationsMs: number[] = []
  let successes = 0
  const hanging = createStockStub(() => new Promise(() => {}))
  const system = buildLayers(1, mode)
  const { violations } = await simulate(system, {
    allow: whileStockIsDown(system),
    seeds: 1,
    faults: [],
    stubs: { stock: hanging.stub },
    workload: async (world) => {
      for (let n = 0; n < CLIENTS; n += 1) {
        const startMs = performance.now()
        const body = { sku: `s${n}` }
        const response = await world.request('page', { method: 'POST', path: '/page/count', body })
        if (response.status === 200) successes += 1
        durationsMs.push(performance.now() - startMs)
      }
    },
  })
  assert.deepEqual(violations, [])
  const p75Ms = durationsMs.toSorted((a, b) => a - b)[Math.floor(0.75 * CLIENTS)] ?? Infinity
  return { successes, p75Ms, requestCount: hanging.requestCount }
}

test('with naive retries, every request fails after waiting for all attempts', async () => {
  const { successes, p75Ms, requestCount } = await measurePage('naive')

  assert.equal(successes, 0)
  assert.ok(p75Ms >= 1_500, `${p75Ms} ms`)
  assert.equal(requestCount, 3 * CLIENTS)
})

test('with a fallback every request succeeds, without waiting once the circuit is open', async () => {
  const { successes, p75Ms, requestCount } = await measurePage({
    deadline: '500ms',
    ops: { count: { retry: { maxAttempts: 1 }, fallback: { count: 0 }, breaker: { minCalls: 5 } } },
  })

  assert.equal(successes, CLIENTS)
  assert.ok(p75Ms < 50, `${p75Ms} ms`)
  assert.ok(requestCount < CLIENTS / 2, `${requestCount} requests`)
})

test("the fallback is returned in time when the caller's deadline is shorter than the edge's", async () => {
  const statuses: number[] = []
  const withFallback: CallMode = { deadline: '5s', ops: { count: { fallback: { count: 0 } } } }
  await simulate(buildLayers(1, withFallback), {
    seeds: 1,
    faults: [],
    stubs: { stock: createStockStub(() => new Promise(() => {})).stub },
    workload: async (world) =>
      world.concurrently(10, async (n) => {
        const headers = { 'holdfast-deadline-ms': '1000' }
        const request = { method: 'POST', path: '/page/count', body: { sku: `s${n}` }, headers }
        statuses.push((await world.request('page', request)).status)
      }),
  })

  assert.deepEqual(new Set(statuses), new Set([200]))
})

test('a fallback response is marked as degraded', async () => {
  const responses: unknown[] = []
  await simulate(pageWithFallback(), {
    seeds: 1,
    faults: [],
    stubs: { stock: createStockStub((n) => (n === 1 ? 200 : 503)).stub },
    workload: async (world) => {
      const { count } = world.client(page)
      responses.push(await count({ sku: 'a' }), await count({ sku: 'b' }))
    },
  })

  assert.deepEqual(responses, [
    { count: 7, isDegraded: false },
    { count: 0, isDegraded: true },
  ])
})
