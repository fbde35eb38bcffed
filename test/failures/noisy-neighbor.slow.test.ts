/**
 * O5: one caller takes all capacity.
 *
 * A caller that exceeds its quota should be throttled without affecting others. The stock service
 * handles one request at a time, in 10 ms. A crawler requests 300 SKUs in 1.5 s, while a shop sends
 * one request at a time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { client, edge, type System } from 'holdfast/services'
import { type WorkloadContext, simulate } from 'holdfast-dev/sim'
import { pageWithQuota } from './support/layers.ts'
import { createStockStub } from './support/stock-stub.ts'

const CRAWL_REQUESTS = 300
const CRAWLERS = 5
const REQUESTS = 15
const WORK_MS = 10

type RawResponse = Awaited<ReturnType<WorkloadContext['request']>>

/** The shop's success rate and the crawler's responses. */
interface CrawlResult {
  readonly shopSuccessRate: number
  readonly crawler: readonly RawResponse[]
}

async function simulateCrawl(quota?: Parameters<typeof pageWithQuota>[0]): Promise<CrawlResult> {
  let free = Promise.resolve()
  const oneWorker = createStockStub(async (_n, sleep) => {
    free = free.then(() => sleep(WORK_MS))
    await free
    return 200
  })
  const crawler: RawResponse[] = []
  let shopServed = 0
  const crawl = async (world: WorkloadContext): Promise<void> => {
    const one = async (): Promise<unknown> =>
      world.concurrently(CRAWL_REQUESTS / CRAWLERS, async (n) => {
        crawler.push(await send(world, 'crawler', `c${n}`))
      })
    await Promise.all(Array.from({ length: CRAWLERS }, one))
  }
  const visit = async (world: WorkloadContext): Promise<void> => {
    for (let n = 0; n < REQUESTS; n += 1) {
      if ((await send(world, 'shop', `s${n}`)).status === 200) shopServed += 1
      await world.sleep('50ms')
    }
  }
  const { violations } = await simulate(withClients(pageWithQuota(quota)), {
    seeds: 1,
    faults: [],
    stubs: { stock: oneWorker.stub },
    workload: async (world) => Promise.all([crawl(world), visit(world)]),
  })
  assert.deepEqual(violations, [])
  return { shopSuccessRate: shopServed / REQUESTS, crawler }
}

function withClients(declared: System): System {
  const uses = declared.services.map((each) => edge(each.contract, { deadline: '1s', only: 'all' }))
  return { ...declared, clients: ['shop', 'crawler'].map((name) => client(name, { uses })) }
}

async function send(world: WorkloadContext, caller: string, sku: string): Promise<RawResponse> {
  const headers = { 'holdfast-deadline-ms': '300' }
  return world.request('page', {
    method: 'POST',
    path: '/page/count',
    body: { sku },
    headers,
    caller,
  })
}
const withStatus = (responses: readonly RawResponse[], status: number): readonly RawResponse[] =>
  responses.filter((response) => response.status === status)

test("without a quota, about half of the shop's requests fail during the crawl", async () => {
  const { shopSuccessRate, crawler } = await simulateCrawl()

  assert.ok(shopSuccessRate < 0.6, `success rate ${shopSuccessRate}`)
  assert.ok(
    withStatus(crawler, 200).length < CRAWL_REQUESTS / 4,
    "most of the crawler's requests also fail",
  )
})

test('with a quota, the crawler gets 429 with Retry-After and the shop is unaffected', async () => {
  const { shopSuccessRate, crawler } = await simulateCrawl({ perSecond: 20 })

  assert.equal(shopSuccessRate, 1)
  assert.ok(
    withStatus(crawler, 200).length >= 40,
    'the crawler gets its burst plus 20 requests per second',
  )
  assert.ok(withStatus(crawler, 429).length > CRAWL_REQUESTS / 2)
  assert.ok(withStatus(crawler, 429).every(({ headers }) => Number(headers['retry-after']) >= 1))
})

/** Returns how many of a crawler's 120 concurrent requests three instances serve. */
async function countServed(scope: 'instance' | 'global'): Promise<number> {
  const statuses: number[] = []
  const { violations } = await simulate(
    withClients(pageWithQuota({ perSecond: 1, burst: 20, scope })),
    {
      seeds: 1,
      faults: [],
      instances: { page: 3 },
      stubs: { stock: createStockStub(() => 200).stub },
      workload: async (world) =>
        world.concurrently(120, async (n) => {
          statuses.push((await send(world, 'crawler', `c${n}`)).status)
        }),
    },
  )
  assert.deepEqual(violations, [])
  return statuses.filter((status) => status === 200).length
}

test('a global quota applies to all instances together', async () => {
  const [perInstance, shared] = [await countServed('instance'), await countServed('global')]

  assert.ok(perInstance >= 55, `${perInstance} served with a quota per instance`)
  assert.ok(shared >= 20 && shared <= 25, `${shared} served with a global quota`)
})
