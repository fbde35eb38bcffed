/**
 * What an answer tells beside its content: what is left of the caller's quota, and where its time went.
 *
 * Intuition: who knows how much he may still ask need not be refused to learn it. How long a request waited
 * and worked is of use to whoever looks for lost time, and to whoever guesses what a service holds by how
 * long it looks for it. So the quota is told where there is one, and the time only where that was declared.
 *
 * Invariants:
 *   T1. A service that declares neither has no hop here, and its answers no header more.
 *   T2. Who keeps to `RateLimit-Policy` is never refused for asking too often.
 *   T3. Nobody is invited earlier than whoever refused him said, and those who were refused together are
 *       invited for different seconds.
 *
 * Source: draft-ietf-httpapi-ratelimit-headers-12, whose section on resource exhaustion asks for the spread; W3C
 * Server Timing.
 */
import type { Quota } from '../../model/index.ts'
import { randomInteger } from '../../world/index.ts'
import type { Entrance, Step } from './types.ts'
import { header } from '../protocol/headers.ts'

/** Up to this share of a pause is added to it, rounded up: the header knows nothing less than a second. */
export const SPREAD_SHARE = 0.1

/** Gives each who is told to come back a second of his own: strangers return at the very moment that they were told. */
export function spread({ site }: Entrance): Step {
  const { random } = site.world
  return {
    back: (_incoming, reply) => {
      const named = reply?.headers[header.retryAfter]
      if (reply === undefined || named === undefined) return
      const seconds = Number(named)
      const more = randomInteger(random, 1 + Math.ceil(seconds * SPREAD_SHARE))
      reply.headers[header.retryAfter] = String(seconds + more)
    },
  }
}

/** Writes both, where they are declared. */
export function telling({ site }: Entrance): Step | undefined {
  const { quota, tellsTiming } = site.service
  if (quota === undefined && !tellsTiming) return undefined
  const policy = quota === undefined ? undefined : policyOf(quota)
  return {
    back: ({ quotaLeft, stay, beganMs }, reply, nowMs) => {
      if (reply === undefined) return
      if (policy !== undefined && quotaLeft !== undefined) {
        reply.headers[header.rateLimitPolicy] = policy
        reply.headers[header.rateLimit] = `"caller";a=${quotaLeft}`
      }
      // Who was refused before he had a place took no time of anybody.
      if (tellsTiming && stay !== undefined)
        reply.headers[header.serverTiming] = timing(stay.waitedMs, nowMs - beganMs)
    },
  }
}

/**
 * A bucket of `burst` is full again after `burst / perSecond` seconds, so that whoever asks `burst` times in
 * any such window finds it filled. Rounded up, because a window has whole seconds.
 */
export function policyOf({ burst, perSecond }: Required<Quota>): string {
  return `"caller";q=${burst};w=${Math.ceil(burst / perSecond)}`
}

/** Whatever is no waiting in a queue of this service is its work: the body, the neighbours, the database. */
function timing(waitedMs: number, tookMs: number): string {
  return `queue;dur=${waitedMs.toFixed(1)}, handler;dur=${(tookMs - waitedMs).toFixed(1)}`
}
