/**
 * Leases with fencing tokens, which give one process at a time the exclusive right to do some work.
 *
 * A lease is a row with an expiry time and a fencing token. Each acquisition increases the token,
 * and the holder must renew the lease before it expires. Expiry uses the database's clock, so clock
 * skew between processes does not matter. The holder uses its own monotonic clock only to decide
 * when it must stop.
 *
 * Invariants:
 *   database-clock-expires-leases: Only the database's clock decides that a lease has expired.
 *   holder-stops-before-expiry: A holder stops before the database expires its lease: the local deadline is measured
 *     from before the request was sent, and is shorter than the lease by a safety margin.
 *   lease-tokens-never-decrease: The token for a name never decreases. A renewal keeps it and every other acquisition
 *     increases it, even when the previous holder reacquires its own expired lease.
 *   lease-rows-are-never-deleted: Rows are never deleted, because the token would then restart from a lower value.
 *   failover-never-reissues-tokens: The high bits of a token hold the WAL timeline. After a failover that lost the
 *     latest grants, the new primary therefore cannot reissue a token that the old primary issued. Where the WAL
 *     functions are unavailable, a new token is the previous one plus 1. `lease-tokens-never-decrease` still holds, in
 *     any mix of holders with and without the functions, but `failover-never-reissues-tokens` does not.
 *   renewals-never-wait-for-fences: A renewal updates no key column, so it never waits for a transaction that holds the
 *     row `for key share`, as a fencing check does. A takeover changes the unique key `(name, token)`, so it does wait.
 *
 * A released lease expires at '-infinity', which lets the next holder distinguish a release from a
 * crash.
 *
 * The acquire statement reads before it inserts, because `on conflict` locks a row even when its
 * condition is false. Every standby process would otherwise lock the active leases and delay their
 * renewal.
 *
 * Rejected alternatives: session-level advisory locks, which are lost with a pooled connection and
 * provide no fencing token, and expiry based on a process's clock.
 */
import { Deadline } from '../../base/time/deadline.ts'
import { assert } from '../../base/errors/assert.ts'
import { isHoldfastError } from '../../base/errors/error.ts'
import type { Database } from '../database.ts'
import type { Clock, World } from '../../base/world/world.ts'
import { sqlTag } from '../statement-tags.ts'

/** Grants the exclusive right to the named work until `deadline`. */
export interface Lease {
  readonly name: string
  /**
   * The fencing token, which is higher than all earlier tokens for this name. It accompanies all
   * work done under the lease.
   */
  readonly token: bigint
  /** The time at which the holder must stop unless it has renewed the lease. */
  readonly deadline: Deadline
  /**
   * True if the lease was just taken over from a holder that never released it. The work may have
   * crashed that holder.
   */
  readonly isInherited: boolean
}

/** Acquires and releases leases for one holder, which is a single run of a process. */
export interface LeaseStore {
  /**
   * Renews the named leases that this holder has and acquires those that are free. Returns the
   * leases that it now holds. A name that is missing from the result belongs to another holder.
   * Newly acquired leases have tokens above `tokenBase`, which defaults to 0.
   */
  acquire(names: readonly string[], tokenBase?: bigint): Promise<readonly Lease[]>
  /**
   * Releases leases so that the next holder does not have to wait for them to expire. Ignores
   * leases that were already lost.
   */
  release(leases: readonly Lease[]): Promise<void>
}

/** Configures a lease store. */
export interface LeaseStoreOptions {
  readonly database: Database
  readonly clock: Clock
  /**
   * A random ID for each run of a process, so that a restarted process does not keep leases whose
   * state it has lost.
   */
  readonly holder: string
  /** How long a lease lasts without renewal, in ms. Renew it at least three times per period. */
  readonly ttlMs: number
  /** The timeout of a request for leases, in ms. @defaultValue `ttlMs` */
  readonly timeoutMs?: number
}

/** The fraction of the TTL by which a holder stops early, to allow for clock drift. */
const SAFETY_MARGIN_RATIO = 0.1

/** Maximum number of leases that one statement may request. */
const NAMES_MAX = 10_000

/**
 * How long to avoid the WAL functions after they fail, because each failure adds a line to the
 * server's log.
 */
const WAL_RETRY_MS = 600_000

interface LeaseRow {
  readonly name: string
  readonly token: string
  readonly isInherited: boolean
}

/** Returns the time at which a holder must stop. Call it before the request is sent (holder-stops-before-expiry). */
export function localDeadline(clock: Clock, ttlMs: number): Deadline {
  return Deadline.in(clock, ttlMs * (1 - SAFETY_MARGIN_RATIO))
}

/** Creates a lease store in the service's database. */
export function createLeaseStore(options: LeaseStoreOptions): LeaseStore {
  const { database, clock, holder, ttlMs, timeoutMs = ttlMs } = options
  let walRetry = Deadline.in(clock, 0)
  const grant = async (params: readonly unknown[]): Promise<readonly LeaseRow[]> => {
    const run = async (text: string): Promise<readonly LeaseRow[]> =>
      (await database.query<LeaseRow>(text, params, { timeoutMs })).rows
    if (!walRetry.hasPassed()) return run(ACQUIRE_WITHOUT_WAL)
    try {
      return await run(ACQUIRE)
    } catch (error) {
      // Hosting providers reject the functions with different SQLSTATEs. If the statement works
      // without them, they were the cause.
      if (!isHoldfastError(error, 'HF_DB_STATEMENT_FAILED')) throw error
      const granted = await run(ACQUIRE_WITHOUT_WAL)
      walRetry = Deadline.in(clock, WAL_RETRY_MS)
      return granted
    }
  }
  return {
    async acquire(names, tokenBase = 0n) {
      assert(names.length <= NAMES_MAX, `at most ${NAMES_MAX} leases are requested at once`)
      if (names.length === 0) return []
      const deadline = localDeadline(clock, ttlMs)
      const rows = await grant([names.toSorted(), holder, ttlMs, String(tokenBase)])
      return rows.map((row) => ({ ...row, token: BigInt(row.token), deadline }))
    },
    async release(leases) {
      if (leases.length === 0) return
      const tokens = leases.map((each) => each.token.toString())
      await database.query(RELEASE, [leases.map((each) => each.name), tokens, holder])
    },
  }
}

/**
 * Expires all leases in an exclusive database and returns their number. Call it once at startup.
 * All existing holders are earlier processes that have exited, so there is no need to wait for
 * their leases to expire.
 */
export async function expireAllLeases(database: Database): Promise<number> {
  assert(database.exclusive, 'all leases are expired at once only in an exclusive database')
  const { rowCount } = await database.query(
    `update hf.lease set expires_at = 'epoch' where expires_at >= clock_timestamp()`,
  )
  return rowCount
}

/** Selects when the leases of leaders expire, as `ms` since the Unix epoch. The simulator uses it. */
export const SELECT_LEADER_EXPIRIES = `select (extract(epoch from expires_at) * 1000)::float8 as ms
  from hf.lease where name not like 'relay:%' and isfinite(expires_at)`

// Rows are locked in name order so that two processes cannot deadlock.
const buildAcquireSql = (timelineBits: string): string => `
  with timeline as (select ${timelineBits} + $4::bigint as base),
  mine as (
    select name from hf.lease
    where name = any($1::text[]) and holder = $2 and expires_at >= clock_timestamp()
    order by name for no key update),
  renewed as (
    update hf.lease set expires_at = clock_timestamp() + $3::float8 * interval '1 millisecond'
    where name in (select name from mine)
    returning name, token),
  vacant as (
    select wanted.name, exists (
        select 1 from hf.lease old where old.name = wanted.name and old.expires_at > '-infinity') as is_inherited
    from unnest($1::text[]) as wanted(name)
    where wanted.name not in (select name from renewed) and not exists (
      select 1 from hf.lease taken
      where taken.name = wanted.name and taken.expires_at >= clock_timestamp())
    order by wanted.name),
  taken as (
    insert into hf.lease as old (name, holder, token, expires_at)
    select name, $2, base + 1, clock_timestamp() + $3::float8 * interval '1 millisecond'
    from vacant, timeline
    on conflict (name) do update set
      holder = excluded.holder,
      token = greatest(old.token + 1, excluded.token),
      expires_at = clock_timestamp() + $3::float8 * interval '1 millisecond'
      where old.expires_at < clock_timestamp()
    returning name, token)
  select name, token::text, false as "isInherited" from renewed
  union all select name, token::text, is_inherited from taken join vacant using (name)
  ${sqlTag('acquire-leases')}`

const ACQUIRE = buildAcquireSql(
  `coalesce(('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::bigint << 32, 0)`,
)

const ACQUIRE_WITHOUT_WAL = buildAcquireSql('0::bigint')

const RELEASE = `
  update hf.lease set expires_at = '-infinity'
  from unnest($1::text[], $2::bigint[]) as mine(name, token)
  where lease.name = mine.name and lease.token = mine.token and lease.holder = $3`

/**
 * A system other than the database that grants the leases of leaders. It is opened once per leader.
 * `scope` has the parts of a key before the lease's name.
 */
export type ExternalLeases = (options: {
  readonly world: World
  readonly ttlMs: number
  readonly scope: readonly string[]
}) => {
  /** Records which database a name belongs to. @throws HF_CONFIG_INVALID if it belongs to another one. */
  claim(name: string, databaseIdentity: string): Promise<void>
  storeFor(holder: string): LeaseStore
}
