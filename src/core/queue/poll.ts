/**
 * The poll, with which a worker finds work. It claims no item.
 *
 * A poll makes items ready whose `wake_at` has passed. That column is the end of the lease of a running
 * item, and the timer of a scheduled, blocked or parked one. A sweep is a poll that scans from the
 * beginning of time.
 *
 * Invariants:
 *   database-clock-expires-timers: Only the database's clock decides that a timer or a lease has expired.
 *   polls-skip-dead-index-entries: Except in a sweep, every scan starts where the previous one found the earliest work.
 *     It thus skips the dead index entries that vacuum cannot remove while a transaction has an old snapshot.
 *   overdue-timers-pin-no-scan: The timers that a poll has had to leave, such as those of locked items, get a span of
 *     their own. The scans of later polls and claims skip the time between that span and the present.
 */
import { appendRecordSql, expiredRecordSql } from './history.ts'
import { atMs, epochMs } from '../db/sql-times.ts'
import type { Database } from '../db/database.ts'
import { isHeldSql } from '../db/bucket-fence.ts'
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { queryAllByIndex } from '../db/planner-settings.ts'
import { sqlTag } from '../db/statement-tags.ts'
import { isHeldVersionSql } from '../db/tables/copies.ts'
import {
  CRASHES_PARKED,
  type HeldAccount,
  PARKED_BY_CRASHES,
  selectHeldAccounts,
} from './crashes.ts'
import type { DeclaredQueue, ExpiredItem, WorkTable } from './kind.ts'
import { LEASE_EXPIRED } from './lease-duration.ts'
import { memoize } from './memoize.ts'
import { isRenewedSql } from './renewals.ts'
import { RENEWAL_MS_MAX, setStatusSql } from './transitions.ts'
import { BATCH_ROWS } from './periodic-statements.ts'
import { firstTurnsSql, MAY_WAKE, namesOf, queuesSql, timersSql, versionsOf } from './work-scans.ts'

/**
 * How far the start of a scan stays behind the clock. A row becomes visible only when it commits,
 * which is after its time was written. A sweep finds the rows that took longer to commit.
 */
export const COMMIT_MARGIN_MS = 2_000
const COMMIT_MARGIN_SQL = `interval '${COMMIT_MARGIN_MS} ms'`

/** What a poll has done and found. */
export interface Poll {
  /** The number of items whose status it has changed, and their distinct names. */
  readonly wokenCount: number
  readonly wokenNames: readonly string[]
  /** Those among them whose leases had expired. */
  readonly expired: readonly ExpiredItem[]
  /**
   * The names of the items that this worker is not running, and whose leases have expired or are about to. It is empty
   * if `mayTakeOver` was true.
   */
  readonly lateNames: readonly string[]
  /** Where the next poll's scans can begin. Nothing that it may wake is due earlier, except in `overdue`. */
  readonly timersFromMs: number
  /** The span of the earlier timers and leases, without its end (overdue-timers-pin-no-scan). */
  readonly overdue: { readonly fromMs: number; readonly untilMs: number } | null
  /** The time until the next timer, if that is within a second. */
  readonly dueInMs: number | null
  readonly heldAccounts: readonly HeldAccount[]
  /** The first turn of each line that has any, if it was a sweep. The times are by the database's clock. */
  readonly firstTurns: readonly {
    readonly name: string
    readonly line: string
    readonly firstMs: number
  }[]
  readonly nowMs: number
}

const QUEUES = queuesSql('$1', '$6')

/** Has a row for each queue and each span of time that the poll scans. */
const SPANS = `${QUEUES}, unnest($2::float8[], $7::float8[]) as spans(from_ms, until_ms)`

/** Returns the condition for a time in the current span, and up to `end`. */
const isInSpanUntil =
  (end: string) =>
  (column: string): string =>
    `${column} between ${atMs('from_ms')} and least(${atMs('until_ms')} - interval '1 us', ${end})`

/** True if an item has crashed too often, including the crash that this poll counts. */
const IS_PARKING = `item.crashes + is_crash::int >= ${CRASHES_PARKED}`

const SET_READY_OR_PARKED = setStatusSql(
  `case when ${IS_PARKING} then 'parked' else 'ready' end`,
  `case when not ${IS_PARKING} then clock_timestamp() end`,
)

/**
 * Returns the update that makes the items in `due` ready, for which a trigger adds their turns, or parks them after too
 * many crashes. `message` explains the end of a lease in the history.
 */
export const wakeSql = ({ table }: WorkTable, message: string): string => `
  update hf.${table} as item
  set crashes = crashes + is_crash::int,
    error = case when ${IS_PARKING} then '${PARKED_BY_CRASHES}' else error end,
    error_pattern = case when ${IS_PARKING} then hf.error_pattern('${PARKED_BY_CRASHES}') else error_pattern end,
    -- An expired lease is an interrupted attempt, which its own worker could not record.
    error_code = case when item.owner is null then error_code else 'HF_LEASE_EXPIRED' end,
    attempt_history = (
      select ${appendRecordSql('attempt_history', 'record')}
      from (select ${expiredRecordSql(message)} as record ${OPTIMIZATION_FENCE}) as expired
    ),
    ${SET_READY_OR_PARKED}
  from due
  where item.ctid = row_address
    and ${isHeldSql()}
  returning name, id, status, was_leased, is_crash`

/** Locks the expired timers, and the expired leases that this worker may take over. */
const dueTimersSql = (kind: WorkTable): string =>
  timersSql(kind, {
    from: SPANS,
    isInRange: isInSpanUntil('now()'),
    condition: `${MAY_WAKE}
      and (
        status <> 'running'
        or $5::boolean
          and id <> all($4::uuid[])
          and not ${isRenewedSql(kind, 'now()')}
          and not (${kind.wouldWaitSql ?? 'false'})
      )`,
    limit: `${BATCH_ROWS} for no key update skip locked`,
  })

const LATE_UNTIL = `now() + interval '${RENEWAL_MS_MAX} ms'`

/** Has each name's first lease that has expired or is about to, unless this worker is running its item. */
const lateLeasesSql = (kind: WorkTable): string =>
  timersSql(
    { table: kind.table },
    {
      from: SPANS,
      isInRange: isInSpanUntil(LATE_UNTIL),
      condition: `waiting = 'running'
        and not ${isHeldVersionSql()}
        and not ${isRenewedSql(kind, LATE_UNTIL)}
        and id <> all($4::uuid[])`,
    },
  )

const OVERDUE_UNTIL = `now() - ${COMMIT_MARGIN_SQL}`

/**
 * Has the first or last timers and leases that the next poll still has to reach. The expired lease of a newer
 * item is not among them, and so stops counting against the limits.
 */
const overdueTimersSql = (kind: WorkTable, order?: 'desc'): string =>
  timersSql(kind, {
    from: SPANS,
    isInRange: isInSpanUntil(OVERDUE_UNTIL),
    condition: `(${MAY_WAKE} or ${isRenewedSql(kind, 'now()')})`,
    ...(order && { order }),
  })

const isDueSoonSql = (column: string): string =>
  `${column} > now() and ${column} < now() + interval '1 second'`

/**
 * Wakes the items that are due, and selects most of a `Poll`. The parameters are those of `PollRequest`:
 * `$1` and `$6` are the names and versions of `queues`, `$2` and `$7` the starts and ends of the spans,
 * `$3` is `worker`, `$4` is `running` and `$5` is `mayTakeOver`.
 */
const pollSql = memoize(
  (kind: WorkTable) => `
  -- Lock the items whose timers or leases have expired.
  with due as materialized (
    select
      address as row_address,
      -- A lease without an owner has only waited for a function to stop ("abandoned-functions.ts").
      owner is not null as was_leased,
      -- An owner begins with the ID of its worker. Timers and released leases have no owner.
      coalesce(not starts_with(owner, $3), false) as is_crash
    from ${dueTimersSql(kind)}
  ),

  woken as (${wakeSql(kind, LEASE_EXPIRED)})

  -- The scans below still see the items as they were before this statement.
  select
    (select count(*)::int from woken) as "wokenCount",
    (select coalesce(json_agg(distinct name), '[]') from woken) as "wokenNames",
    (
      select coalesce(json_agg(woken order by id), '[]')
      from woken
      where was_leased
    ) as expired,
    (
      select coalesce(json_agg(distinct name), '[]')
      from ${lateLeasesSql(kind)}
      where not $5
    ) as "lateNames",
    ${epochMs(OVERDUE_UNTIL)} as "timersFromMs",
    (
      select json_build_object(
        'fromMs', ${epochMs('min(due_at)')},
        'untilMs', (
          select least(${epochMs('max(due_at)')} + 1, ${epochMs(OVERDUE_UNTIL)})
          from ${overdueTimersSql(kind, 'desc')}
        )
      )
      from ${overdueTimersSql(kind)}
      having count(*) > 0
    ) as overdue,
    (
      select (extract(epoch from min(due_at) - now()) * 1000)::float8
      from ${timersSql(kind, { from: QUEUES, isInRange: isDueSoonSql, condition: 'true' })}
    ) as "dueInMs"
  ${sqlTag('job-poll')}`,
)

/**
 * Selects the rest of a `Poll`. It is a second statement, so that it sees the crashes and the turns of the first.
 * `$1` and `$2` are the names and versions of the queues to sweep.
 */
const afterPollSql = memoize(
  ({ table }) => `
  select
    (
      select coalesce(json_agg(held), '[]')
      from (${selectHeldAccounts(table)}) as held
    ) as "heldAccounts",
    (
      select coalesce(json_agg(json_build_object('name', wanted, 'line', line, 'firstMs', ${epochMs('turn_at')})), '[]')
      from ${firstTurnsSql(table, queuesSql('$1', '$2'))}
    ) as "firstTurns",
    ${epochMs('clock_timestamp()')} as "nowMs"
  ${sqlTag('job-poll')}`,
)

/** Selects what a poll makes ready. */
export interface PollRequest {
  readonly queues: readonly DeclaredQueue[]
  /** Where the scans begin: `timersFromMs` of the previous poll, or `-Infinity` in a sweep. */
  readonly fromMs: number
  /** That of the previous poll, unless this is a sweep. */
  readonly overdue?: Poll['overdue']
  /**
   * The ID of the polling worker. An expired lease that it owns is not counted as a crash, because
   * the worker is still running.
   */
  readonly worker: string
  /**
   * The IDs of the items that the worker is running. It keeps them even if their leases have
   * expired.
   */
  readonly running: readonly string[]
  /**
   * True if items with expired leases are made ready. It is false just after a start or a database
   * outage, when their owners may be alive and have had no chance to renew them.
   */
  readonly mayTakeOver: boolean
}

/** Makes the items ready whose timers or leases have expired. */
export async function poll(
  database: Database,
  kind: WorkTable,
  request: PollRequest,
): Promise<Poll> {
  const { queues, fromMs, overdue, worker, running, mayTakeOver } = request
  const spans = [...(overdue ? [overdue] : []), { fromMs, untilMs: Infinity }]
  const [starts, ends] = [spans.map((each) => each.fromMs), spans.map((each) => each.untilMs)]
  const params = [namesOf(queues), starts, worker, running, mayTakeOver, versionsOf(queues), ends]
  const swept = fromMs === -Infinity ? queues : []
  const results = await queryAllByIndex(
    database,
    [
      { text: pollSql(kind), params, isPlannedOnce: true },
      {
        text: afterPollSql(kind),
        params: [namesOf(swept), versionsOf(swept)],
        isPlannedOnce: true,
      },
    ],
    {},
  )
  return Object.assign({}, ...results.map(({ rows }) => rows[0]))
}
