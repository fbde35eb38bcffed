/**
 * O2: a brief stall becomes an outage that outlasts its cause.
 *
 * Goodput should recover without intervention once the stall ends. The stock service handles one
 * request at a time, in 10 ms and in arrival order, at 70% utilization. It stalls for three seconds
 * and then resumes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { external, system } from 'holdfast/services'
import { type WorkloadContext, simulate } from 'holdfast-dev/sim'
import { stock } from './support/layers.ts'
import { type StockStub, createStockStub } from './support/stock-stub.ts'

const WORK_MS = 10
const INTERVAL_MS = 14
const STALL_FROM_MS = 4_000
const STALL_UNTIL_MS = 7_000
const END_MS = 25_000
const TIMEOUT_MS = 200

/** One worker with an unbounded queue. It also processes requests whose callers have timed out. */
function createSingleWorker(): StockStub {
  let free = Promise.resolve()
  let startMs: number | undefined
  return createStockStub(async (_n, sleep) => {
    startMs ??= performance.now()
    const sinceMs = startMs
    const before = free
    free = (async () => {
      await before
      const atMs = performance.now() - sinceMs
      const isStalled = atMs >= STALL_FROM_MS && atMs < STALL_UNTIL_MS
      await sleep(isStalled ? STALL_UNTIL_MS - atMs : WORK_MS)
    })()
    await free
    return 200
  })
}

/** Creates a function that makes one call and returns whether it succeeded in time. */
type CreateCall = (world: WorkloadContext) => () => Promise<boolean>

/** Returns the success rate of the calls that start in each second. */
async function measureSuccessRates(createCall: CreateCall): Promise<readonly number[]> {
  const good: number[] = []
  const all: number[] = []
  const { violations } = await simulate(
    system('layers', { services: [], external: [external(stock)] }),
    {
      seeds: 1,
      faults: [],
      stubs: { stock: createSingleWorker().stub },
      workload: async (world) => {
        const callers: Promise<void>[] = []
        const once = createCall(world)
        const countCall = async (second: number): Promise<void> => {
          all[second] = (all[second] ?? 0) + 1
          if (await once()) good[second] = (good[second] ?? 0) + 1
        }
        for (let atMs = 0; atMs < END_MS; atMs += INTERVAL_MS) {
          callers.push(countCall(Math.floor(atMs / 1_000)))
          await world.sleep(`${INTERVAL_MS}ms`)
        }
        await Promise.all(callers)
      },
    },
  )
  assert.deepEqual(violations, [])
  return all.map((count, second) => (good[second] ?? 0) / count)
}

const callNaively: CreateCall = (world) => async () => {
  for (let attempt = 1; attempt <= 3; attempt += 1) {
    const request = { method: 'POST', path: '/stock/count', body: { sku: 's' } }
    const response = await world
      .request('stock', { ...request, deadline: `${TIMEOUT_MS}ms` })
      .catch(() => undefined)
    if (response?.status === 200) return true
  }
  return false
}

const callThroughEdge: CreateCall = (world) => {
  const { count } = world.client(stock, { deadline: `${3 * TIMEOUT_MS}ms` })
  return async () => (await count.outcome({ sku: 's' })).kind === 'ok'
}
/** The first second after the stall. */
const STALL_END_SECOND = STALL_UNTIL_MS / 1_000

test('naive retries keep the upstream busy with abandoned requests long after the stall', async () => {
  const rates = await measureSuccessRates(callNaively)

  assert.ok(rates.slice(0, 3).every((rate) => rate === 1))
  assert.ok(rates.slice(STALL_END_SECOND).every((rate) => rate < 0.05))
})

test('with an edge, goodput recovers within five seconds without intervention', async () => {
  const rates = await measureSuccessRates(callThroughEdge)

  assert.ok(rates.slice(0, 3).every((rate) => rate === 1))
  assert.ok(rates.slice(STALL_END_SECOND + 5).every((rate) => rate > 0.99))
})
