/** Implements the `workflows` object. The code that repairs or erases runs is loaded when it is first needed. */
import { qualifyId } from '../runtime/tenant-id.ts'
import { assertKnownOptions } from '../model/options.ts'
import type {
  CancelWorkflowResult,
  WorkflowFilter,
  WorkflowReader,
  WorkflowReference,
  WorkflowSnapshot,
  WorkflowStatus,
  WorkflowWaiter,
  WorkflowWriter,
} from '../model/workflows/workflow-client.ts'
import type {
  ChangeReport,
  ListOptions,
  TenantOption,
  WorkPage,
} from '../model/jobs/work-filter.ts'
import type { Job } from '../model/jobs/job.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { currentContext } from '../telemetry/context.ts'
import type { Bind } from '../operate/search/selection.ts'
import {
  type Call,
  checkPage,
  findDeclared,
  listDeclarations,
  readTenant,
  splitAllowed,
  toChangeSelection,
  toSelection,
} from '../operate/search/filter.ts'
import type { WithStore } from '../jobs/store.ts'
import { countRows, findPage } from '../operate/search/search.ts'
import { deriveKey } from '../jobs/idempotency-key.ts'
import { forTenant } from '../jobs/actor.ts'
import { assertTenantNotMissing } from '../operate/search/missing-tenant.ts'
import { assertOwnWork } from '../operate/search/own-work.ts'
import { listSchedules } from '../operate/schedules/list.ts'
import { type RowKey, type WaitContext, waitFor } from '../operate/search/waits.ts'
import { scheduleJob, unscheduleJob } from '../jobs/schedules.ts'
import type { RunChange } from '../operate/workflows/change-runs.ts'
import { STAYS_PARKED_SQL } from '../workflows/parking.ts'
import { send } from '../workflows/send-event.ts'
import { cancelRun } from '../workflows/cancel-run.ts'
import { startRun } from '../client/start-run.ts'
import type { RunAccess } from '../workflows/run-access.ts'
import {
  hasReachedSql,
  RUN_COLUMNS,
  type RunRow,
  RUNS,
  RUNS_AND_UNMATCHED,
  toRunSnapshot,
} from '../operate/search/run-snapshots.ts'
import { workflowValues } from '../workflows/values.ts'
import { toDeclaredName } from '../model/worker-name.ts'
import { refusingSurplus } from '../model/surplus-arguments.ts'

/** Checks that the caller may use a workflow, and runs one operation on it. */
export type WithWorkflow = <T>(
  workflow: WorkflowReference,
  work: (access: RunAccess) => Promise<T>,
) => Promise<T>

const { invalidValue } = workflowValues

const ENDED = new Set<WorkflowStatus>(['completed', 'failed', 'compensated', 'abandoned'])

/** Returns the jobs of the workflows that a call names, or none for `'*'`. */
export function jobsOf(given: unknown): Job[] {
  return listDeclarations<Workflow>(given, workflowValues).map(({ name, job }) => {
    if (job === undefined) throw invalidValue(`'${name}' is not a workflow`)
    return job
  })
}

async function withCall<T>(
  withStore: WithStore,
  given: unknown,
  work: (call: Call) => Promise<T>,
): Promise<T> {
  const jobs = jobsOf(given)
  return withStore(jobs, (store) => work({ kind: RUNS, values: workflowValues, store, jobs }))
}

/** Creates the members of `workflows` that read. */
export function createWorkflowReader(withStore: WithStore): WorkflowReader {
  return {
    get: (workflow, id, options = {}) =>
      withCall(withStore, workflow, (call) => getRun(call, id, options)),
    list: (workflows, options = {}) =>
      withCall(withStore, workflows, (call) => listRuns(call, options)),
    count: (workflows, { after, ...filter } = {}) =>
      withCall(withStore, workflows, (call) =>
        countRows(call.store.executor, toSelection(call, filter), after),
      ),
    schedules: (workflows, options = {}) =>
      withCall(withStore, workflows, (call) => listSchedules(call, options)),
  }
}

/** Creates `workflows.wait`. `contextOf` receives the job of the workflow. */
export function createWorkflowWait(
  withStore: WithStore,
  contextOf: (jobs: readonly Job[]) => WaitContext,
): WorkflowWaiter['wait'] {
  return async <Result, Input>(
    workflow: WorkflowReference<Input, Result>,
    id: string,
    { timeout, step, ...options }: Parameters<WorkflowWaiter['wait']>[2] = {},
  ) => {
    const jobs = jobsOf(workflow)
    let staysParked = false
    const read = async (call: Call) => {
      const row = await findRun(call, id, options, step)
      staysParked = row?.staysParked === true
      return row && toRunSnapshot<Result, Input>(call.jobs[0], row, call.store.keyring)
    }
    return waitFor<WorkflowSnapshot<Result, Input> & { hasReachedStep?: boolean }>(
      contextOf(jobs),
      {
        timeout,
        read: () => withCall(withStore, workflow, read),
        keyOf: ({ tenant = '' }) => toKey(jobs[0]?.name ?? '', tenant, id),
        isOver: ({ status, hasReachedStep }) =>
          hasReachedStep === true || staysParked || ENDED.has(status),
        mayEndEarly: step !== undefined,
      },
    )
  }
}

/** Creates a `workflows` object, whose members that read use `toRead`. */
export function createWorkflowWriter(
  withWorkflow: WithWorkflow,
  withStore: WithStore,
  toRead: WithStore = withStore,
): WorkflowWriter {
  const change =
    (kind: RunChange) =>
    (workflows: unknown, target: string | WorkflowFilter, options: TenantOption = {}) =>
      withCall(withStore, workflows, (call) => changeRuns(call, kind, target, options))
  const cancel = (
    workflows: unknown,
    target: string | WorkflowFilter,
    options: TenantOption = {},
  ) =>
    typeof target === 'string'
      ? withCall(withStore, workflows, (call) => cancelById(call, target, options))
      : change({ verb: 'cancel' })(workflows, target, options)
  const writer: WorkflowWriter = {
    ...createWorkflowReader(toRead),
    start: (workflow, input, options = {}) =>
      withWorkflow(workflow, (access) =>
        startRun(forTenant(access, options.tenant, workflowValues), input, options),
      ),
    schedule: (workflow, id, options) =>
      withWorkflow(workflow, (access) =>
        scheduleJob({ ...access, job: access.workflow.job }, id, options, workflowValues),
      ),
    unschedule: (workflow, id, options) =>
      withWorkflow(workflow, (access) =>
        unscheduleJob({ ...access, job: access.workflow.job }, id, options, workflowValues),
      ),
    send: (workflow, id, type, payload, options = {}) =>
      withWorkflow(workflow, (access) =>
        send(forTenant(access, options.tenant, workflowValues), id, type, payload, options),
      ),
    // The type of `target` decides that of the result, as the overloads say.
    cancel: cancel as WorkflowWriter['cancel'],
    retry: (workflows: unknown, target: string | WorkflowFilter, options = {}) =>
      withCall(withStore, workflows, (call) => {
        const [allowed, rest] = splitAllowed(call, options)
        return changeRuns(call, { verb: 'retry', allowed }, target, rest)
      }),
    dismiss: change({ verb: 'dismiss' }),
    erase: (workflows: unknown, target: string | WorkflowFilter, options: TenantOption = {}) =>
      withCall(withStore, workflows, (call) => erase(call, target, options)),
  }
  return refusingSurplus('workflows', writer)
}

/** Returns the primary key of a run's row. `name` is the stored one. */
export function toKey(name: string, tenant: string, id: string): RowKey {
  return [name, tenant, deriveKey(name, qualifyId(tenant || undefined, id))]
}

/** An ID identifies a run only together with one workflow and one tenant. */
function locate(call: Call, options: TenantOption): { name: string; tenant: string } {
  assertKnownOptions('the options', options, ['tenant'])
  const [job, other] = call.jobs
  if (job === undefined || other !== undefined)
    throw invalidValue('an ID needs exactly one workflow. For several, pass the filter `{ id }`')
  return { name: job.name, tenant: readTenant(call, options) ?? '' }
}

async function getRun<Result, Input>(
  call: Call,
  id: string,
  options: TenantOption,
): Promise<WorkflowSnapshot<Result, Input> | undefined> {
  const row = await findRun(call, id, options)
  return row && toRunSnapshot(call.jobs[0], row, call.store.keyring)
}

type FoundRun = RunRow & { readonly staysParked: boolean }

const FOUND_COLUMNS = `${RUN_COLUMNS}, ${STAYS_PARKED_SQL} as "staysParked"`

async function findRun(
  call: Call,
  id: string,
  options: TenantOption,
  step?: string,
): Promise<FoundRun | undefined> {
  const { tenant } = locate(call, options)
  if (typeof id !== 'string') return undefined
  const columns = (bind: Bind): string =>
    step === undefined
      ? FOUND_COLUMNS
      : `${FOUND_COLUMNS}, ${hasReachedSql(bind(step))} as "hasReachedStep"`
  const selection = { ...toSelection(call, { id }), tenant }
  const { items } = await findPage<FoundRun>(call.store.executor, selection, { columns, limit: 1 })
  if (items[0] === undefined) await assertTenantNotMissing(call, selection, options)
  return items[0]
}

async function listRuns<Result, Input>(
  call: Call,
  { after, limit, offset, ...filter }: WorkflowFilter & ListOptions,
): Promise<WorkPage<WorkflowSnapshot<Result, Input>>> {
  const page = await findPage<RunRow>(call.store.executor, toSelection(call, filter), {
    ...checkPage(workflowValues, { after, limit, offset }),
    columns: () => RUN_COLUMNS,
    hasPayloads: true,
  })
  const items = page.items.map((row) =>
    toRunSnapshot<Result, Input>(findDeclared(call, row.name), row, call.store.keyring),
  )
  return { ...page, items: await Promise.all(items) }
}

async function cancelById(
  call: Call,
  id: string,
  options: TenantOption,
): Promise<CancelWorkflowResult> {
  const { name, tenant } = locate(call, options)
  await assertOwnWork(call.store, { ...toSelection(call, { id }), tenant })
  const reason = `Canceled by ${toDeclaredName(currentContext()?.operation ?? 'the application')}`
  const outcome = await call.store.transact(async (tx) => {
    const result = await cancelRun(tx.executor, toKey(name, tenant, id), reason)
    await tx.onChange(name, 'enqueued', [])
    return result
  })
  if (outcome === 'not-found')
    await assertTenantNotMissing(call, { ...toSelection(call, { id }), tenant }, options)
  return outcome
}

async function erase(
  call: Call,
  target: string | WorkflowFilter,
  options: TenantOption,
): Promise<ChangeReport> {
  const isById = typeof target === 'string'
  const given = toChangeSelection(call, target, options)
  const place = isById ? locate(call, options) : undefined
  const selection = { ...given, kind: RUNS_AND_UNMATCHED, tenant: place?.tenant ?? given.tenant }
  const named =
    isById && place ? { key: toKey(place.name, place.tenant, target), id: target } : undefined
  await assertOwnWork(call.store, selection)
  const report = await (
    await import('../operate/erasure/erase-runs.ts')
  ).eraseRuns(call, selection, named)
  if (report.changed + report.skipped === 0)
    await assertTenantNotMissing(call, selection, isById ? options : target)
  return report
}

async function changeRuns(
  call: Call,
  change: RunChange,
  target: string | WorkflowFilter,
  options: TenantOption,
): Promise<ChangeReport> {
  const isById = typeof target === 'string'
  const given = toChangeSelection(call, target, options)
  const selection = { ...given, ...(isById && { tenant: locate(call, options).tenant }) }
  const { changeSelectedRuns } = await import('../operate/workflows/change-runs.ts')
  return changeSelectedRuns(call, change, { selection, isById, typed: isById ? options : target })
}
