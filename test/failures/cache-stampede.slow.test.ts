/**
 * O7: a popular cache entry expires, and every caller recomputes it.
 *
 * Concurrent identical requests should cause one upstream request. The stock service takes 400 ms,
 * and waves of clients request the same SKU, each wave after the entry has expired.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { type CallMode, pageWithNaiveCache, buildLayers } from './support/layers.ts'
import { createStockStub } from './support/stock-stub.ts'

const CLIENTS = 100
const WAVES = 3

/**
 * Sends three waves. Returns the upstream request count and the highest latency after the first
 * wave.
 */
async function sendWaves(mode: CallMode | 'naive cache'): Promise<{
  readonly requestCount: number
  readonly slowestMs: number
}> {
  const slow = createStockStub(async (_n, sleep) => {
    await sleep(400)
    return 200
  })
  const durationsMs: number[] = []
  const system = mode === 'naive cache' ? pageWithNaiveCache() : buildLayers(1, mode)
  const { violations } = await simulate(system, {
    seeds: 1,
    faults: [],
    stubs: { stock: slow.stub },
    workload: async (world) => {
      for (let wave = 0; wave < WAVES; wave += 1) {
        const send = async (): Promise<void> => {
          const startMs = performance.now()
          const body = { sku: 'popular' }
          await world.request('page', { method: 'POST', path: '/page/count', body })
          if (wave > 0) durationsMs.push(performance.now() - startMs)
        }
        await Promise.all(Array.from({ length: CLIENTS }, send))
        await world.sleep('2s')
      }
    },
  })
  assert.deepEqual(violations, [])
  return { requestCount: slow.requestCount, slowestMs: Math.max(...durationsMs) }
}

test('with a naive cache, every client calls the upstream after the entry expires', async () => {
  const { requestCount, slowestMs } = await sendWaves('naive cache')

  assert.equal(requestCount, WAVES * CLIENTS)
  assert.ok(slowestMs > 400)
})

test('an edge cache makes one upstream request per wave, and only the first wave waits', async () => {
  const { requestCount, slowestMs } = await sendWaves({
    deadline: '2s',
    ops: { count: { cache: { maxAge: '1s' } } },
  })

  assert.equal(requestCount, WAVES)
  assert.ok(slowestMs < 100, `${slowestMs} ms`)
})
