/**
 * Changes the status of an item.
 */
import type { DueTime } from '../../base/time/index.ts'
import { atMs, type Database, inMs, queryByIndex } from '../../db/index.ts'
import { CRASHES_PARKED } from './crashes.ts'
import type { Lease, Outcome } from './kind.ts'

/** How long a lease lasts after its last renewal. */
export const LEASE_MS = 15_000

/** A live worker renews its leases within this time after the database has returned. */
export const RENEWAL_MS_MAX = 5_000

/** Returns the assignment that renews the lease of `row` for a number of milliseconds in SQL. */
export function renewSql(row: string, ms: string = `${LEASE_MS}`): string {
  return `wake_at = greatest(${row}.wake_at, ${inMs(ms)})`
}

/**
 * Sets the status and the columns that follow from it. Both arguments are SQL expressions. A canceled
 * item that does not stay `running` becomes `canceled`, so nothing can make it run again.
 */
export function setStatusSql(status: string, wakeAt = 'clock_timestamp()'): string {
  const isFinal = `next_status in ('completed', 'failed', 'canceled')`
  return `(status, owner, wake_at, expires_at) = (
    select next_status, null::text, case when not ${isFinal} then ${wakeAt} end, case when ${isFinal} then ${inMs('retention_ms')} end
    from (select case when is_canceled then 'canceled' else ${status} end as next_status offset 0) as next)`
}

/** Cancels an unfinished item. A running one keeps its place in the limits until it has stopped. */
export const CANCEL_SQL: string = `is_canceled = true, status = case when status = 'running' then 'running' else 'canceled' end,
  expires_at = case when status <> 'running' then ${inMs('retention_ms')} end`

/** Makes an item ready, with all of its attempts. A ready one keeps its place. One more crash parks it again. */
export const RETRY_SQL: string = `${setStatusSql(`'ready'`, `case status when 'ready' then wake_at else clock_timestamp() end`)},
  failures = 0, retrying_since = null, retried_ms = 0, crashes = least(crashes, ${CRASHES_PARKED - 1})`

/** How an attempt ends that has not completed its item. */
export interface Release {
  /** `running` leaves a lease without an owner, whose expiry is not a crash. */
  readonly status: 'ready' | 'running' | 'scheduled' | 'parked' | 'failed' | 'canceled'
  /** @defaultValue now, or never for a parked item */
  readonly due?: DueTime
  /** An empty one clears the stored error. @defaultValue the stored error */
  readonly error?: string | undefined
  /** True if it counts toward `retry.maxAttempts`. */
  readonly isFailure?: boolean
  /** Set if it counts toward `retry.maxDuration`: what has been used before `due`. */
  readonly retriedMs?: number
  /** The crashes in a row, if the attempt has ended in one of another process. */
  readonly crashes?: number
  /** Moves the item to the lane of this key. @defaultValue its key */
  readonly key?: string
}

/** The columns of a `Release` that `toReleaseRow` has converted, for `json_to_record`. */
export const RELEASE_COLUMNS =
  'to_status text, at_ms float8, in_ms float8, new_error text, is_failure boolean, used_ms float8, new_crashes int, new_key text'

/** Converts a release to an object with `RELEASE_COLUMNS`. */
export function toReleaseRow({
  status,
  due,
  error,
  isFailure,
  retriedMs,
  crashes,
  key,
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
  }
}

const DUE_AT = `greatest(${atMs('at_ms')}, ${inMs('in_ms')})`

/**
 * The assignments that apply `RELEASE_COLUMNS`. An item that is handed over precedes those that were enqueued
 * while it ran. It has shown nothing about its crashes.
 */
export const RELEASE_SQL: string = `error = nullif(coalesce(new_error, error), ''), failures = failures + is_failure::int,
  ${setStatusSql('to_status', `case when to_status = 'ready' then coalesce(started_at, enqueued_at) else ${DUE_AT} end`)},
  crashes = coalesce(new_crashes, case when to_status = 'ready' then crashes else 0 end), key = coalesce(new_key, key),
  retrying_since = coalesce(retrying_since, case when to_status <> 'ready' then now() end),
  setback_at = case when to_status <> 'ready' then now() else setback_at end,
  retried_ms = coalesce(used_ms + extract(epoch from ${DUE_AT} - now()) * 1000, retried_ms)`

/** Gives up a lease. Returns the item's new status, unless the lease was lost. @throws HF_DB_* */
export async function release(
  database: Pick<Database, 'queryAll'>,
  table: string,
  { name, tenant, id, owner, progress }: Lease,
  ending: Release,
): Promise<Outcome['status']> {
  const text = `
    update hf.${table} set progress = coalesce($5::text::jsonb, progress), ${RELEASE_SQL}
    from json_to_record($6::text::json) as ending(${RELEASE_COLUMNS})
    where name = $1 and tenant = $2 and id = $3 and owner = $4 returning status`
  const params = [name, tenant, id, owner, progress, JSON.stringify(toReleaseRow(ending))]
  return (await queryByIndex<Outcome>(database, { text, params, isPlannedOnce: true })).rows[0]
    ?.status
}
