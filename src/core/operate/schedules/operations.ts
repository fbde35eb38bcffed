/**
 * The operator actions on schedules. Times are in ISO 8601.
 */
import { usageError } from '../../base/errors/error.ts'
import { formatTimestamp } from '../../base/world/timestamp.ts'
import { auditStatement } from '../../db/audit.ts'
import { queryByIndex } from '../../db/planner-settings.ts'
import {
  type AdminOperations,
  change,
  list,
  onEachDatabase,
  type OperationCall,
  read,
} from '../operation.ts'
import { listOverridesInForce, listPausedTargets } from '../overrides/operations.ts'
import { jobOperation } from '../../model/jobs/job.ts'
import { omitDefaults, parseTiming, slotsOf } from '../../model/schedules/timing.ts'
import { scheduleJobName } from '../../model/schedules/schedule-job.ts'
import type { Work } from '../../runtime/work.ts'
import { withoutRepeatedSlots } from './backfill.ts'
import { deriveKey } from '../../jobs/idempotency-key.ts'
import { readAllowed } from '../jobs/risks.ts'
import { findSchedules, parsePosition, toSchedulePage } from './list.ts'
import { enqueueSlots, IS_WRITABLE } from '../../jobs/schedule-store.ts'
import { LAST_JOB, SELECT_SCHEDULES, type StoredSchedule } from '../../jobs/stored-schedules.ts'
import type { SearchResult } from '../search/operations.ts'
import { findTarget, toSlotJob } from '../../jobs/slot-target.ts'
import { quoteOwner } from '../../model/worker-name.ts'

/** A schedule that is declared, stored, or both. A declared one has an empty `tenant` and `id`. */
export interface ScheduleStatus extends Pick<
  StoredSchedule,
  'tenant' | 'id' | 'cron' | 'timeZone'
> {
  readonly service: string
  /** The name of a declared schedule, or else that of the job. */
  readonly name: string
  /**
   * `new`: no instance has started with it. `overdue`: it was due over a minute ago and no instance
   * has looked at it. `undeclared`: it is stored, but this release does not declare it.
   */
  readonly status: 'new' | 'waiting' | 'running' | 'paused' | 'failing' | 'overdue' | 'undeclared'
  /** The expression of this release, if it is not the one in effect. */
  readonly declared: { readonly cron: string; readonly timeZone: string } | null
  /** The oldest slot that has been neither enqueued nor skipped. */
  readonly nextAt: string | null
  readonly lastAt: string | null
  readonly unfinishedJob: string | null
  readonly lastError: string | null
  /** The failed job or run whose retry runs the missed occurrences. */
  readonly missedWork?: ScheduledWork
}

/** A retained job or run of a schedule. `name` is the stored one. */
interface ScheduledWork {
  readonly name: string
  readonly id: string
}

/** The result of each operation. */
export interface ScheduleResults {
  'schedules.list': readonly ScheduleStatus[]
  /** The schedules that were created at run time. `next` is the `after` of the next page. */
  'jobSchedules.list': {
    readonly schedules: readonly ScheduleStatus[]
    readonly next: string | null
  }
  /** The stored schedules of all names and tenants. `text` is a part of a name, a tenant or an ID. */
  'schedules.search': SearchResult<ScheduleStatus & { readonly lastWork: ScheduledWork | null }>
  /** It refuses a `requestId` that has already triggered the schedule, while the audit log has that entry. */
  'schedules.trigger': { readonly scheduledAt: string }
  /** `skipped` counts the occurrences that have already run, or that still have a job or a run. */
  'schedules.backfill': { readonly occurrences: number; readonly skipped: number }
}

const SELECTION = ['name', 'tenant', 'id']
const PAGE_ROWS = 100
const SCAN_ROWS = 2_000
const OVERDUE_MS = 60_000

/** The operations by name. */
export const SCHEDULE_OPERATIONS: AdminOperations<ScheduleResults> = {
  'schedules.list': list([], listDeclared),
  'jobSchedules.list': read(['name', 'tenant', 'after'], listSchedules),
  'schedules.search': {
    ...read(['text', 'needsAttention', 'after'], searchSchedules),
    withoutTables: { items: [], next: null, stoppedEarly: false },
  },
  'schedules.trigger': change([...SELECTION, 'requestId'], async (call) => {
    const {
      slots: [slotMs = 0],
    } = await enqueue(call, 'run', ({ nowMs }) => [Math.floor(nowMs)])
    return { scheduledAt: formatTimestamp(slotMs) }
  }),
  'schedules.backfill': change([...SELECTION, 'from', 'to', 'allow'], async (call) => {
    const period = { fromMs: call.parameters.time('from'), toMs: call.parameters.time('to') }
    const { slots, count } = await enqueue(call, 'backfill', (stored) =>
      slotsOf({ ...parseTiming(stored), name: stored.name }).toBackfill(
        period,
        Math.min(stored.nowMs, stored.slotMs - 1),
      ),
    )
    return { occurrences: count, skipped: slots.length - count }
  }),
}

const SELECT_DECLARED = `${SELECT_SCHEDULES} and name like '${scheduleJobName('%')}'`
const NO_PROGRESS = { nextAt: null, lastAt: null, unfinishedJob: null, lastError: null }

async function listDeclared(call: OperationCall): Promise<readonly ScheduleStatus[]> {
  const { work, database } = call
  const { rows } = await database.query<StoredSchedule>(SELECT_DECLARED)
  const paused = await listPausedTargets(call)
  const all = rows.map((each) => describe(work, each, paused))
  for (const { name, cron, timeZone } of work.schedules) {
    if (all.some((each) => each.name === name)) continue
    const subject = { service: work.name, name, tenant: '', id: '' }
    all.push({ ...subject, status: 'new', cron, timeZone, declared: null, ...NO_PROGRESS })
  }
  return all.toSorted((a, b) => (a.name < b.name ? -1 : 1))
}

async function listSchedules(call: OperationCall): Promise<ScheduleResults['jobSchedules.list']> {
  const { parameters } = call
  const [tenant, after] = [parameters.optionalText('tenant'), parameters.optionalText('after')]
  const request = { names: [parameters.text('name')], tenant, after, limit: PAGE_ROWS }
  const pages = await onEachDatabase(call, (each) => findSchedules(each, request))
  const { items, next = null } = toSchedulePage(pages.flat(), PAGE_ROWS)
  const paused = await listPausedTargets(call)
  const schedules = items.map((each) => describe(call.work, each, paused))
  return { schedules, next }
}

/** Selects the $4 schedules that follow the name, the tenant and the ID in $1 to $3. */
const SCAN = `
  select listed.*, (
      select (select json_build_object('name', job.name, 'id', coalesce(run_id, job.id::text)) from ${LAST_JOB})
      from hf.job_schedule as stored
      where stored.ctid = listed.location::tid
    ) as "lastWork"
  from (${SELECT_SCHEDULES}
      and (name, tenant, id) > ($1, $2, $3)
    order by name, tenant, id
    limit $4::int
  ) as listed`

async function searchSchedules(call: OperationCall): Promise<ScheduleResults['schedules.search']> {
  const { parameters, work } = call
  const text = parameters.optionalText('text')?.toLowerCase() ?? ''
  const needsAttention = parameters.flag('needsAttention') === true
  const rowsMax = needsAttention || text !== '' ? SCAN_ROWS : PAGE_ROWS
  const params = [...parsePosition(parameters.optionalText('after')), rowsMax + 1]
  const results = await onEachDatabase(call, (each) =>
    queryByIndex<StoredSchedule & { lastWork: ScheduledWork | null }>(each, { text: SCAN, params }),
  )
  const scanned = toSchedulePage(
    results.flatMap(({ rows }) => rows),
    rowsMax,
  )
  const pauses = (await listOverridesInForce(call)).filter(({ limits }) => limits.pause === true)
  const present = (row: StoredSchedule): ScheduleStatus => {
    const own = pauses.filter(({ tenant }) => tenant === '' || tenant === row.tenant)
    return describe(
      work,
      row,
      own.map(({ target }) => target),
    )
  }
  const matches = scanned.items.filter(
    (row) =>
      [row.name, row.tenant, row.id].some((each) => each.toLowerCase().includes(text)) &&
      (!needsAttention || ['failing', 'overdue', 'undeclared'].includes(present(row).status)),
  )
  const { items, next = scanned.next ?? null } = toSchedulePage(matches, PAGE_ROWS)
  return {
    items: items.map((row) => Object.assign(present(row), { lastWork: row.lastWork })),
    next,
    stoppedEarly: next !== null && items.length < PAGE_ROWS,
  }
}

function describe(work: Work, stored: StoredSchedule, paused: readonly string[]): ScheduleStatus {
  const { name, tenant, id, cron, timeZone, lastSlotMs } = stored
  const job = work.jobs.find((each) => each.name === name)
  const own = job?.schedule ?? stored
  const isInEffect = own.cron === cron && own.timeZone === timeZone
  return {
    service: work.name,
    name: name.replace(scheduleJobName(''), ''),
    tenant,
    id,
    status: job ? statusOf(stored, paused.includes(jobOperation(work.name, job))) : 'undeclared',
    cron: omitDefaults(cron),
    timeZone,
    declared: isInEffect ? null : { cron: own.cron, timeZone: own.timeZone },
    nextAt: formatTimestamp(stored.slotMs),
    lastAt: lastSlotMs === null ? null : formatTimestamp(lastSlotMs),
    unfinishedJob: stored.unfinished?.id ?? null,
    lastError: stored.error,
    ...(stored.missedWork !== null && { missedWork: stored.missedWork }),
  }
}

function statusOf(stored: StoredSchedule, isPaused: boolean): ScheduleStatus['status'] {
  if (isPaused) return 'paused'
  if (stored.error !== null) return 'failing'
  if (stored.nowMs - stored.nextMs > OVERDUE_MS) return 'overdue'
  return stored.unfinished === null ? 'waiting' : 'running'
}

/** Locks one schedule. $1 is the job's name, $2 is the tenant, and $3 is the schedule's ID. */
const LOCK = `${SELECT_SCHEDULES}
    and name = $1
    and tenant = $2
    and id = $3
    and ${IS_WRITABLE}
  for no key update`

const FIND_AUDITED = 'select 1 from hf.audit where id = $1::uuid'

/** Enqueues extra slots of the selected schedule on the shard that has it. `count` says how many are new. */
async function enqueue(
  { work, world, databases, parameters, operator, keyring }: OperationCall,
  action: 'run' | 'backfill',
  selectSlots: (stored: StoredSchedule) => readonly number[],
): Promise<{ readonly slots: readonly number[]; readonly count: number }> {
  const name = parameters.text('name')
  const [tenant = '', id] = [parameters.optionalText('tenant'), parameters.optionalText('id')]
  const job = work.jobs.find((each) => each.name === (id ? name : scheduleJobName(name)))
  if (job === undefined)
    throw usageError(
      `${quoteOwner(work.name)} declares no ${id ? 'job' : 'schedule'} with this name`,
    )
  const target = await findTarget(work, job, keyring)
  const mayRepeat = action === 'run' || readAllowed(parameters).includes('duplicate')
  const item = tenant ? `${tenant}/${id}` : id
  const requestId = parameters.optionalText('requestId')
  const entryId = requestId === undefined ? operator.entryId : deriveKey(job.name, item, requestId)
  for (const database of databases) {
    const enqueued = await database.transaction({ timeoutMs: 30_000 }, async (tx) => {
      const [stored] = (await tx.query<StoredSchedule>(LOCK, [job.name, tenant, id ?? ''])).rows
      if (stored === undefined) return undefined
      if (requestId !== undefined && (await tx.query(FIND_AUDITED, [entryId])).rows.length > 0)
        throw usageError(
          'this request was sent twice, and has already enqueued one run of the schedule',
        )
      const slots = selectSlots(stored)
      const all = slots.map((slotMs) => toSlotJob(world, target, stored, slotMs))
      const jobs = mayRepeat ? all : await withoutRepeatedSlots(tx, target, stored, all)
      const { length: count } = await enqueueSlots(tx, target, jobs)
      tx.beforeCommit(
        auditStatement({ ...operator, entryId }, { kind: 'schedule', name, item, action }),
      )
      return { slots, count }
    })
    if (enqueued !== undefined) return enqueued
  }
  if (item === undefined)
    throw usageError(`no instance has started with the schedule '${name}' yet`)
  const orMoving = databases.length > 1 ? ', or its bucket is being cut over' : ''
  throw usageError(`the job has no schedule with this ID and tenant${orMoving}`)
}
