/**
 * Fixed limits and defaults that the runtime enforces and the map uses in its analysis.
 */
import { exponentialBackoffMs } from '../base/async/exponential-backoff.ts'

/** The deadline of a request that does not specify one, in milliseconds. */
export const DEADLINE_MS_DEFAULT = 5_000

/**
 * The longest deadline that a service accepts, in milliseconds. A longer one is reduced to this.
 */
export const DEADLINE_MS_MAX = 60_000

/** The most requests that one process has in flight. It bounds memory use, not throughput. */
export const REQUESTS_IN_FLIGHT_MAX = 256

/**
 * The fraction of a call's deadline that the first of several attempts gets. It leaves time for a
 * retry, and is more than half so that few slow but healthy requests time out and are sent twice.
 */
export const FIRST_ATTEMPT_RATIO = 0.6

/** The length of a circuit breaker's sliding window, in milliseconds. */
export const BREAKER_WINDOW_MS = 10_000

/** The time that an event's handler has once it has started, in milliseconds. */
export const DELIVERY_MS_MAX = 10_000

/** The time that an event's transaction has even if the prepare phase has left it less, in milliseconds. */
export const AFTER_PREPARE_MS_MIN = 2_000

/**
 * The longest delay before a call's first retry, in milliseconds. If 1,000 calls fail at once,
 * about 130 of them retry in the busiest 10 ms. With half this value, about 230 do.
 */
export const BACKOFF_BASE_MS = 100

/** The longest delay before any retry of a call, in milliseconds. */
export const BACKOFF_CAP_MS = 1_000

/**
 * The upper bound of the jittered delay before retry number `retry` (1 is the first), in
 * milliseconds.
 */
export function backoffMsMax(retry: number): number {
  return exponentialBackoffMs(BACKOFF_BASE_MS, retry - 1, BACKOFF_CAP_MS)
}

/**
 * The default retention of idempotency keys, in milliseconds. It outlasts any retry, redrive or
 * dispute.
 */
export const RETENTION_MS_DEFAULT: number = 366 * 86_400_000
