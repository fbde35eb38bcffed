/**
 * The stages that add rate limit and server timing headers to responses, and jitter to
 * `Retry-After`.
 *
 * Rate limit headers let a caller learn its remaining quota without being rejected, so they are
 * sent whenever the service has a quota. Timing helps to diagnose latency, but it also enables
 * timing attacks, so it is sent only if the service opts in.
 *
 * Invariants:
 *   T1. A service that declares neither a quota nor server timing skips the headers stage and sends
 *       no extra headers.
 *   T2. A caller that follows `RateLimit-Policy` is never rate limited.
 *   T3. Jitter never shortens `Retry-After`, and it spreads callers that were rejected together
 *       over different seconds.
 *
 * Based on W3C Server Timing and draft-ietf-httpapi-ratelimit-headers-12, whose section on resource
 * exhaustion recommends the jitter.
 */
import type { Quota } from '../../model/index.ts'
import { randomInteger } from '../../base/world/index.ts'
import type { ServerContext, Interceptor } from './types.ts'
import { header } from '../protocol/headers.ts'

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

/** Adds the rate limit and server timing headers, if the service declares them. */
export function responseHeaders({ serviceContext }: ServerContext): Interceptor | undefined {
  const { quota, serverTiming } = serviceContext.service
  if (quota === undefined && !serverTiming) return undefined
  const policy = quota === undefined ? undefined : formatRateLimitPolicy(quota)
  return {
    onResponse: ({ quotaRemaining, admitted, startedMs }, reply, nowMs) => {
      if (reply === undefined) return
      if (policy !== undefined && quotaRemaining !== undefined) {
        reply.headers[header.rateLimitPolicy] = policy
        reply.headers[header.rateLimit] = `"caller";a=${quotaRemaining}`
      }
      // A request that was rejected before admission has no timing to report.
      if (serverTiming && admitted !== undefined)
        reply.headers[header.serverTiming] = formatServerTiming(
          admitted.waitedMs,
          nowMs - startedMs,
        )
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

/**
 * Formats `Server-Timing`. All time outside the queues counts as handler time, including the
 * upload, calls and the database.
 */
function formatServerTiming(waitedMs: number, durationMs: number): string {
  return `queue;dur=${waitedMs.toFixed(1)}, handler;dur=${(durationMs - waitedMs).toFixed(1)}`
}
