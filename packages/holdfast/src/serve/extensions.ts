/**
 * All features of Holdfast, for the simulator, the command line and operator actions. Importing this
 * module loads them all, so a running service gets its own from `loader` instead (ADR 0106).
 */
import type { CoreResults } from '../core/operate/registry.ts'
import type { Feature } from '../services/host/service-extension.ts'
import { BASE_FEATURES } from '../extensions/sharding/base-features.ts'
import type { ProjectionResults } from '../extensions/event-sourcing/projections/admin-operations.ts'
import type { StreamResults } from '../extensions/event-sourcing/streams/admin-operations.ts'
import type { JobResults } from '../core/jobs/admin-operations.ts'
import type { OverviewResults } from '../core/jobs/overview/operations.ts'
import type { ScheduleResults } from '../core/jobs/schedule-operations.ts'
import type { KafkaResults } from '../extensions/kafka/feature.ts'
import type { LeaderResults } from '../extensions/leaders/admin-operations.ts'
import type { ReconciliationResults } from '../extensions/reconciliation/admin-operations.ts'
import type { WorkflowResults } from '../core/workflows/admin-operations.ts'
import type { ShardResults } from '../extensions/sharding/admin-operations.ts'
import { shardingFeature } from '../extensions/sharding/feature.ts'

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

export { RUN_FILTERS } from '../core/workflows/admin.ts'
