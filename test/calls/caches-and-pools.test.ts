/**
 * Tests that edges do not have the cache and pool defects that are found in other libraries. The
 * first comment in each test describes the original defect.
 *
 * The 22 numbered defects in this folder were measured in November 2026 in opossum, cockatiel,
 * undici, rate-limiter-flexible and p-limit.
 */
import assert from 'node:assert/strict'
import dns from 'node:dns'
import { syncBuiltinESMExports } from 'node:module'
import { mock, test } from 'node:test'
import { contract } from '../../src/calls/model/contract.ts'
import { edge } from '../../src/calls/model/edge.ts'
import { type Quota, service } from '../../src/services/model/service.ts'
import { sql } from '../../src/core/model/executor.ts'
import { RateLimiter } from '../../src/core/runtime/rate-limit.ts'
import { createSharedLookup } from '../../src/calls/http/dns-lookup.ts'
import type { ManualWorld } from '../support/manual-world.ts'
import { payments } from '../support/payments.ts'
import { json, notSent, startScripted, neverRespond } from '../support/scripted-server.ts'
import {
  account,
  callRepeatedly,
  balanceHandler,
  codeOf,
  startInstances,
  createAbortableEdge,
  createSlowUpstream,
} from './support/fixtures.ts'

test('15: aborting the first caller does not cancel a request that other callers share', async () => {
  // Coalesced callers were canceled together with the caller whose request they shared.
  const ref: { world?: ManualWorld } = {}
  const slow = createSlowUpstream(() => ref.world ?? assert.fail('the world is not set'), 100)
  const { world, callBalance } = await createAbortableEdge(slow.handler, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { cache: { maxAge: '1s' } } },
  })
  ref.world = world
  const controller = new AbortController()
  const first = callBalance(controller.signal)
  await world.advance(0)
  const second = callBalance()
  await world.advance(10)

  controller.abort()

  const results = await world.run(Promise.all([first, second]))
  assert.deepEqual(
    results.map(({ kind }) => kind),
    ['unknown', 'ok'],
  )
  assert.equal(slow.counts.requests, 1)
})

test('16: fifty callers of an unresolved host name share one DNS lookup', async () => {
  // Each of fifty concurrent requests ran its own DNS lookup on a pool of four threads.
  const pendingLookups: (() => void)[] = []
  const lookups = mock.method(
    dns,
    'lookup',
    (...[, , callback]: Parameters<ReturnType<typeof createSharedLookup>>) => {
      pendingLookups.push(() => callback(null, '127.0.0.1', 4))
    },
  )
  syncBuiltinESMExports()
  const lookup = createSharedLookup()
  const found: unknown[] = []

  for (let n = 0; n < 50; n += 1) lookup('payments', {}, (_, address) => found.push(address))
  for (const complete of pendingLookups) complete()
  lookup('payments', {}, () => undefined)

  lookups.mock.restore()
  syncBuiltinESMExports()
  assert.deepEqual(
    [pendingLookups.length, found.length],
    [2, 50],
    'expected one shared lookup and one later lookup',
  )
})

test('17: an address that refuses connections is avoided', async () => {
  // A dead address stayed in rotation. With two addresses, every second request failed until a
  // restart.
  const { world, call } = await startInstances(notSent, balanceHandler)
  const paymentsEdge = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { breaker: false } },
  })

  const codes = await callRepeatedly(world, 100, async () =>
    call.outcome(paymentsEdge.balance, account),
  )

  const toDead = world.network.sent.filter(({ origin }) => origin.endsWith(':1')).length
  assert.deepEqual(new Set(codes), new Set(['ok']))
  assert.ok(toDead <= 10, `${toDead} of 100 requests went to the dead address`)
})

test('18: the queue for a connection is bounded in length and in time', async () => {
  // The pool's queue was unbounded, so a hung upstream exhausted the memory of its callers.
  const { world, call } = await startScripted(neverRespond)
  const bounded = edge(payments, {
    only: 'all',
    deadline: '1s',
    concurrency: { perInstance: 8, queue: 4, queueTimeout: '50ms' },
    ops: { balance: { retry: { maxAttempts: 1 }, breaker: false } },
  })

  const calls = Array.from({ length: 1_000 }, async () => call.outcome(bounded.balance, account))
  await world.advance(60)
  const sent = world.network.sent.length
  const codes = (await world.run(Promise.all(calls))).map(codeOf)

  assert.equal(sent, 8)
  assert.equal(codes.filter((code) => code === 'HF_BULKHEAD_FULL').length, 992)
})

test('19: concurrent callers refresh an expired cache entry once', async () => {
  // Every caller of an expired entry sent a request to the origin, even during a refresh.
  const ref: { world?: ManualWorld } = {}
  const slow = createSlowUpstream(() => ref.world ?? assert.fail('the world is not set'), 100)
  const { world, call } = await startScripted(slow.handler)
  ref.world = world
  const cached = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { cache: { maxAge: '1s' } } },
  })
  await world.run(call.outcome(cached.balance, account))
  await world.advance(2_000)

  const calls = Array.from({ length: 100 }, async () => call.outcome(cached.balance, account))
  await world.run(Promise.all(calls))
  await world.advance(1_000)

  assert.equal(slow.counts.requests, 2)
})

test('20: an invalid response does not replace a valid cached response, which is served instead', async () => {
  // A proxy's error page with status 200 was cached. Also, a caller that timed out got nothing even
  // though a stale response was available.
  const { world, call } = await startScripted(
    balanceHandler,
    json(200, { cents: 'many' }),
    neverRespond,
  )
  const cached = edge(payments, {
    only: 'all',
    deadline: '200ms',
    ops: {
      balance: { retry: { maxAttempts: 1 }, cache: { maxAge: '1s', staleWhileRevalidate: '1ms' } },
    },
  })
  await world.run(call.outcome(cached.balance, account))
  await world.advance(5_000)

  const garbage = await world.run(call.outcome(cached.balance, account))
  const late = await world.run(call.outcome(cached.balance, account))

  for (const outcome of [garbage, late]) {
    assert.ok(outcome.kind === 'ok' && outcome.degraded, outcome.kind)
    assert.deepEqual(outcome.value, { cents: 5 })
  }
})

/**
 * Offers more requests than the quota allows and returns the most that are admitted in any one
 * second.
 */
function measurePeakRate(quota: Required<Quota>): number {
  const limit = new RateLimiter(quota)
  const accepted: number[] = []
  for (let atMs = 0; atMs < 3_000; atMs += 1)
    for (let n = 0; n < 5; n += 1) if (limit.take('caller', atMs).isAllowed) accepted.push(atMs)
  return Math.max(
    ...accepted.map((from) => accepted.filter((at) => at >= from && at < from + 1_000).length),
  )
}

test('21: no one-second window admits more than the burst plus the rate', () => {
  // A fixed one-second window admitted 199 requests around its boundary, with a limit of 100.
  const database = sql({ migrations: new URL('file:///nowhere/') })
  const { quota } = service(contract('shop', {}), database, {
    handlers: {},
    quota: { perSecond: 100 },
  })
  assert.ok(measurePeakRate({ perSecond: 100, burst: 1, scope: 'instance' }) <= 101)
  assert.ok(quota !== undefined && measurePeakRate(quota) <= quota.burst + 100)
})

test('22: a queued call is not started if its caller has aborted', async () => {
  // Canceled queue entries still ran when they reached the front of the queue.
  const ref: { world?: ManualWorld } = {}
  const slow = createSlowUpstream(() => ref.world ?? assert.fail('the world is not set'), 30)
  const { world, callBalance } = await createAbortableEdge(slow.handler, {
    only: 'all',
    deadline: '1s',
    concurrency: { perInstance: 1, queue: 5, queueTimeout: '100ms' },
  })
  ref.world = world
  const controller = new AbortController()
  const first = callBalance()
  await world.advance(0)
  const waiting = [callBalance(controller.signal), callBalance(controller.signal)]
  await world.advance(0)

  controller.abort()
  await world.run(Promise.all([first, ...waiting]))
  await world.advance(1_000)

  assert.equal(slow.counts.requests, 1)
})
