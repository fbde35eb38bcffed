/**
 * Reads and saves the journal of a claimed run.
 *
 * Invariants:
 *   saves-are-fenced: A save applies only if the attempt still owns the row, and the row has exactly the saves that the
 *     attempt knows of. Repeating a save whose outcome is unknown is therefore safe.
 *   saves-notice-cancellation: A save applies only if the plan knew whether the run is canceled. So each race with a
 *     cancellation has one winner.
 *   saves-notice-wakeups: A run that was woken after its worker last read the inbox becomes ready instead of waiting.
 *     If the plan has decided a timeout, the save does not apply at all, because the awaited event may have arrived in
 *     time.
 *   row-holds-only-latest-entries: The row holds only the latest entries, so a step of a long run costs no more than
 *     the first one.
 */
import { hash } from 'node:crypto'
import { atMs, inMs } from '../db/sql-times.ts'
import type { Database } from '../db/database.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import type { Statement } from '../db/connection.ts'
import type { Lease } from '../queue/kind.ts'
import type { Job } from '../model/jobs/job.ts'
import { type FenceForm, updateGroupSql, updateHeldSql } from '../jobs/lease.ts'
import { isFailureReason, REJECTED_CODE } from '../jobs/failures.ts'
import { IS_ON_HOLD_SQL, LIFT_ORPHANED_HOLD, WAKE_PARENT } from './child-holds-sql.ts'
import { isActive } from './entry-index.ts'
import type { Journal } from './journal.ts'
import { ASSERT_CHUNKS, DELETE_REPLACED_CHUNKS, END_OUTPUT_CYCLE } from './output-sql.ts'
import { decryptEvents, pendingEventsSql } from './pending-events.ts'
import type { Inbox, Next } from './plan.ts'
import { listTakenTypes } from './repeated-waits.ts'
import { toSavedBy } from './starts.ts'
import {
  type SaveFields,
  readMemoryBytes,
  selectArchive,
  toJournal,
  writeCheckpoint,
  writeEntry,
} from './stored-journal.ts'
import { stepKeysOf } from './tree.ts'
import { PRIORITY_MAX } from '../queue/tables.ts'
import { quotaIdOf } from '../queue/quotas.ts'
import { setErrorSql } from '../queue/error-pattern.ts'
import { encrypt, type Place } from '../encryption/values.ts'

/** The recent entries are archived when the checkpoint would be longer than this. */
const CHECKPOINT_CHARS_MAX = 6_000

/** The time limit for reading a large journal. */
const LARGE_READ = { timeoutMs: 60_000 }

/** The columns of one save. */
interface Row extends Pick<Lease, 'name' | 'tenant' | 'id' | 'owner'> {
  /** The number of saves before this one (saves-are-fenced). */
  readonly commits: number
  /** The run's `wakes` when the worker last read the inbox (saves-notice-wakeups). */
  readonly seen_wakes: number
  /** True if the plan knew of a cancellation (saves-notice-cancellation). */
  readonly is_cancel_seen: boolean
  /** True if the plan has decided a timeout (saves-notice-wakeups). */
  readonly depends_on_events: boolean
  readonly checkpoint: string
  readonly next_status: 'running' | 'ready' | 'scheduled' | 'parked' | 'completed'
  readonly wake_ms: number | undefined
  readonly priority: number
  /** Set if the run enters the line of a quota, with its place there. It leaves that line at `wake_ms`. */
  readonly quota_id?: number
  readonly queued_ms?: number
  /** JSON text. Without it, the stored progress is kept. */
  readonly progress: string | undefined
  /** True if a step or a compensation has completed, which resets the count of crashes. */
  readonly has_advanced: boolean
  readonly error: string | undefined
  /** Stored only for a parked or a rejected run. */
  readonly error_code?: string | undefined
  readonly failures: number
  /** When the run's current problem began. */
  readonly since_ms: number | undefined
  readonly result: string | undefined
  /** The input of the next cycle, if `version` is set. */
  readonly input: string | undefined
  readonly version: number | undefined
}

const TYPES: Readonly<Record<keyof Row, string>> = {
  name: 'text',
  tenant: 'text',
  id: 'uuid',
  owner: 'text',
  commits: 'int',
  seen_wakes: 'int',
  is_cancel_seen: 'boolean',
  depends_on_events: 'boolean',
  checkpoint: 'json',
  next_status: 'text',
  wake_ms: 'float8',
  priority: 'int',
  quota_id: 'int',
  queued_ms: 'float8',
  progress: 'text',
  has_advanced: 'boolean',
  error: 'text',
  error_code: 'text',
  failures: 'int',
  since_ms: 'float8',
  result: 'text',
  input: 'text',
  version: 'int',
}

// `Object.keys` loses the type of the keys.
const COLUMNS = Object.keys(TYPES) as (keyof Row)[]

/** One save of a journal. */
export interface Save {
  readonly row: Row
  /** The changes to other tables, which commit with the row. */
  readonly statements: readonly Statement[]
}

/** Describes the save that follows a plan. */
export interface SaveOptions {
  readonly lease: Lease
  readonly commits: number
  /** The start of this process, if its code fits the run. */
  readonly startId?: string | undefined
  readonly job: Job
  /** The priority with which the run was started. */
  readonly priority: number
  readonly inbox: Inbox
  readonly next: Next
  readonly dependsOnEvents: boolean
  readonly traceparent?: string | undefined
  /** The workflow's `deadline`, for the next cycle. */
  readonly timeoutMs: number | undefined
  readonly nowMs: number
  /** For a parked run, when its problem began and when a worker tries it again. */
  readonly parked: { readonly sinceMs: number; readonly untilMs: number }
}

/**
 * Stores entries outside the run's row (row-holds-only-latest-entries). $1 is the row's ID, and $2 to $5 have each
 * entry's name, JSON and position, and whether it is active.
 */
const ARCHIVE = `
  insert into hf.workflow_step (run, name, entry, step_position, is_active)
  select $1::uuid, name, entry::json, step_position, is_active
  from unnest($2::text[], $3::text[], $4::int[], $5::boolean[]) as given(name, entry, step_position, is_active)
  on conflict (run, name) do update
  set entry = excluded.entry, step_position = excluded.step_position, is_active = excluded.is_active`

/** Ends the previous cycle of the run $1 outside its row. $2 is the retention in milliseconds. */
const BEGIN_CYCLE = `
  with steps as (
    -- Remove the archived entries of the journal.
    delete from hf.workflow_step
    where run = $1::uuid
  ),
  ${END_OUTPUT_CYCLE}`

/** Returns the save of a journal, which it may mark as archived. */
export function toSave(journal: Journal, options: SaveOptions): Save {
  const { lease, inbox, next, timeoutMs, nowMs } = options
  const { name, tenant, id, owner } = lease
  const statements: Statement[] = []
  const add = (text: string, ...params: unknown[]): void => void statements.push({ text, params })
  const { header, takenEvents, restartedSteps, recentEntries } = journal
  const fields = describeSave(journal, options)
  let checkpoint = writeCheckpoint(journal, fields)
  // Archiving cannot move the record of the input.
  const charsMax = CHECKPOINT_CHARS_MAX + JSON.stringify(header.received ?? '').length
  for (const [step, count] of journal.writtenChunks) add(ASSERT_CHUNKS, id, step, count)
  if (next.kind === 'again') {
    const takenTypes = listTakenTypes(journal)
    checkpoint = JSON.stringify({
      cycle: header.cycle + 1,
      startedAtMs: Math.max(nowMs, next.wakeAtMs),
      timeoutMs,
      hasEarlierPivot: journal.phase.state === 'committed' || header.hasEarlierPivot,
      hasEarlierUnsettled: header.hasEarlierUnsettled,
      takenTypes: takenTypes.length > 0 ? takenTypes : undefined,
      outputEpoch: header.outputEpoch,
    })
    add(BEGIN_CYCLE, id, options.job.retentionMs)
  } else if (checkpoint.length > charsMax && recentEntries.length > 0) {
    const names = recentEntries.map((each) => each.name)
    const texts = recentEntries.map((each) => writeEntry(each, journal.place))
    const positions = recentEntries.map((each) => each.position)
    add(ARCHIVE, id, names, texts, positions, recentEntries.map(isActive))
    journal.archive()
    checkpoint = writeCheckpoint(journal, {
      ...fields,
      digest: hash('sha256', checkpoint, 'base64url'),
    })
  }
  if (takenEvents.length > 0)
    add(
      'delete from hf.workflow_event where run = $1::uuid and number = any($2::int[])',
      id,
      takenEvents,
    )
  if (restartedSteps.length > 0) add(DELETE_REPLACED_CHUNKS, id, restartedSteps)
  if (next.kind === 'suspend' && next.awaitsParent === true) {
    add(LIFT_ORPHANED_HOLD, name, tenant, id)
    add(WAKE_PARENT, name, tenant, id)
  }
  const guard = {
    commits: options.commits,
    seen_wakes: inbox.wakes,
    is_cancel_seen: inbox.cancelReason !== null,
    depends_on_events: options.dependsOnEvents,
  }
  const row = { name, tenant, id, owner, checkpoint, ...guard, ...queueColumns(journal, options) }
  return { row, statements }
}

function describeSave(journal: Journal, options: SaveOptions): SaveFields {
  const { next, startId, commits, inbox, traceparent } = options
  const mayHoldChildren = journal.failure !== undefined && stepKeysOf(journal).length > 0
  const isSigned = startId !== undefined && next.kind !== 'finish'
  return {
    traceparent,
    holdingSave: mayHoldChildren ? commits + 1 : undefined,
    parkedBySave: next.kind === 'park' ? commits + 1 : undefined,
    savedBy: isSigned ? toSavedBy(startId, commits + 1, inbox.wakes) : undefined,
  }
}

/**
 * Returns the columns of a save that the work queue reads. The priority of a run in progress is raised by 1, so that it
 * continues before its account's new runs start. That does not apply to a new cycle. Nor does it to a failing step,
 * except in the line of a quota, where the step would never get past the others.
 */
function queueColumns(journal: Journal, { next, parked, job, lease, priority }: SaveOptions) {
  const hasEnded = next.kind === 'finish' || next.kind === 'again'
  const [failing] = hasEnded
    ? []
    : journal.failing.toSorted((one, other) => one.setback.sinceMs - other.setback.sinceMs)
  const isRaised = next.kind === 'queue' || (failing === undefined && next.kind !== 'again')
  const columns = {
    wake_ms: 'wakeAtMs' in next && next.wakeAtMs < Infinity ? next.wakeAtMs : undefined,
    priority: Math.min(priority + Number(isRaised), PRIORITY_MAX),
    progress: lease.progress ?? undefined,
    has_advanced: journal.notices.some(({ change }) =>
      ['step-completed', 'step-compensated'].includes(change),
    ),
    error:
      failing === undefined ? undefined : `Step '${failing.entry.name}': ${failing.setback.error}`,
    failures: failing?.setback.failures ?? 0,
    since_ms: failing?.setback.sinceMs,
    result: undefined,
    input: next.kind === 'again' ? encrypt(journal.place, 'input', next.input.text) : undefined,
    version: next.kind === 'again' ? job.version : undefined,
  }
  if (next.kind === 'finish') {
    const { failure } = journal
    return {
      ...columns,
      next_status: 'completed',
      error: failure?.message,
      error_code: failure && !isFailureReason(failure.reason) ? REJECTED_CODE : undefined,
      result: encrypt(journal.place, 'result', next.result) || undefined,
    } as const
  }
  if (next.kind === 'park') {
    const times = {
      since_ms: parked.sinceMs,
      wake_ms: next.needsOperator ? undefined : parked.untilMs,
    }
    return {
      ...columns,
      ...times,
      next_status: 'parked',
      error: next.reason,
      error_code: next.code,
    } as const
  }
  if (next.kind === 'queue') {
    const place = { quota_id: quotaIdOf(next.quota), queued_ms: next.sinceMs }
    return { ...columns, ...place, next_status: 'ready' } as const
  }
  const statuses = {
    continue: 'running',
    yield: 'ready',
    suspend: 'scheduled',
    again: 'scheduled',
  } as const
  return { ...columns, next_status: statuses[next.kind] }
}

/** Returns the SQL for one value of a save: a parameter in a single save, and a column of `given` in a group. */
type Given = (column: keyof Row) => string

/**
 * Returns the assignments that depend on the next status. A run that stays `running` changes no indexed
 * column here, so that PostgreSQL need not write index entries for each step.
 */
function columnsByStatus(
  given: Given,
): Record<Row['next_status'], Readonly<Record<string, string>>> {
  const crashes = `case when ${given('has_advanced')} then 0 else job.crashes end`
  const isWoken = `job.wakes <> ${given('seen_wakes')}`
  const unlessWoken = (value: string): string => `case when not ${isWoken} then ${value} end`
  const released = { owner: 'null', priority: given('priority'), crashes }
  const waiting = (status: string): Record<string, string> => ({
    ...released,
    queued_at: 'null',
    status: `case when ${isWoken} then 'ready' else '${status}' end`,
    wake_at: `case
      when ${isWoken} then clock_timestamp()
      when ${given('wake_ms')} is not null then greatest(${atMs(given('wake_ms'))}, clock_timestamp())
    end`,
  })
  return {
    running: { crashes },
    ready: {
      ...released,
      status: `'ready'`,
      queued_at: atMs(given('queued_ms')),
      quota_id: unlessWoken(given('quota_id')),
      timer_at: unlessWoken(atMs(given('wake_ms'))),
      wake_at: `coalesce(${unlessWoken(atMs(given('queued_ms')))}, clock_timestamp())`,
    },
    parked: { ...waiting('parked'), error_code: given('error_code') },
    scheduled: {
      ...waiting('scheduled'),
      crashes: '0',
      input: `case when ${given('version')} is null then job.input else ${given('input')}::json end`,
      version: `coalesce(${given('version')}, job.version)`,
    },
    completed: {
      status: `'completed'`,
      owner: 'null',
      wake_at: 'null',
      crashes: '0',
      error_code: given('error_code'),
      result: `${given('result')}::json`,
      expires_at: inMs('job.retention_ms'),
    },
  }
}

/**
 * Returns all assignments of a save that leads to `status`. The saves of a group can have different statuses,
 * so without that argument each assignment is a `case` on the `next_status` of its row.
 */
function assignmentsSql(given: Given, status?: Row['next_status']): string {
  const all = columnsByStatus(given)
  const choose = (column: string): string => {
    const cases = Object.entries(all).map(
      ([each, values]) => values[column] && `when '${each}' then ${values[column]}`,
    )
    return `case ${given('next_status')} ${cases.join(' ')} else job.${column} end`
  }
  const columns = new Set(Object.values(all).flatMap((values) => Object.keys(values)))
  const own =
    status === undefined
      ? [...columns].map((each) => [each, choose(each)])
      : Object.entries(all[status])
  return `checkpoint = ${given('checkpoint')},
    commits = ${given('commits')} + 1,
    ${setErrorSql(given('error'))},
    failures = ${given('failures')},
    progress = coalesce(${given('progress')}::jsonb, job.progress),
    retrying_since = ${atMs(given('since_ms'))},
    setback_at = case when ${given('since_ms')} is not null then now() end,
    ${own.map((each) => each.join(' = ')).join(', ')}`
}

/** Returns the condition under which a save applies. */
function guardSql(given: Given): string {
  return `job.owner = ${given('owner')}
    and not job.is_canceled
    and (
      -- Either the row is as the plan saw it (saves-are-fenced, saves-notice-cancellation, saves-notice-wakeups),
      job.commits = ${given('commits')}
        and (job.cancel_reason is not null) = ${given('is_cancel_seen')}
        and (job.wakes = ${given('seen_wakes')} or not ${given('depends_on_events')})
      -- or this same save has been applied already, and its response was lost.
      or job.commits = ${given('commits')} + 1
        and job.checkpoint::text = ${given('checkpoint')}::text
    )`
}

/**
 * Caches the statement of a single save for each form and next status. One statement for all statuses would be slower,
 * because PostgreSQL sets up every assignment and trigger for each execution.
 */
const savesByStatus = new Map<
  string,
  { readonly text: string; readonly columns: readonly (keyof Row)[] }
>()

const placeholder: Given = (column) =>
  `{${column}}::${column === 'checkpoint' ? 'text::' : ''}${TYPES[column]}`

/**
 * Returns the statement of a single save, and the column that each parameter holds. A status uses only some
 * of the columns, so the text is built with `{column}` placeholders, and those that occur are then numbered.
 */
function buildSave(
  status: Row['next_status'],
  form: FenceForm,
): { text: string; columns: (keyof Row)[] } {
  const given = placeholder
  const key = `${given('name')}, ${given('tenant')}, ${given('id')}`
  const text = updateHeldSql(key, assignmentsSql(given, status), guardSql(given))[form]
  const columns = COLUMNS.filter((each) => text.includes(`{${each}}`))
  return {
    text: columns.reduce(
      (sql, each, index) => sql.replaceAll(`{${each}}`, () => `$${index + 1}`),
      text,
    ),
    columns,
  }
}

/** Returns the statements of a save. Unless it applies, they fail with an error for which `isFenced` is true. */
export function toStatements(
  { row, statements }: Save,
  form: FenceForm = 'upsert',
): readonly Statement[] {
  const key = `${form} ${row.next_status}`
  const save = savesByStatus.getOrInsertComputed(key, () => buildSave(row.next_status, form))
  return [
    { text: save.text, params: save.columns.map((each) => row[each] ?? null), isPlannedOnce: true },
    ...statements,
  ]
}

const field = (column: keyof Row): string => `given.${column}`

/** The statement of the `GroupCommit` for saves. */
export const SAVE_GROUP: string = updateGroupSql(
  COLUMNS.map((each) => `${each} ${TYPES[each]}`).join(', '),
  assignmentsSql(field),
  `${guardSql(field)}
    -- A run that is woken as it ends is saved alone, because that save also reads the events that are left over.
    and (given.next_status <> 'completed' or job.wakes = given.seen_wakes)`,
)

/** Returns a save as a write of `SAVE_GROUP`. It must have no `statements`. */
export function toGroupWrite({ row }: Save): string {
  // The checkpoint is spliced in as the JSON that it already is. Escaping it as a string, and unescaping it
  // in PostgreSQL, would cost more than the rest of the row.
  const rest = JSON.stringify({ ...row, checkpoint: undefined })
  return `${rest.slice(0, -1)},"checkpoint":${row.checkpoint}}`
}

/**
 * Selects the `Inbox` of a run, or no row if the attempt can no longer save the run.
 *
 * - $1, $2, $3: the name, the tenant and the ID of the run's row.
 * - $4, $5: the owner of the lease, and the number of saves that it knows of (saves-are-fenced).
 * - $6: the `wakes` of the inbox that the worker has. If that is unchanged, the events are not read.
 */
const READ_INBOX = `
  select wakes, cancel_reason as "cancelReason", ${IS_ON_HOLD_SQL} as "isOnHold",
    ${pendingEventsSql('run = $3::uuid and wakes <> $6::int')} as events
  from hf.job
  where (name, tenant, id) = ($1, $2, $3::uuid)
    and owner = $4
    and commits = $5
    and not is_canceled`

/** Returns the current inbox of a run, or `undefined` if the attempt can no longer save the run (saves-are-fenced). */
export async function readInbox(
  database: Database,
  lease: Lease & Place,
  commits: number,
  known: Inbox,
): Promise<Inbox | undefined> {
  const { name, tenant, id, owner } = lease
  const params = [name, tenant, id, owner, commits, known.wakes]
  const {
    rows: [found],
  } = await queryByIndex<Inbox>(database, { text: READ_INBOX, params, isPlannedOnce: true })
  if (found?.wakes === known.wakes) return known
  return found && { ...found, events: decryptEvents(lease, found.events) }
}

/** Returns the journal of a claimed run. @throws HF_DB_* */
export async function readJournal(
  database: Database,
  place: Place,
  checkpoint: string | null,
): Promise<Journal> {
  const journal = toJournal(checkpoint, null, place)
  if (!journal.hasArchive) return journal
  const statement = { text: `select ${selectArchive('$1::uuid')} as archive`, params: [place.id] }
  const options = readMemoryBytes(checkpoint) > 0 ? LARGE_READ : undefined
  const { rows } = await queryByIndex<{ archive: string | null }>(
    { queryAll: (all) => database.queryAll(all, options) },
    statement,
  )
  return toJournal(checkpoint, rows[0]?.archive ?? null, place)
}
