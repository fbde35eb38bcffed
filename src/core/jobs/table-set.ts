/**
 * Describes the tables of jobs and schedules to migrations, shard moves and the simulator.
 */
import type { TableSet } from '../runtime/table-set.ts'
import { JOB_MIGRATIONS } from './tables.ts'
import { JOB_DUE_WORK } from './simulator-sql.ts'
import { JOB_SCHEDULE_DUE_WORK } from './schedule-due-work.ts'

/** The tables of jobs. Runs of workflows are rows in them too. */
export const JOB_TABLES: TableSet = {
  name: 'jobs',
  migrations: JOB_MIGRATIONS,
  bucketTables: ['job', 'job_rate', 'job_schedule', 'job_start'],
  shardTables: [
    'job_breaker',
    'job_declaration',
    'job_deploy',
    'job_process',
    'job_renewal',
    'job_sample',
    'job_statistic',
    'job_turn',
    'job_worker',
  ],
  moveSafeTriggers: [
    'job_ended',
    'key_released',
    'quota_entered',
    'quota_left',
    'work_inserted',
    'work_updated',
    'work_copied',
  ],
  dueWork: [JOB_DUE_WORK, JOB_SCHEDULE_DUE_WORK],
  heartbeat: { table: 'hf.job_worker', key: 'id', column: 'seen_at' },
}
