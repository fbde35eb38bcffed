/**
 * Classifies attempt outcomes: whether each may be retried, and how it counts toward circuit and
 * endpoint health. The attempt scheduler, circuit breaker, load balancer and outlier detector all
 * use this table.
 *
 * Those decisions depend on whether the attempt had an effect and whether the callee was at fault.
 * A status code alone determines neither.
 *
 * Invariants:
 *   possible-effect-needs-idempotency: An attempt that may have had an effect is retried only if the call is
 *     idempotent.
 *   caller-outcomes-never-count: Outcomes caused by the caller (`local`, `cancelled`) never count as failures of the
 *     callee.
 *
 * Source: RFC 9110 for status codes, gRPC proposal A6 (transparent retry), and Finagle's nacks.
 *
 * Rejected alternative: retrying on a list of status codes, as most libraries do. A 503 can occur
 * before or after the operation took effect.
 */
import type { OutcomeClass } from '../../core/http/status.ts'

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
