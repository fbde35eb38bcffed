/**
 * A saga is a process that spans services. It is declared as named steps over a typed state, and
 * stored in the database of the service that runs it.
 *
 * Source: Garcia-Molina and Salem, "Sagas" (SIGMOD 1987). The pivot is from Richardson,
 * "Microservices Patterns" (2018). See ADR 0010 and ADR 0038.
 */
import { type Duration, durationMs } from '../../base/time/index.ts'
import { checkVersions, type Contract, type Upcasters } from '../contract.ts'
import type { EdgeOperation } from '../edge.ts'
import { deepFreeze } from '../freeze.ts'
import type { TransactionContext } from '../handler.ts'
import { assertKnownOptions, assertPositiveInteger, invalidDeclaration } from '../options.ts'
import { resolveRetry, type RetryPolicy } from '../retry-policy.ts'
import {
  childrenOf,
  flattenSteps,
  RETRY_DEFAULT,
  type SagaStep,
  type Signal,
  StepBuilder,
  type StepFunction,
} from './saga-builder.ts'
import type { SagaFailure, SagaReference } from './saga-client.ts'
import type { SagaRetry, StepsWithPivot } from './saga-steps.ts'
import type { InputOf, OutputOf, Schema } from '../schema.ts'
import type { PrincipalContext } from '../principal.ts'
import type { MaybeSharded } from '../sharding/sharding.ts'
import type { ShardKey, ShardKeyFunction } from '../sharding/sharding-options.ts'
import { findCallerLocation } from '../source-location.ts'

/** The state, steps and limits of a saga. */
export interface SagaOptions<
  C extends Contract,
  Tx,
  S extends Schema,
  IsSharded extends boolean = false,
> {
  /** Identifies the saga in its service's database, such as `'checkout'`. */
  readonly name: string
  /**
   * The schema of the state: an object of at most 256 KiB as JSON. It is validated at every load
   * and save. The schema must accept its own output, so it can have defaults but not conversions.
   */
  readonly state: S
  /** Returns the saga's ID, 1 to 255 characters. Each ID starts once per tenant, while it is retained. */
  readonly id: (state: OutputOf<S>) => string
  /** Adds the steps. A saga can run at most 1,000 steps, including all iterations of its loops. */
  readonly steps: (
    steps: StepsWithPivot<{
      contract: C
      tx: Tx
      state: OutputOf<S>
      item: undefined
      isAfterPivot: false
      isSharded: IsSharded
    }>,
  ) => unknown
  /**
   * Runs in one transaction after the last compensation, for example to reject the order.
   *
   * @defaultValue none
   */
  readonly onCompensated?: (
    context: TransactionContext<C, Tx> & {
      readonly id: string
      readonly state: OutputOf<S>
      readonly failure: SagaFailure
    },
  ) => Promise<unknown> | void
  /**
   * A saga that has neither passed its pivot nor finished after this time is compensated. A deploy
   * can extend the timeout of a running saga, but not shorten it.
   *
   * @defaultValue '24h'
   */
  readonly timeout?: Duration
  /**
   * Runs the steps again with the current state, for as long as it returns true after the last step.
   * Each cycle has its own pivot and `timeout`, and lasts at least a second. A finished cycle is
   * forgotten and never compensated, so the saga can repeat indefinitely.
   *
   * @defaultValue the steps run once
   */
  readonly repeatWhile?: (context: { readonly state: OutputOf<S> }) => boolean
  /** How failed steps are retried. A step can override each field. */
  readonly retry?: SagaRetry
  /** Limits across all instances. @defaultValue only the slots of each instance */
  readonly concurrency?: SagaConcurrency<OutputOf<S>>
  /** How long a finished saga, or an event that matched no saga, is kept. @defaultValue '30d' */
  readonly retention?: Duration
  /** The version of the state's schema. Increase it with an incompatible change. @defaultValue 1 */
  readonly version?: number
  /** For each older version, a function that converts its state to the next. @defaultValue none */
  readonly upcast?: Upcasters
}

/** Requires a shard key if the database is sharded. */
export type SagaShardKey<C, State, IsSharded> = [IsSharded] extends [true]
  ? {
      /**
       * Returns the shard key from the initial state. The handler that starts the saga must run on
       * the same key, and so do all its steps.
       */
      readonly shardBy: (context: { readonly state: State } & PrincipalContext<C>) => ShardKey
    }
  : unknown

/**
 * Limits how many sagas execute steps at the same time. A saga that sleeps, waits for an event or
 * waits for a retry does not count.
 */
export interface SagaConcurrency<State> {
  /** The limit for all sagas with this name. @defaultValue no limit */
  readonly max?: number
  /**
   * Groups sagas, typically by tenant. The groups take turns, so that the backlog of one does not
   * delay the others. It is evaluated when the saga starts.
   *
   * @defaultValue the tenant of the saga's principal, or one group without tenants
   */
  readonly key?: (state: State) => string
  /** The limit for each key. @defaultValue no limit */
  readonly maxPerKey?: number
}

/** A declared saga. List it in its service's `sagas`. */
export interface Saga<Input = never, State = unknown> extends SagaReference<Input, State> {
  readonly service: string
  /** The principal schema of the service's contract, if it has one. */
  readonly principal: Schema | undefined
  readonly state: Schema
  readonly id: (state: never) => unknown
  readonly steps: readonly SagaStep[]
  readonly onCompensated: StepFunction | undefined
  readonly repeatWhile: StepFunction | undefined
  readonly timeoutMs: number
  readonly retry: RetryPolicy
  readonly concurrency: {
    readonly max: number | undefined
    readonly key: ((state: never) => unknown) | undefined
    readonly maxPerKey: number | undefined
  }
  readonly retentionMs: number
  readonly version: number
  readonly upcast: Upcasters
  /** Present in a sharded service. */
  readonly shardBy?: ShardKeyFunction
  /** The file and line of the declaration, if the stack trace provides them. */
  readonly location: string | undefined
}

const OPTIONS: readonly string[] = [
  'name',
  'state',
  'id',
  'steps',
  'onCompensated',
  'repeatWhile',
  'timeout',
  'retry',
  'concurrency',
  'retention',
  'version',
  'upcast',
  'shardBy',
]

/** A saga's progress is one row, which is rewritten after each step. */
const STEPS_MAX = 1_000

/** How long a finished saga is kept by default. */
export const SAGA_RETENTION_MS_DEFAULT: number = 30 * 86_400_000

const NAME_PATTERN = /^[a-z][A-Za-z0-9-]{0,62}$/

/**
 * Declares a saga of the service that implements `contract` and owns `db`. Either all its steps
 * complete, or every step that may have had an effect is compensated, in reverse order. Any
 * instance of the service can continue it.
 *
 * @throws HF_DECLARATION_INVALID if a name is invalid or repeated, a command has no idempotency key
 *   or retains it for less than `timeout`, a command before the pivot has no compensation, or a
 *   wait before the pivot is longer than `timeout`.
 * @example
 * const checkout = saga(orders, database, {
 *   name: 'checkout',
 *   state: Order,
 *   id: (order) => order.orderId,
 *   steps: (steps) =>
 *     steps
 *       .call('reserve', stock.reserve, { input: ({ state }) => state, compensate: stock.release })
 *       .pivot('charge', providerEdge.charge, { input: ({ state }) => state })
 *       .local('confirm', ({ tx, state }) => markPaid(tx, state.orderId)),
 * })
 */
export function saga<
  C extends Contract,
  Tx,
  S extends Schema<unknown, object>,
  IsSharded extends boolean = false,
>(
  contract: C,
  _db: MaybeSharded<Tx, IsSharded>,
  options: SagaOptions<C, Tx, S, NoInfer<IsSharded>> &
    SagaShardKey<NoInfer<C>, OutputOf<NoInfer<S>>, NoInfer<IsSharded>>,
): Saga<InputOf<S>, OutputOf<S>> {
  const { name, timeout = '24h', retention, version = 1, upcast = {} } = options
  const where = `saga '${name}'`
  assertKnownOptions(where, options, OPTIONS)
  const retry = resolveRetry(where, RETRY_DEFAULT, options.retry)
  const builder = new StepBuilder(name, retry)
  // The builder implements the typed interface without its type parameters.
  options.steps(builder as never)
  // The service checks that this is a function.
  const { shardBy } = options as Pick<Saga, 'shardBy'>
  const declared: Saga<InputOf<S>, OutputOf<S>> = {
    name,
    service: contract['~contract'].name,
    principal: contract['~contract'].principal,
    state: options.state,
    id: options.id,
    steps: builder.steps,
    onCompensated: options.onCompensated,
    repeatWhile: options.repeatWhile,
    timeoutMs: durationMs(timeout),
    retry,
    concurrency: resolveConcurrency(where, options.concurrency),
    retentionMs: retention === undefined ? SAGA_RETENTION_MS_DEFAULT : durationMs(retention),
    version,
    upcast,
    ...(shardBy === undefined ? {} : { shardBy }),
    location: findCallerLocation(),
  }
  const problems = [
    ...findTypeProblems(declared),
    ...findNameProblems(declared),
    ...findLimitProblems(declared),
    checkVersions(version, upcast, 'a state') ?? [],
  ].flat()
  if (problems.length > 0) throw invalidDeclaration(where, problems.join('; '))
  return deepFreeze(declared)
}

/** Returns the operations that a saga calls, including its compensations. */
export function sagaOperations({ steps }: Saga): readonly EdgeOperation[] {
  return flattenSteps(steps).flatMap(operationsOf)
}

/** Returns the events that a saga waits for, once for each step that waits. */
export function sagaSignals({ steps }: Saga): readonly Signal[] {
  return flattenSteps(steps).flatMap((step) => (step.kind === 'wait' ? step.signals : []))
}

function operationsOf(step: SagaStep): readonly EdgeOperation[] {
  if (step.kind !== 'call') return []
  return step.compensation ? [step.operation, step.compensation.operation] : [step.operation]
}

function resolveConcurrency(
  where: string,
  concurrency: SagaConcurrency<never> = {},
): Saga['concurrency'] {
  assertKnownOptions(`${where}: concurrency`, concurrency, ['max', 'key', 'maxPerKey'])
  const { max, key, maxPerKey } = concurrency
  if (max !== undefined) assertPositiveInteger(where, 'concurrency.max', max)
  if (maxPerKey !== undefined) assertPositiveInteger(where, 'concurrency.maxPerKey', maxPerKey)
  if (maxPerKey !== undefined && key === undefined)
    throw invalidDeclaration(where, 'concurrency.maxPerKey needs concurrency.key')
  return { max, key, maxPerKey }
}

function findTypeProblems({
  state,
  id,
  onCompensated,
  repeatWhile,
  concurrency,
}: Saga): readonly string[] {
  const optional = Object.entries({
    onCompensated,
    repeatWhile,
    'concurrency.key': concurrency.key,
  })
  return [
    ...('~standard' in Object(state) ? [] : ['state must be a schema']),
    ...[['id', id] as const, ...optional.filter(([, value]) => value !== undefined)]
      .filter(([, value]) => typeof value !== 'function')
      .map(([name]) => `${name} must be a function`),
  ]
}

function findNameProblems({ name, steps }: Saga): readonly string[] {
  const names = flattenSteps(steps).map((step) => step.name)
  return [
    ...[name, ...names]
      .filter((each) => typeof each !== 'string' || !NAME_PATTERN.test(each))
      .map((each) => `the name '${each}' must match ${NAME_PATTERN.source}`),
    ...names
      .filter((each, index) => names.indexOf(each) !== index)
      .map((each) => `two steps are named '${each}'`),
  ]
}

function findLimitProblems({ steps, timeoutMs }: Saga): readonly string[] {
  const problems: string[] = []
  const count = countSteps(steps)
  if (count === 0 || count > STEPS_MAX)
    problems.push(`it must run 1 to ${STEPS_MAX} steps, but can run ${count}`)
  const sleeps = steps.filter(
    (step) => step.kind === 'sleep' && step.phase === 'before-pivot' && step.if === undefined,
  )
  if (sleeps.length > 1 && sleeps.reduce((sum, step) => sum + fixedWaitMs(step), 0) >= timeoutMs)
    problems.push("its sleeps together outlast the saga's timeout. Increase `timeout`")
  for (const step of flattenSteps(steps)) {
    if (step.phase === 'after-pivot') continue
    if (fixedWaitMs(step) >= timeoutMs)
      problems.push(`step '${step.name}' can outlast the saga's timeout. Increase \`timeout\``)
    for (const { target, operation } of operationsOf(step)) {
      if (operation.kind === 'query' || operation.retentionMs > timeoutMs) continue
      problems.push(
        `'${target}.${operation.name}' must retain its idempotency keys for longer than the saga's timeout. Increase its \`retention\` or reduce \`timeout\``,
      )
    }
  }
  return problems
}

function fixedWaitMs(step: SagaStep): number {
  if (step.kind === 'wait') return step.timeoutMs
  return step.kind === 'sleep' && typeof step.until === 'number' ? step.until : 0
}

function countSteps(steps: readonly SagaStep[]): number {
  const countOf = (step: SagaStep): number => {
    const children = childrenOf(step)
    return children.length === 0 ? 1 : ('max' in step ? step.max : 1) * countSteps(children)
  }
  return steps.reduce((sum, step) => sum + countOf(step), 0)
}
