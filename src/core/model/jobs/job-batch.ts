/**
 * The option `batch` of a job, and what its function receives and returns.
 */
import type { Duration } from '../../base/time/duration.ts'
import type { AttemptEnding, EndingContext } from '../attempt-ending.ts'
import type { EventGroup } from '../event.ts'
import type { BasePrepareContext, TransactionContext } from '../handler.ts'
import { assertCount, assertKnownOptions, invalidDeclaration, waitOptionMs } from '../options.ts'
import type { PrincipalContext } from '../principal.ts'
import type { QueueLimits } from '../work-queue.ts'
import type { JobContext, JobReturn, JobTransactionOptions } from './job-context.ts'

/** `call` exists in a service. It derives its idempotency keys from one job, so each job has its own. */
type OwnMember = Extract<keyof BasePrepareContext, 'call'>

/** One job of a batch. Its `id`, `input` and `idempotencyKey` are the same in whichever batch it runs. */
export type BatchedJob<Input> = Pick<
  JobContext<EventGroup, unknown, Input, unknown, unknown>,
  'id' | 'input' | 'idempotencyKey' | 'attempt' | 'scheduledAt' | OwnMember
>

/**
 * What the function of a batch can return. An array has an element for each job: its result, or else an `Error`, `fail`
 * or `retryAfter` that concerns only this job.
 */
export type JobBatchReturn<Result> = [Result] extends [void]
  ? unknown
  : JobReturn<readonly (Result | Error | AttemptEnding)[]>

/** The context of the function of a batch. It has no idempotency key, because a retry can group the jobs differently. */
export interface JobBatchContext<C extends EventGroup, Tx, Input, Result>
  extends Omit<BasePrepareContext<Tx>, OwnMember>, PrincipalContext<C>, EndingContext {
  /** From 1 to `maxSize` jobs with the same tenant and principal. The ordered jobs of a key are in their order. */
  readonly items: readonly BatchedJob<Input>[]
  readonly tenant: string | undefined
  /**
   * Return this to commit the writes of `work` and complete all jobs together, exactly once. If `work` returns an error
   * for a job, the transaction is rolled back, and the other jobs run again.
   */
  readonly complete: (
    work: (context: TransactionContext<C, Tx>) => JobBatchReturn<Result>,
    options?: JobTransactionOptions,
  ) => AttemptEnding
}

/** Runs several jobs with one call. */
export interface JobBatchOptions<C extends EventGroup, Tx, Input, Result> {
  /** The most jobs in a batch, from 1 to 1,000. @defaultValue 100 */
  readonly maxSize?: number
  /** How long a job may wait for its batch to fill. @defaultValue a batch takes the jobs that are ready */
  readonly maxWait?: Duration
  /**
   * If it throws or returns `fail`, the jobs run again in batches of half the size, and use up no attempts. Only a job
   * that is alone can fail in that way.
   */
  readonly run: (context: JobBatchContext<C, Tx, Input, Result>) => JobBatchReturn<Result>
}

/** The option, with the defaults applied. */
export interface JobBatch extends NonNullable<QueueLimits['batch']> {
  readonly run: (context: never) => unknown
}

const SIZE = { default: 100, max: 1_000 }

/** Checks the option by itself. @throws HF_DECLARATION_INVALID */
export function resolveBatch(
  where: string,
  options: JobBatchOptions<never, never, never, never>,
): JobBatch {
  if (typeof Object(options).run !== 'function')
    throw invalidDeclaration(
      where,
      '`batch` must be an object that has the function `run`',
      'Write `batch: { maxSize: 100, run: ({ items }) => ... }`, and remove any other `run`.',
    )
  assertKnownOptions(`${where}: batch`, options, ['maxSize', 'maxWait', 'run'])
  const { maxSize = SIZE.default, maxWait = 0, run } = options
  assertCount(where, 'batch.maxSize', maxSize, SIZE.max)
  return { maxSize, maxWaitMs: waitOptionMs(where, 'batch.maxWait', maxWait) || undefined, run }
}
