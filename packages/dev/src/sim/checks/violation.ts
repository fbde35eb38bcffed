/**
 * The failures that the simulator reports.
 */

/**
 * The reason why a seed failed.
 *
 * - `always`, `eventually`, `finally`: one of the scenario's checks failed.
 * - `liveness`: some work was still unfinished at the end of the recovery phase.
 * - `uncaught`: a process had an uncaught error.
 * - `unsimulated-io`: code performed real I/O.
 * - `workload-error`: the workload threw an error.
 * - `start`: a service failed to start although no fault was injected, or a program exited because
 *   its statement collided with another one.
 * - `builtin-invariant`: an invariant that applies to every edge was violated, such as one effect
 *   per idempotency key.
 * - `handler`: a handler failed and no injected fault explains it, or it used the network inside
 *   its transaction.
 * - `workflow`: a workflow is stuck, or broke a guarantee about its compensations.
 * - `comparison`: a projection has other rows after it is rebuilt.
 * - `no-result`: across all seeds, an operation of the workload never returned a success or a
 *   business error, or the workload sent nothing.
 */
export type ViolationKind =
  | 'always'
  | 'eventually'
  | 'finally'
  | 'liveness'
  | 'uncaught'
  | 'unsimulated-io'
  | 'workload-error'
  | 'start'
  | 'builtin-invariant'
  | 'handler'
  | 'workflow'
  | 'comparison'
  | 'no-result'

/** The check that a mistake in the setup fails. */
export const STARTS_WITHOUT_FAULTS = 'every service starts when no faults are injected'

/** A failure found by the simulator. To reproduce it, pass `seeds: [seed]` with the same options. */
export interface Violation {
  readonly seed: number
  readonly kind: ViolationKind
  /** The name of the check that failed. */
  readonly check: string
  readonly detail: string
  /** For a `comparison`, lines with the rows that differ, and how to allow them. */
  readonly evidence?: readonly string[]
  /** The edge on which a built-in invariant was violated. */
  readonly edge?: string
  /** The simulated time since the start of the run, in milliseconds. */
  readonly atMs: number
  /** The faults that had been injected by then. */
  readonly faults: readonly string[]
  /** Set if the run used a real server, on which a seed gives another run than on PGlite. */
  readonly database?: 'postgres'
  /** The fault plan, if the run had one. */
  readonly plan?: readonly string[]
  readonly trace?: readonly string[]
}
