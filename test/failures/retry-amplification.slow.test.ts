/**
 * O1: three layers of three attempts make 27 requests.
 *
 * A service that is down should not receive much more traffic than usual. A request passes through
 * page, shelves and depot to a stock service that counts requests and either rejects them or never
 * responds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { byLevel } from '../support/level.ts'
import { type CallMode, buildLayers, NAIVE_ATTEMPTS, whileStockIsDown } from './support/layers.ts'
import { type Responder, createStockStub } from './support/stock-stub.ts'

const rejectAll: Responder = () => 503
const neverRespond: Responder = () => new Promise(() => {})

/** Returns how many requests reach the failed stock service when each client sends one. */
async function countUpstreamRequests(
  mode: CallMode,
  customers: number,
  respond: Responder = rejectAll,
): Promise<number> {
  const down = createStockStub(respond)
  const system = buildLayers(3, mode)
  const { violations } = await simulate(system, {
    access: 'audit', // The naive version declares no edges.
    allow: whileStockIsDown(system),
    seeds: 1,
    faults: [],
    stubs: { stock: down.stub },
    workload: async (world) => {
      for (let n = 0; n < customers; n += 1) {
        const body = { sku: `s${n}` }
        await world.request('page', { method: 'POST', path: '/page/count', body })
      }
    },
  })
  assert.deepEqual(violations, [])
  return down.requestCount
}

const withRetries: CallMode = {
  deadline: '5s',
  ops: { count: { retry: { maxAttempts: NAIVE_ATTEMPTS } } },
}

test('three layers of three naive attempts turn one request into 27', async () => {
  assert.equal(await countUpstreamRequests('naive', 1), 27)
})

test('with edges only one layer retries, so one request becomes three', async () => {
  assert.equal(await countUpstreamRequests(withRetries, 1), 3)
})

test('when the upstream hangs, the do-not-retry hint arrives before the outer layers time out', async () => {
  assert.equal(await countUpstreamRequests('naive', 1, neverRespond), 27)
  assert.equal(await countUpstreamRequests(withRetries, 1, neverRespond), 2)
})

test('with edges, 100 requests become at most 120 while the upstream stays down', async () => {
  const customers = byLevel({ push: 5, full: 100 })
  assert.equal(await countUpstreamRequests('naive', customers), 27 * customers)
  assert.ok((await countUpstreamRequests(withRetries, 100)) <= 120)
})
