/**
 * The types of lint findings. A finding describes a problem in a system, its location, and how to
 * fix it.
 */

/**
 * Identifies the type of a finding. The codes are stable and are listed in
 * docs/services/reference/findings.md.
 */
export type FindingCode =
  | 'cycle'
  | 'shared-database'
  | 'retry-without-key'
  | 'retried-work-without-key'
  | 'deep-call-chain'
  | 'retry-amplification'
  | 'attempts-do-not-fit'
  | 'deadline-outlives-caller'
  | 'deadline-overcommitted'
  | 'unreachable-edge'
  | 'single-point-of-failure'
  | 'event-without-subscribers'
  | 'event-unordered'
  | 'route-shadowed'
  | 'unprotected-effect'
  | 'objective-unsupported'
  | 'breaker-window-too-short'
  | 'hedge-too-late'
  | 'attempt-too-short'
  | 'criticality-inversion'
  | 'cache-weakens-freshness'
  | 'freshness-unsupported'
  | 'read-model-weakens-freshness'
  | 'bulkhead-too-small'
  | 'callee-must-shed'
  | 'retry-storm-risk'
  | 'wide-fan-out'
  | 'undeclared-edge'
  | 'limit-exceeded'
  | 'first-attempt-too-short'
  | 'dead-letters'
  | 'unused-edge'

/**
 * An `error` makes the system unsafe to run, a `warning` affects reliability or performance, and a
 * `note` is informational.
 */
export type Severity = 'error' | 'warning' | 'note'

/** A problem that a lint found. */
export interface Finding {
  readonly code: FindingCode
  readonly severity: Severity
  /** The edge, handler, database or event that has the problem. */
  readonly location: string
  /**
   * The names of the handlers on the affected path. It is empty if the finding is not about a path.
   */
  readonly path: readonly string[]
  readonly message: string
  readonly fix: string
}
