/**
 * The retry policy for failed deliveries, which decides whether to retry a message, wait for its
 * consumer or dead-letter it.
 *
 * A poison message will keep failing and blocking its key, so it must become a dead letter
 * promptly. A consumer outage fails every message and must not produce dead letters. The policy
 * therefore distinguishes three cases:
 *
 *   1. The consumer or broker was not reached (HF_CALL_NOT_SENT, HF_BROKER_UNAVAILABLE,
 *      HF_BROKER_FULL), or the consumer denies the producer (HF_CALLER_DENIED). The row is
 *      unchanged, and the whole edge backs off for as long as that lasts.
 *   2. The consumer is temporarily unavailable (status 503), another transaction holds a lock that
 *      the handler needs, or all messages of the type are failing (`flow-breaker.ts`). The
 *      message is retried, and its attempt count is capped below the dead-letter limit.
 *   3. Any other failure counts against the message. That includes unknown outcomes, because a
 *      crash caused by the message looks like a lost connection, and a slow handler looks like a
 *      hung database. The final attempts count only if the consumer and its database were healthy
 *      just before (H3 in `http-push.ts`).
 *
 * Invariants:
 *   J1. A message is dead-lettered when its counted failures reach `DELIVERIES_MAX`. It is
 *       dead-lettered earlier only if it has expired, if it is an invalid message of another
 *       program's topic, or if its subscription is abandoned and the
 *       consumer has no handler for it. A missing handler alone never dead-letters a message,
 *       because the consumer may be older than the producer during a deploy.
 *   J2. The delay is random between 0 and a bound that doubles up to DELAY_MS_MAX (full jitter). It
 *       is at least the consumer's `Retry-After`, up to RETRY_AFTER_MS_MAX.
 *   J3. The stored error consists of a code and a detail, in at most ERROR_LENGTH_MAX characters.
 *       It never includes a stack trace or the message of an arbitrary exception, which could
 *       contain secrets.
 *
 * Source: Brooker, "Exponential Backoff and Jitter" (AWS Architecture Blog, 2015).
 */
import { catalog, type Code, isHoldfastError } from '../../base/errors/index.ts'
import { DELIVERIES_MAX } from '../../model/index.ts'
import type { Random } from '../../base/world/index.ts'
import { exponentialBackoffMs } from '../../base/async/index.ts'
import { isOverridden } from '../../policy/index.ts'

/**
 * The cap on a message's attempt count while its consumer is unavailable. It is high enough for the
 * backoff to reach its longest delay, and leaves four attempts before `DELIVERIES_MAX`.
 */
export const OUTAGE_ATTEMPTS_MAX = 8

const DELAY_MS_BASE = 200
const DELAY_MS_MAX = 30_000
const RETRY_AFTER_MS_MAX = 600_000
const ERROR_LENGTH_MAX = 300

/** The action to take after a failed delivery. */
export type RetryDecision =
  | { readonly kind: 'unreachable'; readonly error: string }
  | {
      readonly kind: 'retry'
      readonly error: string
      /** The number of counted failures, including this one. */
      readonly attempts: number
      readonly delayMs: number
    }
  | { readonly kind: 'dead'; readonly error: string; readonly attempts: number }

/** The likely cause of a failure, judging by other messages of the same type. */
export type FailureSource = 'message' | 'consumer' | 'subscription'

/** Decides how to handle the failure of a message that has already failed `attempts` times. */
export function decideRetry(
  failure: unknown,
  attempts: number,
  random: Random,
  source: FailureSource = 'message',
): RetryDecision {
  const error = formatFailure(failure)
  if (isUnreachable(failure)) return { kind: 'unreachable', error }
  // The flow breaker paces these retries, so they need no backoff that would outlast the override.
  if (isOverridden(failure))
    return { kind: 'retry', error, attempts, delayMs: delayMs(failure, 0, random) }
  // A retry would be rejected for the same reason.
  if (
    isHoldfastError(failure, 'HF_EVENT_EXPIRED') ||
    isHoldfastError(failure, 'HF_MESSAGE_INVALID') ||
    source === 'subscription'
  )
    return { kind: 'dead', error, attempts: attempts + 1 }
  const counted =
    isUnavailable(failure) || isContention(failure) || isUnhandled(failure) || source === 'consumer'
      ? Math.max(attempts, Math.min(attempts + 1, OUTAGE_ATTEMPTS_MAX))
      : attempts + 1
  if (counted >= DELIVERIES_MAX) return { kind: 'dead', error, attempts: counted }
  return { kind: 'retry', error, attempts: counted, delayMs: delayMs(failure, attempts, random) }
}

/** Returns true if the consumer responded that it is temporarily unavailable. */
export function isUnavailable(failure: unknown): boolean {
  return isHoldfastError(failure) && catalog[failure.code].status === 503
}

/** Returns true if the consumer's release has no handler for the event. */
export function isUnhandled(failure: unknown): boolean {
  return isHoldfastError(failure, 'HF_EVENT_NO_SUBSCRIPTION')
}

/** Returns true if the failure was caused by another transaction, which will eventually end. */
function isContention(failure: unknown): boolean {
  return isHoldfastError(failure) && CONTENTION_CODES.has(failure.code)
}

const CONTENTION_CODES: ReadonlySet<Code> = new Set([
  'HF_DB_LOCK_TIMEOUT',
  'HF_DB_CONFLICT',
  'HF_IDEMPOTENCY_KEY_IN_PROGRESS',
])

/**
 * Returns true if the consumer or broker was not reached at all, which is unrelated to the message.
 */
export function isUnreachable(failure: unknown): boolean {
  return isHoldfastError(failure) && UNREACHABLE_CODES.has(failure.code)
}

const UNREACHABLE_CODES: ReadonlySet<Code> = new Set([
  // A service mesh that is misconfigured rejects every event, so none of them is at fault.
  'HF_PEER_UNAUTHENTICATED',
  'HF_CALL_NOT_SENT',
  'HF_BROKER_UNAVAILABLE',
  'HF_BROKER_FULL',
  'HF_CALLER_DENIED',
])

/** Returns the delay in milliseconds after `failure`, given the number of earlier failures. */
export function delayMs(failure: unknown, failures: number, random: Random): number {
  const retryAfterMs = isHoldfastError(failure) ? (failure.retryAfterMs ?? 0) : 0
  return Math.max(Math.min(retryAfterMs, RETRY_AFTER_MS_MAX), backoffMs(failures, random))
}

/** Returns a random delay in milliseconds, given the number of earlier failures. */
export function backoffMs(failures: number, random: Random): number {
  return random.float() * exponentialBackoffMs(DELAY_MS_BASE, failures, DELAY_MS_MAX)
}

/** Formats a failure for storage, without secrets (J3). */
export function formatFailure(failure: unknown): string {
  const text = isHoldfastError(failure)
    ? `${failure.code}: ${failure.detail}`
    : `HF_EVENT_UNDELIVERED: ${failure instanceof Error ? failure.name : typeof failure}`
  return text.slice(0, ERROR_LENGTH_MAX)
}
