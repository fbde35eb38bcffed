/**
 * The statements of an attempt that holds the lease of a job.
 *
 * Invariants:
 *   only-the-owning-attempt-commits: Each transaction of an attempt updates the job's row, and aborts unless the
 *     attempt still owns it and the job is not canceled. A takeover or a cancellation updates the same row, so the
 *     transaction commits before it or not at all.
 *   lost-transaction-aborts-the-attempt: It also aborts if a failover has lost an earlier transaction of the attempt.
 */
import { atMs, epochMs, inMs } from '../db/sql-times.ts'
import { isHeldSql } from '../db/bucket-fence.ts'
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { sqlTag } from '../db/statement-tags.ts'
import type { Statement } from '../db/connection.ts'
import { appendRecordSql, attemptSql } from '../queue/history.ts'
import type { Lease } from '../queue/kind.ts'
import { renewSql } from '../queue/transitions.ts'
import { setErrorSql } from '../queue/error-pattern.ts'
import { dropProposalSql } from './proposals.ts'
import type { Keyring } from '../encryption/keyring.ts'
import { encrypt, type Part } from '../encryption/values.ts'

/** A lease, and the number of transactions that its job has committed. */
export interface JobLease extends Lease {
  readonly commits: number
  /** Encrypts what the fences and the completion store. */
  readonly keyring?: Keyring | undefined
}

const RENEW = renewSql('job', '$7')
const SAVE_PROGRESS = 'progress = coalesce($5::text::jsonb, job.progress)'

/** An expression that raises the error for which `isFenced` is true. */
const FAIL = 'hf.assert_job_held(false) is null'

/**
 * The two ways to write a fence, which have the same effect.
 *
 * - `upsert` works in every transaction. It finds its row by the primary key whatever the statistics say, and takes
 *   no predicate lock under serializable. If the job has been deleted, it inserts a `canceled` row. The `returning`
 *   clause then fails, which rolls that row back.
 * - `update` takes a third less of the server's time. It needs the settings of `withFenceSettings`, because a plan
 *   that was made for a small table would scan it forever. Under serializable, it would conflict with other jobs.
 *
 * Rejected alternative: a function with its own settings. It saves two statements but no time, and would repeat the
 * assignments and conditions of each fence.
 */
export type FenceForm = 'upsert' | 'update'

/**
 * Returns the statements that update one row of `hf.job`, and fail unless that row meets `condition`. `key`
 * lists the name, the tenant and the ID. The other arguments refer to the row as `job`.
 */
export function updateHeldSql(
  key: string,
  assignments: string,
  condition: string,
): Readonly<Record<FenceForm, string>> {
  return {
    upsert: `
      insert into hf.job as job (name, tenant, id, status)
      values (${key}, 'canceled')
      on conflict (name, tenant, id) do update
      set ${assignments}
      where case when ${condition} then true else ${FAIL} end
      returning case when status = 'canceled' then ${FAIL} end`,
    update: `
      with held as (
        update hf.job as job ${sqlTag('independent-write')}
        set ${assignments}
        where (name, tenant, id) = (${key})
          and ${condition}
        returning 1
      )
      select ${FAIL}
      where not exists (select from held)`,
  }
}

/** Returns the condition of every fence (only-the-owning-attempt-commits, lost-transaction-aborts-the-attempt). */
const isLeasedSql = (owner: string, commits: string): string =>
  `job.owner = ${owner} and not job.is_canceled and job.commits >= ${commits}`

/**
 * Returns a fence that also makes the given assignments.
 *
 * - $1, $2, $3: the job's name, tenant and ID.
 * - $4: the owner of the lease (only-the-owning-attempt-commits).
 * - $5: the progress as JSON, or null to keep the stored one.
 * - $6: the number of commits that the attempt knows of (lost-transaction-aborts-the-attempt).
 * - $7: the length of the lease in milliseconds.
 * - $8 and above: the values of the `FencedChange`.
 */
const fencedSql = (assignments: string) =>
  updateHeldSql(
    '$1, $2, $3::uuid',
    `${SAVE_PROGRESS}, ${assignments}`,
    // The last condition gives $7 a type in the fences that do not renew the lease.
    `${isLeasedSql('$4', '$6')} and $7::float8 > 0`,
  )

/** True if the new checkpoint equals the stored one. Only a different checkpoint counts as progress. */
const IS_SAME = 'job.checkpoint::text is not distinct from $8::text'

/**
 * Says that this attempt has made progress (progress-forgives-interruptions in `queue/interruptions.ts`,
 * checkpoints-restart-key-retention in `unknown-outcome.ts`).
 */
const PROGRESS_CONTEXT = `jsonb_build_object(
  'checkpointAtMs', ${epochMs('now()')},
  'interruptions', jsonb_build_object('attempt', ${attemptSql('job.')}, 'count', 0)
)`

/** The assignments that end a job's lease and start its retention. */
const END = `expires_at = ${inMs('job.retention_ms')}, owner = null, wake_at = null`

/** Returns the assignments that complete a job. `result` is SQL for its JSON text. */
const completeSql = (result: string): string =>
  `status = 'completed', result = ${result}::json, checkpoint = null, error = null, ${END}`

/** Stores the number of failures `$9` and the record `$10`. A repetition of the write adds no second record. */
const COUNT_FAILURE = `failures = $9,
  error_code = $10::text::jsonb ->> 'code',
  attempt_history = ${appendRecordSql('job.attempt_history', 'nullif($10::text::jsonb, job.attempt_history -> -1)')}`

/** Restores the start of the last attempt, because the claim that checks a proposal does not call the function. */
const RESTORE_START = `started_at = greatest(job.enqueued_at,
  coalesce(${atMs(`(job.attempt_history -> -1 ->> 'startedAtMs')`)}, job.started_at))`

const FENCES = {
  lock: fencedSql(RENEW),
  input: fencedSql('input = $8::text::json, version = $9'),
  context: fencedSql('context = job.context || $8::text::jsonb'),
  commit: fencedSql(`${RENEW}, commits = job.commits + 1`),
  checkpoint: fencedSql(`${RENEW}, commits = job.commits + 1, checkpoint = $8::text::json,
    crashes = case when ${IS_SAME} then job.crashes else 0 end,
    context = case when ${IS_SAME} then job.context else job.context || ${PROGRESS_CONTEXT} end,
    retried_ms = case when ${IS_SAME} then job.retried_ms else 0 end,
    retrying_since = case when ${IS_SAME} then job.retrying_since end`),
  complete: fencedSql(completeSql('$8::text')),
  assume: fencedSql(`${completeSql('$8::text')}, ${dropProposalSql('job.')}, ${RESTORE_START}`),
  giveUp: fencedSql(`${RENEW}, final_error = $8, ${COUNT_FAILURE}`),
  countFailure: fencedSql(`${RENEW}, ${setErrorSql('$8')}, ${COUNT_FAILURE},
    setback_at = now(),
    retrying_since = coalesce(job.retrying_since, now())`),
  fail: fencedSql(`status = 'failed', ${setErrorSql('job.final_error')}, final_error = null, crashes = 0, ${END},
    setback_at = now(),
    context = job.context || case when $8::boolean then '{"isHandled": true}'::jsonb else '{}' end`),
  extend:
    fencedSql(`${renewSql('job', '($7::float8 + $8::float8)')}, ${setErrorSql('coalesce($9, job.error)')},
    setback_at = case when $9::text is not null then now() else job.setback_at end,
    retrying_since = coalesce(job.retrying_since, case when $9::text is not null then now() end)`),
}

/**
 * What a fence writes.
 *
 * - `lock` only renews the lease, and `commit` also counts the transaction.
 * - `input` replaces the input by one that has its defaults.
 * - `context` adds the members of an object to that column.
 * - `checkpoint` stores a checkpoint. If it has changed, crashes, interruptions and retry time count from 0 again.
 * - `complete` ends the job with a result, and `assume` with one that an operator has proposed.
 * - `giveUp` records the final error before `onFailed` runs, and `fail` ends the job with that error.
 *   It also records whether there was an `onFailed` (`risks.ts`).
 * - `countFailure` records a failure after which the attempt keeps its lease.
 * - `extend` makes the lease last for `ms` more than usual, and can record an error.
 */
export type FencedChange =
  | readonly [kind: 'lock' | 'commit']
  | readonly [kind: 'fail', isHandled: boolean]
  | readonly [kind: 'checkpoint' | 'complete' | 'assume' | 'context', json: string | null]
  | readonly [kind: 'giveUp' | 'countFailure', error: string, failures: number, record: string]
  | readonly [kind: 'input', json: string, version: number]
  | readonly [kind: 'extend', ms: number, error: string | null]

/** The fences whose first value is the application's. */
const STORED_PARTS: Readonly<Partial<Record<FencedChange[0], Part>>> = {
  input: 'input',
  checkpoint: 'checkpoint',
  complete: 'result',
  assume: 'result',
}

/**
 * Returns the statement that fences a transaction (only-the-owning-attempt-commits,
 * lost-transaction-aborts-the-attempt).
 */
export function fence(
  lease: JobLease,
  [kind, ...values]: FencedChange,
  form: FenceForm = 'upsert',
): Statement {
  const { name, tenant, id, owner, progress, commits, leaseMs } = lease
  const part = STORED_PARTS[kind]
  if (part !== undefined && typeof values[0] === 'string')
    values[0] = encrypt(lease, part, values[0])
  const params = [name, tenant, id, owner, progress, commits, leaseMs, ...values]
  return { text: FENCES[kind][form], params, isPlannedOnce: true }
}

/** Selects the ID and the result of each job from the JSON list $4, in the order in which operators lock them too. */
const GIVEN_JOBS = `
  select id, result
  from json_to_recordset($4::text::json) as given(id uuid, result text)
  order by id`

/** Ends a statement with the `upsert` form of the fence `complete`, for the rows of `jobs`. */
const upsertAllSql = (jobs: string): string => `
  completed as (
    insert into hf.job as job (name, tenant, id, status, result)
    select $1, $2, id, 'canceled', result::json
    from ${jobs}
    on conflict (name, tenant, id) do update
    set ${completeSql('excluded.result')}
    where case when ${isLeasedSql('$3', '0')} then true else ${FAIL} end
    returning status
  )
  select ${FAIL}
  from completed
  where status = 'canceled'`

/**
 * The fence `complete` for many jobs. $1, $2 and $3 are their name, tenant and owner. The update misses a row that a
 * renewal changes meanwhile. The upsert then sees the renewed row, and fails for any other that was missed.
 */
const COMPLETE_ALL: Readonly<Record<FenceForm, string>> = {
  upsert: `with ${upsertAllSql(`(${GIVEN_JOBS}) as given`)}`,
  update: `
    with given as materialized (${GIVEN_JOBS}),
    updated as (
      update hf.job as job
      set ${completeSql('given.result')}
      from given,
        lateral (select ctid from hf.job where (name, tenant, id) = ($1, $2, given.id) ${OPTIMIZATION_FENCE}) as found
      where job.ctid = found.ctid
        and ${isLeasedSql('$3', '0')}
      returning job.id
    ),
    ${upsertAllSql('given where id not in (select id from updated)')}`,
}

/**
 * Returns the statement that completes jobs of the same claim and tenant as `lease`, or fails unless it holds them all.
 * `results` has the ID and the JSON of each.
 */
export function completeAll(
  { name, tenant, owner, keyring }: JobLease,
  results: readonly (readonly [id: string, json: string | null])[],
  form: FenceForm,
): Statement {
  const rows = results.map(([id, json]) => ({
    id,
    result: encrypt({ keyring, name, tenant, id }, 'result', json) ?? undefined,
  }))
  return {
    text: COMPLETE_ALL[form],
    params: [name, tenant, owner, JSON.stringify(rows)],
    isPlannedOnce: true,
  }
}

/**
 * Returns the statement of a `GroupCommit` on `hf.job`. `columns` defines the fields of a write, which include the
 * primary key. The other arguments refer to a write as `given`, and to its row as `job`.
 */
export function updateGroupSql(columns: string, assignments: string, condition: string): string {
  return `
    update hf.job as job
    set ${assignments}
    from
      rows from (json_to_recordset($1::text::json) as (${columns})) with ordinality as given,
      lateral (
        select ctid
        from hf.job
        where (name, tenant, id) = (given.name, given.tenant, given.id)
        for no key update skip locked
      ) as locked
    where job.ctid = locked.ctid
      and ${condition}
      and ${isHeldSql('job.bucket')}
    returning ordinality::int as position`
}

/** Returns the argument of `hf.job_complete` for one job. `result` is JSON. */
export function toCompletion(lease: JobLease, result: string | null): string {
  const { name, tenant, id, owner, commits, progress } = lease
  // The server takes longer to parse a null than to miss a field.
  return JSON.stringify({
    name,
    tenant,
    id,
    owner,
    commits,
    progress: progress ?? undefined,
    result: encrypt(lease, 'result', result) ?? undefined,
  })
}
