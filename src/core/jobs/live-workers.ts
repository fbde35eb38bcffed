/**
 * Records the names and versions that live workers declare, in `hf.job_worker` (ADR 0113).
 *
 * Only reports read the record. No claim depends on it, so a late or lost heartbeat cannot
 * stop or repeat work.
 */
import { hash } from 'node:crypto'
import type { Statement } from '../db/connection.ts'
import type { Database } from '../db/database.ts'
import { IS_UNRECORDED_SQL } from '../db/emptied-schema.ts'
import { queryWithRelaySettings } from '../db/planner-settings.ts'
import { sqlTag } from '../db/statement-tags.ts'
import { BackgroundLoop } from '../runtime/background/background-loop.ts'
import type { BackgroundWorker } from '../runtime/background/background-worker.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { HEARTBEAT_MS, ORPHAN_CUTOFF_SQL } from '../queue/orphans.ts'
import type { Job } from '../model/jobs/job.ts'
import { declareStatement } from './declarations.ts'
import { encodeLimits } from './stored-limits.ts'

/** `$1` is the ID of the row, and `$2` the service. `$3` has the version of each name and `$4` its limits, as JSON. */
const HEARTBEAT = `
  with renewed as (
    -- A locked row is skipped, because an instance with the same declarations is renewing it.
    update hf.job_worker
    set seen_at = now()
    where id = (select id from hf.job_worker where id = $1 for no key update skip locked)
  ), expired as (
    -- Delete the rows of releases that have stopped.
    delete from hf.job_worker
    where id in (
      select id
      from hf.job_worker
      where id <> $1
        and seen_at < now() - interval '1 hour'
      for update skip locked)
  )
  insert into hf.job_worker (id, service, versions, limits)
  select $1, $2, $3::text::jsonb, $4::text::jsonb
  where not exists (select from hf.job_worker where id = $1)
    -- In a truncated schema, a row would look like the beginning of a restore.
    and not (${IS_UNRECORDED_SQL})
  on conflict do nothing ${sqlTag('job-poll')}`

/**
 * Creates the loop that confirms that this process runs these jobs. It wakes no idle worker. The statements that
 * `listOthers` returns share the round trip of each heartbeat.
 */
export function createHeartbeat(
  context: Runtime,
  jobs: readonly Job[],
  listOthers: () => readonly Statement[],
): BackgroundWorker {
  const { database, work } = context
  const versions = JSON.stringify(Object.fromEntries(jobs.map((job) => [job.name, job.version])))
  const declared = [work.name, versions, encodeLimits(context, jobs)]
  const params = [hash('sha256', declared.join(''), 'base64url'), ...declared]
  return new BackgroundLoop(context, {
    name: 'worker heartbeat',
    abandonMs: 1_000,
    async step() {
      const [added] = await queryWithRelaySettings(database, [
        { text: HEARTBEAT, params, isPlannedOnce: true },
        ...listOthers(),
      ])
      // If the row was missing, a truncation or a restore may have removed the declarations too.
      if (added?.rowCount === 1) await database.queryAll([declareStatement(jobs, 'add-missing')])
      return HEARTBEAT_MS
    },
  })
}

/** Returns a SQL expression for the highest version of a name that a live worker declares, or for null. */
export const liveVersionSql = (name: string): string => `(
  select max((versions ->> ${name})::int)
  from hf.job_worker
  where seen_at > ${ORPHAN_CUTOFF_SQL})`

/** False until the database has been migrated. The commands that check a release can run before that. */
export async function hasWorkerTable(database: Database): Promise<boolean> {
  const { rows } = await database.query(`select where to_regclass('hf.job_worker') is not null`)
  return rows.length > 0
}
