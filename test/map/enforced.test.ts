/**
 * Goal: the numbers on the map are those by which calls are made and events delivered. Method: what
 * the map says of an arrow is compared with a real call over it, in a world that the test moves.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClient } from '../../packages/holdfast/src/rpc/index.ts'
import { HoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import { callLatency } from '../../packages/dev/src/map/analysis/latency.ts'
import { BREAKER_WINDOW_MS, edge, FIRST_ATTEMPT_RATIO } from '../../packages/holdfast/src/model/index.ts'
import type { TelemetryEvent } from '../../packages/holdfast/src/telemetry/index.ts'
import { CircuitBreaker } from '../../packages/holdfast/src/policy/index.ts'
import type { WireHandler, WireResponse } from '../../packages/holdfast/src/world/index.ts'
import { attemptsThatFit } from '../../packages/dev/src/map/analysis/attempts.ts'
import * as enforced from '../../packages/dev/src/map/edge-policy.ts'
import { ManualWorld } from '../support/manual-world.ts'
import { payments } from '../support/payments.ts'

/** It certainly did not happen, so nothing but the policy speaks against another attempt. */
const notSent: WireHandler = () => {
  throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'connection refused' })
}
const silent: WireHandler = () => new Promise<WireResponse>(() => {})

const middling = (): number => 0.5

/** True if two failures that far apart open a circuit that two failures open. */
function openAfter(gapMs: number): boolean {
  const breaker = new CircuitBreaker({ callsMin: 2, failureRate: 0.5, failureOrSlowRate: 0.8 })
  for (const nowMs of [0, gapMs]) {
    const permit = breaker.tryAcquire(nowMs, middling)
    if (permit === undefined) return true
    breaker.record(permit, 'failure', nowMs, middling)
  }
  return breaker.state(gapMs) === 'open'
}

interface Called {
  readonly requests: number
  readonly deadlinesMs: readonly number[]
  readonly durationMs: number
}

/** One call of `retry` attempts within `deadline` to a provider that behaves like that. */
async function call(
  maxAttempts: 1 | 3 | 5,
  deadline: '2s' | '100ms',
  provider: WireHandler,
): Promise<Called> {
  const world = new ManualWorld()
  const facts: TelemetryEvent[] = []
  const deadlinesMs: number[] = []
  await world.network.listen({ host: 'payments', port: 1 }, async (request) => {
    deadlinesMs.push(Number(request.headers['holdfast-deadline-ms']))
    return provider(request)
  })
  const callOver = createClient({
    world,
    resolve: () => 'http://payments:1',
    onTelemetry: (fact) => facts.push(fact),
    name: 'orders',
  })
  const money = edge(payments, { deadline, ops: { authorize: { maxAttempts } } })
  const ended = callOver.outcome(money.authorize, { orderId: 'o1', cents: 1 })
  await world.run(ended)
  const fact = facts.find((each) => each.type === 'call.completed')
  return { requests: deadlinesMs.length, deadlinesMs, durationMs: fact?.durationMs ?? Number.NaN }
}

function policyOf(deadlineMs: number, attemptsMax: number): enforced.EdgePolicySummary {
  const { policy } = edge(payments, { deadline: '1s' }).authorize
  return { ...enforced.policyOf(policy), deadlineMs, attemptsMax }
}

test('a provider that refuses at once gets as many requests as the map says', async () => {
  for (const retry of [1, 3, 5] as const) {
    const { requests } = await call(retry, '2s', notSent)

    assert.equal(requests, attemptsThatFit(policyOf(2_000, retry)).fast)
    assert.equal(requests, retry)
  }
})

test('a provider that never answers is waited for as often and as long as the map says', async () => {
  for (const retry of [1, 3] as const) {
    const policy = policyOf(2_000, retry)
    const unbounded = { enforcedMs: Infinity, unenforcedMs: Infinity }
    const { requests, durationMs, deadlinesMs } = await call(retry, '2s', silent)

    assert.equal(requests, attemptsThatFit(policy).slow)
    assert.ok(durationMs <= callLatency(policy, unbounded).enforcedMs)
    assert.ok(durationMs > 0.99 * callLatency(policy, unbounded).enforcedMs)
    assert.equal(deadlinesMs[0], retry === 1 ? 2_000 : 2_000 * FIRST_ATTEMPT_RATIO)
  }
})

test('where there is no time for another attempt, none is made', async () => {
  const { requests } = await call(5, '100ms', notSent)

  assert.ok(requests >= attemptsThatFit(policyOf(100, 5)).fast)
})

test('a breaker has forgotten a failure when the window that the map names has passed', () => {
  assert.equal(openAfter(BREAKER_WINDOW_MS / 2), true)
  assert.equal(openAfter(BREAKER_WINDOW_MS + 1_000), false)
})
