/**
 * Creates and removes the schedules of a job, in a transaction that the caller has opened.
 */
import { assert, isHoldfastError } from '../../base/errors/index.ts'
import { CronSlots } from '../../base/time/index.ts'
import { atMs, CURRENT_BUCKET, epochMs, IN_CURRENT_BUCKET } from '../../db/index.ts'
import { assertKnownOptions, type JobScheduleOptions } from '../../model/index.ts'
import { type JobAccess, toRow } from './enqueue.ts'
import { jobValues } from './values.ts'

const { checkIdentifier, checkKey, invalidValue } = jobValues

/**
 * The maximum size of a schedule's input. One statement copies the inputs of a whole batch of schedules to
 * their jobs, so large inputs would delay other schedules.
 */
const INPUT_BYTES_MAX = 16 * 1024

/** Matches one schedule. $1 is the job's name, $2 is the tenant, and $3 is the schedule's ID. */
const IS_SELECTED = `name = $1 and tenant = $2 and id = $3 and ${IN_CURRENT_BUCKET}`

/** The next slot of a replaced schedule. It keeps the old one if that is due, or if its times have not changed. */
const KEPT_OR_NEW_SLOT = `case
  when stored.slot_at <= clock_timestamp() or (stored.cron, stored.time_zone) = ($4, $5) then stored.slot_at
  else excluded.slot_at
end`

/**
 * Creates or replaces a schedule.
 *
 * - $1, $2, $3: see `IS_SELECTED`.
 * - $4, $5: the cron expression and the time zone.
 * - $6 to $9: the key, the version, the input and the context that each of its jobs gets.
 * - $10: the first slot.
 */
const UPSERT = `
  insert into hf.job_schedule as stored (
    name, tenant, id, cron, time_zone, key, version, input, context,
    slot_at, next_at, bucket
  )
  values (
    $1::text, $2::text, $3::text, $4::text, $5::text, $6::text, $7::int, $8::text::json, $9::text::jsonb,
    ${atMs('$10')}, ${atMs('$10')},
    -- Reuse the bucket of an existing row, because it is part of the primary key. A row that was written before
    -- the service was sharded does not have the current bucket, and would otherwise be duplicated.
    coalesce((select bucket from hf.job_schedule where ${IS_SELECTED} limit 1 for update), ${CURRENT_BUCKET})
  )
  on conflict (name, tenant, id, bucket) do update
  set cron = $4, time_zone = $5, key = $6, version = $7,
    input = excluded.input, context = excluded.context, error = null,
    slot_at = ${KEPT_OR_NEW_SLOT},
    next_at = ${KEPT_OR_NEW_SLOT}`

/** Creates or replaces a schedule. @throws HF_JOB_INVALID (effect none) */
export async function scheduleJob(
  access: JobAccess,
  id: string,
  options: Omit<JobScheduleOptions<never>, 'input'> & { readonly input?: unknown },
): Promise<void> {
  const { job, executor, principal } = access
  assertKnownOptions(`a schedule of '${job.name}'`, options, ['cron', 'timeZone', 'input'])
  const { cron, timeZone = 'UTC' } = options
  const selection = select(access, id)
  const slots = parseSlots(job.name, { cron, timeZone })
  const { key } = await toRow(access, { input: options.input }, 0)
  // The input is stored without its defaults, because each job gets its own (`fillInput`).
  const { passedText: input = null } = await jobValues.serializeBounded(
    job.input,
    options.input,
    'the input',
  )
  if (Buffer.byteLength(input ?? '') > INPUT_BYTES_MAX)
    throw invalidValue(`the input of a schedule of '${job.name}' exceeds ${INPUT_BYTES_MAX} bytes`)
  const now = `select ${epochMs('clock_timestamp()')}::text as ms`
  const [time] = (await executor.query<{ ms: string }>(now, [])).rows
  assert(time !== undefined, 'a select without a table returns one row')
  const template = [key, job.version, input, JSON.stringify({ principal })]
  const slotMs = slots.nextAfter(Number(time.ms))
  await executor.query(UPSERT, [...selection, cron, timeZone, ...template, slotMs])
}

/** Removes a schedule, and returns whether it existed. @throws HF_JOB_INVALID (effect none) */
export async function unscheduleJob(access: JobAccess, id: string): Promise<boolean> {
  const text = `delete from hf.job_schedule where ${IS_SELECTED} returning id`
  return (await access.executor.query(text, select(access, id))).rows.length > 0
}

/** Parses the expression of a schedule. @throws HF_JOB_INVALID (effect none) */
export function parseSlots(
  name: string,
  { cron, timeZone }: { readonly cron: string; readonly timeZone: string },
): CronSlots {
  try {
    const where = `a schedule of '${name}'`
    return new CronSlots(
      where,
      checkIdentifier(cron, 'cron'),
      checkIdentifier(timeZone, 'timeZone'),
    )
  } catch (error) {
    throw isHoldfastError(error, 'HF_DECLARATION_INVALID')
      ? invalidValue(error.detail, error)
      : error
  }
}

function select({ job, principal }: JobAccess, id: string): readonly string[] {
  return [job.name, principal?.tenant ?? '', checkKey(id, 'the ID of a schedule')]
}
