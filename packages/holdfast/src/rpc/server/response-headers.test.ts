/**
 * Goal: T2: the rule that a caller is told is one that he can keep. Method: callers who come at any moment
 * that the rule allows, and the rate limit that the service has.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { RateLimit } from '../../policy/index.ts'
import { policyOf } from './response-headers.ts'

test('T2: whoever keeps to the rule that he was told is never refused for asking too often', () => {
  const quotas = fc.record({
    perSecond: fc.double({ min: 0.1, max: 500, noNaN: true }),
    burst: fc.integer({ min: 1, max: 20 }),
  })
  const pauses = fc.array(fc.double({ min: 0, max: 1, noNaN: true }), { maxLength: 200 })
  fc.assert(
    fc.property(quotas, pauses, (quota, shares) => {
      const told = /^"caller";q=(\d+);w=(\d+)$/.exec(policyOf({ ...quota, isShared: false }))
      const [most, windowMs] = [Number(told?.[1]), 1_000 * Number(told?.[2])]
      const limit = new RateLimit(quota)
      const came: number[] = []
      for (const share of shares) {
        // Where he has asked as often as he may, he waits until the window has moved on.
        const freeMs = (came.at(-most) ?? -windowMs) + windowMs
        const nowMs = Math.max(freeMs, (came.at(-1) ?? 0) + share * share * windowMs)
        came.push(nowMs)

        assert.ok(limit.take('caller', nowMs).isAllowed, `the ${came.length}th at ${nowMs} ms`)
      }
    }),
  )
})
