/**
 * Parses the retry hints in an error response. It supports the headers of Holdfast, Envoy, gRPC and
 * Finagle, and the common rate limit headers.
 *
 * These headers carry information that the status code does not. A client that ignores them either
 * retries when that cannot help, or assumes that a request had no effect when it did.
 *
 * Invariants:
 *   own-retry-hint-takes-precedence: Holdfast's own hint takes precedence. If several delays are given, the longest
 *     applies, up to `RETRY_AFTER_MS_MAX`.
 *   bare-503-proves-nothing: A 503 shows that a request had no effect only if it has a retry hint or a delay. Servers
 *     send those when they reject a request, and gateways do not when a connection breaks.
 *   invalid-retry-hints-are-ignored: An invalid value is ignored, except that a gRPC pushback that is not a whole
 *     number means "do not retry".
 *
 * Based on Envoy's router filter and response flags, gRPC proposal A6, Finagle's HttpNackFilter,
 * and draft-ietf-httpapi-ratelimit-headers-12, whose parameter names differ from those of draft 11
 * and earlier.
 */
import type { RetryHint } from '../base/errors/error.ts'
import { parseHttpDateMs } from '../base/world/timestamp.ts'
import { type ErrorClass, type ErrorClassification, classifyStatus } from './status.ts'
import { header, readRetryHint, readRetryAfterMs, RETRY_AFTER_MS_MAX } from './headers.ts'

type Headers = Readonly<Record<string, string | undefined>>

/** Classifies an error response from its status and headers. */
export function classifyResponse(status: number, headers: Headers): ErrorClassification {
  const retryHint = readRetryHint(headers[header.retry]) ?? externalRetryHint(headers)
  const retryAfterMs =
    explicitDelayMs(headers) ?? (status === 429 ? rateLimitResetMs(headers) : undefined)
  const kind = classifyStatus(status) ?? 'unknown'
  if (kind !== 'unavailable') return { kind, retryHint, retryAfterMs }
  const isDeliberate = retryHint !== undefined || retryAfterMs !== undefined
  return { kind: classifyUnavailable(headers, isDeliberate), retryHint, retryAfterMs }
}

function classifyUnavailable(headers: Headers, isDeliberate: boolean): ErrorClass {
  if (isEnvoyConnectionFailure(headers)) return 'unknown'
  if (isDeliberate) return 'busy'
  return mayBeGatewayTimeout(headers) ? 'unknown' : 'unavailable'
}

/**
 * Envoy generates a 503 when its upstream connection breaks, in which case the upstream may have
 * acted. It adds the upstream service time if it received a response, and `x-envoy-overloaded` if
 * it sent nothing.
 */
function isEnvoyConnectionFailure(headers: Headers): boolean {
  const isEnvoy = headers['server']?.endsWith('envoy') === true
  const hasUpstreamResponse = headers['x-envoy-upstream-service-time'] !== undefined
  return isEnvoy && !hasUpstreamResponse && headers['x-envoy-overloaded'] === undefined
}

/**
 * Varnish, Fastly and Heroku's router respond with 503 when the server behind them is too slow, in
 * which case it may have acted. They add `Via`.
 */
function mayBeGatewayTimeout(headers: Headers): boolean {
  return /varnish|vegur|heroku-router/i.test(headers['via'] ?? '')
}

function externalRetryHint(headers: Headers): RetryHint | undefined {
  const pushback = headers[PUSHBACK]
  const isFinal =
    headers['x-envoy-ratelimited'] !== undefined ||
    headers['finagle-http-nonretryable-nack'] !== undefined ||
    (pushback !== undefined && parseWholeNumber(pushback) === undefined)
  if (isFinal) return 'never'
  if (headers['finagle-http-nack'] !== undefined) return 'elsewhere'
  // The proxy itself is overloaded. It is in front of every instance, so trying another instance
  // would not help.
  return headers['x-envoy-overloaded'] === undefined ? undefined : 'later'
}

const PUSHBACK = 'grpc-retry-pushback-ms'

/** Returns the longest delay that a header states explicitly, in milliseconds. */
function explicitDelayMs(headers: Headers): number | undefined {
  const afterMs = readRetryAfterMs(headers[header.retryAfter], headers[header.date])
  const pushbackMs = parseWholeNumber(headers[PUSHBACK])
  if (afterMs === undefined && pushbackMs === undefined) return undefined
  return Math.min(Math.max(afterMs ?? 0, pushbackMs ?? 0), RETRY_AFTER_MS_MAX)
}

/** A reset value of at least this size is a Unix timestamp in seconds, not a duration. */
const TIMESTAMP_S_MIN = 1_000_000_000

/** Returns the time until an exhausted rate limit resets, in milliseconds. */
function rateLimitResetMs(headers: Headers): number | undefined {
  const limits = headers[header.rateLimit]?.split(',') ?? []
  const windowsS = limits
    .filter((limit) => EXHAUSTED.test(limit))
    .map((limit) => parseWindow(limit))
  const resetS = parseWholeNumber(headers['x-ratelimit-reset'] ?? headers['ratelimit-reset'])
  const longestS = Math.max(
    0,
    ...windowsS,
    resetS === undefined ? 0 : secondsUntilReset(resetS, headers),
  )
  return longestS === 0 ? undefined : Math.min(longestS * 1_000, RETRY_AFTER_MS_MAX)
}

/**
 * Matches a limit with no available quota. The parameter is `a`, and was `r` (remaining) up to
 * draft 11.
 */
const EXHAUSTED = /;\s*[ar]=0\s*(?:;|$)/
const WINDOW = /;\s*[wt]=(\d{1,15})\s*(?:;|$)/

function parseWindow(limit: string): number {
  return Number(WINDOW.exec(limit)?.[1] ?? 0)
}

function secondsUntilReset(resetS: number, headers: Headers): number {
  if (resetS < TIMESTAMP_S_MIN) return resetS
  const nowMs = parseHttpDateMs(headers[header.date] ?? '')
  return nowMs === undefined ? 0 : Math.max(0, resetS - nowMs / 1_000)
}

function parseWholeNumber(text: string | undefined): number | undefined {
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined
}
