/**
 * The hooks through which a run drives the simulation of a feature: jobs, workflows, shards or replicas.
 *
 * Every run has every feature. In a system that does not use a feature, its hooks do nothing.
 */
import type { Network, TelemetryEvent } from 'holdfast/internal'
import type { CheckedDatabase } from '../checks/invariants/invariants.ts'
import type { ClusterFeature } from '../cluster/cluster-feature.ts'
import type { FaultTargets } from '../kernel/faults/coverage.ts'
import type { Process } from '../kernel/process.ts'

/** The servers, processes, faults and checks that a feature adds to one run. */
export interface SimulatedFeature extends ClusterFeature {
  /** The databases that checks can read in addition to the servers, by name. */
  readonly views?: readonly (readonly [string, CheckedDatabase])[]
  /** Its own processes, which the nemesis may crash. */
  readonly crashable?: readonly Process[]
  /** True while the workload has to wait before it starts. */
  readonly isStarting?: boolean
  /** Describes the work that has to finish before the system is quiescent. */
  readonly pendingWork?: readonly string[]
  /** Its part of the coverage report. */
  readonly faultTargets?: Partial<FaultTargets>
  /** Called after the services have started, before the workload. */
  begin?(): void
  /** Injects faults until the current fault window ends. */
  startFaults?(): void
  /** Wraps the network of one workload client. */
  watchClient?(network: Network): Network
  /** Called in the context of the code that reports the event. */
  onTelemetry?(event: TelemetryEvent): void
  /** Called when a database has failed over, and may have lost commits. */
  onFailover?(database: string): void
  /** Makes the final checks. The system is quiescent. */
  finish?(): void
  /** Called at the end of the run. */
  dispose?(): void
}
