/**
 * Records each start of a process, to tell a workflow's new code from a rollback or a restart (ADR 0115).
 *
 * Code has no reliable identity, because helpers, wrappers and schemas are not in the text of `run`. So code counts as
 * new only if it demonstrably differs from that of every recorded start of the workflow. Any of these shows that:
 *
 *   1. The version or the text of `run` differs.
 *   2. The code does not fit a run that is as that process has saved it.
 *   3. The code does not fit a run that is as that process has replayed it at its start.
 *
 * A function that is not deterministic can fail 2 and 3 although it is unchanged. They therefore count only if
 * `HOLDFAST_RELEASE` is new or not set, and only while another worker of the workflow is alive.
 *
 * Starts with the same text and the same `HOLDFAST_RELEASE` count as one, because later ones replay no runs.
 */
import { hash } from 'node:crypto'
import type { Database } from '../db/database.ts'
import { ORPHAN_CUTOFF_SQL } from '../queue/orphans.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { liveVersionSql } from '../jobs/live-workers.ts'

/** A run at one moment. */
export interface RunVersion {
  readonly tenant: string
  readonly id: string
  /** Changes with anything that a replay reads. */
  readonly digest: string
}

/** What the starting process knows about its code for one workflow. */
export interface Evidence {
  /** The value of `HOLDFAST_RELEASE`. */
  readonly release: string | undefined
  /** The starts whose processes have saved a run that the code does not fit. */
  readonly unfitStarts: ReadonlySet<string | null>
  /** Returns false if one of these runs is unchanged, and the code does not fit it. */
  readonly fits: (runs: readonly RunVersion[]) => Promise<boolean>
}

interface Start {
  readonly id: string
  readonly release: string | null
  readonly runs: readonly RunVersion[]
  readonly hasWorker: boolean
}

/** Of the starts before this time, only the latest with each text is kept. Its process may still be running. */
const CUTOFF_SQL = `now() - interval '7 days'`

/** For each workflow: the starts that are compared, and those from before the cutoff that are kept. */
const STARTS_MAX = 1_000

/** Selects the `Start`s of the workflow with the job name `$1` and the source `$2`. */
const SELECT_STARTS = `
  select id, release, runs,
    started_at > ${ORPHAN_CUTOFF_SQL} or ${liveVersionSql('$1::text')} is not null as "hasWorker"
  from hf.workflow_start
  where (name, source) = ($1::text, $2)
    and started_at >= (
      select coalesce(max(started_at), '-infinity')
      from hf.workflow_start
      where (name, source) = ($1::text, $2)
        and started_at < ${CUTOFF_SQL})
  order by started_at desc
  limit ${STARTS_MAX}`

/** Selects the runs of each latest start that has the release `$2`. `$1` has the names and the sources as JSON. */
const SELECT_CHECKED = `
  select given.name, latest.runs
  from json_to_recordset($1::text::json) as given(name text, source text),
    lateral (
      select source, release, runs
      from hf.workflow_start
      where name = given.name
      order by started_at desc
      limit 1
    ) as latest
  where (latest.source, latest.release) = (given.source, $2::text)`

/** Records a start. `$1` has the name, the source and the runs of each workflow as JSON, and `$2` the release. */
const RECORD = `
  with given as (
    -- One row for each workflow. The ID of a start is its time in microseconds.
    select *, to_hex((extract(epoch from now()) * 1000000)::bigint) as id
    from json_to_recordset($1::text::json) as given(name text, source text, runs json)
  ), old as (
    -- The starts of these workflows from before the cutoff, numbered from the latest.
    select name, source, id,
      row_number() over (partition by name, source order by started_at desc) as in_source,
      row_number() over (partition by name order by started_at desc) as in_workflow
    from hf.workflow_start
    where name in (select name from given)
      and started_at < ${CUTOFF_SQL}
  ), deleted as (
    -- A locked row is skipped, because another starting process is deleting it.
    delete from hf.workflow_start
    where ctid = any(array(
      select start.ctid
      from hf.workflow_start as start
      join old using (name, source, id)
      where in_source > 1 or in_workflow > ${STARTS_MAX}
      for update of start skip locked))
  ), inserted as (
    -- Processes that start in the same microsecond share a row.
    insert into hf.workflow_start (name, source, id, release, runs)
    select name, source, id, $2::text, runs
    from given
    on conflict do nothing
  )
  select id
  from given`

const HAS_TABLE = `select where to_regclass('hf.workflow_start') is not null`

function sourceOf({ job, run }: Workflow): string {
  return hash('sha256', `${job.version} ${String(run)}`, 'base64url')
}

/** Returns false if the workflow's code may have started before. @throws HF_DB_* */
export async function isNewCode(
  database: Database,
  workflow: Workflow,
  { release, unfitStarts, fits }: Evidence,
): Promise<boolean> {
  // The doctor can run before the database is migrated.
  if ((await database.query(HAS_TABLE)).rowCount === 0) return true
  const params = [workflow.job.name, sourceOf(workflow)]
  const { rows: starts } = await database.query<Start>(SELECT_STARTS, params)
  if (starts[0]?.hasWorker === false || starts.length === STARTS_MAX) return false
  if (starts.some((start) => start.release === release)) return false
  for (const same of Map.groupBy(starts, (start) => start.release ?? start).values())
    if (!same.some(({ id }) => unfitStarts.has(id)) && (await fits(same[0]?.runs ?? [])))
      return false
  return true
}

/**
 * Returns the recorded runs of each workflow if the release has been checked, and no other code of these workflows has
 * started since. Without a `release`, nothing shows that the code is the same. @throws HF_DB_*
 */
export async function findChecked(
  database: Database,
  workflows: readonly Workflow[],
  release: string | undefined,
): Promise<ReadonlyMap<Workflow, readonly RunVersion[]> | undefined> {
  if (release === undefined) return undefined
  const given = workflows.map((each) => ({ name: each.job.name, source: sourceOf(each) }))
  const { rows } = await database.query<{ name: string; runs: readonly RunVersion[] }>(
    SELECT_CHECKED,
    [JSON.stringify(given), release],
  )
  if (rows.length < workflows.length) return undefined
  const runsByName = new Map(rows.map(({ name, runs }) => [name, runs]))
  return new Map(workflows.map((each) => [each, runsByName.get(each.job.name) ?? []]))
}

/** Records a start, with some runs that each workflow's code fits, and returns its ID. */
export async function recordStart(
  database: Database,
  fitted: ReadonlyMap<Workflow, readonly RunVersion[]>,
  release: string | undefined,
): Promise<string | undefined> {
  const given = [...fitted].map(([each, runs]) => ({
    name: each.job.name,
    source: sourceOf(each),
    runs,
  }))
  const params = [JSON.stringify(given), release ?? null]
  const { rows } = await database.query<{ id: string }>(RECORD, params)
  return rows[0]?.id
}

/** Returns the `savedBy` of a checkpoint. With the row's counters, a later save or event makes it void. */
export function toSavedBy(startId: string, commits: number, wakes: number): string {
  return `${startId}:${commits} ${wakes}`
}

/** The ID of the start whose process has left a row of `hf.job` as it is now, or null. */
export const SAVED_BY_SQL = `case
  when split_part(checkpoint->>'savedBy', ':', 2) = commits || ' ' || wakes
  then split_part(checkpoint->>'savedBy', ':', 1)
end`
