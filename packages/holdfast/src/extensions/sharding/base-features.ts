/**
 * Lists every feature except sharding, which reads their tables from this list.
 */
import type { Feature } from '../../services/host/service-extension.ts'
import { followersFeature, projectionsFeature, streamsFeature } from '../event-sourcing/features.ts'
import { jobsFeature } from '../../core/jobs/feature.ts'
import { kafkaFeature } from '../kafka/feature.ts'
import { leadersFeature } from '../leaders/feature.ts'
import { reconciliationFeature } from '../reconciliation/feature.ts'
import { replicasFeature } from '../replicas/feature.ts'
import { workflowsFeature } from '../../core/workflows/feature.ts'
import { serverSentEventsFeature } from '../server-sent-events/feature.ts'

/** A feature follows those that it uses. */
export const BASE_FEATURES: readonly Feature[] = [
  jobsFeature,
  workflowsFeature,
  streamsFeature,
  projectionsFeature,
  leadersFeature,
  reconciliationFeature,
  followersFeature,
  serverSentEventsFeature,
  replicasFeature,
  kafkaFeature,
]
