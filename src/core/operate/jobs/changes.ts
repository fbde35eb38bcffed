/**
 * Cancels, retries, advances, dismisses, erases and deletes the jobs of a `Selection`, for code and for operators.
 *
 * Invariants:
 *   change-visits-each-job-once: A change visits each job once, and leaves out jobs that were enqueued after it began.
 *     It therefore ends, even if the jobs that it retries fail again at once.
 *   batches-recheck-the-selection: Each batch checks the selection again under the locks of its rows, and holds their
 *     buckets.
 *   only-parents-retry-children: Only its parent run retries a failed child, because that run may have been compensated
 *     since.
 *   retry-ends-breaker-cooldown: A retry ends the cooldown of its jobs' circuit breakers. Only a successful attempt
 *     closes them.
 *   erased-jobs-never-run: A job that was erased never runs again, and no parent finds it.
 *   ids-accept-no-risk: An ID accepts no risk (`risks.ts`). Only `allow` does.
 */
import { INPUT_VERSION_SQL } from '../../db/tables/copies.ts'
import type { Executor } from '../../db/connection.ts'
import { inMs } from '../../db/sql-times.ts'
import { isHeldSql } from '../../db/bucket-fence.ts'
import {
  IS_OUTCOME_UNKNOWN_SQL,
  IS_STILL_RUNNING_SQL,
  RETRY_SQL,
  setStatusSql,
} from '../../queue/transitions.ts'
import { cooldownEndSql, SCOPE_SQL } from '../../queue/limits.ts'
import type { ChangeReport, RepairOptions } from '../../model/jobs/work-filter.ts'
import { eraseKeysSql } from '../erasure/erase-keys.ts'
import {
  BEGIN_RETENTION_SQL,
  DISMISS_SQL,
  RESTORE_RETENTION_SQL,
  RETAIN_CANCELED_SQL,
} from '../../jobs/expiry.ts'
import { CAN_DISMISS_SQL, IS_DISMISSED_SQL } from '../../jobs/failures.ts'
import { HAS_MISSED_SLOTS_SQL } from '../../jobs/missed-slots.ts'
import { HAS_PROPOSAL_SQL, type Proposal, proposeSql } from '../../jobs/proposals.ts'
import {
  describeRisks,
  findUnnamed,
  type FoundRisk,
  hasUnnamedRiskSql,
  JOB_RISKS_SQL,
} from './risks.ts'
import { findAll } from '../search/search.ts'
import {
  type Bind,
  buildStatement,
  listSql,
  matchesSql,
  type Selection,
} from '../search/selection.ts'
import { IS_ERASED_SQL, RETRIED_CONTEXT_SQL } from '../../jobs/columns.ts'
import { ChangeTally, type Store, type StoreTransaction } from '../../jobs/store.ts'
import { IS_SUPERSEDED_SQL } from '../../jobs/superseded.ts'
import { RELEASE_KEY_SQL, UNIQUE_KEY_SQL } from '../../jobs/unique-keys.ts'
import {
  AWAITS_REPETITION_SQL,
  HAS_UNKNOWN_OUTCOME_SQL,
  mayTakeEffectSql,
  PARK_UNWANTED_SQL,
  restartRetentionSql,
  SETTLE_SQL,
} from '../../jobs/unknown-outcome.ts'

/** Why a job is left as it is. */
export const REFUSALS = {
  changed: 'It has stopped matching the filter.',
  moving: 'Its bucket is changing shards. Repeat this after the move.',
  canceled: 'It was canceled.',
  ended: 'It has completed or failed.',
  unfinished: 'It has not finished. Cancel it, or wait for it.',
  active: 'It is running, or already waits for its turn.',
  parked: 'It is parked. Use `retry`.',
  erased: 'Its payloads were erased.',
  child: 'Its run may have acted on the failure. Retry that run, which also runs its failed jobs.',
  needed: 'The run that has started it still needs it. Erase that run when it has ended.',
  dismissed: 'Its failure was dismissed. To run it anyway, retry it by its ID.',
  superseded: 'A later job has its unique key. Retry that job, or enqueue a new one.',
  unstarted: 'It has never started. Name it by its ID, or use `runNow`.',
  unknown:
    'It may have taken effect, so it gets no further attempt, but is not canceled without `force`.',
  known: 'It is not parked with an unknown outcome.',
  failed: 'It has already failed. Dismiss it, or run it again with `--allow duplicate`.',
  resolved: 'It has not failed, or was already dismissed, canceled or erased.',
} as const

type Refusal = keyof typeof REFUSALS | 'risk'

/** Returns the condition for a job that an open circuit breaker holds back. */
export const isBreakerOpenSql = (thresholds: string): string =>
  `(status in ('scheduled', 'ready') and ${cooldownEndSql('job', thresholds)} is not null)`

/**
 * The assignments that erase a finished job or run, except for its context. The key is derived from the input, and the
 * hash of a unique key would confirm a guess. A run keeps the part of its journal on which its status and its count of
 * failures depend. Without `parent`, the row looks to a parent as if it had expired (erased-jobs-never-run).
 */
export const ERASE_PAYLOADS_SQL: string = `${BEGIN_RETENTION_SQL},
  (input, result, progress, parent, key, unique_key) = (null, null, null, null, '', null),
  (attempt_history, final_error, error_pattern) = (null, null, null),
  error = case when error is not null then 'erased' end,
  cancel_reason = case when cancel_reason is not null then 'erased' end,
  checkpoint = case when run_id is not null then json_strip_nulls(json_build_object(
    'cycle', checkpoint->'cycle',
    'failures', checkpoint->'failures',
    'lastFailedAtMs', checkpoint->'lastFailedAtMs',
    'hasUndone', checkpoint->'hasUndone',
    'failure', case when checkpoint->'failure' is not null
      then json_build_object('reason', checkpoint->'failure'->'reason', 'message', 'erased')
    end
  )) end`

/** The assignments that erase a finished job or run. */
export const ERASE_SQL: string = `${ERASE_PAYLOADS_SQL},
  context = jsonb_strip_nulls(jsonb_build_object(
    'isErased', true,
    'origins', context->'origins',
    'principal', case when context->'principal' is not null
      then jsonb_build_object('id', context->'principal'->'id', 'tenant', context->'principal'->'tenant')
    end
  ))`

/** The options of a change. */
export interface ChangeOptions extends RepairOptions {
  /** For `withdraw`, the names that are declared with `maxAttempts: 1`. */
  readonly singleAttempts?: readonly string[]
  /** For `withdraw`, true to cancel a job even if it may have taken effect. */
  readonly isForced?: boolean
  /** For `assumeSucceeded`. */
  readonly proposal?: Proposal
  /** True to report what would change. */
  readonly isDryRun?: boolean | undefined
  /** Runs in the transaction of each batch that has changed a job. */
  readonly onBatch?: (executor: Executor, count: number) => Promise<unknown>
  /** Receives every job that is skipped, whereas the report has only the first ones. */
  readonly onSkip?: (job: Candidate) => void
}

interface Action {
  /** The statuses of a selection that names neither a status nor an ID. @defaultValue all */
  readonly statuses?: readonly string[]
  /** Returns the SQL for the `Refusal` of the row `job`, which is null if the job can be changed. */
  refusalSql(bind: Bind, selection: Selection, options: ChangeOptions): string
  /** Without assignments, the job is deleted. */
  readonly assignmentsSql?: (bind: Bind, options: ChangeOptions) => string
  readonly tells?: 'enqueued' | 'canceled'
}

const HAS_ENDED = `when is_canceled then 'canceled' when expires_at is not null then 'ended'`

const removalRefusalSql = (): string => `case
  when expires_at is null then 'unfinished'
  when hf.is_job_needed(parent) then 'needed'
end`

const HAS_FAILED_IN_DOUBT_SQL = `(status = 'failed' and ${HAS_UNKNOWN_OUTCOME_SQL})`

const assumptionRefusalSql = (): string =>
  `case
  when not (${IS_OUTCOME_UNKNOWN_SQL} or ${HAS_PROPOSAL_SQL} and status in ('ready', 'parked')) then 'known'
end`

/**
 * A job that still waits for its first attempt is retried only by its ID. Otherwise a retry of all jobs after an outage
 * would also send next month's reminders. The same goes for a failure that was dismissed.
 */
function retryRefusalSql(bind: Bind, selection: Selection, { allow }: ChangeOptions): string {
  const { ids, thresholds = '{}' } = selection
  return `case
    when status = 'failed' or ${IS_OUTCOME_UNKNOWN_SQL} or ${IS_STILL_RUNNING_SQL} and not is_canceled then case
      when ${IS_ERASED_SQL} then 'erased'
      when status = 'failed' and parent is not null then 'child'
      when ${ids === undefined} and ${IS_DISMISSED_SQL} then 'dismissed'
      when ${IS_SUPERSEDED_SQL} then 'superseded'
      when ${hasUnnamedRiskSql(allow)} then 'risk'
    end
    ${HAS_ENDED}
    when status = 'parked' then null
    when status <> 'scheduled' and not ${isBreakerOpenSql(bind(thresholds))} then 'active'
    when ${ids === undefined} and started_at is null then 'unstarted'
  end`
}

/** Notes that a job is no longer wanted, without ending it. `repaired-children.ts` of workflows reads `wakes`. */
const NOTE_CANCELLATION_SQL = `cancel_reason = 'Canceled', wakes = wakes + 1`

/** True for a canceled job whose function has not stopped. */
const IS_CANCELED_IN_VAIN = `(is_canceled and ${IS_STILL_RUNNING_SQL})`

/**
 * Returns the assignments that cancel a job, like `CANCEL_SQL`. If `isForced` holds, the job ends without its function.
 * A job with missed slots is left to a worker (cancellation-ends-one-slot in `catch-up.ts`).
 */
function cancelSql(isForced: string): string {
  const endsNow = `(status <> 'running' and not ${HAS_MISSED_SLOTS_SQL} or ${isForced})`
  return `is_canceled = is_canceled or not ${HAS_MISSED_SLOTS_SQL},
    status = case when ${endsNow} then 'canceled' when status = 'running' then 'running' else 'ready' end,
    owner = case when not ${isForced} then owner end,
    wake_at = case when ${endsNow} or status in ('ready', 'running') then wake_at else clock_timestamp() end,
    expires_at = case when ${endsNow} then ${inMs('retention_ms')} end,
    ${NOTE_CANCELLATION_SQL}`
}

/** What can be done to a job. */
export type JobAction =
  | 'cancel'
  | 'withdraw'
  | 'retry'
  | 'assumeSucceeded'
  | 'assumeFailed'
  | 'runNow'
  | 'dismiss'
  | 'erase'
  | 'delete'

/** The rules of each action. */
export const ACTIONS: Readonly<Record<JobAction, Action>> = {
  cancel: {
    statuses: ['unfinished'],
    refusalSql: () => `case when ${IS_CANCELED_IN_VAIN} then null ${HAS_ENDED} end`,
    // An operator who repeats a cancellation in vain ends the job.
    assignmentsSql: () => cancelSql(IS_CANCELED_IN_VAIN),
    tells: 'canceled',
  },
  // The application's `cancel`. Where that comes too late, `changeSql` still notes it.
  withdraw: {
    statuses: ['unfinished', 'failed'],
    refusalSql: (bind, _, { singleAttempts = [], isForced = false }) => `case ${HAS_ENDED}
      when ${isForced} then null
      when ${mayTakeEffectSql(`job.name = any(${listSql(bind, singleAttempts)})`)} then 'unknown'
      when ${HAS_UNKNOWN_OUTCOME_SQL} then 'unknown'
    end`,
    assignmentsSql: () => cancelSql('false'),
    tells: 'canceled',
  },
  retry: {
    statuses: ['scheduled', 'ready', 'retrying', 'parked', 'failed'],
    refusalSql: retryRefusalSql,
    // A job that has only its `onFailed` left does not need its key.
    assignmentsSql: (_, { allow }) => `${RETRY_SQL}, context = ${RETRIED_CONTEXT_SQL},
      cancel_reason = null,
      ${restartRetentionSql(allow?.includes('duplicate') === true)},
      ${RESTORE_RETENTION_SQL},
      unique_key = case when final_error is null then ${UNIQUE_KEY_SQL} else unique_key end`,
    tells: 'enqueued',
  },
  // A worker then checks the result, and completes the job.
  assumeSucceeded: {
    statuses: ['parked'],
    refusalSql: () => `case when not ${HAS_FAILED_IN_DOUBT_SQL} then ${assumptionRefusalSql()} end`,
    // A later job can have the unique key of a failed one.
    assignmentsSql: (bind, { proposal }) =>
      `${proposeSql(bind(JSON.stringify(proposal)))}, ${RESTORE_RETENTION_SQL}, ${RELEASE_KEY_SQL}`,
    tells: 'enqueued',
  },
  // A worker then runs only `onFailed`.
  assumeFailed: {
    statuses: ['parked'],
    refusalSql: () =>
      `case when ${HAS_FAILED_IN_DOUBT_SQL} then 'failed' else ${assumptionRefusalSql()} end`,
    assignmentsSql: () => `${setStatusSql(`'ready'`)}, context = ${RETRIED_CONTEXT_SQL},
      ${SETTLE_SQL}, version = ${INPUT_VERSION_SQL},
      final_error = 'An operator recorded that it failed', error_code = 'HF_FAIL_REQUESTED'`,
    tells: 'enqueued',
  },
  runNow: {
    statuses: ['scheduled', 'retrying'],
    refusalSql: () => `case ${HAS_ENDED}
      when status = 'parked' then 'parked'
      when status <> 'scheduled' then 'active'
    end`,
    assignmentsSql: () => `status = 'ready', wake_at = clock_timestamp()`,
    tells: 'enqueued',
  },
  dismiss: {
    statuses: ['failed'],
    refusalSql: () => `case
      when expires_at is null then 'unfinished'
      when ${CAN_DISMISS_SQL} is not true then 'resolved'
    end`,
    assignmentsSql: () => DISMISS_SQL,
  },
  erase: { refusalSql: removalRefusalSql, assignmentsSql: () => ERASE_SQL },
  delete: { refusalSql: removalRefusalSql },
}

/** A job that a change has found. */
export interface Candidate extends Readonly<Record<'name' | 'tenant' | 'id', string>> {
  readonly refusal: Refusal | null
  readonly risks: readonly FoundRisk[]
  /** The status after the change. */
  readonly status?: string
  /** The account and the key before the change. */
  readonly account?: string
  readonly key?: string
}

/** Returns the columns that say whether the row `job` can be changed. */
export function decisionSql(
  bind: Bind,
  action: JobAction,
  selection: Selection,
  options: ChangeOptions,
): string {
  const risks = action === 'retry' ? JOB_RISKS_SQL : `'[]'::json`
  return `${ACTIONS[action].refusalSql(bind, selection, options)} as refusal, ${risks} as risks`
}

/** Returns the sentences that say why a job is skipped. */
export function explainSkip({ refusal, risks }: Candidate, { allow }: RepairOptions): string {
  if (refusal !== 'risk') return REFUSALS[refusal ?? 'changed']
  const { problem, fix } = describeRisks(findUnnamed(risks, allow))
  return `It ${problem}. ${fix}`
}

/** $1 is a JSON array of `Candidate`. */
const ERASE_KEYS = eraseKeysSql(
  'json_to_recordset($1::text::json) as given(name text, account text, tenant text, key text)',
)

const IS_REFUSED = `(name, tenant, id) = (job_name, job_tenant, job_id)
  and is_match
  and refusal is not null
  and ${isHeldSql('job_bucket')}`

/** The parts of `changeSql` for the jobs that the application could not cancel. */
const NOTE_REFUSED_SQL = `
  noted as (
    -- A cancellation that comes too late keeps later retries away.
    update hf.job
    set ${NOTE_CANCELLATION_SQL}, ${RETAIN_CANCELED_SQL}
    from batch
    where ${IS_REFUSED}
      and status <> 'completed'
      and not ${AWAITS_REPETITION_SQL}
  ),
  parked as (
    -- See unknown-jobs-are-parked-not-canceled in unknown-outcome.ts.
    update hf.job
    set ${NOTE_CANCELLATION_SQL}, ${PARK_UNWANTED_SQL}
    from batch
    where ${IS_REFUSED}
      and ${AWAITS_REPETITION_SQL}
  ),`

/** Returns the statement that changes a batch. It selects its jobs as a JSON array of `Candidate`. */
function changeSql(
  bind: Bind,
  action: JobAction,
  selection: Selection,
  batch: readonly Candidate[],
  options: ChangeOptions,
): string {
  const assignments = ACTIONS[action].assignmentsSql?.(bind, options)
  const keys = batch.map(({ name, tenant, id }) => [name, tenant, id])
  return `
    with batch as materialized (
      -- Lock the jobs in the order of the primary key, and decide again (batches-recheck-the-selection).
      select job.name as job_name, job.tenant as job_tenant, job.id as job_id, bucket as job_bucket,
        ${SCOPE_SQL} as job_scope, account as job_account, key as job_key,
        ${matchesSql(bind, selection)} as is_match, ${decisionSql(bind, action, selection, options)}
      from json_array_elements(${bind(JSON.stringify(keys))}::json) as given(path)
        join hf.job as job on (job.name, job.tenant, job.id) = (path->>0, path->>1, (path->>2)::uuid)
      order by 1, 2, 3
      for ${assignments === undefined ? 'update' : 'no key update'} of job
    ),
    changed as (
      -- Change those whose buckets this transaction can hold.
      ${assignments === undefined ? 'delete from hf.job using' : `update hf.job set ${assignments} from`} batch
      where (name, tenant, id) = (job_name, job_tenant, job_id)
        and is_match
        and refusal is null
        and ${isHeldSql('job_bucket')}
      returning job_name, job_tenant, job_id, job_scope, status
    ),
    ${action === 'withdraw' ? NOTE_REFUSED_SQL : ''}
    cooled as (
      -- End the cooldown of the circuit breakers of the retried jobs (retry-ends-breaker-cooldown).
      update hf.job_breaker
      set retry_at = now()
      where ${action === 'retry'}
        and scope in (
          select scope
          from hf.job_breaker
          where scope in (select job_scope from changed)
            and retry_at > now()
          for update skip locked
        )
    )
    select coalesce(json_agg(json_build_object(
      'name', job_name, 'tenant', job_tenant, 'id', job_id, 'status', status, 'account', job_account, 'key', job_key,
      'risks', risks,
      'refusal', case when not is_match then 'changed' when status is null then coalesce(refusal, 'moving') end
    )), '[]')::text as jobs
    from batch left join changed using (job_name, job_tenant, job_id)`
}

/**
 * Changes those jobs of a batch that still match the selection (batches-recheck-the-selection), and returns what has
 * become of each.
 */
export async function changeBatch(
  tx: StoreTransaction,
  action: JobAction,
  selection: Selection,
  batch: readonly Candidate[],
  options: ChangeOptions,
): Promise<readonly Candidate[]> {
  const { executor } = tx
  const { text, params } = buildStatement((bind) =>
    changeSql(bind, action, selection, batch, options),
  )
  const { rows } = await executor.query<{ jobs: string }>(text, params)
  const jobs: readonly Candidate[] = JSON.parse(rows[0]?.jobs ?? '[]')
  const { tells } = ACTIONS[action]
  const changed = jobs.filter(({ refusal }) => refusal === null)
  if (action === 'erase') await executor.query(ERASE_KEYS, [JSON.stringify(changed)])
  if (tells !== undefined)
    for (const [name, group] of Map.groupBy(changed, (each) => each.name)) {
      const ended = group.flatMap(({ id, status }) => (status === 'canceled' ? id : []))
      await tx.onChange(name, tells, ended)
      if (tells === 'canceled' && group.some(({ status }) => status === 'ready'))
        await tx.onChange(name, 'enqueued', [])
    }
  return jobs
}

/** Changes the selected jobs. If it throws, earlier batches stay committed. */
export async function changeJobs(
  store: Store,
  action: JobAction,
  given: Selection,
  options: ChangeOptions = {},
): Promise<ChangeReport> {
  const { isDryRun = false, onBatch, onSkip } = options
  const statuses =
    given.statuses ?? (given.ids === undefined ? ACTIONS[action].statuses : undefined)
  const columns = (bind: Bind): string =>
    `name, tenant, id, ${decisionSql(bind, action, given, options)}`
  const isInBatch = ({ refusal }: Candidate): boolean => refusal === null || action === 'withdraw'
  const tally = new ChangeTally()
  for await (const found of findAll<Candidate>(store.executor, { ...given, statuses }, columns)) {
    const batch = found.filter(isInBatch)
    const done =
      isDryRun || batch.length === 0
        ? batch
        : await store.transact(async (tx) => {
            const jobs = await changeBatch(tx, action, given, batch, options)
            const count = jobs.filter(({ refusal }) => refusal === null).length
            if (count > 0) await onBatch?.(tx.executor, count)
            return jobs
          })
    for (const job of [...found.filter((each) => !isInBatch(each)), ...done]) {
      if (job.refusal === null) {
        tally.changed += 1
        continue
      }
      tally.skip(job, explainSkip(job, options))
      onSkip?.(job)
    }
  }
  return tally.report()
}
