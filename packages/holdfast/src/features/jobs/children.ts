/**
 * What a saga needs to know and do about the jobs that it waits for.
 */
import { queryJobs } from './client.ts'
import type { JobAccess } from './enqueue.ts'
import { IDEMPOTENCY_KEY_SQL } from './idempotency-key.ts'
import { CANCEL_SQL, RETRY_SQL } from '../../execution/work/index.ts'

/** A job that no longer runs. */
export interface EndedJob {
  readonly id: string
  /** Null if the job is no longer retained. */
  readonly status: 'completed' | 'failed' | 'canceled' | null
  readonly error: string | null
  readonly hasStarted: boolean
  readonly idempotencyKey: string | null
}

const IS_LISTED = 'name = $1 and tenant = $2 and id = any($3::uuid[])'

/** Returns those of the jobs that have ended, in order. */
export async function findEndedJobs(
  access: JobAccess,
  ids: readonly string[],
): Promise<EndedJob[]> {
  const text = `
    select wanted::text as id, status, error, started_at is not null as "hasStarted", "idempotencyKey"
    from unnest($3::uuid[]) as wanted left join lateral (
      select status, error, started_at, expires_at, ${IDEMPOTENCY_KEY_SQL} as "idempotencyKey"
      from hf.job where name = $1 and tenant = $2 and id = wanted offset 0) as job on true
    where status is null or expires_at is not null`
  return queryJobs(access, text, ids)
}

/** Returns the input and the result of a job as JSON text. */
export async function readJobValues(
  access: JobAccess,
  id: string,
): Promise<{ input: string | null; result: string | null }> {
  const text = `select input::text, result::text from hf.job where ${IS_LISTED}`
  const [row] = await queryJobs<{ input: string; result: string }>(access, text, [id])
  return row ?? { input: null, result: null }
}

/** Cancels those of the jobs that have not ended. */
export async function cancelJobs(access: JobAccess, ids: readonly string[]): Promise<void> {
  const text = `update hf.job set ${CANCEL_SQL} where ${IS_LISTED} and expires_at is null and not is_canceled returning id::text, status`
  const rows = await queryJobs<{ id: string; status: string }>(access, text, ids)
  if (rows.length > 0)
    await access.onChange(
      'canceled',
      rows.flatMap(({ id, status }) => (status === 'canceled' ? id : [])),
    )
}

/** Runs those of the jobs again that have failed or were canceled, under the same idempotency keys. */
export async function retryJobs(access: JobAccess, ids: readonly string[]): Promise<void> {
  await queryJobs(
    access,
    `update hf.job set is_canceled = false, status = 'failed' where ${IS_LISTED} and status = 'canceled'`,
    ids,
  )
  await queryJobs(
    access,
    `update hf.job set ${RETRY_SQL} where ${IS_LISTED} and status = 'failed'`,
    ids,
  )
  await access.onChange('enqueued', [])
}
