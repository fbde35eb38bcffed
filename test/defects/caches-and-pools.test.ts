/**
 * What users of caches and pools suffered elsewhere, and what an edge does instead.
 *
 * The defects of this folder, twenty-two with their numbers, were measured in November 2026 in opossum,
 * cockatiel, undici, rate-limiter-flexible and p-limit.
 */
import assert from 'node:assert/strict'
import dns from 'node:dns'
import { syncBuiltinESMExports } from 'node:module'
import { mock, test } from 'node:test'
import {
  contract,
  edge,
  type Quota,
  service,
  sql,
} from '../../packages/holdfast/src/model/index.ts'
import { RateLimiter } from '../../packages/holdfast/src/policy/index.ts'
import { createSharedLookup } from '../../packages/holdfast/src/adapters/http/dns-lookup.ts'
import type { ManualWorld } from '../support/manual-world.ts'
import { payments } from '../support/payments.ts'
import { json, notSent, startScripted, neverRespond } from '../support/scripted.ts'
import {
  account,
  askOften,
  balanced,
  codeOf,
  instances,
  leavable,
  working,
} from './support/asking.ts'

test('15: the first caller who leaves does not take the answer from those who wait with it', async () => {
  // Callers who asked the same were cancelled with the one whose request they shared.
  const set: { world?: ManualWorld } = {}
  const slow = working(() => set.world ?? assert.fail('no world'), 100)
  const { world, ask } = await leavable(slow.handler, {
    deadline: '1s',
    ops: { balance: { cache: { maxAge: '1s' } } },
  })
  set.world = world
  const leaving = new AbortController()
  const first = ask(leaving.signal)
  await world.advance(0)
  const second = ask()
  await world.advance(10)

  leaving.abort()

  const endings = await world.run(Promise.all([first, second]))
  assert.deepEqual(
    endings.map(({ kind }) => kind),
    ['unknown', 'ok'],
  )
  assert.equal(slow.counts.asked, 1)
})

test('16: fifty callers of a name that nobody has looked up yet are one lookup', async () => {
  // Each of fifty cold requests asked the name server, in a pool of four threads.
  const asked: (() => void)[] = []
  const lookups = mock.method(
    dns,
    'lookup',
    (...[, , told]: Parameters<ReturnType<typeof createSharedLookup>>) => {
      asked.push(() => told(null, '127.0.0.1', 4))
    },
  )
  syncBuiltinESMExports()
  const lookup = createSharedLookup()
  const found: unknown[] = []

  for (let n = 0; n < 50; n += 1) lookup('payments', {}, (_, address) => found.push(address))
  for (const tell of asked) tell()
  lookup('payments', {}, () => undefined)

  lookups.mock.restore()
  syncBuiltinESMExports()
  assert.deepEqual([asked.length, found.length], [2, 50], 'one for all, and a new one later')
})

test('17: an address that refuses connections is left alone', async () => {
  // A dead address stayed in the rotation: of two, every second request failed until somebody restarted.
  const { world, call } = await instances(notSent, balanced)
  const often = edge(payments, { deadline: '1s', ops: { balance: { breaker: false } } })

  const codes = await askOften(world, 100, async () => call.outcome(often.balance, account))

  const toDead = world.network.sent.filter(({ origin }) => origin.endsWith(':1')).length
  assert.deepEqual(new Set(codes), new Set(['ok']))
  assert.ok(toDead <= 10, `${toDead} of 100 to the dead one`)
})

test('18: what waits for a connection is bounded, in number and in time', async () => {
  // The queue of the pool had no bound: a callee that hung took the memory of its callers.
  const { world, call } = await startScripted(neverRespond)
  const bounded = edge(payments, {
    deadline: '1s',
    concurrency: { inFlight: 8, queue: 4, queueTimeout: '50ms' },
    ops: { balance: { maxAttempts: 1, breaker: false } },
  })

  const calls = Array.from({ length: 1_000 }, async () => call.outcome(bounded.balance, account))
  await world.advance(60)
  const sent = world.network.sent.length
  const codes = (await world.run(Promise.all(calls))).map(codeOf)

  assert.equal(sent, 8)
  assert.equal(codes.filter((code) => code === 'HF_BULKHEAD_FULL').length, 992)
})

test('19: a crowd that finds an old answer asks for a new one once', async () => {
  // Each caller of an expired entry asked the origin, also while it was being refreshed.
  const set: { world?: ManualWorld } = {}
  const slow = working(() => set.world ?? assert.fail('no world'), 100)
  const { world, call } = await startScripted(slow.handler)
  set.world = world
  const kept = edge(payments, { deadline: '1s', ops: { balance: { cache: { maxAge: '1s' } } } })
  await world.run(call.outcome(kept.balance, account))
  await world.advance(2_000)

  const crowd = Array.from({ length: 100 }, async () => call.outcome(kept.balance, account))
  await world.run(Promise.all(crowd))
  await world.advance(1_000)

  assert.equal(slow.counts.asked, 2)
})

test('20: an answer that is garbage does not take the place of a good one, which is served instead', async () => {
  // A proxy's error page with status 200 went into the cache; and a caller's own time-out got nothing,
  // though there was an old answer.
  const { world, call } = await startScripted(balanced, json(200, { cents: 'many' }), neverRespond)
  const kept = edge(payments, {
    deadline: '200ms',
    ops: { balance: { maxAttempts: 1, cache: { maxAge: '1s', staleWhileRevalidate: '1ms' } } },
  })
  await world.run(call.outcome(kept.balance, account))
  await world.advance(5_000)

  const garbage = await world.run(call.outcome(kept.balance, account))
  const late = await world.run(call.outcome(kept.balance, account))

  for (const outcome of [garbage, late]) {
    assert.ok(outcome.kind === 'ok' && outcome.degraded, outcome.kind)
    assert.deepEqual(outcome.value, { cents: 5 })
  }
})

/** How many of too many are let through in the busiest second. */
function mostOf(quota: Required<Quota>): number {
  const limit = new RateLimiter(quota)
  const accepted: number[] = []
  for (let atMs = 0; atMs < 3_000; atMs += 1)
    for (let n = 0; n < 5; n += 1) if (limit.take('caller', atMs).isAllowed) accepted.push(atMs)
  return Math.max(
    ...accepted.map((from) => accepted.filter((at) => at >= from && at < from + 1_000).length),
  )
}

test('21: no window of one second lets more than the burst and the rate through', () => {
  // A counter for each calendar second let 199 of 100 through, around its turn.
  const nowhere = sql({ migrations: new URL('file:///nowhere/') })
  const { quota } = service(contract('shop', {}), nowhere, {
    handlers: {},
    quota: { perSecond: 100 },
  })
  assert.ok(mostOf({ perSecond: 100, burst: 1, scope: 'instance' }) <= 101)
  assert.ok(quota !== undefined && mostOf(quota) <= quota.burst + 100)
})

test('22: work whose caller left while it waited is not begun', async () => {
  // Cancelled entries of a queue were run all the same when their turn came.
  const set: { world?: ManualWorld } = {}
  const slow = working(() => set.world ?? assert.fail('no world'), 30)
  const { world, ask } = await leavable(slow.handler, {
    deadline: '1s',
    concurrency: { inFlight: 1, queue: 5, queueTimeout: '100ms' },
  })
  set.world = world
  const leaving = new AbortController()
  const first = ask()
  await world.advance(0)
  const waiting = [ask(leaving.signal), ask(leaving.signal)]
  await world.advance(0)

  leaving.abort()
  await world.run(Promise.all([first, ...waiting]))
  await world.advance(1_000)

  assert.equal(slow.counts.asked, 1)
})
