/**
 * Lets operators inspect and control sagas. Each change commits together with its audit entry.
 */
import {
  epochMs,
  inMs,
  auditStatement,
  type Database,
  type Executor,
  isOwnedSql,
  type Operator,
  type Transaction,
} from '../../db/index.ts'
import { HoldfastError } from '../../base/errors/index.ts'
import type { SagaStatus } from '../../model/index.ts'
import { withArchived } from './archive.ts'
import { cancelSaga } from './client.ts'
import { CRASHES_PARKED } from './crashes.ts'
import {
  type AssumedOutcome,
  type FailingStep,
  findFailingSteps,
  isCompensating,
  isFailing,
  type Progress,
  type StepRecord,
  type StoredSignal,
} from './progress.ts'
import { CANNOT_CONTINUE, isPivotSignature } from './releases.ts'
import { WAKE_SQL } from './store.ts'
import { toStoredText } from './values.ts'

/** One line of a list of sagas. Times are milliseconds since the Unix epoch. */
export interface SagaSummary {
  readonly name: string
  readonly id: string
  /** `unmatched` means that events have arrived for a saga that has not started. */
  readonly status: SagaStatus | 'unmatched'
  readonly key: string
  /** The steps in progress. */
  readonly steps: readonly string[]
  /** The steps in progress that have failed or are delayed, even if the saga is not yet stuck. */
  readonly failingSteps: readonly FailingStep[]
  readonly stuckReason: string | null
  /** True if the saga, or all sagas with its name, are paused. */
  readonly isPaused: boolean
  readonly unconsumedEvents: number
  /** The number of further events that were not kept, because no step could consume them. */
  readonly droppedEvents: number
  readonly startedAtMs: number
  readonly updatedAtMs: number
  /** When the saga is due, or `null` if it has finished, is running or waits for an operator. */
  readonly wakeAtMs: number | null
}

/** One change by an operator. `id` is `null` if it applied to all sagas with the name. */
export interface SagaAuditEntry {
  readonly atMs: number
  readonly id: string | null
  readonly action: string
  readonly actor: string
  readonly detail: string
}

/** Everything that is stored about one saga. */
export interface SagaDetails extends SagaSummary {
  /** `null` if the status is `unmatched`. */
  readonly progress: Progress | null
  readonly signals: readonly StoredSignal[]
  readonly cancelReason: string | null
  /** The latest 100 entries, oldest first. */
  readonly audit: readonly SagaAuditEntry[]
}

/** Selects sagas. The result is ordered by name and ID. */
export interface SagaFilter {
  readonly name?: string | undefined
  /** `unmatched` includes finished sagas that hold events which no step has consumed. */
  readonly status?: SagaSummary['status'] | 'unfinished' | 'stuck' | 'paused' | undefined
  readonly key?: string | undefined
  readonly tenant?: string | undefined
  /** A part of the reason why the saga is stuck, or of the last error of a step in progress. */
  readonly error?: string | undefined
  /** The last saga of the previous page. */
  readonly after?: { readonly name: string; readonly id: string } | undefined
  readonly limit: number
}

/** Identifies one saga, or without an ID all sagas with a name. */
interface Target {
  readonly name: string
  readonly id?: string | undefined
}

const TIMEOUT = { timeoutMs: 30_000 }

const SOURCE = 'hf.saga as saga left join hf.saga_control as control using (name)'
const IS_PAUSED = `(saga.expires_at is null and (saga.is_paused or coalesce(control.is_paused, false)))`
const IS_OVERDUE = `(wake_at < now() - interval '5 minutes' and updated_at < now() - interval '5 minutes'
  and not ${IS_PAUSED})`
const OVERDUE = `It has been due for over 5 minutes. No instance runs it, or it waits for an override or a concurrency limit.`

const ACTIVE_STEPS = '$.steps[*] ? (@.status == "running" || @.status == "compensating")'

const SUMMARY = `name, id, status, key, ${IS_PAUSED} as "isPaused",
  coalesce(stuck_reason, case when ${IS_OVERDUE} then '${OVERDUE}' end) as "stuckReason",
  jsonb_path_query_array(progress, '${ACTIVE_STEPS}') as "activeSteps",
  jsonb_array_length(signals) as "unconsumedEvents", dropped_signals::float8 as "droppedEvents",
  ${epochMs('started_at')} as "startedAtMs", ${epochMs('updated_at')} as "updatedAtMs",
  case when owner is null then ${epochMs('wake_at')} end as "wakeAtMs"`

const HAS_STATUS = `case $2::text when 'unfinished' then expires_at is null when 'paused' then ${IS_PAUSED}
  when 'unmatched' then expires_at is not null and signals <> '[]'
  when 'stuck' then stuck_reason is not null or ${IS_OVERDUE}
  else $2 is null or status = $2 end`

/** A row with the columns of `SUMMARY`. */
type RowOf<T> = Omit<T, 'steps' | 'failingSteps'> & { readonly activeSteps: readonly StepRecord[] }

function summarizeSteps<Row extends RowOf<SagaSummary>>({ activeSteps, ...row }: Row) {
  const steps = activeSteps.map(({ path }) => path)
  return { ...row, steps, failingSteps: findFailingSteps(activeSteps) }
}

/** Lists sagas. */
export async function listSagas(database: Database, filter: SagaFilter): Promise<SagaSummary[]> {
  const {
    name = null,
    status = null,
    key = null,
    tenant = null,
    error = null,
    after,
    limit,
  } = filter
  const { rows } = await database.query<RowOf<SagaSummary>>(
    `select ${SUMMARY} from ${SOURCE}
     where ($1::text is null or name = $1) and ($3::text is null or key = $3) and (name, id) > ($4, $5)
       and ${HAS_STATUS} and ${isOwnedSql()}
       and ($7::text is null or coalesce(context->'principal'->>'tenant', '') = $7)
       and ($8::text is null or strpos(stuck_reason, $8) > 0 or exists (
         select from jsonb_path_query(progress, '${ACTIVE_STEPS}') as step
         where strpos(coalesce(step->'delays', step->'failures')->>'error', $8) > 0))
     order by name, id limit $6`,
    [name, status, key, after?.name ?? '', after?.id ?? '', limit, tenant, error],
    TIMEOUT,
  )
  return rows.map(summarizeSteps)
}

/** Selects sagas that started before the last saga of the previous page. */
export interface RecentSagaFilter extends Pick<SagaFilter, 'name' | 'status' | 'limit'> {
  readonly id: string | undefined
  readonly before: Pick<SagaSummary, 'startedAtMs' | 'name' | 'id'>
}

/** Lists sagas, newest first. It scans the table, because an index would slow down every saga. */
export async function listRecentSagas(
  database: Database,
  { name, status, id, before, limit }: RecentSagaFilter,
): Promise<SagaSummary[]> {
  const { rows } = await database.query<RowOf<SagaSummary>>(
    `select ${SUMMARY} from ${SOURCE} where (name, id) in (
       select name, id from ${SOURCE}
       where ($1::text is null or name = $1) and ${HAS_STATUS} and ($3::text is null or id = $3) and ${isOwnedSql()}
         and (${epochMs('started_at')}, name, id) < ($4::float8, $5, $6)
       order by ${epochMs('started_at')} desc, name desc, id desc limit $7)
     order by "startedAtMs" desc, name desc, id desc`,
    [name ?? null, status ?? null, id ?? null, before.startedAtMs, before.name, before.id, limit],
  )
  return rows.map(summarizeSteps)
}

/** The operator's settings for all sagas with one name. */
export interface SagaControl {
  readonly name: string
  readonly isPaused: boolean
  readonly maxConcurrency: number | null
}

/** Returns the settings of every saga name that a release has declared. */
export async function listSagaControls(database: Database): Promise<SagaControl[]> {
  const { rows } = await database.query<SagaControl>(
    `select name, is_paused as "isPaused", max_concurrency as "maxConcurrency"
     from hf.saga_control order by name`,
  )
  return rows
}

/** Returns one saga. @throws HF_USAGE if it does not exist. */
export async function showSaga(database: Database, name: string, id: string): Promise<SagaDetails> {
  const { rows } = await database.query<RowOf<Omit<SagaDetails, 'audit'>>>(
    `select ${SUMMARY}, nullif(progress, '{}') as progress, signals, cancel_reason as "cancelReason"
     from ${SOURCE} where name = $1 and id = $2`,
    [name, id],
  )
  const [row] = rows
  if (row === undefined) throw notFound(name, id)
  const progress = row.progress && (await withArchived(database, row, row.progress))
  return { ...summarizeSteps(row), progress, audit: await readSagaAudit(database, { name, id }) }
}

/** Returns the latest 100 changes to a saga and to all sagas with its name, oldest first. */
async function readSagaAudit(database: Database, target: Target): Promise<SagaAuditEntry[]> {
  const { rows } = await database.query<SagaAuditEntry>(
    `select ${epochMs('at')} as "atMs", item as id, action, actor, reason as detail from hf.audit
     where kind = 'saga' and name = $1 and (item is null or item = $2) order by at desc limit 100`,
    [target.name, target.id ?? null],
  )
  return rows.toReversed()
}

/**
 * What an operator's cancellation does. `compensating` and `compensated` mean that it came after the
 * saga had decided to compensate. `blocked` means that it is recorded, but that no instance will act on
 * it as things are.
 */
export type OperatorCancelResult =
  | 'canceled'
  | 'pending'
  | 'blocked'
  | 'compensating'
  | 'compensated'

/** Cancels a saga, and resumes it if it was paused. @throws HF_USAGE if that is too late. */
export async function cancelSagaAsOperator(
  database: Database,
  target: { readonly name: string; readonly id: string },
  operator: Operator,
): Promise<OperatorCancelResult> {
  const { name, id } = target
  return database.transaction(TIMEOUT, async (tx) => {
    const reason = `Canceled by ${operator.actor}${operator.reason ? `: ${operator.reason}` : ''}`
    const { rows } = await tx.query<BeforeCancel>(LOCK_FOR_CANCEL, [name, id, CANNOT_CONTINUE])
    const [before] = rows
    const result = await cancelSaga(tx, target, reason)
    if (before === undefined || result === 'not-found') throw notFound(name, id)
    const { status, isCanceled, isBlocked } = before
    if (status === 'abandoned') throw refuse(name, id, 'was abandoned', 'Nothing was changed.')
    if (result === 'too-late')
      throw refuse(name, id, 'has passed its pivot or completed', 'It can only continue forward.')
    const { rowCount: resumed } = await tx.query(SET_PAUSED, [name, id, false])
    if ((status === 'running' && !isCanceled) || resumed > 0) audit(tx, target, 'cancel', operator)
    if (status === 'compensating' || status === 'compensated') return status
    return isBlocked ? 'blocked' : result
  })
}

interface BeforeCancel {
  readonly status: SagaSummary['status']
  readonly isCanceled: boolean
  readonly isBlocked: boolean
}

const LOCK_FOR_CANCEL = `
  select status, cancel_reason is not null as "isCanceled",
    (control.is_paused or starts_with(stuck_reason, $3) or crashes > ${CRASHES_PARKED}) is true as "isBlocked"
  from ${SOURCE} where name = $1 and id = $2 for no key update of saga`

/**
 * Ends a saga without running or compensating anything more. Returns the steps that may have had an
 * effect and were not undone.
 *
 * @throws HF_USAGE if the saga does not exist or has finished.
 */
export async function abandonSaga(
  database: Database,
  { name, id, retentionMs }: { name: string; id: string; retentionMs: number },
  operator: Operator,
): Promise<readonly string[]> {
  return database.transaction(TIMEOUT, async (tx) => {
    const { progress } = await lockUnfinished(tx, name, id)
    // The new token fences a worker that is running the saga.
    await tx.query(
      `update hf.saga set status = 'abandoned', token = token + 1, owner = null, stuck_reason = null,
         is_ready = false, wake_at = null, expires_at = ${inMs('$3')}, updated_at = clock_timestamp()
       where name = $1 and id = $2`,
      [name, id, retentionMs],
    )
    audit(tx, { name, id }, 'abandon', operator)
    const { steps } = await withArchived(tx, { name, id }, progress)
    return steps
      .filter((each) => (each.mayHaveEffect ?? each.isInFlight) && each.status !== 'compensated')
      .map(({ path }) => path)
  })
}

const SET_CONTROL = `
  insert into hf.saga_control as old values ($1, $2, $3) on conflict (name) do update
  set is_paused = excluded.is_paused, max_concurrency = excluded.max_concurrency
  where (old.is_paused, old.max_concurrency) is distinct from (excluded.is_paused, excluded.max_concurrency)`

const SET_PAUSED = `
  update hf.saga as saga set is_paused = $3, ${WAKE_SQL}
  where name = $1 and id = $2 and expires_at is null and is_paused <> $3`

/**
 * Pauses or resumes one saga, or all sagas with a name. A step in progress finishes first, and
 * timeouts keep running. When all are resumed, `maxConcurrency` limits how many execute at once.
 *
 * @throws HF_USAGE if the saga does not exist or has finished.
 */
export async function setSagaPaused(
  database: Database,
  target: Target,
  change: { readonly isPaused: boolean; readonly maxConcurrency?: number | undefined },
  operator: Operator,
): Promise<void> {
  const { name, id } = target
  const { isPaused, maxConcurrency } = change
  await database.transaction(TIMEOUT, async (tx) => {
    if (id !== undefined) await lockUnfinished(tx, name, id)
    const { rowCount } = await (id === undefined
      ? tx.query(SET_CONTROL, [name, isPaused, maxConcurrency ?? null])
      : tx.query(SET_PAUSED, [name, id, isPaused]))
    if (rowCount === 0) return
    const limit = maxConcurrency === undefined ? '' : ` with concurrency ${maxConcurrency}`
    audit(tx, target, isPaused ? 'pause' : `resume${limit}`, operator)
  })
}

/**
 * Retries the failing steps of a saga now, and returns them. With `assume`, the one failing step is
 * not repeated but recorded with that outcome. If the step is being compensated, the outcome is that
 * of its compensation.
 *
 * @throws HF_USAGE if the saga does not exist, has finished or has no failing step.
 */
export async function retrySaga(
  database: Database,
  { name, id, assume }: { name: string; id: string; assume?: AssumedOutcome | undefined },
  operator: Operator,
): Promise<readonly FailingStep[]> {
  return database.transaction(TIMEOUT, async (tx) => {
    const stored = await lockUnfinished(tx, name, id)
    const { progress, isStuck } = stored
    const failing = progress.steps.filter(isFailing)
    const [only] = failing
    const steps = findFailingSteps(failing)
    if (only === undefined && (!isStuck || assume !== undefined))
      throw refuse(
        name,
        id,
        'has no failing step',
        'Run `holdfast sagas show` to see what it waits for.',
      )
    if (assume === undefined || only === undefined) failing.forEach(resetFailures)
    else if (failing.length === 1) assumeOutcome(stored, only, assume)
    else throw refuse(name, id, 'has several failing steps', 'Retry it without `--assume`.')
    // The new token fences a worker that is running the saga on the old progress.
    await tx.query(
      `update hf.saga set progress = $3::jsonb, token = token + 1, owner = null, stuck_reason = null,
         is_ready = true, is_woken = true, wake_at = clock_timestamp(), updated_at = clock_timestamp(),
         crashes = least(crashes, ${CRASHES_PARKED - 1}), xid = pg_current_xact_id()
       where name = $1 and id = $2`,
      [name, id, JSON.stringify(progress)],
    )
    const subject = `${steps[0]?.isCompensation ? 'the compensation of ' : ''}'${only?.path}'`
    const action = assume === undefined ? 'retry' : `assume that ${subject} ${assume}`
    audit(tx, { name, id }, action, operator)
    return steps
  })
}

function resetFailures(record: StepRecord): void {
  // The old key would only replay the stored business error.
  if (record.failures?.isRefused === true) {
    record.generation = (record.generation ?? 0) + 1
    delete record.wasRefused
  }
  delete record.failures
  delete record.delays
}

function assumeOutcome(
  { name, id, progress, signatures, nowMs }: UnfinishedSaga,
  record: StepRecord,
  outcome: AssumedOutcome,
): void {
  if (record.isInFlight === true)
    throw refuse(
      name,
      id,
      'has an attempt in flight',
      'Pause it, wait for the attempt, and try again.',
    )
  if (isCompensating(record)) {
    if (outcome === 'failed') {
      const problem = `is compensating step '${record.path}', and a compensation cannot be recorded as failed`
      const fix = 'Fix the cause and retry, or undo the step by hand and use `--assume succeeded`.'
      throw refuse(name, id, problem, fix)
    }
    record.status = 'compensated'
    record.compensatedAtMs = nowMs
    record.isCompensationAssumed = true
    return
  }
  record.assumedOutcome = outcome
  record.note = `An operator recorded that it ${outcome}`
  if (outcome === 'succeeded') {
    record.mayHaveEffect = true
    if (isPivotSignature(signatures?.[record.name])) progress.pivot = 'passed'
    record.status = 'done'
    return
  }
  if (progress.pivot === 'passed' || progress.failure !== undefined) {
    const problem =
      progress.pivot === 'passed' ? 'has passed its pivot' : 'is already being compensated'
    throw refuse(name, id, problem, 'Do the work by hand, and use `--assume succeeded`.')
  }
  record.status = 'failed'
  delete progress.pivot
  progress.failure = { reason: 'failed', step: record.name, message: record.note }
}

interface UnfinishedSaga {
  readonly name: string
  readonly id: string
  readonly progress: Progress
  readonly isStuck: boolean
  readonly nowMs: number
  /** The steps of the release that last ran the saga. The operator's copy of the code can differ. */
  readonly signatures: Readonly<Record<string, string>> | null
}

async function lockUnfinished(tx: Executor, name: string, id: string): Promise<UnfinishedSaga> {
  const { rows } = await tx.query<UnfinishedSaga & { status: string }>(
    `select name, id, status, progress, stuck_reason is not null as "isStuck",
       ${epochMs('clock_timestamp()')} as "nowMs",
       (select outline->'steps' from hf.saga_definition
        where name = $1 and hash = saga.definition) as signatures
     from hf.saga
     where name = $1 and id = $2 and status <> 'unmatched' for no key update`,
    [name, id],
  )
  const [row] = rows
  if (row === undefined) throw notFound(name, id)
  if (row.status === 'running' || row.status === 'compensating') return row
  throw refuse(name, id, `has already finished as ${row.status}`, 'Nothing was changed.')
}

/** `retention.ts` deletes these entries. */
function audit(tx: Transaction, { name, id }: Target, action: string, operator: Operator): void {
  tx.beforeCommit(auditStatement(operator, { kind: 'saga', name, item: id, action, isKept: true }))
}

function notFound(name: string, id: string): HoldfastError {
  return refuse(name, id, 'was not found', 'Run `holdfast sagas list` to see the stored sagas.')
}

function refuse(name: string, id: string, problem: string, fix: string): HoldfastError {
  return new HoldfastError('HF_USAGE', {
    detail: `saga '${name}' with the ID '${toStoredText(id)}' ${problem}`,
    fix,
  })
}
