/**
 * What a failed answer says about another attempt: in our words, and in those of Envoy, gRPC, Finagle and
 * of anybody who counts requests.
 *
 * Intuition: each of them knows something that its status does not say. Whoever cannot read it either asks
 * again where that is useless, or takes for refused what was done.
 *
 * Invariants:
 *   I1. Our own word wins. Of several times that are named the longest holds, and none is longer than
 *       `RETRY_AFTER_MS_MAX`.
 *   I2. A header can take away the promise of a status that nothing was done, and never give one.
 *   I3. What has no meaning is no hint; but a pushback of gRPC that is no number says "do not retry".
 *
 * Source: Envoy's router filter and response flags; gRPC proposal A6; Finagle's HttpNackFilter;
 * draft-ietf-httpapi-ratelimit-headers-12, whose words were others up to -11.
 */
import type { RetryAdvice } from '../../errors/index.ts'
import { momentOfHttp } from '../../world/index.ts'
import { type Thrown, wordOfStatus } from './status.ts'
import { header, readAdvice, readRetryAfterMs, RETRY_AFTER_MS_MAX } from './headers.ts'

type Headers = Readonly<Record<string, string | undefined>>

/** Reads the hints of an answer that is a failure. */
export function readHint(status: number, headers: Headers): Thrown {
  const isBroken = status === 503 && isOfBrokenConnection(headers)
  return {
    means: isBroken ? 'unknown' : (wordOfStatus(status) ?? 'unknown'),
    advice: readAdvice(headers[header.retry]) ?? foreignAdvice(headers),
    retryAfterMs: namedMs(headers) ?? (status === 429 ? quotaMs(headers) : undefined),
  }
}

/**
 * Envoy writes a 503 of its own where the connection to the callee broke, and then the callee may have
 * acted. It names the time that the callee took if there was an answer, and says so if it sent nothing.
 */
function isOfBrokenConnection(headers: Headers): boolean {
  const isEnvoy = headers['server']?.endsWith('envoy') === true
  const isAnswered = headers['x-envoy-upstream-service-time'] !== undefined
  return isEnvoy && !isAnswered && headers['x-envoy-overloaded'] === undefined
}

function foreignAdvice(headers: Headers): RetryAdvice | undefined {
  const pushback = headers[PUSHBACK]
  const isFinal =
    headers['x-envoy-ratelimited'] !== undefined ||
    headers['finagle-http-nonretryable-nack'] !== undefined ||
    (pushback !== undefined && wholeOf(pushback) === undefined)
  if (isFinal) return 'never'
  if (headers['finagle-http-nack'] !== undefined) return 'elsewhere'
  // The proxy has too much under way, and stands before every instance.
  return headers['x-envoy-overloaded'] === undefined ? undefined : 'later'
}

const PUSHBACK = 'grpc-retry-pushback-ms'

/** The longest pause that somebody names outright, in ms. */
function namedMs(headers: Headers): number | undefined {
  const afterMs = readRetryAfterMs(headers[header.retryAfter], headers[header.date])
  const pushbackMs = wholeOf(headers[PUSHBACK])
  if (afterMs === undefined && pushbackMs === undefined) return undefined
  return Math.min(Math.max(afterMs ?? 0, pushbackMs ?? 0), RETRY_AFTER_MS_MAX)
}

/** A later reset is a moment in seconds since 1970, and not a duration. */
const MOMENT_S_MIN = 1_000_000_000

/** When a quota that is used up is there again, in ms. */
function quotaMs(headers: Headers): number | undefined {
  const limits = headers[header.rateLimit]?.split(',') ?? []
  const windowsS = limits.filter((limit) => USED_UP.test(limit)).map((limit) => windowOf(limit))
  const resetS = wholeOf(headers['x-ratelimit-reset'] ?? headers['ratelimit-reset'])
  const longestS = Math.max(0, ...windowsS, resetS === undefined ? 0 : leftS(resetS, headers))
  return longestS === 0 ? undefined : Math.min(longestS * 1_000, RETRY_AFTER_MS_MAX)
}

/** Nothing available, which up to draft 11 was called remaining. */
const USED_UP = /;\s*[ar]=0\s*(?:;|$)/
const WINDOW = /;\s*[wt]=(\d{1,15})\s*(?:;|$)/

function windowOf(limit: string): number {
  return Number(WINDOW.exec(limit)?.[1] ?? 0)
}

function leftS(resetS: number, headers: Headers): number {
  if (resetS < MOMENT_S_MIN) return resetS
  const nowMs = momentOfHttp(headers[header.date] ?? '')
  return nowMs === undefined ? 0 : Math.max(0, resetS - nowMs / 1_000)
}

function wholeOf(text: string | undefined): number | undefined {
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined
}
