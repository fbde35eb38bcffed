/**
 * The `jobs` object of a handler's context, which enqueues, reads and cancels jobs.
 */
import type { Delay } from '../../base/time/delay.ts'
import type { KeyRate } from '../work-queue.ts'
import type { TimingOptions } from '../schedules/timing.ts'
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
} from './work-filter.ts'
import type { WatchEvent, WatchOptions } from '../watch.ts'

/** Identifies a declared job and carries the types of its input and its result. */
export interface JobReference<Input = never, Result = unknown> {
  readonly name: string
  /** Never present at run time. */
  readonly '~job'?: (input: Input) => Result
  /** Rejects a workflow. */
  readonly '~workflow'?: never
}

/** One job, several, or `'*'` for every name, including those that this process does not declare. */
export type JobNames<Input = unknown, Result = unknown> =
  | JobReference<Input, Result>
  | readonly JobReference[]
  | '*'

/** Every `JobStatus`. */
export const JOB_STATUSES = [
  'scheduled',
  'ready',
  'running',
  'retrying',
  'blocked',
  'parked',
  'completed',
  'failed',
  'canceled',
] as const

/**
 * - `scheduled`: it waits for its delay, or for the time that it has passed to `retryAfter`.
 * - `ready`: it waits for a worker or a limit.
 * - `retrying`: an attempt has failed, and it waits for the next one.
 * - `blocked`: it waits for an earlier job with its `uniqueKey`.
 * - `parked`: an operator has to find out its outcome, its stored values cannot be read,
 *   its `onFailed` throws, or it keeps crashing its process.
 * - `completed`, `failed` and `canceled` are final, unless a failed job is retried.
 */
export type JobStatus = (typeof JOB_STATUSES)[number]

/** The option of `jobs.cancel`. */
export interface CancelOptions {
  /** Also cancels the jobs that may have taken effect, instead of parking them. @defaultValue false */
  readonly force?: boolean | undefined
}

/** A job at one moment. */
export interface JobSnapshot<Result, Input = unknown> {
  readonly name: string
  readonly id: string
  readonly status: JobStatus
  /** True from the moment of a cancellation. The job stays `running` until its function has returned. */
  readonly isCanceled: boolean
  /**
   * True if the job has not completed, but may have taken effect in an attempt that has thrown or was interrupted. Ask
   * the provider before you refund such a job.
   */
  readonly isOutcomeUnknown: boolean
  /** True after `erase`. Its `input`, `result`, `progress`, `key` and `stack` are then `undefined`. */
  readonly isErased: boolean
  readonly tenant: string | undefined
  readonly key: string | undefined
  readonly priority: number
  /** The version in which the input is stored. */
  readonly version: number
  /** As `enqueue` takes it, with its defaults. Reading it throws HF_JOB_INVALID if this release cannot upcast it. */
  readonly input: Input
  /** The ID of the principal who enqueued the job. Check it before you show the job to a user. */
  readonly enqueuedBy: string | undefined
  readonly createdAt: Date
  /** The start of the latest attempt. */
  readonly startedAt: Date | undefined
  readonly endedAt: Date | undefined
  /** When a job that is `scheduled`, `ready` or `retrying` is due. */
  readonly dueAt: Date | undefined
  /** The `failures`, and the attempt that is running or has completed the job. */
  readonly attempts: number
  /** That of the declaration, if this process has it. */
  readonly maxAttempts: number | undefined
  /** The number of attempts that have failed. */
  readonly failures: number
  readonly progress: JobProgress | undefined
  /**
   * Set if the job has completed. If another release stored a result that does not match this
   * release's schema, reading this property throws HF_JOB_INVALID.
   */
  readonly result: Result | undefined
  /** The reason passed to `fail`, or a description of the last error for operators. */
  readonly error: string | undefined
  /** How the last unsuccessful attempt has ended, such as HF_HANDLER_FAILED. */
  readonly errorCode: string | undefined
  /** The frames of the last error, redacted like a log line. */
  readonly stack: string | undefined
}

/** A stored schedule. One that is declared has an empty `id`. */
export interface ScheduleSnapshot {
  readonly name: string
  readonly tenant: string | undefined
  readonly id: string
  /** The expression, or an interval as in `every: 90m`. */
  readonly cron: string
  readonly timeZone: string
  /** The oldest occurrence that has been neither enqueued nor skipped. */
  readonly nextAt: Date
  readonly lastAt: Date | undefined
  /** Why the job of the last occurrence is failing or has failed. */
  readonly error: string | undefined
}

/** When a job or a run starts, and for which tenant. */
export interface StartOptions extends TenantOption {
  /** A duration, milliseconds or a time. One in the past means now. @defaultValue none */
  readonly delay?: Delay | undefined
  /**
   * An integer from -100 to 100. Among one account's ready jobs or runs with this name, higher ones start first.
   *
   * @defaultValue 0
   */
  readonly priority?: number | undefined
}

/** The options of a start, and what makes a job a duplicate. */
export interface EnqueueOptions extends StartOptions {
  /**
   * Text of any length, of which only a hash is stored. Each tenant has its own keys. The job's `onDuplicate` says
   * what happens if the key is in use.
   *
   * @defaultValue none
   */
  readonly uniqueKey?: string | undefined
}

/** When a schedule starts its job or workflow, and with which input. `cron` has at most 255 characters. */
export interface JobScheduleOptions<Input> extends TimingOptions {
  /** The tenant that owns the schedule and its work. @defaultValue that of the current principal, or none */
  readonly tenant?: string | null | undefined
  /** At most 16 KiB as JSON. */
  readonly input: Input
}

/** The result of enqueuing a job. */
export interface EnqueuedJob {
  readonly id: string
  /** False if `id` is that of an earlier job with the same `uniqueKey`. */
  readonly isNew: boolean
}

/** Selects jobs. */
export type JobFilter<Input = unknown> = WorkFilter<JobStatus, Input>

/**
 * Reads jobs. `TenantOption` says whose jobs a call sees. Each function throws HF_INPUT_INVALID for a
 * malformed `after`, and HF_JOB_INVALID for any other invalid value (effect none).
 */
export interface JobReader {
  /** Returns a job, or `undefined` if it does not exist or is no longer retained. */
  get<Result, Input = unknown>(
    jobs: JobNames<Input, Result>,
    id: string,
    options?: TenantOption,
  ): Promise<JobSnapshot<Result, Input> | undefined>
  /**
   * Lists jobs, newest first. One call stops early after it has examined about 20,000 jobs.
   *
   * @example
   * const { jobs } = connect()
   * const { items, next } = await jobs.list(remind, { status: 'failed', input: { orderId } })
   */
  list<Result, Input = unknown>(
    jobs: JobNames<Input, Result>,
    options?: JobFilter<NoInfer<Input>> & ListOptions,
  ): Promise<WorkPage<JobSnapshot<Result, Input>>>
  /** Counts jobs. One call stops early after it has examined about 100,000 jobs. */
  count<Input = unknown>(
    jobs: JobNames<Input>,
    options?: JobFilter<NoInfer<Input>> & Pick<ListOptions, 'after'>,
  ): Promise<WorkCount>
  /** Lists schedules by name, tenant and ID. `'*'` includes the declared ones with which a worker has started. */
  schedules(
    jobs: JobNames<never>,
    options?: TenantOption & Pick<ListOptions, 'after' | 'limit'>,
  ): Promise<Omit<WorkPage<ScheduleSnapshot>, 'stoppedEarly'>>
}

/** Reads and awaits jobs, outside a transaction. */
export interface JobWaiter extends JobReader {
  /**
   * Waits until a job has ended or `timeout` has passed, and then returns it like `get`. Check the `status` of the
   * result. The wait holds no connection, and also ends shortly before the deadline of a request.
   */
  wait<Result, Input = unknown>(
    jobs: JobNames<Input, Result>,
    id: string,
    options?: WaitOptions,
  ): Promise<JobSnapshot<Result, Input> | undefined>
}

/**
 * Changes one job, or all that match a filter and existed when the call began. Outside a transaction, each batch of
 * 1,000 commits by itself, so repeat a call that has thrown.
 *
 * @throws HF_JOB_INVALID (effect none) if the filter is empty or invalid, or has a field that is `undefined`.
 */
export interface JobChange<Options = never> {
  (
    jobs: JobNames<never>,
    id: string,
    options?: TenantOption | (TenantOption & Options),
  ): Promise<ChangeReport>
  <Input = unknown>(
    jobs: JobNames<Input>,
    filter: JobFilter<NoInfer<Input>>,
    options?: Options,
  ): Promise<ChangeReport>
}

/** The `jobs` of a client that has no transaction. Each call commits by itself. */
export interface JobClient extends JobWriter, JobWaiter {
  /**
   * Reports the status and the progress of a job, and then its end, in any process. Check who may see the job first.
   * `workflows.watch` describes the cost and the errors.
   */
  watch<Result>(
    job: JobReference<never, Result>,
    id: string,
    options?: WatchOptions,
  ): AsyncIterable<WatchEvent<JobStatus, Result, never>>
  /**
   * Returns what the console shows about a job: its counts, its pause and limits, and its live workers.
   *
   * @example
   * const { counts, isPaused, workers } = await connect().jobs.overview(remind)
   */
  overview(job: JobReference, options?: TenantOption): Promise<WorkOverview<JobStatus>>
  /**
   * Pauses, resumes or limits a job, without an expiry. `{ pause: false }` keeps the limits, and `null` clears both the pause
   * and the limits. Workers obey within about 3 seconds, and running jobs continue. Each tenant can have its own pause
   * and limits as well, which code that runs for the tenant sets.
   *
   * @throws HF_USAGE (effect none) if a limit is above the declared one, or after 1,000 changes within a day.
   */
  override(
    job: JobReference,
    override: WorkOverride | null,
    options?: OverrideOptions,
  ): Promise<void>
}

/** Enqueues and changes jobs in a transaction. Nothing changes unless it commits. */
export interface JobWriter extends JobReader {
  /** Enqueues a job that needs no input. */
  enqueue(job: JobReference<undefined>): Promise<EnqueuedJob>
  /**
   * Enqueues a job, which runs for the current principal.
   *
   * @throws HF_JOB_INVALID (effect none) if the input or an option is invalid.
   */
  enqueue<Input>(
    job: JobReference<Input>,
    input: NoInfer<Input>,
    options?: EnqueueOptions,
  ): Promise<EnqueuedJob>
  /**
   * Enqueues up to 10,000 jobs, with one statement for each tenant, and returns them in the same order.
   *
   * @throws HF_JOB_INVALID (effect none) if any of them is invalid.
   */
  enqueueMany<Input>(
    job: JobReference<Input>,
    entries: readonly ({ readonly input: NoInfer<Input> } & EnqueueOptions)[],
  ): Promise<EnqueuedJob[]>
  /**
   * Cancels a job. It never starts again, and its `transaction` and `complete` commit nothing more. If it is running,
   * its signal aborts within about 3 seconds, and its status changes when its function has returned. Until then, its
   * other calls and writes take effect. The result is `too-late` if it has completed or failed, if its outcome is
   * unknown, or if it is running its only attempt. It then gets no further attempt, and is parked unless it has ended.
   * A retry of it has the risk `canceled`.
   */
  cancel(
    jobs: JobNames<never>,
    id: string,
    options?: TenantOption & CancelOptions,
  ): Promise<'canceled' | 'too-late' | 'not-found'>
  /** Cancels the jobs that match, as a `JobChange`. Those for which it is too late are skipped. */
  cancel<Input = unknown>(
    jobs: JobNames<Input>,
    filter: JobFilter<NoInfer<Input>>,
    options?: CancelOptions,
  ): Promise<ChangeReport>
  /**
   * Runs failed, parked and retrying jobs now, from their checkpoints and with all of their attempts. It skips a job
   * with a `Risk` that `allow` does not name, a failed job that a run has started, and one whose unique key a later job
   * has. Unless they are named by ID, it also skips jobs that have never started.
   */
  readonly retry: JobChange<RepairOptions>
  /** Ends the delay or the backoff of jobs. They keep their count of failures. */
  readonly runNow: JobChange
  /**
   * Gives up on failed jobs, which are otherwise kept until someone deals with them. Their retention begins now, and
   * they no longer count as problems. They can be retried until it ends.
   */
  readonly dismiss: JobChange
  /**
   * Removes the input, result, checkpoint, progress, key and error texts of finished jobs, which then cannot be
   * retried. It does the same for all work that they have started, deletes their dead letters, and erases the stored
   * responses of the requests that have enqueued them. It skips a job while any of that is unfinished, or while a run
   * still needs it.
   */
  readonly erase: JobChange
  /** Deletes finished jobs before their retention ends. It skips those that a run still needs. */
  readonly delete: JobChange
  /**
   * Sets the rate of one of the current tenant's keys, also for jobs that are waiting. `null` returns it to the
   * job's `rate.maxPerKey`. The starts that still count against the old rate count against the new one.
   *
   * @throws HF_JOB_INVALID (effect none) if the rate is invalid, or the job lacks `key` or `rate.maxPerKey`.
   */
  setRate(job: JobReference, key: string, rate: KeyRate | null): Promise<void>
  /**
   * Creates or replaces a schedule. Each occurrence enqueues the job once, for the current principal. An occurrence
   * waits for the previous job. `missed` says which late occurrences run.
   *
   * @param id - 1 to 255 characters. Each job and tenant has its own IDs.
   * @throws HF_JOB_INVALID (effect none) if the ID, an option or the input is invalid.
   */
  schedule<Input>(
    job: JobReference<Input>,
    id: string,
    options:
      | JobScheduleOptions<NoInfer<Input>>
      | (undefined extends Input ? Omit<JobScheduleOptions<never>, 'input'> : never),
  ): Promise<void>
  /**
   * Removes a schedule, and returns whether it existed. A job that it has already enqueued still runs.
   *
   * @throws HF_JOB_INVALID (effect none) if the ID is invalid.
   */
  unschedule(
    job: JobReference,
    id: string,
    options?: Pick<JobScheduleOptions<never>, 'tenant'>,
  ): Promise<boolean>
}
