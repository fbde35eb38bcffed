/**
 * Tests that the numbers on the map are the ones that the runtime enforces, by comparing them with
 * real calls under a manual clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClient } from '../../../src/calls/client/client.ts'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import { callLatency } from '../../../packages/dev/src/map/analysis/latency.ts'
import { BREAKER_WINDOW_MS, FIRST_ATTEMPT_RATIO } from '../../../src/core/model/limits.ts'
import { edge } from '../../../src/calls/model/edge.ts'
import type { TelemetryEvent } from '../../../src/core/telemetry/events.ts'
import { CircuitBreaker } from '../../../src/calls/policy/circuit-breaker.ts'
import type { WireHandler, WireResponse } from '../../../src/core/base/world/network.ts'
import { attemptsThatFit } from '../../../packages/dev/src/map/analysis/attempts.ts'
import * as enforced from '../../../packages/dev/src/map/edge-policy.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { payments } from '../../support/payments.ts'

/** Fails with no effect, so only the policy limits further attempts. */
const notSent: WireHandler = () => {
  throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'connection refused' })
}
const unresponsive: WireHandler = () => new Promise<WireResponse>(() => {})

const fixedRandom = (): number => 0.5

/**
 * Returns whether two failures `gapMs` apart open a circuit breaker whose threshold is two calls.
 */
function openAfter(gapMs: number): boolean {
  const breaker = new CircuitBreaker({ callsMin: 2, failureRate: 0.5, failureOrSlowRate: 0.8 })
  for (const nowMs of [0, gapMs]) {
    const permit = breaker.tryAcquire(nowMs, fixedRandom)
    if (permit === undefined) return true
    breaker.record(permit, 'failure', nowMs, fixedRandom)
  }
  return breaker.state(gapMs) === 'open'
}

interface CallResult {
  readonly requests: number
  readonly deadlinesMs: readonly number[]
  readonly durationMs: number
}

/** Makes one call to `provider` with the given attempt limit and deadline. */
async function call(
  maxAttempts: 1 | 3 | 5,
  deadline: '2s' | '100ms',
  provider: WireHandler,
): Promise<CallResult> {
  const world = new ManualWorld()
  const events: TelemetryEvent[] = []
  const deadlinesMs: number[] = []
  await world.network.listen({ host: 'payments', port: 1 }, async (request) => {
    deadlinesMs.push(Number(request.headers['holdfast-deadline-ms']))
    return provider(request)
  })
  const client = createClient({
    world,
    resolve: () => 'http://payments:1',
    onTelemetry: (event) => events.push(event),
    name: 'orders',
  })
  const money = edge(payments, {
    only: 'all',
    deadline,
    ops: { authorize: { retry: { maxAttempts } } },
  })
  const outcome = client.outcome(money.authorize, { orderId: 'o1', cents: 1 })
  await world.run(outcome)
  const event = events.find((each) => each.type === 'call.completed')
  return { requests: deadlinesMs.length, deadlinesMs, durationMs: event?.durationMs ?? Number.NaN }
}

function policyOf(deadlineMs: number, attemptsMax: number): enforced.EdgePolicySummary {
  const { policy } = edge(payments, { only: 'all', deadline: '1s' }).authorize
  return { ...enforced.summarizePolicy(policy), deadlineMs, attemptsMax }
}

test('a provider that fails immediately gets as many requests as the map shows', async () => {
  for (const maxAttempts of [1, 3, 5] as const) {
    const { requests } = await call(maxAttempts, '2s', notSent)

    assert.equal(requests, attemptsThatFit(policyOf(2_000, maxAttempts)).fast)
    assert.equal(requests, maxAttempts)
  }
})

test('a provider that never responds gets the attempts and the time that the map shows', async () => {
  for (const maxAttempts of [1, 3] as const) {
    const policy = policyOf(2_000, maxAttempts)
    const unbounded = { enforcedMs: Infinity, unenforcedMs: Infinity }
    const { requests, durationMs, deadlinesMs } = await call(maxAttempts, '2s', unresponsive)

    assert.equal(requests, attemptsThatFit(policy).slow)
    assert.ok(durationMs <= callLatency(policy, unbounded).enforcedMs)
    assert.ok(durationMs > 0.99 * callLatency(policy, unbounded).enforcedMs)
    assert.equal(deadlinesMs[0], maxAttempts === 1 ? 2_000 : 2_000 * FIRST_ATTEMPT_RATIO)
  }
})

test('a short deadline allows at least as many attempts as the map shows', async () => {
  const { requests } = await call(5, '100ms', notSent)

  assert.ok(requests >= attemptsThatFit(policyOf(100, 5)).fast)
})

test('a circuit breaker forgets a failure after the window that the map shows', () => {
  assert.equal(openAfter(BREAKER_WINDOW_MS / 2), true)
  assert.equal(openAfter(BREAKER_WINDOW_MS + 1_000), false)
})
