/**
 * Holds back the unfinished work of a copied database, because its origin may do that work too (ADR 0146).
 * `cli/held-work.ts` releases or discards it.
 *
 * Each item gets a state that workers already leave alone, so new work runs, and no statement has to skip held rows.
 *
 * Invariants:
 *   copied-work-never-starts: Nothing starts on a copy before its check (`IS_COPY_CHECKED`), and the check commits
 *     together with the hold.
 *   holding-loses-nothing: A held job keeps its status, its timer and its lease. Holding it again changes nothing.
 *   held-events-keep-their-order: A new event waits behind the held events with its ordering key.
 */
import type { Transaction } from './database.ts'
import {
  HELD_DELAY_SQL,
  HELD_VERSION,
  IS_HELD_DELAY_SQL,
  isHeldVersionSql,
  RELEASE_OR_DISCARD,
} from './tables/copies.ts'

/** Selects a row if the database has the tables of jobs. */
export const HAS_JOB_TABLES = `select where to_regclass('hf.job') is not null`

/** True for a job or a run that has started or was enqueued, and has not ended. */
export const IS_UNFINISHED_SQL = `status in ('scheduled', 'ready', 'running', 'blocked', 'parked')`

/** Holds all unfinished work, and records that if there is any. `tx` must have locked `hf.restore`. */
export async function holdWork(tx: Transaction): Promise<void> {
  const hasJobs = (await tx.query(HAS_JOB_TABLES)).rows.length > 0
  let count = (await tx.query(HOLD_DELAYED_EVENTS)).rowCount
  await tx.query(QUEUE_EVENTS)
  count += (await tx.query(HOLD_WAITING_EVENTS, [HELD_EVENT_ERROR])).rowCount
  if (hasJobs) {
    count += (await tx.query(HOLD_JOBS)).rowCount + (await tx.query(HOLD_SCHEDULES)).rowCount
    // Claims would have to pass these turns. A release adds new ones.
    await tx.query(`delete from hf.job_turn where ${isHeldVersionSql()}`)
  }
  if (count > 0) await tx.query('update hf.restore set held_at = clock_timestamp()')
}

const HELD_EVENT_ERROR = `The event was copied from another database, and is held. ${RELEASE_OR_DISCARD}`

const HOLD_DELAYED_EVENTS = `
  update hf.outbox
  set due_at = due_at + ${HELD_DELAY_SQL}
  where not ${IS_HELD_DELAY_SQL}`

/** Moves the other events to the queue, as `core/events/outbox/waiting.ts` does (held-events-keep-their-order). */
const QUEUE_EVENTS = `
  with moved as (
    delete from hf.outbox
    where due_at is null
    returning *
  )
  insert into hf.waiting_event (
    name, tenant, id, event_id, ordering_key, account, key, payload, headers, enqueued_at, bucket, status
  )
  select edge, '', hf.inbox_id(edge, id), id, key, left(coalesce(headers ->> 'account', ''), 400),
    coalesce(headers ->> 'event', ''), payload, headers, created_at, bucket,
    case
      when key = '' then 'parked'
      when row_number() over (partition by edge, key order by seq) > 1 then 'blocked'
      when (edge, key) in (select name, ordering_key from hf.waiting_event where status <> 'failed') then 'blocked'
      else 'parked'
    end
  from moved
  order by seq
  on conflict do nothing`

/** Parks the first event of each key, with the error $1, and marks those behind it. Dead letters stay as they are. */
const HOLD_WAITING_EVENTS = `
  update hf.waiting_event
  set status = case status when 'blocked' then 'blocked' else 'parked' end,
    owner = null,
    wake_at = null,
    error_code = 'HF_DB_RESTORED',
    error = case status when 'blocked' then error else $1::text end,
    error_pattern = case status when 'blocked' then error_pattern else hf.error_pattern($1::text) end
  where status <> 'failed'
    and (status <> 'parked' or wake_at is not null or error is null)`

const HOLD_JOBS = `
  update hf.job
  set version = version + ${HELD_VERSION}
  where ${IS_UNFINISHED_SQL}
    and not ${isHeldVersionSql()}`

/** A declared schedule has no ID. It belongs to the code that runs on the copy, unless it has missed an occurrence. */
const HOLD_SCHEDULES = `
  update hf.job_schedule
  set version = version + ${HELD_VERSION}
  where (id <> '' or slot_at <= now())
    and not ${isHeldVersionSql()}`
