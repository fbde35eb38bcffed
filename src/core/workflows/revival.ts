/**
 * Puts ended runs and jobs back on the queue, once an operator has decided on their repair.
 */
import { RESTORE_RETENTION_SQL } from '../jobs/expiry.ts'
import { RETRIED_CONTEXT_SQL } from '../jobs/columns.ts'
import { WITHOUT_HOLD_SQL } from './child-holds-sql.ts'
import { type Journal, ON_COMPENSATED } from './journal.ts'
import { writeCheckpoint } from './stored-journal.ts'
import type { Query } from './tree.ts'
import type { RunKey } from './run-access.ts'

/** Puts ended runs and jobs back on the queue. $1 is a JSON array of `Revival`, with each journal as `checkpoint`. */
const REVIVE = `
  with given as (
    -- The rows to change.
    select *
    from json_to_recordset($1::text::json) as given(key json, checkpoint text, input text, version int)
  ),
  removed as (
    -- A checkpoint can replace an archived entry, but it cannot remove one.
    delete from hf.workflow_step
    where run = any(array(select (key->>2)::uuid from given))
      and name = '${ON_COMPENSATED}'
  )
  update hf.job as job
  set (status, wake_at, expires_at, is_canceled, cancel_reason) = ('ready', clock_timestamp(), null, false, null),
    (result, error, error_code, final_error) = (null, null, null, null),
    (failures, crashes, retried_ms, retrying_since, queued_at) = (0, 0, 0, null, null),
    priority = coalesce((context ->> 'priority')::int, 0),
    context = ${RETRIED_CONTEXT_SQL} - 'repair',
    parent = ${WITHOUT_HOLD_SQL},
    ${RESTORE_RETENTION_SQL},
    checkpoint = coalesce(given.checkpoint::json, job.checkpoint),
    input = case when given.version is null then job.input else given.input::json end,
    version = coalesce(given.version, job.version)
  from given
  where (name, tenant, id) = (given.key->>0, given.key->>1, (given.key->>2)::uuid)`

/** An ended run with its repaired journal, or an ended job. With `version`, its input is replaced. */
export interface Revival {
  readonly key: RunKey
  readonly nowMs: number
  readonly journal: Journal | undefined
  readonly input?: string | undefined
  readonly version?: number
}

/** Puts ended runs and jobs back on the queue. The `deadline` of each run starts again. */
export async function revive(query: Query, revivals: readonly Revival[]): Promise<void> {
  const rows = revivals.map(({ key, journal, nowMs, input, version }) => {
    journal?.setHeader({ startedAtMs: Math.floor(nowMs) })
    return { key, input, version, checkpoint: journal && writeCheckpoint(journal) }
  })
  await query(REVIVE, [JSON.stringify(rows)])
}
