import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { RateLimiter } from './rate-limit.ts'

const waits = fc.array(
  fc.oneof(
    { weight: 4, arbitrary: fc.constant(0) },
    { weight: 2, arbitrary: fc.double({ min: 0, max: 40, noNaN: true }) },
    { weight: 1, arbitrary: fc.constant(60_000) },
  ),
  { maxLength: 200 },
)
const rate = fc.record({
  perSecond: fc.integer({ min: 1, max: 200 }),
  burst: fc.integer({ min: 1, max: 5 }),
})

test('accepted-requests-follow-the-rate: no window of any length admits more than the burst and rate allow', async () => {
  await fc.assert(
    fc.property(rate, waits, (options, waitsMs) => {
      const limit = new RateLimiter(options)
      const accepted: number[] = []
      let nowMs = 0
      for (const waitMs of waitsMs) {
        nowMs += waitMs
        if (limit.take('a', nowMs).isAllowed) accepted.push(nowMs)
      }
      for (const [first, fromMs] of accepted.entries())
        for (const [more, toMs] of accepted.slice(first).entries()) {
          const bound = options.burst + ((toMs - fromMs) * options.perSecond) / 1_000
          assert.ok(more + 1 <= bound + 1e-6)
        }
    }),
    { numRuns: 50 },
  )
})

test('accepted-requests-follow-the-rate: crossing a second boundary does not reset the limit', () => {
  const limit = new RateLimiter({ perSecond: 100, burst: 100 })
  let accepted = 0
  for (const nowMs of [968, 1_031])
    for (let requests = 0; requests < 200; requests += 1)
      if (limit.take('a', nowMs).isAllowed) accepted += 1

  assert.equal(accepted, 106)
})

test('accepted-requests-follow-the-rate: an idle hour accumulates no more than the burst', () => {
  const limit = new RateLimiter({ perSecond: 100, burst: 3 })
  limit.take('a', 0)
  const requests = Array.from({ length: 10 }, () => limit.take('a', 3_600_000).isAllowed)

  assert.equal(requests.filter((isAllowed) => isAllowed).length, 3)
})

test('rate-limited-request-costs-nothing: a rejection costs nothing, and the request is accepted after its Retry-After', async () => {
  await fc.assert(
    fc.property(rate, fc.nat({ max: 50 }), (options, extraRequests) => {
      const limit = new RateLimiter(options)
      let last = limit.take('a', 1_000)
      while (last.isAllowed) last = limit.take('a', 1_000)
      for (let again = 0; again < extraRequests; again += 1) limit.take('a', 1_000)

      const early = limit.take('a', 1_000 + last.retryAfterMs * 0.99 - 1e-3)
      const due = limit.take('a', 1_000 + last.retryAfterMs)

      assert.equal(early.isAllowed, false)
      assert.equal(due.isAllowed, true)
    }),
  )
})

test('remaining-is-exact: exactly the remaining number of requests is accepted at the same instant', async () => {
  await fc.assert(
    fc.property(rate, waits, (options, waitsMs) => {
      const limit = new RateLimiter(options)
      let nowMs = 0
      let { remaining } = limit.take('a', nowMs)
      for (const waitMs of waitsMs) {
        nowMs += waitMs
        remaining = limit.take('a', nowMs).remaining
      }
      for (let each = remaining; each > 0; each -= 1)
        assert.equal(limit.take('a', nowMs).isAllowed, true)
      assert.equal(limit.take('a', nowMs).isAllowed, false)
    }),
    { numRuns: 50 },
  )
})

test('the bucket is full after its refill time, regardless of rejections in between', () => {
  const limit = new RateLimiter({ perSecond: 10, burst: 5 })
  for (let requests = 0; requests < 9; requests += 1) limit.take('a', 0)

  assert.equal(limit.take('a', 500).remaining, 4)
})

test('rate-limit-keys-are-bounded: keys are independent and bounded, and the least recently used one is evicted', () => {
  const limit = new RateLimiter({ perSecond: 1, burst: 1, keysMax: 2 })
  limit.take('a', 0)
  limit.take('b', 1)
  limit.take('a', 2)

  limit.take('c', 3)

  assert.equal(limit.keys(), 2)
  assert.equal(limit.take('a', 4).isAllowed, false)
  assert.equal(limit.take('b', 5).isAllowed, true)
})

test('rate-limit-keys-are-bounded: full buckets are evicted during other requests, before the key limit is reached', () => {
  const limit = new RateLimiter({ perSecond: 100, burst: 1 })
  for (let key = 0; key < 1_000; key += 1) limit.take(`key ${key}`, key)

  assert.ok(limit.keys() <= 11, `${limit.keys()} keys are stored`)
})

test('backward-clock-grants-nothing: a clock that moves backward does not allow extra requests', () => {
  const limit = new RateLimiter({ perSecond: 1, burst: 1 })
  limit.take('a', 3_600_000)

  assert.equal(limit.take('a', 0).isAllowed, false)
  assert.equal(limit.take('a', 3_600_999).isAllowed, false)
  assert.equal(limit.take('a', 3_601_000).isAllowed, true)
})
