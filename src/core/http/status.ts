/**
 * Classifies HTTP status codes by what they prove about the effect of a request.
 *
 * Invariant: a status proves that nothing happened only if it is a 4xx other than 408 and 409.
 * Those two may be sent while an earlier attempt is still running. A 503 proves nothing by itself,
 * because many gateways send it when the server behind them fails in the middle of a request.
 */
import type { Code } from '../base/errors/code.ts'
import type { RetryHint } from '../base/errors/error.ts'

/**
 * The error code and outcome class that the attempt scheduler, the circuit breaker and the caller
 * see for a failure.
 */
export interface FailureKind {
  readonly code: Code
  /**
   * Overrides the outcome class.
   *
   * @defaultValue the class that the code implies
   */
  readonly class?: OutcomeClass
}

/**
 * The class of an HTTP error status, or of an error that a wrapped function threw.
 *
 * - `not-sent`, `busy` and `throttled`: the attempt had no effect and can be retried.
 * - `denied`: the attempt had no effect, and a retry would not help.
 * - `unavailable`: the callee is unavailable, but did not say that it rejected the attempt. This is
 *   `busy` for a query and `unknown` for a command.
 * - `unknown`: the attempt may have had an effect.
 * - `conflict`: the attempt may have had an effect, but the callee is healthy.
 */
export type ErrorClass =
  | 'not-sent'
  | 'busy'
  | 'throttled'
  | 'denied'
  | 'unavailable'
  | 'conflict'
  | 'unknown'

/** Describes the attempt that threw an error. */
export interface ErrorClassification {
  readonly kind: ErrorClass
  /** The minimum delay before the next attempt, in milliseconds. */
  readonly retryAfterMs?: number | undefined
  /**
   * Whether and where a retry is useful.
   *
   * @defaultValue no hint
   */
  readonly retryHint?: RetryHint | undefined
}

const FAILURE_BY_ERROR_CLASS: Readonly<Record<Exclude<ErrorClass, 'unavailable'>, FailureKind>> = {
  'not-sent': { code: 'HF_CALL_NOT_SENT' },
  busy: { code: 'HF_CALL_REJECTED' },
  throttled: { code: 'HF_CALL_REJECTED', class: 'throttled' },
  denied: { code: 'HF_CALL_CLIENT_ERROR' },
  conflict: { code: 'HF_CALL_FAILED', class: 'conflict' },
  unknown: { code: 'HF_CALL_FAILED' },
}

/** Returns the failure that a call of a query or a command reports for an error class. */
export function failureForErrorClass(
  errorClass: ErrorClass,
  operation: { readonly kind: 'query' | 'command' },
): FailureKind {
  if (errorClass !== 'unavailable') return FAILURE_BY_ERROR_CLASS[errorClass]
  return FAILURE_BY_ERROR_CLASS[operation.kind === 'query' ? 'busy' : 'unknown']
}

/** Returns the error class of a status, or `undefined` if the status is not an error. */
export function classifyStatus(status: number): ErrorClass | undefined {
  if (status === 429) return 'throttled'
  if (status === 503) return 'unavailable'
  if (status === 409) return 'conflict'
  if (status === 408) return 'unknown'
  if (status >= 400 && status <= 499) return 'denied'
  return status >= 500 ? 'unknown' : undefined
}

/** The outcome of one attempt, as seen by the caller. */
export type OutcomeClass =
  /** The callee returned a successful response that matches its contract. */
  | 'ok'
  /** The callee returned a declared business error. */
  | 'refused'
  /**
   * No part of the request can have reached the callee: connection refused, or a DNS or TLS
   * failure.
   */
  | 'not-sent'
  /**
   * The callee guaranteed that the request had no effect: a 503 from admission control or while
   * draining.
   */
  | 'rejected'
  /**
   * Like `rejected`, but the callee is serving other requests: a 503 or 504 from a Holdfast
   * service's admission control.
   */
  | 'shed'
  /** The caller exceeded a rate limit (429). */
  | 'throttled'
  /**
   * The request conflicts with existing state (409), such as an earlier attempt that is still
   * running. The callee is healthy.
   */
  | 'conflict'
  /**
   * A timeout, a connection reset after sending, or a 502 or 504 with no guarantee about the
   * effect.
   */
  | 'ambiguous'
  /**
   * A timeout that was shorter than the callee's average latency, or that a public client
   * shortened.
   */
  | 'short-timeout'
  /**
   * The callee failed because of this call's input, which does not indicate that it is unhealthy.
   */
  | 'bad-input'
  /** The response violates the contract. */
  | 'invalid'
  /** The callee processed the request and failed (500). */
  | 'failed'
  /** The request was invalid (4xx). */
  | 'client'
  /** The caller canceled the call, or another attempt finished first. */
  | 'cancelled'
  /**
   * The attempt was rejected locally: the circuit is open, the bulkhead is full, or the deadline
   * has expired.
   */
  | 'local'
