/**
 * The interface between a run and the sweep, which sees and controls more than a scenario's workload.
 */
import type { System, TelemetryEvent } from 'holdfast/internal'
import type { CheckedDatabase } from '../checks/invariants/invariants.ts'
import type { UnfinishedWork } from '../checks/invariants/liveness.ts'
import type { ViolationKind } from '../checks/violation.ts'
import type { StepEnding } from '../features/workflows/cases.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { RunningStubs } from '../cluster/external-stub.ts'
import type { Faults } from '../kernel/faults/fault.ts'
import type { Scheduler } from '../kernel/scheduler.ts'
import type { RoutedRequest } from '../network/exchange.ts'
import type { Interception } from '../network/interception.ts'
import type { DurableTimers } from './recovery/durable-timers.ts'

/** The parts of a run that the sweep uses. */
export interface RunControls {
  /** The system, including a service named `worker` with the declarations of the programs' workers. */
  readonly system: System
  readonly scheduler: Scheduler
  readonly faults: Faults
  readonly cluster: Cluster
  readonly stubs: RunningStubs
  readonly timers: DurableTimers
  readonly databases: ReadonlyMap<string, CheckedDatabase>
  /** The ways in which a plan could have ended the workflows so far. */
  readonly stepEndings: readonly StepEnding[]
  /** Returns `undefined` while a transaction is open. */
  findUnfinishedWork(): UnfinishedWork | undefined
  /** Skips ahead if the system has only waited for a distant timer since the last calls. */
  skipIdleTime(facts: { readonly hasNoCrash: boolean }): void
  /**
   * Stops every service and program gracefully, and starts it on the current release. `cluster.describeUnavailable()`
   * is empty again when that is done. A release that refuses to start is a violation.
   */
  deploy(): void
  /** Ends the run without its final checks. */
  stop(): void
}

/** Follows and disturbs a run. */
export interface RunObserver {
  /** `inner` is what would otherwise happen to the request. */
  intercept(routed: RoutedRequest, inner: Interception | undefined): Interception | undefined
  onTelemetry(event: TelemetryEvent): void
  /** Returns true if the run is to go on after such a violation, without reporting it. */
  excuses?(kind: ViolationKind, detail: string): boolean
}

/** Called just before the workload starts. */
export type Driver = (run: RunControls) => RunObserver | undefined
