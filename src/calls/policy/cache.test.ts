import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { ResponseCache, type CacheDecision, type InFlightRequest } from './cache.ts'

const middle = (): number => 0.5

function createCache(entriesMax = 1_000): ResponseCache<number> {
  return new ResponseCache({
    maxAgeMs: 1_000,
    staleWhileRevalidateMs: 10_000,
    staleIfErrorMs: 60_000,
    entriesMax,
  })
}

function lookup(cache: ResponseCache<number>, nowMs: number, key = 'a'): CacheDecision<number> {
  return cache.lookup({ key, nowMs, untilMs: nowMs + 500 })
}

function expectLead(decision: CacheDecision<number>): InFlightRequest {
  assert.ok('lead' in decision, `the decision is ${decision.decision}`)
  return decision.lead
}

function fill(cache: ResponseCache<number>, value: number, nowMs: number, key = 'a'): void {
  cache.recordResponse(expectLead(lookup(cache, nowMs, key)), value, nowMs, middle)
}

test('misses-share-one-request: a thousand concurrent misses send one request and share its response', () => {
  const cache = createCache()
  const decisions = Array.from({ length: 1_000 }, () => lookup(cache, 0))

  assert.equal(decisions.filter(({ decision }) => decision === 'lead').length, 1)
  assert.equal(decisions.filter(({ decision }) => decision === 'join').length, 999)
  const [first] = decisions
  assert.ok(first)
  cache.recordResponse(expectLead(first), 7, 10, middle)
  assert.deepEqual(lookup(cache, 10), { decision: 'serve', value: 7, isStale: false })
})

test('misses-share-one-request: a stale response is served to all callers while one of them refreshes it', () => {
  const cache = createCache()
  fill(cache, 7, 0)

  const decisions = Array.from({ length: 50 }, () => lookup(cache, 1_000))

  assert.equal(decisions.filter(({ decision }) => decision === 'serve-and-refresh').length, 1)
  assert.equal(decisions.filter((each) => 'value' in each && each.value === 7).length, 50)
})

test('last-waiter-cancels-the-request: a shared request is canceled only when its last waiter leaves', () => {
  const cache = createCache()
  const request = expectLead(lookup(cache, 0))
  const joined = cache.lookup({ key: 'a', nowMs: 0, untilMs: 2_000 })
  assert.equal(joined.decision, 'join')
  assert.equal(request.untilMs(), 2_000)

  assert.equal(cache.leave(request), false)
  assert.equal(cache.leave(request), true)

  assert.equal(lookup(cache, 1).decision, 'lead')
})

test('last-waiter-cancels-the-request: a refresh continues when a caller that joined it leaves', () => {
  const cache = createCache()
  fill(cache, 7, 0)
  const refresh = expectLead(lookup(cache, 5_000))
  assert.equal(lookup(cache, 12_000).decision, 'join')

  assert.equal(cache.leave(refresh), false)

  cache.recordResponse(refresh, 8, 12_001, middle)
  assert.deepEqual(lookup(cache, 12_001), { decision: 'serve', value: 8, isStale: false })
})

test('only-current-response-is-cached: a failure is not cached and does not replace an entry', () => {
  const cache = createCache()
  fill(cache, 7, 0)
  cache.recordFailure(expectLead(lookup(cache, 2_000)))

  assert.equal(lookup(cache, 2_001).decision, 'serve-and-refresh')
  assert.deepEqual(cache.staleIfError('a', 2_001), { value: 7, ageMs: 2_001 })
  cache.recordFailure(expectLead(lookup(cache, 20_000, 'b')))
  assert.equal(lookup(cache, 20_001, 'b').decision, 'lead')
})

test('only-current-response-is-cached: the response to a canceled request is discarded', () => {
  const cache = createCache()
  const canceled = expectLead(lookup(cache, 0))
  cache.leave(canceled)
  fill(cache, 8, 1)

  cache.recordResponse(canceled, 7, 2, middle)

  assert.deepEqual(lookup(cache, 3), { decision: 'serve', value: 8, isStale: false })
})

test('entry-age-is-bounded: fresh, stale-while-revalidate and stale-if-error responses stay within their age limits', async () => {
  const roll = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true })
  await fc.assert(
    fc.property(roll, fc.nat({ max: 80_000 }), (sample, ageMs) => {
      const cache = createCache()
      cache.recordResponse(expectLead(lookup(cache, 0)), 7, 0, () => sample)
      const maxAgeMs = 1_000 * (0.9 + 0.2 * sample)

      const decision = lookup(cache, ageMs)
      const staleFallback = cache.staleIfError('a', ageMs)

      assert.equal(decision.decision === 'serve', ageMs < maxAgeMs)
      assert.equal(decision.decision === 'lead', ageMs >= maxAgeMs + 10_000)
      assert.equal(staleFallback === undefined, ageMs >= maxAgeMs + 60_000)
    }),
  )
})

test('entry-age-is-bounded: after the origin fails, the stale response is served for staleIfErrorMs and no longer', () => {
  const cache = createCache()
  fill(cache, 7, 0)
  let served = 0
  for (let nowMs = 500; nowMs < 100_000; nowMs += 500) {
    const decision = lookup(cache, nowMs)
    if ('lead' in decision) cache.recordFailure(decision.lead)
    if ('value' in decision || cache.staleIfError('a', nowMs) !== undefined) served += 1
  }

  assert.equal(served, 121)
})

test('cache-entries-are-bounded: the least recently used entry is evicted', () => {
  const cache = createCache(2)
  fill(cache, 1, 0, 'a')
  fill(cache, 2, 1, 'b')
  lookup(cache, 2, 'a')

  fill(cache, 3, 3, 'c')

  assert.equal(lookup(cache, 4, 'a').decision, 'serve')
  assert.equal(lookup(cache, 4, 'b').decision, 'lead')
  assert.equal(cache.sizes().entries, 2)
})

test('cache-entries-are-bounded: a request above the in-flight limit bypasses the cache', () => {
  const cache = createCache(2)
  lookup(cache, 0, 'a')
  lookup(cache, 0, 'b')

  assert.deepEqual(lookup(cache, 0, 'c'), { decision: 'bypass' })
  assert.equal(cache.sizes().inFlight, 2)
})

test('tenants with different keys do not share entries', () => {
  const cache = createCache()
  fill(cache, 7, 0, 'tenant 1 balance')

  assert.equal(lookup(cache, 1, 'tenant 2 balance').decision, 'lead')
})

test('misses-share-one-request, only-current-response-is-cached, cache-entries-are-bounded: any sequence of events keeps one request per key and respects both limits', async () => {
  const step = fc.record({
    key: fc.constantFrom('a', 'b', 'c', 'd'),
    action: fc.constantFrom('ask', 'ask', 'fill', 'fail', 'leave'),
    waitMs: fc.nat({ max: 3_000 }),
  })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const cache = createCache(3)
      const inFlight = new Map<string, { request: InFlightRequest; waiters: number }>()
      let nowMs = 0
      for (const { key, action, waitMs } of steps) {
        nowMs += waitMs
        const current = inFlight.get(key)
        if (action === 'ask') {
          const decision = lookup(cache, nowMs, key)
          if ('lead' in decision) {
            assert.equal(current, undefined)
            const waiters = decision.decision === 'lead' ? 1 : 0
            inFlight.set(key, { request: decision.lead, waiters })
          } else if (decision.decision === 'join' && current !== undefined) current.waiters += 1
        } else if (action === 'leave' && current !== undefined && current.waiters > 0) {
          current.waiters -= 1
          const isOver = cache.leave(current.request)
          assert.equal(isOver, current.waiters === 0 && !current.request.isRefresh)
          if (isOver) inFlight.delete(key)
        } else if (action !== 'leave' && current !== undefined) {
          if (action === 'fill') cache.recordResponse(current.request, nowMs, nowMs, middle)
          else cache.recordFailure(current.request)
          inFlight.delete(key)
        }
        assert.equal(cache.sizes().inFlight, inFlight.size)
        assert.ok(cache.sizes().entries <= 3 && inFlight.size <= 3)
      }
    }),
  )
})
