/**
 * O8: an incident needs a deploy to be contained.
 *
 * A stock provider asks for less traffic. Requests reach it through page, shelves and depot, whose
 * limits are in their code.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type OverrideOptions, simulate } from 'holdfast-dev/sim'
import { buildLayers, whileStockIsDown } from './support/layers.ts'
import { createStockStub } from './support/stock-stub.ts'

/** Returns how many requests reach the provider for one customer during the incident, and for one later. */
async function countRequests(limits?: Omit<OverrideOptions, 'for'>): Promise<readonly number[]> {
  const stock = createStockStub(() => 503)
  const system = buildLayers(3, { deadline: '5s', ops: { count: { retry: { maxAttempts: 3 } } } })
  const counts: number[] = []
  const { violations } = await simulate(system, {
    allow: whileStockIsDown(system),
    seeds: 1,
    faults: [],
    instances: { depot: 2 },
    stubs: { stock: stock.stub },
    async workload(w) {
      const expiry = limits && w.override('depot>stock', { ...limits, for: '10s' })
      for (const index of [0, 1]) {
        await w.sleep('5s')
        const before = stock.requestCount
        await w.request('page', { method: 'POST', path: '/page/count', body: { sku: 'a' } })
        counts[index] = stock.requestCount - before
        await expiry
      }
    },
  })
  assert.deepEqual(violations, [])
  return counts
}

test('without an override, the retries continue until the code changes', async () => {
  assert.deepEqual(await countRequests(), [3, 3])
})

test('an override stops the retries within seconds, no outer layer makes up for them, and it expires', async () => {
  assert.deepEqual(await countRequests({ attempts: 1 }), [1, 3])
})

test('an override that forces the circuit open sends nothing', async () => {
  assert.deepEqual(await countRequests({ pause: true }), [0, 3])
})
