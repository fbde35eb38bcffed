/**
 * Lists stored schedules in the order of their primary key, for code and for operators.
 */
import { parseTiming } from '../../model/schedules/timing.ts'
import { InvalidTokenError } from '../../base/errors/error.ts'
import { toDate } from '../../base/world/timestamp.ts'
import type { Executor } from '../../db/connection.ts'
import { IN_CURRENT_BUCKET } from '../../db/bucket-fence.ts'
import { assertKnownOptions } from '../../model/options.ts'
import type { JobReader } from '../../model/jobs/job-client.ts'
import { scheduleJobName } from '../../model/schedules/schedule-job.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { type Call, checkPage, findDeclared, readTenant } from '../search/filter.ts'
import { SELECT_SCHEDULES, type StoredSchedule } from '../../jobs/stored-schedules.ts'
import { buildStatement, listSql } from '../search/selection.ts'
import { toOptionalDate } from '../search/job-snapshots.ts'
import { withJsonRows } from '../../jobs/store.ts'

interface ScheduleRequest {
  readonly names: readonly string[] | undefined
  /** Without `names`, selects the schedules of workflows instead of all others. */
  readonly isRun?: boolean
  readonly tenant: string | undefined
  readonly after: string | undefined
  readonly limit: number
}

/** Returns a page of one database, and one more schedule if another page follows. */
export async function findSchedules(
  executor: Executor,
  { names, isRun = false, tenant, after, limit }: ScheduleRequest,
): Promise<StoredSchedule[]> {
  const from = parsePosition(after)
  const hasKind = `starts_with(name, '${WORKFLOW_JOB_PREFIX}') = ${isRun}`
  const { text, params } = buildStatement(
    (bind) => `${SELECT_SCHEDULES}
        and ${names === undefined ? hasKind : `name = any(${listSql(bind, names)})`}
        and ${tenant === undefined ? 'true' : `tenant = ${bind(tenant)}`}
        and (name, tenant, id) > (${from.map(bind).join(', ')})
        and ${IN_CURRENT_BUCKET}
      order by name, tenant, id
      limit ${limit + 1}`,
  )
  return (await withJsonRows(executor).query<StoredSchedule>(text, params)).rows
}

/** Returns the name, the tenant and the ID in a `next`. @throws HF_INPUT_INVALID (effect none) */
export function parsePosition(after: string | undefined): string[] {
  const from = after === undefined ? ['', '', ''] : Buffer.from(after, 'hex').toString().split('\0')
  if (from.length === 3) return from
  throw new InvalidTokenError('`after` must be the `next` of the previous page')
}

/** Returns the position of a schedule, as bytes that sort as the primary key does. */
const positionOf = ({ name, tenant, id }: StoredSchedule): Buffer =>
  Buffer.from(`${name}\0${tenant}\0${id}`)

/** Combines the results of `findSchedules`. */
export function toSchedulePage<Row extends StoredSchedule>(
  found: readonly Row[],
  limit: number,
): { readonly items: readonly Row[]; readonly next: string | undefined } {
  const all = found.toSorted((one, other) => positionOf(one).compare(positionOf(other)))
  const last = all.length > limit ? all[limit - 1] : undefined
  return { items: all.slice(0, limit), next: last && positionOf(last).toString('hex') }
}

/** Implements `schedules` of `jobs` and `workflows`. */
export async function listSchedules(
  call: Call,
  options: NonNullable<Parameters<JobReader['schedules']>[1]>,
): ReturnType<JobReader['schedules']> {
  assertKnownOptions('schedules', options, ['tenant', 'after', 'limit'])
  const { after, limit } = checkPage(call.values, options)
  const names = call.jobs.length === 0 ? undefined : call.jobs.map(({ name }) => name)
  const request = { names, isRun: call.kind.isRun, tenant: readTenant(call, options), after, limit }
  const { items, next } = toSchedulePage(await findSchedules(call.store.executor, request), limit)
  return {
    items: items.map(({ name, tenant, id, cron, timeZone, slotMs, lastSlotMs, error }) => ({
      name:
        findDeclared(call, name)?.workflow ??
        name.replace(call.kind.isRun ? WORKFLOW_JOB_PREFIX : scheduleJobName(''), ''),
      tenant: tenant || undefined,
      id,
      cron: parseTiming({ cron, timeZone }).cron,
      timeZone,
      nextAt: toDate(slotMs),
      lastAt: toOptionalDate(lastSlotMs),
      error: error ?? undefined,
    })),
    next,
  }
}
