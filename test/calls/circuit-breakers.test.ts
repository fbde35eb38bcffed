/**
 * Tests that edges do not have the circuit breaker defects that are found in other libraries. The
 * first comment in each test describes the original defect.
 *
 * The 22 numbered defects in this folder were measured in November 2026 in opossum, cockatiel,
 * undici, rate-limiter-flexible and p-limit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { wrapFunctions } from '../../src/calls/client/wrap.ts'
import { edge } from '../../src/calls/model/edge.ts'
import { CircuitBreaker } from '../../src/calls/policy/circuit-breaker.ts'
import { ManualWorld } from '../support/manual-world.ts'
import { payments } from '../support/payments.ts'
import { startScripted, neverRespond } from '../support/scripted-server.ts'
import {
  account,
  callRepeatedly,
  balanceHandler,
  codeOf,
  type AnyOutcome,
  failingHandler,
  createSlowUpstream,
} from './support/fixtures.ts'

const noJitter = (): number => 0.5

test('1: a slot is released when the work finishes, not when the caller stops waiting', async () => {
  // A limit of 2 allowed 12 concurrent requests to an upstream that was already too slow for two.
  const world = new ManualWorld()
  // This function ignores its abort signal.
  const slow = createSlowUpstream(() => world, 10_000)
  const two = edge(payments, {
    only: 'all',
    deadline: '100ms',
    concurrency: { perInstance: 2, queue: 0 },
    ops: { balance: { retry: { maxAttempts: 1 }, breaker: false } },
  })
  const wrapped = wrapFunctions(two, { balance: () => slow.run({ cents: 5 }) }, { world })

  const calls: Promise<AnyOutcome>[] = []
  for (let wave = 0; wave < 6; wave += 1) {
    calls.push(wrapped.balance.outcome(account), wrapped.balance.outcome(account))
    await world.advance(150)
  }
  await world.run(Promise.all(calls))

  assert.equal(slow.counts.inFlightMax, 2)
})

test('2: a call that times out does not abort other calls', async () => {
  // All calls shared one AbortController, so a single timeout aborted other customers' healthy
  // requests.
  const ref: { world?: ManualWorld } = {}
  const slow = createSlowUpstream(() => ref.world ?? assert.fail('the world is not set'), 80)
  const { world, call } = await startScripted(neverRespond, slow.handler)
  ref.world = world
  const short = edge(payments, {
    only: 'all',
    deadline: '100ms',
    ops: { balance: { retry: { maxAttempts: 1 } } },
  })

  const late = call.outcome(short.balance, account)
  await world.advance(60)
  const healthy = call.outcome(short.balance, account)

  const results = await world.run(Promise.all([late, healthy]))
  assert.deepEqual(results.map(codeOf), ['HF_CALL_TIMEOUT', 'ok'])
})

test('3: bulkhead rejections never open the circuit', async () => {
  // A burst of local rejections opened the breaker for a healthy upstream.
  const { world, call } = await startScripted(neverRespond, balanceHandler)
  const one = edge(payments, {
    only: 'all',
    deadline: '10s',
    concurrency: { perInstance: 1, queue: 0 },
    ops: { balance: { retry: { maxAttempts: 1 } } },
  })
  const first = call.outcome(one.balance, account)
  await world.advance(0)
  await callRepeatedly(world, 60, async () => call.outcome(one.balance, account))
  await world.run(first)

  assert.equal(codeOf(await world.run(call.outcome(one.balance, account))), 'ok')
})

test('4: one failure does not open a circuit', async () => {
  // With the default settings, the first failed request to a low-traffic service opened the circuit
  // for 30 seconds.
  const { world, call } = await startScripted(failingHandler, balanceHandler)
  const once = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { retry: { maxAttempts: 1 } } },
  })

  const codes = await callRepeatedly(world, 3, async () => call.outcome(once.balance, account))

  assert.deepEqual(codes, ['HF_HANDLER_FAILED', 'ok', 'ok'])
})

test('5: concurrent callers share a response, but a failure is not cached for later callers', async () => {
  // A coalesced failure was replayed to later callers as if their own requests had failed.
  const { world, call } = await startScripted(failingHandler, balanceHandler)
  const cached = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { retry: { maxAttempts: 1 }, cache: { maxAge: '10s' } } },
  })

  const codes = await callRepeatedly(world, 3, async () => call.outcome(cached.balance, account))

  assert.deepEqual(codes, ['HF_HANDLER_FAILED', 'ok', 'ok'])
  assert.equal(world.network.sent.length, 2, 'the response must be cached, but not the failure')
})

test('6: a late success from before the circuit opened does not close it', () => {
  // A straggler closed the half-open circuit, which sent the full load to an upstream that was
  // still down.
  const breaker = new CircuitBreaker({ callsMin: 4, openMs: 1_000, openMsMax: 1_000 })
  const straggler = breaker.tryAcquire(0, noJitter) ?? assert.fail('closed')
  recordFailures(breaker, 4, 0)
  breaker.tryAcquire(1_500, noJitter)

  breaker.record(straggler, 'success', 1_500, noJitter)

  assert.equal(breaker.state(1_500), 'half-open')
})

test('7: failures from an hour ago are not counted', () => {
  // The window advanced only when it was queried, so failures from an hour ago were counted
  // together with a new one.
  const breaker = new CircuitBreaker({ callsMin: 4, openMs: 1_000, openMsMax: 1_000 })
  recordFailures(breaker, 3, 0)

  recordFailures(breaker, 1, 3_600_000)

  assert.equal(breaker.state(3_600_000), 'closed')
})

test('8: a late failure from before the circuit opened does not reopen it', () => {
  // Each straggler from the outage reopened the half-open circuit for another full period.
  const breaker = new CircuitBreaker({ callsMin: 4, openMs: 1_000, openMsMax: 1_000 })
  const straggler = breaker.tryAcquire(0, noJitter) ?? assert.fail('closed')
  recordFailures(breaker, 4, 0)
  const probe = breaker.tryAcquire(1_500, noJitter) ?? assert.fail('expected a half-open probe')

  breaker.record(straggler, 'failure', 1_500, noJitter)

  assert.equal(breaker.state(1_500), 'half-open')
  breaker.record(probe, 'success', 1_510, noJitter)
  assert.notEqual(breaker.state(1_510), 'open')
})

test('9: while a half-open probe is in flight, other calls are rejected immediately', async () => {
  // All callers waited without a limit behind one probe to an unresponsive upstream.
  const steps = [...Array.from({ length: 20 }, () => failingHandler), neverRespond]
  const { world, call } = await startScripted(...steps)
  const once = edge(payments, {
    only: 'all',
    deadline: '5s',
    ops: { balance: { retry: { maxAttempts: 1 } } },
  })
  await callRepeatedly(world, 20, async () => call.outcome(once.balance, account))
  await world.advance(1_300)
  const probe = call.outcome(once.balance, account)
  await world.advance(0)
  const startedAtMs = world.clock.monotonicMs()

  const codes = await callRepeatedly(world, 10, async () => call.outcome(once.balance, account))

  assert.deepEqual(new Set(codes), new Set(['HF_CIRCUIT_OPEN']))
  assert.equal(world.clock.monotonicMs(), startedAtMs)
  await world.run(probe)
})

/** Records `count` failures at `nowMs`. */
function recordFailures(breaker: CircuitBreaker, count: number, nowMs: number): void {
  for (let index = 0; index < count; index += 1) {
    const permit = breaker.tryAcquire(nowMs, noJitter)
    if (permit !== undefined) breaker.record(permit, 'failure', nowMs, noJitter)
  }
}
