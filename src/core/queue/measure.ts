/**
 * Measures each queue, reading a bounded number of rows. It includes the names that this release
 * does not declare, because the workers that declare them may export no metrics, or may be gone.
 *
 * No index orders a queue by age, so the age of its oldest item is estimated from three samples: the
 * first lanes in the order of the index, the lanes whose turn is next, and the earliest timer and lease.
 */
import type { Database } from '../db/database.ts'
import { inMs } from '../db/sql-times.ts'
import { isOwnedSql } from '../db/bucket-fence.ts'
import { MAY_BE_STUCK_SQL, RANK_SQL, STUCK_AFTER_SQL } from './tables.ts'
import { queryWithRelaySettings } from '../db/planner-settings.ts'
import { breakerThresholds, cooldownEndSql, type Queues } from './limits.ts'
import { selectOne } from './periodic-statements.ts'

/** The statuses in which items are counted. */
export const WORK_STATES = ['scheduled', 'ready', 'running', 'blocked', 'parked', 'failed'] as const

/** The items with one name. From 1,000 on, a count is a lower bound. */
export interface QueueCounts extends Readonly<Record<(typeof WORK_STATES)[number], number>> {
  /** The items that keep failing or postponing themselves. They also count under their statuses. */
  readonly stuck: number
  /** The latest error among the stuck items. */
  readonly lastError: string | null
  /** How long the oldest item that is due has waited for a worker, or 0 if there is none. */
  readonly ageMs: number
}

/** True if an item's setbacks span `STUCK_AFTER_SQL`, or began that long ago and a breaker holds it back. */
export const isStuckSql = (table: string, thresholds: string): string => `(
  ${MAY_BE_STUCK_SQL}
  and (
    setback_at - retrying_since >= ${STUCK_AFTER_SQL}
    or retrying_since <= now() - ${STUCK_AFTER_SQL} and ${cooldownEndSql(table, thresholds)} is not null
  )
)`

/**
 * The most rows that one count reads. It is lower than the `COUNT_MAX` of other measurements,
 * because it applies to each name and status.
 */
const ROWS_MAX = 1_000
const LANES_MAX = 200
const NAMES_MAX = 500

/** The columns that identify a lane, in the order of the index of ready items. */
const LANE = `account, ${RANK_SQL}, key`

/** Selects the first items with a status and the name `queue`, in the order of that status's index. */
const scanSql = (table: string, status: string, limit: number, condition = 'true'): string => `(
  select ${LANE}, wake_at
  from hf.${table}
  where name = queue
    and status = '${status}'
    and ${condition}
    and ${isOwnedSql()}
  order by ${status === 'ready' ? `${LANE}, wake_at` : 'wake_at'}
  limit ${limit}
)`

const countSql = (table: string, status: string): string =>
  `(select count(*)::int from ${scanSql(table, status, ROWS_MAX)} as found) as ${status}`

/** Selects when the oldest item became ready, among the first lanes in the order of the index. */
const oldestHeadSql = (table: string): string => `
  -- The first item of each lane. A step skips to the next key, or else rank, or else account.
  with recursive lane(account, rank, key, wake_at, position) as (
    select *, 1
    from ${scanSql(table, 'ready', 1)} as head
    union all
    select head.*, position + 1
    from
      lane,
      lateral (
        ${scanSql(table, 'ready', 1, `account = lane.account and ${RANK_SQL} = lane.rank and key > lane.key`)}
        union all
        ${scanSql(table, 'ready', 1, `account = lane.account and ${RANK_SQL} > lane.rank`)}
        union all
        ${scanSql(table, 'ready', 1, 'account > lane.account')}
        limit 1
      ) as head
    where position < ${LANES_MAX}
  )
  select min(wake_at)
  from lane`

const IN_LANE = `(${LANE}) = (lane.account, lane.rank, lane.key) and wake_at >= lane.from_at`

/** Selects when the oldest item became ready, among the lanes whose turn is next. */
const oldestNextSql = (table: string): string => `
  select min(wake_at)
  from
    -- The first turns of accounts, the first lane of each, and the first item of that lane.
    (
      select *
      from hf.${table}_turn
      where list >= queue
        and list < queue || '!'
      order by list, turn_at
      limit ${LANES_MAX}
    ) as next,
    lateral (
      select next.account, next.rank, next.key, next.from_at
      where not next.has_keys
      union all
      (
        select account, rank, key, from_at
        from hf.${table}_turn
        where list = hf.key_list(next.line, next.account, next.rank, next.version)
          and turn_at >= next.from_at
          and next.has_keys
        order by turn_at
        limit 1
      )
    ) as lane,
    lateral ${scanSql(table, 'ready', 1, IN_LANE)} as head`

/** Counts the stuck items among those whose setbacks span the longest time, and selects the latest error. */
const stuckSql = (table: string): string => `
  select
    count(*)::int as stuck,
    (array_agg(error order by error is null, setback_at desc))[1] as "lastError"
  from (
    select *
    from hf.${table}
    where name = queue
      and ${MAY_BE_STUCK_SQL}
      and ${isOwnedSql()}
    order by setback_at - retrying_since desc, retrying_since
    limit ${ROWS_MAX}
  ) as item
  where ${isStuckSql(table, '$2')}`

/**
 * Selects the `QueueCounts` of each name.
 *
 * - `$1`: the declared names.
 * - `$2`: their `breakerThresholds`.
 */
const measureSql = (table: string): string => `
  -- The names in the table. Each step finds the next one with a single lookup in the primary key.
  with recursive stored(queue, position) as (
    select min(name), 1
    from hf.${table}
    union all
    select (select min(name) from hf.${table} where name > queue), position + 1
    from stored
    where queue is not null
      and position < ${NAMES_MAX}
  )
  select
    queue as name,
    stuck,
    "lastError",
    ${WORK_STATES.map((status) => countSql(table, status)).join(', ')},
    (extract(epoch from now() - least(
      now(),
      (${oldestHeadSql(table)}),
      (${oldestNextSql(table)}),
      (select wake_at from ${scanSql(table, 'scheduled', 1)} as timer),
      (select wake_at from ${scanSql(table, 'running', 1)} as lease)
    )) * 1000)::float8 as "ageMs"
  from
    (
      select queue from stored where queue is not null
      union
      select unnest($1::text[])
    ) as queues,
    lateral (${stuckSql(table)}) as setbacks
  order by queue`

/** Reports the declared and the stored names. @throws HF_DB_* (effect none) after at most `timeoutMs`. */
export async function measureQueues(
  database: Database,
  table: string,
  queues: Queues,
  timeoutMs: number,
): Promise<readonly (QueueCounts & { readonly name: string })[]> {
  const params = [queues.map(({ name }) => name), breakerThresholds(queues)]
  const statement = { text: measureSql(table), params, isPlannedOnce: true }
  const [result] = await queryWithRelaySettings(database, [statement], { timeoutMs })
  // The statement determines the row type.
  return result?.rows as (QueueCounts & { name: string })[]
}

/** `$1` has the names, and `$2` is `withinMs`. */
const remainingSql = (table: string): string => `
  select
    exists (
      select
      from unnest($1::text[]) as queue,
        lateral (
          ${UNFINISHED_STATES.map((status) => scanSql(table, status, 1)).join(' union all ')}
        ) as item
    ) as "hasUnfinished",
    (
      select (extract(epoch from min(wake_at) - now()) * 1000)::float8
      from unnest($1::text[]) as queue,
        lateral (
          ${scanSql(table, 'scheduled', 1, `${IS_SOON} and error is not null`)}
          union all
          -- An item learns only from its timer that the one ahead of it has ended.
          ${scanSql(table, 'blocked', 1, `${IS_SOON} and (error is not null or not hf.${table}_is_blocked(${table}))`)}
        ) as item
    ) as "retryInMs"`

const UNFINISHED_STATES = WORK_STATES.filter((status) => status !== 'failed')
const IS_SOON = `wake_at < ${inMs('$2')}`

/**
 * Says whether these queues have unfinished items, and when the first failed or formerly blocked one is due, if that is
 * within `withinMs`.
 *
 * @throws HF_DB_* (effect none)
 */
export async function findRemainingWork(
  database: Database,
  table: string,
  { names, withinMs }: { readonly names: readonly string[]; readonly withinMs: number },
): Promise<{ readonly hasUnfinished: boolean; readonly retryInMs: number | null }> {
  return selectOne(database, remainingSql(table), names, withinMs)
}

/** Combines the counts of two shards. */
export function addQueueCounts<Counts extends QueueCounts>(one: Counts, other: Counts): Counts {
  const sums = [...WORK_STATES, 'stuck' as const].map((key) => [key, one[key] + other[key]])
  const [ageMs, lastError] = [Math.max(one.ageMs, other.ageMs), one.lastError ?? other.lastError]
  return { ...one, ...Object.fromEntries(sums), ageMs, lastError }
}
