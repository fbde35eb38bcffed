/**
 * The quota of a caller: counted by each instance for itself, and for all of them where that was declared.
 *
 * Intuition: who asks this instance too often asks all of them too often. So each counts on its own first,
 * for nothing, and only who passes is looked up in the count of all. A flood costs the database no more than
 * the declared rate from each instance.
 *
 * Invariants:
 *   Q1. A refusal costs no body and promises that nothing was done.
 *   Q2. While the count of all cannot be read in time, that of each instance alone holds: nobody is refused
 *       for want of a number.
 */
import { RateLimit } from '../../policy/index.ts'
import { takeQuota } from '../../db/index.ts'
import { accountOf, type Entrance, type Incoming, type Step } from './types.ts'
import type { Reply } from '../protocol/problem-details.ts'
import { type Refusal, refusalOf } from '../protocol/prebuilt-rejections.ts'

/** Longest wait for the count of all instances, in ms: it is a row in the service's own database. */
export const SHARED_MS_MAX = 250

/** Refuses a caller that asks this instance more often than its quota allows. */
export function quota({ site }: Entrance): Step | undefined {
  const { quota: declared } = site.service
  if (declared === undefined) return undefined
  // Two tables, so that a flood of addresses cannot evict the counts of internal callers.
  const internalRate = new RateLimit(declared)
  const publicRate = new RateLimit(declared)
  const refusal = tooOften(declared)
  return {
    pass: (incoming) => {
      const rate = incoming.publicAddress === undefined ? internalRate : publicRate
      const taken = rate.take(accountOf(incoming), incoming.beganMs)
      incoming.quotaLeft = taken.remaining
      return taken.isAllowed ? undefined : refusal(taken.retryAfterMs)
    },
  }
}

/** Refuses a caller that asks all instances together more often than that, where it was declared so. */
export function sharedQuota({ site }: Entrance): Step | undefined {
  const { quota: declared } = site.service
  if (declared?.isShared !== true) return undefined
  const refusal = tooOften(declared)
  const counted = async (incoming: Incoming): Promise<Reply | undefined> => {
    const { deadline } = incoming
    const caller = accountOf(incoming)
    const timeoutMs = Math.min(SHARED_MS_MAX, Math.max(1, deadline.remainingMs()))
    const waitMs = await takeQuota(site.database, { caller, ...declared }, timeoutMs).catch(() => 0)
    if (waitMs === 0) return undefined
    incoming.quotaLeft = 0
    return refusal(waitMs)
  }
  return { pass: counted }
}

function tooOften({ perSecond, burst }: { perSecond: number; burst: number }): Refusal {
  return refusalOf('HF_QUOTA_EXCEEDED', {
    detail: `each caller may ask ${perSecond} times a second, ${burst} at once`,
    advice: 'later',
  })
}
