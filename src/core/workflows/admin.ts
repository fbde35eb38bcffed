/**
 * Inspects and controls the runs in one database. The change of an operator commits with its audit entry.
 *
 * It depends only on the journal and not on the declared function, so it also works when the deployed function
 * cannot continue a run.
 */
import { formatResult } from './values.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { auditStatement, type Operator } from '../db/audit.ts'
import type { Database } from '../db/database.ts'
import { epochMs } from '../db/sql-times.ts'
import { toStoredText } from '../runtime/background/stored-values.ts'
import type { AttemptRecord } from '../queue/history.ts'
import { CANCEL_SQL } from '../queue/transitions.ts'
import {
  type CancelWorkflowResult,
  WORKFLOW_STATUSES,
  type WorkflowFailure,
  type WorkflowStatus,
} from '../model/workflows/workflow-client.ts'
import type { JobProgress, WorkPage } from '../model/jobs/work-filter.ts'
import { WORKFLOW_JOB_PREFIX } from '../model/jobs/job.ts'
import { withoutMarks } from '../model/serialization/stored-json.ts'
import {
  type Bind,
  buildStatement,
  ENDED_AT_SQL,
  INPUT_PREVIEW_SQL,
  matchesSql,
  type Selection,
} from '../jobs/selection.ts'
import { CURSOR_SQL, findPage, type Found } from '../jobs/search.ts'
import type { Executor } from '../db/connection.ts'
import { ERASE_SQL } from '../jobs/changes.ts'
import { eraseKeysSql } from '../jobs/erase-keys.ts'
import { EFFECT_WORDS } from '../jobs/effects.ts'
import { DISMISS_SQL } from '../jobs/expiry.ts'
import { CAN_DISMISS_SQL, IS_DISMISSED_SQL, IS_EXPIRED_SQL } from '../jobs/failures.ts'
import { HAS_MISSED_SLOTS_SQL } from '../jobs/missed-slots.ts'
import { findUnnamed, type FoundRisk } from '../jobs/risks.ts'
import { HAS_CHANGED } from '../jobs/revisions.ts'
import { IS_ERASED_SQL } from '../jobs/snapshots.ts'
import { operatorStore, type Store, type StoreTransaction, withJsonRows } from '../jobs/store.ts'
import { readChildEffects } from './child-effects.ts'
import { AWAITS_PARENT_SQL } from './child-holds-sql.ts'
import { readChildren, type StepChildren } from './child-summaries.ts'
import { cancelRun } from './client.ts'
import type { PendingEvent } from './pending-events.ts'
import { revisionOf } from './repair-preview.ts'
import type { RepairReport } from './repair-report.ts'
import { RepairRefused, type RepairRequest, type RunRepairOptions } from './repair-request.ts'
import {
  assertAwaited,
  explainHeld,
  lockLevels,
  readTree,
  ROW_COLUMNS,
  saveRepairs,
  type StoredRow,
} from './repair-store.ts'
import type { RunTree } from './repair-tree.ts'
import { assertStepsExist, hasRunEnded, planRepair } from './repair.ts'
import type { Entry } from './states.ts'
import { PHASE_SQL, RUN_STATUS_SQL, type RunPhase } from './status.ts'
import { type ChildEffects, effectsOf } from './step-effects.ts'
import { selectArchive } from './store.ts'
import { type Checkpoint, toJournal, toStoredPhase, writeCheckpoint } from './stored-journal.ts'
import { abandonDescendants, CANCELED_BY_PARENT, lockAllBelow, type Query } from './tree.ts'
import { RUN_PROGRESS_SQL } from './fan-out-progress.ts'
import { quoteStoredId } from '../runtime/tenant-id.ts'

/** Identifies a run. `id` includes the tenant, as in `@acme/trip-17`. */
export interface RunName {
  readonly name: string
  readonly id: string
}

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

/** Everything that is stored about one run. Values are JSON text, and null if the token may not read them. */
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
  /** In the order in which the steps began. */
  readonly entries: readonly Entry[]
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

/** The run that an action is for. If a `filter` has selected it, the action checks that again under the row's lock. */
export interface RunTarget extends RunName {
  readonly filter?: Selection | undefined
}

const NAME_SQL = `substr(name, ${WORKFLOW_JOB_PREFIX.length + 1})`

/** Matches one run. $1 is the name of the workflow, and $2 is the ID of the run with its tenant. */
const HAS_NAME = `name = '${WORKFLOW_JOB_PREFIX}' || $1::text and run_id = $2`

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
}

const JOURNAL = `checkpoint::text, ${selectArchive('job.id')} as archive`

/** Selects everything that is stored about one run. $1 and $2 are those of `HAS_NAME`. */
const SHOW = `
  select ${SUMMARY}, ${JOURNAL}, input::text, result::text, cancel_reason as "cancelReason",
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
  from hf.job
  where ${HAS_NAME}`

/** Returns one run. @throws HF_USAGE if it does not exist. */
export async function showRun(database: Database, run: RunName): Promise<WorkflowDetails> {
  const {
    rows: [row],
  } = await database.query<WorkflowDetails & StoredJournal>(SHOW, [run.name, run.id])
  if (row === undefined) throw notFound(run)
  const { checkpoint, archive, ...details } = row
  const { header, phase, entries } = toJournal(checkpoint, archive)
  const { pivot, failure } = toStoredPhase(phase)
  const effects = await readChildEffects((text, params) => database.query(text, params), entries)
  return {
    ...details,
    input: details.input && withoutMarks(details.input),
    result: details.result && formatResult(details.result),
    pendingEvents: details.pendingEvents.map((each) =>
      Object.assign(each, { payload: withoutMarks(each.payload) }),
    ),
    children: await readChildren(database, entries, effects),
    childEffects: effects.steps,
    cycle: header.cycle,
    pivot,
    failure,
    entries: entries.toSorted((one, other) => one.position - other.position),
  }
}

interface SelectedRun extends StoredRow {
  readonly isMatch: boolean
  /** Its `status` is only the phase. */
  readonly shownStatus: WorkflowStatus
  readonly isErased: boolean
  readonly isNeeded: boolean
  readonly canDismiss: boolean
  readonly isDismissed: boolean
  readonly eventTypes: readonly string[]
}

/** Selects a `SelectedRun`. */
const selectRunSql = (bind: Bind, { name, id, filter }: RunTarget): string => `
  select ${ROW_COLUMNS},
    ${filter === undefined ? 'true' : matchesSql(bind, filter)} as "isMatch",
    array(select distinct type from hf.workflow_event where run = job.id) as "eventTypes",
    ${RUN_STATUS_SQL} as "shownStatus",
    ${IS_ERASED_SQL} as "isErased",
    ${CAN_DISMISS_SQL} is true as "canDismiss",
    (${IS_DISMISSED_SQL}) is true as "isDismissed",
    hf.is_job_needed(parent) is true as "isNeeded"
  from hf.job as job
  where name = ${bind(WORKFLOW_JOB_PREFIX + name)}
    and run_id = ${bind(id)}
    and status <> 'unmatched'
    and not ${IS_EXPIRED_SQL}`

interface Change<T> {
  /** Locks the descendants that the change needs, which precede the run (children-are-locked-first in `tree.ts`). */
  lockChildren(query: Query, run: StoredRow): Promise<unknown>
  /** Returns its result, and the action for the audit log unless it has changed nothing. */
  apply(
    query: Query,
    run: SelectedRun,
    tx: StoreTransaction,
  ): Promise<readonly [result: T, action: string | undefined]>
}

/**
 * Changes a run while its row is locked, so that no worker can save the run meanwhile. A refusal precedes every write,
 * so it leaves a transaction of the application usable.
 */
async function changeRun<T>(
  store: Store,
  run: RunTarget,
  operator: Operator | undefined,
  change: Change<T>,
): Promise<T> {
  const { name, id } = run
  return store.transact(async (tx) => {
    const executor = tx.byIndex ?? withJsonRows(tx.executor)
    const query: Query = (text, params) => executor.query(text, params)
    const read = async (): Promise<SelectedRun> => {
      const { text, params } = buildStatement((bind) => selectRunSql(bind, run))
      const [row] = (await withJsonRows(tx.executor).query<SelectedRun>(text, params)).rows
      if (row === undefined) throw notFound(run)
      return row
    }
    try {
      await change.lockChildren(query, await read())
      await query(`select from hf.job where ${HAS_NAME} for no key update`, [name, id])
      const row = await read()
      // A run that was erased together with its parent has lost what the filter compares.
      if (!row.isMatch && !row.isErased)
        throw refuse(run, 'no longer matches the filter', `It is ${row.shownStatus}.`)
      const [result, action] = await change.apply(query, row, tx)
      if (action === undefined) return result
      await tx.onChange(row.key[0], 'enqueued', [])
      if (operator === undefined) return result
      const audit = auditStatement(operator, { kind: 'workflow', name, item: id, action })
      await tx.executor.query(audit.text, audit.params)
      return result
    } catch (error) {
      throw error instanceof RepairRefused
        ? refuse(run, error.message, error.fix, error.risks)
        : error
    }
  })
}

async function lockUnfinished(query: Query, { checkpoint, archive }: StoredRow): Promise<void> {
  await lockAllBelow(query, toJournal(checkpoint, archive))
}

/** The result of a cancellation. A status means that the run had already stopped going forward. */
export type OperatorCancelResult =
  | Exclude<CancelWorkflowResult, 'not-found'>
  | 'compensating'
  | 'compensated'
  | 'failed'

/**
 * Cancels a run and its descendants. For a run that has already failed, that only gives a later repair
 * the risk `canceled`.
 *
 * @throws HF_USAGE if it has completed or was abandoned.
 */
export function cancelSelectedRun(
  store: Store,
  run: RunTarget,
  operator?: Operator,
): Promise<OperatorCancelResult> {
  return changeRun<OperatorCancelResult>(store, run, operator, {
    lockChildren: lockUnfinished,
    async apply(_query, { key, status, cancelReason }, tx) {
      if (status === 'completed' || status === 'abandoned') throw alreadyEnded(run, status)
      const result = await cancelRun(
        tx.executor,
        key,
        `Canceled by ${operator?.actor ?? 'the application'}${operator?.reason ? `: ${operator.reason}` : ''}`,
      )
      if (result === 'not-found') throw notFound(run)
      const isNew = cancelReason === null || cancelReason.startsWith(CANCELED_BY_PARENT)
      return [status === 'running' ? result : status, isNew ? 'cancel' : undefined]
    },
  })
}

/** What is left of a run that was abandoned. */
export interface AbandonedRun {
  /** The steps whose effect stands or is unknown. */
  readonly steps: readonly string[]
  /** The number of unfinished runs and jobs among its descendants, which have ended with it. */
  readonly children: number
}

/** Ends a run and its descendants, without running or compensating anything more. */
export function abandonRun(
  store: Store,
  run: RunTarget,
  operator: Operator,
): Promise<AbandonedRun> {
  return changeRun<AbandonedRun>(store, run, operator, {
    lockChildren: lockUnfinished,
    async apply(query, row) {
      if (hasRunEnded(row)) throw alreadyEnded(run, row.status)
      const { rowCount } = await query(
        `update hf.job set ${CANCEL_SQL} where ${HAS_NAME} and not ${HAS_MISSED_SLOTS_SQL}`,
        [run.name, run.id],
      )
      if (rowCount === 0)
        throw refuse(
          run,
          'has not started, and stands for missed occurrences',
          'Cancel it. The later occurrences then become a failed run, which you can dismiss.',
        )
      const journal = toJournal(row.checkpoint, row.archive)
      const children = await abandonDescendants(query, journal)
      const { steps } = await readChildEffects(query, journal.entries)
      const isUnsettled = (entry: Entry): boolean =>
        entry.mayStand !== true && effectsOf(entry, steps).includes('unknown')
      if (row.parent !== null && journal.entries.some(isUnsettled)) {
        journal.setHeader({ hasUnsettled: true })
        await query(`update hf.job set checkpoint = $3::text::json where ${HAS_NAME}`, [
          run.name,
          run.id,
          writeCheckpoint(journal),
        ])
      }
      const remaining = journal.entries
        .filter((each) =>
          effectsOf(each, steps).some((effect) => effect === 'stands' || effect === 'unknown'),
        )
        .toSorted((one, other) => one.position - other.position)
      return [{ steps: remaining.map(({ name }) => name), children }, 'abandon']
    },
  })
}

/** Dismisses the failure of a run, which begins its retention. @throws HF_USAGE if it has none that counts. */
export function dismissRun(
  store: Store,
  run: RunTarget & { readonly isDryRun?: boolean },
  operator?: Operator,
): Promise<void> {
  return changeRun<void>(store, run, operator, {
    lockChildren: async () => {},
    async apply(query, row) {
      if (!hasRunEnded(row)) throw refuse(run, 'has not ended', 'Repair it or cancel it.')
      if (!row.canDismiss)
        throw refuse(
          run,
          'has no failure to dismiss',
          'It has not failed, or was already dismissed, canceled or erased.',
        )
      if (run.isDryRun === true) return [undefined, undefined]
      await query(`update hf.job set ${DISMISS_SQL} where ${HAS_NAME}`, [run.name, run.id])
      return [undefined, 'dismiss']
    },
  })
}

/**
 * Erases an ended run after its copies. If `eraseCopies` returns a reason instead, this returns it and changes nothing.
 *
 * @throws HF_USAGE if anything may still need the run's payloads.
 */
export function eraseRun(
  store: Store,
  run: RunTarget,
  eraseCopies: (executor: Executor) => Promise<string | undefined>,
): Promise<string | undefined> {
  return changeRun<string | undefined>(store, run, undefined, {
    // A repair locks these children first too, so the two cannot deadlock.
    lockChildren: async (query, row) =>
      hasRunEnded(row) && lockLevels(query, (await readTree(query, row, { locks: false })).levels),
    async apply(query, row, tx) {
      const hasEnded = hasRunEnded(row) && !row.isHeld
      if (!hasEnded && row.cancelReason !== null)
        throw refuse(
          run,
          'is canceled, but has not ended',
          'Commit the cancellation, wait until a worker has ended the run, and then erase it.',
        )
      if (!hasEnded)
        throw refuse(run, 'has not ended', 'Wait until it has. To end it sooner, cancel it first.')
      if (row.isNeeded)
        throw refuse(run, 'is still needed by its parent', 'Erase that run when it has ended.')
      const reason = await eraseCopies(tx.executor)
      if (reason !== undefined) return [reason, undefined]
      await query(eraseKeysSql(`hf.job where ${HAS_NAME}`), [run.name, run.id])
      await query(
        `update hf.job set ${ERASE_SQL} where ${HAS_NAME} returning hf.delete_run(id)::text`,
        [run.name, run.id],
      )
      return [undefined, undefined]
    },
  })
}

/** Returns the sentences of a refusal for a report, and throws any other error. */
export function explainRefusal(error: unknown): string {
  if (!isRefusal(error)) throw error
  return `T${error.detail.slice(1)}. ${error.fix}`
}

/** Deletes the events that were sent to a run that has not started. Returns false if there is no such run. */
export function eraseEarlyEvents(store: Store, { name, id }: RunName): Promise<boolean> {
  const text = `delete from hf.job where ${HAS_NAME} and status = 'unmatched' returning hf.delete_run(id)::text`
  return store.transact(async (tx) => {
    const { rows } = await (tx.byIndex ?? tx.executor).query(text, [name, id])
    return rows.length > 0
  })
}

interface PreviewOptions {
  readonly isDryRun?: boolean
  /** Adds `revision` and `risks` to the report of a dry run, which those risks then do not refuse. */
  readonly isPreview?: boolean
  /** That of the preview which the operator has confirmed. */
  readonly revision?: string | undefined
}

/** Plans a repair as if every risk that it meets were allowed, and returns those that are not. */
function planAllowing(
  tree: RunTree,
  request: RepairRequest,
  risks: readonly FoundRisk[] = [],
): ReturnType<typeof planRepair> & { readonly risks: readonly FoundRisk[] } {
  const allow = [...(request.allow ?? []), ...risks.map(({ risk }) => risk)]
  let more: readonly FoundRisk[]
  try {
    const plan = planRepair(tree, { ...request, allow })
    more = findUnnamed(plan.repairs[0].risks, allow)
    if (more.length === 0) return { ...plan, risks }
  } catch (error) {
    if (!(error instanceof RepairRefused) || error.risks.length === 0) throw error
    more = error.risks
  }
  // A risk that is allowed can bring in a child that was left out.
  return planAllowing(tree, request, [...risks, ...more])
}

/**
 * Continues a run that is retrying, is parked or has ended, by the rules of `repair.ts`. A dry run only returns the
 * report.
 *
 * @throws HF_USAGE if the run does not exist, has a worker, has nothing to repair, or is not safe to continue.
 */
export function retryRun(
  store: Store,
  run: RunTarget & RunRepairOptions & PreviewOptions,
  operator?: Operator,
): Promise<RepairReport> {
  const { repeat = [], isDryRun = false, filter, revision } = run
  const changed = (): HoldfastError => refuse(run, HAS_CHANGED, 'Preview the repair again.')
  return changeRun<RepairReport>(store, run, operator, {
    lockChildren: async (query, row) =>
      lockLevels(query, (await readTree(query, row, { repeat, locks: false })).levels),
    async apply(query, row) {
      // This comes first, because another refusal could advise the operator to force a repair that has been made.
      if (revision?.startsWith(`${row.revision}_`) === false) throw changed()
      if (row.isErased) throw refuse(run, 'was erased', 'Start a run with another ID.')
      if (row.isDismissed && filter !== undefined && filter.ids === undefined)
        throw refuse(run, 'was dismissed', 'To run it anyway, retry it by its ID.')
      if (hasRunEnded(row)) await assertAwaited(query, row)
      else if (row.isHeld) {
        const { problem, fix } = explainHeld(row)
        throw refuse(run, problem, fix)
      }
      const { tree } = await readTree(query, row, { repeat, locks: true })
      const { repairs, report, risks } = planAllowing(tree, { ...run, nowMs: row.nowMs })
      // A name that is meant for many runs need not occur in each of them.
      if (filter === undefined) assertStepsExist(repairs, repeat)
      if (revision !== undefined && revision !== revisionOf(repairs)) throw changed()
      const preview = isDryRun && run.isPreview === true && { revision: revisionOf(repairs), risks }
      if (risks.length > 0 && !preview) throw RepairRefused.because(risks)
      const isIdle = report.steps.length === 0 && !['failed', 'compensated'].includes(row.status)
      if (isIdle && !['retrying', 'parked'].includes(row.shownStatus))
        throw refuse(
          run,
          'has no failing step',
          'Run `holdfast workflows show` to see what it waits for. Retry an unfinished child by its own ID.',
        )
      if (!isDryRun) await saveRepairs(query, repairs, row.nowMs)
      const accepted = preview ? [] : repairs[0].risks
      const notes = [...accepted.map(({ problem }) => `It ${problem}.`), ...report.notes]
      if (isIdle) notes.push('Its error returns unless the cause has been removed.')
      if (row.eventTypes.length > 0)
        notes.push(`It holds events that no wait has taken: ${row.eventTypes.join(', ')}.`)
      return [{ ...report, ...preview, notes }, isDryRun ? undefined : describeAction(run, report)]
    },
  })
}

/** Describes a repair for the audit log. It names no result, because a read-only token can read that log. */
function describeAction(
  { assumption, repeat = [], allow = [] }: RunRepairOptions,
  { steps }: RepairReport,
): string {
  const step = steps.find(({ change }) => change === assumption?.outcome)
  const subject = `${step?.isCompensation ? 'the compensation of ' : ''}'${step?.name}'`
  const parts = [
    step === undefined && 'retry',
    step &&
      (step.change === 'corrected'
        ? `correct the result of ${subject}`
        : `assume that ${subject} ${step.change}`),
    ...repeat.map((name) => `repeating '${name}'`),
    ...allow.map((risk) => `allowing ${risk}`),
  ]
  return toStoredText(parts.filter(Boolean).join(', '))
}

function alreadyEnded(run: RunName, status: WorkflowStatus): HoldfastError {
  return refuse(run, `has already ended as ${status}`, 'Nothing was changed.')
}

function notFound(run: RunName): HoldfastError {
  return refuse(
    run,
    'was not found',
    'Run `holdfast workflows list` to see the stored runs. If the run has a tenant, pass --tenant.',
  )
}

/** True for the refusal of one run. Any other error concerns a whole change. */
export function isRefusal(error: unknown): error is HoldfastError {
  return isHoldfastError(error, 'HF_USAGE') && error.detail.startsWith('the run of ')
}

/** Returns what an operator can allow to overrule a refusal that this process has thrown. */
export function risksOf(refusal: HoldfastError): readonly FoundRisk[] {
  return refusal instanceof RunRefused ? refusal.risks : []
}

/** The refusal of one run. */
class RunRefused extends HoldfastError {
  readonly risks: readonly FoundRisk[]

  constructor(detail: string, fix: string, risks: readonly FoundRisk[]) {
    super('HF_USAGE', { detail, fix })
    this.risks = risks
  }
}

function refuse(
  { name, id }: RunName,
  problem: string,
  fix: string,
  risks: readonly FoundRisk[] = [],
): HoldfastError {
  return new RunRefused(
    `the run of '${name}' with the ID ${toStoredText(quoteStoredId(id))} ${problem}`,
    fix,
    risks,
  )
}
