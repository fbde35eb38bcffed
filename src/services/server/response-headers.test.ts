/**
 * Tests `advertised-policy-is-sufficient` by running callers that send at random times allowed by `RateLimit-Policy`
 * against the real rate limiter.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { RateLimiter } from '../../core/runtime/rate-limit.ts'
import { formatRateLimitPolicy } from './response-headers.ts'

test('advertised-policy-is-sufficient: a caller that follows the advertised policy is never rate limited', async () => {
  const quotas = fc.record({
    perSecond: fc.double({ min: 0.1, max: 500, noNaN: true }),
    burst: fc.integer({ min: 1, max: 20 }),
  })
  const gaps = fc.array(fc.double({ min: 0, max: 1, noNaN: true }), { maxLength: 200 })
  await fc.assert(
    fc.property(quotas, gaps, (quota, fractions) => {
      const advertised = /^"caller";q=(\d+);w=(\d+)$/.exec(
        formatRateLimitPolicy({ ...quota, scope: 'instance' }),
      )
      const [requestsMax, windowMs] = [Number(advertised?.[1]), 1_000 * Number(advertised?.[2])]
      const limit = new RateLimiter(quota)
      const arrivals: number[] = []
      for (const fraction of fractions) {
        // A caller that has used its quota waits until the window has advanced.
        const freeMs = (arrivals.at(-requestsMax) ?? -windowMs) + windowMs
        const nowMs = Math.max(freeMs, (arrivals.at(-1) ?? 0) + fraction * fraction * windowMs)
        arrivals.push(nowMs)

        assert.ok(
          limit.take('caller', nowMs).isAllowed,
          `request ${arrivals.length} at ${nowMs} ms`,
        )
      }
    }),
  )
})
