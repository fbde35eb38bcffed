/**
 * Lets operators inspect, retry and cancel the jobs of all tenants in one database.
 *
 * Invariants:
 *   A1. A change walks the primary key once, and leaves out jobs that were enqueued after it began.
 *       It therefore ends, even if the jobs that it retries fail again at once.
 *   A2. Each batch commits with its count in the audit entry, and holds the buckets of its rows.
 *   A3. Only its parent run retries a failed child, because that run may have been compensated since.
 *   A4. A retry ends the cooldown of its jobs' circuit breakers. Only a successful attempt closes them.
 */
import { assert } from '../../base/errors/index.ts'
import {
  auditStatement,
  type Database,
  epochMs,
  isHeldSql,
  isOwnedSql,
  type Operator,
  OPTIMIZATION_FENCE,
} from '../../db/index.ts'
import type { JobProgress, JobStatus } from '../../model/index.ts'
import type { JobParent } from './enqueue.ts'
import {
  type AttemptRecord,
  BATCH_ROWS,
  CANCEL_SQL,
  cooldownEndSql,
  IS_OUTCOME_UNKNOWN_SQL,
  isStuckSql,
  lockStatement,
  RETRY_SQL,
  SCOPE_SQL,
} from '../../execution/work/index.ts'

/** Selects the jobs that match every field that is set. */
export interface JobFilter {
  readonly name: string | undefined
  readonly id: string | undefined
  readonly status: JobStatus | 'stuck' | undefined
  /** The account, as in an override. */
  readonly tenant: string | undefined
  /** A part of the last error. */
  readonly error: string | undefined
  /** The result of `breakerThresholds`. */
  readonly thresholds: string
}

/** One line of a list of jobs. Times are milliseconds since the Unix epoch. */
export interface JobSummary {
  readonly name: string
  readonly id: string
  readonly tenant: string
  readonly account: string
  readonly key: string
  readonly status: JobStatus
  /** The version of its input. */
  readonly version: number
  /** A canceled job stays `running` until its attempt has stopped. */
  readonly isCanceled: boolean
  readonly isBreakerOpen: boolean
  /** When the retries began, if the job keeps failing or postponing itself. */
  readonly stuckSinceMs: number | null
  readonly failures: number
  readonly progress: JobProgress | null
  readonly error: string | null
  readonly parent: JobParent | null
  /** The trace that enqueued the job. */
  readonly traceId: string | null
  readonly enqueuedAtMs: number
  readonly startedAtMs: number | null
  /** Null unless the job is waiting to run. */
  readonly dueAtMs: number | null
  readonly canRetry: boolean
  readonly canCancel: boolean
}

/** The stored values of a job. */
export interface JobPayloads {
  readonly input: unknown
  readonly checkpoint: unknown
  readonly result: unknown
}

/** What an operator can do to a job. */
export type JobAction = 'retry' | 'cancel'

const TIMEOUT = { timeoutMs: 30_000 }

const IS_STUCK = isStuckSql('job', '$6')
const COOLDOWN_END = cooldownEndSql('job', '$6')
const IS_BREAKER_OPEN = `(status in ('scheduled', 'ready') and ${COOLDOWN_END} is not null)`

/**
 * Matches the jobs of a `JobFilter`. It leaves out the runs of workflows, and jobs whose retention has ended.
 *
 * - $1 to $5: the name, the ID, the status, the account and a part of the error. Null matches every job.
 * - $6: the thresholds of the circuit breakers.
 */
const MATCHES = `run_id is null
  and ($1::text is null or name = $1)
  and ($2::uuid is null or id = $2)
  and ($3::text is null or status = $3 or $3 = 'stuck' and ${IS_STUCK})
  and ($4::text is null or account = $4)
  and ($5::text is null or strpos(error, $5) > 0)
  and (expires_at <= now()) is not true
  and ${isOwnedSql()}`

function paramsOf({ name, id, status, tenant, error, thresholds }: JobFilter): readonly unknown[] {
  return [name, id, status, tenant, error, thresholds].map((each) => each ?? null)
}

/** True if a later job has the same unique key. A retry could overlap that job, or undo its work. */
const IS_SUPERSEDED = `exists (
  select
  from hf.job as later
  where unique_key = job.unique_key
    and enqueued_at > job.enqueued_at
    and status <> 'canceled'
  ${OPTIMIZATION_FENCE}
)`

const CAN_RETRY = `(status in ('scheduled', 'parked')
  or status = 'failed' and parent is null and not ${IS_SUPERSEDED}
  or ${IS_BREAKER_OPEN})`
const CAN_CANCEL = '(expires_at is null and not is_canceled)'

/**
 * The jobs that each action changes. A job that still waits for its first attempt is retried only if the
 * filter has its ID. Otherwise a retry of all jobs after an outage would also send next month's reminders.
 */
const IS_SELECTED = {
  retry: `${MATCHES}
    and ${CAN_RETRY}
    and (status in ('parked', 'failed') or started_at is not null or $2 is not null)
    -- A job that may have taken effect is repeated only if the operator names the job or that error.
    and (not ${IS_OUTCOME_UNKNOWN_SQL} or $2 is not null or $5 = 'HF_OUTCOME_UNKNOWN')`,
  cancel: `${MATCHES} and ${CAN_CANCEL}`,
}

/**
 * Selects a page of `JobSummary`.
 *
 * - $1 to $6: see `MATCHES`.
 * - $7: the last ID of the previous page, or null.
 * - $8: the size of the page.
 */
const LIST_SQL = `
  select name, id::text, tenant, account, key, status, is_canceled as "isCanceled", failures, progress, error, parent,
    version,
    split_part(context->>'traceparent', '-', 2) as "traceId",
    ${epochMs('enqueued_at')} as "enqueuedAtMs",
    -- A job that is only sealed has not started (E6 in enqueue.ts).
    ${epochMs('case when started_at >= enqueued_at then started_at end')} as "startedAtMs",
    case when status in ('scheduled', 'ready', 'parked')
      then ${epochMs(`greatest(wake_at, case when ${IS_BREAKER_OPEN} then ${COOLDOWN_END} end)`)}
    end as "dueAtMs",
    case when ${IS_STUCK} then ${epochMs('retrying_since')} end as "stuckSinceMs",
    ${IS_BREAKER_OPEN} as "isBreakerOpen",
    ${CAN_RETRY} as "canRetry",
    ${CAN_CANCEL} as "canCancel"
  from (
    select *
    from hf.job
    where ${MATCHES}
      and ($7::uuid is null or id < $7)
    order by id desc
    limit $8
  ) as job`

/**
 * Returns the newest jobs that match. The query reads and sorts all matching jobs, because an index for this
 * order would slow down the writes of every job.
 */
export async function findJobs(
  database: Database,
  filter: JobFilter,
  limit: number,
  afterId?: string,
): Promise<JobSummary[]> {
  const params = [...paramsOf(filter), afterId ?? null, limit]
  return (await database.query<JobSummary>(LIST_SQL, params, TIMEOUT)).rows
}

/** Returns the stored values of a job, or null if the job has been deleted. */
export async function readPayloads(
  database: Database,
  { name, tenant, id }: JobSummary,
): Promise<JobPayloads | null> {
  const { rows } = await database.query<JobPayloads>(
    'select input, checkpoint, result from hf.job where name = $1 and tenant = $2 and id = $3',
    [name, tenant, id],
  )
  return rows[0] ?? null
}

/** Returns the first and the latest unsuccessful attempts of a job. */
export async function readHistory(
  database: Database,
  { name, tenant, id }: JobSummary,
): Promise<readonly AttemptRecord[]> {
  const { rows } = await database.query<{ history: AttemptRecord[] | null }>(
    'select attempt_history as history from hf.job where name = $1 and tenant = $2 and id = $3',
    [name, tenant, id],
  )
  return rows[0]?.history ?? []
}

/** Counts the jobs that `changeJobs` would change. */
export async function countJobs(
  database: Database,
  action: JobAction,
  filter: JobFilter,
): Promise<number> {
  const text = `select count(*)::int from hf.job where ${IS_SELECTED[action]}`
  const { rows } = await database.query<{ count: number }>(text, paramsOf(filter), TIMEOUT)
  return rows[0]?.count ?? 0
}

/** The result of a batch, and the position of its last job. */
interface Batch {
  readonly count: number
  readonly isFull: boolean
  readonly tenant: string
  readonly id: string
  readonly until: string
}

const UNTIL = 'coalesce($9::text::timestamptz, clock_timestamp())'

/**
 * Returns the statement that changes the next batch of jobs. It selects one `Batch`, or no row if no job is
 * left.
 *
 * - $1 to $6: see `MATCHES`.
 * - $7, $8: the tenant and the ID of the last job of the previous batch.
 * - $9: when the first batch ran (A1). Like $7 and $8, it is null in the first batch.
 */
const changeSql = (action: JobAction): string => `
  with batch as materialized (
    -- Lock the next jobs in the order of the primary key (A1).
    select tenant, id, bucket, ${SCOPE_SQL} as scope
    from hf.job
    where ${IS_SELECTED[action]}
      and ($7::text is null or (tenant, id) > ($7, $8::uuid))
      and enqueued_at <= ${UNTIL}
    order by tenant, id
    limit ${BATCH_ROWS}
    for no key update
  ),
  changed as (
    -- Retry or cancel those whose buckets this transaction can hold (A2).
    update hf.job
    set ${action === 'retry' ? RETRY_SQL : CANCEL_SQL}
    from batch
    where (job.name, job.tenant, job.id) = ($1, batch.tenant, batch.id)
      and ${isHeldSql('batch.bucket')}
    returning scope
  ),
  cooled as (
    -- End the cooldown of the circuit breakers of the retried jobs (A4).
    update hf.job_breaker
    set retry_at = now()
    where ${action === 'retry'}
      and scope in (
        select scope
        from hf.job_breaker
        where scope in (select scope from changed)
        for update skip locked
      )
  )
  select (select count(*)::int from changed),
    count(*) over () = ${BATCH_ROWS} as "isFull",
    tenant, id, ${UNTIL}::text as until
  from batch
  order by tenant desc, id desc
  limit 1`

/** Retries or cancels jobs, and returns their number. If it throws, earlier batches stay committed. */
export async function changeJobs(
  database: Database,
  action: JobAction,
  filter: JobFilter,
  operator: Operator,
): Promise<number> {
  const { name, id: item, thresholds, ...conditions } = filter
  assert(name !== undefined, 'a change has the name of a job')
  const scope = Object.entries(conditions).flatMap(([field, value]) =>
    value === undefined ? [] : `${field}=${JSON.stringify(value)}`,
  )
  const entry = { kind: 'job', name, item, action: [action, ...scope].join(' ') }
  const endsCooldowns = action === 'retry' && Object.hasOwn(JSON.parse(thresholds), name)
  let total = 0
  let last: Batch | undefined
  do {
    const params = [
      ...paramsOf(filter),
      last?.tenant ?? null,
      last?.id ?? null,
      last?.until ?? null,
    ]
    last = await database.transaction(TIMEOUT, async (tx): Promise<Batch | undefined> => {
      // Take the queue's lock to wait for a claim in progress. If that claim has already read the old
      // cooldown, it would otherwise postpone the key again after this retry.
      if (endsCooldowns) await tx.queryAll([lockStatement('job', name)])
      const [batch] = (await tx.query<Batch>(changeSql(action), params)).rows
      const count = batch?.count ?? 0
      if (count > 0) tx.beforeCommit(auditStatement(operator, { ...entry, count }))
      return batch
    })
    total += last?.count ?? 0
  } while (last?.isFull === true)
  return total
}
