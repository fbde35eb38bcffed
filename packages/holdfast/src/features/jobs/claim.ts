/**
 * Claims ready jobs within their limits.
 *
 * Invariants:
 *   C1. Each claim has its own `owner`, so not even a failover can give two attempts the same one.
 *   C2. The claims of a job with shared limits are serialized by a lock, under which they read the usage.
 *   C3. A start counts against a rate from its claim until a whole window after its function was called.
 *       A slow commit or a pause therefore cannot move two batches of starts into one window.
 *   C4. A shard claims only the jobs of buckets that it owns.
 *   C5. A job of a newer release is claimed only to be parked, which does not count as a start.
 *
 * The rate limit is a sliding window log. A token bucket would admit twice its size in one window.
 */
import {
  atMs,
  type Database,
  epochMs,
  inMs,
  isHeldSql,
  isOwnedSql,
  queryByIndex,
  SERVICE_BUCKET,
  type Statement,
  type Transaction,
} from '../../db/index.ts'
import type { Job, Principal } from '../../model/index.ts'
import { RANK_SQL } from './crashes.ts'
import type { JobParent } from './enqueue.ts'
import { IDEMPOTENCY_KEY_SQL } from './idempotency-key.ts'
import type { Lane } from './lanes.ts'
import {
  allot,
  type Allotment,
  isShared,
  type Keyed,
  type Limits,
  scopeOf,
  type Usage,
} from './limits.ts'

/** How long a lease lasts after its last renewal. */
export const LEASE_MS = 15_000

/** A process that is paused while it holds the lock delays other claims for about this long. */
const CLAIM_TIMEOUT_MS = 3_000

/** Lengthens a window, because requests take different times to reach a provider. */
const WINDOW_MARGIN = { ratio: 0.1, msMax: 1_000 }

/** A job that this process has claimed. `tables.ts` describes the columns. */
export interface ClaimedJob extends Keyed {
  readonly name: string
  readonly id: string
  readonly idempotencyKey: string
  readonly owner: string
  readonly rank: number
  /** Negative if the job belongs to no bucket. */
  readonly bucket: number
  readonly version: number
  readonly input: string | null
  readonly checkpoint: string | null
  readonly context: {
    readonly traceparent?: string
    readonly principal?: Principal
    readonly slotMs?: number
  }
  readonly parent: JobParent | null
  readonly failures: number
  readonly commits: number
  readonly waitedMs: number
  /** The time since `retrying_since`. */
  readonly retryingMs: number | null
}

/** Selects the jobs to claim. */
export interface ClaimRequest {
  readonly job: Job
  readonly limits: Limits
  readonly owner: string
  readonly lanes: readonly Lane[]
  readonly local: Usage['local']
  /** No lease ends before this time. */
  readonly timersFromMs: number
}

/** The result of a claim. */
export interface Claim extends Allotment {
  /** For each share, its jobs and the time at which its lane now begins, unless it is empty. */
  readonly taken: readonly {
    readonly jobs: readonly ClaimedJob[]
    readonly fromMs: number | null
  }[]
}

/** Claims jobs. @throws HF_DB_* */
export async function claim(database: Database, request: ClaimRequest): Promise<Claim> {
  const { limits, local } = request
  if (!isShared(limits))
    return take(database, request, { local, running: local, starts: new Map() })
  return database.transaction({ timeoutMs: CLAIM_TIMEOUT_MS }, async (tx) => {
    const result = await take(tx, request, await lockUsage(tx, request))
    const jobs = result.taken
      .flatMap((each) => each.jobs)
      .filter(({ version }) => version <= request.job.version)
    if (request.job.rate !== undefined && jobs.length > 0)
      tx.beforeCommit(reserveStarts(request, jobs))
    return result
  })
}

/** Begins the window of a claim whose functions have been called (C3). @throws HF_DB_* */
export async function confirmStarts(database: Database, job: Job, owner: string): Promise<void> {
  const text = `update hf.job_start set expires_at = ${inMs('$2')} where owner = $1 and ${isHeldSql()}`
  await queryByIndex(database, { text, params: [owner, windowMs(job)], isPlannedOnce: true })
}

function windowMs({ rate }: Job): number {
  const perMs = rate?.perMs ?? 0
  return perMs + Math.min(WINDOW_MARGIN.ratio * perMs, WINDOW_MARGIN.msMax)
}

const LOCK_SQL = `select pg_advisory_xact_lock('hf.job'::regclass::oid::int, hashtext($1))`

const USAGE_SQL = `
  select (select coalesce(json_agg(job), '[]') from (
      select tenant, key, (select state = 'incoming' from hf.shard_bucket where bucket = job.bucket) as "isIncoming"
      from hf.job where status = 'running' and name = $1 and wake_at >= ${atMs('$2')}
      order by wake_at) as job) as running,
    (select coalesce(json_agg(json_build_array(wanted, recent)), '[]') from unnest($3::text[]) as wanted, lateral (
      select coalesce(sum(count), 0) as count, least(extract(epoch from min(expires_at) - now()) * 1000, $4::float8) as "freeInMs"
      from hf.job_start where scope = wanted and expires_at > now()) as recent) as starts`

async function lockUsage(tx: Transaction, request: ClaimRequest): Promise<Usage> {
  const { job, limits, lanes, local, timersFromMs } = request
  const countsRunning = Math.min(limits.running, limits.runningPerKey) < Infinity
  const scopes =
    job.rate === undefined ? [] : [job.name, ...lanes.map((lane) => scopeOf(limits, lane))]
  const params = [job.name, countsRunning ? timersFromMs : Infinity, scopes, windowMs(job)]
  const [, { rows }] = await Promise.all([
    tx.query(LOCK_SQL, [job.name]),
    queryByIndex<
      Pick<Usage, 'running'> & { starts: [string, { count: number; freeInMs: number }][] }
    >(tx, { text: USAGE_SQL, params, isPlannedOnce: true }),
  ])
  return {
    local,
    running: (countsRunning && rows[0]?.running) || local,
    starts: new Map(rows[0]?.starts),
  }
}

const RESERVE_SQL = `
  insert into hf.job_start (owner, position, scope, count, bucket, expires_at)
  select $1::text, row_number() over (order by scope, bucket), scope, count(*), bucket, ${inMs('$2')}
  from json_to_recordset($3::text::json) as given(scope text, bucket int) group by scope, bucket`

/** The starts of a key move with its bucket. Those of all keys belong to the shard. */
function reserveStarts(
  { job, limits, owner }: ClaimRequest,
  jobs: readonly ClaimedJob[],
): Statement {
  const starts = jobs.flatMap((each) => [
    ...(limits.starts < Infinity ? [{ scope: job.name, bucket: SERVICE_BUCKET }] : []),
    ...(limits.startsPerKey < Infinity
      ? [{ scope: scopeOf(limits, each), bucket: each.bucket }]
      : []),
  ])
  const params = [owner, LEASE_MS + windowMs(job), JSON.stringify(starts)]
  return { text: RESERVE_SQL, params, isPlannedOnce: true }
}

const IN_LANE = `name = $1 and status = 'ready' and tenant = lane.tenant and ${RANK_SQL} = lane.rank
  and key = lane.key and wake_at >= ${atMs('lane."fromMs"')} and ${isOwnedSql()}`

// After a restore, a shard can have old copies of jobs that have continued on another one.
const CLAIM_SQL = `
  with lane as materialized (
    select * from rows from (json_to_recordset($3::text::json) as (tenant text, rank int, key text, "fromMs" float8, share int))
    with ordinality),
  chosen as materialized (
    select ordinality, rank, oldest.* from lane, lateral (
      select ctid as location, wake_at as ready_at from hf.job where ${IN_LANE}
      order by wake_at, id limit share for no key update skip locked) as oldest),
  claimed as (
    update hf.job set status = 'running', owner = $2, wake_at = ${inMs(`${LEASE_MS}`)},
      started_at = case when version > $5::int then started_at else clock_timestamp() end,
      unique_key = case when $4::boolean or version > $5 then unique_key end
    from chosen where job.ctid = location and ${isHeldSql()} and (select hf.is_ownership_checked())
    returning ordinality, name, tenant, id, key, owner, rank, bucket, version, input::text, checkpoint::text, context,
      parent, failures, commits, extract(epoch from now() - ready_at) * 1000 as "waitedMs",
      extract(epoch from now() - retrying_since) * 1000 as "retryingMs", ${IDEMPOTENCY_KEY_SQL} as "idempotencyKey")
  select (select coalesce(json_agg(claimed order by "waitedMs" desc, id), '[]') from claimed where ordinality = lane.ordinality) as jobs,
    (select ${epochMs('wake_at')} from hf.job where ${IN_LANE} and id <> all(array(select id from claimed))
     order by wake_at limit 1) as "fromMs"
  from lane order by ordinality`

async function take(
  target: Pick<Database, 'queryAll'>,
  { job, limits, lanes, owner }: ClaimRequest,
  usage: Usage,
): Promise<Claim> {
  const allotment = allot(limits, lanes, usage)
  if (allotment.shares.length === 0) return { ...allotment, taken: [] }
  const params = [
    job.name,
    owner,
    JSON.stringify(allotment.shares),
    job.onDuplicate === 'ignore',
    job.version,
  ]
  const { rows } = await queryByIndex<Claim['taken'][number]>(target, {
    text: CLAIM_SQL,
    params,
    isPlannedOnce: true,
  })
  return { ...allotment, taken: rows }
}
