/**
 * Decides what an error means for an attempt of any kind of work. It reads codes, and never the text of an error.
 */
import { catalog } from '../base/errors/catalog.ts'
import type { Code } from '../base/errors/code.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { findDatabaseError } from '../db/sqlstate.ts'
import { isOverridden, unwrapOverride } from '../runtime/active-overrides.ts'

/** `afterAttempt` in `retries.ts` says what follows from each class. */
export type ErrorClass =
  /** The work itself has failed, which counts toward `retry.maxAttempts`. */
  | 'failed'
  /** The work has failed, and a retry would not help. */
  | 'permanent'
  /** The application's code has asked for a later attempt. */
  | 'postponed'
  /** Holdfast or the database has turned the work away, and may accept it later. */
  | 'waiting'
  /** A shutdown, a cancellation or the loss of the lease has stopped the attempt. */
  | 'interrupted'

/** Where an error has occurred. The same code can be the work's own fault in one place, and an outage in another. */
export type ErrorOrigin =
  /** In a function of the application. */
  | 'function'
  /** In a write with which the worker saves the state of an attempt. */
  | 'write'
  /** In the request that delivers an event to its consumer. */
  | 'delivery'

/** The SQLSTATE with which a fence aborts the transaction of an attempt that no longer holds its item. */
export const NOT_HELD_SQLSTATE = 'HF0J1'

/** The `data` of the error of a call for which this process knew no address. */
export const NO_ENDPOINT: object = Object.freeze({ hasEndpoint: false })

/** The codes that have the same class wherever they occur. */
const CLASSES: Readonly<Partial<Record<Code, ErrorClass>>> = {
  HF_FAIL_REQUESTED: 'permanent',
  HF_ENDING_NOT_RETURNED: 'permanent',
  HF_EVENT_EXPIRED: 'permanent',
  HF_MESSAGE_INVALID: 'permanent',
  HF_RETRY_REQUESTED: 'postponed',
  HF_DB_COMMIT_UNKNOWN: 'waiting',
  HF_JOB_INTERRUPTED: 'interrupted',
  HF_LEASE_EXPIRED: 'interrupted',
}

/** The codes with which Holdfast, here or in a callee, turns away work that it may accept later. */
const TURNED_AWAY: ReadonlySet<Code> = new Set([
  'HF_AROUND_FAILED',
  'HF_BULKHEAD_FULL',
  // A denial ends when the callee is deployed with the edge.
  'HF_CALLER_DENIED',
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
  'HF_KEY_MISSING',
  'HF_OUTBOX_FULL',
  'HF_OVERLOADED',
  'HF_PROJECTION_NOT_READY',
  'HF_QUOTA_EXCEEDED',
])

/** Returns the class of any thrown value. */
export function classifyError(thrown: unknown, origin: ErrorOrigin = 'function'): ErrorClass {
  const error = unwrapError(thrown)
  if (!isHoldfastError(error)) return 'failed'
  return CLASSES[error.code] ?? (isWaiting(error, origin) ? 'waiting' : 'failed')
}

function isWaiting(error: HoldfastError, origin: ErrorOrigin): boolean {
  const { code, effect, data } = error
  // A fenced write is safe to repeat, even if it may have been applied.
  if (origin === 'write' && (code === 'HF_DB_TIMEOUT' || code === 'HF_DB_UNREACHABLE')) return true
  if (origin === 'delivery') {
    // Each delivery has a new deadline, so the event itself has used it up.
    if (code === 'HF_DEADLINE_EXPIRED') return false
    // The inbox makes a delivery safe to repeat. A missing handler may come with the next deploy.
    if (catalog[code].status === 503 || code === 'HF_EVENT_NO_SUBSCRIPTION') return true
  }
  return (
    isOverridden(error) || (effect === 'none' && (TURNED_AWAY.has(code) || data === NO_ENDPOINT))
  )
}

/** True if the stored code of an attempt says that it was interrupted. */
export function isInterruption(code: Code): boolean {
  return CLASSES[code] === 'interrupted'
}

/**
 * Returns the error of the database or of an override that a library has wrapped, or else the value itself. The error
 * of a fence becomes an interruption, because nothing is wrong with its statement.
 */
export function unwrapError(thrown: unknown): unknown {
  const error = unwrapOverride(thrown)
  if (isFenced(error))
    return new HoldfastError('HF_JOB_INTERRUPTED', {
      detail: 'it was canceled or has lost its lease, so it could save nothing more',
    })
  return findDatabaseError(error) ?? error
}

/** Returns the code under which a thrown value is stored and reported. */
export function errorCodeOf(thrown: unknown): Code {
  const error = unwrapError(thrown)
  return isHoldfastError(error) ? error.code : 'HF_HANDLER_FAILED'
}

/** True if a fence has aborted the transaction. */
export function isFenced(error: unknown): boolean {
  return Reflect.get(Object(findDatabaseError(error)?.data), 'sqlState') === NOT_HELD_SQLSTATE
}
