/**
 * The features of Holdfast. The core receives this list, and imports none of them.
 */
import type { CoreResults } from '../host/admin/index.ts'
import type { Feature } from '../host/index.ts'
import {
  followersFeature,
  type ProjectionResults,
  projectionsFeature,
  type StreamResults,
  streamsFeature,
} from './event-sourcing/index.ts'
import { type JobResults, type ScheduleResults, jobsFeature } from './jobs/index.ts'
import { kafkaFeature, type KafkaResults } from './kafka/index.ts'
import { type LeaderResults, leadersFeature } from './leaders/index.ts'
import { type ReconciliationResults, reconciliationFeature } from './reconciliation/index.ts'
import { replicasFeature } from './replicas/index.ts'
import { type SagaResults, sagasFeature } from './sagas/index.ts'
import { serverSentEventsFeature } from './server-sent-events/index.ts'
import { type ShardResults, shardingFeature } from './sharding/index.ts'

/** Migrations, checks, hooks and workers run in this order. A feature follows those that it uses. */
export const FEATURES: readonly Feature[] = [
  jobsFeature,
  sagasFeature,
  streamsFeature,
  projectionsFeature,
  leadersFeature,
  reconciliationFeature,
  followersFeature,
  serverSentEventsFeature,
  replicasFeature,
  kafkaFeature,
  shardingFeature,
]

/** The result of each operator action, by its name. */
export type OperationResults = CoreResults &
  JobResults &
  SagaResults &
  StreamResults &
  ProjectionResults &
  ScheduleResults &
  LeaderResults &
  KafkaResults &
  ReconciliationResults &
  ShardResults

export { SAGA_STATUSES } from './sagas/index.ts'
