/**
 * Lists the tables of everything but sharding, so that a move knows which of them to copy.
 */
import {
  followersExtension,
  projectionsExtension,
  streamsExtension,
} from '../event-sourcing/extensions.ts'
import { kafkaExtension } from '../kafka/extension.ts'
import { leadersExtension } from '../leaders/extension.ts'
import { reconciliationExtension } from '../reconciliation/extension.ts'
import { replicasExtension } from '../replicas/extension.ts'
import { serverSentEventsExtension } from '../server-sent-events/extension.ts'
import type { TableSet } from '../../core/runtime/table-set.ts'
import { WORK_TABLES } from '../../core/workflows/table-set.ts'

/** A move refuses a shard that has any other table of Holdfast. */
export const OTHER_TABLES: readonly TableSet[] = [
  ...WORK_TABLES,
  streamsExtension,
  projectionsExtension,
  leadersExtension,
  reconciliationExtension,
  followersExtension,
  serverSentEventsExtension,
  replicasExtension,
  kafkaExtension,
]
