/**
 * Follows the output, the status and the progress of one run.
 *
 * Invariants:
 *   streamed-output-is-a-prefix: The chunks since the last `reset` are a prefix of the stored output, apart from those
 *     that have expired since. A position proves that: it names a chunk by its index and its time, which differ after a
 *     restore and in another run, and it has the epoch, which changes whenever a step replaces its chunks. Only version
 *     0.4 compares the cycle in a position.
 *   end-follows-the-last-chunk: `end` is sent only if one snapshot shows that the run has ended and that no chunk
 *     follows the position.
 *   watch-reads-one-page-ahead: The next page is looked up only when the reader has taken the events of the last one.
 */

import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { RECEIPTS_SQL } from '../jobs/receipts.ts'
import type { JobProgress } from '../model/jobs/work-filter.ts'
import type { Schema } from '../model/schema.ts'
import { END_POSITION, START_POSITION, type WatchEvent } from '../model/watch.ts'
import type { WorkflowStatus } from '../model/workflows/workflow-client.ts'
import { IS_EXPIRED_SQL } from '../jobs/failures.ts'
import { FAN_OUT_PROGRESS_SQL, RUN_PROGRESS_SQL } from '../workflows/fan-out-progress.ts'
import { earlierEndSql, indexSql, numberSql } from '../workflows/output-sql.ts'
import { decodeResult, workflowValues } from '../workflows/values.ts'
import { digestSql, IS_WANTED_SQL, type WatchedRow } from './job-changes.ts'
import type { Lookup, WaitRequest, Watcher } from './watcher.ts'
import { RUN_STATUS_SQL } from '../workflows/status.ts'
import type { Keyring } from '../encryption/keyring.ts'
import { decrypt, decryptProgress, placeOf } from '../encryption/values.ts'

/** A position that no run has. */
export const UNKNOWN_POSITION = '-1'

const PAGE = { chunks: 256, bytes: 16_384 }

const UNVERSIONED = { version: 1, upcast: {} }

/** The state of a run, and the chunks that follow a position, if the run has that position. */
export interface RunPage {
  readonly status: WorkflowStatus | null
  readonly hasEnded: boolean | null
  readonly digest: string | null
  readonly progress: JobProgress | null
  /** True if the progress is that of a fan-out, and so changes although the run's row does not. */
  readonly isCounted: boolean | null
  readonly result: string | null
  readonly receipts: string | null
  readonly isKnown: boolean
  readonly chunks: readonly { readonly position: string; readonly data: string }[]
}

const microseconds = (time: string): string => `(extract(epoch from ${time}) * 1000000)::bigint`

/** The SQL for a text that tells a run from an earlier one with the same ID. */
export const STARTED_SQL: string = `${microseconds('enqueued_at')}::text`

/** Returns the SQL for the start of a position, which names the chunk in the current row. */
const chunkSql = (earlierEnd: string): string =>
  `${indexSql(earlierEnd)} || '.' || ${microseconds('written_at')} || '.'`

const CHUNK = chunkSql('found.earlier_end')
const POSITION = `${CHUNK} || found.cycle || '.' || found.epoch`
const SEEN_NUMBER = numberSql(
  `greatest(split_part(wanted.seen, '.', 1)::int, 0)`,
  'found.earlier_end',
)

const IS_FOUND = `${IS_WANTED_SQL}
  and status <> 'unmatched'
  and not ${IS_EXPIRED_SQL}
  and wanted.started in ('', ${STARTED_SQL})`

/** A save changes `commits` and a repair `status`, so this changes whenever the epoch does. */
const DIGEST = digestSql(`status, commits, progress, is_canceled, expires_at, enqueued_at`)

/**
 * Finds the runs that have changed, have more chunks, or are gone. `seen` is the reader's position, or null if it wants
 * no output. `done` is what it knows of a fan-out in progress.
 */
export const RUN_LOOKUP: Lookup = {
  columns: 'name text, tenant text, started text, seen text, digest text, done int',
  select: `
    select (
      select json_build_object(
        'status', status, 'hasEnded', has_ended, 'digest', digest, 'progress', progress, 'isCounted', is_counted,
        'result', result, 'receipts', receipts, 'isKnown', is_known, 'chunks', chunks
      )
      from (select) as one
      left join (
        select id, ${RUN_STATUS_SQL} as status,
          expires_at is not null or is_canceled as has_ended, ${DIGEST} as digest,
          ${RUN_PROGRESS_SQL} as progress, job.progress is null as is_counted,
          result::text, ${RECEIPTS_SQL} as receipts,
          checkpoint->>'cycle' as cycle, coalesce(checkpoint->>'outputEpoch', '0') as epoch,
          ${earlierEndSql('job.id')} as earlier_end
        from hf.job as job
        where ${IS_FOUND}
        ${OPTIMIZATION_FENCE}
      ) as found on true,
      -- Check the position (streamed-output-is-a-prefix).
      lateral (
        select coalesce(wanted.seen, '${START_POSITION}') = '${START_POSITION}' or exists (
          select
          from hf.workflow_output
          where run = found.id
            and number = ${SEEN_NUMBER}
            and starts_with(wanted.seen, ${CHUNK})
            and split_part(wanted.seen, '.', 4) = found.epoch
        ) as is_known
        ${OPTIMIZATION_FENCE}
      ) as checked,
      -- Read a page of the chunks that follow it.
      lateral (
        select array(
          select json_build_object('position', ${POSITION}, 'data', data)
          from (
            select *, sum(octet_length(data)) over (order by number) - octet_length(data) as earlier_bytes
            from hf.workflow_output
            where is_known
              and wanted.seen is not null
              and run = found.id
              and number > ${SEEN_NUMBER}
              and number <> 0
            order by number
            limit ${PAGE.chunks}
          ) as page
          where earlier_bytes < ${PAGE.bytes}
          order by number
        ) as chunks
      ) as listed
    )
    -- A run that is as the reader has seen it costs only this.
    where not exists (
      select
      from hf.job as job
      where ${IS_WANTED_SQL}
        and expires_at is null
        and not is_canceled
        and ${DIGEST} = wanted.digest
        and case when wanted.done is null then true else (${FAN_OUT_PROGRESS_SQL}->>'done')::int = wanted.done end
        and (wanted.seen is null or coalesce((
          select starts_with(wanted.seen, ${chunkSql(earlierEndSql('job.id'))})
          from hf.workflow_output
          where run = job.id
            and number <> 0
          order by number desc
          limit 1
        ), wanted.seen = '${START_POSITION}'))
      ${OPTIMIZATION_FENCE}
    )`,
}

/** What to follow. */
export interface WatchedRun extends WatchedRow {
  /** The schema of the chunks. Without it, none are read. */
  readonly output: Schema | undefined
  /** The run's `STARTED_SQL`, or empty for whichever run has the ID. */
  readonly started: string
  /** A result of `toPosition`. */
  readonly after: string
  readonly keyring: Keyring | undefined
}

/** The events of one lookup. */
export interface RunChange {
  readonly events: readonly WatchEvent<WorkflowStatus>[]
  readonly receipts: string | null
}

/** Checks the form of a position that a client has sent. */
export function toPosition(given: string | null | undefined): string {
  if (!given) return START_POSITION
  return /^(?:0|\d{1,9}(?:\.\d{1,18}){3})$/.test(given) ? given : UNKNOWN_POSITION
}

/** Yields the changes of a run, until it has ended or `ended` aborts. */
export async function* readRunChanges(
  watcher: Watcher<RunPage>,
  { output, after, keyring, ...row }: WatchedRun,
  options: Omit<WaitRequest, 'isLikely'>,
): AsyncGenerator<RunChange> {
  using following = watcher.follow(row)
  let position = output === undefined ? START_POSITION : after
  let last: RunPage | undefined
  const place = placeOf(keyring, row)
  for (;;) {
    const seen = output === undefined ? null : position
    const wanted = { ...row, seen, digest: last?.digest ?? '', done: countedOf(last) }
    const isLikely = last === undefined || !last.isKnown || mayContinue(last)
    const page = await watcher.wait(wanted, { ...options, following, isLikely })
    if (page === undefined) return
    const { status, receipts } = page
    const progress = decryptProgress(place, page.progress)
    const events: WatchEvent<WorkflowStatus>[] = []
    if (!page.isKnown) events.push({ type: 'reset', position: (position = START_POSITION) })
    for (const chunk of page.chunks)
      events.push({
        type: 'output',
        value: await parseChunk(
          output,
          decrypt(place, `chunk ${chunk.position.split('.')[0]}`, chunk.data),
        ),
        position: (position = chunk.position),
      })
    const isOver = status === null || (page.hasEnded && page.isKnown && page.chunks.length === 0)
    if (status !== null && (last === undefined || stateOf(last) !== stateOf(page)))
      events.push({ type: 'progress', status, progress: progress ?? undefined, position })
    if (isOver) {
      const result = decodeResult(decrypt(place, 'result', page.result))
      events.push({ type: 'end', status: status ?? 'not-found', result, position: END_POSITION })
    }
    if (events.length > 0) yield { events, receipts }
    if (isOver) return
    last = page
  }
}

/** True if chunks or the end may follow the page without a further change. */
function mayContinue({ chunks, hasEnded }: RunPage): boolean {
  const bytes = chunks.reduce((sum, { data }) => sum + Buffer.byteLength(data), 0)
  return hasEnded === true || chunks.length >= PAGE.chunks || bytes >= PAGE.bytes
}

function stateOf({ status, progress }: RunPage): string {
  return JSON.stringify([status, progress])
}

function countedOf(page: RunPage | undefined): number | null {
  const progress = page?.isCounted === true ? page.progress : null
  return progress === null || progress.done === progress.total ? null : progress.done
}

async function parseChunk(output: Schema | undefined, text: string): Promise<unknown> {
  return output && workflowValues.parseStored(output, UNVERSIONED, text, 1, 'a chunk')
}
