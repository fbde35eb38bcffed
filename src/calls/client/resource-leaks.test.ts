/**
 * Tests that calls release everything they acquire and never exceed a limit. Many concurrent calls
 * run on a manual clock, with random callee behavior and random cancellation.
 */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { edge } from '../model/edge.ts'
import type { Network } from '../../core/base/world/world.ts'
import type { OutgoingRequest, WireResponse } from '../../core/base/world/network.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { payments } from '../../../test/support/payments.ts'
import type { Caller, CallResult } from './types.ts'
import { createEdgeRuntime } from './client.ts'
import { startCall } from './call-stages.ts'
import { Upstream } from './upstream.ts'
import { compileClientPipeline } from './client-pipeline.ts'
import { identity } from './run-pipeline.ts'

const IN_FLIGHT_MAX = 3
const DEADLINE_MS = 400

const limitedEdge = edge(payments, {
  only: 'all',
  deadline: '400ms',
  concurrency: { perInstance: IN_FLIGHT_MAX, queue: 2, queueTimeout: '30ms' },
  ops: { balance: { retry: { maxAttempts: 3 }, hedge: '40ms', breaker: { minCalls: 10 } } },
})

const behaviors = [
  'ok',
  'lost',
  'not-sent',
  'full',
  'throttled',
  'failed',
  'invalid',
  'silence',
  'bug',
] as const
type Behavior = (typeof behaviors)[number]

const responses: Partial<
  Record<Behavior, readonly [status: number, body: unknown, more?: object]>
> = {
  ok: [200, { cents: 1 }],
  full: [503, { code: 'HF_OVERLOADED', effect: 'none' }],
  throttled: [429, { code: 'HF_QUOTA_EXCEEDED', effect: 'none' }, { 'retry-after': '1' }],
  failed: [500, { code: 'HF_HANDLER_FAILED', effect: 'none' }],
  invalid: [200, { cents: 'many' }],
}

interface Exchange {
  readonly behavior: Behavior
  readonly durationMs: number
}

/**
 * A network that applies the next scripted behavior to each request and counts the requests in
 * flight.
 */
class FaultyNetwork implements Network {
  readonly #world: ManualWorld
  readonly #exchanges: readonly Exchange[]
  readonly deadlinesMs: number[] = []
  sent = 0
  inFlight = 0
  peakInFlight = 0

  constructor(world: ManualWorld, exchanges: readonly Exchange[]) {
    this.#world = world
    this.#exchanges = exchanges
  }

  async send(_origin: string, request: OutgoingRequest): Promise<WireResponse> {
    const { behavior, durationMs } =
      this.#exchanges[this.sent % this.#exchanges.length] ??
      assert.fail('expected a scripted behavior')
    this.sent += 1
    this.deadlinesMs.push(Number(request.headers['holdfast-deadline-ms']))
    this.inFlight += 1
    this.peakInFlight = Math.max(this.peakInFlight, this.inFlight)
    try {
      await this.#sleep(request.signal, behavior === 'silence' ? 1e6 : durationMs)
      return createResponse(behavior)
    } finally {
      this.inFlight -= 1
    }
  }

  listen(): never {
    assert.fail('this network does not support listen')
  }

  async #sleep(signal: AbortSignal, ms: number): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const onAbort = (): void =>
      reject(new HoldfastError('HF_CONNECTION_LOST', { detail: 'aborted' }))
    if (signal.aborted) onAbort()
    const cancel = this.#world.timers.after(ms, resolve)
    signal.addEventListener('abort', onAbort, { once: true })
    await promise.finally(cancel)
  }
}

function createResponse(behavior: Behavior): WireResponse {
  if (behavior === 'lost') throw new HoldfastError('HF_CONNECTION_LOST', { detail: 'broke' })
  if (behavior === 'not-sent') throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'refused' })
  if (behavior === 'bug') throw new TypeError('an unexpected error from the network')
  const [status, body, more] = responses[behavior] ?? [500, {}]
  const headers = { 'content-type': 'application/json', ...more }
  return { status, headers, body: new TextEncoder().encode(JSON.stringify(body)) }
}

interface Plan {
  readonly exchanges: readonly Exchange[]
  readonly calls: readonly { readonly atMs: number; readonly abortAfterMs: number }[]
  readonly origins: number
}

async function runPlan({ exchanges, calls, origins }: Plan): Promise<{
  readonly results: readonly CallResult[]
  readonly durationsMs: readonly number[]
  readonly network: FaultyNetwork
  readonly permits: number
  readonly timers: number
  readonly listeners: number
}> {
  const world = new ManualWorld()
  const network = new FaultyNetwork(world, exchanges)
  const found = Array.from({ length: origins }, (_, index) => `http://payments:${index}`)
  const caller: Caller = {
    name: 'orders',
    world: { clock: world.clock, timers: world.timers, random: world.random, network },
    resolve: () => (origins === 1 ? 'http://payments:0' : found),
    onTelemetry: () => undefined,
    declares: () => true,
    isExternal: () => false,
  }
  const upstream = new Upstream(limitedEdge.balance.policy.edge, world.clock)
  const runtime = createEdgeRuntime(caller, limitedEdge.balance, upstream)
  const pipeline = compileClientPipeline(runtime)
  const durationsMs: number[] = []
  const signals: AbortSignal[] = []
  const runCall = async ({ atMs, abortAfterMs }: Plan['calls'][number]): Promise<CallResult> => {
    await new Promise<void>((resolve) => world.timers.after(atMs, resolve))
    const controller = new AbortController()
    signals.push(controller.signal)
    const cancel = world.timers.after(abortAfterMs, () => controller.abort(new Error('left')))
    const beganMs = world.clock.monotonicMs()
    try {
      return await pipeline(startCall(runtime, { account: 'a' }, {}, controller.signal), identity)
    } finally {
      cancel()
      durationsMs.push(world.clock.monotonicMs() - beganMs)
    }
  }
  const results = await world.run(Promise.all(calls.map(runCall)))
  await world.advance(0)
  return {
    results,
    durationsMs,
    network,
    permits: upstream.permits(),
    timers: world.timersPending,
    listeners: signals.reduce((sum, each) => sum + getEventListeners(each, 'abort').length, 0),
  }
}

const plan: fc.Arbitrary<Plan> = fc.record({
  exchanges: fc.array(
    fc.record({
      behavior: fc.constantFrom(...behaviors),
      durationMs: fc.integer({ min: 0, max: 300 }),
    }),
    { minLength: 1, maxLength: 12 },
  ),
  calls: fc.array(
    fc.record({
      atMs: fc.integer({ min: 0, max: 200 }),
      abortAfterMs: fc.integer({ min: 1, max: 800 }),
    }),
    { minLength: 1, maxLength: 12 },
  ),
  origins: fc.integer({ min: 1, max: 3 }),
})

test('calls leave no permits, timers or listeners behind and never exceed a limit', async () => {
  await fc.assert(
    fc.property(plan, async (each) => {
      const { results, durationsMs, network, permits, timers, listeners } = await runPlan(each)

      assert.deepEqual(
        { permits, timers, listeners, inFlight: network.inFlight },
        { permits: 0, timers: 0, listeners: 0, inFlight: 0 },
      )
      assert.equal(results.length, each.calls.length)
      assert.ok(
        network.peakInFlight <= IN_FLIGHT_MAX,
        `${network.peakInFlight} requests were in flight at once`,
      )
      assert.ok(Math.max(...durationsMs) <= DEADLINE_MS, `${Math.max(...durationsMs)} ms`)
      assert.ok(network.deadlinesMs.every((ms) => ms >= 1 && ms <= DEADLINE_MS))
      assert.ok(results.every(({ attempts }) => attempts >= 0 && attempts <= 3))
      // The budget starts with ten retries, and each call may retry an undelivered request once for
      // free. The run is too short to earn much more.
      assert.ok(network.sent <= 2 * each.calls.length + 11, `${network.sent} sent`)
    }),
    { numRuns: 150, seed: 7 },
  )
})
