/**
 * Changes the status of an item. Most exports are assignments for the `set` clause of an update, so
 * that every kind of work keeps the columns consistent in the same way.
 *
 * `docs/design/work-queue.md` has a diagram of the changes.
 */
import { appendRecordSql, type AttemptRecord } from './history.ts'
import type { Code } from '../base/errors/code.ts'
import { atMs, inMs } from '../db/sql-times.ts'
import type { Database } from '../db/database.ts'
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { CRASHES_PARKED } from './crashes.ts'
import type { Lease, Outcome } from './kind.ts'
import { setErrorSql } from './error-pattern.ts'

/** A live worker renews its leases within this time after the database has returned. */
export const RENEWAL_MS_MAX = 5_000

/**
 * Returns the assignment that makes a lease last for at least `ms` from now. `row` is the alias of
 * the table, and `ms` is a SQL expression.
 */
export function renewSql(row: string, ms: string): string {
  return `wake_at = greatest(${row}.wake_at, ${inMs(ms)})`
}

/**
 * Sets the status and the columns that follow from it. Both arguments are SQL expressions. A canceled
 * item that does not stay `running` becomes `canceled`, so nothing can make it run again.
 */
export function setStatusSql(status: string, wakeAt = 'clock_timestamp()'): string {
  const isFinal = `next_status in ('completed', 'failed', 'canceled')`
  return `(status, owner, wake_at, expires_at) = (
    select
      next_status,
      null::text,
      case when not ${isFinal} then ${wakeAt} end,
      case when ${isFinal} then ${inMs('retention_ms')} end
    from (
      select case when is_canceled and ${status} <> 'running' then 'canceled' else ${status} end as next_status
      ${OPTIMIZATION_FENCE}
    ) as next
  )`
}

/**
 * Cancels an unfinished item. A running item is only marked, so it counts against the limits until
 * its attempt has stopped.
 */
export const CANCEL_SQL: string = `is_canceled = true,
  status = case when status = 'running' then 'running' else 'canceled' end,
  expires_at = case when status <> 'running' then ${inMs('retention_ms')} end`

/** An item that is ready already keeps its place in its lane. Any other goes to the end. */
const RETRIED_WAKE_AT = `case status when 'ready' then wake_at else clock_timestamp() end`

/**
 * Makes an item ready, and gives it all of its attempts again. If crashes have parked it, its count
 * stays just below the limit, so that one more crash parks it again.
 */
export const RETRY_SQL: string = `${setStatusSql(`'ready'`, RETRIED_WAKE_AT)},
  failures = 0,
  retrying_since = null,
  retried_ms = 0,
  crashes = least(crashes, ${CRASHES_PARKED - 1})`

/** True for an item that waits for an operator to find out whether it has taken effect. */
export const IS_OUTCOME_UNKNOWN_SQL = `(status = 'parked' and error_code is not distinct from 'HF_OUTCOME_UNKNOWN')`

/** The part of an error that says that its function has not stopped. */
export const STILL_RUNNING = 'its function has ignored `signal` and is still running'

/** True for an item whose function is overdue or abandoned (`function-runner.ts`). */
export const IS_STILL_RUNNING_SQL: string = `(status = 'running' and (
  owner is null or coalesce(setback_at >= started_at and strpos(error, '${STILL_RUNNING}') > 0, false)
))`

/** How an attempt ends that has not completed its item. */
export interface Release {
  /**
   * The item's next status. `ready` hands it over to another worker. `running` is for a function
   * that has not stopped (`abandoned-functions.ts`).
   */
  readonly status: 'ready' | 'running' | 'scheduled' | 'parked' | 'failed' | 'canceled'
  /**
   * When the item becomes ready again: the later of a delay, and a time since the Unix epoch by the database's clock.
   *
   * @defaultValue now, or never for a parked item
   */
  readonly due?: { readonly inMs?: number; readonly atMs?: number }
  /** The error to store. An empty string clears it. @defaultValue the stored error */
  readonly error?: string | undefined
  /** Says how the attempt has ended. Later decisions read it instead of `error`. @defaultValue the stored code */
  readonly code?: Code
  /** What is added to the history. It is absent if no code of the application has started. */
  readonly record?: AttemptRecord | undefined
  /** True if it counts toward `retry.maxAttempts`. */
  readonly isFailure?: boolean
  /**
   * How much of `retry.maxDuration` the item has used so far. The delay until `due` is added to it.
   * If it is absent, neither this attempt nor the delay counts.
   */
  readonly retriedMs?: number
  /**
   * The item's new number of crashes in a row. Set it if the attempt has crashed another process,
   * such as the consumer of an event.
   */
  readonly crashes?: number
  /** Moves the item to the lane of this key. @defaultValue its key */
  readonly key?: string
}

/** The columns of a `Release` that `toReleaseRow` has converted, for `json_to_record`. */
export const RELEASE_COLUMNS = `to_status text, at_ms float8, in_ms float8, new_error text,
  is_failure boolean, used_ms float8, new_crashes int, new_key text, new_code text, new_record jsonb`

/** Converts a release to an object with `RELEASE_COLUMNS`. */
export function toReleaseRow({
  status,
  due,
  error,
  isFailure,
  retriedMs,
  crashes,
  key,
  code,
  record,
}: Release): object {
  const times = (due !== undefined || status !== 'parked') && {
    at_ms: due?.atMs ?? 0,
    in_ms: due?.inMs ?? 0,
  }
  return {
    to_status: status,
    ...times,
    new_error: error,
    is_failure: isFailure === true,
    used_ms: retriedMs,
    new_crashes: crashes,
    new_key: key,
    new_code: code,
    new_record: record,
  }
}

/** `Release.due` as a timestamp. It is null for an item that is parked until an operator retries it. */
const DUE_AT = `greatest(${atMs('at_ms')}, ${inMs('in_ms')})`

/**
 * An item that is handed over counts as ready since its attempt started, so it precedes the items
 * that were enqueued while it ran.
 */
const RELEASED_WAKE_AT = `case
  when to_status = 'ready' then coalesce(started_at, enqueued_at)
  else ${DUE_AT}
end`

/**
 * The assignments that apply `RELEASE_COLUMNS`. Every release except a handover (`ready`) is a
 * setback: the attempt has ended without completing the item, whether or not it counts as a failure.
 */
export const RELEASE_SQL: string = `${setErrorSql(`nullif(coalesce(new_error, error), '')`)},
  error_code = coalesce(new_code, error_code),
  attempt_history = ${appendRecordSql('attempt_history', 'new_record')},
  failures = failures + is_failure::int,
  ${setStatusSql('to_status', RELEASED_WAKE_AT)},
  -- An attempt that has ended shows that the item does not kill its process. A handover cuts the
  -- attempt short, so it keeps the count.
  crashes = coalesce(new_crashes, case when to_status in ('ready', 'running') then crashes else 0 end),
  key = coalesce(new_key, key),
  -- The first and the latest setback. The time between them tells whether the item is stuck.
  retrying_since = coalesce(retrying_since, case when to_status <> 'ready' then now() end),
  setback_at = case when to_status <> 'ready' then now() else setback_at end,
  retried_ms = coalesce(used_ms + extract(epoch from ${DUE_AT} - now()) * 1000, retried_ms)`

/**
 * Gives up a lease. Returns the item's new status, unless the lease was lost. `assignments` are made too.
 *
 * @throws HF_DB_*
 */
export async function release(
  database: Pick<Database, 'queryAll'>,
  table: string,
  { name, tenant, id, owner, progress }: Lease,
  ending: Release,
  ...assignments: readonly string[]
): Promise<Outcome['status']> {
  // $1 to $3 identify the item, and $4 the claim. $5 is the latest progress, and $6 the release.
  const text = `
    update hf.${table}
    set progress = coalesce($5::text::jsonb, progress),
      ${[RELEASE_SQL, ...assignments].join(', ')}
    from json_to_record($6::text::json) as ending(${RELEASE_COLUMNS})
    where name = $1
      and tenant = $2
      and id = $3
      and owner = $4
    returning status`
  const params = [name, tenant, id, owner, progress, JSON.stringify(toReleaseRow(ending))]
  const { rows } = await queryByIndex<Outcome>(database, { text, params, isPlannedOnce: true })
  return rows[0]?.status
}
