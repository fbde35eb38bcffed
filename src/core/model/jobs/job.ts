/**
 * A job is a function that runs in the background, outside a transaction, for up to days (ADR 0101).
 */
import type { Duration } from '../../base/time/duration.ts'
import { checkVersions, type Upcasters } from '../versions.ts'
import type { EventGroup } from '../event.ts'
import type { HandlerExecutor } from '../executor.ts'
import { deepFreeze } from '../freeze.ts'
import { assertKnownOptions, assertOneOf, invalidDeclaration, optionMs } from '../options.ts'
import type { CheckedRun } from '../output-check.ts'
import {
  type ClientOption,
  type ClientSource,
  toClientSource,
  type TransactionOf,
} from '../own-client.ts'
import type { PrincipalContext } from '../principal.ts'
import type { Handler, TransactionContext } from '../handler.ts'
import {
  findNameProblem,
  type QueueLimits,
  type QueueOptions,
  resolveQueueOptions,
} from '../work-queue.ts'
import type { RetryPolicy } from '../retry-policy.ts'
import type { Timing } from '../schedules/timing.ts'
import { findSchemaProblem, type InputOf, type Schema } from '../schema.ts'
import type { MaybeSharded, ShardKey, ShardKeyFunction } from '../shard-key.ts'
import { findCallerLocation } from '../source-location.ts'
import type { InferredFrom, StoredOutput } from '../stored.ts'
import { type Unchecked, unchecked } from '../unchecked.ts'
import { type JobBatch, type JobBatchOptions, resolveBatch } from './job-batch.ts'
import type { JobReference } from './job-client.ts'
import type { JobContext, JobReturn } from './job-context.ts'
import { assertNoSurplus } from '../surplus-arguments.ts'

/** The schemas, the function and the limits of a job. */
export interface JobOptions<
  C extends EventGroup,
  Tx,
  I extends Schema,
  R extends Schema,
  P extends Schema,
> extends QueueOptions {
  /** Identifies the job in its service's database, such as `'export'` or `'email.send'`. */
  readonly name: string
  /**
   * A schema, or `unchecked<Type>()`. The input, the result and the checkpoint are each stored as JSON of at most 1 MiB.
   *
   * @defaultValue any value is accepted, and arrives as `Stored` describes
   */
  readonly input?: I
  /** A schema, or `unchecked<Type>()`. @defaultValue no result is stored */
  readonly result?: R
  /** It must accept its own output. @defaultValue every attempt starts from the beginning */
  readonly checkpoint?: P
  /**
   * Runs at least once. If it throws, it is retried. Omit it to enqueue a job that another worker runs. Such a
   * declaration supplies the name, the schemas, `version` and `key`, and the worker's own decides everything else.
   */
  readonly run?: (
    context: JobContext<C, Tx, StoredOutput<I>, InputOf<R>, StoredOutput<P>>,
  ) => JobReturn<InputOf<R>>
  /** Takes the place of `run`, with a function that gets several jobs. `concurrency` and `rate` still count jobs. */
  readonly batch?: JobBatchOptions<C, Tx, StoredOutput<I>, InputOf<R>>
  /** The time after which an attempt has failed. A crash is noticed sooner. @defaultValue '1h' */
  readonly timeout?: Duration
  /**
   * How long the job's provider keeps an idempotency key. After an inconclusive attempt, the job is repeated only
   * within this time, and is then parked.
   *
   * @defaultValue '24h'
   */
  readonly keyRetention?: Duration
  /**
   * Runs in the transaction that records the final failure, but not after a cancellation. If it throws, the
   * job is parked, and only this function is tried again. `error` and `isOutcomeUnknown` are those of `JobSnapshot`.
   */
  readonly onFailed?: (
    context: TransactionContext<C, Tx> & {
      readonly id: string
      readonly tenant: string | undefined
      readonly input: StoredOutput<I>
      readonly error: string
      readonly isOutcomeUnknown: boolean
    },
  ) => unknown
  /**
   * Groups a tenant's jobs, for example by customer. The groups take turns, and `maxPerKey` and `breaker` apply
   * to each. It returns 1 to 255 characters, and is evaluated when the job is enqueued.
   *
   * @defaultValue each tenant, or else each user, is one group. Jobs without either share one
   */
  readonly key?: (input: StoredOutput<I>) => string
  /**
   * Runs the jobs of a tenant with the same `key` one after another, in the order in which they were enqueued. A job that
   * is delayed, retrying or parked holds back the later ones. So does a failed one, until it is retried or dismissed, or
   * its `onFailed` has committed.
   *
   * @defaultValue false
   */
  readonly ordered?: boolean
  /**
   * What happens if an unfinished job has the same `uniqueKey`.
   *
   * - `'ignore'`: if it has not started, it keeps its input and options, and starts after this transaction has
   *   committed. Otherwise the new job is enqueued, and starts after the earlier one has ended.
   * - `'replace'`: likewise, but it gets the new input, options and principal. With a `delay`, this debounces. An
   *   earlier job that has started is canceled instead of being retried.
   * - `'ignore-until-finished'`: nothing is enqueued, even if it is running and so cannot see this transaction's changes.
   *
   * @defaultValue 'ignore'
   */
  readonly onDuplicate?: Job['onDuplicate']
  /**
   * How long a finished job is kept. For a failed job, this time begins when it is dismissed, canceled or erased, or
   * when its `onFailed` has committed.
   *
   * @defaultValue '7d'
   */
  readonly retention?: Duration
  /** The version of the input's schema. Older releases do not run a newer one. @defaultValue 1 */
  readonly version?: number
  /** For each older version, a function that converts its input to the next. @defaultValue none */
  readonly upcast?: Upcasters
}

/** Requires a shard key if the database is sharded. */
export type JobShardKey<C, Input, IsSharded> = [IsSharded] extends [true]
  ? {
      /** Returns the shard key. The handler that enqueues the job must run on the same key. */
      readonly shardBy: (context: { readonly input: Input } & PrincipalContext<C>) => ShardKey
    }
  : unknown

/** A declared job, with the defaults applied. List it in the `jobs` of `startWorker` or of a service. */
export interface Job<Input = never, Result = unknown>
  extends JobReference<Input, Result>, QueueLimits {
  /** `undefined` if it was declared without a contract, so that a worker or any service can list it. */
  readonly service: string | undefined
  /** The principal schema of the service's contract, if it has one. */
  readonly principal: Schema | undefined
  readonly db?: ClientSource | undefined
  readonly input: Schema
  readonly result?: Schema | undefined
  readonly checkpoint?: Schema | undefined
  /** `undefined` if it only names the job of another worker. */
  readonly run: ((context: never) => unknown) | undefined
  /** If it is set, `run` is its function too. */
  readonly batch?: JobBatch | undefined
  readonly timeoutMs: number
  readonly retry: RetryPolicy
  /** Missing if the declaration leaves it to the default. */
  readonly keyRetentionMs?: number | undefined
  readonly key?: ((input: never) => unknown) | undefined
  readonly onFailed?: ((context: never) => unknown) | undefined
  readonly onDuplicate: 'ignore' | 'replace' | 'ignore-until-finished'
  readonly retentionMs: number
  readonly version: number
  readonly upcast: Upcasters
  readonly shardBy?: ShardKeyFunction | undefined
  /** Set if it stands for the runs of this workflow. Its name is then `workflow:NAME`. */
  readonly workflow?: string
  /** Set if it runs the occurrences of this schedule. Its name is then `@SCHEDULE`. */
  readonly schedule?: JobSchedule
  /** The file and line of the declaration, if the stack trace provides them. */
  readonly location: string | undefined
}

/** The part of a declared schedule that its job needs. */
export interface JobSchedule extends Timing {
  readonly name: string
  /** If it is set, no occurrence runs `handler`. */
  readonly starts?: ScheduledWork | undefined
  readonly timeoutMs: number
  readonly handler: Handler<never, never, void>
}

/** What each occurrence of a schedule without a handler starts. */
export interface ScheduledWork {
  /** The job, or that of the workflow. */
  readonly job: Job
  readonly workflow: { readonly timeoutMs: number | undefined } | undefined
  /** Returns the input. A function keeps the application's value from being frozen with its service. */
  readonly input: () => unknown
}

type AnyOptions = JobOptions<never, never, Schema, Schema, Schema> &
  ClientOption<unknown> &
  Pick<Job, 'shardBy'>

/** Returns what a job or a workflow takes from its contract, if it has one, and its options. */
export function splitArguments<Options>(
  where: 'job' | 'workflow',
  given: readonly unknown[],
): [Pick<Job, 'service' | 'principal'>, Options] {
  const hasContract = '~contract' in Object(given[0])
  assertNoSurplus(where, given.length, hasContract ? 3 : 1)
  // These are the two overloads of `job` and `workflow`.
  const args = given as [Options] | [EventGroup, unknown, Options]
  if (args.length === 1) return [{ service: undefined, principal: undefined }, args[0]]
  const { name, principal } = args[0]['~contract']
  return [{ service: name, principal }, args[2]]
}

const OPTIONS: readonly string[] = [
  'name',
  'db',
  'input',
  'result',
  'checkpoint',
  'run',
  'batch',
  'timeout',
  'retry',
  'keyRetention',
  'key',
  'ordered',
  'concurrency',
  'rate',
  'breaker',
  'onFailed',
  'onDuplicate',
  'retention',
  'version',
  'upcast',
]

/** Precedes the name of a workflow in that of its job. No declared job's name starts with it. */
export const WORKFLOW_JOB_PREFIX = 'workflow:'

/** The function whose annotated parameter gives the type of an input without a schema. */
interface AnnotatedOptions<Input> {
  readonly run?: (context: { readonly input: Input }) => unknown
}

/**
 * Declares a job. It exists only if the transaction that enqueues it commits, and the transaction of `complete`
 * commits exactly once. With the `contract` and the `db` of a service, it can also emit that service's events, and
 * has its principal and its SQL client.
 *
 * An attempt holds a lease (Gray and Cheriton, SOSP 1989), which also fences its transactions.
 *
 * @throws HF_DECLARATION_INVALID if the name or an option is invalid.
 * @example
 * const settle = job({
 *   name: 'settle',
 *   input: z.object({ orderId: z.string(), url: z.url() }),
 *   run: async ({ input, signal, complete, retryAfter }) => {
 *     const { ok } = await fetch(input.url, { signal })
 *     return ok ? complete(({ tx }) => markPaid(tx, input.orderId)) : retryAfter('1m')
 *   },
 * })
 */
export function job<
  Input = unknown,
  I extends Schema = Unchecked<Input>,
  R extends Schema = Schema<void, void>,
  P extends Schema = Schema<never, never>,
  Run = unknown,
  Db = undefined,
>(
  options: JobOptions<EventGroup, TransactionOf<NoInfer<Db>, HandlerExecutor>, I, R, P> &
    ClientOption<Db> &
    CheckedRun<InputOf<R>, Run> &
    InferredFrom<Input, AnnotatedOptions<Input>>,
): Job<InputOf<I>, StoredOutput<R>>
export function job<
  C extends EventGroup,
  Tx,
  Input = unknown,
  I extends Schema = Unchecked<Input>,
  R extends Schema = Schema<void, void>,
  P extends Schema = Schema<never, never>,
  IsSharded extends boolean = false,
  Run = unknown,
  Db = undefined,
>(
  contract: C,
  db: MaybeSharded<Tx, IsSharded>,
  options: JobOptions<C, TransactionOf<NoInfer<Db>, Tx>, I, R, P> &
    ClientOption<Db> &
    CheckedRun<InputOf<R>, Run> &
    InferredFrom<Input, AnnotatedOptions<Input>> &
    JobShardKey<NoInfer<C>, StoredOutput<NoInfer<I>>, NoInfer<IsSharded>>,
): Job<InputOf<I>, StoredOutput<R>>
export function job(...args: unknown[]): Job {
  const [owner, options] = splitArguments<AnyOptions>('job', args)
  const { name, input = unchecked(), result, checkpoint, key, onFailed } = options
  const { onDuplicate = 'ignore', version = 1, upcast = {} } = options
  const where = `job '${name}'`
  assertKnownOptions(where, options, OPTIONS, ['shardBy'])
  assertOneOf(where, 'onDuplicate', onDuplicate, ['ignore', 'replace', 'ignore-until-finished'])
  const batch = options.batch === undefined ? undefined : resolveBatch(where, options.batch)
  const declared: Job = {
    name,
    ...owner,
    db: toClientSource(where, options),
    input,
    result,
    checkpoint,
    run: batch?.run ?? options.run,
    batch,
    isOrdered: options.ordered === true || undefined,
    timeoutMs: optionMs(where, 'timeout', options.timeout ?? '1h'),
    ...resolveQueueOptions(where, options),
    keyRetentionMs: resolveKeyRetention(where, options),
    key,
    onFailed,
    onDuplicate,
    retentionMs: optionMs(where, 'retention', options.retention ?? '7d'),
    version,
    upcast,
    // The service checks that this is a function.
    shardBy: options.shardBy,
    location: findCallerLocation(),
  }
  const problem =
    findJobProblem(declared) ??
    findCombinationProblem(declared, options) ??
    checkVersions(version, upcast, 'an input')
  if (problem !== undefined) throw invalidDeclaration(where, problem)
  return deepFreeze(declared)
}

/** Checks that `ordered` and `batch` fit the other options. */
function findCombinationProblem(
  { batch, checkpoint, retry, concurrency }: Job,
  { ordered = false, key, run }: AnyOptions,
): string | undefined {
  if (typeof ordered !== 'boolean') return '`ordered` must be true or false'
  if (ordered && key === undefined)
    return "`ordered` needs a `key`. For one order of all jobs of a tenant, write `key: () => 'all'`"
  if (batch === undefined) return undefined
  if (run !== undefined) return 'it has both `run` and `batch.run`. Remove `run`'
  if (checkpoint !== undefined) return 'a batch cannot have a `checkpoint`'
  if (retry.maxAttempts === 1)
    return 'the jobs of a failed batch start again, which `maxAttempts: 1` forbids. Return `fail` for a job instead'
  const slots = Math.min(concurrency.perInstance ?? Infinity, concurrency.max ?? Infinity)
  if (slots >= batch.maxSize) return undefined
  return (
    `\`concurrency\` counts jobs, so ${slots} leaves no room for a batch of ${batch.maxSize}. ` +
    `For ${slots} full batches at once, write ${slots * batch.maxSize}`
  )
}

/** Checks the option `keyRetention`. @throws HF_DECLARATION_INVALID */
export function resolveKeyRetention(
  where: string,
  { keyRetention }: { readonly keyRetention?: Duration },
): number | undefined {
  return keyRetention === undefined ? undefined : optionMs(where, 'keyRetention', keyRetention)
}

/** Returns the name of a schedule in telemetry and in the simulator, such as `orders@expire`. */
export function scheduleOperation(service: string, name: string): string {
  return `${service}@${name}`
}

/** Returns the name of a job in telemetry, such as `reports#export`, or that of its workflow or its schedule. */
export function jobOperation(service: string, { name, workflow, schedule }: Job): string {
  if (schedule !== undefined) return scheduleOperation(service, schedule.name)
  return workflow === undefined ? `${service}#${name}` : `${service}:${workflow}`
}

/** Checks a service's `jobs`. @throws HF_DECLARATION_INVALID */
export function assertJobsBelong(where: string, service: string, jobs: readonly Job[]): void {
  for (const [index, { name, run, service: owner = service }] of jobs.entries()) {
    if (run === undefined) throw invalidDeclaration(where, describeMissingRun('job', name))
    if (owner !== service)
      throw invalidDeclaration(where, `job '${name}' is declared for '${owner}'`)
    if (jobs.findIndex((each) => each.name === name) !== index)
      throw invalidDeclaration(where, `two jobs are named '${name}'`)
  }
}

/** Says why a declaration without `run` cannot be listed. */
export function describeMissingRun(kind: 'job' | 'workflow', name: string): string {
  return `${kind} '${name}' has no \`run\`. List only what this process runs. It can start other work without listing it`
}

/** Checks the name, the schemas, the functions and the limits. */
export function findJobProblem(declared: Job): string | undefined {
  const { name, input, result = input, checkpoint = input, run, key } = declared
  const problem =
    findNameProblem(name) ??
    findSchemaProblem('input', input) ??
    findSchemaProblem('result', result) ??
    findSchemaProblem('checkpoint', checkpoint)
  if (problem !== undefined) return problem
  if (declared.workflow === undefined && name.startsWith(WORKFLOW_JOB_PREFIX))
    return `the prefix '${WORKFLOW_JOB_PREFIX}' is reserved for the runs of workflows. Use 'workflow.' instead`
  for (const [option, value] of Object.entries({ run, key, onFailed: declared.onFailed }))
    if (value !== undefined && typeof value !== 'function') return `${option} must be a function`
  return undefined
}
