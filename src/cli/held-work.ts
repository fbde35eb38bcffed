/**
 * Counts, releases and discards the work that a copied database holds back (`core/db/hold-work.ts`).
 */
import { assert } from '../core/base/errors/assert.ts'
import type { Database, Transaction } from '../core/db/database.ts'
import { HAS_JOB_TABLES, IS_UNFINISHED_SQL } from '../core/db/hold-work.ts'
import {
  HELD_DELAY_SQL,
  HELD_VERSION,
  INPUT_VERSION_SQL,
  IS_HELD_DELAY_SQL,
  isHeldVersionSql,
} from '../core/db/tables/copies.ts'
import { setStatusSql } from '../core/queue/transitions.ts'
import { lockEdgesSql, readyFirstEvents } from '../core/events/outbox/waiting.ts'

/** The held items of one database. */
export type HeldWork = Readonly<Record<'jobs' | 'runs' | 'schedules' | 'events', number>>

/** Reads only. */
export async function countHeldWork(database: Database): Promise<HeldWork> {
  return database.transaction({ timeoutMs: 600_000, readOnly: true }, count)
}

/** Returns true if a job, a run or an event has yet to end, whether or not it is held. */
export async function hasUnfinishedWork(database: Database): Promise<boolean> {
  return database.transaction({ timeoutMs: 600_000, readOnly: true }, async (tx) => {
    const jobs = (await hasJobTables(tx))
      ? [`select from hf.job_schedule where id <> ''`, selectUnfinished('job')]
      : []
    const all = [...jobs, 'select from hf.outbox', selectUnfinished('waiting_event')]
    return (await tx.query(`${all.join(' union all ')} limit 1`)).rows.length > 0
  })
}

/** Lets the held work continue, and returns what was held. */
export function releaseWork(tx: Transaction): Promise<HeldWork> {
  return endHold(tx, RELEASE_JOBS, async () => {
    await tx.query(
      `update hf.outbox set due_at = due_at - ${HELD_DELAY_SQL} where ${IS_HELD_DELAY_SQL}`,
    )
    await tx.query(RELEASE_WAITING_EVENTS)
  })
}

/** Ends the held work without running any of the application's code, and returns what was held. */
export function discardWork(tx: Transaction): Promise<HeldWork> {
  return endHold(tx, DISCARD_JOBS, async () => {
    await tx.query(`delete from hf.outbox where ${IS_HELD_DELAY_SQL}`)
    await tx.query(`delete from hf.waiting_event where ${IS_HELD_EVENT}`)
    for (const { text, params } of readyFirstEvents(BLOCKED_KEYS, [])) await tx.query(text, params)
  })
}

async function endHold(
  tx: Transaction,
  jobStatements: readonly string[],
  changeEvents: () => Promise<void>,
): Promise<HeldWork> {
  const held = await count(tx)
  await tx.query(lockEdgesSql('select name from hf.waiting_event'))
  await changeEvents()
  if (await hasJobTables(tx)) for (const text of jobStatements) await tx.query(text)
  await tx.query('update hf.restore set held_at = null')
  return held
}

async function count(tx: Transaction): Promise<HeldWork> {
  const ofJobs = (await hasJobTables(tx))
    ? COUNT_JOBS
    : 'select 0 as jobs, 0 as runs, 0 as schedules'
  const [held] = (
    await tx.query<HeldWork>(`select *, ${COUNT_EVENTS} as events from (${ofJobs}) as held`)
  ).rows
  assert(held !== undefined, 'an aggregate returns one row')
  return held
}

async function hasJobTables(tx: Transaction): Promise<boolean> {
  return (await tx.query(HAS_JOB_TABLES)).rows.length > 0
}

const selectUnfinished = (table: string): string =>
  `select from hf.${table} where ${IS_UNFINISHED_SQL} and (status <> 'parked' or wake_at is not null)`

/** An operator may have redriven or skipped an event since. */
const IS_HELD_EVENT = `error_code = 'HF_DB_RESTORED' and status in ('parked', 'blocked')`

const COUNT_EVENTS = `(
  (select count(*) from hf.outbox where ${IS_HELD_DELAY_SQL})
  + (select count(*) from hf.waiting_event where ${IS_HELD_EVENT})
)::int`

const COUNT_JOBS = `
  select count(*) filter (where run_id is null)::int as jobs,
    count(run_id)::int as runs,
    (select count(*)::int from hf.job_schedule where ${isHeldVersionSql()}) as schedules
  from hf.job
  where ${isHeldVersionSql()}
    and ${IS_UNFINISHED_SQL}`

const RELEASE_WAITING_EVENTS = `
  update hf.waiting_event
  set status = case status when 'parked' then 'ready' else status end,
    wake_at = case status when 'parked' then clock_timestamp() end,
    error_code = null,
    error = null,
    error_pattern = null
  where ${IS_HELD_EVENT}`

/** Selects the ordering keys whose new events may have waited only for discarded ones. */
const BLOCKED_KEYS = `select distinct name, ordering_key, 0 from hf.waiting_event where status = 'blocked'`

const RELEASE_JOBS = ['job', 'job_schedule'].map(
  (table) =>
    `update hf.${table} set version = version - ${HELD_VERSION} where ${isHeldVersionSql()}`,
)

/** A worker creates a declared schedule again, with its next occurrence. */
const DISCARD_JOBS = [
  `update hf.job
  set is_canceled = true, ${setStatusSql(`'canceled'`)}
  where ${isHeldVersionSql()}
    and ${IS_UNFINISHED_SQL}`,
  `update hf.job set version = ${INPUT_VERSION_SQL} where ${isHeldVersionSql()}`,
  `delete from hf.job_schedule where ${isHeldVersionSql()}`,
]
