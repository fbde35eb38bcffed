/**
 * Classifies a response by whose fault it is, for the request metrics and for objectives.
 */
import type { TelemetryEvent } from '../telemetry/events.ts'

/**
 * - `ok` and `refused`: a result, or a declared business error.
 * - `invalid` and `throttled`: the caller sent something wrong, or exceeded its quota.
 * - `shed` and `failed`: the service was overloaded, or could not do the work.
 */
export const REQUEST_OUTCOMES = ['ok', 'refused', 'invalid', 'throttled', 'shed', 'failed'] as const

/** One of `REQUEST_OUTCOMES`. */
export type RequestOutcome = (typeof REQUEST_OUTCOMES)[number]

/** These have the status 409, but the caller did nothing wrong. */
const SERVER_CONFLICTS = new Set(['HF_DB_LOCK_TIMEOUT', 'HF_DB_CONFLICT', 'HF_LEASE_LOST'])

/**
 * A public client chooses its deadline, and could use up an error budget by sending 1 ms, or by
 * sending its body late. A timeout counts against the service only if such a client left it at least
 * this long.
 */
const FAIR_DEADLINE_MS_MIN = 1_000

type RequestCompleted = Extract<TelemetryEvent, { readonly type: 'request.completed' }>

/** Returns the duration of a request without the time that its client took to send it. */
export function serviceTimeMs({ durationMs, uploadMs = 0 }: RequestCompleted): number {
  return durationMs - uploadMs
}

/** Returns the outcome of a request. */
export function classifyRequest(event: RequestCompleted): RequestOutcome {
  const { status, code } = event
  if (status < 400) return 'ok'
  // Only a declared business error has no error code.
  if (code === undefined) return 'refused'
  if (code === 'HF_OVERLOADED') return 'shed'
  if (status === 429) return 'throttled'
  if (status === 504 && wasHurried(event)) return 'invalid'
  return status >= 500 || SERVER_CONFLICTS.has(code) ? 'failed' : 'invalid'
}

function wasHurried(event: RequestCompleted): boolean {
  const usedMs = serviceTimeMs(event)
  const isSlowUpload = (event.uploadMs ?? 0) > usedMs
  return (event.hasShortDeadline === true || isSlowUpload) && usedMs < FAIR_DEADLINE_MS_MIN
}
