/**
 * Records the live workers and their deploys. They are only shown: `jobs/live-workers.ts` decides what is orphaned.
 */
import type { Database } from '../../db/database.ts'
import { epochMs } from '../../db/sql-times.ts'
import { IS_UNRECORDED_SQL } from '../../db/emptied-schema.ts'
import { ORPHAN_CUTOFF_SQL } from '../../queue/orphans.ts'
import type { Bind } from '../search/selection.ts'
import { selectRows } from '../search/bounded-reads.ts'

/** A process that runs jobs. Times are milliseconds since the Unix epoch. */
export interface LiveWorker {
  /** The host name and the process ID. */
  readonly name: string
  /** The value of `HOLDFAST_RELEASE`. */
  readonly release: string | null
  readonly startedAtMs: number
  readonly seenAtMs: number
  /** True if it does not declare the name that was asked for. */
  readonly lacksName?: boolean
}

/** The start of the first worker of a release. A rollback is a deploy too. */
export interface Deploy {
  readonly atMs: number
  readonly release: string | null
  /** True if it does not declare the name that was asked for. */
  readonly lacksName?: boolean
}

const DEPLOYS_MAX = 200
const WORKERS_MAX = 1_000

/** Workers that declare a common name are releases of one program. `$2` has the names, as JSON. */
const IS_SAME_PROGRAM =
  'jsonb_exists_any(names, array(select jsonb_array_elements_text($2::text::jsonb)))'

/**
 * Records a deploy, unless the release `$1` already runs the names `$2` or was the last to be deployed with them.
 * Without a release, starts within ten minutes count as one deploy.
 */
export const RECORD_DEPLOY: string = `
  with expired as (
    -- Keep only the latest deploys.
    delete from hf.job_deploy
    where at <= (select at from hf.job_deploy order by at desc offset ${DEPLOYS_MAX} limit 1)
  )
  insert into hf.job_deploy (release, names)
  select $1::text, $2::text::jsonb
  where not exists (
      select
      from hf.job_process
      where release = $1
        and seen_at > ${ORPHAN_CUTOFF_SQL}
        and ${IS_SAME_PROGRAM})
    and not exists (
      select
      from (select * from hf.job_deploy where ${IS_SAME_PROGRAM} order by at desc limit 1) as latest
      where release = $1 or coalesce(release, $1) is null and at > now() - interval '10 minutes')
    and not (${IS_UNRECORDED_SQL})
  on conflict do nothing`

/** Confirms that a process is live. `$1` is its release, `$2` the names that it runs, `$3` its ID and `$4` its name. */
export const RECORD_PROCESS: string = `
  with expired as (
    -- Delete the processes that have crashed.
    delete from hf.job_process
    where id in (
      select id
      from hf.job_process
      where id <> $3::uuid
        and seen_at < now() - interval '10 minutes'
      for update skip locked)
  )
  insert into hf.job_process (release, names, id, name)
  select $1::text, $2::text::jsonb, $3::uuid, $4::text
  -- In a truncated schema, a row would look like the beginning of a restore.
  where not (${IS_UNRECORDED_SQL})
  on conflict (id) do update
  set seen_at = now()`

/** Selects the live workers that run a name, or all of them, newest first. */
export const liveWorkersSql = (bind: Bind, name: string | undefined): string => `
  select name, release, ${epochMs('started_at')} as "startedAtMs", ${epochMs('seen_at')} as "seenAtMs"
  from hf.job_process
  where seen_at > ${ORPHAN_CUTOFF_SQL}
    and ${name === undefined ? 'true' : `jsonb_exists(names, ${bind(name)})`}
  order by started_at desc
  limit ${WORKERS_MAX}`

function listWorkers(database: Database, name: string | undefined): Promise<LiveWorker[]> {
  return selectRows(database, (bind) => liveWorkersSql(bind, name))
}

/** Returns the retained deploys of a name, or all of them, oldest first. */
export async function listDeploys(database: Database, name: string | undefined): Promise<Deploy[]> {
  const deploys = await selectRows<Deploy>(
    database,
    (bind) => `
      select ${epochMs('at')} as "atMs", release
      from hf.job_deploy
      where ${name === undefined ? 'true' : `jsonb_exists(names, ${bind(name)})`}
      order by at`,
  )
  // Each program records a release, and so may two workers that start at the same moment.
  return deploys.filter(
    ({ release }, index) => release === null || release !== deploys[index - 1]?.release,
  )
}

/** Returns the workers and deploys of a name. If no live worker has it, all are listed, to show what has dropped it. */
export async function listProcesses(
  database: Database,
  name: string | undefined,
): Promise<{ workers: LiveWorker[]; deploys: Deploy[] }> {
  const [workers, deploys] = [await listWorkers(database, name), await listDeploys(database, name)]
  if (name === undefined || workers.length > 0) return { workers, deploys }
  const declaring = new Set(deploys.map(({ release, atMs }) => release ?? atMs))
  return {
    workers: (await listWorkers(database, undefined)).map((each) =>
      Object.assign(each, { lacksName: true }),
    ),
    deploys: (await listDeploys(database, undefined)).map((each) =>
      Object.assign(each, { lacksName: !declaring.has(each.release ?? each.atMs) }),
    ),
  }
}
