/**
 * Lists the extensions of services, with the tables and the operator actions of everything that a service can have.
 */
import type {
  ExtensionUsage,
  ServiceExtension,
  ServiceTarget,
} from '../services/host/service-extension.ts'
import {
  followersExtension,
  projectionsExtension,
  streamsExtension,
} from '../extensions/event-sourcing/extensions.ts'
import { leadersExtension } from '../extensions/leaders/extension.ts'
import { reconciliationExtension } from '../extensions/reconciliation/extension.ts'
import { serverSentEventsExtension } from '../extensions/server-sent-events/extension.ts'
import { replicasExtension } from '../extensions/replicas/extension.ts'
import { kafkaExtension, type KafkaResults } from '../extensions/kafka/extension.ts'
import { shardingExtension } from '../extensions/sharding/extension.ts'
import { selectTables, type TableSet } from '../core/runtime/table-set.ts'
import { listWorkTables, WORK_TABLES } from '../core/workflows/table-set.ts'
import type { FeatureTables } from '../core/db/migrations/migration.ts'
import type { OperationGroup } from '../core/operate/registry.ts'
import { WORK_OPERATIONS, type WorkResults } from '../core/worker/operations.ts'
import type { StreamResults } from '../extensions/event-sourcing/streams/admin-operations.ts'
import type { ProjectionResults } from '../extensions/event-sourcing/projections/admin-operations.ts'
import type { LeaderResults } from '../extensions/leaders/admin-operations.ts'
import type { ReconciliationResults } from '../extensions/reconciliation/admin-operations.ts'
import type { ShardResults } from '../extensions/sharding/admin-operations.ts'

/** Migrations, checks, hooks and loops run in this order. An extension follows those that it requires. */
export const EXTENSIONS: readonly ServiceExtension[] = [
  streamsExtension,
  projectionsExtension,
  leadersExtension,
  reconciliationExtension,
  followersExtension,
  serverSentEventsExtension,
  replicasExtension,
  kafkaExtension,
  shardingExtension,
]

/** The tables of jobs, workflows and all extensions. */
export const ALL_TABLES: readonly TableSet[] = [...WORK_TABLES, ...EXTENSIONS]

/** Says for each set of tables whether a service needs it, as its worker decides. */
export function tablesFor(usage: ExtensionUsage): readonly FeatureTables[] {
  const used = EXTENSIONS.filter((each) => each.isUsedBy(usage))
  return selectTables(ALL_TABLES, [...listWorkTables(usage.service), ...used])
}

/** The operator actions on a service. Their target must be a `ServiceTarget`. */
export const SERVICE_OPERATIONS: readonly OperationGroup[] = [
  ...WORK_OPERATIONS,
  ...EXTENSIONS.map((each) => ({
    operations: each.operations ?? {},
    tables: {
      name: each.name,
      isNeededBy: ({ service }: ServiceTarget) => each.isUsedBy({ service, hasReplicas: false }),
    },
  })),
]

/** The result of each operator action, by its name. */
export type OperationResults = WorkResults &
  StreamResults &
  ProjectionResults &
  LeaderResults &
  KafkaResults &
  ReconciliationResults &
  ShardResults
