/**
 * O3: one slow dependency exhausts all its callers.
 *
 * Requests that do not need the slow dependency should be unaffected. The stock service takes 20 s.
 * A site has two pages with equal traffic, and only one of them calls the stock service.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { System } from 'holdfast/services'
import { type CustomServer, simulate } from 'holdfast-dev/sim'
import { percentile } from '../support/queue-simulator.ts'
import { naiveSystem, holdfastSystem, naiveSite } from './support/site.ts'
import { createStockStub } from './support/stock-stub.ts'

const REQUESTS = 200

/** The success rate and latency of the page that does not need the stock service. */
interface PageStats {
  readonly successRate: number
  readonly p99Ms: number
}

async function measurePage(
  system: System,
  stubs: Readonly<Record<string, CustomServer>>,
): Promise<PageStats> {
  let successes = 0
  const durationsMs: number[] = []
  const slow = createStockStub(async (_n, sleep) => {
    await sleep(20_000)
    return 200
  })
  const { violations } = await simulate(system, {
    seeds: 1,
    faults: [],
    allow: { noResult: ['site.count'] },
    stubs: { ...stubs, stock: slow.stub },
    workload: async (world) =>
      world.concurrently(REQUESTS, async (n) => {
        const startMs = performance.now()
        const page = n % 2 === 0 ? 'count' : 'about'
        const request = { method: 'POST', path: `/site/${page}`, body: { sku: `s${n}` } }
        const response = await world
          .request('site', { ...request, deadline: '2s' })
          .catch(() => undefined)
        if (page === 'count') return
        if (response?.status === 200) successes += 1
        durationsMs.push(performance.now() - startMs)
      }),
  })
  assert.deepEqual(violations, [])
  return { successRate: successes / (REQUESTS / 2), p99Ms: percentile(durationsMs, 0.99) }
}

test('with a shared pool, the page that does not need the slow dependency also fails', async () => {
  const { successRate } = await measurePage(naiveSystem, { site: naiveSite })

  assert.ok(successRate < 0.2, `success rate ${successRate}`)
})

test('on Holdfast, the page that does not need the slow dependency stays fast', async () => {
  const { successRate, p99Ms } = await measurePage(holdfastSystem, {})

  assert.equal(successRate, 1)
  assert.ok(p99Ms < 200, `${p99Ms} ms`)
})
