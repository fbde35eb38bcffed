/**
 * What the function of a job receives and returns.
 */
import type { AttemptEnding, EndingContext } from '../attempt-ending.ts'
import type { Duration } from '../../base/time/duration.ts'
import type { EventGroup } from '../event.ts'
import type { BasePrepareContext, TransactionContext } from '../handler.ts'
import type { PrincipalContext } from '../principal.ts'
import type { JobProgress } from './work-filter.ts'

/** What the function of a job can return. Without a `result` schema, any other value is discarded. */
export type JobReturn<Result> =
  | Result
  | AttemptEnding
  | PromiseLike<Result | AttemptEnding>
  | ([Result] extends [void] ? unknown : never)

/** The options of one transaction of a job. */
export interface JobTransactionOptions {
  /** At most 60 seconds. It starts when the transaction has a connection. @defaultValue '5s' */
  readonly timeout?: Duration
}

/** Saves the point from which the next attempt resumes. */
export interface CheckpointSaver<Checkpoint> {
  /**
   * Replaces the checkpoint. The `saveCheckpoint` of a `transaction` commits with its writes.
   *
   * @throws HF_JOB_INVALID if the value does not match the job's `checkpoint` schema.
   */
  readonly saveCheckpoint: (checkpoint: Checkpoint) => Promise<void>
}

/** The context of a job's function. It holds no transaction. */
export interface JobContext<C extends EventGroup, Tx, Input, Result, Checkpoint>
  extends BasePrepareContext<Tx>, PrincipalContext<C>, CheckpointSaver<Checkpoint>, EndingContext {
  readonly id: string
  /** The tenant for which the job was enqueued, if any. The work that the job starts inherits it. */
  readonly tenant: string | undefined
  /** The input, as parsed by the job's schema, or as plain data if it has none. */
  readonly input: Input
  /** The time for which a schedule has enqueued the job, if one has. */
  readonly scheduledAt: Date | undefined
  /** What an earlier attempt has saved last, if anything. */
  readonly checkpoint: Checkpoint | undefined
  /**
   * Counts the starts of this function from 1, including those that a crash or a deploy has interrupted.
   * Above 1, an earlier start may have had its effect. It can exceed `retry.maxAttempts`, which counts only failures.
   */
  readonly attempt: number
  /**
   * A UUID that is the same in every attempt. Pass it to one call of an API, and give each further call
   * `deriveIdempotencyKey(idempotencyKey, name)`.
   */
  readonly idempotencyKey: string
  /** Aborts after a cancellation, the timeout, a shutdown or the loss of the lease. Stop soon when it does. */
  readonly signal: AbortSignal
  /**
   * Reports progress, which readers see within about a second, or as soon as the next `transaction` commits.
   *
   * @throws HF_JOB_INVALID
   */
  readonly progress: (progress: JobProgress) => void
  /**
   * Commits a short transaction, unless the job has been canceled or another attempt has started.
   * A later attempt runs it again, unless a checkpoint tells it not to.
   *
   * @throws HF_JOB_INTERRUPTED (effect none) if this attempt is over; HF_ATTEMPT_TIMEOUT; HF_DB_*
   */
  readonly transaction: <T>(
    work: (context: TransactionContext<C, Tx> & CheckpointSaver<Checkpoint>) => T | PromiseLike<T>,
    options?: JobTransactionOptions,
  ) => Promise<T>
  /** Return this to commit the writes, the events and the result of `work` together, exactly once. */
  readonly complete: (
    work: (context: TransactionContext<C, Tx>) => JobReturn<Result>,
    options?: JobTransactionOptions,
  ) => AttemptEnding
}
