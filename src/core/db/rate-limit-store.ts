/**
 * Per-caller rate limits that all instances of a service share through the database.
 *
 * Each caller has one row, which stores the time at which its token bucket is full again. A request
 * moves that time forward by one request interval, in a single statement. If the result would be
 * further ahead than the burst allows, the request is rejected. Concurrent requests wait on the row
 * lock only for the duration of that write.
 *
 * Invariants:
 *   rate-holds-across-instances: In any window, a caller gets at most burst + perSecond · window requests, regardless
 *     of the number of instances.
 *   rate-uses-the-database-clock: Only the database's clock is used, so clock skew between instances does not matter.
 *   rejection-leaves-the-row-unchanged: A rejected request does not change the row.
 *
 * The table is unlogged, so requests do not wait for a disk write and a database crash resets the
 * counts.
 *
 * Based on the generic cell rate algorithm (GCRA), like the in-process `RateLimiter`. A counter per
 * second was rejected because it allows twice the rate around a window boundary.
 */
import type { Database } from './database.ts'
import { sqlTag } from './statement-tags.ts'

/** Identifies a caller and its rate limit. */
export interface QuotaRequest {
  readonly caller: string
  readonly perSecond: number
  readonly burst: number
}

const TAKE_QUOTA_SQL = `
  with taken as (
    insert into hf.quota as kept (caller, full_at) values ($1, now() + $2 * interval '1 second')
    on conflict (caller) do update
      set full_at = greatest(kept.full_at, now()) + $2 * interval '1 second'
      where kept.full_at <= now() + $3 * interval '1 second'
    returning true)
  select exists (select from taken) as "isTaken",
    (select extract(epoch from full_at - now())::float8 from hf.quota where caller = $1) as "fullInS"
  ${sqlTag('unlogged')}`

/**
 * Takes one request from the caller's quota. Returns 0 if it is allowed, otherwise the time in ms
 * until one would be.
 */
export async function takeQuota(
  database: Database,
  { caller, perSecond, burst }: QuotaRequest,
  timeoutMs: number,
): Promise<number> {
  const intervalS = 1 / perSecond
  const burstToleranceS = (burst - 1) * intervalS
  const params = [caller, intervalS, burstToleranceS]
  const { rows } = await database.query<{ isTaken: boolean; fullInS: number | null }>(
    TAKE_QUOTA_SQL,
    params,
    { timeoutMs, isLosable: true },
  )
  const [row] = rows
  if (row === undefined || row.isTaken) return 0
  // The select does not see a row that was inserted after this statement began.
  return Math.max(1, 1_000 * ((row.fullInS ?? burstToleranceS + intervalS) - burstToleranceS))
}

/**
 * Deletes the rows of callers whose bucket is full. A missing row is equivalent to a full bucket.
 */
export async function purgeQuotas(database: Database): Promise<void> {
  await database.query(`delete from hf.quota where full_at < now() ${sqlTag('unlogged')}`)
}
