/**
 * The operator actions on workflows.
 * A read-only token receives no inputs, results, payloads, keys or progress messages.
 */
import { assert } from '../../base/errors/assert.ts'
import { usageError } from '../../base/errors/error.ts'
import type { Database } from '../../db/database.ts'
import { DatabaseView } from '../../db/database-view.ts'
import { isOwnedSql } from '../../db/bucket-fence.ts'
import {
  type AdminOperations,
  change,
  onEachDatabase,
  type OperationCall,
  read,
  withoutKey,
} from '../operation.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { assertDismissalReason, type Dismissal, readDismissal } from '../overview/dismissal.ts'
import { findOperation } from '../search/text-search.ts'
import type { Found } from '../search/search.ts'
import { GROUP_PARAMETERS, type GroupRepair } from '../overview/group-repair.ts'
import { operatorStore } from '../../jobs/store.ts'
import { readAllowed } from '../jobs/risks.ts'
import { readWaitReasons } from '../search/wait-facts.ts'
import {
  countOperation,
  readTimeRange,
  searchOperations,
  type SearchResult,
  TIME_RANGE,
} from '../search/operations.ts'
import type { Selection } from '../search/selection.ts'
import type { StatusCounts } from '../search/status-counts.ts'
import type { WaitReason } from '../search/wait-reasons.ts'
import {
  BEFORE_MAX,
  listRuns,
  RUN_FILTERS,
  showRun,
  SUMMARY,
  type WorkflowDetails,
  type WorkflowSummary,
  decryptSummary,
} from './show-runs.ts'
import {
  type AbandonedRun,
  abandonRun,
  cancelSelectedRun,
  dismissRun,
  type OperatorCancelResult,
} from './end-run.ts'
import { retryRun } from '../repairs/retry-run.ts'
import type { RunTarget } from './change-run.ts'
import type { RunName } from './run-refusals.ts'
import { retryGroup } from './group-retry.ts'
import { assertResultFits } from './operator-results.ts'
import { describeLeftOver } from '../../workflows/pending-events.ts'
import { checkRuns, type ReleaseCheck, withCurrentName } from '../../workflows/releases.ts'
import type { RepairReport } from '../repairs/repair-report.ts'
import { type Assumption, listRepeatable } from '../repairs/repair-request.ts'
import { RUNS, RUNS_FOR_OPERATORS } from '../search/run-snapshots.ts'
import type { Task } from '../../workflows/states.ts'
import { explainSteps } from './timeline.ts'
import { decodeResult, encodeResult } from '../../workflows/values.ts'
import { withoutMessage } from '../../encryption/values.ts'

/** The result of each operation. */
export interface WorkflowResults {
  /** Newest first. */
  'workflows.list': readonly Found<WorkflowSummary>[]
  'workflows.search': SearchResult<Found<WorkflowSummary>>
  'workflows.counts': StatusCounts
  'workflows.find': SearchResult<Found<WorkflowSummary>>
  'workflows.show': WorkflowDetails & Dismissal & { readonly waitsFor: readonly WaitReason[] }
  /** Whether the code of the process that runs the operation can continue the stored runs. */
  'workflows.check': ReleaseCheck
  'workflows.retry': RepairReport
  /** One batch of a group of `jobs.errorGroups`. */
  'workflows.retryGroup': GroupRepair
  'workflows.cancel': OperatorCancelResult
  'workflows.abandon': AbandonedRun
  'workflows.dismiss': { readonly count: number }
}

/** Names one run. With `bulk`, a filter has selected the run, and `status` and `error` are checked again. */
const TARGET = ['name', 'id', 'bulk', 'status', 'error']
const REPAIR = [
  ...TARGET,
  'assume',
  'step',
  'correct',
  'result',
  'repeat',
  'allow',
  'dryRun',
  'listRisks',
  'revision',
]

const SEARCH = searchOperations(
  [...TARGET, 'tenant', ...TIME_RANGE],
  async (call, database, request) => {
    const page = await listRuns(database, readSelection(call), request)
    return { ...page, items: page.items.map((run) => present(call, run)) }
  },
)

/** The operations by name. */
export const WORKFLOW_OPERATIONS: AdminOperations<WorkflowResults> = {
  'workflows.list': SEARCH.list,
  'workflows.search': SEARCH.search,
  'workflows.counts': countOperation(readSelection),
  'workflows.find': findOperation<WorkflowSummary>(RUNS_FOR_OPERATORS, () => SUMMARY, present),
  'workflows.show': read(['name', 'id', 'before'], async (call) => {
    const database = await findOwner(call)
    const before = call.parameters.number('before', 0, BEFORE_MAX) ?? BEFORE_MAX
    const stored = await showRun(database, nameOf(call), call.keyring, Math.ceil(before))
    const row = { ...stored, name: WORKFLOW_JOB_PREFIX + stored.name }
    const waitsFor = [...(await readWaitReasons(call, database, row)), ...explainSteps(stored)]
    const run = withCurrentName(call.work, stored)
    const dismissal = await readDismissal(database, row)
    return { ...(call.canReadPayloads ? run : withoutPayloads(run)), ...dismissal, waitsFor }
  }),
  'workflows.check': {
    ...read(['other'], async (call) => {
      const others = readList(call, 'other')
      const checks = await onEachDatabase(call, (each) =>
        checkRuns(each, call.work, others, call.keyring),
      )
      const sum = (field: 'checked' | 'unfitCount' | 'parkedCount'): number =>
        checks.reduce((total, each) => total + each[field], 0)
      return {
        checked: sum('checked'),
        unfitCount: sum('unfitCount'),
        parkedCount: sum('parkedCount'),
        unfit: checks.flatMap(({ unfit }) => unfit),
      }
    }),
    withoutTables: {
      checked: 0,
      unfitCount: 0,
      parkedCount: 0,
      unfit: [],
    },
  },
  'workflows.retry': change(REPAIR, repair),
  'workflows.retryGroup': change([...GROUP_PARAMETERS, 'allow'], retryGroup),
  'workflows.cancel': change(TARGET, async (call) =>
    cancelSelectedRun(operatorStore(await findOwner(call)), targetOf(call), call.operator),
  ),
  'workflows.dismiss': change([...TARGET, 'dryRun'], async (call) => {
    const isDryRun = call.parameters.flag('dryRun') === true
    if (!isDryRun) assertDismissalReason(call)
    const store = operatorStore(await findOwner(call))
    await dismissRun(store, { ...targetOf(call), isDryRun }, call.operator)
    return { count: 1 }
  }),
  'workflows.abandon': change(TARGET, async (call) => {
    assertReason(
      call,
      "abandoning a run needs --reason, which says what happens to its steps' effects",
    )
    const database = await findOwner(call)
    const result = await abandonRun(
      operatorStore(database, call.keyring),
      targetOf(call),
      call.operator,
    )
    await reportLeftOver(call, database)
    return result
  }),
}

function readSelection({ parameters }: OperationCall): Selection {
  const [name, id, account, error] = ['name', 'id', 'tenant', 'error'].map((each) =>
    parameters.optionalText(each),
  )
  const status = parameters.oneOf('status', RUN_FILTERS)
  const isBulk = parameters.flag('bulk') === true
  return {
    // No change finds a run whose retention has ended.
    kind: isBulk
      ? { ...RUNS_FOR_OPERATORS, isRetainedSql: RUNS.isRetainedSql }
      : RUNS_FOR_OPERATORS,
    // A bulk change lists a run on every shard that has a copy, because no shard owns it at one point of a move.
    bucketSql: isBulk ? 'true' : isOwnedSql(),
    names: name === undefined ? undefined : [WORKFLOW_JOB_PREFIX + name],
    ids: id === undefined ? undefined : [id],
    statuses: status && [status],
    account,
    error,
    ...readTimeRange(parameters),
  }
}

/** Reports the events of a run that an operator has ended, if the operation runs in a process that has a log. */
async function reportLeftOver(call: OperationCall, database: Database): Promise<void> {
  if (call.running === undefined) return
  // The change has committed, so it must not fail now. The list of unmatched runs still has the events.
  const run = await showRun(database, nameOf(call), call.keyring).catch(() => undefined)
  if (run === undefined || run.events === 0) return
  call.running[0]?.runtime.onTelemetry({
    type: 'workflow',
    service: call.work.name,
    workflow: withCurrentName(call.work, run).name,
    id: run.id,
    change: 'event-left-over',
    step: undefined,
    detail: describeLeftOver(run.pendingEvents),
    traceId: run.traceId ?? undefined,
  })
}

function nameOf({ parameters }: OperationCall): RunName {
  return { name: parameters.text('name'), id: parameters.text('id') }
}

function targetOf(call: OperationCall): RunTarget {
  // The operator has not chosen the ID if a filter has found it.
  const filter = { ...readSelection(call), ids: undefined, bucketSql: 'true' }
  const isBulk =
    call.parameters.flag('bulk') === true || (filter.statuses ?? filter.error) !== undefined
  return { ...nameOf(call), filter: isBulk ? filter : undefined }
}

async function repair(call: OperationCall): Promise<RepairReport> {
  const { parameters } = call
  const target = targetOf(call)
  const request = {
    ...target,
    allow: readAllowed(parameters),
    repeat: readList(call, 'repeat'),
    assumption: readAssumption(call, target),
    isDryRun: parameters.flag('dryRun') === true,
    isPreview: parameters.flag('listRisks') === true,
    revision: parameters.optionalText('revision'),
    repeatableJobs: listRepeatable(call.work.jobs),
  }
  if (request.isPreview && !request.isDryRun)
    throw usageError("the parameter 'listRisks' needs 'dryRun'")
  const database = await findOwner(call)
  if (request.assumption !== undefined)
    await assertResultFits(database, call, target, request.assumption)
  return retryRun(operatorStore(database, call.keyring), request, call.operator)
}

function readList({ parameters }: OperationCall, name: string): string[] {
  const values: unknown[] = [parameters.raw(name) ?? []].flat()
  if (values.every((each) => typeof each === 'string')) return values
  throw usageError(`the parameter '${name}' must be a list of names`)
}

function readAssumption(call: OperationCall, { filter }: RunTarget): Assumption | undefined {
  const { parameters } = call
  const assumed = parameters.oneOf('assume', ['succeeded', 'failed'])
  const [json, named, corrected] = ['result', 'step', 'correct'].map((each) =>
    parameters.optionalText(each),
  )
  if (corrected !== undefined && (assumed !== undefined || json === undefined))
    throw usageError('--correct needs --result, and cannot be combined with --assume')
  if (assumed !== 'succeeded' && corrected === undefined && json !== undefined)
    throw usageError('--result needs --assume succeeded or --correct')
  if (assumed === undefined && named !== undefined) throw usageError('--step needs --assume')
  const outcome = corrected === undefined ? assumed : 'corrected'
  if (outcome === undefined) return undefined
  const [option, step] = [assumed === undefined ? '--correct' : '--assume', corrected ?? named]
  assertReason(call, `${option} needs --reason, which says how you established the outcome`)
  if (filter !== undefined && step === undefined && !filter.error)
    throw usageError(
      '--assume with --all needs --step or --error, which says what you have checked',
    )
  try {
    return {
      outcome,
      step,
      result: json === undefined ? undefined : encodeResult(decodeResult(json), '--result'),
    }
  } catch (error) {
    if (error instanceof RangeError) throw usageError(`--result is invalid: ${error.message}`)
    throw usageError('--result must be JSON of at most 1 MiB')
  }
}

/**
 * Returns the database that owns a run, fenced for its bucket. If no shard has the run, it returns one on which the
 * run is not found either. A shard that is down matters only if no other has the run.
 */
async function findOwner(call: OperationCall): Promise<Database> {
  if (call.work.db.sharding === undefined) return call.database
  const { name, id } = nameOf(call)
  const lookups = call.databases.map(async (database) => {
    const { rows } = await database.query<{ bucket: number; isOwned: boolean }>(
      `select bucket, ${isOwnedSql()} as "isOwned" from hf.job where name = $1 and run_id = $2`,
      [WORKFLOW_JOB_PREFIX + name, id],
    )
    return rows.map(({ bucket, isOwned }) => ({ database, bucket, isOwned }))
  })
  const settled = await Promise.allSettled(lookups)
  const copies = settled.flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
  // While a bucket changes shards, no shard owns the run. Any copy will do then, because a transaction on it
  // fails with the error that reports the move.
  const found = copies.find(({ isOwned }) => isOwned) ?? (await Promise.all(lookups)).flat()[0]
  const [first] = call.databases
  assert(first !== undefined, 'a service has a database')
  if (found === undefined || found.bucket < 0) return found?.database ?? first
  const { database, bucket } = found
  return new DatabaseView(
    () => database,
    (options, work) => database.transaction({ ...options, bucket }, work),
  )
}

function present<Run extends WorkflowSummary>(call: OperationCall, run: Run): Run {
  return withCurrentName(
    call.work,
    call.canReadPayloads ? decryptSummary(call.keyring, run) : redact(run),
  )
}

function redact<Run extends WorkflowSummary>(run: Run): Run {
  return {
    ...withoutKey(run),
    inputPreview: null,
    progress: run.progress && withoutMessage(run.progress),
  }
}

function withoutPayloads(run: WorkflowDetails): WorkflowDetails {
  const entries = run.entries.map((entry) => ({
    ...entry,
    step: withoutValues(entry.step),
    received: undefined,
    undo: entry.undo && withoutValues(entry.undo),
    children: entry.children && { ...entry.children, after: undefined, salt: undefined },
  }))
  const pendingEvents = run.pendingEvents.map((event) => ({ ...event, payload: '' }))
  const failure = run.failure && { ...run.failure, data: undefined }
  return redact({ ...run, input: null, result: null, failure, entries, pendingEvents })
}

function withoutValues(given: Task): Task {
  const task = { ...given, input: undefined }
  if (task.state === 'succeeded') return { ...task, output: '' }
  if (task.state !== 'failed') return task
  return {
    ...task,
    failure: { ...task.failure, data: undefined },
    lateOutput: task.lateOutput && '',
  }
}

function assertReason({ operator }: OperationCall, problem: string): void {
  if ((operator.reason ?? '').trim() === '') throw usageError(problem)
}
