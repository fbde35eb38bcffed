/**
 * Lets operators inspect and control the runs of all tenants in one database. Each change commits with its audit entry.
 *
 * It depends only on the journal and not on the declared function, so it also works when the deployed function
 * cannot continue a run.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import {
  auditStatement,
  type Database,
  epochMs,
  isOwnedSql,
  type Operator,
  type Transaction,
} from '../../db/index.ts'
import { toStoredText } from '../../execution/background/index.ts'
import { CANCEL_SQL } from '../../execution/work/index.ts'
import {
  type CancelWorkflowResult,
  type JobProgress,
  WORKFLOW_JOB_PREFIX,
  type WorkflowStatus,
} from '../../model/index.ts'
import { withoutMarks } from '../../model/serialization/index.ts'
import { queryIn } from './children.ts'
import { cancelRun, IS_EXPIRED, STATUS_SQL, STUCK_REASON_SQL } from './client.ts'
import type { PendingEvent } from './pending-events.ts'
import type { RepairReport } from './repair-report.ts'
import { type RepairOptions, RepairRefused } from './repair-request.ts'
import {
  assertAwaited,
  IN_FLIGHT,
  IN_FLIGHT_FIX,
  lockLevels,
  readTree,
  ROW_COLUMNS,
  saveRepairs,
  type StoredRow,
} from './repair-store.ts'
import { hasRunEnded, planRepair } from './repair.ts'
import { type Entry, mayHaveEffect } from './states.ts'
import { selectArchive } from './store.ts'
import { type Checkpoint, toJournal, toStoredPhase } from './stored-journal.ts'
import { abandonDescendants, CANCELED_BY_PARENT, lockAllBelow, type Query } from './tree.ts'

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
  /** An instance of version 0.2 omits it. */
  readonly progress?: JobProgress | null
  /** The last error of a step in progress, or why the run is parked or was compensated. */
  readonly error: string | null
  readonly stuckReason: string | null
  /** The number of events that no wait has taken. */
  readonly events: number
  /** The trace that started the run, to which its steps belong. */
  readonly traceId: string | null
  readonly startedAtMs: number
  /** Null unless the run waits for a time or a slot. */
  readonly wakeAtMs: number | null
}

/** Everything that is stored about one run. Values are JSON text, and null if the token may not read them. */
export interface WorkflowDetails
  extends WorkflowSummary, Pick<Checkpoint, 'cycle' | 'pivot' | 'failure'> {
  readonly input: string | null
  readonly result: string | null
  readonly cancelReason: string | null
  readonly parent: RunName | null
  /** In the order in which the steps began. */
  readonly entries: readonly Entry[]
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
export const RUN_FILTERS = [
  'running',
  'compensating',
  'completed',
  'failed',
  'compensated',
  'abandoned',
  'unmatched',
  'unfinished',
  'stuck',
] as const

/** Selects the runs that match every field that is set. */
export interface RunFilter {
  readonly name: string | undefined
  readonly id: string | undefined
  readonly status: (typeof RUN_FILTERS)[number] | undefined
  /** The account, as in an override. */
  readonly tenant: string | undefined
  /** A part of `error`. */
  readonly error: string | undefined
  /** The last run of the previous page. */
  readonly before: RunName & { readonly startedAtMs: number }
  readonly limit: number
  /** True to list a run on every shard that has a copy, because no shard owns it at one point of a move. */
  readonly includesMoving?: boolean
}

/** The run that an action is for. If a `filter` has selected it, the action checks that again under the row's lock. */
export interface RunTarget extends RunName {
  readonly filter?: Pick<RunFilter, 'status' | 'error'> | undefined
}

const TIMEOUT = { timeoutMs: 30_000 }

const NAME_SQL = `substr(name, ${WORKFLOW_JOB_PREFIX.length + 1})`

/** Matches one run. $1 is the name of the workflow, and $2 is the ID of the run with its tenant. */
const HAS_NAME = `name = '${WORKFLOW_JOB_PREFIX}' || $1::text and run_id = $2`

/** The columns of a `WorkflowSummary`. */
const SUMMARY = `${NAME_SQL} as name, run_id as id, ${STATUS_SQL} as status, tenant, key, error, progress,
  ${STUCK_REASON_SQL} as "stuckReason",
  coalesce(case when expires_at is null then checkpoint->'steps' end, '[]') as steps,
  (select count(*)::int from hf.workflow_event where run = job.id) as events,
  split_part(context->>'traceparent', '-', 2) as "traceId",
  ${epochMs('enqueued_at')} as "startedAtMs",
  case when status in ('scheduled', 'ready') then ${epochMs('wake_at')} end as "wakeAtMs"`

/** Matches the row `job` by its status and a part of its error. A parameter that is null matches every run. */
const matchesSql = (status: string, error: string): string => `
  case ${status}::text
    when 'unfinished' then expires_at is null
    when 'stuck' then ${STUCK_REASON_SQL} is not null
    when 'unmatched' then expires_at is not null and exists (select from hf.workflow_event where run = job.id)
    else ${status} is null or ${STATUS_SQL} = ${status}
  end
  and (${error}::text is null or strpos(error, ${error}) > 0)`

/**
 * Selects a page of runs, newest first.
 *
 * - $1 to $5: the workflow, the ID, the status, the account and a part of the error. Null matches every run.
 * - $6, $7, $8: the start, the workflow and the ID of the last run of the previous page.
 * - $9: the size of the page.
 * - $10: true to include the runs that this shard does not own.
 */
const LIST = `
  select ${SUMMARY}
  from (
    select *
    from hf.job as job
    where run_id is not null
      and ($1::text is null or name = '${WORKFLOW_JOB_PREFIX}' || $1)
      and ($2::text is null or run_id = $2)
      and ${matchesSql('$3', '$5')}
      and ($4::text is null or account = $4)
      and ($10::boolean or ${isOwnedSql()})
      and (${epochMs('enqueued_at')}, ${NAME_SQL}, run_id) < ($6::float8, $7, $8)
    order by ${epochMs('enqueued_at')} desc, name desc, run_id desc
    limit $9
  ) as job`

/**
 * Returns the newest runs that match. The query reads and sorts all matching runs, because an index for this
 * order would slow down the writes of every run.
 */
export async function listRuns(database: Database, filter: RunFilter): Promise<WorkflowSummary[]> {
  const { name, id, status, tenant, error, before, limit } = filter
  const params = [
    name,
    id,
    status,
    tenant,
    error,
    before.startedAtMs,
    before.name,
    before.id,
    limit,
    filter.includesMoving ?? false,
  ]
  return (
    await database.query<WorkflowSummary>(
      LIST,
      params.map((each) => each ?? null),
      TIMEOUT,
    )
  ).rows
}

interface StoredJournal {
  readonly checkpoint: string | null
  readonly archive: string | null
}

const JOURNAL = `checkpoint::text, ${selectArchive('job.id')} as archive`

/** Selects everything that is stored about one run. $1 and $2 are those of `HAS_NAME`. */
const SHOW = `
  select ${SUMMARY}, ${JOURNAL}, input::text, result::text, cancel_reason as "cancelReason",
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
  return {
    ...details,
    input: details.input && withoutMarks(details.input),
    pendingEvents: details.pendingEvents.map((each) =>
      Object.assign(each, { payload: withoutMarks(each.payload) }),
    ),
    cycle: header.cycle,
    pivot,
    failure,
    entries: entries.toSorted((one, other) => one.position - other.position),
  }
}

interface SelectedRun extends StoredRow {
  readonly isMatch: boolean | null
  readonly isStuck: boolean
  readonly eventTypes: readonly string[]
}

/** Selects a `SelectedRun`. $1 and $2 are those of `HAS_NAME`, and $3 and $4 the status and the error of a filter. */
const SELECT_RUN = `
  select ${ROW_COLUMNS},
    ${matchesSql('$3', '$4')} as "isMatch",
    array(select distinct type from hf.workflow_event where run = job.id) as "eventTypes",
    ${STUCK_REASON_SQL} is not null as "isStuck"
  from hf.job as job
  where ${HAS_NAME}
    and status <> 'unmatched'
    and not ${IS_EXPIRED}`

interface Change<T> {
  /** Locks the descendants that the change needs, which precede the run (T2 in `tree.ts`). */
  lockChildren(query: Query, run: StoredRow): Promise<unknown>
  /** Returns its result, and the action for the audit log unless it has changed nothing. */
  apply(
    tx: Transaction,
    run: SelectedRun,
  ): Promise<readonly [result: T, action: string | undefined]>
}

/** Changes a run while its row is locked, so that no worker can save the run meanwhile. */
async function changeRun<T>(
  database: Database,
  run: RunTarget,
  operator: Operator,
  change: Change<T>,
): Promise<T> {
  const { name, id, filter } = run
  return database.transaction(TIMEOUT, async (tx) => {
    const read = async (): Promise<SelectedRun> => {
      const params = [name, id, filter?.status ?? null, filter?.error ?? null]
      const [row] = (await tx.query<SelectedRun>(SELECT_RUN, params)).rows
      if (row === undefined) throw notFound(run)
      return row
    }
    try {
      await change.lockChildren(queryIn(tx), await read())
      await tx.query(`select from hf.job where ${HAS_NAME} for no key update`, [name, id])
      const row = await read()
      if (row.isMatch !== true)
        throw refuse(run, 'no longer matches the filter', `It is ${row.status}.`)
      const [result, action] = await change.apply(tx, row)
      if (action !== undefined)
        tx.beforeCommit(auditStatement(operator, { kind: 'workflow', name, item: id, action }))
      return result
    } catch (error) {
      throw error instanceof RepairRefused ? refuse(run, error.message, error.fix) : error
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
 * Cancels a run and its descendants. For a run that has already failed, that only keeps it out of repairs by filter.
 *
 * @throws HF_USAGE if it has completed or was abandoned.
 */
export function cancelAsOperator(
  database: Database,
  run: RunTarget,
  operator: Operator,
): Promise<OperatorCancelResult> {
  return changeRun<OperatorCancelResult>(database, run, operator, {
    lockChildren: lockUnfinished,
    async apply(tx, { key, status, cancelReason }) {
      if (status === 'completed' || status === 'abandoned') throw alreadyEnded(run, status)
      const result = await cancelRun(
        tx,
        key,
        `Canceled by ${operator.actor}${operator.reason ? `: ${operator.reason}` : ''}`,
      )
      if (result === 'not-found') throw notFound(run)
      const isNew = cancelReason === null || cancelReason.startsWith(CANCELED_BY_PARENT)
      return [status === 'running' ? result : status, isNew ? 'cancel' : undefined]
    },
  })
}

/** What is left of a run that was abandoned. */
export interface AbandonedRun {
  /** The steps that may have had an effect and were not undone. */
  readonly steps: readonly string[]
  /** The number of unfinished runs and jobs among its descendants, which have ended with it. */
  readonly children: number
}

/** Ends a run and its descendants, without running or compensating anything more. */
export function abandonRun(
  database: Database,
  run: RunTarget,
  operator: Operator,
): Promise<AbandonedRun> {
  return changeRun<AbandonedRun>(database, run, operator, {
    lockChildren: lockUnfinished,
    async apply(tx, row) {
      if (hasRunEnded(row)) throw alreadyEnded(run, row.status)
      await tx.query(`update hf.job set ${CANCEL_SQL} where ${HAS_NAME}`, [run.name, run.id])
      const journal = toJournal(row.checkpoint, row.archive)
      const children = await abandonDescendants(queryIn(tx), journal)
      const remaining = journal.entries
        .filter(mayHaveEffect)
        .toSorted((one, other) => one.position - other.position)
      return [{ steps: remaining.map(({ name }) => name), children }, 'abandon']
    },
  })
}

/**
 * Continues a run that is failing, stuck or has ended, by the rules of `repair.ts`. A dry run only returns the report.
 *
 * @throws HF_USAGE if the run does not exist, has a worker, has nothing to repair, or is not safe to continue.
 */
export function retryRun(
  database: Database,
  run: RunTarget & RepairOptions & { readonly isDryRun?: boolean },
  operator: Operator,
): Promise<RepairReport> {
  const { repeat = [], isDryRun = false } = run
  return changeRun<RepairReport>(database, run, operator, {
    lockChildren: async (query, row) =>
      lockLevels(query, (await readTree(query, row, { repeat, locks: false })).levels),
    async apply(tx, row) {
      const query = queryIn(tx)
      if (hasRunEnded(row)) await assertAwaited(query, row)
      else if (row.isHeld) throw refuse(run, IN_FLIGHT, IN_FLIGHT_FIX)
      const { tree } = await readTree(query, row, { repeat, locks: true })
      const { repairs, report } = planRepair(tree, {
        ...run,
        isBulk: run.filter !== undefined,
        nowMs: row.nowMs,
      })
      const isIdle = report.steps.length === 0 && !['failed', 'compensated'].includes(row.status)
      if (isIdle && !row.isStuck)
        throw refuse(
          run,
          'has no failing step',
          'Run `holdfast workflows show` to see what it waits for. Retry an unfinished child by its own ID.',
        )
      if (!isDryRun) await saveRepairs(query, repairs, row.nowMs)
      const notes = [...report.notes]
      if (isIdle) notes.push('It becomes stuck again unless the cause has been removed.')
      if (row.eventTypes.length > 0)
        notes.push(`It holds events that no wait has taken: ${row.eventTypes.join(', ')}.`)
      return [{ ...report, notes }, isDryRun ? undefined : describeAction(run, report)]
    },
  })
}

/** Describes a repair for the audit log. It names no result, because a read-only token can read that log. */
function describeAction(
  { assumption, isRestart, repeat = [], allow = [] }: RepairOptions,
  { steps }: RepairReport,
): string {
  const step = steps.find(({ change }) => change === assumption?.outcome)
  const subject = `${step?.isCompensation ? 'the compensation of ' : ''}'${step?.name}'`
  const parts = [
    isRestart ? 'restart' : step === undefined && 'retry',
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
  return refuse(run, 'was not found', 'Run `holdfast workflows list` to see the stored runs.')
}

function refuse({ name, id }: RunName, problem: string, fix: string): HoldfastError {
  return new HoldfastError('HF_USAGE', {
    detail: `the run of '${name}' with the ID '${toStoredText(id)}' ${problem}`,
    fix,
  })
}
