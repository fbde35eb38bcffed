/**
 * The operator actions on jobs. A read-only token receives no payloads, keys or progress messages.
 *
 * They depend only on what the database holds, so they also reach jobs that no release declares.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import type { Database } from '../../db/index.ts'
import { type AttemptRecord, breakerThresholds } from '../../execution/work/index.ts'
import {
  type AdminOperations,
  change,
  list,
  onEachDatabase,
  type OperationCall,
  read,
  withoutKey,
} from '../../host/index.ts'
import { JOB_STATUSES } from '../../model/index.ts'
import {
  changeJobs,
  countJobs,
  findJobs,
  type JobAction,
  type JobFilter,
  type JobPayloads,
  type JobSummary,
  readHistory,
  readPayloads,
} from './admin.ts'
import { isJobId } from './client.ts'

/** The result of each operation. */
export interface JobResults {
  /** Newest first. */
  'jobs.list': readonly JobSummary[]
  'jobs.show': JobSummary & {
    readonly payloads: JobPayloads | null
    readonly history: readonly AttemptRecord[]
  }
  'jobs.retry': ChangedJobs
  'jobs.cancel': ChangedJobs
}

/** The result of a change, or of its dry run. */
export interface ChangedJobs {
  readonly count: number
  /** Sentences about the jobs that match but were left out. */
  readonly notes: readonly string[]
}

const FILTER = ['name', 'id', 'status', 'tenant', 'error']

/** The largest page. The command line lists up to 100,000 jobs, and asks for one more to see if others follow. */
const LIMIT_MAX = 100_001

const CHANGEABLE: Readonly<Record<JobAction, readonly JobFilter['status'][]>> = {
  retry: ['scheduled', 'ready', 'parked', 'failed', 'stuck'],
  cancel: ['scheduled', 'ready', 'running', 'blocked', 'parked', 'stuck'],
}

const MOVING =
  'Jobs cannot be reached while their bucket changes shards. Repeat this after the move.'
const NOT_RETRIED =
  'A filter leaves out jobs that have never started, failed jobs whose unique key a later job has, ' +
  'and the failed jobs of workflows, which need `holdfast workflows retry` or `restart`. ' +
  'Jobs that may have taken effect need their IDs, or `--error HF_OUTCOME_UNKNOWN`.'

/** The operations by name. */
export const JOB_OPERATIONS: AdminOperations<JobResults> = {
  'jobs.list': list([...FILTER, 'afterId', 'limit'], async (call) => {
    const [filter, afterId] = [readFilter(call), readId(call, 'afterId')]
    const limit = Math.floor(call.parameters.number('limit', 1, LIMIT_MAX) ?? 50)
    const pages = await onEachDatabase(call, (each) => findJobs(each, filter, limit, afterId))
    const jobs = pages.flat().toSorted((one, other) => (one.id < other.id ? 1 : -1))
    return jobs.slice(0, limit).map((job) => redact(call, job))
  }),
  'jobs.show': read(['name', 'id'], async (call) => {
    const { database, job } = await findOne(call)
    const payloads = call.canReadPayloads ? await readPayloads(database, job) : null
    return { ...redact(call, job), payloads, history: await readHistory(database, job) }
  }),
  'jobs.retry': change([...FILTER, 'all', 'dryRun'], (call) => apply(call, 'retry')),
  'jobs.cancel': change([...FILTER, 'all', 'dryRun'], (call) => apply(call, 'cancel')),
}

async function apply(call: OperationCall, action: JobAction): Promise<ChangedJobs> {
  const { parameters, operator } = call
  const filter = { ...readFilter(call), name: parameters.text('name') }
  // Changing many jobs needs `--all`, so that an operator who forgets the ID does not change them all.
  const isAll = parameters.flag('all') === true
  if (isAll === (filter.id !== undefined)) throw usage('pass either the ID of one job or --all')
  if (filter.status !== undefined && !CHANGEABLE[action].includes(filter.status))
    throw usage(`to ${action} jobs, the status must be one of ${CHANGEABLE[action].join(', ')}`)
  const run = (database: Database): Promise<number> =>
    parameters.flag('dryRun')
      ? countJobs(database, action, filter)
      : changeJobs(database, action, filter, operator)
  if (!isAll) {
    const count = await run((await findOne(call)).database)
    if (count === 0) throw explainRefusal(action, (await findOne(call)).job)
    return { count, notes: [] }
  }
  const wasMoving = await isMoving(call)
  const counts = await onEachDatabase(call, run)
  const notes = action === 'retry' ? [NOT_RETRIED] : []
  if (wasMoving || (await isMoving(call))) notes.push(MOVING)
  return { count: counts.reduce((sum, each) => sum + each, 0), notes }
}

function explainRefusal(action: JobAction, job: JobSummary): HoldfastError {
  const { name, id, status, parent } = job
  const subject = `cannot ${action} the job '${name}' with the ID ${id}`
  if (action === 'retry' ? job.canRetry : job.canCancel)
    return usage(`${subject}: its status or its shard was changing`, 'Try again.')
  if (action === 'retry' && status === 'failed' && parent !== null)
    return usage(
      `${subject}: its run of '${parent.name}' with the ID '${parent.runId}' may have acted on the failure`,
      'Run `holdfast workflows retry` for that run, which also runs its failed jobs again. ' +
        'If the run was compensated or has completed, use `holdfast workflows restart`.',
    )
  if (action === 'retry' && status === 'failed')
    return usage(
      `${subject}: a later job has its unique key`,
      'Retry that job, or enqueue a new one.',
    )
  return usage(
    `${subject}: its status is ${job.isCanceled ? 'canceled' : status}`,
    'Nothing was changed.',
  )
}

/** Finds a job and its database. The error of a shard that is down is thrown only if no other has the job. */
async function findOne(call: OperationCall): Promise<{ database: Database; job: JobSummary }> {
  const [name, id] = [call.parameters.text('name'), call.parameters.text('id')]
  const filter = readFilter(call)
  const lookups = call.databases.map(async (database) =>
    (await findJobs(database, filter, 1)).map((job) => ({ database, job })),
  )
  const settled = await Promise.allSettled(lookups)
  const [found] = settled.flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
  if (found !== undefined) return found
  await Promise.all(lookups)
  const fix = (await isMoving(call)) ? MOVING : 'Run `holdfast jobs list` to see the stored jobs.'
  throw usage(`the job '${name}' with the ID ${id} was not found`, fix)
}

async function isMoving(call: OperationCall): Promise<boolean> {
  const results = await onEachDatabase(call, (each) => each.query('select 1 where hf.is_moving()'))
  return results.some(({ rows }) => rows.length > 0)
}

function readFilter(call: OperationCall): JobFilter {
  const [name, tenant, error] = ['name', 'tenant', 'error'].map((each) =>
    call.parameters.optionalText(each),
  )
  return {
    name,
    id: readId(call, 'id'),
    status: call.parameters.oneOf('status', [...JOB_STATUSES, 'stuck' as const]),
    tenant,
    error,
    thresholds: breakerThresholds(call.service.jobs),
  }
}

function readId({ parameters }: OperationCall, name: string): string | undefined {
  const id = parameters.optionalText(name)
  if (id === undefined || isJobId(id)) return id
  throw usage('the ID of a job must be a UUID')
}

function redact({ canReadPayloads }: OperationCall, job: JobSummary): JobSummary {
  if (canReadPayloads) return job
  return { ...withoutKey(job), progress: job.progress && { ...job.progress, message: undefined } }
}

function usage(detail: string, fix?: string): HoldfastError {
  return new HoldfastError('HF_USAGE', fix === undefined ? { detail } : { detail, fix })
}
