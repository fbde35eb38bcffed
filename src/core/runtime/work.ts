/**
 * `Work` is everything that one worker runs. `defineWork` builds it from the options of `startWorker`, and a service
 * produces it from its own declaration (`services/context/service-work.ts`).
 */
import { assertJobsBelong, type Job } from '../model/jobs/job.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { assertSchedulesFit, type Schedule } from '../model/schedules/schedule.ts'
import { type DatabaseDeclaration, type HandlerExecutor, sql } from '../model/executor.ts'
import type { Subscription } from '../model/subscription.ts'
import { checkDependencies, type Dependency } from '../model/dependency.ts'
import { type Event, type EventGroup, events, type NamedOperation } from '../model/event.ts'
import { buildEventEdges, type EventEdge } from '../model/event-edge.ts'
import type { CallableOperation } from './calls.ts'
import type { OtherTargets } from './override-target.ts'
import type { World } from '../base/world/world.ts'
import type { PendingEvent } from './pending-event.ts'
import type { LogSource } from '../telemetry/logger.ts'
import { WORKER } from '../model/worker-name.ts'
import {
  assertWorkflowsBelong,
  withWorkflowSubscriptions,
} from '../model/workflows/workflow-list.ts'
import { scheduleJobOf } from '../model/schedules/schedule-job.ts'
import { assertClientsAreListed } from '../model/own-client.ts'
import { invalidDeclaration } from '../model/options.ts'

/** What a worker runs. A service can list the same values. */
export interface WorkerDeclarations {
  /** @defaultValue none */
  readonly jobs?: readonly Job[] | undefined
  /** @defaultValue none */
  readonly workflows?: readonly Workflow[] | undefined
  /** @defaultValue none */
  readonly schedules?: readonly Schedule<EventGroup, HandlerExecutor>[] | undefined
  /** Each needs the option `subscriber`. @defaultValue none */
  readonly subscriptions?: readonly Subscription<EventGroup, HandlerExecutor>[] | undefined
  /** The values that they obtain with `use`, in the order in which they are created. @defaultValue none */
  readonly dependencies?: readonly Dependency[] | undefined
}

/** The checked declarations of one worker. */
export interface Work {
  /** `WORKER`, or the name of a service. */
  readonly name: string
  readonly db: DatabaseDeclaration
  /** The declared jobs, and those of the workflows and of the schedules. */
  readonly jobs: readonly Job[]
  readonly workflows: readonly Workflow[]
  readonly schedules: readonly Schedule[]
  readonly subscriptions: readonly Subscription[]
  readonly dependencies: readonly Dependency[]
  /** Its own events, which its handlers emit as `emit.placed(order)`. */
  readonly events: EventGroup
  /** The edges on which it sends or receives events. There can be others too. */
  readonly eventEdges: readonly EventEdge[]
  /** What is known about the target of each edge, by its name. */
  readonly subscribers: ReadonlyMap<string, Subscriber>

  // Only a service has the remaining members.

  /** The producers that cannot act for a tenant or a user, and that learn no details of errors. */
  readonly untrustedProducers?: readonly string[]
  /** The operations that `w.call` accepts. */
  readonly callable?: readonly CallableOperation[]
  readonly lagObjectives?: readonly LagObjective[]
  /** Present if a query can wait for the events of its caller. */
  readonly receipts?: Receipts
  /** @throws HF_EVENT_INVALID (effect none) if an event must not be emitted into these tables. */
  readonly assertMayEmit?: (event: NamedOperation<Event>) => void
  readonly otherTargets?: () => OtherTargets
}

/** The receiving end of event edges. */
export interface Subscriber {
  readonly subscriptions: readonly Subscription[]
  /** If false, its events are sent without their principal. */
  readonly acceptsPrincipal: boolean
}

/** The time within which the events of one type should be handled on one edge. */
export interface LagObjective {
  readonly name: string
  readonly edge: string
  readonly event: string
  readonly withinMs: number
}

/** A receipt names an event that a read-your-writes query may have to wait for (ADR 0092). */
export interface Receipts {
  /** Returns the receipts, and the events with the IDs that these name. */
  issue(
    world: Pick<World, 'clock' | 'random'>,
    emitted: readonly PendingEvent[],
  ): { readonly events: readonly PendingEvent[]; readonly receipts: readonly string[] }
  /** Warns once about each awaited event for which no caller gets a receipt. */
  reportUnawaitable(
    source: LogSource,
    emitted: readonly PendingEvent[],
    emitter: 'A subscription' | 'Your own transaction',
  ): void
}

/** A worker uses the application's database as it is, and migrates only Holdfast's own tables. */
const APPLICATION_DATABASE = sql({ migratedBy: 'external', schemaName: 'public' })

/** Checks the declarations of a worker. @throws HF_DECLARATION_INVALID, such as for two with the same name. */
export function defineWork(declarations: WorkerDeclarations): Work {
  const where = 'the worker'
  assertListsFit(where, declarations)
  const { jobs = [], workflows = [], schedules = [] } = declarations
  assertJobsBelong(where, WORKER, jobs)
  assertWorkflowsBelong(where, WORKER, workflows)
  const subscriptions = withWorkflowSubscriptions(declarations.subscriptions ?? [], workflows)
  assertSubscriptionsFit(subscriptions)
  const work: Work = {
    name: WORKER,
    db: APPLICATION_DATABASE,
    jobs: [
      ...jobs,
      ...workflows.map(({ job }) => job),
      ...schedules.map((each) => scheduleJobOf(WORKER, each)),
    ],
    workflows,
    schedules,
    subscriptions,
    dependencies: checkDependencies(where, declarations.dependencies),
    events: events(WORKER, {}),
    eventEdges: buildEventEdges({ name: WORKER, subscriptions }, new Set()),
    subscribers: new Map([[WORKER, { subscriptions, acceptsPrincipal: false }]]),
  }
  assertSchedulesFit(where, schedules, work)
  assertClientsAreListed(where, work)
  const sharded = work.jobs.find(({ shardBy }) => shardBy !== undefined)
  if (sharded !== undefined)
    throw invalidDeclaration(where, `remove \`shardBy\` from '${sharded.workflow ?? sharded.name}'`)
  return work
}

/** For each list, a member that only its kind of declaration has, and the function that declares it. */
const LISTS = [
  ['jobs', 'onDuplicate', 'job'],
  ['workflows', 'job', 'workflow'],
  ['schedules', 'cron', 'schedule'],
  ['subscriptions', 'event', 'subscribe'],
] as const

/** Without a compiler, a list can have another kind of declaration, or an import that is undefined. */
function assertListsFit(where: string, declarations: WorkerDeclarations): void {
  for (const [list, member, declare] of LISTS) {
    const index = (declarations[list] ?? []).findIndex((each) => !(member in Object(each)))
    if (index >= 0)
      throw invalidDeclaration(where, `${list}[${index}] is not the result of ${declare}()`)
  }
}

function assertSubscriptionsFit(subscriptions: readonly Subscription[]): void {
  const seen = new Set<string>()
  for (const { event, subscriber, isAwaitedByWorkflow, lag, shardBy } of subscriptions) {
    const type = `${event.contract}.${event.name}`
    const invalid = (problem: string): Error =>
      invalidDeclaration(`subscription to '${type}'`, problem)
    if (subscriber === undefined && isAwaitedByWorkflow === true)
      throw invalid(
        "a workflow waits for this event, so the worker must list a subscription to it with a `subscriber`, as in `subscribe(event, () => {}, { subscriber: 'billing' })`",
      )
    if (subscriber === undefined)
      throw invalid(
        "in a worker, its events are stored under a name. Add the option `subscriber`, as in `subscribe(event, handler, { subscriber: 'billing' })`",
      )
    if ((event.topic ?? lag ?? shardBy) !== undefined)
      throw invalid('in a worker, it cannot have a topic(), `objectives` or `shardBy`')
    if (seen.has(`${subscriber} ${type}`)) throw invalid(`'${subscriber}' has two handlers for it`)
    seen.add(`${subscriber} ${type}`)
  }
}

/** True if there is anything to run. */
export function hasWork({ jobs, subscriptions }: Pick<Work, 'jobs' | 'subscriptions'>): boolean {
  return jobs.length + subscriptions.length > 0
}

/**
 * True if other workers use the same tables, so that it can start work which it does not run
 * (worker-shares-its-service-tables in `schema-owner.ts`).
 */
export function sharesTables({ db }: Pick<Work, 'db'>): boolean {
  return db.schemaName === 'public' && db.sharding === undefined
}

/** True if it has subscriptions with a `subscriber`, whose handlers can start the work of any other worker. */
export function handlesSharedEvents(own: Pick<Work, 'db' | 'subscriptions'>): boolean {
  return sharesTables(own) && own.subscriptions.some(({ subscriber }) => subscriber !== undefined)
}

/** True if what this worker stores for the declaration is run by itself, or can be by another worker. */
export function canStart(own: Pick<Work, 'name' | 'db' | 'jobs'>, job: Job): boolean {
  if (own.jobs.includes(job)) return true
  if (job.input === undefined || (job.service ?? own.name) !== own.name) return false
  if (own.db.sharding !== undefined) return false
  return (
    sharesTables(own) || (job.run === undefined && own.jobs.some(({ name }) => name === job.name))
  )
}

/** False for a third party, which can send any attribute, and must not learn the details of an error. */
export function isTrustedProducer({ untrustedProducers = [] }: Work, producer: string): boolean {
  return !untrustedProducers.includes(producer)
}

/** Workers that belong together: the only one of `startWorker`, or the services of a system. */
export interface Application {
  readonly name: string
  readonly works: readonly Work[]
}
