/**
 * Tells a rejection by Holdfast from a failure of the work itself.
 */
import { type Code, isHoldfastError } from '../../base/errors/index.ts'
import { hasNoEndpoint } from './attempt-stages.ts'
import { isOverridden } from '../../policy/index.ts'

/** Errors with which Holdfast, here or in the callee, turns away work that it may accept later. */
const DELAYING_CODES: ReadonlySet<Code> = new Set([
  'HF_BULKHEAD_FULL',
  'HF_CIRCUIT_OPEN',
  'HF_DB_CONFLICT',
  'HF_DB_FULL',
  'HF_DB_LOCK_TIMEOUT',
  'HF_DB_NO_QUORUM',
  'HF_DB_READ_ONLY',
  'HF_DB_UNREACHABLE',
  'HF_DB_WRONG_SHARD',
  'HF_DEADLINE_EXPIRED',
  'HF_DRAINING',
  'HF_EDGE_THROTTLED',
  'HF_IDEMPOTENCY_KEY_IN_PROGRESS',
  'HF_OUTBOX_FULL',
  'HF_OVERLOADED',
  'HF_PROJECTION_NOT_READY',
  'HF_QUOTA_EXCEEDED',
])

/** True for such an error. It does not count as an attempt of background work. */
export function isTurnedAway(error: unknown): boolean {
  if (isOverridden(error)) return true
  if (!isHoldfastError(error) || error.effect !== 'none') return false
  return DELAYING_CODES.has(error.code) || hasNoEndpoint(error)
}
