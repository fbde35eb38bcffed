/**
 * The first argument of a workflow's function. The type that a compiler error names is the rule that was broken.
 *
 * The step `w.call` works only in a service, so `calls/model/call.ts` adds it.
 */
import type { AttemptEnding, EndingContext, FailOptions } from '../attempt-ending.ts'
import type { Delay } from '../../base/time/delay.ts'
import type { Duration } from '../../base/time/duration.ts'
import type { EventGroup } from '../event.ts'
import type { BasePrepareContext, TransactionContext } from '../handler.ts'
import type { JobProgress } from '../jobs/work-filter.ts'
import type { JobReference } from '../jobs/job-client.ts'
import type { PrincipalContext, PrincipalOf } from '../principal.ts'
import type { Schema } from '../schema.ts'
import type { Stored } from '../stored.ts'
import type { Unchecked } from '../unchecked.ts'
import type { QueueOptions, Quota } from '../work-queue.ts'
import type { WorkflowReference } from './workflow-client.ts'

/** Nothing is undone once the pivot has succeeded. Remove `compensate` or `pivot`. */
export interface PivotIsNeverCompensated {
  readonly '~rule': 'PivotIsNeverCompensated'
}

/** What the function, its steps and its transactions have for telling readers how far the run has come. */
interface ProgressContext {
  /**
   * Reports the run's progress, which readers see within about a second. It is not a step, and a replay does not
   * report it again. @throws HF_WORKFLOW_INVALID
   */
  readonly progress: (progress: JobProgress) => void
}

/** What the function of a `step` receives. It holds no transaction. */
export interface StepContext<C extends EventGroup, Tx, Chunk = never>
  extends BasePrepareContext<Tx>, PrincipalContext<C>, EndingContext, ProgressContext {
  /**
   * A UUID that is the same in every attempt, also after a shard move or a restore. Pass it to one call of an API, and
   * give each further call `deriveIdempotencyKey(idempotencyKey, name)`.
   */
  readonly idempotencyKey: string
  /**
   * Counts the starts of this function from 1, including those that a crash or a deploy has interrupted.
   * Above 1, an earlier start may have had its effect. It can exceed `retry.maxAttempts`, which counts only failures.
   */
  readonly attempt: number
  /** Aborts after a cancellation, a timeout, a shutdown or the loss of the lease. Stop soon when it does. */
  readonly signal: AbortSignal
  /**
   * Appends a chunk of at most 16 KiB to the run's output stream. Chunks are saved in batches, and before the
   * step's result. If the step runs again, it replaces what it has written. An invalid chunk fails the attempt.
   *
   * @throws HF_WORKFLOW_INVALID if 64 MiB of the run's chunks are not saved yet. That fails the attempt too.
   */
  readonly write: (chunk: Chunk) => void
}

/** The option of every step that can fail. */
export interface RetryOption {
  /** The options of a job's `retry`, which apply to the compensation too. @defaultValue the workflow's */
  readonly retry?: QueueOptions['retry']
}

/** Marks a step that cannot be undone. */
export interface PivotOption {
  /**
   * Once the step has succeeded, neither the run nor its ancestors are ever compensated. It is repeated until its
   * outcome is known, even after a cancellation or the deadline, and waits for an operator if its retries run out.
   * Return `fail` if an attempt has had no effect. A run can have several, and its first starts once no other step is left.
   */
  readonly pivot: true
  readonly compensate?: PivotIsNeverCompensated
}

/** The option of every step that saves a result. */
export interface ResultOption<Result> {
  /**
   * Parses the saved result, so that new defaults apply, and a deploy that it does not fit is refused. A step
   * or a transaction saves only the fields that it declares. `unchecked()` states that the code handles every saved result
   * as it is.
   *
   * @defaultValue a deploy is refused if its code visibly expects another shape
   */
  readonly result?: Schema<unknown, Result> | Unchecked<unknown>
}

/** The options of `step` and `transaction`. */
export type StepOptions<Context, Result> = RetryOption &
  ResultOption<Result> & {
    /** For each attempt. A transaction can have 60 seconds. @defaultValue '1h' for a step, '5s' for a transaction */
    readonly timeout?: Duration
  } & (
    | PivotOption
    | {
        readonly pivot?: false
        /**
         * Undoes the step if the run is compensated. `false` says that its effect may stand, as that of a mail.
         *
         * @defaultValue the step is not undone, and while its outcome is unknown, neither are the steps before it
         */
        readonly compensate?: ((context: Context) => unknown) | false
      }
  )

/** The options of a `step` that calls another system. */
export interface ProviderOptions {
  /**
   * The `quota` against which each attempt of the step or of its compensation counts. While it is used up, the run
   * waits without a slot, and the step uses no attempt.
   *
   * @defaultValue no limit
   */
  readonly rate?: Quota
  /**
   * How long that system keeps an idempotency key. The step or its compensation is repeated only within this time after
   * its first start, and then waits for an operator.
   *
   * @defaultValue the workflow's, which for a step that is no pivot counts from the first inconclusive attempt
   */
  readonly keyRetention?: Duration
}

/** A workflow or a job of the same service. */
type Child<Input, Result> = WorkflowReference<Input, Result> | JobReference<Input, Result>

/** The option of `child` and `fanOut`. */
export interface ChildOptions {
  /**
   * Keeps the child workflows that have completed if this run is compensated. A child with an unknown outcome
   * then holds up nothing. Unfinished children are stopped in any case, and a completed job is never undone.
   *
   * @defaultValue completed workflows are compensated too
   */
  readonly compensate?: false
}

/** The options of `fanOut`. */
export interface FanOutOptions<Tx, Input> extends ChildOptions {
  /** The inputs, or a function that returns up to `limit` of those that follow `after`. An empty page is the end. */
  readonly items:
    | readonly Input[]
    | ((page: {
        readonly tx: Tx
        readonly after: Input | undefined
        readonly limit: number
      }) => Promise<readonly Input[]> | readonly Input[])
  /** How many items may be invalid or end without completing before the step fails, or `Infinity`. @defaultValue 0 */
  readonly maxFailures?: number
}

/** An event that a wait has taken. */
export type ReceivedWorkflowEvent<Events, Type extends keyof Events> = {
  [K in Type]: { readonly type: K; readonly payload: Events[K] }
}[Type]

/**
 * The steps of one run. A step's name identifies it in the journal, so each has its own, such as `charge:${n}` in a
 * loop. A result can have 1 MiB, and a cycle 20,000 steps and 64 MiB.
 *
 * A step that has used up its retries throws `StepFailed`, and a refused call throws `Refused`. If the function
 * catches the error, that step is compensated before the next one starts. Otherwise the whole run is.
 *
 * When the function has ended, the run finishes the steps that are still open. The exception is a step that has lost a
 * `Promise.race` or `Promise.any`, or whose `Promise.all` has failed. It is stopped and compensated.
 */
export interface WorkflowSteps<
  C extends EventGroup = EventGroup,
  Tx = unknown,
  Input = never,
  Events = unknown,
  Chunk = never,
> extends ProgressContext {
  /** The ID of the run. */
  readonly id: string
  /** The time for which the run was scheduled, or `undefined` if no schedule has started it. */
  readonly scheduledAt: Date | undefined
  /** The tenant for which the run was started, if any. The work that the run starts inherits it. */
  readonly tenant: string | undefined
  /** The user who started the run, as they were at that time, or `undefined` if no user did. */
  readonly principal: PrincipalOf<C> | undefined
  /**
   * Runs any code at least once, or with `retry: { maxAttempts: 1 }` at most once. Its `compensate` runs if it has
   * ever started, so `output` can be missing. `stepKey` is the `idempotencyKey` that the step had.
   */
  step<T>(
    name: string,
    work: (
      context: StepContext<C, Tx, Chunk>,
    ) => T | AttemptEnding | PromiseLike<T | AttemptEnding>,
    options?: ProviderOptions &
      StepOptions<
        StepContext<C, Tx, Chunk> & {
          readonly output: Stored<NoInfer<T>> | undefined
          readonly stepKey: string
        },
        Stored<NoInfer<T>>
      >,
  ): Promise<Stored<T>>
  /** Runs one transaction on the service's database, which commits exactly once. If it throws, it is retried. */
  transaction<T>(
    name: string,
    work: (
      context: TransactionContext<C, Tx> & EndingContext & ProgressContext,
    ) => T | AttemptEnding | PromiseLike<T | AttemptEnding>,
    options?: StepOptions<
      TransactionContext<C, Tx> &
        EndingContext &
        ProgressContext & { readonly output: Stored<NoInfer<T>> },
      Stored<NoInfer<T>>
    >,
  ): Promise<Stored<T>>
  /** Waits for a duration or until a time, by the database's clock. It holds no worker. */
  sleep(name: string, until: Delay): Promise<void>
  /**
   * Takes the oldest event that has one of the types and satisfies `match`, including one that arrived before
   * this step. Returns `undefined` after the timeout. It holds no worker.
   */
  wait<Type extends keyof Events & string>(
    name: string,
    types: Type | readonly Type[],
    options: {
      readonly timeout: Delay
      /** Other events stay for later waits. @defaultValue every event matches */
      readonly match?: (event: ReceivedWorkflowEvent<Events, NoInfer<Type>>) => boolean
    },
  ): Promise<ReceivedWorkflowEvent<Events, Type> | undefined>
  /** Starts a workflow or a job for the same user, and returns its result. The step fails unless the child completes. */
  child<ChildInput, Result>(
    name: string,
    child: Child<ChildInput, Result>,
    input: NoInfer<ChildInput>,
    options?: ChildOptions & ResultOption<NoInfer<Result>>,
  ): Promise<Result>
  /** Starts a child for each of any number of items, and waits for all. The child's own limits say how many run at once. */
  fanOut<ChildInput>(
    name: string,
    child: Child<ChildInput, unknown>,
    options: FanOutOptions<Tx, NoInfer<ChildInput>>,
  ): Promise<{ readonly completed: number; readonly failed: number }>
  /**
   * Ends the cycle, and runs the function again with this input, an empty journal, new keys and a new deadline.
   * The cycle that has ended is never compensated. Each lasts at least a second, unless it takes an event.
   * Write `return w.again(input)`.
   */
  again(input: Input): Promise<never>
  /**
   * Returns true once the cycle has used three quarters of its steps, results or chunks of output. A replay gets the same
   * answers. Begin each turn of a long loop with `if (w.isNearLimit()) return w.again(input)`. That needs no `since`, and
   * also continues a run that is parked at a limit.
   */
  isNearLimit(): boolean
  /** Throws, and compensates the run even if the error is caught. Inside a transaction, it rolls that back. */
  abort(code: string, options?: FailOptions): never
  /**
   * Returns false for a run that passed this line on the code from before a change. Use it to add or remove steps, with
   * a new name for each change. It can be added after the change was deployed, because the steps that a run has taken
   * decide. Remove it once no run is left for which it is false.
   *
   * Each name has one answer in a cycle. For the future turns of a loop to adopt a change, give each turn its own name,
   * such as `moderate:${turn}`.
   */
  since(change: string): boolean
}
