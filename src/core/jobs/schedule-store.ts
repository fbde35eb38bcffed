/**
 * The statements that turn the slots of schedules into jobs. A run of a workflow is a job too.
 */
import { IS_COPY_CHECKED, isHeldVersionSql } from '../db/tables/copies.ts'
import { atMs, epochMs } from '../db/sql-times.ts'
import { CURRENT_BUCKET } from '../db/tables/buckets.ts'
import type { Database, Transaction } from '../db/database.ts'
import { isHeldSql, isOwnedSql } from '../db/bucket-fence.ts'
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { sqlTag } from '../db/statement-tags.ts'
import { CANCEL_SQL } from '../queue/transitions.ts'
import type { Job } from '../model/jobs/job.ts'
import type { MissedSlots } from './missed-slots.ts'
import {
  HOLDS_UP_SCHEDULE,
  LAST_JOB,
  SELECT_SCHEDULES,
  type StoredSchedule,
} from './stored-schedules.ts'

const BATCH_ROWS = 500

/** A position in the order in which the schedules of one job are due. */
export interface ScheduleCursor {
  readonly name: string
  readonly ms: number
  readonly tenant: string
  readonly id: string
}

/** True if this shard may change a schedule: it holds the row's bucket, and has checked which buckets it owns. */
export const IS_WRITABLE: string = `${isHeldSql()} and (select hf.is_ownership_checked())`

/** True unless a schedule was copied from another database, and has not been released. */
const MAY_ADVANCE = `not ${isHeldVersionSql()} and ${IS_COPY_CHECKED}`

/** Returns a SQL expression for the time at which a schedule of these jobs is next due. */
export function selectNextSlot(names: string): string {
  return `(
    select min(next_at)
    from unnest(${names}::text[]) as wanted,
      lateral (
        select next_at
        from hf.job_schedule
        where name = wanted
          and next_at is not null
          and ${MAY_ADVANCE}
          and ${isOwnedSql()}
        order by next_at
        limit 1
      ) as first
  )`
}

/** Selects the new position of each cursor. $1 is a JSON array of `ScheduleCursor`. */
const FIND_FIRST = `
  select given.name,
    ${epochMs('least(next_at, now())')} as ms,
    case when next_at <= now() then first.tenant else '' end as tenant,
    case when next_at <= now() then first.id else '' end as id,
    coalesce(${epochMs('next_at')} - ${epochMs('now()')}, 1000) as "dueInMs"
  from json_to_recordset($1::text::json) as given(name text, ms float8, tenant text, id text)
    left join lateral (
      -- The first schedule at or after the cursor that is due within a second.
      select next_at, tenant, id
      from hf.job_schedule
      where name = given.name
        and (next_at, tenant, id) >= (${atMs('given.ms')}, given.tenant, given.id)
        and next_at < now() + interval '1 second'
        and ${MAY_ADVANCE}
        and ${isOwnedSql()}
      order by next_at, tenant, id
      limit 1
    ) as first on true
  order by given.name ${sqlTag('job-poll')}`

/** Moves each cursor to the first schedule that is due, or else to the present. It looks a second ahead. */
export async function advanceCursors(
  database: Database,
  cursors: readonly ScheduleCursor[],
): Promise<(ScheduleCursor & { readonly dueInMs: number })[]> {
  const statement = { text: FIND_FIRST, params: [JSON.stringify(cursors)], isPlannedOnce: true }
  return (await queryByIndex<ScheduleCursor & { dueInMs: number }>(database, statement)).rows
}

/** Locks the due schedules that no other scheduler has locked. $1 to $4 are the fields of a `ScheduleCursor`. */
const LOCK_DUE = `${SELECT_SCHEDULES}
    and name = $1
    and (next_at, tenant, id) >= (${atMs('$2')}, $3, $4)
    and next_at <= now()
    and ${MAY_ADVANCE}
    and ${IS_WRITABLE}
  order by next_at, tenant, id
  limit ${BATCH_ROWS}
  for no key update skip locked`

/** Locks a batch of the schedules that are due, from a cursor on. */
export async function lockDue(
  tx: Transaction,
  { name, ms, tenant, id }: ScheduleCursor,
): Promise<StoredSchedule[]> {
  return (
    await queryByIndex<StoredSchedule>(tx, { text: LOCK_DUE, params: [name, ms, tenant, id] })
  ).rows
}

/** $1 has the names of the jobs, and $2 is `overdueMs`. */
const WAKE_WAITING = `
  with woken as (
    -- End the delay of the schedules whose last job has ended.
    update hf.job_schedule
    set next_at = date_trunc('milliseconds', now())
    where ctid = any(array(
      select ctid
      from hf.job_schedule as stored
      where name = any($1::text[])
        and next_at > now()
        and slot_at <= now() - $2::float8 * interval '1 millisecond'
        and error is null
        and not exists (select from ${LAST_JOB} and ${HOLDS_UP_SCHEDULE})
        and ${IS_WRITABLE}
      limit ${BATCH_ROWS}
      for no key update skip locked
    ))
    returning id
  )
  select exists (select from woken) as "hasWoken"
  from hf.job_schedule
  where name = any($1::text[])
    and next_at > slot_at
  limit 1`

/**
 * Lets the scheduler take the slots that have been due for `overdueMs` and wait only for its next check.
 * `hasWaiting` is true if the scheduler had postponed any due slot.
 */
export async function wakeWaitingSlots(
  database: Database,
  names: readonly string[],
  overdueMs: number,
): Promise<{ readonly hasWoken: boolean; readonly hasWaiting: boolean }> {
  const { rows } = await database.query<{ hasWoken: boolean }>(WAKE_WAITING, [names, overdueMs])
  return { hasWoken: rows[0]?.hasWoken === true, hasWaiting: rows.length > 0 }
}

/** The job for one slot of a locked schedule. */
export interface SlotJob {
  readonly location: string
  readonly id: string
  readonly slotMs: number
  readonly idempotencyKey: string
  /** The ID of the run, with its tenant. */
  readonly runId?: string | undefined
  /** The ID of the failing job that it replaces. */
  readonly replaces?: string | undefined
}

/** What the slots of some schedules start. */
export interface SlotTarget {
  /** The job under whose name the schedules are stored. */
  readonly owner: Job
  /** Differs from `owner` for a declared schedule that starts a job or a workflow. */
  readonly job: Job
  /** The values of such a schedule, which come from its declaration instead of its row. */
  readonly template:
    | {
        readonly key: string
        readonly input: string | null
        readonly version: number
        /** What an encrypted input is bound to (`SHARED_ID_SQL`). */
        readonly schedule: string | undefined
      }
    | undefined
  /** The first checkpoint of a run, as JSON. */
  readonly checkpoint: string | undefined
  /** True if the next slot may cancel a job that waits for a retry. */
  readonly canReplace: boolean
}

/** Cancels the last job of each schedule if that job still waits for a retry. $1 has each schedule's `location`. */
const CANCEL_RETRYING = `
  update hf.job
  set ${CANCEL_SQL}
  where ctid = any(array(
    select found.ctid
    from unnest($1::text[]::tid[]) as location
      join hf.job_schedule as stored on stored.ctid = location,
      lateral (
        select ctid, status
        from ${LAST_JOB}
        ${OPTIMIZATION_FENCE}
        for no key update skip locked
      ) as found
    where found.status = 'scheduled'
  ))
  returning id::text`

const STARTED_COLUMNS =
  'status, checkpoint, version, key, input, context, wake_at, retention_ms, account, enqueued_at, expires_at'

/**
 * Ends an insert into `hf.job as job`. A slot whose run exists starts nothing. A row that only holds early events
 * becomes the run (early-events-create-the-row of workflows).
 */
export const ON_EXISTING_RUN_SQL: string = `on conflict (name, tenant, id) do update
  set (${STARTED_COLUMNS}) = (${STARTED_COLUMNS.replaceAll(/\w+/g, 'excluded.$&')})
  where job.status = 'unmatched'`

/**
 * Inserts the jobs of some slots.
 *
 * - $1: a JSON array of `SlotJob`.
 * - $2, $3, $4: their retention in milliseconds, their name, and the checkpoint of a run.
 * - $5, $6, $7: the version, the key and the input of a `template`, or null to use those of the schedule's row.
 * - $8, $9: further fields of their context, and their status.
 *
 * Each `wake_at` is a microsecond after the previous one, so that the jobs of a backfill start in order.
 */
const ENQUEUE = `
  insert into hf.job as job (
    name, tenant, id, status, run_id, checkpoint,
    version, key, input,
    context,
    wake_at, retention_ms, bucket,
    account, key_position,
    error, error_pattern, error_code, retrying_since, setback_at
  )
  select $3::text, tenant, given.id, $9::text, "runId", $4::text::json,
    coalesce($5::int, version), coalesce($6::text, key), coalesce($7::text::json, input),
    (context - 'lastName' - 'replaced' - 'missedJob' - 'keepsOnlyLatest') || $8::text::jsonb
      || jsonb_build_object('slotMs', "slotMs", 'idempotencyKey', "idempotencyKey"),
    now() + ordinality * interval '1 microsecond', $2::float8,
    case when name = $3::text then bucket else ${CURRENT_BUCKET} end,
    coalesce(nullif(tenant, ''), context->'principal'->>'id', ''),
    case when $8::text::jsonb -> 'isOrdered' is not null and coalesce($6::text, key) <> ''
      then hf.job_next_position($3::text, tenant, coalesce($6::text, key), clock_timestamp()) + ordinality
    end,
    replaced.*
  from rows from (
      json_to_recordset($1::text::json)
        as (location tid, id uuid, "slotMs" bigint, "idempotencyKey" text, "runId" text, replaces uuid)
    ) with ordinality as given
    join hf.job_schedule as stored on stored.ctid = location
    left join lateral (
      -- A job inherits the error of the one that it replaces, so that alerts see how long the schedule has failed.
      select job.error, error_pattern, error_code, retrying_since, setback_at
      from ${LAST_JOB}
        and replaces is not null
      ${OPTIMIZATION_FENCE}
    ) as replaced on true
  ${ON_EXISTING_RUN_SQL}
  returning id::text`

/** Enqueues jobs with the input, the principal and the bucket of their schedules. Returns the IDs of the new ones. */
export async function enqueueSlots(
  tx: Transaction,
  { job, checkpoint, template }: SlotTarget,
  jobs: readonly SlotJob[],
  status: 'ready' | 'scheduled' = 'ready',
): Promise<string[]> {
  const { version = null, key = null, input = null, schedule } = template ?? {}
  // The worker corrects the retention that a declaration without `run` has assumed (`retention.ts`).
  const context = JSON.stringify({
    assumedRetentionMs: job.run === undefined ? job.retentionMs : undefined,
    schedule,
    isOrdered: job.isOrdered,
  })
  const shared = [job.retentionMs, job.name, checkpoint ?? null, version, key, input, context]
  const statement = { text: ENQUEUE, params: [JSON.stringify(jobs), ...shared, status] }
  return (await queryByIndex<{ id: string }>(tx, statement)).rows.map(({ id }) => id)
}

/** The next state of a locked schedule. */
export interface ScheduleStep {
  readonly location: string
  readonly slotMs: number
  readonly nextMs: number
  readonly previousSlotMs: number
  readonly job?: SlotJob | undefined
  readonly missed?: MissedSlots | undefined
  /** The ID of the job that stands for `missed`, once that is stored. */
  readonly missedJob?: string | undefined
  readonly error?: string
}

/** Stores the next state of locked schedules. $1 is a JSON array of `ScheduleStep`, and $2 names their jobs. */
const ADVANCE = `
  update hf.job_schedule as stored
  set slot_at = ${atMs('"slotMs"')},
    next_at = ${atMs('"nextMs"')},
    error = given.error,
    context = case
      when job is null then context
      when name = $2::text then context - 'lastName'
      else context || jsonb_build_object('lastName', $2::text)
    end || case
      when "missedJob" is null then '{}'
      else jsonb_build_object('missedJob', jsonb_build_object('name', $2::text, 'id', "missedJob"))
    end,
    last_job = coalesce((job->>'id')::uuid, last_job),
    last_slot_at = coalesce(${atMs(`(job->>'slotMs')`)}, last_slot_at)
  from json_to_recordset($1::text::json)
    as given(location tid, "slotMs" float8, "nextMs" float8, job json, "missedJob" text, error text)
  where stored.ctid = location`

/** Cancels the jobs that the steps replace, and returns the steps that can be taken. */
export async function cancelReplaced(
  tx: Transaction,
  planned: readonly ScheduleStep[],
): Promise<readonly ScheduleStep[]> {
  const replacing = planned.flatMap((each) => (each.job?.replaces ? each.location : []))
  const cancel = { text: CANCEL_RETRYING, params: [replacing] }
  const canceled = replacing.length > 0 ? (await queryByIndex<{ id: string }>(tx, cancel)).rows : []
  // Drop each step whose failing job could not be canceled, for example because its retry has become ready in
  // the meantime. That schedule stays due, and is planned again.
  const replaceable = new Set([undefined, ...canceled.map(({ id }) => id)])
  return planned.filter((each) => replaceable.has(each.job?.replaces))
}

/** Enqueues the jobs of the steps, and advances their schedules. */
export async function saveSteps(
  tx: Transaction,
  target: SlotTarget,
  steps: readonly ScheduleStep[],
): Promise<void> {
  await enqueueSlots(
    tx,
    target,
    steps.flatMap((each) => each.job ?? []),
  )
  await queryByIndex(tx, { text: ADVANCE, params: [JSON.stringify(steps), target.job.name] })
}
