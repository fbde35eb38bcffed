/**
 * The rate limiting stages, which enforce a caller's quota per instance and, if declared, across
 * all instances.
 *
 * A caller that exceeds the quota on one instance also exceeds it globally. Each instance therefore
 * checks its own in-memory count first, and checks the global count only for requests that pass.
 * Even under a flood, each instance queries the database at no more than the declared rate.
 *
 * Invariants:
 *   rate-limited-bodies-stay-unread: A rejected request's body is not read, and the response reports that it had no
 *     effect.
 *   global-rate-limit-fails-open: If the global count cannot be read in time, only the per-instance limit applies. No
 *     request is rejected because the count is unavailable.
 */
import { RateLimiter } from '../../core/runtime/rate-limit.ts'
import { takeQuota } from '../../core/db/rate-limit-store.ts'
import { accountOf, type ServerContext, type RequestContext, type Interceptor } from './types.ts'
import type { Reply } from '../../core/http/problem-details.ts'
import {
  type PrebuiltRejection,
  prebuildRejection,
} from '../../calls/protocol/prebuilt-rejections.ts'

/**
 * The longest wait for the global count, in milliseconds. The count is a row in the service's
 * database.
 */
export const SHARED_QUOTA_WAIT_MS_MAX = 250

/** Rejects a caller that exceeds its quota on this instance. */
export function quota(server: ServerContext): Interceptor | undefined {
  const take = getLocalQuota(server)
  if (take === undefined) return undefined
  return {
    onRequest: (incoming) => {
      // Counting a new credential by its address would make users behind one proxy share a quota.
      const isDeferred = incoming.credentials !== undefined && incoming.account === undefined
      return isDeferred ? undefined : take(incoming)
    },
  }
}

/** Counts the requests whose account was unknown in the `quota` stage. */
export function deferredQuota(server: ServerContext): Interceptor | undefined {
  const take = getLocalQuota(server)
  if (take === undefined || server.serviceContext.service.authenticators.length === 0)
    return undefined
  return {
    onRequest: (incoming) => (incoming.quotaRemaining === undefined ? take(incoming) : undefined),
  }
}

type LocalQuota = (incoming: RequestContext) => Reply | undefined

/** The counts of each server, which both stages share. */
const localQuotas = new WeakMap<ServerContext, LocalQuota>()

function getLocalQuota(server: ServerContext): LocalQuota | undefined {
  const { quota: declared } = server.serviceContext.service
  if (declared === undefined) return undefined
  return localQuotas.getOrInsertComputed(server, () => createLocalQuota(declared))
}

function createLocalQuota(declared: { perSecond: number; burst: number }): LocalQuota {
  // Public clients have a separate limiter, so that requests from many addresses cannot evict the
  // counts of internal callers.
  const internalRate = new RateLimiter(declared)
  const publicRate = new RateLimiter(declared)
  const reject = prebuildQuotaRejection(declared)
  return (incoming) => {
    const rate = incoming.publicAddress === undefined ? internalRate : publicRate
    const result = rate.take(accountOf(incoming), incoming.startedMs)
    incoming.quotaRemaining = result.remaining
    return result.isAllowed ? undefined : reject(result.retryAfterMs)
  }
}

/** Rejects a caller that exceeds its quota across all instances, if the quota's scope is global. */
export function sharedQuota({ serviceContext }: ServerContext): Interceptor | undefined {
  const { quota: declared } = serviceContext.service
  if (declared?.scope !== 'global') return undefined
  const reject = prebuildQuotaRejection(declared)
  const checkGlobalQuota = async (incoming: RequestContext): Promise<Reply | undefined> => {
    const { deadline } = incoming
    const caller = accountOf(incoming)
    const timeoutMs = Math.min(SHARED_QUOTA_WAIT_MS_MAX, Math.max(1, deadline.remainingMs()))
    const waitMs = await takeQuota(
      serviceContext.database,
      { caller, ...declared },
      timeoutMs,
    ).catch(() => 0)
    if (waitMs === 0) return undefined
    incoming.quotaRemaining = 0
    return reject(waitMs)
  }
  return { onRequest: checkGlobalQuota }
}

function prebuildQuotaRejection({
  perSecond,
  burst,
}: {
  perSecond: number
  burst: number
}): PrebuiltRejection {
  return prebuildRejection('HF_QUOTA_EXCEEDED', {
    detail: `each caller is limited to ${perSecond} requests per second, with bursts of ${burst}`,
    retryHint: 'later',
  })
}
