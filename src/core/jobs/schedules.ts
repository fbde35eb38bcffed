/**
 * Creates and removes the schedules of a job or a workflow, in a transaction that the caller has opened.
 */
import { HELD_VERSION, isHeldVersionSql } from '../db/tables/copies.ts'
import { assert } from '../base/errors/assert.ts'
import { isHoldfastError } from '../base/errors/error.ts'
import { atMs, epochMs } from '../db/sql-times.ts'
import { CURRENT_BUCKET } from '../db/tables/buckets.ts'
import { IN_CURRENT_BUCKET } from '../db/bucket-fence.ts'
import type { StoredValues } from '../runtime/background/stored-values.ts'
import { assertKnownOptions } from '../model/options.ts'
import {
  formatTiming,
  resolveTiming,
  slotsOf,
  type Timing,
  TIMING_OPTIONS,
  type TimingOptions,
} from '../model/schedules/timing.ts'
import { describeIssues } from '../model/schema.ts'
import { rejectIfHiding } from '../model/serialization/serialize.ts'
import type { Principal } from '../model/principal.ts'
import { assertNotErased } from '../db/erasure-fence.ts'
import { currentOrigins } from '../runtime/origins.ts'
import {
  forTenant,
  inheritedTenantError,
  missingTenantError,
  omitsTenant,
  storedPrincipalOf,
} from './actor.ts'
import type { JobAccess } from './enqueue.ts'
import { REPLACED_TIMING_SQL } from './replaced-timing.ts'
import { jobValues } from './values.ts'
import { encrypt } from '../encryption/values.ts'

/** A job, or that of a workflow, as one principal uses it in one transaction. */
interface ScheduleAccess extends Pick<JobAccess, 'job' | 'executor' | 'place' | 'keyring'> {
  readonly principal: Partial<Principal> | undefined
}

/** The ID of a run has at most 255 characters, of which its slot takes 25. */
const WORKFLOW_ID_CHARS_MAX = 230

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
 * - $4, $5: the result of `formatTiming`, and the time zone.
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
  set cron = $4, time_zone = $5, key = $6,
    -- A schedule of a copied database stays held, because it keeps the slots that it has missed.
    version = $7 + ${isHeldVersionSql('stored.version')}::int * ${HELD_VERSION},
    input = excluded.input, error = null,
    context = excluded.context || ${REPLACED_TIMING_SQL}
      || jsonb_strip_nulls(jsonb_build_object('missedJob', stored.context->'missedJob')),
    slot_at = ${KEPT_OR_NEW_SLOT},
    next_at = ${KEPT_OR_NEW_SLOT}`

/** Selects a row if a tenant has a schedule of the job $1 with the ID $2. */
const SELECT_OF_TENANT = `
  select 1 as found
  from hf.job_schedule
  where name = $1
    and tenant > ''
    and id = $2
  limit 1`

const SELECT_WITHOUT_TENANT = `select 1 as found from hf.job_schedule where name = $1 and tenant = '' and id = $2`

/** Creates or replaces a schedule. @throws the error of `values` (effect none) */
export async function scheduleJob(
  given: ScheduleAccess,
  id: string,
  options: TimingOptions & {
    readonly input?: unknown
    readonly tenant?: string | null | undefined
  },
  values: StoredValues = jobValues,
): Promise<void> {
  const access = forTenant(given, options.tenant, values)
  const { job, executor, principal, place, keyring } = access
  const where = `a schedule of '${job.workflow ?? job.name}'`
  assertKnownOptions(where, options, [...TIMING_OPTIONS, 'input', 'tenant'])
  if (job.workflow !== undefined && job.shardBy !== undefined)
    throw values.invalidValue(
      `${where} is not possible in a sharded service. Schedule a job that starts the run`,
    )
  const selection = select(access, id, values)
  const timing = checkTiming(where, options, values)
  const { key, input } = await toTemplate({ job, place }, options.input, values)
  const now = `select ${epochMs('clock_timestamp()')}::text as ms`
  const [time] = (await executor.query<{ ms: string }>(now, [])).rows
  assert(time !== undefined, 'a select without a table returns one row')
  const [name, tenant, storedId] = selection
  const schedule = keyring?.isEncrypting === true ? `schedule ${storedId}` : undefined
  const template = [
    key,
    job.version,
    encrypt({ keyring, name, tenant, id: schedule ?? '' }, 'input', input),
    JSON.stringify({
      schedule,
      principal: storedPrincipalOf(principal),
      origins: currentOrigins(),
      ...(timing.missed === 'latest' && { keepsOnlyLatest: true }),
    }),
  ]
  const slotMs = slotsOf({ ...timing, name: job.name }).nextAfter(Number(time.ms))
  await assertNotErased(executor)
  await executor.query(UPSERT, [
    ...selection,
    formatTiming(timing),
    timing.timeZone,
    ...template,
    slotMs,
  ])
}

/** Removes a schedule, and returns whether it existed. @throws the error of `values` (effect none) */
export async function unscheduleJob(
  given: ScheduleAccess,
  id: string,
  options: { readonly tenant?: string | null | undefined } = {},
  values: StoredValues = jobValues,
): Promise<boolean> {
  assertKnownOptions('unschedule', options, ['tenant'])
  const access = forTenant(given, options.tenant, values)
  const text = `delete from hf.job_schedule where ${IS_SELECTED} returning id`
  const [name, tenant, storedId] = select(access, id, values)
  if ((await access.executor.query(text, [name, tenant, storedId])).rows.length > 0) return true
  if (!omitsTenant(access, options)) return false
  const other = tenant === '' ? SELECT_OF_TENANT : SELECT_WITHOUT_TENANT
  if ((await access.executor.query(other, [name, storedId])).rows.length === 0) return false
  throw (tenant === '' ? missingTenantError : inheritedTenantError)(values, 'the schedule')
}

/** Validates the input of a schedule, and returns the key and the input that each slot gets. */
export async function toTemplate(
  { job, place }: Pick<ScheduleAccess, 'job' | 'place'>,
  given: unknown,
  values: StoredValues = jobValues,
): Promise<{ readonly key: string; readonly input: string | null }> {
  const name = job.workflow ?? job.name
  const what = `the input of a schedule of '${name}'`
  // The input is stored without its defaults, because each slot gets its own (`fillInput`).
  const { passedText, parsed } = await values.serializeBounded(job.input, given, what)
  const { issues } = rejectIfHiding(job.input, { text: passedText, parsed })
  if (issues !== undefined)
    throw values.invalidValue(`${what} is invalid: ${describeIssues(issues)}`)
  const input = passedText ?? null
  if (Buffer.byteLength(input ?? '') > INPUT_BYTES_MAX)
    throw values.invalidValue(`${what} exceeds ${INPUT_BYTES_MAX} bytes`)
  // The function was declared for this job's input.
  const key = job.key ? values.checkKey(job.key(parsed as never), `the key of '${name}'`) : ''
  place?.(parsed, key)
  return { key, input }
}

function checkTiming(where: string, options: TimingOptions, values: StoredValues): Timing {
  for (const name of ['cron', 'every', 'timeZone'] as const)
    if (name === 'every' ? typeof options.every === 'string' : options[name] !== undefined)
      values.checkIdentifier(options[name], name)
  try {
    return resolveTiming(where, options)
  } catch (error) {
    throw isHoldfastError(error, 'HF_DECLARATION_INVALID')
      ? values.invalidValue(error.detail, { cause: error, fix: error.fix })
      : error
  }
}

function select(
  { job, principal }: ScheduleAccess,
  id: string,
  values: StoredValues,
): readonly [name: string, tenant: string, id: string] {
  const what = 'the ID of a schedule'
  const stored =
    job.workflow === undefined ? values.checkKey(id, what) : values.checkIdentifier(id, what)
  if (job.workflow !== undefined && id.length > WORKFLOW_ID_CHARS_MAX)
    throw values.invalidValue(
      `${what} of a workflow has at most ${WORKFLOW_ID_CHARS_MAX} characters`,
    )
  return [job.name, principal?.tenant ?? '', stored]
}
