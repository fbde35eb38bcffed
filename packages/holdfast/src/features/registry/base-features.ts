/**
 * Lists every feature except sharding, which reads their tables from this list.
 */
import type { Feature } from '../../host/index.ts'
import { followersFeature, projectionsFeature, streamsFeature } from '../event-sourcing/index.ts'
import { jobsFeature } from '../jobs/index.ts'
import { kafkaFeature } from '../kafka/index.ts'
import { leadersFeature } from '../leaders/index.ts'
import { reconciliationFeature } from '../reconciliation/index.ts'
import { replicasFeature } from '../replicas/index.ts'
import { workflowsFeature } from '../workflows/index.ts'
import { serverSentEventsFeature } from '../server-sent-events/index.ts'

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
