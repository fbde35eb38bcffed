/**
 * The load shedding stages, which reject requests when the service is overloaded. They run before
 * the body is read and use prebuilt responses, so a rejection takes a few microseconds and
 * guarantees that the request had no effect.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { REQUESTS_IN_FLIGHT_MAX } from '../../core/model/limits.ts'
import { admissionLevel } from '../../calls/protocol/criticality.ts'
import { type ServerContext, toPendingRequest, type Interceptor } from './types.ts'
import { prebuildRejection } from '../../calls/protocol/prebuilt-rejections.ts'

/**
 * The maximum number of in-flight requests whose bodies are still arriving, so that slow senders
 * leave room for other requests.
 */
export const UPLOADS_MAX = 192

/** Under overload, admits the fraction of requests that can be served, most critical first. */
export function admission({
  serviceContext,
  loadMonitor,
  publicPolicy,
}: ServerContext): Interceptor {
  const { random } = serviceContext.world
  const nextRandom = (): number => random.float()
  const controller = loadMonitor.admission
  const reject = prebuildRejection('HF_OVERLOADED', {
    detail: 'the service is overloaded and is shedding its least critical requests',
    retryHint: 'elsewhere',
  })
  return {
    onRequest: ({ startedMs: nowMs, criticality, userPriority, trace, deadline, client }) => {
      const level = admissionLevel(criticality, userPriority, trace.traceId)
      // The shortest deadline determines how much delay is tolerated for all requests. A deadline
      // that a public client shortened is ignored, so that one client cannot cause shedding for
      // everyone.
      const remainingMs =
        client?.hasShortDeadline === true ? publicPolicy.timeoutMs : deadline.atMs - nowMs
      const arrival = { level, nowMs, oldestWaitMs: loadMonitor.stallMs(nowMs), remainingMs }
      return controller.tryAdmit(arrival, nextRandom) ? undefined : reject()
    },
  }
}

const EVICTED = {
  detail:
    'the request had waited longest in the queue and was evicted in favor of one that can meet its deadline',
  retryHint: 'elsewhere',
} as const

/**
 * Counts an admitted request until its work has ended. Admitting it may evict a waiting request.
 */
export function inFlightSlot({ loadMonitor }: ServerContext): Interceptor {
  const rejectEvicted = prebuildRejection('HF_DEADLINE_EXPIRED', EVICTED)
  return {
    onRequest: (incoming) => {
      const pending = toPendingRequest(incoming)
      const onEvicted = (): void =>
        incoming.continuation?.respondEarly(
          // The prebuilt response reports no effect, which is wrong if a dependency may have acted
          // on this request.
          incoming.hasCalledCommand
            ? new HoldfastError('HF_DEADLINE_EXPIRED', EVICTED)
            : rejectEvicted(),
        )
      // No earlier stage waits, so the arrival time is still the current time.
      incoming.admitted = loadMonitor.enter(pending, onEvicted, incoming.startedMs)
      return undefined
    },
    onResponse: ({ admitted }, _reply, nowMs) => {
      if (admitted !== undefined) loadMonitor.leave(admitted, nowMs)
    },
  }
}

/** Bounds the requests in progress, separately for public and internal traffic. */
export function limit({ drainState, transfers }: ServerContext): Interceptor {
  const reject = prebuildRejection('HF_OVERLOADED', {
    detail: `${REQUESTS_IN_FLIGHT_MAX} requests are in flight, which is the limit for one process`,
    retryHint: 'elsewhere',
  })
  let publicInFlight = 0
  return {
    onRequest: ({ publicAddress }) => {
      if (publicAddress === undefined)
        return drainState.inFlight - publicInFlight <= REQUESTS_IN_FLIGHT_MAX ? undefined : reject()
      if (publicInFlight - transfers.uploads >= REQUESTS_IN_FLIGHT_MAX) return reject()
      publicInFlight += 1
      return undefined
    },
    onResponse: ({ publicAddress }) => {
      if (publicAddress !== undefined) publicInFlight -= 1
    },
  }
}
