/**
 * The features of Holdfast. The core receives this list, and imports none of them.
 */
import type { Feature } from '../host/index.ts'
import { followersFeature, projectionsFeature, streamsFeature } from './event-sourcing/index.ts'
import { leadersFeature } from './leaders/index.ts'
import { reconciliationFeature } from './reconciliation/index.ts'
import { replicasFeature } from './replicas/index.ts'
import { sagasFeature } from './sagas/index.ts'
import { schedulesFeature } from './schedules/index.ts'
import { shardingFeature } from './sharding/index.ts'

/** Migrations, checks, hooks and workers run in this order. A feature follows those that it uses. */
export const FEATURES: readonly Feature[] = [
  sagasFeature,
  streamsFeature,
  projectionsFeature,
  schedulesFeature,
  leadersFeature,
  reconciliationFeature,
  followersFeature,
  replicasFeature,
  shardingFeature,
]

export { ADMIN_METHODS, type MethodResults, SAGA_STATUSES } from './service-methods.ts'
