/**
 * Classifies attempt outcomes: whether each may be retried, and how it counts toward circuit and
 * endpoint health. The attempt scheduler, circuit breaker, load balancer and outlier detector all
 * use this table.
 *
 * Those decisions depend on whether the attempt had an effect and whether the callee was at fault.
 * A status code alone determines neither.
 *
 * Invariants:
 *   O1. An attempt that may have had an effect is retried only if the call is idempotent.
 *   O2. Outcomes caused by the caller (`local`, `cancelled`) never count as failures of the callee.
 *
 * Source: RFC 9110 for status codes, gRPC proposal A6 (transparent retry), and Finagle's nacks.
 *
 * Rejected alternative: retrying on a list of status codes, as most libraries do. A 503 can occur
 * before or after the operation took effect.
 */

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

/** Describes how the policies treat an outcome class. */
export interface OutcomeTraits {
  /** Whether the callee processed the request. */
  readonly processed: 'no' | 'unknown' | 'yes'
  /**
   * Whether the attempt may be retried. `if-idempotent` requires a query, or a command with an
   * idempotency key.
   */
  readonly retry: 'always' | 'if-idempotent' | 'never'
  /** How the circuit breaker counts the outcome. A declared business error counts as a success. */
  readonly circuit: 'success' | 'failure' | 'ignored'
  /**
   * How the load balancer and outlier detector count the outcome. `penalty` reduces the endpoint's
   * traffic without ejecting it, because ejecting an overloaded endpoint overloads the others.
   * `latency` records only a lower bound on its latency.
   */
  readonly endpoint: 'success' | 'failure' | 'penalty' | 'latency' | 'ignored'
}

/** The traits of each outcome class. */
export const OUTCOME_TRAITS: Readonly<Record<OutcomeClass, OutcomeTraits>> = {
  ok: { processed: 'yes', retry: 'never', circuit: 'success', endpoint: 'success' },
  refused: { processed: 'yes', retry: 'never', circuit: 'success', endpoint: 'success' },
  'not-sent': { processed: 'no', retry: 'always', circuit: 'failure', endpoint: 'failure' },
  rejected: { processed: 'no', retry: 'always', circuit: 'failure', endpoint: 'penalty' },
  // A callee that sheds load is healthy: at ten times capacity it sheds nine of ten calls and still
  // serves the tenth. Counting shed calls as successes keeps the failure rate low, so that one
  // stall that times out all calls in flight does not open the circuit and block the tenth call as
  // well.
  shed: { processed: 'no', retry: 'always', circuit: 'success', endpoint: 'penalty' },
  throttled: { processed: 'no', retry: 'always', circuit: 'ignored', endpoint: 'penalty' },
  conflict: {
    processed: 'unknown',
    retry: 'if-idempotent',
    circuit: 'success',
    endpoint: 'success',
  },
  ambiguous: {
    processed: 'unknown',
    retry: 'if-idempotent',
    circuit: 'failure',
    endpoint: 'failure',
  },
  'short-timeout': {
    processed: 'unknown',
    retry: 'if-idempotent',
    circuit: 'ignored',
    endpoint: 'latency',
  },
  invalid: {
    processed: 'unknown',
    retry: 'if-idempotent',
    circuit: 'failure',
    endpoint: 'failure',
  },
  failed: { processed: 'yes', retry: 'never', circuit: 'failure', endpoint: 'failure' },
  'bad-input': { processed: 'yes', retry: 'never', circuit: 'ignored', endpoint: 'ignored' },
  client: { processed: 'no', retry: 'never', circuit: 'ignored', endpoint: 'ignored' },
  cancelled: { processed: 'unknown', retry: 'never', circuit: 'ignored', endpoint: 'latency' },
  local: { processed: 'no', retry: 'never', circuit: 'ignored', endpoint: 'ignored' },
}
