/**
 * The operator actions on jobs. A read-only token receives no payloads, keys or progress messages.
 *
 * They depend only on what the database holds, so they also reach jobs that no release declares.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { plural } from '../../base/errors/plural.ts'
import { auditStatement } from '../../db/audit.ts'
import type { Database } from '../../db/database.ts'
import { isOwnedSql } from '../../db/bucket-fence.ts'
import type { AttemptRecord } from '../../queue/history.ts'
import {
  type AdminOperations,
  change,
  onEachDatabase,
  type OperationCall,
  read,
  withoutKey,
} from '../operation.ts'
import { JOB_STATUSES } from '../../model/jobs/job-client.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import {
  findJobs,
  type JobPayloads,
  type JobSummary,
  readHistory,
  readPayloads,
  summarySql,
} from './show-jobs.ts'
import { INCOMPLETE, judgeProposal } from '../../jobs/assumed-results.ts'
import {
  type Candidate,
  changeJobs,
  type ChangeOptions,
  explainSkip,
  type JobAction,
  REFUSALS,
} from './changes.ts'
import { UNKNOWN_OUTCOME } from './explanations.ts'
import { isJobId } from '../search/filter.ts'
import { assertDismissalReason, type Dismissal, readDismissal } from '../overview/dismissal.ts'
import { countUnresolved } from '../overview/error-count.ts'
import { type Proposal, proposalPlace } from '../../jobs/proposals.ts'
import { HAS_CHANGED, readSetRevision, REVISION_SQL, unchangedSince } from './revisions.ts'
import { checkRisks, readAllowed } from './risks.ts'
import {
  countOperation,
  readTimeRange,
  searchOperations,
  type SearchResult,
  TIME_RANGE,
} from '../search/operations.ts'
import type { Found } from '../search/search.ts'
import { decryptPreview, type Selection } from '../search/selection.ts'
import { JOBS } from '../search/job-snapshots.ts'
import type { StatusCounts } from '../search/status-counts.ts'
import { operatorStore } from '../../jobs/store.ts'
import { readThresholds } from '../../jobs/stored-limits.ts'
import { findOperation } from '../search/text-search.ts'
import { readWaitReasons } from '../search/wait-facts.ts'
import type { WaitReason } from '../search/wait-reasons.ts'
import { toIdArguments } from '../../runtime/tenant-id.ts'
import { decryptProgress, encrypt, placeOf, withoutMessage } from '../../encryption/values.ts'

type Verb = 'retry' | 'cancel' | 'dismiss'

/** The result of each operation. */
export interface JobResults {
  /** Newest first. */
  'jobs.list': readonly Found<JobSummary>[]
  'jobs.search': SearchResult<Found<JobSummary>>
  'jobs.counts': StatusCounts
  /** The jobs and runs with an unresolved error, up to 100 on each shard. */
  'jobs.errorCount': number
  'jobs.find': SearchResult<Found<JobSummary>>
  'jobs.show': JobSummary &
    Dismissal & {
      readonly waitsFor: readonly WaitReason[]
      readonly payloads: JobPayloads | null
      readonly history: readonly AttemptRecord[]
    }
  'jobs.retry': ChangedJobs
  'jobs.cancel': ChangedJobs
  'jobs.dismiss': ChangedJobs
}

/** The result of a change, or of its dry run. */
export interface ChangedJobs {
  readonly count: number
  /** Notes about the jobs that match but were left out, or about a canceled job that may have taken effect. */
  readonly notes: readonly string[]
  /** After the dry run of a change by filter. One that passes it leaves out the jobs that have changed since. */
  readonly revision?: string
}

const FILTER = ['name', 'id', 'status', 'tenant', 'error', ...TIME_RANGE]

const CHANGE = [...FILTER, 'all', 'dryRun', 'revision']

const CHANGEABLE: Readonly<Record<Verb, readonly string[]>> = {
  retry: ['scheduled', 'ready', 'retrying', 'parked', 'failed'],
  cancel: ['scheduled', 'ready', 'running', 'retrying', 'blocked', 'parked'],
  dismiss: ['failed'],
}

const MOVING =
  'Jobs cannot be reached while their bucket changes shards. Repeat this after the move.'
const CHANGED_SINCE =
  'Jobs that were added, have failed or were retried since the preview are left out, also after a resent request.'
const EXAMPLE_IDS_MAX = 3

const SEARCH = searchOperations(FILTER, async (call, database, request) => {
  const page = await findJobs(database, await readSelection(call, database), request)
  return { ...page, items: page.items.map((job) => redact(call, job)) }
})

/** The operations by name. */
export const JOB_OPERATIONS: AdminOperations<JobResults> = {
  'jobs.list': SEARCH.list,
  'jobs.search': SEARCH.search,
  'jobs.counts': countOperation(readFilter),
  'jobs.errorCount': {
    ...read([], async (call) => {
      const counts = await onEachDatabase(call, countUnresolved)
      return counts.reduce((sum, each) => sum + each, 0)
    }),
    withoutTables: 0,
  },
  'jobs.find': findOperation<JobSummary>(JOBS, summarySql, redact),
  'jobs.show': read(['name', 'id', 'tenant'], async (call) => {
    const { database, job } = await findOne(call)
    const payloads = call.canReadPayloads ? await readPayloads(database, job, call.keyring) : null
    const waitsFor = await readWaitReasons(call, database, job)
    const dismissal = await readDismissal(database, job)
    return {
      ...redact(call, job),
      ...dismissal,
      waitsFor,
      payloads,
      history: await readHistory(database, job),
    }
  }),
  'jobs.retry': change([...CHANGE, 'allow', 'assume', 'result'], (call) => apply(call, 'retry')),
  'jobs.cancel': change(CHANGE, (call) => apply(call, 'cancel')),
  'jobs.dismiss': change(CHANGE, async (call) => {
    if (call.parameters.flag('dryRun') !== true) assertDismissalReason(call)
    return apply(call, 'dismiss')
  }),
}

async function apply(call: OperationCall, verb: Verb): Promise<ChangedJobs> {
  const { parameters, operator } = call
  const [name, selection] = [parameters.text('name'), readFilter(call)]
  const [item, status] = [selection.ids?.[0], selection.statuses?.[0]]
  // Changing many jobs needs `--all`, so that an operator who forgets the ID does not change them all.
  const isAll = parameters.flag('all') === true
  if (isAll === (item !== undefined)) throw usage('pass either the ID of one job or --all')
  if (status !== undefined && !CHANGEABLE[verb].includes(status))
    throw usage(`to ${verb} jobs, the status must be one of ${CHANGEABLE[verb].join(', ')}`)
  const [action, options] = readAction(call, verb)
  const { proposal } = options
  if (proposal !== undefined) await assertFits(call, name, proposal)
  const place = proposalPlace(call.keyring, name)
  const stored = proposal && {
    proposal: { ...proposal, result: encrypt(place, 'proposal', proposal.result.trim()) },
  }
  const scope = Object.entries({
    status,
    tenant: selection.account,
    // The text can be a payload (decisions-hold-only-ids).
    error: selection.error && '[redacted]',
    createdAfter: parameters.optionalText('createdAfter'),
    createdBefore: parameters.optionalText('createdBefore'),
    assume: parameters.optionalText('assume'),
    allow: options.proposal?.mayBeIncomplete ? INCOMPLETE : options.allow?.join() || undefined,
  }).flatMap(([field, value]) => (value === undefined ? [] : `${field}=${JSON.stringify(value)}`))
  const entry = { kind: 'job', name, item, action: [verb, ...scope].join(' ') }
  const revision = parameters.optionalText('revision')
  const isAsSeen = (database: Database): Selection['conditionSql'] => {
    if (revision === undefined) return undefined
    if (!isAll) return (bind) => `${REVISION_SQL} = ${bind(revision)}`
    // Each shard has its own clock.
    return unchangedSince(revision.split('_')[call.databases.indexOf(database)] ?? '')
  }
  const skipped = new SkippedJobs(options)
  const run = async (database: Database): Promise<number> => {
    const selected = { ...(await readSelection(call, database)), conditionSql: isAsSeen(database) }
    const { changed } = await changeJobs(operatorStore(database), action, selected, {
      ...options,
      ...stored,
      isDryRun: parameters.flag('dryRun'),
      onSkip: (job) => skipped.add(job),
      onBatch(executor, count) {
        const { text, params } = auditStatement(operator, { ...entry, count })
        return executor.query(text, params)
      },
    })
    return changed
  }
  if (!isAll) {
    const { database, job } = await findOne(call)
    const count = await run(database)
    if (count === 0)
      throw explainRefusal(verb, (await findOne(call)).job, revision, skipped.firstReason)
    return { count, notes: verb === 'cancel' && job.effect === 'unknown' ? [UNKNOWN_OUTCOME] : [] }
  }
  const isPreview = parameters.flag('dryRun') === true
  const preview = isPreview && { revision: (await onEachDatabase(call, readSetRevision)).join('_') }
  const wasMoving = await isMoving(call)
  const counts = await onEachDatabase(call, run)
  const notes = skipped.describe()
  if (revision !== undefined) notes.unshift(CHANGED_SINCE)
  if (wasMoving || (await isMoving(call))) notes.push(MOVING)
  return { count: counts.reduce((sum, each) => sum + each, 0), notes, ...preview }
}

function readAction(
  { parameters, operator }: OperationCall,
  verb: Verb,
): readonly [JobAction, ChangeOptions] {
  const assumed = parameters.oneOf('assume', ['succeeded', 'failed'])
  const result = parameters.optionalText('result')
  if ((result !== undefined) !== (assumed === 'succeeded'))
    throw usage(
      '--assume succeeded and --result need each other',
      'Pass what the job returns as JSON, or `--result null` if it declares no result.',
    )
  if (assumed === undefined) return [verb, { allow: readAllowed(parameters) }]
  if ((operator.reason ?? '').trim() === '')
    throw usage('--assume needs --reason, which says how you established the outcome')
  if (result === undefined) return ['assumeFailed', {}]
  try {
    JSON.parse(result)
  } catch {
    throw usage('--result must be JSON')
  }
  const allowed: unknown[] = [parameters.raw('allow') ?? []].flat()
  checkRisks(
    allowed.filter((each) => each !== INCOMPLETE),
    usage,
  )
  return [
    'assumeSucceeded',
    { proposal: { result, mayBeIncomplete: allowed.includes(INCOMPLETE) } },
  ]
}

/** Refuses a proposal at once if this process has the job's code. A worker checks it in any case. */
async function assertFits(
  { work }: OperationCall,
  name: string,
  proposal: Proposal,
): Promise<void> {
  const job = work.jobs.find((each) => each.name === name && each.run !== undefined)
  const verdict = job && (await judgeProposal(job, proposal))
  if (verdict !== undefined && 'problem' in verdict)
    throw usage(verdict.problem, 'Nothing was changed. Repeat the command.')
}

/** Counts the jobs that a change skips for each reason. */
class SkippedJobs {
  readonly #options: ChangeOptions
  readonly #byReason = new Map<string, { count: number; ids: string[] }>()

  constructor(options: ChangeOptions) {
    this.#options = options
  }

  get firstReason(): string | undefined {
    return this.#byReason.keys().next().value
  }

  add(job: Candidate): void {
    const reason = explainSkip(job, this.#options)
    const { count = 0, ids = [] } = this.#byReason.get(reason) ?? {}
    this.#byReason.set(reason, {
      count: count + 1,
      ids: [...ids, job.id].slice(0, EXAMPLE_IDS_MAX),
    })
  }

  describe(): string[] {
    return Array.from(this.#byReason, ([reason, { count, ids }]) => {
      const more = count > ids.length ? ', …' : ''
      return `Skipped ${plural(count, 'job')} (${ids.join(', ')}${more}). ${reason}`
    })
  }
}

function explainRefusal(
  verb: Verb,
  { name, id, status, parent, isCanceled, revision }: JobSummary,
  seenRevision: string | undefined,
  reason: string | undefined,
): HoldfastError {
  const subject = `the job '${name}' with the ID ${id}`
  if ((seenRevision ?? revision) !== revision) return usage(`${subject} ${HAS_CHANGED}`)
  if (reason === REFUSALS.resolved) return usage(`${subject} has no failure to dismiss`, reason)
  const workflow = parent?.name.slice(WORKFLOW_JOB_PREFIX.length)
  const isLeftToRun = reason === REFUSALS.child
  const run = isLeftToRun
    ? ` Use \`holdfast workflows retry ${workflow} ${toIdArguments(parent?.runId ?? '')}\`.`
    : ''
  return usage(
    `cannot ${verb} ${subject}: its status is ${isCanceled ? 'canceled' : status}`,
    `${reason ?? 'Its status or its shard was changing. Try again.'}${run}`,
  )
}

/** Finds a job and its database. The error of a shard that is down is thrown only if no other has the job. */
async function findOne(call: OperationCall): Promise<{ database: Database; job: JobSummary }> {
  const [name, id] = [call.parameters.text('name'), call.parameters.text('id')]
  const lookups = call.databases.map(async (database) => {
    const selection = await readSelection(call, database)
    // Without a tenant, the search has to try each one, so it begins with the likeliest.
    for (const tenant of [selection.account ?? '', undefined]) {
      const [job] = (await findJobs(database, { ...selection, tenant }, { limit: 1 })).items
      if (job !== undefined) return [{ database, job }]
    }
    return []
  })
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

async function readSelection(call: OperationCall, database: Database): Promise<Selection> {
  return { ...readFilter(call), thresholds: await readThresholds(database, call.work.jobs) }
}

function readFilter({ parameters }: OperationCall): Selection {
  const [name, id, account, error] = ['name', 'id', 'tenant', 'error'].map((each) =>
    parameters.optionalText(each),
  )
  if (id !== undefined && !isJobId(id)) throw usage('the ID of a job must be a UUID')
  const status = parameters.oneOf('status', JOB_STATUSES)
  return {
    kind: JOBS,
    bucketSql: isOwnedSql(),
    names: name === undefined ? undefined : [name],
    ids: id === undefined ? undefined : [id],
    statuses: status && [status],
    account,
    error,
    ...readTimeRange(parameters),
  }
}

function redact<Job extends JobSummary>(
  { canReadPayloads, keyring }: OperationCall,
  job: Job,
): Job {
  const place = placeOf(keyring, job)
  if (canReadPayloads)
    return {
      ...job,
      inputPreview: decryptPreview(place, job.inputPreview),
      progress: decryptProgress(place, job.progress),
    }
  return {
    ...withoutKey(job),
    inputPreview: null,
    progress: job.progress && withoutMessage(job.progress),
  }
}

function usage(detail: string, fix?: string): HoldfastError {
  return new HoldfastError('HF_USAGE', fix === undefined ? { detail } : { detail, fix })
}
