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
import { CANCEL_SQL, IS_OUTCOME_UNKNOWN_SQL, RETRY_SQL } from '../../execution/work/index.ts'
import {
  type CancelWorkflowResult,
  type JobProgress,
  WORKFLOW_JOB_PREFIX,
  type WorkflowStatus,
} from '../../model/index.ts'
import { withoutMarks } from '../../model/serialization/index.ts'
import { cancelRun, type RunKey, STATUS_SQL, STUCK_REASON_SQL } from './client.ts'
import type { Journal } from './journal.ts'
import type { PendingEvent } from './planner.ts'
import { type Entry, mayHaveEffect, taskOf } from './states.ts'
import { selectArchive } from './store.ts'
import { type Checkpoint, toJournal, toStoredPhase, writeCheckpoint } from './stored-journal.ts'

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
  /** True if a step with one attempt may have taken effect, and waits for an operator to find out. */
  readonly isOutcomeUnknown?: boolean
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
}

const TIMEOUT = { timeoutMs: 30_000 }

const NAME_SQL = `substr(name, ${WORKFLOW_JOB_PREFIX.length + 1})`

/** Matches one run. $1 is the name of the workflow, and $2 is the ID of the run with its tenant. */
const HAS_NAME = `name = '${WORKFLOW_JOB_PREFIX}' || $1::text and run_id = $2`

/** The columns of a `WorkflowSummary`. */
const SUMMARY = `${NAME_SQL} as name, run_id as id, ${STATUS_SQL} as status, tenant, key, error, progress,
  ${STUCK_REASON_SQL} as "stuckReason",
  ${IS_OUTCOME_UNKNOWN_SQL} as "isOutcomeUnknown",
  coalesce(case when expires_at is null then checkpoint->'steps' end, '[]') as steps,
  (select count(*)::int from hf.workflow_event where run = job.id) as events,
  split_part(context->>'traceparent', '-', 2) as "traceId",
  ${epochMs('enqueued_at')} as "startedAtMs",
  case when status in ('scheduled', 'ready') then ${epochMs('wake_at')} end as "wakeAtMs"`

/**
 * Selects a page of runs, newest first.
 *
 * - $1 to $5: the workflow, the ID, the status, the account and a part of the error. Null matches every run.
 * - $6, $7, $8: the start, the workflow and the ID of the last run of the previous page.
 * - $9: the size of the page.
 */
const LIST = `
  select ${SUMMARY}
  from (
    select *
    from hf.job as job
    where run_id is not null
      and ($1::text is null or name = '${WORKFLOW_JOB_PREFIX}' || $1)
      and ($2::text is null or run_id = $2)
      and case $3::text
        when 'unfinished' then expires_at is null
        when 'stuck' then ${STUCK_REASON_SQL} is not null
        when 'unmatched' then expires_at is not null and exists (select from hf.workflow_event where run = job.id)
        else $3 is null or ${STATUS_SQL} = $3
      end
      and ($4::text is null or account = $4)
      and ($5::text is null or strpos(error, $5) > 0)
      and ${isOwnedSql()}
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

interface LockedRun {
  readonly key: RunKey
  readonly status: WorkflowSummary['status']
  readonly queueStatus: string
  readonly isCanceled: boolean
  readonly journal: Journal
  readonly nowMs: number
}

/**
 * Changes a run while its row is locked, so that no worker can save the run meanwhile. `change` returns its
 * result, and the action for the audit log unless it has changed nothing.
 */
async function changeRun<T>(
  database: Database,
  run: RunName,
  operator: Operator,
  change: (
    tx: Transaction,
    locked: LockedRun,
  ) => Promise<readonly [result: T, action: string | undefined]>,
): Promise<T> {
  return database.transaction(TIMEOUT, async (tx) => {
    const { name, id } = run
    await tx.query(`select from hf.job where ${HAS_NAME} for no key update`, [name, id])
    const {
      rows: [row],
    } = await tx.query<Omit<LockedRun, 'journal'> & StoredJournal>(
      `select json_build_array(name, tenant, id) as key,
         ${STATUS_SQL} as status,
         status as "queueStatus",
         ${JOURNAL},
         cancel_reason is not null as "isCanceled",
         ${epochMs('clock_timestamp()')} as "nowMs"
       from hf.job
       where ${HAS_NAME}
         and status <> 'unmatched'`,
      [name, id],
    )
    if (row === undefined) throw notFound(run)
    const [result, action] = await change(tx, {
      ...row,
      journal: toJournal(row.checkpoint, row.archive),
    })
    if (action !== undefined)
      tx.beforeCommit(auditStatement(operator, { kind: 'workflow', name, item: id, action }))
    return result
  })
}

/**
 * The result of a cancellation. `compensating` and `compensated` mean that the run had already decided to
 * compensate.
 */
export type OperatorCancelResult =
  | Exclude<CancelWorkflowResult, 'not-found'>
  | 'compensating'
  | 'compensated'

/** Cancels a run. @throws HF_USAGE if it has completed or was abandoned. */
export function cancelAsOperator(
  database: Database,
  run: RunName,
  operator: Operator,
): Promise<OperatorCancelResult> {
  return changeRun<OperatorCancelResult>(
    database,
    run,
    operator,
    async (tx, { key, status, isCanceled }) => {
      if (status === 'compensating' || status === 'compensated') return [status, undefined]
      assertUnfinished(run, status)
      const result = await cancelRun(
        tx,
        key,
        `Canceled by ${operator.actor}${operator.reason ? `: ${operator.reason}` : ''}`,
      )
      if (result === 'not-found') throw notFound(run)
      return [result, isCanceled ? undefined : 'cancel']
    },
  )
}

/** Ends a run without running or compensating anything more. Returns the steps whose effects may remain. */
export function abandonRun(
  database: Database,
  run: RunName,
  operator: Operator,
): Promise<readonly string[]> {
  return changeRun(database, run, operator, async (tx, { status, journal }) => {
    assertUnfinished(run, status)
    await tx.query(`update hf.job set ${CANCEL_SQL} where ${HAS_NAME}`, [run.name, run.id])
    const remaining = journal.entries
      .filter(mayHaveEffect)
      .toSorted((one, other) => one.position - other.position)
    return [remaining.map(({ name }) => name), 'abandon']
  })
}

/** What an operator knows about a failing step. `result` is the text from `encodeResult`. */
export interface Assumption {
  readonly outcome: 'succeeded' | 'failed'
  readonly result: string | undefined
  /** Needed if several steps are failing. */
  readonly step: string | undefined
}

/** A step that an operator has continued. */
export interface RetriedStep {
  readonly name: string
  readonly isCompensation: boolean
}

/**
 * Retries the failing steps of a run now, and returns them. With an assumption, one step is recorded with that outcome
 * instead. If it is being compensated, the outcome is that of its compensation.
 *
 * @throws HF_USAGE if the run does not exist, has ended, has a worker, or is neither failing nor parked.
 */
export function retryRun(
  database: Database,
  run: RunName & { readonly assumption?: Assumption | undefined },
  operator: Operator,
): Promise<readonly RetriedStep[]> {
  return changeRun(database, run, operator, async (tx, locked) => {
    const { journal, status, queueStatus } = locked
    const { assumption } = run
    assertUnfinished(run, status)
    if (queueStatus === 'running')
      throw refuse(
        run,
        'has an attempt in flight',
        'Try again. If it keeps running, pause the workflow with `holdfast overrides set`.',
      )
    const failing = journal.failing
      .map(({ entry }) => entry)
      .filter(({ name }) => name === (assumption?.step ?? name))
    const [first] = failing
    if (first === undefined && (queueStatus !== 'parked' || assumption !== undefined))
      throw refuse(
        run,
        'has no such failing step',
        'Run `holdfast workflows show` to see what it waits for.',
      )
    if (assumption === undefined || first === undefined)
      for (const each of failing) reset(journal, each)
    else if (failing.length === 1) assume(run, locked, first, assumption)
    else throw refuse(run, 'has several failing steps', 'Name one with `--step`.')
    await tx.query(
      `update hf.job set checkpoint = $3::text::json, error = null, ${RETRY_SQL} where ${HAS_NAME}`,
      [run.name, run.id, writeCheckpoint(journal)],
    )
    const steps = failing.map(({ name, undo }) => ({
      name,
      isCompensation: undo !== undefined,
    }))
    const subject = `${first?.undo ? 'the compensation of ' : ''}'${first?.name}'`
    return [
      steps,
      assumption === undefined ? 'retry' : `assume that ${subject} ${assumption.outcome}`,
    ]
  })
}

/**
 * Clears the failed attempts of a step or of its compensation, so that it runs again at once.
 *
 * A call that received a business error gets a new `generation`, and with it a new idempotency key, because
 * the old key would only return the same error. The exception is a compensation that the callee declares,
 * which finds its call by the key. For a step with children, the new generation retries the failed jobs.
 */
function reset(journal: Journal, entry: Entry): void {
  const { effect, input, state } = taskOf(entry)
  if (state === 'sleeping' || state === 'running') return
  const isRefused = effect === 'refused' && (entry.undo === undefined || input !== undefined)
  const isNew = isRefused || (entry.undo === undefined && entry.children !== undefined)
  const next = { state: 'ready', setback: undefined, effect: isRefused ? 'none' : effect } as const
  journal.move({ ...entry, generation: entry.generation + Number(isNew) }, next)
}

/** Records the outcome that an operator has established for a step, without running the step. */
function assume(
  run: RunName,
  { journal, nowMs }: LockedRun,
  entry: Entry,
  { outcome, result }: Assumption,
): void {
  const { name, undo, kind } = entry
  const { failure } = journal
  const byHand = 'Do the work by hand, and use `--assume succeeded`.'
  const ended = { setback: undefined, endedAtMs: nowMs, isAssumed: true }
  if (kind === 'wait')
    throw refuse(run, `waits in step '${name}'`, 'Send it an event that it can read.')
  if (outcome === 'failed') {
    if (undo !== undefined || failure !== undefined)
      throw refuse(run, 'is already being compensated', byHand)
    const stored = {
      reason: 'failed',
      step: name,
      message: 'An operator recorded that it failed',
    } as const
    journal.move(entry, {
      ...ended,
      state: 'failed',
      failure: stored,
      ...(entry.isPivot && { effect: 'refused' }),
    })
  } else if (undo !== undefined) {
    journal.move(entry, { ...ended, state: 'succeeded', output: '', effect: 'possible' })
  } else if (result === undefined && failure === undefined) {
    throw refuse(
      run,
      `needs the result of step '${name}'`,
      'Pass it as JSON with `--result`, or `--result null` if the function does not use it. ' +
        'Write a Date as {"~date":"2030-01-31T12:00:00Z"}, and a bigint as {"~bigint":"7"}.',
    )
  } else {
    journal.move(entry, { ...ended, state: 'succeeded', output: result ?? '', effect: 'possible' })
  }
}

function assertUnfinished(run: RunName, status: LockedRun['status']): void {
  if (status !== 'running' && status !== 'compensating')
    throw refuse(run, `has already ended as ${status}`, 'Nothing was changed.')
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
