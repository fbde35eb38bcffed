/**
 * The types with which a saga's steps are written. They reject illegal sagas at compile time: the
 * type named in the compiler error is the rule that was broken.
 */
/* oxlint-disable typescript/no-generated-empty-object-type -- Real contracts have events. */
import type { Duration } from '../../base/time/index.ts'
import type {
  CallerInput,
  CallerOutput,
  Contract,
  Event,
  NamedOperation,
  ReceivedPayload,
  RefusalOf,
} from '../contract.ts'
import type { EdgeOperation } from '../edge.ts'
import type { TransactionContext } from '../handler.ts'
import type { JobReference } from '../jobs/job-client.ts'
import type { AttemptScope, JobEnding } from '../jobs/job-context.ts'
import type { SagaReference } from './saga-client.ts'
import type { PrincipalOf } from '../principal.ts'
import type { EventShardKey } from '../sharding/sharding.ts'

/** A saga retries its calls, so a command needs an `idempotencyKey` in its contract. */
export interface SagaStepNeedsAKey {
  readonly '~rule': 'SagaStepNeedsAKey'
}

/** Nothing is compensated after the pivot, and a query has no effect. Remove `compensate`. */
export interface NothingToCompensate {
  readonly '~rule': 'NothingToCompensate'
}

/** The types that the steps of one saga share. Holdfast infers them. */
export interface StepTypes {
  readonly contract: Contract
  readonly tx: unknown
  readonly state: unknown
  /** The current item of the enclosing `each` loop. */
  readonly item: unknown
  readonly isAfterPivot: boolean
  readonly isSharded?: boolean | undefined
}

type With<T extends StepTypes, Item, IsAfterPivot extends boolean> = {
  readonly contract: T['contract']
  readonly tx: T['tx']
  readonly state: T['state']
  readonly item: Item
  readonly isAfterPivot: IsAfterPivot
  readonly isSharded: T['isSharded']
}

/** The result of `abort`. Return it to end the saga and compensate its earlier steps. */
export interface SagaAbort {
  readonly '~abort': string
}

/** What every function of a step receives. */
export interface StepContext<T extends StepTypes> {
  /** The saga's ID. */
  readonly id: string
  /** The user who started the saga, as they were at that time, or `undefined` if no user did. */
  readonly principal: PrincipalOf<T['contract']> | undefined
  /** A copy of the saga's state. To change the state, return the changed fields. */
  readonly state: T['state']
  /** The current item of the enclosing `each` loop, or `undefined` outside of one. */
  readonly item: T['item']
}

/** The context of a function that can change the state and, before the pivot, abort the saga. */
export type UpdateContext<T extends StepTypes> = StepContext<T> &
  (T['isAfterPivot'] extends true
    ? unknown
    : {
        /** Creates the value that aborts the saga. `code` becomes the `code` of its failure. */
        readonly abort: (code: string) => SagaAbort
      })

/** The fields of the state to replace, nothing, or the result of `abort`. */
export type StateUpdate<T extends StepTypes> =
  | Partial<T['state']>
  | void
  | (T['isAfterPivot'] extends true ? never : SagaAbort)

/**
 * Durable retries, which repeat a step after the retries of its edge have failed. The delay starts
 * at 1 second and doubles, with jitter.
 */
export interface SagaRetry {
  /**
   * The number of attempts after which a step before the pivot fails, so that the saga is
   * compensated. It does not apply to compensations or after the pivot. A call that Holdfast
   * itself rejects or interrupts, for example at a full bulkhead, is not an attempt.
   *
   * @defaultValue no limit other than the saga's `timeout`
   */
  readonly maxAttempts?: number
  /** The longest delay between two attempts. @defaultValue '5m' */
  readonly maxDelay?: Duration
  /**
   * How long a step may keep failing. After that, a step before the pivot fails. A compensation, a
   * pivot with an unknown outcome or a later step waits for `holdfast sagas retry`. A call is never
   * retried for longer than its idempotency key is retained.
   *
   * @defaultValue '7d'
   */
  readonly maxDuration?: Duration
}

/** The option that every step except the pivot has. */
export interface Conditional<T extends StepTypes> {
  /**
   * Skips the step if it returns false. It is evaluated once, when the saga reaches the step.
   *
   * @defaultValue the step always runs
   */
  readonly if?: (context: StepContext<T>) => boolean
}

/** The options of the pivot call. */
export interface PivotOptions<T extends StepTypes, Op> {
  /** Builds the call's input. The input is stored before the call, and every retry repeats it. */
  readonly input: (context: StepContext<T>) => CallerInput<Op>
  /** Copies parts of the output into the state. @defaultValue the state does not change */
  readonly save?: (
    context: UpdateContext<T> & { readonly output: CallerOutput<Op> },
  ) => StateUpdate<T>
  /** @defaultValue the saga's `retry` */
  readonly retry?: SagaRetry
}

/** The options of a call, other than `compensate`. */
export interface CallStepOptions<T extends StepTypes, Op>
  extends PivotOptions<T, Op>, Conditional<T> {
  /**
   * Handles a business error, so that the saga continues unless the function returns `abort(...)`.
   *
   * @defaultValue before the pivot, the saga is compensated. After it, the saga is stuck.
   */
  readonly onRefused?: (
    context: UpdateContext<T> & { readonly refusal: RefusalOf<Op> },
  ) => StateUpdate<T>
}

/** A command before the pivot needs `compensate`. If it cannot be undone, make it the `pivot`. */
export interface CallNeedsACompensationOrAPivot<T extends StepTypes, Op, Undo> {
  /**
   * Undoes the call.
   *
   * Prefer the operation that the callee declares with `compensation(...)`. It receives the same
   * input, and cancels a call that has not arrived yet.
   *
   * `{ call, input }` uses any command with an idempotency key, such as a third party's refund. If
   * the outcome of the original call is unknown, the saga first repeats that call until the outcome
   * is known, and compensates it only if it succeeded.
   */
  readonly compensate:
    | EdgeOperation<{ readonly compensates: Op extends { readonly name: infer N } ? N : never }>
    | {
        readonly call: Repeatable<Undo>
        readonly input: (
          context: StepContext<T> & { readonly output: CallerOutput<Op> },
        ) => CallerInput<Undo>
      }
}

type Repeatable<Op> = EdgeOperation<Op> &
  (Op extends { readonly keyed: false } ? SagaStepNeedsAKey : unknown)

type CompensationRule<T extends StepTypes, Op, Undo> = T['isAfterPivot'] extends true
  ? { readonly compensate?: NothingToCompensate }
  : Op extends { readonly kind: 'query' }
    ? { readonly compensate?: NothingToCompensate }
    : CallNeedsACompensationOrAPivot<T, Op, Undo>

/** The handler of a local step. Its writes, its events and the saga's progress commit together. */
export type LocalStepHandler<T extends StepTypes> = (
  context: UpdateContext<T> & TransactionContext<T['contract'], T['tx']>,
) => Promise<StateUpdate<T>> | StateUpdate<T>

/** The options of a local pivot. */
export interface LocalPivotOptions {
  /**
   * The time limit of the transaction and of its compensation, at most 60 seconds. It starts when
   * the transaction has a connection.
   *
   * @defaultValue '5s'
   */
  readonly timeout?: Duration
  /** @defaultValue the saga's `retry` */
  readonly retry?: SagaRetry
}

/** The options of a local step. */
export interface LocalStepOptions<T extends StepTypes> extends LocalPivotOptions, Conditional<T> {
  /** Undoes the step in another local transaction. @defaultValue the step is not undone */
  readonly compensate?: T['isAfterPivot'] extends true
    ? NothingToCompensate
    : (
        context: StepContext<T> & TransactionContext<T['contract'], T['tx']>,
      ) => Promise<unknown> | void
}

/** The function of a `run` step. It holds no transaction, and runs at least once. */
export type RunStepHandler<T extends StepTypes> = (
  context: UpdateContext<T> & AttemptScope<T['contract'], T['tx'], StateUpdate<T>>,
) => Promise<StateUpdate<T> | JobEnding> | StateUpdate<T> | JobEnding

/** The options of a `runPivot` step. */
export interface RunPivotOptions {
  /** The time after which an attempt has failed. @defaultValue '1h' */
  readonly timeout?: Duration
  /** @defaultValue the saga's `retry` */
  readonly retry?: SagaRetry
}

/** The options of a `run` step. */
export interface RunStepOptions<T extends StepTypes> extends RunPivotOptions, Conditional<T> {
  /**
   * Undoes the step, after its function has stopped. It runs if that function has ever started, so the
   * state may lack its result. `stepKey` is the `idempotencyKey` that the function had.
   *
   * @defaultValue the step is not undone
   */
  readonly compensate?: T['isAfterPivot'] extends true
    ? NothingToCompensate
    : (
        context: StepContext<T> &
          AttemptScope<T['contract'], T['tx'], unknown> & { readonly stepKey: string },
      ) => unknown
}

/** A saga or a job of the same service. The output of a saga is its final state. */
type Child<Input, Output> = SagaReference<Input, Output> & JobReference<Input, Output>

interface ChildrenOptions<T extends StepTypes, Found> extends Conditional<T> {
  /** Copies the outcome into the state. @defaultValue the state does not change */
  readonly save?: (context: UpdateContext<T> & Found) => StateUpdate<T>
  /**
   * Keeps the child sagas that have completed when this saga is compensated. A child with a pivot
   * needs it. Unfinished children are canceled in any case, and a completed job is never undone.
   *
   * @defaultValue completed sagas are compensated too
   */
  readonly compensate?: false
}

/** The options of a `child` step. */
export interface ChildStepOptions<T extends StepTypes, Input, Output> extends ChildrenOptions<
  T,
  { readonly output: Output }
> {
  /** Returns the saga's initial state, or the job's input. */
  readonly input: (context: StepContext<T>) => Input
}

/** The options of a `fanOut` step. */
export interface FanOutOptions<T extends StepTypes, Input> extends ChildrenOptions<
  T,
  { readonly completed: number; readonly failed: number }
> {
  /** Returns up to `limit` inputs that follow `after`, the last one so far. An empty page is the end. */
  readonly items: (
    context: StepContext<T> & {
      readonly tx: T['tx']
      readonly after: Input | undefined
      readonly limit: number
    },
  ) => Promise<readonly Input[]> | readonly Input[]
  /** How many children are unfinished at a time, from 1 to 1,000. */
  readonly concurrency: number
  /** How many children may end without completing before the step fails, or `Infinity`. @defaultValue 0 */
  readonly maxFailures?: number
}

/** Connects an event to the saga that waits for it. */
export interface SignalOptions<T extends StepTypes, E> {
  /** Returns the ID of the saga that the event is for, or `undefined` if it is for none. */
  readonly id: (event: ReceivedPayload<E>) => string | undefined
  /**
   * Returns the tenant of that saga, for an event that was not emitted on behalf of a tenant. An
   * event that was can reach only the sagas of its own tenant.
   *
   * @defaultValue such an event reaches only sagas that were started without a tenant
   */
  readonly tenant?: (event: ReceivedPayload<E>) => string | undefined
  /** Copies parts of the event into the state. @defaultValue the state does not change */
  readonly save?: (
    context: UpdateContext<T> & { readonly event: ReceivedPayload<E> },
  ) => StateUpdate<T>
}

/** In a sharded service, an event needs the shard key of the saga that it is for. */
type SignalShardKey<T extends StepTypes, E> = T['isSharded'] extends true
  ? { readonly shardBy: EventShardKey<T['contract'], E> }
  : unknown

/** One of the events of `waitForAny`. */
export interface SignalChoice {
  readonly event: NamedOperation<Event>
  readonly options: object
}

/** The timeout of a wait. */
export type WaitOptions<T extends StepTypes> = Conditional<T> & {
  /** How long to wait, by the database's clock. */
  readonly timeout: Duration
} & (T['isAfterPivot'] extends true ? OnTimeout<T> : Partial<OnTimeout<T>>)

interface OnTimeout<T extends StepTypes> {
  /**
   * Handles the timeout, so that the saga continues unless the function returns `abort(...)`. It is
   * required after the pivot.
   *
   * @defaultValue the saga is compensated
   */
  readonly onTimeout: (context: UpdateContext<T>) => StateUpdate<T>
}

type Block<T extends StepTypes> = (steps: Steps<T>) => unknown

/**
 * Adds steps to a saga, in order. A step's name identifies it across releases, so it must be unique
 * in the saga.
 */
export interface Steps<T extends StepTypes> {
  /** Calls a query, or a command with an idempotency key. The edge must be in the service's `uses`. */
  call<Op, Undo = never>(
    name: string,
    operation: Repeatable<Op>,
    options: CallStepOptions<T, NoInfer<Op>> & CompensationRule<T, NoInfer<Op>, Undo>,
  ): this
  /**
   * Runs one transaction on the service's own database, which commits exactly once. If the handler
   * returns `abort(...)`, its writes are rolled back. If it throws, it is retried.
   */
  local(name: string, handler: LocalStepHandler<T>, options?: LocalStepOptions<T>): this
  /** Runs a function as a job, for an SDK or for long work. If it throws, it is retried. */
  run(name: string, handler: RunStepHandler<T>, options?: RunStepOptions<T>): this
  /** Starts a saga or a job, and waits for it. The step fails unless the child completes. */
  child<Input, Output>(
    name: string,
    child: Child<Input, Output>,
    options: NoInfer<ChildStepOptions<T, Input, Output>>,
  ): this
  /** Starts a saga or a job for each of any number of items, and waits for all. It counts as one step. */
  fanOut<Input>(
    name: string,
    child: Child<Input, unknown>,
    options: NoInfer<FanOutOptions<T, Input>>,
  ): this
  /** Waits for a duration, or until a time at most 366 days ahead, by the database's clock. */
  sleep(
    name: string,
    until: Duration | ((context: StepContext<T>) => Duration | Date),
    options?: Conditional<T>,
  ): this
  /** Waits for an event. An event that arrives before the saga reaches this step is kept for it. */
  waitFor<E extends NamedOperation<Event>>(
    name: string,
    event: E,
    options: SignalOptions<T, NoInfer<E>> & SignalShardKey<T, NoInfer<E>> & WaitOptions<T>,
  ): this
  /** Waits for the first of several events. To wait for all of them, use `parallel`. */
  waitForAny(
    name: string,
    events: (
      on: <E extends NamedOperation<Event>>(
        event: E,
        options: SignalOptions<T, NoInfer<E>> & SignalShardKey<T, NoInfer<E>>,
      ) => SignalChoice,
    ) => readonly SignalChoice[],
    options: WaitOptions<T>,
  ): this
  /** Runs 2 to 16 branches concurrently, and continues when all have finished. */
  parallel(name: string, branches: readonly Block<T>[], options?: Conditional<T>): this
  /** Runs several steps under one condition. */
  group(name: string, options: Required<Conditional<T>>, steps: Block<T>): this
  /** Runs steps once for each item, in order. More than `max` items fail the step. */
  each<Item>(
    name: string,
    options: Conditional<T> & {
      /** Returns the items, which must be JSON. It is evaluated once. */
      readonly items: (context: StepContext<T>) => readonly Item[]
      readonly max: number
    },
    steps: Block<With<T, Item, T['isAfterPivot']>>,
  ): this
  /** Repeats steps until a condition holds. If it is false after `max` iterations, the step fails. */
  repeat(
    name: string,
    options: Conditional<T> & {
      /** Evaluated after each iteration. */
      readonly until: (context: StepContext<T>) => boolean
      readonly max: number
    },
    steps: Block<T>,
  ): this
}

/** The top level of a saga's steps, which is the only place for the pivot. */
export interface StepsWithPivot<T extends StepTypes> extends Steps<T> {
  /**
   * Calls the command that commits the saga. A business error compensates the earlier steps. An
   * unknown outcome is resolved by repeating the call, even after a timeout or a cancellation. Once
   * it has succeeded nothing is compensated, and later steps are retried until they succeed.
   */
  pivot<Op extends { readonly kind: 'command' }>(
    name: string,
    operation: Repeatable<Op>,
    options: PivotOptions<With<T, undefined, true>, NoInfer<Op>>,
  ): Steps<With<T, undefined, true>>
  /**
   * Works like `pivot`, with a function as in `run`. Only `abort(...)` compensates the earlier steps. If
   * its retries end, the outcome is unknown, and the saga waits for an operator.
   */
  runPivot(
    name: string,
    handler: RunStepHandler<T>,
    options?: RunPivotOptions,
  ): Steps<With<T, undefined, true>>
  /** Works like `pivot`, with a local transaction as the step that commits the saga. */
  localPivot(
    name: string,
    handler: LocalStepHandler<T>,
    options?: LocalPivotOptions,
  ): Steps<With<T, undefined, true>>
}
