/**
 * Leases: who may act alone, for how long, and with which number to prove it.
 *
 * Intuition: the row of a lease is a chair with a clock above it. Whoever sits down draws a number
 * that is higher than every number before it; whoever stays must wind the clock. The clock hangs at
 * the database, so that the clocks of the processes do not matter; the holder only measures, on its
 * own monotonic clock, how long it may still believe that it sits.
 *
 * Invariants:
 *   L1. Only the database's clock decides that a lease has expired.
 *   L2. A holder stops believing before the database does: its deadline counts from before the request
 *       was sent, and is shorter than the lease by a margin.
 *   L3. The token of a name only grows. A renewal keeps it, everything else raises it: a lease that
 *       expired gets a new token even if its old holder takes it again.
 *   L4. Rows are never deleted, or the next token would start again from below.
 *   L5. A token carries the timeline of the write-ahead log in its high bits: after a fail-over that
 *       lost the last grants, the new primary cannot grant a number that the old one gave away.
 *       Where the WAL functions are unavailable, a new token is the previous one plus 1. L3 still holds,
 *       in any mix of holders with and without the functions, but L5 does not.
 *   L6. A renewal touches no key column, so that it never waits for a transaction that holds the row
 *       `for key share`, as a fence does; a takeover changes `(name, token)`, which is unique, and waits.
 *
 * What was given back expired at '-infinity'. So whoever takes a lease can tell whether its last holder has died.
 *
 * The statement reads before it takes: `on conflict` would lock the rows of living holders, too, even
 * where its condition is false, and every process that stands by would hinder every renewal.
 *
 * Rejected: advisory locks of the session, which die with a pooled connection and prove nothing to
 * the store; expiry by the clock of a process.
 */
import { Deadline } from '../time/index.ts'
import { assert, isHoldfastError } from '../errors/index.ts'
import type { Database } from '../db/index.ts'
import type { Clock } from '../world/index.ts'

/** The right to act alone under a name, until its deadline. */
export interface Lease {
  readonly name: string
  /** Higher than every token of the name before it; travels with whatever is done under the lease. */
  readonly token: bigint
  /** When to stop by itself, if no renewal succeeds before. */
  readonly deadline: Deadline
  /** True if it has just been taken from a holder who never gave it back: he may have died of what he did. */
  readonly isInherited: boolean
}

/** Grants leases to one holder, which is one start of one process. */
export interface LeaseStore {
  /**
   * Renews what the holder has and takes what nobody has. Gives every lease that is held now: a name
   * that is missing belongs to somebody else.
   */
  acquire(names: readonly string[]): Promise<readonly Lease[]>
  /** Gives leases back, so that the next holder need not wait. What was lost meanwhile is left alone. */
  release(leases: readonly Lease[]): Promise<void>
}

/** What a lease store is made of. */
export interface LeaseStoreOptions {
  readonly database: Database
  readonly clock: Clock
  /** Random for each start of a process: a restart must not inherit what it forgot. */
  readonly holder: string
  /** How long a lease lives without renewal, in ms. Renew at least three times as often. */
  readonly ttlMs: number
}

/** The share of the ttl by which a holder stops early: covers clocks that do not run equally fast. */
const MARGIN_SHARE = 0.1

/** Names that one statement may ask for. */
const NAMES_MAX = 10_000

/** How long the WAL functions are left alone after they failed. Each failure is a line in the server's log. */
const WAL_RETRY_MS = 600_000

interface Granted {
  readonly name: string
  readonly token: string
  readonly isInherited: boolean
}

/** Leases in a service's own database. */
export function databaseLeases(options: LeaseStoreOptions): LeaseStore {
  const { database, clock, holder, ttlMs } = options
  let walRetry = Deadline.in(clock, 0)
  const grant = async (params: readonly unknown[]): Promise<readonly Granted[]> => {
    const run = async (text: string): Promise<readonly Granted[]> =>
      (await database.query<Granted>(text, params, { timeoutMs: ttlMs })).rows
    if (!walRetry.hasPassed()) return run(ACQUIRE_WITHOUT_WAL)
    try {
      return await run(ACQUIRE)
    } catch (error) {
      // Hosts refuse the functions with different SQLSTATEs. If the statement works without them, they were the cause.
      if (!isHoldfastError(error, 'HF_DB_STATEMENT_FAILED')) throw error
      const granted = await run(ACQUIRE_WITHOUT_WAL)
      walRetry = Deadline.in(clock, WAL_RETRY_MS)
      return granted
    }
  }
  return {
    async acquire(names) {
      assert(names.length <= NAMES_MAX, `at most ${NAMES_MAX} leases are asked for at once`)
      if (names.length === 0) return []
      const deadline = Deadline.in(clock, ttlMs * (1 - MARGIN_SHARE))
      const rows = await grant([names.toSorted(), holder, ttlMs])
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
 * Expires every lease of a database that nobody else can have open, and counts them. Call it once,
 * at start: all holders are earlier processes, which are dead, and waiting for them is idle.
 */
export async function vacate(database: Database): Promise<number> {
  assert(database.exclusive, 'only an exclusive database has no other living holder')
  const { rowCount } = await database.query(
    `update hf.lease set expires_at = 'epoch' where expires_at >= clock_timestamp()`,
  )
  return rowCount
}

// Rows are locked in the order of their names, so that two processes cannot lock each other out.
const acquiring = (tokenBase: string): string => `
  with timeline as (select ${tokenBase} as base),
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
  union all select name, token::text, is_inherited from taken join vacant using (name)`

const ACQUIRE = acquiring(
  `coalesce(('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::bigint << 32, 0)`,
)

const ACQUIRE_WITHOUT_WAL = acquiring('0::bigint')

const RELEASE = `
  update hf.lease set expires_at = '-infinity'
  from unnest($1::text[], $2::bigint[]) as mine(name, token)
  where lease.name = mine.name and lease.token = mine.token and lease.holder = $3`
