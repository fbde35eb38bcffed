/**
 * Follows the states of one job. A reader starts with the current state, so it needs no position.
 */

import { IS_EXPIRED_SQL } from '../jobs/failures.ts'
import { SNAPSHOT_COLUMNS, type SnapshotRow } from '../operate/search/job-snapshots.ts'
import type { Lookup, Watcher, WaitRequest } from './watcher.ts'
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'

/** Identifies the row of a job or a run. */
export interface WatchedRow {
  readonly name: string
  readonly tenant: string
  readonly id: string
  readonly bucket: number
}

/** A job, with null fields if it does not exist. */
export type JobState = { readonly digest: string } & (SnapshotRow | { readonly fields: null })

/** True for the row of `hf.job` that is `wanted`. */
export const IS_WANTED_SQL = `(name, tenant, id) = (wanted.name, wanted.tenant, wanted.id)
  and (bucket = wanted.bucket or least(bucket, wanted.bucket) < 0)`

/** Returns the SQL for a short text that changes with these values. Comparing it is all that an idle watch costs. */
export const digestSql = (values: string): string =>
  `hashtextextended(row(${values})::text, 0)::text`

const IS_RETAINED = `${IS_WANTED_SQL} and not ${IS_EXPIRED_SQL}`

const DIGEST = digestSql(`status, progress, failures, is_canceled, started_at, receipts,
  case when status in ('scheduled', 'ready') then wake_at end`)

/** Finds the jobs that have changed or are gone. */
export const JOB_LOOKUP: Lookup = {
  columns: 'name text, tenant text, digest text, "needsInput" boolean',
  select: `
    select coalesce((
      select json_build_object(
        'digest', digest, 'fields', fields, 'name', name, 'result', result,
        'input', case when wanted."needsInput" then input end
      )
      from (select ${DIGEST} as digest, ${SNAPSHOT_COLUMNS} from hf.job where ${IS_RETAINED}) as job
    ), '{"fields": null}')
    where not exists (
      select
      from hf.job
      where ${IS_RETAINED}
        and ${DIGEST} = wanted.digest
      ${OPTIMIZATION_FENCE}
    )`,
}

/** Yields the current state of a job and each later one, until the job has ended, is gone, or `ended` aborts. */
export async function* readJobChanges(
  watcher: Watcher<JobState>,
  row: WatchedRow & { readonly needsInput: boolean },
  options: Omit<WaitRequest, 'isLikely'>,
): AsyncGenerator<SnapshotRow> {
  using following = watcher.follow(row)
  for (let digest = ''; ;) {
    const state = await watcher.wait(
      { ...row, digest },
      { ...options, following, isLikely: digest === '' },
    )
    if (state === undefined || state.fields === null) return
    yield state
    if (JSON.parse(state.fields).endedAt !== undefined) return
    digest = state.digest
  }
}
