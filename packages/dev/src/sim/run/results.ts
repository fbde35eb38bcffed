/**
 * The result types of a simulation.
 */
import type { Outcomes } from '../checks/verdict/outcomes.ts'
import type { Violation } from '../checks/violation.ts'
import type { EngineLimit } from '../database/engine-limit.ts'
import type { JobCommitCoverage } from '../features/jobs/coverage.ts'
import type { WorkflowCoverage } from '../features/workflows/coverage.ts'
import type { FaultTargets, FaultCoverage } from '../kernel/faults/coverage.ts'
import type { TraceStep } from '../kernel/trace.ts'

/** The result of one seed. */
export interface SeedResult extends Pick<
  SimulationResult,
  'unconfirmed' | 'engineLimits' | 'writes'
> {
  readonly violations: readonly Violation[]
  readonly simulatedMs: number
  /**
   * The number of scheduler events that ran, such as timers and message arrivals. It measures the
   * cost of the run, and is not a count of the events that services emit.
   */
  readonly events: number
  /** The hash of the run's trace. */
  readonly hash: string
  readonly faultsFired: readonly string[]
  /** The faults that would have been injected in this run if `onlyFaults` had not excluded them. */
  readonly faultsSuppressed: readonly string[]
  /** The targets into which faults could have been injected. */
  readonly faultTargets: FaultTargets
  readonly reached: readonly string[]
  /** The most recent failure detail of each unreached `sometimes` check that reported one. */
  readonly unreachedReasons: Readonly<Record<string, string>>
  readonly trace: readonly string[] | undefined
  /** The trace as structured entries, if it was kept. */
  readonly steps: readonly TraceStep[] | undefined
  /** The names of all faults that a plan could contain. Recorded only in runs that have a plan. */
  readonly injectionPoints: readonly string[]
  /** The operations whose messages were hit by a fault, such as `response-loss payments.charge`. */
  readonly operationsFaulted: readonly string[]
  /** The number of operations that the clients started. */
  readonly operations: number
  /** How the requests of the workload ended, by operation. */
  readonly outcomes: Outcomes
  /** The largest count passed to `concurrently`, or 0 if the workload never called it. */
  readonly clients: number
  /** What happened at each commit of a job. */
  readonly jobs: readonly JobCommitCoverage[]
  /** What happened to each workflow step. */
  readonly workflows: readonly WorkflowCoverage[]
}

/** The combined result of all seeds. */
export interface SimulationResult {
  readonly seeds: number
  readonly violations: readonly Violation[]
  /** The failures that followed an unreliable outcome of a statement, and may therefore be impossible. */
  readonly unconfirmed: readonly Violation[]
  /** The statements whose behavior on a real server the database engine did not reproduce. */
  readonly engineLimits: readonly EngineLimit[]
  readonly simulatedMs: number
  readonly wallMs: number
  /** The number of scheduler events in all seeds. See `SeedResult.events`. */
  readonly events: number
  /**
   * A hash of the traces. Barring collisions, two simulations have the same hash only if their
   * traces are identical.
   */
  readonly traceHash: string
  /** The number of injected faults of each kind. */
  readonly faultsFired: Readonly<Record<string, number>>
  /** How the requests of the workload ended, by operation. */
  readonly outcomes: Outcomes
  /** The statements that changed the application's rows, and the requests to stubs, once the workload had started. */
  readonly writes: number
  /** The number of faults of each kind injected into each target, including zeros. */
  readonly coverage: readonly FaultCoverage[]
  /** The cases that were observed at the commits of each declared job. */
  readonly jobs: readonly JobCommitCoverage[]
  /** The cases that were observed at each step that a run has reached, for each declared workflow. */
  readonly workflows: readonly WorkflowCoverage[]
  /** The names of the `sometimes` checks that were not true in any seed. */
  readonly unreached: readonly string[]
  /**
   * The most recent failure detail of each unreached check that reported one. It can reveal a bug
   * in the check.
   */
  readonly unreachedReasons: Readonly<Record<string, string>>
  /** The trace of the last seed, if `keepTrace` is set. */
  readonly trace?: readonly string[]
}
