/**
 * The statement that claims items. `docs/design/work-queue.md` shows its effect on real rows.
 *
 * The worker has already read the turns (`turns.ts`) and decided how many items to take from each
 * lane (`limits.ts`). This statement carries out that decision in three parts:
 *
 *   1. It leases the oldest items of each lane.
 *   2. It replaces the turns of each lane by one at the end of its account's line.
 *   3. It replaces the turns of each account by one for each rank, at the end of the queue's line.
 *
 * If it passes over items of a newer version, it also gives them turns in that version's line
 * (`versions.ts`). On a first reading, assume that there are none.
 *
 * All parts read the same snapshot, so a later part still sees the rows that an earlier one has
 * changed, and has to exclude them itself. Every lock skips locked rows, so the statement never
 * waits. `ctid` is the physical address of a row, which finds a locked row again without an index.
 *
 * PostgreSQL checks the conditions again when it locks a row, so an item that another claim has just
 * committed is no longer ready, and is left out.
 */
import { memoize } from './memoize.ts'
import { ATTEMPT_SQL } from './history.ts'
import {
  atMs,
  inMs,
  isHeldSql,
  isOwnedSql,
  RANK_SQL,
  USE_TURN_ORDER_INDEX,
} from '../../db/index.ts'
import type { WorkTable } from './kind.ts'
import { RECHECK_MS } from './limits.ts'
import { TURNS_MAX } from './first-turns.ts'
import { versionLineSql } from './versions.ts'

/** The wait for rows that are locked, usually by another worker's claim. */
export const LOCKED_MS = 20

/** Bounds the newer items that one claim passes over in a lane. The next claim continues from there. */
const PASSED_MAX = 1_000

/** What the statement has done in one line. */
export interface ClaimRow<Item> {
  readonly line: string
  readonly items: readonly Item[]
  /** False if other claims have taken all the turns of one of its lanes, or those of all its accounts. */
  readonly hasTurns: boolean
  /** True if one of its lanes had turns, but no items. */
  readonly hasEmptyLanes: boolean
  /** The number of accounts whose turns it has removed, if it has added none, and otherwise 0. */
  readonly emptiedAccounts: number
}

/**
 * Returns the statement, which serves any number of queues. It selects a `ClaimRow` for each line.
 *
 * - `$1`: `Allotment.lanes` of all queues as JSON. `ordinality` is a lane's position in that list. Each also has:
 *   - `queue`, and the `line` that has its turns. They are equal, unless that is a version line.
 *   - `claim_id`, which becomes the `owner` of its items.
 *   - `declared_version`, the version that the worker declares.
 * - `$2`: `Allotment.accounts` of all queues as JSON, each with its `line`.
 * - `$3`: the length of the worker's leases, in milliseconds.
 */
export const claimSql: (kind: WorkTable) => string = memoize(
  (kind) => `
  -- One time for all new turns, so that the order in which they are added decides between them.
  with moment as materialized (select clock_timestamp() as at),
  ${claimItemsSql(kind)},
  ${rotateLanesSql(kind.table)},
  ${removeAccountTurnsSql(kind.table)},
  ${addAccountTurnsSql(kind.table)},
  ${addVersionTurnsSql(kind.table)}
  select
    line,
    (
      select coalesce(json_agg(claimed order by ordinality, "waitedMs" desc, id), '[]')
      from claimed
      where line = given.line
        -- A blocked item has no owner, and is not returned.
        and owner is not null
    ) as items,
    accounts > 0 and line <> all(array(select line from lane where turns is null)) as "hasTurns",
    line = any(array(
      select line from lane_after where not has_claimed and coalesce(next_at, newer_at) is null
    )) as "hasEmptyLanes",
    case when line = any(array(select name from new_account_turns)) then 0 else accounts end as "emptiedAccounts"
  from
    (select distinct line from visited) as given,
    lateral (select count(distinct account)::int as accounts from account_ranks where line = given.line) as locked`,
)

/** True for the items of the row `lane`. The bound on `wake_at` is T3 in `turns.ts`. */
const IN_LANE = `name = lane.queue
  and status = 'ready'
  and account = lane.account
  and ${RANK_SQL} = lane.rank
  and key = lane.key
  and tenant = lane.tenant
  and wake_at >= lane.from_at`

/**
 * When a blocked item is next examined: after another tenth of its age, within bounds. The item
 * that blocks it does not wake it, so there is no wakeup that could be lost.
 */
const BLOCKED_UNTIL = `clock_timestamp()
  + least(greatest((now() - enqueued_at) / 10, '0.1 seconds'), '5 minutes')`

/**
 * A pseudorandom delay of up to a millisecond for the turn of a held lane. Several accounts can
 * wait for one key until the same time, and the same account must not always be first.
 */
const SHUFFLE_DELAY = `(hashtext(account || "heldUntilMs") & 1023) * interval '1 microsecond'`

/** The delay in milliseconds of the next turn of a lane that no limit holds back. */
const LANE_DELAY_MS = `case
  -- The lane has advanced, and goes to the end of the line.
  when has_claimed or newer_version is not null then 0
  -- The previous claim has skipped the same item. If the transaction that has locked it commits, that adds a turn.
  when skipped_id::text = any(held_before) then ${RECHECK_MS}
  -- Its items are locked by another transaction.
  when ${isOwnedSql()} then ${LOCKED_MS}
  -- Its next item is in a bucket that this shard does not own.
  else ${RECHECK_MS}
end`

/** Returns the time that lies `ms` after the claim, or null if `ms` is null. */
const afterMs = (ms: string): string => `(select at from moment) + ${ms} * interval '1 millisecond'`

const claimItemsSql = ({ table, claimedSql, isBlockedSql }: WorkTable): string => `
  -- Lock the turns of each given lane. A lane has several if items have arrived since it was served.
  -- "turns" is null if another claim has them all. Items are still claimed from such a lane.
  lane as materialized (
    select given.*, turns, held_before, least("fromAt", first_at) as from_at
    from
      rows from (
        json_to_recordset($1::text::json) as (
          queue text, line text, claim_id text, declared_version int,
          account text, tenant text, rank int, key text, scope text, share int,
          "turnAt" timestamptz, "fromAt" timestamptz, "heldUntilMs" float8
        )
      ) with ordinality as given,
      lateral (
        select array_agg(ctid) as turns, min(from_at) as first_at, array_agg(held_by) as held_before
        from (
          select ctid, from_at, held_by
          from hf.${table}_key_turn
          where (name, account, key, tenant, rank) = (given.line, given.account, given.key, given.tenant, given.rank)
            and turn_at >= given."turnAt"
          order by turn_at
          limit ${TURNS_MAX}
          for update skip locked
        ) as own
      ) as taken
  ),

  -- Lock the oldest items of each lane. "share" is the number of slots that the lane was given.
  chosen as materialized (
    select ordinality, line, claim_id, declared_version, rank, oldest.*
    from
      lane,
      lateral (
        select ctid as row_address, wake_at as ready_at, ${isBlockedSql} as is_blocked
        from hf.${table} as item
        where ${IN_LANE}
          and ${isOwnedSql()}
          -- Newer items count toward the share, so that this scan never runs through a backlog of
          -- them. Those exactly at "from_at" do not, because the next turn cannot begin after them
          -- while an item with the same time is waiting.
          and (version <= declared_version or wake_at > lane.from_at)
        order by wake_at, id
        limit share
        for no key update skip locked
      ) as oldest
  ),

  -- Lease the chosen items. One that must wait for another item becomes blocked instead, and so
  -- leaves its lane.
  claimed as (
    update hf.${table} as item
    set status = case when is_blocked then 'blocked' else 'running' end,
      owner = case when not is_blocked then claim_id end,
      wake_at = case when is_blocked then ${BLOCKED_UNTIL} else ${inMs('$3')} end,
      started_at = case when is_blocked then started_at else clock_timestamp() end
    from chosen
    where item.ctid = row_address
      and version <= declared_version
      -- In a sharded service, this keeps the bucket from moving until the commit.
      and ${isHeldSql()}
      -- A restored shard can have old copies of items that have continued on another shard. It
      -- claims nothing until its buckets have been compared with those of the other shards.
      and (select hf.is_ownership_checked())
    returning line, ordinality, name, tenant, id, account, key, owner, rank, bucket, version, failures, crashes,
      error_code as "errorCode",
      ${ATTEMPT_SQL} as attempt,
      retried_ms as "retriedMs",
      ready_at as "readyAt",
      extract(epoch from now() - ready_at) * 1000 as "waitedMs",
      extract(epoch from now() - retrying_since) * 1000 as "retryingMs",
      ${claimedSql}
  )`

/**
 * Selects the item at which the next scan of `lane` begins: the oldest that is not among the claimed
 * `ids` and that this worker could run. After `PASSED_MAX` newer items, it settles for one of those.
 */
const nextItemSql = (table: string): string => `
  select wake_at as next_at, id as next_id, bucket
  from (
    select wake_at, id, bucket, version,
      row_number() over (order by wake_at rows unbounded preceding) as position
    from hf.${table}
    where ${IN_LANE}
      and id <> all(coalesce(ids, '{}'))
    order by wake_at
  ) as item
  where version <= declared_version
    or position > ${PASSED_MAX} and wake_at > lane.from_at
  order by wake_at
  limit 1`

/** Selects the first time and the lowest version of the newer items of `lane` before `next_at`, or nulls. */
const passedItemsSql = (table: string): string => `
  select min(wake_at) as newer_at, min(version) as newer_version
  from (
    select wake_at, version
    from hf.${table}
    where ${IN_LANE}
      and wake_at < coalesce(next_at, 'infinity')
      and version > declared_version
    -- The order makes PostgreSQL use the index of ready items.
    order by wake_at
  ) as item`

const rotateLanesSql = (table: string): string => `
  -- Remove the turns that "lane" has locked.
  old_key_turns as (
    delete from hf.${table}_key_turn
    where ctid = any(array(select unnest(turns) from lane))
  ),

  -- What is left in each of those lanes.
  lane_after as materialized (
    select lane.*, ids is not null as has_claimed, is_held, next_at, bucket, newer_at, newer_version,
      -- The next item, if it would have been claimed but for another transaction's lock.
      case when has_room or next_at < last_at then next_id end as skipped_id
    from lane
    -- The items that have left the lane. If fewer than its share have started, its key has room.
    cross join lateral (
      select array_agg(id) as ids, count(owner) = share and "heldUntilMs" is not null as is_held,
        count(*) < share as has_room, max("readyAt") as last_at
      from claimed
      where ordinality = lane.ordinality
    ) as served
    left join lateral (${nextItemSql(table)}) as remaining on true
    cross join lateral (${passedItemsSql(table)}) as passed
    where turns is not null
  ),

  -- Add one turn for each lane that has a next item. If a limit or a circuit breaker now holds its
  -- key back, the turn lies in the future, and "held_by" lets a wakeup find it. Otherwise
  -- "held_by" names a skipped item, so that the transactions that keep locking it can give way.
  new_key_turns as (
    insert into hf.${table}_key_turn (name, account, rank, tenant, key, from_at, held_by, turn_at)
    select line, account, rank, tenant, key, next_at,
      case when is_held then scope else skipped_id::text end,
      case
        when is_held then ${atMs('"heldUntilMs"')} + ${SHUFFLE_DELAY}
        else ${afterMs(LANE_DELAY_MS)}
      end
    from lane_after
    where next_at is not null
    -- The lanes that got the fewest slots are first next time.
    order by share, ordinality
    returning name as line, account, rank, turn_at
  )`

const removeAccountTurnsSql = (table: string): string => `
  -- The given accounts, in the order of their turns.
  visited as materialized (
    select *
    from rows from (
      json_to_recordset($2::text::json) as (line text, account text, "turnAt" timestamptz, "delayMs" float8)
    ) with ordinality
  ),

  -- Lock the turns of those accounts, and group them by rank. The turns of all ranks move together,
  -- so an account gains nothing by using several priorities.
  account_ranks as materialized (
    select line, account, taken.*
    from
      visited as given,
      lateral (
        select rank, array_agg(ctid) as turns, min(from_at) as first_at
        from (
          select ctid, rank, from_at
          from hf.${table}_account_turn
          where name = given.line
            and account = given.account
            and turn_at >= given."turnAt"
          order by turn_at
          limit ${TURNS_MAX}
          for update skip locked
        ) as own
        group by rank
      ) as taken
  ),

  -- Remove the turns that "account_ranks" has locked.
  old_account_turns as (
    delete from hf.${table}_account_turn
    where ctid = any(array(select unnest(turns) from account_ranks))
  )`

const addAccountTurnsSql = (table: string): string => `
  -- For each account and rank, find the earliest turn of a lane that exists after this statement.
  -- It is either a new turn, or the first one that this statement has not removed.
  first_key_turns as materialized (
    select line, account, rank, min(turn_at) as from_at
    from (
      select *
      from new_key_turns
      union all
      select line, account, rank, turn_at
      from
        account_ranks,
        lateral (
          select turn_at
          from hf.${table}_key_turn
          where (name, account, rank) = (account_ranks.line, account_ranks.account, account_ranks.rank)
            and turn_at >= first_at
            and ${USE_TURN_ORDER_INDEX}
            and ctid not in (select unnest(turns) from lane)
          order by turn_at
          limit 1
        ) as remaining
    ) as keys
    group by line, account, rank
  ),

  -- Add one turn for each account and rank that still has lanes, no earlier than its first lane.
  -- An account that was served or has a "delayMs" goes to the end of the line. Any other keeps its
  -- place, because "greatest" ignores null. So keys that are held back cost an account no turn.
  new_account_turns as (
    insert into hf.${table}_account_turn (name, account, rank, from_at, turn_at)
    select line, account, rank, from_at,
      greatest(from_at, "turnAt", ${afterMs('coalesce("delayMs", case when is_served then 0 end)')})
    from
      first_key_turns join visited using (line, account),
      lateral (select (line, account) in (select line, account from claimed) as is_served) as outcome
    order by is_served, ordinality
    returning name
  )`

const addVersionTurnsSql = (table: string): string => `
  -- The new turn of a lane does not reach the items that were passed over, so they get another.
  version_key_turns as (
    insert into hf.${table}_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select ${versionLineSql('queue', 'newer_version')}, account, rank, tenant, key, newer_at, (select at from moment)
    from lane_after
    where newer_version is not null
    returning name, account, rank, turn_at
  ),

  -- Give their accounts turns in the same line.
  version_account_turns as (
    insert into hf.${table}_account_turn (name, account, rank, from_at, turn_at)
    select name, account, rank, turn_at, turn_at
    from version_key_turns
  )`
