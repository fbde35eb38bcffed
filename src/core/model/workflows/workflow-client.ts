/**
 * The `workflows` object of a handler's context, which starts, reads, awaits and cancels runs.
 */
import type {
  ChangeReport,
  JobProgress,
  ListOptions,
  OverrideOptions,
  RepairOptions,
  TenantOption,
  WaitOptions,
  WorkCount,
  WorkFilter,
  WorkOverride,
  WorkOverview,
  WorkPage,
} from '../jobs/work-filter.ts'
import type { JobReader, JobScheduleOptions, StartOptions } from '../jobs/job-client.ts'
import type { WatchEvent, WatchOptions } from '../watch.ts'

/** Identifies a declared workflow, and carries the types of its input, result, events and output. */
export interface WorkflowReference<
  Input = never,
  Result = unknown,
  Events = unknown,
  Chunk = unknown,
> {
  readonly name: string
  /** Never present at run time. */
  readonly '~workflow'?: (input: Input) => { result: Result; events: Events; chunk: Chunk }
  /** Rejects a job. */
  readonly '~job'?: never
}

/** One workflow, several, or `'*'` for every name, including those that this process does not declare. */
export type WorkflowNames<Input = unknown, Result = unknown> =
  | WorkflowReference<Input, Result>
  | readonly WorkflowReference[]
  | '*'

/** Every `WorkflowStatus`. */
export const WORKFLOW_STATUSES = [
  'ready',
  'running',
  'waiting',
  'retrying',
  'parked',
  'compensating',
  'completed',
  'failed',
  'compensated',
  'abandoned',
] as const

/**
 * An unfinished run has the first of these that applies:
 *
 * - `parked`: it cannot continue without an operator or another release.
 * - `retrying`: a step or a compensation has failed, and has not succeeded since.
 * - `compensating`: its steps are being undone.
 * - `running`: a worker is executing it.
 * - `ready`: it waits for a worker or a limit.
 * - `waiting`: it waits for a time, an event or a child.
 *
 * The last four statuses mean that the run has ended, and its `endedAt` is then set. It is `failed` if a step has
 * failed and nothing had to be undone. An operator can bring back a `failed` or `compensated` run, and a parent can
 * undo its completed child. Only an operator abandons a run.
 */
export type WorkflowStatus = (typeof WORKFLOW_STATUSES)[number]

/** Why a run has failed or is compensated. */
export interface WorkflowFailure {
  /**
   * - `refused`: a call returned a business error that the function did not catch.
   * - `failed`: a step used up its retries or a child did not complete, and the function did not catch that.
   * - `aborted`: the function or a step called `abort`.
   * - `timeout`: the workflow's `deadline` has passed.
   * - `canceled`: a handler, an operator or its parent canceled the run.
   */
  readonly reason: 'refused' | 'failed' | 'aborted' | 'timeout' | 'canceled'
  /** The name of the step, if one was the cause. */
  readonly step?: string | undefined
  /** The code of the business error, the argument of `abort` or `fail`, or the `code` of the step's error. */
  readonly code?: string | undefined
  /** The data of the business error. */
  readonly data?: unknown
  /** True if a step may have taken effect in an inconclusive attempt, and nothing has undone it. */
  readonly isOutcomeUnknown?: boolean | undefined
  /** A description for operators. */
  readonly message: string
}

/** A run at one moment. */
export interface WorkflowSnapshot<Result, Input = unknown> {
  readonly name: string
  readonly id: string
  readonly status: WorkflowStatus
  /** True after `erase`. Its `input`, `result`, `progress` and `key` are then `undefined`. */
  readonly isErased: boolean
  readonly tenant: string | undefined
  readonly key: string | undefined
  /** The version in which the input is stored. */
  readonly version: number
  /** That of the current cycle, as `start` takes it. Reading it throws if this release cannot upcast it. */
  readonly input: Input
  readonly createdAt: Date
  readonly endedAt: Date | undefined
  /** The ID of the principal who started the run. Check it before you show the run to a user. */
  readonly startedBy: string | undefined
  /** The names of up to ten steps that the run is at. It is empty until the run is first saved. */
  readonly steps: readonly string[]
  /**
   * The number of attempts of steps and compensations that have failed in the current cycle, even if a retry has
   * succeeded. A crash or `retryAfter` does not count.
   */
  readonly failures: number
  /** When the latest of the `failures` ended. */
  readonly lastFailedAt: Date | undefined
  /** What the run has last passed to `progress`. If it never has, the ended items of its `fanOut`. */
  readonly progress: JobProgress | undefined
  /** What the function has returned, if the status is `completed`. */
  readonly result: Result | undefined
  /** Set once the run has stopped going forward, also while a compensation is `retrying` or `parked`. */
  readonly failure: WorkflowFailure | undefined
  /** Why the run is `retrying` or `parked`. It is a description for operators. */
  readonly error: string | undefined
}

/** The result of starting a run. */
export interface StartedWorkflow {
  readonly id: string
  /** False if the run had already been started with the same input. */
  readonly isNew: boolean
}

/**
 * The result of canceling a run.
 *
 * - `canceled`: the run and its descendants are or will be compensated, and none of them starts a pivot.
 * - `pending`: a pivot of the run or of a descendant is in progress, or over 1,000 descendants have yet to be
 *   stopped. The run is compensated only if no pivot succeeds.
 * - `too-late`: it or a descendant has passed a pivot, or it has completed or was abandoned. If it later calls
 *   `again`, the next cycle is canceled before its first step.
 * - `not-found`: no run has this ID.
 */
export type CancelWorkflowResult = 'canceled' | 'pending' | 'too-late' | 'not-found'

/** Selects runs. */
export type WorkflowFilter<Input = unknown> = WorkFilter<WorkflowStatus, Input>

/**
 * Reads runs. Each tenant has its own IDs, and `TenantOption` says whose runs a call sees. Each function
 * throws HF_INPUT_INVALID for a malformed `after`, and HF_WORKFLOW_INVALID for any other invalid value (effect none).
 */
export interface WorkflowReader {
  /** Returns a run, or `undefined` if it has not started or is no longer retained. */
  get<Result, Input = unknown>(
    workflow: WorkflowReference<Input, Result>,
    id: string,
    options?: TenantOption,
  ): Promise<WorkflowSnapshot<Result, Input> | undefined>
  /** Lists runs, newest first. One call stops early after it has examined about 20,000 runs. */
  list<Result, Input = unknown>(
    workflows: WorkflowNames<Input, Result>,
    options?: WorkflowFilter<NoInfer<Input>> & ListOptions,
  ): Promise<WorkPage<WorkflowSnapshot<Result, Input>>>
  /** Counts runs. One call stops early after it has examined about 100,000 runs. */
  count<Input = unknown>(
    workflows: WorkflowNames<Input>,
    options?: WorkflowFilter<NoInfer<Input>> & Pick<ListOptions, 'after'>,
  ): Promise<WorkCount>
  /** Lists the schedules that `schedule` has created, by name, tenant and ID. */
  schedules(
    workflows: WorkflowNames<never>,
    options?: TenantOption & Pick<ListOptions, 'after' | 'limit'>,
  ): ReturnType<JobReader['schedules']>
}

/**
 * Changes one run, or all that match a filter and existed when the call began. Outside a transaction, each run commits
 * by itself, so repeat a call that has thrown.
 *
 * @throws HF_WORKFLOW_INVALID (effect none) if the filter is empty or invalid, or has a field that is `undefined`.
 */
export interface WorkflowChange<Options = never> {
  (
    workflow: WorkflowReference,
    id: string,
    options?: TenantOption | (TenantOption & Options),
  ): Promise<ChangeReport>
  <Input = unknown>(
    workflows: WorkflowNames<Input>,
    filter: WorkflowFilter<NoInfer<Input>>,
    options?: Options,
  ): Promise<ChangeReport>
}

/** The `workflows` of a client that has no transaction. Each call commits by itself. */
export interface WorkflowClient extends WorkflowWriter, WorkflowWaiter {
  /**
   * Reports the output, the status and the progress of a run, and then its end, in any process. Check who may see the
   * run first. The output since the last `reset` is always the beginning of what the run has stored.
   *
   * A watch holds no connection. All watches of a client share one poll, about five times a second, and each reads
   * ahead by at most 32 KiB of output. Once it has begun, it waits while the database is unreachable.
   *
   * @throws the errors of `get`, and HF_DRAINING after the client has been closed (effect none)
   * @example
   * let text = ''
   * for await (const event of workflows.watch(chat, id)) {
   *   if (event.type === 'reset') text = ''
   *   if (event.type === 'output') text += event.value
   * }
   */
  watch<Result, Chunk>(
    workflow: WorkflowReference<never, Result, unknown, Chunk>,
    id: string,
    options?: WatchOptions,
  ): AsyncIterable<WatchEvent<WorkflowStatus, Result, Chunk>>
  /** Returns what the console shows about a workflow: its counts, its pause and limits, and its live workers. */
  overview(
    workflow: WorkflowReference,
    options?: TenantOption,
  ): Promise<WorkOverview<WorkflowStatus>>
  /** Like `jobs.override`. Steps in progress finish. The runs then wait, but their deadlines keep running. */
  override(
    workflow: WorkflowReference,
    override: WorkOverride | null,
    options?: OverrideOptions,
  ): Promise<void>
}

/** Starts, informs and cancels runs in a transaction. Nothing changes unless it commits. */
export interface WorkflowWriter extends WorkflowReader {
  /**
   * Starts a run for the current principal. Starting the same ID again has no effect. A run with a `delay` exists at
   * once, keeps the events that arrive early, and can be canceled. Its time limit counts from the end of the delay.
   *
   * @throws HF_WORKFLOW_INVALID (effect none) if the input or the ID is invalid.
   * @throws HF_WORKFLOW_CONFLICT (effect none) if the ID was started with another input or by another user.
   */
  start<Input>(
    workflow: WorkflowReference<Input>,
    input: NoInfer<Input>,
    options?: StartOptions,
  ): Promise<StartedWorkflow>
  /**
   * Sends one of the workflow's `events` to a run, which keeps it until a `wait` takes it. `not-started` means that
   * it is kept in case the run starts. `too-late` means that the run has ended or is being compensated.
   * An event that is left when its run ends is logged, and listed by `holdfast workflows list --status unmatched`.
   *
   * @param options - A repeated `idempotencyKey` sends nothing, and returns the first result. It has 1 to 255
   *   characters. A run keeps its latest 10,000 keys for as long as the run is retained.
   * @throws HF_WORKFLOW_INVALID (effect none) if the type, the payload, the ID or the key is invalid.
   * @throws HF_WORKFLOW_CONFLICT (effect none) if the run has received the key with another type or payload.
   * @throws HF_WORKFLOW_EVENTS_FULL (effect none) if the run holds 1,000 events or 4 MiB that no wait has taken.
   */
  send<Events, Type extends keyof Events & string>(
    workflow: WorkflowReference<never, unknown, Events>,
    id: string,
    type: Type,
    payload: NoInfer<Events[Type]>,
    options?: TenantOption & { readonly idempotencyKey?: string | undefined },
  ): Promise<'sent' | 'not-started' | 'too-late'>
  /** Cancels a run. A step that is running gets its `signal` aborted within about a second. */
  cancel(
    workflow: WorkflowReference,
    id: string,
    options?: TenantOption,
  ): Promise<CancelWorkflowResult>
  /** Cancels the runs that match, as a `WorkflowChange`. One that is `pending`, `too-late` or has failed is skipped. */
  cancel<Input = unknown>(
    workflows: WorkflowNames<Input>,
    filter: WorkflowFilter<NoInfer<Input>>,
  ): Promise<ChangeReport>
  /**
   * Continues runs that are retrying or parked, or have ended with a failure, as `holdfast workflows retry` does. It
   * skips a run with a `Risk` that `allow` does not name, and one that a worker holds.
   */
  readonly retry: WorkflowChange<RepairOptions>
  /**
   * Gives up on runs that have failed, which are otherwise kept until someone deals with them. Their retention begins
   * now, and they no longer count as problems. They can be retried until it ends.
   */
  readonly dismiss: WorkflowChange
  /**
   * Removes the input, result, journal, events, output, progress, key and error texts of ended runs, and follows their
   * data as `jobs.erase` does. An erased run keeps its status and its ID until its retention ends, and cannot be
   * repaired. It skips a run that is unfinished, has started unfinished work, or that its parent still needs. It also
   * deletes the events that were sent to a run that has not started, and counts that run as changed.
   */
  readonly erase: WorkflowChange
  /**
   * Creates or replaces a schedule. Each occurrence starts one run for the current principal, after the previous run
   * has ended. Its ID is `ID@TIME`, such as `acme@2027-01-01T03:00:00.000Z`, whatever the workflow's `id` returns.
   *
   * @param id - 1 to 230 characters. Each workflow and tenant has its own IDs.
   * @throws HF_WORKFLOW_INVALID (effect none) if the ID, an option or the input is invalid, or the service is sharded.
   */
  schedule<Input>(
    workflow: WorkflowReference<Input>,
    id: string,
    options:
      | JobScheduleOptions<NoInfer<Input>>
      | (undefined extends Input ? Omit<JobScheduleOptions<never>, 'input'> : never),
  ): Promise<void>
  /**
   * Removes a schedule, and returns whether it existed. A run that it has already started continues.
   *
   * @throws HF_WORKFLOW_INVALID (effect none) if the ID is invalid.
   */
  unschedule(
    workflow: WorkflowReference,
    id: string,
    options?: Pick<JobScheduleOptions<never>, 'tenant'>,
  ): Promise<boolean>
}

/** Reads and awaits runs outside a transaction. */
export interface WorkflowWaiter extends WorkflowReader {
  /**
   * Waits until a run has ended or is parked, or `timeout` has passed, and then returns it like `get`. Check
   * the `status` of the result. The wait also ends shortly before the request's deadline.
   *
   * @param options - `timeout` defaults to 60 seconds. With `step`, the wait also ends when the run has
   *   reached the step with this name in its current cycle, and `hasReachedStep` says whether it has.
   */
  wait<Result, Input = unknown>(
    workflow: WorkflowReference<Input, Result>,
    id: string,
    options?: WaitOptions & { readonly step?: string },
  ): Promise<(WorkflowSnapshot<Result, Input> & { readonly hasReachedStep?: boolean }) | undefined>
}
