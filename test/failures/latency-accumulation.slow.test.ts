/**
 * N8: ten sequential calls cost the sum of ten.
 *
 * A request should end at the client's deadline, and so should the work for it. A page makes ten
 * calls of one second each for a client with a three-second deadline, once with `fetch` and a
 * timeout per call, and once through an edge.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildMap } from '../../packages/dev/src/map/index.ts'
import { withPrepare } from 'holdfast'
import {
  contract,
  edge,
  external,
  query,
  service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { type GetCount, fetchCount, Count } from './support/naive-stock-client.ts'
import { createStockStub } from './support/stock-stub.ts'

const CALLS = 10
const CALL_DURATION_MS = 1_000
const DEADLINE_MS = 3_000

const Sku = z.object({ sku: z.string() })
const stock = contract('stock', { count: query({ input: Sku, output: Count }) })
const page = contract('page', { show: query({ input: Sku, output: Count }) })
const toStock = edge(stock, { deadline: '2s', ops: { count: { retry: { maxAttempts: 1 } } } })

/** Makes the calls one after another. */
async function countSequentially(getCount: GetCount): Promise<number> {
  let sum = 0
  for (let n = 0; n < CALLS; n += 1) {
    sum += (await getCount(`s${n}`)).count
  }
  return sum
}

async function countConcurrently(getCount: GetCount): Promise<number> {
  const found = await Promise.all(Array.from({ length: CALLS }, async (_, n) => getCount(`s${n}`)))
  return found.reduce((sum, { count }) => sum + count, 0)
}

function buildShop(countAll: typeof countSequentially, isNaive: boolean): System {
  const tables = sql({ migrations: new URL('./support/layer/', import.meta.url) })
  const own = service(page, tables, {
    uses: isNaive ? [] : [toStock],
    handlers: {
      show: withPrepare(
        async ({ call }) =>
          countAll(isNaive ? fetchCount : async (sku) => call(toStock.count, { sku })),
        ({ prepared }) => ({ count: prepared }),
      ),
    },
  })
  return system('shop', { services: [own], external: [external(stock)] })
}

/** Sends one page request. Returns its status, its duration and the number of upstream requests. */
async function requestPage(target: System): Promise<{
  readonly status: number
  readonly durationMs: number
  readonly requestCount: number
}> {
  const slow = createStockStub(async (_, sleep) => {
    await sleep(CALL_DURATION_MS)
    return 200
  })
  let [status, durationMs] = [0, 0]
  const { violations } = await simulate(target, {
    seeds: 1,
    faults: [],
    allow: { noResult: ['page.show'] },
    stubs: { stock: slow.stub },
    workload: async (world) => {
      const startMs = performance.now()
      const headers = { 'holdfast-deadline-ms': String(DEADLINE_MS) }
      const request = { method: 'POST', path: '/page/show', headers, body: { sku: 's' } } as const
      ;({ status } = await world.request('page', { ...request, deadline: '60s' }))
      durationMs = performance.now() - startMs
      await world.sleep('30s')
    },
  })
  assert.deepEqual(violations, [])
  return { status, durationMs, requestCount: slow.requestCount }
}

test('ten naive calls with a 2 s timeout each keep the upstream busy for 10 s', async () => {
  const { requestCount } = await requestPage(buildShop(countSequentially, true))

  assert.equal(
    requestCount,
    CALLS,
    'all ten calls are made, although the deadline expired after three',
  )
})

test("calls through an edge share the client's deadline, and none is sent after it expires", async () => {
  const { status, durationMs, requestCount } = await requestPage(
    buildShop(countSequentially, false),
  )

  assert.equal(status, 504)
  assert.ok(durationMs <= DEADLINE_MS + 50, `${durationMs} ms`)
  assert.ok(requestCount <= DEADLINE_MS / CALL_DURATION_MS + 1, `${requestCount} requests`)
})

test('ten concurrent calls take as long as one, and the request succeeds', async () => {
  const { status, durationMs } = await requestPage(buildShop(countConcurrently, false))

  assert.equal(status, 200)
  assert.ok(durationMs < 1_500, `${durationMs} ms`)
})

test('the map reports a worst case of 20 s for ten calls of 2 s', () => {
  const causes = { 'page.show': { calls: { 'page>stock.count': CALLS } } }
  const map = buildMap(buildShop(countSequentially, false), { causes })
  const path = map.paths.find(({ name }) => name === 'page.show')

  assert.equal(path?.waits.enforcedMs, 20_000)
})
