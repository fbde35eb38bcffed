/**
 * Maps the code and effect of a failure to its outcome class, which the retry scheduler, the
 * circuit breaker and the load balancer all act on.
 *
 * Invariants:
 *   unknown-effect-is-never-safe: A failure with the effect `unknown` never has a class that is always safe to retry.
 *   messages-are-never-parsed: The code says which side failed, and the effect says whether the callee acted. Messages
 *     are never parsed.
 */
import { catalog } from '../../core/base/errors/catalog.ts'
import type { Code, Effect } from '../../core/base/errors/code.ts'
import type { OutcomeClass } from '../../core/http/status.ts'

/** The codes whose class does not follow from their status and effect. */
const CLASS_BY_CODE: Readonly<Partial<Record<Code, OutcomeClass>>> = {
  HF_RESPONSE_INVALID: 'invalid',
  HF_CALL_CLIENT_ERROR: 'client',
  HF_CALL_REDIRECTED: 'client',
  HF_IDEMPOTENCY_KEY_CANCELLED: 'client',
  HF_IDEMPOTENCY_KEY_ERASED: 'client',
  HF_DEADLINE_EXPIRED: 'shed',
  HF_DRAINING: 'shed',
  HF_OVERLOADED: 'shed',
  // Neither side failed, and the callee said when to retry. The circuit breaker ignores these.
  HF_IDEMPOTENCY_KEY_IN_PROGRESS: 'throttled',
  HF_QUOTA_EXCEEDED: 'throttled',
  // A retry would defeat the override, and a hold or an open circuit would extend it to others.
  HF_OVERRIDE_ACTIVE: 'client',
  HF_CALLER_THROTTLED: 'client',
  // An open circuit breaker would also stop the edge's queries, which still work.
  HF_DB_NO_QUORUM: 'throttled',
  // The disk would still be full on the next attempt.
  HF_DB_FULL: 'failed',
}

/**
 * With the effect `none`, these codes mean that connecting failed or the attempt timed out before
 * sending.
 */
const TRANSPORT_CODES: ReadonlySet<Code> = new Set<Code>([
  'HF_CALL_NOT_SENT',
  'HF_CONNECTION_LOST',
  'HF_CALL_TIMEOUT',
])

/** Returns the outcome class of a failed attempt. */
export function classifyFailure(code: Code, effect: Effect): OutcomeClass {
  if (effect === 'none' && TRANSPORT_CODES.has(code)) return 'not-sent'
  const mapped = CLASS_BY_CODE[code]
  if (mapped !== undefined && (effect === 'none' || mapped === 'invalid')) return mapped
  if (code === 'HF_OVERRIDE_ACTIVE') return 'short-timeout'
  const { status } = catalog[code]
  if (status === 500) return 'failed'
  if (effect === 'unknown') return 'ambiguous'
  // A database conflict (409) can be retried, because it lasts only until the other transaction
  // ends. Any other status below 500 is the caller's error.
  return status < 500 && status !== 409 ? 'client' : 'rejected'
}
