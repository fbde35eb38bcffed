/**
 * The operator actions on schedules that were created at run time. Times are in ISO 8601.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import { formatTimestamp, uuid } from '../../base/world/index.ts'
import { auditStatement, type Transaction } from '../../db/index.ts'
import {
  type AdminOperations,
  change,
  onEachDatabase,
  type OperationCall,
  read,
} from '../../host/index.ts'
import {
  enqueueSlots,
  IS_WRITABLE,
  SELECT_SCHEDULES,
  type StoredSchedule,
} from './schedule-store.ts'
import { parseSlots } from './schedules.ts'

/** One schedule of a job. */
export interface JobScheduleStatus extends Pick<
  StoredSchedule,
  'tenant' | 'id' | 'cron' | 'timeZone' | 'unfinishedJob' | 'error'
> {
  readonly status: 'waiting' | 'running' | 'paused' | 'failing' | 'overdue'
  readonly slot: string
  readonly lastSlot: string | null
}

/** The result of each operation. */
export interface JobScheduleResults {
  /** `next` is the `after` of the next page. */
  'jobSchedules.list': {
    readonly schedules: readonly JobScheduleStatus[]
    readonly next: string | null
  }
  'jobSchedules.pause': { readonly isChanged: boolean }
  'jobSchedules.resume': { readonly isChanged: boolean }
  'jobSchedules.trigger': { readonly outcome: 'added'; readonly slot: string }
  'jobSchedules.backfill': { readonly slots: number }
}

const SELECTION = ['name', 'tenant', 'id']
const PAGE_ROWS = 100
const OVERDUE_MS = 60_000

/** The operations by name. */
export const JOB_SCHEDULE_OPERATIONS: AdminOperations<JobScheduleResults> = {
  'jobSchedules.list': read(['name', 'tenant', 'after'], listSchedules),
  'jobSchedules.pause': change(SELECTION, (call) => setPaused(call, true)),
  'jobSchedules.resume': change(SELECTION, (call) => setPaused(call, false)),
  'jobSchedules.trigger': change(SELECTION, (call) =>
    withSchedule(call, async (tx, stored) => {
      await enqueue(call, tx, stored, [stored.nowMs])
      audit(call, tx, stored, 'run')
      return { outcome: 'added', slot: formatTimestamp(stored.nowMs) }
    }),
  ),
  'jobSchedules.backfill': change([...SELECTION, 'from', 'to'], (call) =>
    withSchedule(call, async (tx, stored) => {
      const { parameters } = call
      const period = { fromMs: parameters.time('from'), toMs: parameters.time('to') }
      const untilMs = Math.min(stored.nowMs, stored.slotMs - 1)
      const slots = parseSlots(parameters.text('name'), stored).toBackfill(period, untilMs)
      await enqueue(call, tx, stored, slots)
      audit(call, tx, stored, 'backfill')
      return { slots: slots.length }
    }),
  ),
}

const SELECT_PAGE = `${SELECT_SCHEDULES} and (tenant, id) > ($2, $3) and ($4::text is null or tenant = $4)
  order by tenant, id limit ${PAGE_ROWS + 1}`

/** These bytes sort as the primary key does. */
const positionOf = ({ tenant, id }: StoredSchedule): Buffer => Buffer.from(`${tenant}\0${id}`)

async function listSchedules(
  call: OperationCall,
): Promise<JobScheduleResults['jobSchedules.list']> {
  const { parameters } = call
  const [tenant, after] = [parameters.optionalText('tenant'), parameters.optionalText('after')]
  const from =
    after === undefined ? [tenant ?? '', ''] : Buffer.from(after, 'hex').toString().split('\0')
  if (from.length !== 2)
    throw usage("'after' must be the cursor that the previous page has returned")
  const params = [parameters.text('name'), ...from, tenant ?? null]
  const pages = await onEachDatabase(call, (each) =>
    each.query<StoredSchedule>(SELECT_PAGE, params),
  )
  const all = pages
    .flatMap(({ rows }) => rows)
    .toSorted((a, b) => positionOf(a).compare(positionOf(b)))
  const last = all.length > PAGE_ROWS ? all[PAGE_ROWS - 1] : undefined
  const next = last === undefined ? null : positionOf(last).toString('hex')
  return { schedules: all.slice(0, PAGE_ROWS).map(describe), next }
}

function describe(stored: StoredSchedule): JobScheduleStatus {
  const { tenant, id, cron, timeZone, unfinishedJob, error, slotMs, lastSlotMs } = stored
  const lastSlot = lastSlotMs === null ? null : formatTimestamp(lastSlotMs)
  const progress = { status: statusOf(stored), slot: formatTimestamp(slotMs), lastSlot }
  return { tenant, id, cron, timeZone, ...progress, unfinishedJob, error }
}

function statusOf({
  nextMs,
  nowMs,
  error,
  unfinishedJob,
}: StoredSchedule): JobScheduleStatus['status'] {
  if (nextMs === null) return 'paused'
  if (error !== null) return 'failing'
  if (nowMs - nextMs > OVERDUE_MS) return 'overdue'
  return unfinishedJob === null ? 'waiting' : 'running'
}

async function setPaused(call: OperationCall, isPaused: boolean): Promise<{ isChanged: boolean }> {
  return withSchedule(call, async (tx, stored) => {
    if (isPaused === (stored.nextMs === null)) return { isChanged: false }
    await tx.query(
      'update hf.job_schedule set next_at = case when not $2::boolean then greatest(slot_at, now()) end where ctid = $1::text::tid',
      [stored.location, isPaused],
    )
    audit(call, tx, stored, isPaused ? 'pause' : 'resume')
    return { isChanged: true }
  })
}

async function enqueue(
  { service, world, parameters }: OperationCall,
  tx: Transaction,
  { location, nextMs }: StoredSchedule,
  slots: readonly number[],
): Promise<void> {
  const job = service.jobs.find(({ name }) => name === parameters.text('name'))
  if (job === undefined) throw usage(`the service '${service.name}' declares no job with this name`)
  if (nextMs === null) throw usage('the schedule is paused. Resume it first')
  const newId = (): string => uuid(world.random, world.clock.wallMs())
  await enqueueSlots(
    tx,
    job,
    slots.map((slotMs) => ({ location, id: newId(), slotMs })),
  )
}

const LOCK = `${SELECT_SCHEDULES} and tenant = $2 and id = $3 and ${IS_WRITABLE} for no key update`

/** Locks the selected schedule on the shard that has it. */
async function withSchedule<T extends object>(
  { databases, parameters }: OperationCall,
  work: (tx: Transaction, stored: StoredSchedule) => Promise<T>,
): Promise<T> {
  const params = [
    parameters.text('name'),
    parameters.optionalText('tenant') ?? '',
    parameters.text('id'),
  ]
  for (const database of databases) {
    const result = await database.transaction({ timeoutMs: 30_000 }, async (tx) => {
      const [stored] = (await tx.query<StoredSchedule>(LOCK, params)).rows
      return stored && work(tx, stored)
    })
    if (result !== undefined) return result
  }
  const orMoving = databases.length > 1 ? ', or its bucket is being cut over' : ''
  throw usage(`the job has no schedule with this ID and tenant${orMoving}`)
}

function audit(
  call: OperationCall,
  tx: Transaction,
  { tenant, id }: StoredSchedule,
  action: string,
): void {
  const subject = { name: call.parameters.text('name'), item: tenant ? `${tenant}/${id}` : id }
  tx.beforeCommit(auditStatement(call.operator, { kind: 'schedule', ...subject, action }))
}

function usage(detail: string): HoldfastError {
  return new HoldfastError('HF_USAGE', { detail })
}
