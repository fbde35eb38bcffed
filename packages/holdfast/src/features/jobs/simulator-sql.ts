/**
 * The SQL with which the simulator waits for jobs.
 */
import type { DueWork, Heartbeat } from '../../execution/background/index.ts'

/** The jobs that have not finished. */
export const JOB_DUE_WORK: DueWork = {
  table: 'hf.job',
  query: () => `
    select concat('job ', name, ' ', id) as name, 1 as timers, error as detail,
      case status when 'running' then started_at when 'parked' then null else wake_at end as due_at
    from hf.job where expires_at is null`,
}

/** The leases of attempts. */
export const JOB_HEARTBEAT: Heartbeat = {
  table: 'hf.job',
  key: `concat(id, owner)`,
  column: 'wake_at',
}
