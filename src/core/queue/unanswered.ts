/**
 * The one rule for jobs and steps: an inconclusive attempt leaves the outcome of its work unknown (ADR 0144).
 *
 * A result, `retryAfter`, and `fail` with a text are conclusive. Each record of the history says since when the outcome
 * has been unknown, so that time outlasts the records that the history drops. A record without that field, such as
 * that of a crash, is judged by its code.
 *
 * Invariants:
 *   endings-speak-for-one-attempt: `retryAfter` and `fail` leave earlier attempts as unknown as they were, unless
 *     `fail` is `final`.
 *   no-resend-after-key-expiry: Work with an unknown outcome does not start again once its receiver may have forgotten
 *     the idempotency key.
 */
import type { Code } from '../base/errors/code.ts'
import { classifyError, unwrapError } from './classify-error.ts'
import { FailRequest } from './endings.ts'
import type { AttemptRecord } from './history.ts'

/** How long a provider is assumed to remember an idempotency key. */
export const KEY_RETENTION_MS: number = 24 * 3_600_000

/** The share of a key's retention in which attempts may start. The rest is for the last attempt to arrive. */
export const KEY_RETENTION_RATIO = 0.98

/** Says why work is not repeated (no-resend-after-key-expiry). */
export const KEY_EXPIRED =
  'it may have taken effect, and its receiver may no longer retain the idempotency key. Find out what has happened'

/** The codes of the attempts that have ended with `fail` or `retryAfter`. */
export const CONCLUSIVE_CODES: readonly Code[] = ['HF_FAIL_REQUESTED', 'HF_RETRY_REQUESTED']

type History = readonly AttemptRecord[] | undefined

/** Returns the time from which no attempt may use a key that was first sent at `sinceMs`. */
export function keyExpiryMs(sinceMs: number, retentionMs: number = KEY_RETENTION_MS): number {
  return sinceMs + Math.floor(retentionMs * KEY_RETENTION_RATIO)
}

/** True if a function has said that the attempt which ends with this value has had no effect. */
export function isConclusive(thrown: unknown): boolean {
  const ending = unwrapError(thrown)
  return ending instanceof FailRequest ? ending.isConclusive : classifyError(ending) === 'postponed'
}

/** Returns since when the outcome is unknown after one more attempt, or null if it is known. */
export function unansweredAfter(
  earlierMs: number | null,
  thrown: unknown,
  startedAtMs: number,
): number | null {
  const ending = unwrapError(thrown)
  if (ending instanceof FailRequest && ending.isFinal) return null
  return earlierMs ?? (isConclusive(ending) ? null : Math.round(startedAtMs))
}

/** Returns the start of the first unanswered attempt that nothing has settled, or null. */
export function unansweredSinceOf(history: History): number | null {
  let sinceMs: number | null = null
  for (const { unansweredSinceMs, code, startedAtMs } of history ?? [])
    if (unansweredSinceMs !== undefined) sinceMs = unansweredSinceMs
    else if (!CONCLUSIVE_CODES.includes(code)) sinceMs ??= startedAtMs
  return sinceMs
}

/** Returns a history in which no attempt is unanswered any more. */
export function settle(history: History): History {
  return withUnansweredSince(history, null)
}

/**
 * Returns the history of work that an operator repeats although that may be a duplicate. Its outcome stays unknown, but
 * the retention of its key begins again.
 */
export function restartRetention(history: History, nowMs: number): History {
  if (unansweredSinceOf(history) === null) return history
  return withUnansweredSince(history, Math.floor(nowMs))
}

function withUnansweredSince(history: History, unansweredSinceMs: number | null): History {
  const last = history?.at(-1)
  return last && history?.with(-1, { ...last, unansweredSinceMs })
}
