/**
 * The statements that turn the slots of schedules into jobs.
 */
import { uuid, type World } from '../../base/world/index.ts'
import {
  atMs,
  type Database,
  epochMs,
  isHeldSql,
  isOwnedSql,
  queryByIndex,
  SERVICE_BUCKET,
  sqlTag,
  type Transaction,
} from '../../db/index.ts'
import type { DueWork } from '../../execution/background/index.ts'
import { CANCEL_SQL } from '../../execution/work/index.ts'
import type { Job } from '../../model/index.ts'
import { deriveKey } from './idempotency-key.ts'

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
  readonly name: string
  readonly tenant: string
  readonly id: string
  readonly bucket: number
  readonly cron: string
  readonly timeZone: string
  readonly slotMs: number
  readonly nextMs: number
  readonly lastSlotMs: number | null
  /** The last slot's job, until it has ended. `isRetrying` means that it waits after an error. */
  readonly unfinished: {
    readonly id: string
    readonly ageMs: number
    readonly isRetrying: boolean
  } | null
  /** Why the expression cannot be evaluated, or else why the last slot's job is failing or has failed. */
  readonly error: string | null
  readonly nowMs: number
}

const LAST_JOB =
  'hf.job where (job.name, job.tenant, job.id) = (stored.name, stored.tenant, last_job)'

/** Selects the `StoredSchedule`s that this shard owns. */
export const SELECT_SCHEDULES: string = `
  select stored.ctid::text as location, name, tenant, id, bucket, cron, time_zone as "timeZone", ${epochMs('slot_at')} as "slotMs",
    ${epochMs('next_at')} as "nextMs", ${epochMs('last_slot_at')} as "lastSlotMs", ${epochMs('now()')} as "nowMs",
    coalesce(error, (select case when not is_canceled then job.error end from ${LAST_JOB})) as error,
    (select case when expires_at is null then json_build_object('id', job.id, 'ageMs', ${epochMs('now()')} - ${epochMs('enqueued_at')},
      'isRetrying', status = 'scheduled' and job.error is not null) end from ${LAST_JOB}) as unfinished
  from hf.job_schedule as stored where ${isOwnedSql()}`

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

const LOCK_DUE = `${SELECT_SCHEDULES} and name = $1 and (next_at, tenant, id) >= (${atMs('$2')}, $3, $4) and next_at <= now() and ${IS_WRITABLE}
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
  readonly idempotencyKey: string
  /** The ID of the failing job that it replaces. */
  readonly replaces?: string | undefined
}

/** Returns a new job for a slot. Its idempotency key is the same whenever that slot is enqueued. */
export function toSlotJob(
  { random, clock }: World,
  { service, name }: Job,
  { location, tenant, id, bucket }: StoredSchedule,
  slotMs: number,
): SlotJob {
  const idempotencyKey = deriveKey(service, name, tenant, id, bucket, slotMs)
  return { location, id: uuid(random, clock.wallMs()), slotMs, idempotencyKey }
}

const CANCEL_RETRYING = `
  update hf.job set ${CANCEL_SQL} where ctid = any(array(
    select found.ctid from unnest($1::text[]::tid[]) as location join hf.job_schedule as stored on stored.ctid = location,
      lateral (select ctid, status from ${LAST_JOB} offset 0 for no key update skip locked) as found
    where found.status = 'scheduled')) returning id::text`

// The microseconds keep the order of a backfill. A job inherits the error of the one that it replaces, so
// that the alerts see for how long the schedule has been failing.
const ENQUEUE = `
  insert into hf.job (name, tenant, id, status, key, version, input, context, wake_at, retention_ms, bucket, account, error, retrying_since, setback_at)
  select name, tenant, given.id, 'ready', key, version, input,
    context || jsonb_build_object('slotMs', "slotMs", 'idempotencyKey', "idempotencyKey"),
    now() + ordinality * interval '1 microsecond', $2::float8, bucket, coalesce(nullif(tenant, ''), context->'principal'->>'id', ''), replaced.*
  from rows from (json_to_recordset($1::text::json) as (location tid, id uuid, "slotMs" bigint, "idempotencyKey" text, replaces uuid)) with ordinality as given
    join hf.job_schedule as stored on stored.ctid = location
    left join lateral (select job.error, retrying_since, setback_at from ${LAST_JOB} and replaces is not null offset 0) as replaced on true`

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
  readonly previousSlotMs: number
  readonly job?: SlotJob | undefined
  readonly error?: string
}

const ADVANCE = `
  update hf.job_schedule as stored set slot_at = ${atMs('"slotMs"')}, next_at = ${atMs('"nextMs"')}, error = given.error,
    last_job = coalesce((job->>'id')::uuid, last_job), last_slot_at = coalesce(${atMs(`(job->>'slotMs')`)}, last_slot_at)
  from json_to_recordset($1::text::json) as given(location tid, "slotMs" float8, "nextMs" float8, job json, error text)
  where stored.ctid = location`

/** Enqueues the jobs of the steps, and advances their schedules. Returns the steps that it has taken. */
export async function saveSteps(
  tx: Transaction,
  job: Job,
  planned: readonly ScheduleStep[],
): Promise<readonly ScheduleStep[]> {
  const replacing = planned.flatMap((each) => (each.job?.replaces ? each.location : []))
  const cancel = { text: CANCEL_RETRYING, params: [replacing] }
  const canceled = replacing.length > 0 ? (await queryByIndex<{ id: string }>(tx, cancel)).rows : []
  // If a retry has become ready in the meantime, its schedule stays due.
  const replaceable = new Set([undefined, ...canceled.map(({ id }) => id)])
  const steps = planned.filter((each) => replaceable.has(each.job?.replaces))
  await enqueueSlots(
    tx,
    job,
    steps.flatMap((each) => each.job ?? []),
  )
  await queryByIndex(tx, { text: ADVANCE, params: [JSON.stringify(steps)] })
  return steps
}

/** A declared schedule that has failed more often than this no longer interrupts a skip. */
const SIMULATED_FAILURES_MAX = 8

/** Tells the simulator when the schedules are due, unless they wait for a job. Those with one expression are one group. */
export const JOB_SCHEDULE_DUE_WORK: DueWork = {
  table: 'hf.job_schedule',
  query: () => `
    select concat_ws(' ', 'schedules of job', name, cron, time_zone) as name, min(least(slot_at, next_at)) as due_at,
      count(*) as timers, null as detail, min(slot_at) as slot_at
    from hf.job_schedule as stored where next_at is not null and error is null and ${isOwnedSql()}
      and (next_at <= slot_at or not exists (select from ${LAST_JOB} and expires_at is null)) group by 1
    union all select concat('retry of ', name), wake_at, 1, null, enqueued_at from hf.job
    where bucket = ${SERVICE_BUCKET} and status = 'scheduled' and failures <= ${SIMULATED_FAILURES_MAX}`,
  recurring: { stop: 'update hf.job_schedule set next_at = null' },
}
