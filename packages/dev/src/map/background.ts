/**
 * The background work of a service as the map sees it: its jobs, workflows, schedules, leaders and read models.
 *
 * Workflows, leaders and followers declare the operations that they call. A job or a schedule with a
 * prepare phase does not, so it is assumed to call every operation that none of them declares.
 */
import {
  type EdgeOperation,
  edgeOperations,
  type Job,
  jobOperation,
  type LeaderEffect,
  leaderOperation,
  type Projection,
  projectionOperation,
  type RetryPolicy,
  type Workflow,
  type WorkflowStep,
  type Schedule,
  scheduleOperation,
  type Service,
} from 'holdfast/internal'
import { type EdgePolicySummary, summarizePolicy } from './edge-policy.ts'

/** The operation that a step or its compensation calls. */
export interface StepCall {
  /** For example, `orders>payments.authorize`. */
  readonly edge: string
  /** For example, `payments.authorize`. */
  readonly callee: string
  readonly policy: EdgePolicySummary
}

type StepDetails =
  | {
      readonly kind: 'call'
      readonly call: StepCall
      readonly compensation: StepCall | undefined
      readonly retry: RetryPolicy
    }
  | { readonly kind: 'local'; readonly isCompensated: boolean; readonly retry: RetryPolicy }
  | {
      readonly kind: 'run'
      readonly isCompensated: boolean
      readonly retry: RetryPolicy
      readonly timeoutMs: number
    }
  | {
      readonly kind: 'child' | 'fanOut'
      /** For example, `job export` or `workflow refund`. */
      readonly child: string
      readonly concurrency: number
      readonly isCompensated: boolean
    }
  /** `durationMs` is `undefined` if a function computes it. */
  | { readonly kind: 'sleep'; readonly durationMs: number | undefined }
  | {
      readonly kind: 'wait'
      readonly events: readonly string[]
      readonly timeoutMs: number
      /** If false, a timeout compensates the workflow. */
      readonly handlesTimeout: boolean
    }
  | { readonly kind: 'parallel' | 'group'; readonly branches: Branches }
  | { readonly kind: 'each' | 'repeat'; readonly max: number; readonly branches: Branches }

/** The steps inside a step. Only `parallel` has more than one branch. */
type Branches = readonly (readonly StepNode[])[]

/** One step of a workflow. */
export type StepNode = StepDetails & {
  readonly name: string
  readonly phase: WorkflowStep['phase']
  readonly isConditional: boolean
}

interface BackgroundNode {
  /** The name in logs, such as `orders:checkout`, `orders@expire` or `ledger.leader:import`. */
  readonly id: string
  readonly service: string
  readonly name: string
}

/** A workflow and its steps, in order. */
export interface WorkflowNode extends BackgroundNode {
  readonly steps: readonly StepNode[]
  readonly declared: Workflow
}

/** A declared job. The job of a `run` step appears as that step instead. */
export interface JobNode
  extends
    BackgroundNode,
    Pick<Job, 'version' | 'timeoutMs' | 'retry' | 'concurrency' | 'rate' | 'breaker'> {
  readonly hasOnFailed: boolean
  /** The names of the call edges that it may use. */
  readonly calls: readonly string[]
}

/** A schedule. */
export interface ScheduleNode
  extends
    BackgroundNode,
    Pick<Schedule, 'cron' | 'timeZone' | 'missed' | 'maxCatchUp' | 'timeoutMs'> {
  /** The names of the call edges that it may use. */
  readonly calls: readonly string[]
}

/** A leader, and what protects each of its effects after it has been replaced. */
export interface LeaderNode extends BackgroundNode {
  readonly everyMs: number
  readonly ttlMs: number
  readonly timeoutMs: number
  readonly effects: readonly LeaderEffect[]
}

/** One version of a projection. */
export interface ProjectionNode
  extends BackgroundNode, Pick<Projection, 'version' | 'mode' | 'tables'> {
  readonly streams: readonly string[]
}

/** A read model of another service's stream. */
export interface FollowerNode extends BackgroundNode {
  /** The query that serves the stream's history, such as `bank.history`. */
  readonly history: string
  /** The names of the owner's events that it receives. */
  readonly events: readonly string[]
}

/** The jobs, workflows, schedules, leaders, projections and followers of a system. */
export interface BackgroundWork {
  readonly jobs: readonly JobNode[]
  readonly workflows: readonly WorkflowNode[]
  readonly schedules: readonly ScheduleNode[]
  readonly leaders: readonly LeaderNode[]
  readonly projections: readonly ProjectionNode[]
  readonly followers: readonly FollowerNode[]
}

/** A job, workflow, schedule, leader or follower that uses a call edge. */
export interface BackgroundCaller {
  readonly kind: 'job' | 'workflow' | 'schedule' | 'leader' | 'follower'
  readonly name: string
  /** True if a workflow uses the edge only to compensate a step. */
  readonly isCompensation: boolean
}

/** Returns the background work of all services. */
export function buildBackgroundWork(services: readonly Service[]): BackgroundWork {
  return {
    jobs: services.flatMap(buildJobs),
    workflows: services.flatMap(({ name: service, workflows }) =>
      workflows.map((declared) => {
        const { name } = declared
        const steps = buildSteps(service, declared.steps)
        return { id: `${service}:${name}`, service, name, steps, declared }
      }),
    ),
    projections: services.flatMap(({ name: service, projections }) =>
      projections.map(({ name, version, mode, tables, streams }) => {
        const id = projectionOperation(service, { name, version })
        return {
          id,
          service,
          name,
          version,
          mode,
          tables,
          streams: streams.map((each) => each.name),
        }
      }),
    ),
    followers: services.flatMap(({ name: service, followers }) =>
      followers.map(({ name, history, events }) => ({
        id: `${service}.follower:${name}`,
        service,
        name,
        history: buildCall(service, history).callee,
        events: events.map((each) => each.name),
      })),
    ),
    schedules: services.flatMap((each) => each.schedules.map((one) => buildSchedule(each, one))),
    leaders: services.flatMap(({ name: service, leaders }) =>
      leaders.map((declared) => {
        const { name, ttlMs, timeoutMs, effects, reconciliation } = declared
        const id = leaderOperation(service, name)
        // Most rounds of a reconciliation's leader only check whether a comparison is due.
        const { everyMs } = reconciliation ?? declared
        return { id, service, name, everyMs, ttlMs, timeoutMs, effects }
      }),
    ),
  }
}

/** Returns the background work that declares an operation, or else the work that may call it. */
export function findBackgroundCallers(
  service: Service,
  reference: EdgeOperation,
): readonly BackgroundCaller[] {
  const declaring = findDeclaringCallers(service, reference)
  if (declaring.length > 0) return declaring
  const schedules = service.schedules
    .filter(({ handler }) => handler.prepare !== undefined)
    .map(({ name }): BackgroundCaller => ({ kind: 'schedule', name, isCompensation: false }))
  const jobs = service.jobs
    .filter(({ schedule }) => schedule === undefined)
    .map(({ name }): BackgroundCaller => ({
      kind: 'job',
      name,
      isCompensation: false,
    }))
  return [...schedules, ...jobs]
}

/** True if the caller does not declare its calls, so that the map only assumes this one. */
export function isAssumedCaller({ kind }: BackgroundCaller): boolean {
  return kind === 'schedule' || kind === 'job'
}

/** Returns the steps and all the steps inside them, in order. */
export function listSteps(steps: readonly StepNode[]): readonly StepNode[] {
  return steps.flatMap((step) =>
    'branches' in step ? [step, ...listSteps(step.branches.flat())] : [step],
  )
}

/** Returns the names of the service's workflows that wait for an event, such as `risk.cleared`. */
export function findWaitingWorkflows({ workflows }: Service, event: string): readonly string[] {
  const waits = (step: WorkflowStep): boolean =>
    step.kind === 'wait' && eventsOf(step).includes(event)
  return workflows.filter(({ steps }) => flattenSteps(steps).some(waits)).map(({ name }) => name)
}

function findDeclaringCallers(
  { workflows, leaders, followers }: Service,
  reference: EdgeOperation,
): readonly BackgroundCaller[] {
  return [
    ...workflows.flatMap(({ name, steps }): BackgroundCaller[] => {
      const calls = flattenSteps(steps).filter((step) => step.kind === 'call')
      const isStep = calls.some(({ operation }) => operation === reference)
      const isUsed = isStep || calls.some((step) => step.compensation?.operation === reference)
      return isUsed ? [{ kind: 'workflow', name, isCompensation: !isStep }] : []
    }),
    ...leaders
      .filter(({ calls }) => calls.some(({ operation }) => operation === reference))
      .map(({ name }): BackgroundCaller => ({ kind: 'leader', name, isCompensation: false })),
    ...followers
      .filter(({ history }) => history === reference)
      .map(({ name }): BackgroundCaller => ({ kind: 'follower', name, isCompensation: false })),
  ]
}

function buildSchedule(owner: Service, declared: Schedule): ScheduleNode {
  const { name, cron, timeZone, missed, maxCatchUp, timeoutMs, handler } = declared
  const service = owner.name
  const id = scheduleOperation(service, name)
  const calls = handler.prepare === undefined ? [] : listAssumedCalls(owner)
  return { id, service, name, cron, timeZone, missed, maxCatchUp, timeoutMs, calls }
}

function buildJobs(owner: Service): readonly JobNode[] {
  return owner.jobs
    .filter(({ workflow, schedule }) => (workflow ?? schedule) === undefined)
    .map((declared) => {
      const { service, name, version, timeoutMs, retry, concurrency, rate, breaker } = declared
      const [id, calls] = [jobOperation(declared), listAssumedCalls(owner)]
      const onFailure = { retry, breaker, hasOnFailed: declared.onFailed !== undefined }
      return { id, service, name, version, timeoutMs, concurrency, rate, calls, ...onFailure }
    })
}

function listAssumedCalls(owner: Service): readonly string[] {
  const edges = owner.uses
    .flatMap(edgeOperations)
    .filter((each) => findDeclaringCallers(owner, each).length === 0)
    .map((each) => buildCall(owner.name, each).edge)
  return [...new Set(edges)]
}

function buildSteps(service: string, steps: readonly WorkflowStep[]): readonly StepNode[] {
  return steps.map((step) => ({
    name: step.name,
    phase: step.phase,
    isConditional: step.if !== undefined,
    ...buildDetails(service, step),
  }))
}

function buildDetails(service: string, step: WorkflowStep): StepDetails {
  const { retry } = step
  if (step.kind === 'call') {
    const compensation = step.compensation && buildCall(service, step.compensation.operation)
    return { kind: 'call', call: buildCall(service, step.operation), compensation, retry }
  }
  if (step.kind === 'local')
    return { kind: 'local', isCompensated: step.compensation !== undefined, retry }
  if (step.kind === 'run') {
    const isCompensated = step.compensation !== undefined
    return { kind: 'run', isCompensated, retry, timeoutMs: step.attemptTimeoutMs }
  }
  if ('child' in step) {
    const isWorkflow = 'steps' in step.child
    const child = `${isWorkflow ? 'workflow' : 'job'} ${step.child.name}`
    const isCompensated = isWorkflow && step.isCompensated
    return { kind: step.kind, child, concurrency: step.concurrency, isCompensated }
  }
  if (step.kind === 'sleep')
    return { kind: 'sleep', durationMs: typeof step.until === 'number' ? step.until : undefined }
  if (step.kind === 'wait') {
    const handlesTimeout = step.onTimeout !== undefined
    return { kind: 'wait', events: eventsOf(step), timeoutMs: step.timeoutMs, handlesTimeout }
  }
  if ('branches' in step)
    return { kind: step.kind, branches: step.branches.map((each) => buildSteps(service, each)) }
  return { kind: step.kind, max: step.max, branches: [buildSteps(service, step.steps)] }
}

function eventsOf({ signals }: Extract<WorkflowStep, { kind: 'wait' }>): readonly string[] {
  return signals.map(({ event }) => `${event.contract}.${event.name}`)
}

function buildCall(service: string, { target, operation, policy }: EdgeOperation): StepCall {
  const callee = `${target}.${operation.name}`
  return { edge: `${service}>${callee}`, callee, policy: summarizePolicy(policy) }
}
