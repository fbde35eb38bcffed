/**
 * The stages that add rate limit headers to responses, and jitter to `Retry-After`.
 *
 * Rate limit headers let a caller learn its remaining quota without being rejected, so they are
 * sent whenever the service has a quota.
 *
 * Invariants:
 *   no-quota-means-no-headers: A service without a quota skips the headers stage and sends no extra headers.
 *   advertised-policy-is-sufficient: A caller that follows `RateLimit-Policy` is never rate limited.
 *   jitter-never-shortens-retry-after: Jitter never shortens `Retry-After`, and it spreads callers that were rejected
 *     together over different seconds.
 *
 * Based on draft-ietf-httpapi-ratelimit-headers-12, whose section on resource
 * exhaustion recommends the jitter.
 */
import type { Quota } from '../model/service.ts'
import { randomInteger } from '../../core/base/world/random.ts'
import type { ServerContext, Interceptor } from './types.ts'
import { header } from '../../core/http/headers.ts'

/**
 * The maximum jitter as a fraction of the delay. The result is rounded up, because the header has
 * whole seconds.
 */
export const JITTER_RATIO = 0.1

/**
 * Adds random jitter to `Retry-After`, because external clients retry at exactly the time that they
 * are given.
 */
export function retryAfterJitter({ serviceContext }: ServerContext): Interceptor {
  const { random } = serviceContext.world
  return {
    onResponse: (_incoming, reply) => {
      const retryAfter = reply?.headers[header.retryAfter]
      const seconds = Number(retryAfter)
      // A handler can also send a date.
      if (reply === undefined || Number.isNaN(seconds)) return
      const jitter = randomInteger(random, 1 + Math.ceil(seconds * JITTER_RATIO))
      reply.headers[header.retryAfter] = String(seconds + jitter)
    },
  }
}

/** Adds the rate limit headers, if the service declares a quota. */
export function responseHeaders({ serviceContext }: ServerContext): Interceptor | undefined {
  const { quota } = serviceContext.service
  if (quota === undefined) return undefined
  const policy = formatRateLimitPolicy(quota)
  return {
    onResponse: ({ quotaRemaining }, reply) => {
      if (reply === undefined || quotaRemaining === undefined) return
      reply.headers[header.rateLimitPolicy] = policy
      reply.headers[header.rateLimit] = `"caller";a=${quotaRemaining}`
    },
  }
}

/**
 * Formats `RateLimit-Policy`. A bucket of `burst` tokens refills in `burst / perSecond` seconds, so
 * a caller that sends at most `burst` requests in any such window is never limited. The window is
 * rounded up to whole seconds.
 */
export function formatRateLimitPolicy({ burst, perSecond }: Required<Quota>): string {
  return `"caller";q=${burst};w=${Math.ceil(burst / perSecond)}`
}
