/**
 * The statements that turn the slots of schedules into jobs.
 */
import {
  atMs,
  type Database,
  epochMs,
  isHeldSql,
  isOwnedSql,
  queryByIndex,
  sqlTag,
  type Transaction,
} from '../../db/index.ts'
import type { DueWork } from '../../execution/background/index.ts'
import type { Job } from '../../model/index.ts'

const BATCH_ROWS = 500

/** A position in the order in which the schedules of one job are due. */
export interface ScheduleCursor {
  readonly name: string
  readonly ms: number
  readonly tenant: string
  readonly id: string
}

/** A row of `hf.job_schedule`, and the database's time. */
export interface StoredSchedule {
  /** Identifies the row while it is locked. */
  readonly location: string
  readonly tenant: string
  readonly id: string
  readonly bucket: number
  readonly cron: string
  readonly timeZone: string
  readonly slotMs: number
  /** Null while it is paused. */
  readonly nextMs: number | null
  readonly lastSlotMs: number | null
  /** The ID of the last slot's job, until that has finished. */
  readonly unfinishedJob: string | null
  readonly error: string | null
  readonly nowMs: number
}

/** Selects the `StoredSchedule`s of the job `$1` that this shard owns. */
export const SELECT_SCHEDULES: string = `
  select ctid::text as location, tenant, id, bucket, cron, time_zone as "timeZone", ${epochMs('slot_at')} as "slotMs",
    ${epochMs('next_at')} as "nextMs", ${epochMs('last_slot_at')} as "lastSlotMs", error, ${epochMs('now()')} as "nowMs",
    (select case when expires_at is null then job.id::text end from hf.job
     where (job.name, job.tenant, job.id) = (stored.name, stored.tenant, last_job)) as "unfinishedJob"
  from hf.job_schedule as stored where name = $1 and ${isOwnedSql()}`

/** A SQL condition for changing a schedule. */
export const IS_WRITABLE: string = `${isHeldSql()} and (select hf.is_ownership_checked())`

/** Returns a SQL expression for the time at which a schedule of these jobs is next due. */
export function selectNextSlot(names: string): string {
  return `(select min(next_at) from unnest(${names}::text[]) as wanted, lateral (select next_at from hf.job_schedule
    where name = wanted and next_at is not null and ${isOwnedSql()} order by next_at limit 1) as first)`
}

const FIND_FIRST = `
  select given.name, ${epochMs('least(next_at, now())')} as ms,
    case when next_at <= now() then first.tenant else '' end as tenant, case when next_at <= now() then first.id else '' end as id,
    coalesce(${epochMs('next_at')} - ${epochMs('now()')}, 1000) as "dueInMs"
  from json_to_recordset($1::text::json) as given(name text, ms float8, tenant text, id text) left join lateral (
    select next_at, tenant, id from hf.job_schedule
    where name = given.name and (next_at, tenant, id) >= (${atMs('given.ms')}, given.tenant, given.id)
      and next_at < now() + interval '1 second' and ${isOwnedSql()}
    order by next_at, tenant, id limit 1) as first on true
  order by given.name ${sqlTag('job-poll')}`

/** Moves each cursor to the first schedule that is due, or else to the present. It looks a second ahead. */
export async function advanceCursors(
  database: Database,
  cursors: readonly ScheduleCursor[],
): Promise<(ScheduleCursor & { readonly dueInMs: number })[]> {
  const statement = { text: FIND_FIRST, params: [JSON.stringify(cursors)], isPlannedOnce: true }
  return (await queryByIndex<ScheduleCursor & { dueInMs: number }>(database, statement)).rows
}

const LOCK_DUE = `${SELECT_SCHEDULES} and (next_at, tenant, id) >= (${atMs('$2')}, $3, $4) and next_at <= now() and ${IS_WRITABLE}
  order by next_at, tenant, id limit ${BATCH_ROWS} for no key update skip locked`

/** Locks a batch of the schedules that are due, from a cursor on. */
export async function lockDue(
  tx: Transaction,
  { name, ms, tenant, id }: ScheduleCursor,
): Promise<StoredSchedule[]> {
  return (
    await queryByIndex<StoredSchedule>(tx, { text: LOCK_DUE, params: [name, ms, tenant, id] })
  ).rows
}

/** The job for one slot of a locked schedule. */
export interface SlotJob {
  readonly location: string
  readonly id: string
  readonly slotMs: number
  /** @defaultValue `id` */
  readonly idempotencyKey?: string
}

// The microseconds keep the order of a backfill.
const ENQUEUE = `
  insert into hf.job (name, tenant, id, status, key, version, input, context, wake_at, retention_ms, bucket, account)
  select name, tenant, given.id, 'ready', key, version, input,
    context || jsonb_build_object('slotMs', "slotMs", 'idempotencyKey', "idempotencyKey"),
    now() + ordinality * interval '1 microsecond', $2::float8, bucket, coalesce(nullif(tenant, ''), context->'principal'->>'id', '')
  from rows from (json_to_recordset($1::text::json) as (location tid, id uuid, "slotMs" bigint, "idempotencyKey" text)) with ordinality as given
    join hf.job_schedule as stored on stored.ctid = location`

/** Enqueues jobs with the input, the principal and the bucket of their schedules. */
export async function enqueueSlots(
  tx: Transaction,
  job: Job,
  jobs: readonly SlotJob[],
): Promise<void> {
  await queryByIndex(tx, { text: ENQUEUE, params: [JSON.stringify(jobs), job.retentionMs] })
}

/** The next state of a locked schedule. */
export interface ScheduleStep {
  readonly location: string
  readonly slotMs: number
  readonly nextMs: number
  readonly job?: SlotJob | undefined
  readonly error?: string
}

const ADVANCE = `
  update hf.job_schedule as stored set slot_at = ${atMs('"slotMs"')}, next_at = ${atMs('"nextMs"')}, error = given.error,
    last_job = coalesce((job->>'id')::uuid, last_job), last_slot_at = coalesce(${atMs(`(job->>'slotMs')`)}, last_slot_at)
  from json_to_recordset($1::text::json) as given(location tid, "slotMs" float8, "nextMs" float8, job json, error text)
  where stored.ctid = location`

/** Enqueues the jobs of the steps, and advances their schedules. */
export async function saveSteps(
  tx: Transaction,
  job: Job,
  steps: readonly ScheduleStep[],
): Promise<void> {
  await enqueueSlots(
    tx,
    job,
    steps.flatMap((each) => each.job ?? []),
  )
  await queryByIndex(tx, { text: ADVANCE, params: [JSON.stringify(steps)] })
}

/** Tells the simulator when the schedules are due. Those with one expression are one group. */
export const JOB_SCHEDULE_DUE_WORK: DueWork = {
  table: 'hf.job_schedule',
  query: () => `
    select concat_ws(' ', 'schedules of job', name, cron, time_zone) as name, min(next_at) as due_at,
      count(*) as timers, null as detail, min(slot_at) as slot_at
    from hf.job_schedule where next_at is not null and error is null and ${isOwnedSql()} group by 1`,
  recurring: { stop: 'update hf.job_schedule set next_at = null' },
}
