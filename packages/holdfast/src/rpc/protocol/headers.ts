/**
 * The words of the wire: header names, and the numbers that they carry.
 *
 * Invariants:
 *   H1. A deadline travels as the whole milliseconds that are left, never as a moment.
 *   H2. What a stranger wrote is bounded or refused before anybody computes with it.
 */
import { escapeText, HoldfastError, type RetryAdvice } from '../../errors/index.ts'
import { DEADLINE_MS_DEFAULT, DEADLINE_MS_MAX } from '../../model/index.ts'
import { momentOfHttp } from '../../world/index.ts'

/** Header names of Holdfast and of the standards that it follows, lower case. */
export const header = {
  attempt: 'holdfast-attempt',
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
  rateLimit: 'ratelimit',
  rateLimitPolicy: 'ratelimit-policy',
  replayed: 'idempotency-replayed',
  retry: 'holdfast-retry',
  retryAfter: 'retry-after',
  serverTiming: 'server-timing',
  traceparent: 'traceparent',
} as const

type Headers = Readonly<Record<string, string | undefined>>

const GRPC_TIMEOUT = /^(\d{1,8})([HMSmun])$/
/** Its units, in ms. */
const grpcUnits: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
}

/** What others say instead: clients of gRPC and of Connect, proxies of Envoy. Their nonsense is no word. */
function foreignDeadlineMs(headers: Headers): number | undefined {
  const [, count = '', unit = ''] = GRPC_TIMEOUT.exec(headers['grpc-timeout'] ?? '') ?? []
  const plain = headers['connect-timeout-ms'] ?? headers['x-envoy-expected-rq-timeout-ms'] ?? ''
  const ms = /^\d{1,10}$/.test(plain) ? Number(plain) : Number(count) * (grpcUnits[unit] ?? 0)
  return ms > 0 ? Math.min(Math.max(1, Math.floor(ms)), DEADLINE_MS_MAX) : undefined
}

/**
 * The deadline that a caller sent, in ms, or `defaultMs` if it sent none.
 *
 * @throws HF_REQUEST_MALFORMED (effect none) unless it is a positive whole number.
 */
export function readDeadlineMs(headers: Headers, defaultMs: number = DEADLINE_MS_DEFAULT): number {
  const text = headers[header.deadline]
  if (text === undefined) return foreignDeadlineMs(headers) ?? defaultMs
  const ms = /^\d{1,15}$/.test(text) ? Number(text) : 0
  if (ms > 0) return Math.min(ms, DEADLINE_MS_MAX)
  throw new HoldfastError('HF_REQUEST_MALFORMED', {
    detail: `${header.deadline} is '${escapeText(text.slice(0, 40))}', not a positive whole number of milliseconds`,
    fix: 'Say how many milliseconds the caller still waits, or leave the header out.',
  })
}

/** How those are called who do not say who they are. */
export const ANONYMOUS = 'anonymous'

/** Who says that he calls, or `ANONYMOUS`. */
export function readCaller(text: string | undefined): string {
  return text !== undefined && /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/.test(text) ? text : ANONYMOUS
}

/** The longest pause that a caller is told of, in ms; who asks for a year is told to wait a day. */
export const RETRY_AFTER_MS_MAX = 86_400_000

/**
 * `Retry-After` in ms, or `undefined` where it is absent or nonsense.
 *
 * It may be a date, too (RFC 9110, 10.2.3). That is compared with the `date` of the same answer: both come
 * from one clock, so that it does not matter what ours says.
 */
export function readRetryAfterMs(
  text: string | undefined,
  date: string | undefined,
): number | undefined {
  if (text === undefined) return undefined
  if (/^\d{1,9}$/.test(text)) return Math.min(Number(text) * 1_000, RETRY_AFTER_MS_MAX)
  const [untilMs, nowMs] = [momentOfHttp(text), momentOfHttp(date ?? '')]
  if (untilMs === undefined || nowMs === undefined) return undefined
  return Math.min(Math.max(0, untilMs - nowMs), RETRY_AFTER_MS_MAX)
}

/** The advice of a callee about another attempt; what is not one of the three words is none. */
export function readAdvice(text: string | undefined): RetryAdvice | undefined {
  return text === 'never' || text === 'elsewhere' || text === 'later' ? text : undefined
}

/** `Retry-After` counts whole seconds; rounding up never invites anybody early. */
export function writeRetryAfter(ms: number): string {
  return String(Math.ceil(ms / 1_000))
}

/** True for `application/json` and `application/problem+json`, with whatever parameters. */
export function isJson(contentType: string | undefined): boolean {
  return /^application\/(?:[a-z0-9.-]+\+)?json *(?:;|$)/i.test(contentType ?? '')
}

/** The path at which every service receives its events. */
export const EVENTS_PATH = '/holdfast/events'
