/**
 * Gives each declared schedule its job's function and its row of `hf.job_schedule`.
 *
 * During a deploy, instances can declare different cron expressions for one schedule. An instance that disagrees
 * with the row challenges it by setting `challenged_at`. An instance that agrees responds by clearing that column.
 *
 * Invariants:
 *   one-schedule-expression-applies: One expression and zone are in effect at a time. An instance that declares others
 *     challenges them, and replaces them only if no instance that declares them responds (ADR 0039).
 *   agreeing-instances-write-nothing: Nothing is written while all instances agree.
 */
import { atMs, epochMs } from '../db/sql-times.ts'
import type { Database } from '../db/database.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { SERVICE_BUCKET } from '../db/tables/buckets.ts'
import { sqlTag } from '../db/statement-tags.ts'
import { awaitQueries } from '../transaction/own-client.ts'
import { copyForAttempt } from '../transaction/copy-for-attempt.ts'
import type { Job } from '../model/jobs/job.ts'
import { slotsOf } from '../model/schedules/timing.ts'
import type { AnyJobContext } from './attempt.ts'
import { REPLACED_TIMING_SQL } from './replaced-timing.ts'

/** The age at which an instance responds to a challenge. Waiting this long limits the writes during a deploy. */
const CONFIRM_AFTER_MS = 3_000

/** The age at which a challenge succeeds. An instance that declares the stored expression would have responded. */
const REPLACE_AFTER_MS = 15_000

/** Makes the job of a schedule run its prepare phase, and complete with its transaction. */
export function implementSchedule(job: Job): Job {
  if (job.schedule === undefined) return job
  const { handler, timeoutMs } = job.schedule
  // The casts are safe because the handler was declared for this contract and database.
  const run = async (context: AnyJobContext): Promise<unknown> => {
    const prepared = await handler.prepare?.(context as never)
    const work = async (scope: object): Promise<void> => {
      const own = { ...scope, scheduledAt: context.scheduledAt, prepared: copyForAttempt(prepared) }
      await awaitQueries(handler.run(own as never))
    }
    return context.complete(work, { timeout: `${timeoutMs}ms` })
  }
  return { ...job, run }
}

/** A declared schedule whose row is missing, is challenged or has another expression. */
interface Unsettled {
  readonly name: string
  readonly cron: string
  readonly timeZone: string
  /** True if the row has the declared expression and zone. Null if the row is missing. */
  readonly isInEffect: boolean | null
  readonly challengedMs: number | null
  readonly nowMs: number
}

const IS_IN_EFFECT = '(stored.cron, time_zone) = (given.cron, "timeZone")'

/** Returns the query for each `Unsettled` schedule of these jobs. */
export function selectUnsettled(jobs: readonly Job[], bind: (value: unknown) => string): string {
  const given = jobs.flatMap(({ name, schedule }) =>
    schedule ? { name, cron: schedule.cron, timeZone: schedule.timeZone } : [],
  )
  return `
    select given.*,
      ${IS_IN_EFFECT} as "isInEffect",
      ${epochMs('challenged_at')} as "challengedMs",
      ${epochMs('now()')} as "nowMs"
    from json_to_recordset(${bind(JSON.stringify(given))}::text::json) as given(name text, cron text, "timeZone" text)
      left join lateral (
        select *
        from hf.job_schedule
        where name = given.name
        limit 1
      ) as stored on true
    where challenged_at is not null
      or (${IS_IN_EFFECT}) is not true`
}

/** Challenges the schedule named $1 at the time $2, or clears its challenge if $2 is null. */
const SET_CHALLENGE = `update hf.job_schedule set challenged_at = ${atMs('$2')} where name = $1`

/** The next slot after the expression has changed. A slot of the old expression that is already due still runs. */
const KEPT_OR_NEW_SLOT =
  'case when stored.slot_at <= now() then stored.slot_at else excluded.slot_at end'

/**
 * Inserts the row of a declared schedule, or replaces its expression and zone.
 *
 * - $1, $2, $3: the name, the cron expression and the time zone.
 * - $4: the first slot of that expression.
 * - $5: the time of the challenge that the caller has read. If the row no longer has it, nothing is replaced
 *   (one-schedule-expression-applies).
 * - $6: true if no other instance can use the database, so that no challenge is needed.
 */
const UPSERT = `
  insert into hf.job_schedule as stored (name, tenant, id, cron, time_zone, slot_at, next_at, bucket)
  values ($1, '', '', $2, $3, ${atMs('$4')}, ${atMs('$4')}, ${SERVICE_BUCKET})
  on conflict (name, tenant, id, bucket) do update
  set cron = $2, time_zone = $3, challenged_at = null, slot_at = ${KEPT_OR_NEW_SLOT}, next_at = ${KEPT_OR_NEW_SLOT},
    context = stored.context || ${REPLACED_TIMING_SQL}
  where ${epochMs('stored.challenged_at')} = $5::float8
    or $6::boolean`

/** Takes the next step toward storing the declared schedules. Returns true if none was needed. */
export async function storeDeclared(database: Database, jobs: readonly Job[]): Promise<boolean> {
  if (jobs.every(({ schedule }) => schedule === undefined)) return true
  const params: unknown[] = []
  const text = `${selectUnsettled(jobs, (value) => `$${params.push(value)}`)} ${sqlTag('job-poll')}`
  const { rows } = await queryByIndex<Unsettled>(database, { text, params, isPlannedOnce: true })
  for (const row of rows) {
    const { name, cron, timeZone, isInEffect, challengedMs, nowMs } = row
    // The age of the challenge is negative if there is none, or if the clock has jumped back since it was
    // made.
    const ageMs = nowMs - (challengedMs ?? Infinity)
    if (isInEffect === true) {
      if (Math.abs(ageMs) >= CONFIRM_AFTER_MS) await database.query(SET_CHALLENGE, [name, null])
    } else if (isInEffect === null || database.exclusive || ageMs >= REPLACE_AFTER_MS) {
      // The new expression applies from the challenge, so that the wait loses none of its slots.
      const slotMs = slotsOf(row).nextAfter(challengedMs ?? nowMs)
      await database.query(UPSERT, [name, cron, timeZone, slotMs, challengedMs, database.exclusive])
    } else if (ageMs < 0) await database.query(SET_CHALLENGE, [name, nowMs])
  }
  return rows.length === 0
}
