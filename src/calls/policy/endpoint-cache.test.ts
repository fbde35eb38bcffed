import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { EndpointCache } from './endpoint-cache.ts'

const middle = (): number => 0.5

/** Creates a cache that resolved to these addresses at 0 ms. */
function createCache(...addresses: readonly string[]): EndpointCache {
  const cache = new EndpointCache()
  cache.beginLookup(0)
  cache.recordResult({ addresses }, 0, middle)
  return cache
}

function resolveTo(cache: EndpointCache, addresses: readonly string[], nowMs: number): void {
  cache.beginLookup(nowMs)
  cache.recordResult({ addresses }, nowMs, middle)
}

test('last-good-list-is-kept: the addresses are kept while the resolver fails or returns nothing for ten minutes', () => {
  const cache = createCache('a', 'b')

  for (let nowMs = 10_000; nowMs <= 600_000; nowMs += 10_000) {
    cache.beginLookup(nowMs)
    if (nowMs % 20_000 === 0) cache.recordFailure(nowMs, middle)
    else cache.recordResult({ addresses: [] }, nowMs, middle)

    assert.deepEqual(cache.addresses(nowMs), ['a', 'b'])
  }
})

test('last-good-list-is-kept: the addresses expire after an hour without a successful lookup', () => {
  const cache = createCache('a')

  assert.deepEqual(cache.addresses(3_600_000), ['a'])
  assert.deepEqual(cache.addresses(3_600_001), [])
})

test('shrunken-list-needs-confirmation: a much shorter list is accepted only when it is confirmed five seconds later', () => {
  const cache = createCache('a', 'b', 'c', 'd')

  resolveTo(cache, ['a'], 10_000)
  assert.equal(cache.addresses(10_000).length, 4)
  assert.equal(cache.dueMs(), 15_000)
  resolveTo(cache, ['a'], 12_000)
  assert.equal(cache.addresses(12_000).length, 4)
  resolveTo(cache, ['a'], 15_000)

  assert.deepEqual(cache.addresses(15_000), ['a'])
})

test('shrunken-list-needs-confirmation: the confirmation period restarts if the full list reappears in between', () => {
  const cache = createCache('a', 'b', 'c', 'd')

  resolveTo(cache, ['a'], 10_000)
  resolveTo(cache, ['a', 'b', 'c', 'd'], 13_000)
  resolveTo(cache, ['a'], 16_000)

  assert.equal(cache.addresses(16_000).length, 4)
})

test('a list with entirely new addresses is accepted immediately', () => {
  const cache = createCache('old:1', 'old:2', 'old:3')

  resolveTo(cache, ['new:1'], 10_000)

  assert.deepEqual(cache.addresses(10_000), ['new:1'])
})

test('when results alternate between old and new addresses, the latest result is used', () => {
  const cache = createCache('old')

  for (const [index, address] of ['new', 'old', 'new'].entries())
    resolveTo(cache, [address], 10_000 * (index + 1))

  assert.deepEqual(cache.addresses(30_000), ['new'])
})

test('lookups-are-rate-limited: unreachable addresses trigger at most one lookup per second', () => {
  const cache = createCache('a')
  let lookups = 0

  for (let nowMs = 1; nowMs <= 5_000; nowMs += 1) {
    cache.recordUnreachable()
    if (!cache.isDue(nowMs)) continue
    lookups += 1
    cache.beginLookup(nowMs)
    assert.equal(cache.isDue(nowMs), false)
    cache.recordResult({ addresses: ['a'] }, nowMs, middle)
  }

  assert.equal(lookups, 5)
})

test('lookups-follow-the-ttl: the next lookup is due after the TTL, capped at ten seconds, with jitter', async () => {
  await fc.assert(
    fc.property(
      fc.record({
        ttlMs: fc.option(fc.integer({ min: 0, max: 1e6 }), { nil: undefined }),
        roll: fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
      }),
      ({ ttlMs, roll }) => {
        const cache = new EndpointCache()
        cache.beginLookup(0)
        cache.recordResult(
          { addresses: ['a'], ...(ttlMs === undefined ? {} : { ttlMs }) },
          0,
          () => roll,
        )

        const expectedMs = Math.min(Math.max(ttlMs ?? Infinity, 1_000), 10_000)
        assert.ok(cache.dueMs() >= 0.8 * expectedMs && cache.dueMs() <= 1.2 * expectedMs)
      },
    ),
  )
})

test('the same addresses in a different order yield the same array', () => {
  const cache = createCache('b', 'a')
  const before = cache.addresses(0)

  resolveTo(cache, ['a', 'b', 'a'], 10_000)

  assert.equal(cache.addresses(10_000), before)
})
