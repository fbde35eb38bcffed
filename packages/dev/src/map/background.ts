/**
 * The background work of a service as the map sees it: its jobs, workflows, schedules, leaders and read models.
 *
 * Leaders and followers declare the operations that they call. A job, a workflow or a schedule with a
 * prepare phase does not, so it is assumed to call every operation that none of them declares.
 */
import {
  type EdgeOperation,
  edgeOperations,
  eventSourcesOf,
  type Job,
  jobOperation,
  type LeaderEffect,
  leaderOperation,
  type Projection,
  type PublicCalls,
  projectionOperation,
  type Workflow,
  type Schedule,
  scheduleOperation,
  type Service,
} from 'holdfast/internal'

interface BackgroundNode {
  /** The name in logs, such as `orders:checkout`, `orders@expire` or `ledger.leader:import`. */
  readonly id: string
  readonly service: string
  readonly name: string
}

/** What a job and a workflow have in common. */
export interface QueueNode
  extends BackgroundNode, Pick<Job, 'version' | 'retry' | 'concurrency' | 'rate' | 'breaker'> {
  /** The names of the call edges that it may use. */
  readonly calls: readonly string[]
}

/** A workflow. Its steps are known only when it runs. */
export interface WorkflowNode extends QueueNode, Pick<Workflow, 'timeoutMs'> {
  /** The types of the events that a run can wait for. */
  readonly events: readonly string[]
}

/** A declared job. */
export interface JobNode extends QueueNode, Pick<Job, 'timeoutMs'> {
  readonly hasOnFailed: boolean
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

/** A `safeFetch` dependency, through which a service calls the URLs of its users. */
export interface PublicCallNode extends BackgroundNode, PublicCalls {}

/** The jobs, workflows, schedules, leaders, projections, followers and public calls of a system. */
export interface BackgroundWork {
  readonly jobs: readonly JobNode[]
  readonly workflows: readonly WorkflowNode[]
  readonly schedules: readonly ScheduleNode[]
  readonly leaders: readonly LeaderNode[]
  readonly projections: readonly ProjectionNode[]
  readonly followers: readonly FollowerNode[]
  readonly publicCalls: readonly PublicCallNode[]
}

/** A job, workflow, schedule, leader or follower that uses a call edge. */
export interface BackgroundCaller {
  readonly kind: 'job' | 'workflow' | 'schedule' | 'leader' | 'follower'
  readonly name: string
}

/** Returns the background work of all services. */
export function buildBackgroundWork(services: readonly Service[]): BackgroundWork {
  return {
    jobs: services.flatMap(buildJobs),
    publicCalls: services.flatMap(({ name: service, dependencies }) =>
      dependencies.flatMap(({ name, '~publicCalls': limits }) =>
        limits ? { id: `${service}>${name}`, service, name, ...limits } : [],
      ),
    ),
    workflows: services.flatMap((owner) =>
      owner.workflows.map(({ job, timeoutMs, events }) =>
        Object.assign(buildQueue(owner, job), { timeoutMs, events: Object.keys(events) }),
      ),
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
        history: calleeOf(history),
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
    .map(({ name }): BackgroundCaller => ({ kind: 'schedule', name }))
  const jobs = service.jobs
    .filter(({ schedule }) => schedule === undefined)
    .map(({ name, workflow }): BackgroundCaller => ({
      kind: workflow === undefined ? 'job' : 'workflow',
      name: workflow ?? name,
    }))
  return [...schedules, ...jobs]
}

/** True if the caller does not declare its calls, so that the map only assumes this one. */
export function isAssumedCaller({ kind }: BackgroundCaller): boolean {
  return kind !== 'leader' && kind !== 'follower'
}

/** Returns the names of the service's workflows that wait for an event, such as `risk.cleared`. */
export function findWaitingWorkflows({ workflows }: Service, event: string): readonly string[] {
  return workflows
    .filter((each) =>
      eventSourcesOf(each).some(
        (source) => `${source.event.contract}.${source.event.name}` === event,
      ),
    )
    .map(({ name }) => name)
}

function findDeclaringCallers(
  { leaders, followers }: Service,
  reference: EdgeOperation,
): readonly BackgroundCaller[] {
  return [
    ...leaders
      .filter(({ calls }) => calls.some(({ operation }) => operation === reference))
      .map(({ name }): BackgroundCaller => ({ kind: 'leader', name })),
    ...followers
      .filter(({ history }) => history === reference)
      .map(({ name }): BackgroundCaller => ({ kind: 'follower', name })),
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
    .map((job) =>
      Object.assign(buildQueue(owner, job), {
        timeoutMs: job.timeoutMs,
        hasOnFailed: job.onFailed !== undefined,
      }),
    )
}

function buildQueue(owner: Service, job: Job): QueueNode {
  const { workflow: name = job.name, version, retry, concurrency, rate, breaker } = job
  const service = owner.name
  const [id, calls] = [jobOperation(service, job), listAssumedCalls(owner)]
  return { id, service, name, version, concurrency, rate, calls, retry, breaker }
}

function listAssumedCalls(owner: Service): readonly string[] {
  const edges = owner.uses
    .flatMap(edgeOperations)
    .filter((each) => findDeclaringCallers(owner, each).length === 0)
    .map((each) => `${owner.name}>${calleeOf(each)}`)
  return [...new Set(edges)]
}

function calleeOf({ target, operation }: EdgeOperation): string {
  return `${target}.${operation.name}`
}
