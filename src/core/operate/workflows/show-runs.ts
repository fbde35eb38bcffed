/**
 * Lists and shows the runs in one database. It reads only their journals, and needs no declared function.
 */
import { formatResult } from '../../workflows/values.ts'
import type { Database } from '../../db/database.ts'
import { epochMs } from '../../db/sql-times.ts'
import type { AttemptRecord } from '../../queue/history.ts'
import {
  WORKFLOW_STATUSES,
  type WorkflowFailure,
  type WorkflowStatus,
} from '../../model/workflows/workflow-client.ts'
import type { JobProgress, WorkPage } from '../../model/jobs/work-filter.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { withoutMarks } from '../../model/serialization/stored-json.ts'
import { decryptPreview, INPUT_PREVIEW_SQL, type Selection } from '../search/selection.ts'
import { ENDED_AT_SQL, IS_ERASED_SQL } from '../../jobs/columns.ts'
import { CURSOR_SQL, findPage, type Found } from '../search/search.ts'
import { EFFECT_WORDS } from '../jobs/effects.ts'
import { operatorStore } from '../../jobs/store.ts'
import { readChildEffects } from './child-effects.ts'
import { AWAITS_PARENT_SQL } from '../../workflows/child-holds-sql.ts'
import { readChildren, type StepChildren } from './child-summaries.ts'
import { isActive } from '../../workflows/entry-index.ts'
import type { PendingEvent } from '../../workflows/pending-events.ts'
import type { Entry } from '../../workflows/states.ts'
import { PHASE_SQL, RUN_STATUS_SQL, type RunPhase } from '../../workflows/status.ts'
import type { ChildEffects } from './step-effects.ts'
import {
  type Checkpoint,
  toJournal,
  toOutline,
  toStoredPhase,
} from '../../workflows/stored-journal.ts'
import { RUN_PROGRESS_SQL } from '../../workflows/fan-out-progress.ts'
import { notFound, type RunName } from './run-refusals.ts'
import { HAS_NAME } from './change-run.ts'
import type { Keyring } from '../../encryption/keyring.ts'
import {
  decryptProgress,
  decryptToShow,
  eventPart,
  isUnreadable,
  type Place,
  SHARED_ID_SQL,
} from '../../encryption/values.ts'
import { deriveKey } from '../../jobs/idempotency-key.ts'
import type { Journal } from '../../workflows/journal.ts'

/** One line of a list of runs. Times are milliseconds since the Unix epoch. */
export interface WorkflowSummary extends RunName {
  /** `unmatched` means that events have arrived for a run that has not started. */
  readonly status: WorkflowStatus | 'unmatched'
  readonly tenant: string
  readonly key: string
  /** Up to ten steps in progress. */
  readonly steps: readonly string[]
  readonly progress: JobProgress | null
  /** The last error of a step in progress, or why the run is parked or was compensated. */
  readonly error: string | null
  /** Why it has stopped going forward, if it has. */
  readonly failureReason: WorkflowFailure['reason'] | null
  /** A few words about what the status does not show, such as an unknown outcome or a late cancellation. */
  readonly remark: string | null
  /** The first 200 characters of the input's JSON text. Null if the input is large. */
  readonly inputPreview: string | null
  /** The number of events that no wait has taken. */
  readonly events: number
  /** The trace that started the run, to which its steps belong. */
  readonly traceId: string | null
  readonly startedAtMs: number
  readonly endedAtMs: number | null
  /** Null unless the run waits for a time or a slot. */
  readonly wakeAtMs: number | null
}

/** One run with a page of its steps. Values are JSON text, and null if the token may not read them. */
export interface WorkflowDetails
  extends Found<WorkflowSummary>, Pick<Checkpoint, 'cycle' | 'pivot' | 'failure'> {
  readonly phase: RunPhase | 'unmatched'
  readonly input: string | null
  readonly result: string | null
  readonly cancelReason: string | null
  readonly isErased: boolean
  /** True if it is not due, because its steps wait for a time, an event or children. */
  readonly isAsleep: boolean
  /** True if it has stopped, and undoes nothing until its parent allows that. */
  readonly awaitsParent: boolean
  readonly parent: RunName | null
  /** One page of steps, and those that are in progress or in doubt, in the order in which they began. */
  readonly entries: readonly Entry[]
  /** True if the run has steps on other pages. */
  readonly isPaged: boolean
  /** The `before` of the page with the next older steps, if there is one. */
  readonly olderBefore: number | null
  readonly children: readonly StepChildren[]
  readonly childEffects: readonly ChildEffects[]
  /** The unsuccessful attempts of the run itself, such as crashes and errors outside any step. */
  readonly history: readonly AttemptRecord[]
  readonly pendingEvents: readonly PendingEvent[]
  /** The latest 100 changes by operators, oldest first. */
  readonly audit: readonly {
    readonly atMs: number
    readonly action: string
    readonly actor: string
    readonly reason: string
  }[]
}

/** The values by which a list can be filtered. `unmatched` includes ended runs that hold events. */
export const RUN_FILTERS: readonly (WorkflowStatus | 'unmatched' | 'unfinished')[] = [
  ...WORKFLOW_STATUSES,
  'unmatched',
  'unfinished',
]

const NAME_SQL = `substr(name, ${WORKFLOW_JOB_PREFIX.length + 1})`

const REMARK_SQL = `case
  when error is not null and (error_code = 'HF_OUTCOME_UNKNOWN' or checkpoint->'failure'->>'isOutcomeUnknown' = 'true')
    then '${EFFECT_WORDS.unknown}'
  when ${AWAITS_PARENT_SQL} then 'waits for its parent'
  when cancel_reason is null or is_canceled or checkpoint->'failure' is not null then null
  when status = 'completed' or checkpoint->>'pivot' = 'passed' then '${EFFECT_WORDS.tooLate}'
end`

/** The columns of a `WorkflowSummary`. */
export const SUMMARY: string = `${NAME_SQL} as name, run_id as id, ${RUN_STATUS_SQL} as status,
  tenant, key, error,
  ${RUN_PROGRESS_SQL} as progress,
  case when error is not null then checkpoint->'failure'->>'reason' end as "failureReason",
  ${REMARK_SQL} as remark,
  ${INPUT_PREVIEW_SQL} as "inputPreview",
  case when status <> 'unmatched' then ${epochMs(ENDED_AT_SQL)} end as "endedAtMs",
  coalesce(case when expires_at is null then checkpoint->'steps' end, '[]') as steps,
  (select count(*)::int from hf.workflow_event where run = job.id) as events,
  split_part(coalesce(checkpoint->>'traceparent', context->>'traceparent'), '-', 2) as "traceId",
  ${epochMs('enqueued_at')} as "startedAtMs",
  case when status in ('scheduled', 'ready') then ${epochMs('wake_at')} end as "wakeAtMs"`

/** Returns a page of runs, newest first. */
export function listRuns(
  database: Database,
  selection: Selection,
  page: { readonly limit: number; readonly after: string | undefined },
): Promise<WorkPage<Found<WorkflowSummary>>> {
  return findPage(operatorStore(database).executor, selection, { ...page, columns: () => SUMMARY })
}

interface StoredJournal {
  readonly checkpoint: string | null
  readonly archive: string | null
  readonly sharedId: string | null
}

/** A page has this many archived entries, besides those in the run's row. */
const PAGE = { entries: 200, bytes: 4 * 1024 * 1024 }

/** The highest `before`, which selects the latest page. */
export const BEFORE_MAX: number = 2 ** 31 - 1

/** Selects the first position of the page that ends before $3, or null if no archived entry precedes that page. */
const PAGE_START = `
  select max(step_position) + 1 as position
  from (
    select step_position, count(*) over later as entries, sum(octet_length(entry::text)) over later as bytes
    from (
      select step_position, entry
      from hf.workflow_step
      where run = job.id
        and step_position < $3::int
      order by step_position desc
      limit ${PAGE.entries + 1}
    ) as candidate
    window later as (order by step_position desc rows between unbounded preceding and 1 preceding)
  ) as counted
  where entries >= ${PAGE.entries} or bytes >= ${PAGE.bytes}`

/** Selects the archived entries of that page, the active ones, and the at most 1,000 that version 0.4 has added. */
const PAGE_ENTRIES = `
  select json_agg(entry)::text
  from hf.workflow_step
  where run = job.id
    and (
      step_position is null
      or step_position >= coalesce(page_start.position, 0) and step_position < $3::int
      or name = any(array(
        select name
        from hf.workflow_step
        where run = job.id
          and is_active
        order by step_position desc
        limit ${PAGE.entries}))
    )`

const JOURNAL = `checkpoint::text, (${PAGE_ENTRIES}) as archive, page_start.position as "olderBefore"`

/** Selects one run with a page of its steps. $1 and $2 are those of `HAS_NAME`, and $3 is the end of the page. */
const SHOW = `
  select ${SUMMARY}, ${JOURNAL}, input::text, result::text, cancel_reason as "cancelReason",
    ${SHARED_ID_SQL} as "sharedId",
    ${CURSOR_SQL} as cursor,
    ${PHASE_SQL} as phase,
    ${IS_ERASED_SQL} as "isErased",
    status = 'scheduled' and (wake_at <= now()) is not true as "isAsleep",
    ${AWAITS_PARENT_SQL} as "awaitsParent",
    coalesce(attempt_history, '[]') as history,
    case when parent is not null
      then json_build_object('name', substr(parent->>'name', ${WORKFLOW_JOB_PREFIX.length + 1}), 'id', parent->>'runId')
    end as parent,
    (
      select coalesce(json_agg(event order by number), '[]')
      from (
        select number, type, version, payload, ${epochMs('received_at')} as "receivedAtMs"
        from hf.workflow_event
        where run = job.id
      ) as event
    ) as "pendingEvents",
    (
      select coalesce(json_agg(entry order by "atMs"), '[]')
      from (
        -- Audit entries that are older than the run belong to an earlier run with the same ID.
        select ${epochMs('at')} as "atMs", action, actor, reason
        from hf.audit
        where kind = 'workflow'
          and name = $1
          and item = $2
          and at >= job.enqueued_at
        order by at desc
        limit 100
      ) as entry
    ) as audit
  from hf.job as job, lateral (${PAGE_START}) as page_start
  where ${HAS_NAME}`

function placeOfSummary(
  keyring: Keyring | undefined,
  { name, tenant, id }: WorkflowSummary,
): Place {
  const jobName = WORKFLOW_JOB_PREFIX + name
  return { keyring, name: jobName, tenant, id: deriveKey(jobName, id) }
}

/** Returns a run with its preview and the message of its progress. Its `name` must be the stored one. */
export function decryptSummary<Run extends WorkflowSummary>(
  keyring: Keyring | undefined,
  run: Run,
): Run {
  const place = placeOfSummary(keyring, run)
  return {
    ...run,
    inputPreview: decryptPreview(place, run.inputPreview),
    progress: decryptProgress(place, run.progress),
  }
}

/** Without the key, an operator still sees the steps. */
function readToShow({ checkpoint, archive }: StoredJournal, place: Place): Journal {
  try {
    return toJournal(checkpoint, archive, place)
  } catch (error) {
    if (!isUnreadable(error)) throw error
    return toOutline(checkpoint, archive)
  }
}

/** Returns one run, with the page of steps that ends before a position. @throws HF_USAGE if it does not exist. */
export async function showRun(
  database: Database,
  run: RunName,
  keyring?: Keyring,
  before: number = BEFORE_MAX,
): Promise<WorkflowDetails> {
  const {
    rows: [row],
  } = await database.query<WorkflowDetails & StoredJournal>(SHOW, [run.name, run.id, before])
  if (row === undefined) throw notFound(run)
  const { checkpoint: _checkpoint, archive: _archive, sharedId, ...details } = row
  const place = placeOfSummary(keyring, row)
  const { header, phase, entries: loaded } = readToShow(row, place)
  const start = details.olderBefore ?? 0
  const entries = loaded.filter(
    (each) => isActive(each) || (each.position >= start && each.position < before),
  )
  const { pivot, failure } = toStoredPhase(phase)
  const effects = await readChildEffects((text, params) => database.query(text, params), entries)
  return {
    ...decryptSummary(keyring, details),
    input: details.input && withoutMarks(decryptToShow(place, 'input', details.input, sharedId)),
    result: details.result && formatResult(decryptToShow(place, 'result', details.result)),
    pendingEvents: details.pendingEvents.map((each) =>
      Object.assign(each, {
        payload: withoutMarks(decryptToShow(place, eventPart(each), each.payload)),
      }),
    ),
    children: await readChildren(database, entries, effects),
    childEffects: effects.steps,
    isPaged: details.olderBefore !== null || before < BEFORE_MAX,
    cycle: header.cycle,
    pivot,
    failure,
    entries: entries.toSorted((one, other) => one.position - other.position),
  }
}
