/**
 * Describes the tables of workflows to migrations and shard moves.
 */
import type { TableSet } from '../runtime/table-set.ts'
import { JOB_TABLES } from '../jobs/table-set.ts'
import { WORKFLOW_MIGRATIONS } from './tables.ts'
import { handlesSharedEvents, type Work } from '../runtime/work.ts'

/** The journals and events of runs. The runs themselves are jobs. */
export const WORKFLOW_TABLES: TableSet = {
  name: 'workflows',
  requires: [JOB_TABLES],
  migrations: WORKFLOW_MIGRATIONS,
  bucketTables: ['workflow_event', 'workflow_event_key', 'workflow_output', 'workflow_step'],
  shardTables: ['workflow_start'],
}

/** The tables that a worker can have without any extension. */
export const WORK_TABLES: readonly TableSet[] = [JOB_TABLES, WORKFLOW_TABLES]

/** Returns those of `WORK_TABLES` that a worker needs. */
export function listWorkTables(
  work: Pick<Work, 'db' | 'jobs' | 'workflows' | 'subscriptions'>,
): readonly TableSet[] {
  // The handler of a shared event can start the work of any other worker.
  if (work.workflows.length > 0 || handlesSharedEvents(work)) return WORK_TABLES
  return work.jobs.length > 0 ? [JOB_TABLES] : []
}
