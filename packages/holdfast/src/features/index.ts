/**
 * All features of Holdfast, for the simulator, the command line and operator actions. Importing this
 * module loads them all, so a running service gets its own from `loader` instead (ADR 0106).
 */
import type { CoreResults } from '../host/admin/registry.ts'
import type { Feature } from '../host/feature.ts'
import { BASE_FEATURES } from './registry/base-features.ts'
import type { ProjectionResults } from './event-sourcing/projections/admin-operations.ts'
import type { StreamResults } from './event-sourcing/streams/admin-operations.ts'
import type { JobResults } from './jobs/admin-operations.ts'
import type { OverviewResults } from './jobs/overview/operations.ts'
import type { ScheduleResults } from './jobs/schedule-operations.ts'
import type { KafkaResults } from './kafka/feature.ts'
import type { LeaderResults } from './leaders/admin-operations.ts'
import type { ReconciliationResults } from './reconciliation/admin-operations.ts'
import type { WorkflowResults } from './workflows/admin-operations.ts'
import type { ShardResults } from './sharding/admin-operations.ts'
import { shardingFeature } from './sharding/feature.ts'

/** Migrations, checks, hooks and workers run in this order. */
export const FEATURES: readonly Feature[] = [...BASE_FEATURES, shardingFeature]

/** The result of each operator action, by its name. */
export type OperationResults = CoreResults &
  JobResults &
  OverviewResults &
  WorkflowResults &
  StreamResults &
  ProjectionResults &
  ScheduleResults &
  LeaderResults &
  KafkaResults &
  ReconciliationResults &
  ShardResults

export { RUN_FILTERS } from './workflows/admin.ts'
