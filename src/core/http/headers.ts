/**
 * The HTTP header names of the protocol, and parsers for their values.
 *
 * Invariants:
 *   deadlines-are-sent-as-durations: A deadline is sent as the remaining time in whole milliseconds, never as a
 *     timestamp.
 *   header-values-are-validated: Untrusted values are clamped or rejected before they are used.
 */
import { escapeText } from '../base/errors/escape.ts'
import { HoldfastError, type RetryHint } from '../base/errors/error.ts'
import { DEADLINE_MS_DEFAULT, DEADLINE_MS_MAX } from '../model/limits.ts'
import { parseHttpDateMs } from '../base/world/timestamp.ts'

/** The lowercase names of Holdfast's headers and of the standard headers that it uses. */
export const header = {
  attempt: 'holdfast-attempt',
  /** Asks for the public route's rule to be applied to an internal call. The simulator sends it. */
  authorize: 'holdfast-authorize',
  callId: 'holdfast-call-id',
  caller: 'holdfast-caller',
  client: 'holdfast-client',
  contentType: 'content-type',
  criticality: 'holdfast-criticality',
  date: 'date',
  deadline: 'holdfast-deadline-ms',
  degraded: 'holdfast-degraded',
  fault: 'holdfast-fault',
  key: 'idempotency-key',
  /** `true` if Holdfast generated the idempotency key. Only internal calls can send it. */
  keyGenerated: 'holdfast-key-generated',
  position: 'holdfast-position',
  /** The caller's events that read models may not have applied yet (`calls/positions/receipts.ts`). */
  receipts: 'holdfast-receipts',
  principal: 'holdfast-principal',
  rateLimit: 'ratelimit',
  rateLimitPolicy: 'ratelimit-policy',
  replayed: 'idempotency-replayed',
  retry: 'holdfast-retry',
  retryAfter: 'retry-after',
  traceparent: 'traceparent',
  /** On a compensation's response: whether a successful call was undone, now or earlier. */
  undone: 'holdfast-undone',
} as const

type Headers = Readonly<Record<string, string | undefined>>

const GRPC_TIMEOUT = /^(\d{1,8})([HMSmun])$/
/** The units of `grpc-timeout`, in milliseconds. */
const grpcUnits: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
}

/** Reads the timeout headers of gRPC, Connect and Envoy. Invalid values are ignored. */
function readExternalDeadlineMs(headers: Headers): number | undefined {
  const [, count = '', unit = ''] = GRPC_TIMEOUT.exec(headers['grpc-timeout'] ?? '') ?? []
  const plain = headers['connect-timeout-ms'] ?? headers['x-envoy-expected-rq-timeout-ms'] ?? ''
  const ms = /^\d{1,10}$/.test(plain) ? Number(plain) : Number(count) * (grpcUnits[unit] ?? 0)
  return ms > 0 ? Math.min(Math.max(1, Math.floor(ms)), DEADLINE_MS_MAX) : undefined
}

/**
 * Returns the caller's deadline in milliseconds, or `defaultMs` if the request has none.
 *
 * @throws HF_REQUEST_MALFORMED (effect none) if the value is not a positive whole number.
 */
export function readDeadlineMs(headers: Headers, defaultMs: number = DEADLINE_MS_DEFAULT): number {
  const text = headers[header.deadline]
  if (text === undefined) return readExternalDeadlineMs(headers) ?? defaultMs
  const ms = /^\d{1,15}$/.test(text) ? Number(text) : 0
  if (ms > 0) return Math.min(ms, DEADLINE_MS_MAX)
  throw new HoldfastError('HF_REQUEST_MALFORMED', {
    detail: `${header.deadline} is '${escapeText(text.slice(0, 40))}', not a positive whole number of milliseconds`,
    fix: 'Send the number of milliseconds that the caller will wait, or omit the header.',
  })
}

/** The name of a caller that does not identify itself. */
export const ANONYMOUS = 'anonymous'

/** Returns the caller name from the header, or `ANONYMOUS` if it is absent or invalid. */
export function readCaller(text: string | undefined): string {
  return text !== undefined && /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/.test(text) ? text : ANONYMOUS
}

/**
 * The longest `Retry-After` delay that is accepted, in milliseconds. Longer delays are clamped to
 * this value of one day.
 */
export const RETRY_AFTER_MS_MAX = 86_400_000

/**
 * Parses `Retry-After` into milliseconds. Returns `undefined` if it is absent or invalid.
 *
 * The value may also be a date (RFC 9110, 10.2.3), which is compared with the `Date` header of the
 * same response. Both come from the server's clock, so clock skew does not matter.
 */
export function readRetryAfterMs(
  text: string | undefined,
  date: string | undefined,
): number | undefined {
  if (text === undefined) return undefined
  if (/^\d{1,9}$/.test(text)) return Math.min(Number(text) * 1_000, RETRY_AFTER_MS_MAX)
  const [untilMs, nowMs] = [parseHttpDateMs(text), parseHttpDateMs(date ?? '')]
  if (untilMs === undefined || nowMs === undefined) return undefined
  return Math.min(Math.max(0, untilMs - nowMs), RETRY_AFTER_MS_MAX)
}

/** Parses the callee's retry hint. Returns `undefined` for an unknown value. */
export function readRetryHint(text: string | undefined): RetryHint | undefined {
  return text === 'never' || text === 'elsewhere' || text === 'later' ? text : undefined
}

/** Formats `Retry-After` in whole seconds. It rounds up, so that clients never retry too early. */
export function writeRetryAfter(ms: number): string {
  return String(Math.ceil(ms / 1_000))
}

/**
 * Returns true for `application/json` and types such as `application/problem+json`, with any
 * parameters.
 */
export function isJson(contentType: string | undefined): boolean {
  return /^application\/(?:[a-z0-9.-]+\+)?json *(?:;|$)/i.test(contentType ?? '')
}

/** The path at which every service receives its events. */
export const EVENTS_PATH = '/holdfast/events'
