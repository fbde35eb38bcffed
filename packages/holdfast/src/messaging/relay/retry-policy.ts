/**
 * What to do after a delivery failed: try again later, wait for the consumer, or give the message up.
 *
 * Intuition: two things go wrong in one place. A message that its consumer cannot digest will fail
 * again, and must end as a dead letter before somebody notices by the silence of its key. A consumer
 * that is away fails every message, and says nothing about any of them.
 *
 * The decision, in three steps. Not reached at all (HF_CALL_NOT_SENT; of a broker, HF_BROKER_*): that is
 * the edge's trouble. No row is touched; the edge pauses and tries again for as long as the consumer is away.
 * Answered that it cannot work now (status 503: its database, or a neighbour that it asks), or that somebody
 * else holds what the message needs (a migration that locks its table): the message waits and comes nearer to
 * its end only up to a point, so that no outage, however long, fills the dead letters. So it is while all
 * messages of its kind fail (`event-type-breaker.ts`). Everything else counts for the message, unknown outcomes too,
 * because a crash that a message causes looks like a connection that was lost, and its own slow work like a
 * database that hangs; the last ones only if the consumer and its database were well just before
 * (`http-push.ts`, H3).
 *
 * Invariants:
 *   J1. A message dies at its `DELIVERIES_MAX`th counted failure, and not before; unless its consumer
 *       said that it is too old, which no later try can change, or its subscription is abandoned and
 *       the consumer has no handler for it. Otherwise a missing handler never ends a message: during
 *       a deploy the consumer may simply be older than the producer.
 *   J2. A delay is at least what the consumer asked for by `Retry-After`, up to RETRY_AFTER_MS_MAX,
 *       and otherwise random between 0 and a bound that doubles up to DELAY_MS_MAX (full jitter).
 *   J3. The error that is kept names a code and a detail, at most ERROR_LENGTH_MAX characters: never
 *       a stack, never the text of an exception that nobody checked for secrets.
 *
 * Source: Brooker, "Exponential Backoff and Jitter" (AWS Architecture Blog, 2015).
 */
import { catalogue, type Code, isHoldfastError } from '../../errors/index.ts'
import { DELIVERIES_MAX } from '../../model/index.ts'
import type { Random } from '../../world/index.ts'

/** What an outage may count for: enough for the longest delay, and four tries are left after it. */
export const UNWELL_ATTEMPTS_MAX = 8

const DELAY_MS_BASE = 200
const DELAY_MS_MAX = 30_000
const RETRY_AFTER_MS_MAX = 600_000
const ERROR_LENGTH_MAX = 300

/** The next step after a failure. */
export type Verdict =
  | { readonly verdict: 'away'; readonly error: string }
  | {
      readonly verdict: 'again'
      readonly error: string
      /** Counted failures, this one included. */
      readonly attempts: number
      readonly delayMs: number
    }
  | { readonly verdict: 'dead'; readonly error: string; readonly attempts: number }

/** Whose fault a failure is, as far as others of its kind can tell. */
export type Fault = 'of the message' | 'of the consumer' | 'of the subscription'

/** Judges the failure of a message that failed `attempts` times before. */
export function judge(
  failure: unknown,
  attempts: number,
  random: Random,
  fault: Fault = 'of the message',
): Verdict {
  const error = describe(failure)
  if (isAway(failure)) return { verdict: 'away', error }
  // Another try would be refused for the same reason, only later.
  if (isHoldfastError(failure, 'HF_EVENT_EXPIRED') || fault === 'of the subscription')
    return { verdict: 'dead', error, attempts: attempts + 1 }
  const counted =
    isUnwell(failure) || isHindered(failure) || isUnhandled(failure) || fault === 'of the consumer'
      ? Math.max(attempts, Math.min(attempts + 1, UNWELL_ATTEMPTS_MAX))
      : attempts + 1
  if (counted >= DELIVERIES_MAX) return { verdict: 'dead', error, attempts: counted }
  return { verdict: 'again', error, attempts: counted, delayMs: delayMs(failure, attempts, random) }
}

/** True if the consumer answered that it cannot work now. */
export function isUnwell(failure: unknown): boolean {
  return isHoldfastError(failure) && catalogue[failure.code].status === 503
}

/** True if the consumer's release has no handler for the event. */
export function isUnhandled(failure: unknown): boolean {
  return isHoldfastError(failure, 'HF_EVENT_UNKNOWN')
}

/** True if another transaction was in the way: it ends some day, and then the message can be used. */
function isHindered(failure: unknown): boolean {
  return isHoldfastError(failure) && HINDERED.has(failure.code)
}

const HINDERED: ReadonlySet<Code> = new Set(['HF_DB_LOCK_TIMEOUT', 'HF_DB_CONFLICT', 'HF_KEY_BUSY'])

/** True if the consumer, or the broker, was not reached at all: that says nothing about the message. */
export function isAway(failure: unknown): boolean {
  return isHoldfastError(failure) && AWAY.has(failure.code)
}

const AWAY: ReadonlySet<Code> = new Set([
  'HF_CALL_NOT_SENT',
  'HF_BROKER_UNAVAILABLE',
  'HF_BROKER_FULL',
])

/** How long to wait after `failure`, which had `failures` like it before, in ms. */
export function delayMs(failure: unknown, failures: number, random: Random): number {
  const asked = isHoldfastError(failure) ? (failure.retryAfterMs ?? 0) : 0
  return Math.max(Math.min(asked, RETRY_AFTER_MS_MAX), backoffMs(failures, random))
}

/** A random delay after `failures` earlier failures, in ms. */
export function backoffMs(failures: number, random: Random): number {
  return random.float() * Math.min(DELAY_MS_MAX, DELAY_MS_BASE * 2 ** failures)
}

/** What is kept of a failure. */
export function describe(failure: unknown): string {
  const text = isHoldfastError(failure)
    ? `${failure.code}: ${failure.detail}`
    : `HF_EVENT_UNDELIVERED: ${failure instanceof Error ? failure.name : typeof failure}`
  return text.slice(0, ERROR_LENGTH_MAX)
}
