/**
 * The assignments with which statements change the status of a row of `hf.job`.
 */
import { inMs } from '../../db/index.ts'
import { CRASHES_PARKED } from './crashes.ts'

/**
 * Sets the status and the columns that follow from it. Both arguments are SQL expressions. A canceled
 * job that does not stay `running` becomes `canceled`, so nothing can make it run again.
 */
export function setStatusSql(status: string, wakeAt = 'clock_timestamp()'): string {
  const isFinal = `next_status in ('completed', 'failed', 'canceled')`
  return `(status, owner, wake_at, expires_at, unique_key, xid) = (
    select next_status, null::text, case when not ${isFinal} then ${wakeAt} end,
      case when ${isFinal} then ${inMs('job.retention_ms')} end,
      case when not ${isFinal} then job.unique_key end, pg_current_xact_id()
    from (select case when job.is_canceled then 'canceled' else ${status} end as next_status offset 0) as next)`
}

/** Cancels an unfinished job. A running one keeps its place in the limits until it has stopped. */
export const CANCEL_SQL: string = `is_canceled = true, unique_key = null,
  status = case when job.status = 'running' then 'running' else 'canceled' end,
  expires_at = case when job.status <> 'running' then ${inMs('job.retention_ms')} end`

/** Makes a scheduled, parked or failed job ready, with all of its attempts. One more crash parks it again. */
export const RETRY_SQL: string = `${setStatusSql(`'ready'`)}, failures = 0, retrying_since = null,
  crashes = least(job.crashes, ${CRASHES_PARKED - 1})`
