/**
 * The SQL with which the simulator waits for jobs, and cancels and retries them.
 */
import { isHeldSql, isOwnedSql } from '../db/bucket-fence.ts'
import { SERVICE_BUCKET } from '../db/tables/buckets.ts'
import type { DueWork } from '../runtime/background/stored-work.ts'
import { CANCEL_SQL, IS_OUTCOME_UNKNOWN_SQL, RETRY_SQL } from '../queue/transitions.ts'
import { CRASHES_PARKED } from '../queue/crashes.ts'
import { type Limits, limitsOf, SCOPE_SQL } from '../queue/limits.ts'
import type { Job } from '../model/jobs/job.ts'
import { batchWaitEndSql } from './batch-store.ts'
import { keyBlockerSql } from './order.ts'

/** For each table of work, the query that selects a row if an item is parked. */
export const PARKED_WORK: readonly { readonly table: string; readonly query: string }[] = [
  'hf.job',
  'hf.waiting_event',
].map((table) => ({ table, query: `select from ${table} where status = 'parked' limit 1` }))

/** A simulation waits for this many cycles of a run that calls `again`. */
const CYCLES_AWAITED = 3

/** Returns the SQL for the time from which a scope has fewer than `max` starts, or for null. */
function selectWindowEnd(scope: string, max: number): string {
  if (max === Infinity) return 'null::timestamptz'
  return `(
    select max(expires_at)
    from (
      select expires_at, sum(count) over (order by expires_at desc) as starts
      from hf.job_start
      where scope = ${scope}
    ) as recent
    where starts >= coalesce((select max from hf.job_rate where scope = ${scope}), ${max})
  )`
}

function selectKeyScope(quota: Limits['quota']): string {
  return `hf.rate_scope_of(name, ${quota ? `'${quota}'` : 'null'}, account, tenant, key)`
}

/** Returns the SQL for the time until which a rate limit or a circuit breaker holds `job` back, or for null. */
function selectRateEnd(limits: readonly Limits[]): string {
  const ends = limits.map(
    ({ name, quota, starts, startsPerKey, failuresPerKey }) => `case when job.name = '${name}' then
      greatest(
        ${selectWindowEnd(`'${quota ?? name}'`, starts)},
        ${selectWindowEnd(selectKeyScope(quota), startsPerKey)},
        (
          select retry_at
          from hf.job_breaker
          where scope = ${SCOPE_SQL}
            and failures >= '${failuresPerKey}'::float8
            and retry_at > now()
        )
      ) end`,
  )
  // The row of a run does not name the quota for which it waits, so the first start of any quota stands for it.
  const stepEnd = `case when job.quota_id is not null then (
    select case when count(*) > 0 then least(min(expires_at), job.timer_at) end
    from hf.job_start
    where starts_with(scope, 'quota ')
      and expires_at > now()
  ) end`
  return `coalesce(${[stepEnd, ...ends].join(', ')})`
}

/**
 * Rounds a long backoff up, within the range of its jitter. Jobs that keep failing are then due together, and
 * leave idle time to skip. Otherwise a few dozen of them would keep a run busy for a whole day.
 */
function selectRoundedRetry(jobs: readonly Job[]): string {
  const limits = jobs.flatMap(({ name, retry }) =>
    retry.delaysMs ? [] : `when '${name}' then ${retry.maxDelayMs / 1_000}`,
  )
  return `(
    select least(date_bin(backoff / 4, wake_at, 'epoch') + backoff / 4, started_at + backoff)
    from make_interval(
      secs => least(2 ^ least(failures - 1, 30), case name when '' then 0 ${limits.join(' ')} else 0 end)
    ) as backoff
    where status = 'scheduled'
      and backoff > '2 minutes'
      and wake_at >= started_at + backoff / 2
  )`
}

/**
 * The jobs that have not finished, and when each is due.
 *
 * Two kinds are left out, because they wait for another job and not for a time. One is a job that another
 * still blocks. The other is a job that stays ready beside a running one: a worker claims a job as soon as it
 * can, so that job must be waiting for a free slot.
 */
export const JOB_DUE_WORK: DueWork = {
  table: 'hf.job',
  query: (services, { service, shards }) => {
    const jobs = services.find(({ name }) => name === service)?.jobs ?? []
    const limits = jobs.flatMap((job) =>
      (job.rate ?? job.breaker) === undefined ? [] : limitsOf(job, shards),
    )
    // The simulator does not wait for the retries of a declared schedule, which can recur forever. Nor does
    // it wait for the job of a removed schedule, which never runs.
    const names = jobs.map(({ name }) => name).join()
    const isLeftOut = `(bucket = ${SERVICE_BUCKET} and (status = 'scheduled' or name <> all('{${names}}')))`
    return `
      with running as materialized (
        -- The names of the running jobs, read once instead of once for each ready job.
        select name
        from hf.job
        where status = 'running'
      )
      select coalesce(regexp_replace(name, ':', ' ') || ' ' || run_id, concat('job ', name, ' ', id)) as name,
        1 as timers,
        error as detail,
        account,
        greatest(wake_at, rate_end, batch_end, ${selectRoundedRetry(jobs)}) as due_at,
        status = 'blocked' or batch_end is not null as is_awaited,
        case when status = 'running' then id end as running_job,
        regexp_replace(parent->>'name', ':', ' ') || ' ' || (parent->>'runId') as parent,
        case when run_id is null then false
          else (checkpoint->>'cycle')::int >= ${CYCLES_AWAITED} and checkpoint->'failure' is null and error is null
        end as is_endless
      from hf.job,
        lateral (select case when status = 'ready' then ${selectRateEnd(limits)} end) as rate(rate_end),
        lateral (select case when status = 'ready' then ${batchWaitEndSql('job')} end) as batch(batch_end)
      where expires_at is null
        and ${isOwnedSql()}
        and not ${isLeftOut}
        -- Waiting for an operator is the right end if a fault has left an outcome unknown.
        and not ${IS_OUTCOME_UNKNOWN_SQL}
        and (status <> 'ready'
          or rate_end is not null
          or not exists (select from running where running.name = job.name or job.crashes > 1))
        and (status <> 'ready' or ${keyBlockerSql('job')} is null)
        and (status <> 'blocked' or not hf.job_is_blocked(job))`
  },
}

/** The statements with which the simulator changes the job with the ID $1. `extendLease` adds $2 microseconds. */
export const JOB_SIMULATOR_SQL: Readonly<Record<'cancel' | 'retry' | 'extendLease', string>> = {
  cancel: `
    update hf.job
    set ${CANCEL_SQL}
    where id = $1::text::uuid
      and expires_at is null
      and ${isHeldSql()}
    returning 1`,
  retry: `
    update hf.job
    set ${RETRY_SQL}
    where id = $1::text::uuid
      and status = 'parked'
      and crashes >= ${CRASHES_PARKED}`,
  extendLease: `
    update hf.job
    set wake_at = wake_at + $2::float8 * interval '1 microsecond'
    where id = $1::text::uuid
      and status = 'running'`,
}
