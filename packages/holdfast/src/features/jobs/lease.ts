/**
 * The statements of an attempt that holds the lease of a job.
 *
 * Invariants:
 *   F1. Each transaction of an attempt updates the job's row, and aborts unless the attempt still owns it
 *       and the job is not canceled. A takeover or a cancellation updates the same row, so the
 *       transaction commits before it or not at all.
 *   F2. It also aborts if a failover has lost an earlier transaction of the attempt.
 *   F3. A renewal waits for no lock, so one job cannot cost the others their leases.
 */
import {
  atMs,
  type Database,
  findDatabaseError,
  inMs,
  isHeldSql,
  isOwnedSql,
  queryByIndex,
  sqlTag,
  type Statement,
} from '../../db/index.ts'
import type { JobStatus } from '../../model/index.ts'
import { type ClaimedJob, LEASE_MS } from './claim.ts'
import { NOT_HELD_SQLSTATE } from './tables.ts'
import { setStatusSql } from './transitions.ts'
import type { DueTime } from './values.ts'

/** Identifies a claim, and has what each of its statements saves. */
export interface Lease extends Pick<
  ClaimedJob,
  'name' | 'tenant' | 'id' | 'owner' | 'commits' | 'bucket'
> {
  /** The latest progress as JSON, if the attempt has reported any. */
  readonly progress: string | null
}

const RENEW = `wake_at = greatest(job.wake_at, ${inMs(`${LEASE_MS}`)})`
const SAVE_PROGRESS = 'progress = coalesce($5::text::jsonb, job.progress)'

// An upsert finds its row by the primary key whatever the statistics say, and takes no predicate lock
// under serializable. If it inserts a row instead, the assertion rolls that back.
const fencedSql = (assignments: string): string => `
  with held as (
    insert into hf.job as job (name, tenant, id, status) values ($1, $2, $3, 'canceled')
    on conflict (name, tenant, id) do update set ${SAVE_PROGRESS}, ${assignments}
    where job.owner = $4 and not job.is_canceled and job.commits >= $6 returning status)
  select hf.assert_job_held(exists (select from held where status <> 'canceled'))`

const IS_SAME = 'job.checkpoint::text is not distinct from $7::text'

const FENCES = {
  lock: fencedSql(RENEW),
  commit: fencedSql(`${RENEW}, commits = job.commits + 1`),
  checkpoint: fencedSql(`${RENEW}, commits = job.commits + 1, checkpoint = $7::text::json,
    crashes = case when ${IS_SAME} then job.crashes else 0 end,
    retrying_since = case when ${IS_SAME} then job.retrying_since end`),
  complete:
    fencedSql(`status = 'completed', result = $7::text::json, expires_at = ${inMs('job.retention_ms')},
    owner = null, wake_at = null, unique_key = null, checkpoint = null, error = null`),
}

/** What a fence writes. */
export type FencedChange =
  | { readonly kind: 'lock' | 'commit' }
  | { readonly kind: 'checkpoint' | 'complete'; readonly json: string | null }

/** Returns the statement that fences a transaction (F1, F2). */
export function fence(lease: Lease, change: FencedChange): Statement {
  const params = [...paramsOf(lease), lease.commits, ...('json' in change ? [change.json] : [])]
  return { text: FENCES[change.kind], params, isPlannedOnce: true }
}

const EXTEND_SQL = fencedSql(`wake_at = greatest(job.wake_at, ${inMs('$7')})`)

/** Returns the statement that makes a lease last without a renewal for `ms` more than usual. */
export function extend(lease: Lease, ms: number): Statement {
  return {
    text: EXTEND_SQL,
    params: [...paramsOf(lease), lease.commits, LEASE_MS + ms],
    isPlannedOnce: true,
  }
}

/** True if a fence has caused the error. */
export function isFenced(error: unknown): boolean {
  return Reflect.get(Object(findDatabaseError(error)?.data), 'sqlState') === NOT_HELD_SQLSTATE
}

function paramsOf({ name, tenant, id, owner, progress }: Lease): readonly unknown[] {
  return [name, tenant, id, owner, progress]
}

/** How an attempt ends that has not completed its job. */
export interface Release {
  readonly status: 'ready' | 'scheduled' | 'parked' | 'failed'
  /** @defaultValue now */
  readonly due?: DueTime
  readonly error?: string | undefined
  /** True if it counts toward `retry.maxAttempts`. */
  readonly isFailure?: boolean
}

// A job that is handed over precedes those that were enqueued while it ran. It has shown nothing about its crashes.
const RELEASE_SQL = `
  update hf.job set ${SAVE_PROGRESS}, error = coalesce($9, error), failures = failures + $10::int,
    ${setStatusSql('$6::text', `case when $6 = 'ready' then job.started_at else greatest(${atMs('$7')}, ${inMs('$8')}) end`)},
    crashes = case when $6 = 'ready' then crashes else 0 end,
    retrying_since = case when $6 = 'ready' then retrying_since when failures = 0 and $10 = 1 then now()
      else coalesce(retrying_since, now()) end
  where name = $1 and tenant = $2 and id = $3 and owner = $4 returning status`

/** Gives up a lease. Returns the job's new status, unless the lease was lost. @throws HF_DB_* */
export async function release(
  database: Database,
  lease: Lease,
  ending: Release,
): Promise<JobStatus | undefined> {
  const { status, due, error = null, isFailure = false } = ending
  const params = [
    ...paramsOf(lease),
    status,
    due?.atMs ?? 0,
    due?.inMs ?? 0,
    error,
    Number(isFailure),
  ]
  const { rows } = await queryByIndex<{ status: JobStatus }>(database, {
    text: RELEASE_SQL,
    params,
    isPlannedOnce: true,
  })
  return rows[0]?.status
}

/** `elsewhere` means that the database does not own the job's bucket. */
export type LeaseState = 'held' | 'canceled' | 'lost' | 'elsewhere'

const IS_LEASED = `name = lease.name and tenant = lease.tenant and id = lease.id and owner = lease.owner`

const RENEW_SQL = `
  with lease as materialized (
    select * from rows from (json_to_recordset($1::text::json) as (name text, tenant text, id uuid, owner text, progress text, bucket int))
    with ordinality),
  renewed as (
    update hf.job set ${RENEW}, progress = coalesce(lease.progress::jsonb, job.progress)
    from lease, lateral (select ctid from hf.job where ${IS_LEASED} for no key update skip locked) as locked
    where job.ctid = locked.ctid and ${isHeldSql('job.bucket')})
  select case when not ${isOwnedSql()} then 'elsewhere' else coalesce(
    (select case when is_canceled then 'canceled' else 'held' end from hf.job where ${IS_LEASED}), 'lost') end as state
  from lease order by ordinality ${sqlTag('job-poll')}`

/** Renews leases, and returns the state of each (F3). @throws HF_DB_* after at most `timeoutMs` */
export async function renew(
  database: Database,
  leases: readonly Lease[],
  timeoutMs: number,
): Promise<LeaseState[]> {
  const { rows } = await queryByIndex<{ state: LeaseState }>(
    { queryAll: (statements) => database.queryAll(statements, { timeoutMs }) },
    { text: RENEW_SQL, params: [JSON.stringify(leases)], isPlannedOnce: true },
  )
  return rows.map(({ state }) => state)
}
