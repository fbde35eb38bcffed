/**
 * A workflow is an async function with named steps, which runs as a job with a journal (ADR 0103).
 *
 * Compensation is from Garcia-Molina and Salem, "Sagas" (SIGMOD 1987). The pivot is from Richardson,
 * "Microservices Patterns" (2018).
 */
import type { Duration } from '../../base/time/duration.ts'
import { checkVersions, type Upcasters } from '../versions.ts'
import type { Event, EventGroup, NamedOperation, ReceivedPayload } from '../event.ts'
import type { HandlerExecutor } from '../executor.ts'
import { deepFreeze } from '../freeze.ts'
import type { TransactionContext } from '../handler.ts'
import {
  findJobProblem,
  type Job,
  type JobShardKey,
  resolveKeyRetention,
  splitArguments,
  WORKFLOW_JOB_PREFIX,
} from '../jobs/job.ts'
import { assertKnownOptions, invalidDeclaration, optionMs } from '../options.ts'
import { type ClientOption, toClientSource, type TransactionOf } from '../own-client.ts'
import { findSchemaProblem, type InputOf, type Schema } from '../schema.ts'
import type { EventShardKey, MaybeSharded, ShardKeyFunction } from '../shard-key.ts'
import { findCallerLocation } from '../source-location.ts'
import type { InferredFrom, Stored, StoredOutput } from '../stored.ts'
import { type Unchecked, unchecked } from '../unchecked.ts'
import { type QueueOptions, resolveQueueOptions } from '../work-queue.ts'
import type { WorkflowFailure, WorkflowReference } from './workflow-client.ts'
import type { WorkflowSteps } from './workflow-steps.ts'
import { assertNoSurplus } from '../surplus-arguments.ts'

/** Connects a declared event to runs. `on` creates it. */
export interface EventSource<E = NamedOperation<Event>> {
  readonly event: E
  readonly id: (payload: never) => unknown
  readonly tenant?: ((payload: never) => unknown) | undefined
  readonly shardBy?: ShardKeyFunction | undefined
}

type EventTable = Readonly<Record<string, Schema | EventSource>>

// oxlint-disable-next-line typescript/no-generated-empty-object-type -- It is meant to have no keys.
type NoEvents = Record<never, never>

type SentPayloads<Events> = {
  readonly [K in keyof Events]: Events[K] extends Schema ? InputOf<Events[K]> : never
}

type ReceivedPayloads<Events> = {
  readonly [K in keyof Events]: Events[K] extends EventSource<infer E>
    ? ReceivedPayload<E>
    : Events[K] extends Schema
      ? StoredOutput<Events[K]>
      : never
}

/**
 * Delivers an event of any service to the runs of a workflow. The service subscribes to it.
 *
 * @param id - Returns the ID of the run that the event is for, or `undefined` if it is for none.
 * @param options - `tenant` names that run's tenant, or returns `null` if it has none. By default it is the tenant of
 *   the event. An event without one fails if it finds no run, and the workflow has runs of tenants.
 *   A sharded service needs `shardBy`, with the run's shard key.
 */
export function on<E extends NamedOperation<Event>, C extends EventGroup = EventGroup>(
  event: E,
  id: (payload: ReceivedPayload<E>) => string | undefined,
  options: {
    readonly tenant?: (payload: ReceivedPayload<E>) => string | null | undefined
    readonly shardBy?: EventShardKey<C, E>
  } = {},
): EventSource<E> {
  assertNoSurplus('on', arguments.length, 3)
  assertKnownOptions(`on(${event.contract}.${event.name})`, options, ['tenant'], ['shardBy'])
  // The service checks that `shardBy` is a function.
  return { event, id, ...(options as Pick<EventSource, 'tenant' | 'shardBy'>) }
}

/** The schemas, the function and the limits of a workflow. `retry` applies to each step. */
export interface WorkflowOptions<
  C extends EventGroup,
  Tx,
  I extends Schema,
  R,
  Events,
  O extends Schema,
  Db = undefined,
>
  extends Omit<QueueOptions, 'rate'>, ClientOption<Db> {
  /** Identifies the workflow in its service's database, such as `'checkout'`. */
  readonly name: string
  /**
   * To rename a workflow, set this to its first name, and never change it. Its runs, IDs, events and idempotency keys
   * stay stored under that name, so releases with either name can run side by side.
   *
   * @defaultValue `name`
   */
  readonly storedName?: string
  /**
   * A schema, or `unchecked<Type>()`. The input is stored as JSON of at most 1 MiB.
   *
   * @defaultValue any value is accepted, and arrives as `Stored` describes
   */
  readonly input?: I
  /** Returns the ID of the run, 1 to 255 characters. Each ID starts once per tenant, while it is retained. */
  readonly id: (input: StoredOutput<I>) => string
  /** What a run can wait for, by type: a schema for `workflows.send`, or a declared event from `on`. @defaultValue none */
  readonly events?: Events
  /** The schema of the chunks that steps can `write` to the run's output stream. @defaultValue no stream */
  readonly output?: O
  /**
   * Starts again after each wait or crash, and finished steps then return their saved results. So outside of steps it must
   * not use the clock, randomness, I/O or shared variables. If it throws an error of its own, the run is parked.
   *
   * Omit it to start a workflow that another worker runs. Such a declaration supplies the names, the schemas, `events`,
   * `version`, `id` and `key`, and the worker's own decides everything else.
   */
  readonly run?: (
    w: WorkflowSteps<C, Tx, InputOf<I>, ReceivedPayloads<Events>, InputOf<O>>,
    input: StoredOutput<I>,
  ) => Promise<R>
  /**
   * Runs in one transaction after the last compensation, for example to reject the order. It never runs once the run
   * has passed a pivot, even in an earlier cycle.
   *
   * @defaultValue none
   */
  readonly onCompensated?: (
    context: TransactionContext<C, Tx> & {
      readonly id: string
      readonly input: StoredOutput<I>
      readonly failure: WorkflowFailure
    },
  ) => unknown
  /**
   * A run that has neither passed its pivot nor finished after this time is compensated. A deploy can extend
   * the deadline of a run, but not shorten it.
   *
   * @defaultValue none
   */
  readonly deadline?: Duration
  /** The `keyRetention` of the steps that have none of their own. @defaultValue '24h' */
  readonly keyRetention?: Duration
  /** Groups a tenant's runs, as the `key` of a job does. @defaultValue each account is one group */
  readonly key?: (input: StoredOutput<I>) => string
  /**
   * How long a finished run keeps its ID, and how long an event waits for its run to start. For a run that has failed,
   * this time begins when it is dismissed, canceled or erased.
   *
   * @defaultValue '30d'
   */
  readonly retention?: Duration
  /** The version of the input's schema. Older releases do not run a newer one. @defaultValue 1 */
  readonly version?: number
  /** For each older version, a function that converts its input to the next. @defaultValue none */
  readonly upcast?: Upcasters
}

/** A declared workflow, with the defaults applied. List it in the `workflows` of `startWorker` or of a service. */
export interface Workflow<
  Input = never,
  Result = unknown,
  Events = unknown,
  Chunk = unknown,
> extends WorkflowReference<Input, Result, Events, Chunk> {
  readonly storedName: string
  /** The job as which it runs, with its input, limits and retries. */
  readonly job: Job
  readonly id: (input: never) => unknown
  readonly events: EventTable
  readonly output: Schema | undefined
  /** `undefined` if it only names the workflow of another worker. */
  readonly run: ((steps: never, input: never) => unknown) | undefined
  readonly onCompensated: ((context: never) => unknown) | undefined
  readonly timeoutMs: number | undefined
}

type AnyOptions = WorkflowOptions<never, never, Schema, unknown, EventTable, Schema, unknown> &
  Pick<Job, 'shardBy'>

const OPTIONS: readonly string[] = [
  'name',
  'db',
  'storedName',
  'input',
  'id',
  'events',
  'output',
  'run',
  'onCompensated',
  'deadline',
  'retry',
  'keyRetention',
  'key',
  'concurrency',
  'breaker',
  'retention',
  'version',
  'upcast',
]

/** The function whose annotated parameter gives the type of an input without a schema. */
interface AnnotatedOptions<Input> {
  readonly id: (input: Input) => unknown
}

/**
 * Declares a workflow. Either its function returns, or every step that may have had an effect is compensated, in
 * reverse order. Any instance can continue a run. With the `contract` and the `db` of a service, it can also emit
 * that service's events, and has its principal and its SQL client.
 *
 * @throws HF_DECLARATION_INVALID if the name or an option is invalid.
 * @example
 * const checkout = workflow(orders, database, {
 *   name: 'checkout',
 *   input: Order,
 *   id: (order) => order.orderId,
 *   async run(w, order) {
 *     await w.call('reserve', stock.reserve, order, { compensate: stock.release })
 *     await w.call('charge', providerEdge.charge, order, { pivot: true })
 *     await w.transaction('confirm', ({ tx }) => markPaid(tx, order.orderId))
 *   },
 * })
 */
export function workflow<
  Input = unknown,
  I extends Schema = Unchecked<Input>,
  R = unknown,
  Events extends EventTable = NoEvents,
  O extends Schema = Schema<never, never>,
  Db = undefined,
>(
  options: WorkflowOptions<
    EventGroup,
    TransactionOf<NoInfer<Db>, HandlerExecutor>,
    I,
    R,
    Events,
    O,
    Db
  > &
    InferredFrom<Input, AnnotatedOptions<Input>>,
): Workflow<InputOf<I>, Stored<R>, SentPayloads<Events>, StoredOutput<O>>
export function workflow<
  C extends EventGroup,
  Tx,
  Input = unknown,
  I extends Schema = Unchecked<Input>,
  R = unknown,
  Events extends EventTable = NoEvents,
  O extends Schema = Schema<never, never>,
  IsSharded extends boolean = false,
  Db = undefined,
>(
  contract: C,
  db: MaybeSharded<Tx, IsSharded>,
  options: WorkflowOptions<C, TransactionOf<NoInfer<Db>, Tx>, I, R, Events, O, Db> &
    InferredFrom<Input, AnnotatedOptions<Input>> &
    JobShardKey<NoInfer<C>, StoredOutput<NoInfer<I>>, NoInfer<IsSharded>>,
): Workflow<InputOf<I>, Stored<R>, SentPayloads<Events>, StoredOutput<O>>
export function workflow(...args: unknown[]): Workflow {
  const [owner, options] = splitArguments<AnyOptions>('workflow', args)
  const {
    name,
    input = unchecked(),
    id,
    events = {},
    output,
    run,
    onCompensated,
    key,
    deadline,
  } = options
  const { storedName = name, version = 1, upcast = {} } = options
  const where = `workflow '${name}'`
  if ('rate' in options)
    throw invalidDeclaration(
      where,
      'a workflow has no `rate`. Declare a `quota`, and pass it as the `rate` of the steps that use it',
    )
  assertKnownOptions(where, options, OPTIONS, ['shardBy'])
  const job: Job = {
    name: WORKFLOW_JOB_PREFIX + storedName,
    workflow: name,
    ...owner,
    db: toClientSource(where, options),
    input,
    // Only steps have code that the worker runs and times.
    run: run && (() => {}),
    timeoutMs: Infinity,
    ...resolveQueueOptions(where, options),
    keyRetentionMs: resolveKeyRetention(where, options),
    key,
    onDuplicate: 'ignore',
    retentionMs: optionMs(where, 'retention', options.retention ?? '30d'),
    version,
    upcast,
    // The service checks that this is a function.
    shardBy: options.shardBy,
    location: findCallerLocation(),
  }
  const timeoutMs = deadline === undefined ? undefined : optionMs(where, 'deadline', deadline)
  const declared = { name, storedName, job, id, events, output, run, onCompensated, timeoutMs }
  const problem =
    findJobProblem({ ...job, name }) ??
    findJobProblem({ ...job, name: storedName }) ??
    findProblem(declared) ??
    checkVersions(version, upcast, 'an input')
  if (problem !== undefined) throw invalidDeclaration(where, problem)
  return deepFreeze(declared)
}

/** Returns the declared events that a workflow can wait for, with their types. */
export function eventSourcesOf({ events }: Workflow): readonly (EventSource & { type: string })[] {
  return Object.entries(events).flatMap(([type, each]) =>
    '~standard' in each ? [] : { ...each, type },
  )
}

/** Returns a step's name up to its first colon. Metrics and the simulator treat `charge:1` and `charge:2` as one step. */
export function stepGroupOf(name: string): string {
  return name.split(':', 1)[0] ?? name
}

function findProblem(declared: Workflow): string | undefined {
  const { job, id, run = id, onCompensated = run, output = job.input, events } = declared
  for (const [option, value] of Object.entries({ id, run, onCompensated }))
    if (typeof value !== 'function') return `${option} must be a function`
  const problem = findSchemaProblem('output', output)
  if (problem !== undefined) return problem
  const invalid = Object.entries(events).find(
    ([, each]) => !('~standard' in Object(each)) && typeof Object(each).id !== 'function',
  )
  return invalid && `events.${invalid[0]} must be a schema, or \`on(event, (payload) => id)\``
}
