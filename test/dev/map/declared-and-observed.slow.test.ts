/**
 * Tests that observed behavior never exceeds the bounds that the map declares.
 *
 * Random systems are mapped and then simulated, including their SQL. With injected faults,
 * the longest wait, the request amplification and the retries on each edge are compared with the
 * map. Without faults, every combination of unavailable services is tried and weighted by its
 * probability. The total weight of the successful combinations must equal the declared
 * availability.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, mkdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { after as afterAll, test } from 'node:test'
import { openPgliteMemory } from '../../../packages/dev/src/pglite/index.ts'
import { buildMap, type SystemMap } from '../../../packages/dev/src/map/index.ts'
import { withPrepare } from '../../../src/core/model/handler.ts'
import { contract, query } from '../../../src/calls/model/contract.ts'
import { edge } from '../../../src/calls/model/edge.ts'
import { service } from '../../../src/services/model/service.ts'
import { sql } from '../../../src/core/model/executor.ts'
import { system, type System } from '../../../src/services/model/system.ts'
import type { TelemetryEvent } from '../../../src/core/telemetry/events.ts'
import { type SimulateOptions, simulateEach } from '../../../packages/dev/src/sim/index.ts'
import { z } from 'zod'
import { createPrng } from '../../../packages/dev/src/map/prng.ts'
import { buildLayers } from '../../failures/support/layers.ts'
import { createStockStub } from '../../failures/support/stock-stub.ts'
import { byLevel } from '../../support/level.ts'

const SYSTEMS = byLevel({ push: 2, full: 20 })
const SERVICES_MAX = 4

/** The input of every query: a bit mask of the services that are down. */
const OutageInput = z.object({ down: z.coerce.number() })

interface RandomEdge {
  readonly target: number
  readonly deadlineMs: number
  readonly retry: 1 | 2 | 3
  readonly hasFallback: boolean
}

/** Receives the duration of a handler's prepare step, in simulated milliseconds. */
type WaitListener = (service: string, durationMs: number) => void

const folder = mkdtempSync(join(tmpdir(), 'holdfast-random-systems-'))
afterAll(() => rmSync(folder, { recursive: true, force: true }))

function createContract(index: number) {
  const http = { route: `GET /s${index}` } as const
  return contract(`s${index}`, { get: query({ input: OutageInput, output: z.object({}), http }) })
}

/** Generates a system in which each service calls only the services after it. */
function randomSystem(seed: number, onWait: WaitListener): System {
  const random = createPrng(seed)
  const pick = (below: number): number => Math.floor(random() * below)
  const count = 3 + pick(SERVICES_MAX - 2)
  const contracts = Array.from({ length: count }, (_, index) => createContract(index))
  const services = contracts.map((own, index) => {
    const name = `s${index}`
    const randomEdges = contracts.slice(index + 1).flatMap((__, below): RandomEdge[] => {
      if (random() < 0.35) return []
      const retry = ([1, 2, 3] as const)[pick(3)] ?? 1
      const deadlineMs = 50 * (1 + pick(40))
      return [{ target: index + 1 + below, deadlineMs, retry, hasFallback: random() < 0.2 }]
    })
    const edges = randomEdges.map(({ target, deadlineMs, retry, hasFallback }) =>
      edge(contracts[target] ?? own, {
        deadline: `${deadlineMs}ms`,
        // A circuit breaker would carry state over from the previous combination.
        ops: {
          get: {
            retry: { maxAttempts: retry },
            breaker: false,
            ...(hasFallback ? { fallback: {} } : {}),
          },
        },
      }),
    )
    const migrations = join(folder, `${seed}-${index}`)
    mkdirSync(migrations, { recursive: true })
    return service(own, sql({ migrations: pathToFileURL(`${migrations}/`) }), {
      uses: edges,
      authorize: { get: 'anyone' },
      handlers: {
        get: withPrepare(
          async ({ input, call }) => {
            if ((input.down & (1 << index)) !== 0) throw new Error('this service is down')
            const startedMs = performance.now()
            try {
              for (const each of edges) {
                // The map assumes that calls are sequential.
                await call(each.get, input)
              }
            } finally {
              onWait(name, performance.now() - startedMs)
            }
          },
          () => ({}),
        ),
      },
    })
  })
  return system(`random${seed}`, { services })
}

/** The telemetry events of one run, and its simulated duration. */
interface RunResult {
  readonly events: readonly TelemetryEvent[]
  readonly simulatedMs: number
}

async function run(
  generated: System,
  options: Omit<SimulateOptions, 'onTelemetry'>,
): Promise<RunResult> {
  const events: TelemetryEvent[] = []
  const results = await simulateEach(generated, {
    ...options,
    postgres: openPgliteMemory,
    onTelemetry: (event) => events.push(event),
  })
  assert.deepEqual(
    results.flatMap(({ violations }) => violations.map(({ detail }) => detail)),
    [],
  )
  return { events, simulatedMs: results.reduce((sum, each) => sum + each.simulatedMs, 0) }
}

/** Sends raw requests, so that all retries come from the system itself. */
function createWorkload(count: number): SimulateOptions['workload'] {
  return async (w) => {
    await w.concurrently(count, () => w.request('s0', { path: '/s0?down=0', deadline: '60s' }))
  }
}

/** Returns, for each operation, the most requests that it received for one external request. */
function mostRequests({ events }: RunResult): ReadonlyMap<string, number> {
  const most = new Map<string, number>()
  const served = events.filter((each) => each.type === 'request.completed')
  for (const one of Map.groupBy(served, ({ traceId }) => traceId).values())
    for (const [operation, all] of Map.groupBy(one, (each) => each.operation))
      most.set(operation, Math.max(most.get(operation) ?? 0, all.length))
  return most
}

/**
 * Excludes duplication, which adds requests that no edge sent, and process pauses, which are
 * unbounded.
 */
const faults = [
  'request-loss',
  'response-loss',
  'delay',
  'partition',
  'one-way-partition',
  'crash',
] as const

/** Tolerance for the microsecond resolution of timers. */
const SLACK_MS = 0.01

test('with injected faults, waits, requests and retries stay within the bounds on the map', async (t) => {
  let retried = 0
  for (let seed = 1; seed <= SYSTEMS; seed += 1) {
    const waits = new Map<string, number>()
    const generated = randomSystem(seed, (name, durationMs) =>
      waits.set(name, Math.max(waits.get(name) ?? 0, durationMs)),
    )
    const map = buildMap(generated)
    const result = await run(generated, { seeds: [seed], faults, workload: createWorkload(40) })

    retried += countRetried(result)
    for (const { name, waits: declared } of map.paths) {
      const seenMs = waits.get(name.slice(0, name.indexOf('.'))) ?? 0
      assert.ok(seenMs <= declared.enforcedMs + SLACK_MS, `${seed} ${name}: waited ${seenMs} ms`)
    }
    const root = map.paths.find(({ name }) => name === 's0.get')
    for (const [operation, seen] of mostRequests(result)) {
      const most = root?.amplification.product ?? 0
      assert.ok(seen <= most, `${seed}: ${seen} requests at ${operation}, declared ${most}`)
    }
    assertCallsWithinBounds(map, result, seed)
  }
  t.diagnostic(`${retried} calls were retried`)
  assert.ok(retried > 5 * SYSTEMS, 'the faults caused enough retries')
})

function countRetried({ events }: RunResult): number {
  return events.filter((each) => each.type === 'call.completed' && each.attempts > 1).length
}

/**
 * Asserts that each call stays within its deadline and attempts, and each edge within its retry
 * budget.
 */
function assertCallsWithinBounds(
  map: SystemMap,
  { events, simulatedMs }: RunResult,
  seed: number,
): void {
  const called = events.filter((each) => each.type === 'call.completed')
  const starts = events.filter((each) => each.type === 'lifecycle' && each.phase === 'starting')
  for (const { edge: callEdge, enforcedMs } of map.calls) {
    const own = called.filter((each) => each.edge === callEdge.name)
    for (const { durationMs, attempts } of own) {
      assert.ok(durationMs <= enforcedMs + SLACK_MS, `${seed} ${callEdge.name}: ${durationMs} ms`)
      assert.ok(
        attempts <= callEdge.policy.attemptsMax,
        `${seed} ${callEdge.name}: ${attempts} attempts`,
      )
    }
    const { retriesMax, refillIntervalMs } = callEdge.resolved.edge.budget
    // Count requests at the callee, because an attempt that was never sent adds no load and is
    // retried for free.
    const reached = events.filter(
      (each) =>
        each.type === 'request.completed' &&
        each.caller === callEdge.source &&
        each.operation === `${callEdge.target}.${callEdge.operation}`,
    ).length
    const incarnations = starts.filter((each) => each.service === callEdge.source).length
    const budgetReserve = incarnations * retriesMax + simulatedMs / refillIntervalMs
    const allowed = own.length * (1 + (callEdge.policy.budgetRatio ?? Infinity)) + budgetReserve
    assert.ok(
      reached <= allowed,
      `${seed} ${callEdge.name}: ${reached} reached, ${allowed} allowed`,
    )
  }
}

test('while the lowest layer is down, amplification stays within the retry budgets on the map', async () => {
  const customers = 200
  const generated = buildLayers(3, {
    deadline: '5s',
    ops: { count: { retry: { maxAttempts: 3 }, breaker: false } },
  })
  const down = createStockStub(() => 503)
  const { simulatedMs } = await run(generated, {
    seeds: [1],
    faults: [],
    stubs: { stock: down.stub },
    workload: async (w) => {
      const request = { method: 'POST', path: '/page/count', body: { sku: 's1' } } as const
      await w.concurrently(customers, () => w.request('page', request))
    },
  })

  const map = buildMap(generated)
  const each = map.paths.find(({ name }) => name === 'page.count')?.amplification.bounded ?? 0
  const budgetReserve = map.calls.reduce((sum, { edge: callEdge }) => {
    const { retriesMax, refillIntervalMs } = callEdge.resolved.edge.budget
    return sum + retriesMax + simulatedMs / refillIntervalMs
  }, 0)
  assert.ok(
    down.requestCount <= customers * each + budgetReserve,
    `${down.requestCount} requests, ${each} each declared`,
  )
  assert.ok(down.requestCount > customers)
})

test('the availability on the map matches the result of trying every combination of outages', async () => {
  for (let seed = 1; seed <= SYSTEMS; seed += 1) {
    const generated = randomSystem(seed, () => undefined)
    const random = createPrng(1_000 + seed)
    const up = new Map(generated.services.map(({ name }) => [name, 0.5 + random() / 2]))
    const stores = generated.services.map(({ name }) => [`db(${name})`, 1] as const)
    const map = buildMap(generated, { availability: Object.fromEntries([...up, ...stores]) })
    let successRate = 0
    await run(generated, {
      seeds: [seed],
      faults: [],
      allow: {
        errors: generated.services.map(({ name }) => ({
          operation: `${name}.get`,
          error: /this service is down/,
        })),
      },
      workload: async (w) => {
        for (let down = 0; down < 2 ** up.size; down += 1) {
          // Sequential, so that the requests do not add load to each other.
          const { status } = await w.request('s0', { path: `/s0?down=${down}`, deadline: '60s' })
          if (status === 200) successRate += outageProbability([...up.values()], down)
        }
      },
    })

    const { low, high } = map.paths.find(({ name }) => name === 's0.get')?.availability
      .withFallbacks ?? { low: 0, high: 0 }
    assert.equal(low, high)
    assert.ok(
      Math.abs(successRate - low) < 1e-9,
      `${seed}: declared ${low}, observed ${successRate}`,
    )
  }
})

/** Returns the probability that exactly the services in the mask `down` are down. */
function outageProbability(up: readonly number[], down: number): number {
  return up.reduce(
    (product, availability, index) =>
      product * ((down & (1 << index)) === 0 ? availability : 1 - availability),
    1,
  )
}
