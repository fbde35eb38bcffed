/**
 * Tells an outage of a consumer from the error of one event. `classifyError` says what the latter means.
 */
import { toStorableLines } from '../../runtime/background/stored-values.ts'
import { classifyError } from '../../queue/classify-error.ts'
import { exponentialBackoffMs } from '../../base/async/exponential-backoff.ts'
import type { Code } from '../../base/errors/code.ts'
import { isError } from '../../base/errors/is-error.ts'
import { isHoldfastError } from '../../base/errors/error.ts'
import type { Random } from '../../base/world/world.ts'

/** The longest pause of an edge whose consumer or broker is down. */
export const BACKOFF_MS_MAX = 30_000

const BACKOFF_MS_BASE = 200
const RETRY_AFTER_MS_MAX = 600_000
const ERROR_LENGTH_MAX = 500

const isOneOf =
  (...codes: readonly Code[]) =>
  (error: unknown): boolean =>
    isHoldfastError(error) && codes.includes(error.code)

/** True if the consumer's database can commit no event. */
export const isDatabaseDown: (error: unknown) => boolean = isOneOf(
  'HF_DB_FULL',
  'HF_DB_NO_QUORUM',
  'HF_DB_READ_ONLY',
  'HF_DB_UNREACHABLE',
)

const isUnreachable = isOneOf(
  'HF_BROKER_FULL',
  'HF_BROKER_UNAVAILABLE',
  'HF_CALL_NOT_SENT',
  'HF_CALLER_DENIED',
  'HF_DRAINING',
  'HF_EVENT_UNACKNOWLEDGED',
  'HF_PEER_UNAUTHENTICATED',
)

/** True if the error of a whole request says nothing about its events, because any others would get it too. */
export function isOutage(error: unknown): boolean {
  return isUnreachable(error) || isDatabaseDown(error) || isHoldfastError(error, 'HF_OVERLOADED')
}

/** The errors that an event can cause as well as an outage. A health probe tells the two apart. */
export const AMBIGUOUS_CODES: readonly Code[] = [
  'HF_CALL_FAILED',
  'HF_CALL_TIMEOUT',
  'HF_CONNECTION_LOST',
  'HF_DB_TIMEOUT',
  'HF_DEADLINE_EXPIRED',
]

/** True if the error has one of `AMBIGUOUS_CODES`. */
export const isAmbiguous: (error: unknown) => boolean = isOneOf(...AMBIGUOUS_CODES)

/** Returns the word of the wire protocol for the class of an error. `later` uses no attempt. */
export function toResultKind(error: unknown): 'failed' | 'later' {
  const errorClass = classifyError(error, 'delivery')
  return errorClass === 'failed' || errorClass === 'permanent' ? 'failed' : 'later'
}

/** Returns the pause in milliseconds after `failure`, given the number of earlier failures. */
export function delayMs(failure: unknown, failures: number, random: Random): number {
  const retryAfterMs = isHoldfastError(failure) ? (failure.retryAfterMs ?? 0) : 0
  return Math.max(Math.min(retryAfterMs, RETRY_AFTER_MS_MAX), backoffMs(failures, random))
}

/** Returns a random pause in milliseconds, with full jitter (Brooker, "Exponential Backoff and Jitter", 2015). */
export function backoffMs(failures: number, random: Random): number {
  return random.float() * exponentialBackoffMs(BACKOFF_MS_BASE, failures, BACKOFF_MS_MAX)
}

/** Formats a failure for storage, as a code and a detail. */
export function formatFailure(failure: unknown): string {
  const text = isHoldfastError(failure)
    ? `${failure.code}: ${failure.detail}`
    : `HF_EVENT_UNDELIVERED: ${isError(failure) ? failure.name : typeof failure}`
  return toStorableLines(text.slice(0, ERROR_LENGTH_MAX))
}
