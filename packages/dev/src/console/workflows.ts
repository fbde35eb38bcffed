/**
 * The console's view of workflows: one list across services, and the timeline of one workflow.
 */
import { formatTimestamp, type OperationResults } from 'holdfast/internal'
import { buildBackgroundWork, listSteps, type StepNode } from '../map/index.ts'
import { parseJson } from './admin-client.ts'
import type {
  Gathered,
  Page,
  WorkflowDetails,
  WorkflowQuery,
  WorkflowRef,
  WorkflowStep,
  WorkflowSummary,
} from './api.ts'
import type { Sources } from './context.ts'
import { RequestError } from './request-error.ts'
import { type Optional, PAGE_SIZE } from './store/filter.ts'
import { findWorkflowTraceIds } from './store/traces.ts'

type StoredWorkflow = OperationResults['workflows.show']
type StepRecord = NonNullable<StoredWorkflow['progress']>['steps'][number]

/** Lists the workflows of all services, newest first. The cursor holds a position for each service. */
export async function listWorkflows(
  { system, fleet }: Sources,
  { service, name, id, status, cursor, limit = PAGE_SIZE }: Optional<WorkflowQuery>,
): Promise<Page<WorkflowSummary> & Gathered> {
  const parsed = cursor === undefined ? {} : parseJson(Buffer.from(cursor, 'base64url').toString())
  if (typeof parsed !== 'object' || parsed === null)
    throw new RequestError(400, 'The cursor is invalid.')
  const positions = new Map<string, object>(Object.entries(parsed))
  const services = system.services.filter((each) =>
    service === undefined ? each.workflows.length > 0 : each.name === service,
  )
  const { items: all, unavailable } = await fleet.gather(services, async (each) => {
    const parameters = { ...positions.get(each), name, id, status, limit: limit + 1 }
    return (await fleet.read(each, 'workflows.list', parameters)).map((workflow) =>
      summarize(each, workflow),
    )
  })
  const items = all.toSorted((one, other) => other.startedAtMs - one.startedAtMs).slice(0, limit)
  for (const each of items)
    positions.set(each.service, {
      beforeMs: each.startedAtMs,
      beforeName: each.name,
      beforeId: each.id,
    })
  const next = Buffer.from(JSON.stringify(Object.fromEntries(positions))).toString('base64url')
  return { items, next: all.length > limit ? next : null, unavailable }
}

function summarize(
  service: string,
  workflow: OperationResults['workflows.list'][number],
): WorkflowSummary {
  const { name, id, status, key, stuckReason, isPaused, startedAtMs, updatedAtMs, wakeAtMs } =
    workflow
  const progress = {
    activeSteps: workflow.steps,
    lastError: workflow.failingSteps[0]?.lastError ?? null,
  }
  const times = { startedAtMs, updatedAtMs, wakeAtMs }
  return { service, name, id, status, key, stuckReason, isPaused, ...progress, ...times }
}

/** Returns one workflow with the steps that it has reached and those that it has not. */
export async function showWorkflow(
  { system, fleet, storage }: Sources,
  { service, name, id }: WorkflowRef,
): Promise<WorkflowDetails> {
  const workflow = await fleet.read(service, 'workflows.show', { name, id })
  const { status, progress } = workflow
  const node = buildBackgroundWork(system.services).workflows.find(
    (each) => each.id === `${service}:${name}`,
  )
  const declared = listSteps(node?.steps ?? [])
  const records = progress?.steps ?? []
  const remaining = declared.filter((step) => !records.some((record) => record.name === step.name))
  // A workflow that repeats can still be stopped before its next cycle.
  const isTooLate = progress?.pivot === 'passed' && progress.cycle === undefined
  const isUnfinished = status === 'running' || status === 'compensating'
  return {
    ...summarize(service, workflow),
    explanation: explain(workflow, declared),
    steps: [
      ...records.map((record) =>
        toStep(
          record.path,
          record,
          declared.find((step) => step.name === record.name),
        ),
      ),
      ...(status === 'completed'
        ? []
        : remaining.map((step) => toStep(step.name, undefined, step))),
    ],
    canRetry: isUnfinished && (workflow.failingSteps.length > 0 || workflow.stuckReason !== null),
    canCancel: status === 'running' && !isTooLate && workflow.cancelReason === null,
    state: progress?.state ?? null,
    // A span has the ID without its tenant.
    traceIds: findWorkflowTraceIds(storage, service, name, id.replace(/^@[^/]*\//, '')),
    audit: workflow.audit,
  }
}

function toStep(
  path: string,
  record: StepRecord | undefined,
  step: StepNode | undefined,
): WorkflowStep {
  const failures = record?.failures
  return {
    path,
    kind: step?.kind ?? 'unknown',
    status: record?.status ?? 'pending',
    hasSucceeded: record !== undefined && hasSucceeded(record, step),
    isPivot: step?.phase === 'pivot',
    ...targetsOf(step),
    startedAtMs: record?.startedAtMs ?? null,
    endedAtMs: record?.endedAtMs ?? null,
    compensatedAtMs: record?.compensatedAtMs ?? null,
    dueAtMs: record?.dueAtMs ?? null,
    failures:
      failures === undefined
        ? null
        : { count: failures.count, error: failures.error, retryAtMs: failures.retryAtMs ?? null },
    note: record?.note ?? null,
  }
}

function hasSucceeded(record: StepRecord, step: StepNode | undefined): boolean {
  // The note of a step with jobs or children says why it has failed.
  if (record.children !== undefined)
    return (
      record.assumedOutcome === 'succeeded' ||
      (record.endedAtMs !== undefined && record.note === undefined)
    )
  return (step?.kind === 'call' ? record.hasSucceeded : record.mayHaveEffect) ?? false
}

function targetsOf(step: StepNode | undefined): Pick<WorkflowStep, 'callee' | 'compensation'> {
  if (step?.kind === 'call')
    return { callee: step.call.callee, compensation: step.compensation?.callee ?? null }
  if (step === undefined || !('isCompensated' in step)) return { callee: null, compensation: null }
  const callee = 'child' in step ? step.child : null
  return { callee, compensation: step.isCompensated ? (callee ?? step.kind) : null }
}

function explain(workflow: StoredWorkflow, declared: readonly StepNode[]): string {
  const { status, progress, stuckReason, failingSteps } = workflow
  const cause = progress?.failure?.message ?? 'no reason was recorded'
  if (status === 'completed') return 'All steps have completed.'
  if (status === 'compensated') return `Its steps were undone: ${cause}`
  if (status === 'abandoned') return 'An operator has abandoned it. Its effects were not undone.'
  if (status === 'unmatched') return 'Events have arrived for it, but it has not been started.'
  if (workflow.isPaused) return 'An operator has paused it.'
  if (stuckReason !== null) return `It is stuck: ${stuckReason}`
  const [failing] = failingSteps
  if (failing !== undefined) {
    const subject = failing.isCompensation ? 'The compensation of' : 'The step'
    const problem = failing.attempts === 0 ? 'is delayed' : `failed on attempt ${failing.attempts}`
    return `${subject} '${failing.path}' ${problem} and will be retried: ${failing.lastError}`
  }
  if (status === 'compensating') return `Its steps are being undone: ${cause}`
  if (workflow.cancelReason !== null) return `A cancellation is pending: ${workflow.cancelReason}`
  const active = progress?.steps.findLast((record) => record.status === 'running')
  if (active === undefined) return 'It is waiting for a worker.'
  const step = declared.find(({ name }) => name === active.name)
  if (step !== undefined && 'child' in step && active.children !== undefined) {
    const { active: started, completed, failed } = active.children
    return `It is waiting for the ${step.child}: ${started.length} in progress, ${completed} completed, ${failed} failed.`
  }
  const until = active.dueAtMs === undefined ? '' : ` until ${formatTimestamp(active.dueAtMs)}`
  if (step?.kind === 'wait') return `It is waiting for ${step.events.join(' or ')}${until}.`
  return step?.kind === 'sleep'
    ? `It is sleeping${until}.`
    : `The step '${active.path}' is running.`
}
