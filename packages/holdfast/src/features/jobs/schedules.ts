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

/** One statement copies the inputs of a whole batch, so large ones would delay other schedules. */
const INPUT_BYTES_MAX = 16 * 1024

const IS_SELECTED = `name = $1 and tenant = $2 and id = $3 and ${IN_CURRENT_BUCKET}`

const KEPT_OR_NEW_SLOT = `case when stored.slot_at <= clock_timestamp() or (stored.cron, stored.time_zone) = ($4, $5)
  then stored.slot_at else excluded.slot_at end`

// The bucket is part of the primary key, and a row from before sharding does not have the current one.
const UPSERT = `
  insert into hf.job_schedule as stored (name, tenant, id, cron, time_zone, key, version, input, context, slot_at, next_at, bucket)
  values ($1::text, $2::text, $3::text, $4::text, $5::text, $6::text, $7::int, $8::text::json, $9::text::jsonb, ${atMs('$10')}, ${atMs('$10')},
    coalesce((select bucket from hf.job_schedule where ${IS_SELECTED} limit 1 for update), ${CURRENT_BUCKET}))
  on conflict (name, tenant, id, bucket) do update set cron = $4, time_zone = $5, key = $6, version = $7,
    input = excluded.input, context = excluded.context, error = null, slot_at = ${KEPT_OR_NEW_SLOT},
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
  const { key, input = null } = await toRow(access, { input: options.input }, 0)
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
