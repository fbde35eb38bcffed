/**
 * Stores the options of the declared jobs, for the SQL function `hf.enqueue`.
 *
 * A row is never deleted, so a trigger that enqueues keeps working while no worker runs.
 */
import { IS_UNRECORDED_SQL } from '../db/emptied-schema.ts'
import { sqlTag } from '../db/statement-tags.ts'
import type { Statement } from '../db/connection.ts'
import type { Job } from '../model/jobs/job.ts'

/** `$1` has the rows as JSON. `$2` is true if they replace stored rows that differ. */
const DECLARE = `
  insert into hf.job_declaration
  select *
  from json_populate_recordset(null::hf.job_declaration, $1::text::json) as given
  where not exists (
      select
      from hf.job_declaration as stored
      where stored.name = given.name
        and (not $2::boolean or stored = given))
    -- In a truncated schema, a row would look like the beginning of a restore.
    and not (${IS_UNRECORDED_SQL})
  -- Processes that start together lock the rows in the same order.
  order by name
  on conflict (name) do update
  set (retention_ms, on_duplicate, has_principal, is_sharded, is_ordered) = (
    excluded.retention_ms, excluded.on_duplicate, excluded.has_principal, excluded.is_sharded, excluded.is_ordered
  ) ${sqlTag('job-poll')}`

/** Returns the statement that stores the jobs. Workflows and schedules cannot be enqueued, and are left out. */
export function declareStatement(jobs: readonly Job[], mode: 'replace' | 'add-missing'): Statement {
  const rows = jobs
    .filter(({ workflow, schedule }) => workflow === undefined && schedule === undefined)
    .map((job) => ({
      name: job.name,
      retention_ms: job.retentionMs,
      on_duplicate: job.onDuplicate,
      has_principal: job.principal !== undefined,
      is_sharded: job.shardBy !== undefined,
      is_ordered: job.isOrdered,
    }))
  return { text: DECLARE, params: [JSON.stringify(rows), mode === 'replace'], isPlannedOnce: true }
}
