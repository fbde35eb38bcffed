/**
 * O1: three layers of three tries make 27 requests.
 *
 * Goal: what is down gets no more requests than what is up. Method: a customer asks a page, which asks
 * the shelves, which ask the depot, which asks a stock that refuses everything, or says nothing; the stock
 * counts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { type Asking, layers, TRIES, whileStockIsDown } from './support/layers.ts'
import { type Answering, stockThat } from './support/stocks.ts'

const refusing: Answering = () => 503
const silent: Answering = () => new Promise(() => {})

/** Requests at a stock that is down, for so many customers who each ask once. */
async function requestsAt(
  asking: Asking,
  customers: number,
  answering: Answering = refusing,
): Promise<number> {
  const down = stockThat(answering)
  const system = layers(3, asking)
  const { violations } = await simulate(system, {
    allow: whileStockIsDown(system),
    seeds: 1,
    faults: [],
    foreign: { stock: down.program },
    load: async (world) => {
      for (let n = 0; n < customers; n += 1) {
        const body = { sku: `s${n}` }
        // oxlint-disable-next-line no-await-in-loop -- one customer after the other.
        await world.request('page', { method: 'POST', path: '/page/count', body })
      }
    },
  })
  assert.deepEqual(violations, [])
  return down.asked
}

const declared: Asking = { deadline: '5s', ops: { count: { retry: TRIES } } }

test('one customer of three layers that try three times each is 27 requests at the bottom', async () => {
  assert.equal(await requestsAt('by hand', 1), 27)
})

test('over edges only one layer retries: one customer is three requests', async () => {
  assert.equal(await requestsAt(declared, 1), 3)
})

test('the same of a stock that says nothing: the word not to retry arrives before patience ends', async () => {
  assert.equal(await requestsAt('by hand', 1, silent), 27)
  assert.equal(await requestsAt(declared, 1, silent), 2)
})

test('and a hundred customers of a stock that stays down are 120 requests at most', async () => {
  assert.equal(await requestsAt('by hand', 100), 2_700)
  assert.ok((await requestsAt(declared, 100)) <= 120)
})
