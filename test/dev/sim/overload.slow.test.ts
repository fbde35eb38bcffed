/**
 * Tests overload under the CPU model: excess requests queue, and clients time out and retry.
 *
 * The metastable failure must occur in an unmodified program, and must not occur behind Holdfast's
 * server pipeline. A service needs 10 ms per request and receives 70% of its capacity, except for a
 * two-second spike at three times that rate. Clients time out after 200 ms and make three attempts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, query, service, sql, system, type System } from 'holdfast/services'
import { type WorkloadContext, simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel } from '../../support/level.ts'

const EVERY_MS = 14
const SPIKE = { fromMs: 3_000, untilMs: 5_000, everyMs: 14 / 3 }
const END_MS = 14_000
const TIMEOUT_MS = 200
const ATTEMPTS = 3

const look = query({ input: z.object({ sku: z.string() }), output: z.object({ left: z.int() }) })
const shelf = contract('shelf', { look })

const declared = system('shelves', {
  services: [
    service(shelf, sql({ migrations: new URL('./audit/migrations/', import.meta.url) }), {
      handlers: { look: async () => ({ left: 7 }) },
    }),
  ],
})

/** Results for each second of the run. */
interface LoadResult {
  /** The fraction of clients that got a successful response in time. */
  readonly successRatios: readonly number[]
  /**
   * The number of requests that the service rejected because of overload or an expired deadline.
   */
  readonly rejected: readonly number[]
}

async function runLoad(
  target: System,
  options: Partial<SimulateOptions>,
  send: (context: WorkloadContext) => Promise<boolean>,
  endMs = END_MS,
): Promise<LoadResult> {
  const [good, all]: [number[], number[]] = [[], []]
  const rejected = Array.from({ length: Math.ceil(endMs / 1_000) }, () => 0)
  let second = 0
  const one = async (context: WorkloadContext, startSecond: number): Promise<void> => {
    all[startSecond] = (all[startSecond] ?? 0) + 1
    if (await send(context)) good[startSecond] = (good[startSecond] ?? 0) + 1
  }
  const { violations } = await simulate(target, {
    seeds: [1],
    faults: [],
    cpu: { shelf: '10ms' },
    onTelemetry: (telemetry) => {
      if (
        telemetry.type === 'request.completed' &&
        (telemetry.code === 'HF_OVERLOADED' || telemetry.code === 'HF_DEADLINE_EXPIRED')
      )
        rejected[second] = (rejected[second] ?? 0) + 1
    },
    workload: async (context) => {
      const callers: Promise<void>[] = []
      let atMs = 0
      while (atMs < endMs) {
        second = Math.floor(atMs / 1_000)
        callers.push(one(context, second))
        const isSpike = atMs >= SPIKE.fromMs && atMs < SPIKE.untilMs
        const gapMs = isSpike ? SPIKE.everyMs : EVERY_MS
        atMs += gapMs
        await context.sleep(`${gapMs}ms`)
      }
      await Promise.all(callers)
    },
    ...options,
  })
  assert.deepEqual(violations, [])
  return {
    successRatios: all.map((count, startSecond) => (good[startSecond] ?? 0) / count),
    rejected,
  }
}

/** A typical handwritten retry loop, without backoff or a budget. */
async function callWithRetryLoop(context: WorkloadContext): Promise<boolean> {
  for (let tries = 1; tries <= ATTEMPTS; tries += 1) {
    const response = await context
      .request('shelf', { path: '/', deadline: `${TIMEOUT_MS}ms` })
      .catch(() => undefined)
    if (response?.status === 200) return true
  }
  return false
}

async function callOverEdge(context: WorkloadContext): Promise<boolean> {
  const { look: operation } = context.client(shelf, { deadline: `${ATTEMPTS * TIMEOUT_MS}ms` })
  return (await operation.outcome({ sku: 's' })).kind === 'ok'
}

const programOptions = {
  programs: { shelf: { entry: new URL('programs/shelf.ts', import.meta.url) } },
}

const before = (successRatios: readonly number[]): readonly number[] => successRatios.slice(0, 3)
const after = (successRatios: readonly number[]): readonly number[] => successRatios.slice(8)

test('an unmodified program stays busy with abandoned requests long after the spike', async () => {
  const { successRatios } = await runLoad(
    system('plain', { services: [] }),
    programOptions,
    callWithRetryLoop,
  )

  assert.ok(before(successRatios).every((ratio) => ratio === 1))
  assert.ok(after(successRatios).every((ratio) => ratio < 0.1))
})

test('behind the server pipeline, the same service recovers after the spike', async () => {
  const spikeRatios: number[] = []
  for (const seed of byLevel({ push: [1], full: [1, 2, 3, 4] })) {
    const { successRatios, rejected } = await runLoad(declared, { seeds: [seed] }, callOverEdge)
    spikeRatios.push(...successRatios.slice(3, 5))

    assert.ok(before(successRatios).every((ratio) => ratio === 1))
    assert.ok(after(successRatios).every((ratio) => ratio > 0.95))
    // Admission control measures CPU queueing delay, so it rejects requests only during the spike.
    assert.ok(before(rejected).every((count) => count === 0))
    assert.ok(rejected.slice(3, 7).reduce((sum, count) => sum + count) > 100)
    assert.ok(after(rejected).every((count) => count === 0))
  }
  // About 3 × 71 requests arrive per second and 100 can be served, a ratio of 0.47. Expect 90% of
  // that.
  assert.ok(
    spikeRatios.reduce((sum, ratio) => sum + ratio) / spikeRatios.length > 0.42,
    spikeRatios.join(' '),
  )
})

test('cpu-work-runs-in-order: requests that arrive too fast are served sequentially, in order of arrival', async () => {
  const respondedMs: number[] = []
  const { violations } = await simulate(system('plain', { services: [] }), {
    ...programOptions,
    seeds: [1],
    faults: [],
    cpu: { shelf: { request: '1ms', handler: '9ms' } },
    workload: async (context) => {
      const sinceMs = performance.now()
      const one = async (_: unknown, n: number): Promise<void> => {
        await context.sleep(`${1 + 5 * n}ms`)
        await context.request('shelf', { path: '/' })
        respondedMs[n] = performance.now() - sinceMs
      }
      await Promise.all(Array.from({ length: 50 }, one))
    },
  })

  assert.deepEqual(violations, [])
  // Requests 20 apart are sent 100 ms apart, which a latency of at most 40 ms each way cannot
  // reorder.
  assert.ok(respondedMs.slice(20).every((atMs, n) => atMs > (respondedMs[n] ?? 0)))
  assert.ok(Math.max(...respondedMs) > 500 && Math.max(...respondedMs) < 580)
})

test('two instances have twice the capacity', async () => {
  const twice = { ...programOptions, instances: { shelf: 2 }, cpu: { shelf: '20ms' } } as const
  const { successRatios } = await runLoad(
    system('plain', { services: [] }),
    twice,
    callWithRetryLoop,
    SPIKE.fromMs + 1_000,
  )

  assert.ok(before(successRatios).every((ratio) => ratio > 0.95))
})

test('free-work-takes-no-time: without a CPU cost, work takes no time and every request succeeds', async () => {
  const { successRatios } = await runLoad(
    system('plain', { services: [] }),
    { ...programOptions, cpu: {} },
    callWithRetryLoop,
    byLevel({ push: SPIKE.untilMs, full: END_MS }),
  )

  assert.ok(successRatios.every((ratio) => ratio === 1))
})
