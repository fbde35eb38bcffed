/**
 * Runs one attempt of a claimed job.
 *
 * Invariants:
 *   A1. An attempt keeps its lease until its function has returned, so that the next one does not overlap
 *       it. A function that ignores its signal is abandoned after a while, and can commit nothing more.
 *   A2. A function that returns after its signal has aborted may have stopped early. Its result does
 *       not complete the job.
 *   A3. If it is unknown whether a transaction has committed, the attempt ends. The next one reads the
 *       stored checkpoint.
 */
import { HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import { durationMs } from '../../base/time/index.ts'
import { devHooks, TimedSignal, toDate } from '../../base/world/index.ts'
import { assertOutsideTransaction, findDatabaseError } from '../../db/index.ts'
import {
  type BackgroundOperation,
  startBackgroundOperation,
  toStoredText,
} from '../../execution/background/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import { executeTransaction } from '../../execution/index.ts'
import {
  assertKnownOptions,
  type Contract,
  type Job,
  type JobContext,
  jobOperation,
  type JobStatus,
  type JobTransactionOptions,
} from '../../model/index.ts'
import { unwrapOverride } from '../../policy/index.ts'
import { type CallFactory, createPrepareContext, HeldCalls } from '../../rpc/index.ts'
import {
  currentContext,
  captureContext,
  errorTypeOf,
  type JobChange,
  parseTraceparent,
} from '../../telemetry/index.ts'
import { type ClaimedJob, LEASE_MS } from './claim.ts'
import {
  extend,
  fence,
  type FencedChange,
  isFenced,
  type Lease,
  type Release,
  release,
} from './lease.ts'
import { afterError, afterFence, park, retryAt, type RetryState } from './retries.ts'
import {
  decodeValue,
  type DueTime,
  encodeProgress,
  encodeValue,
  jobValues,
  toDueTime,
} from './values.ts'

/** The context of a job's function, without the types of its declaration. */
export type AnyJobContext = JobContext<Contract, unknown, unknown, unknown, unknown>

/** What an attempt needs from its worker. */
export interface AttemptOptions {
  /** In a sharded service, that of the job's bucket. */
  readonly serviceContext: ServiceContext
  readonly calls: CallFactory
  readonly job: Job
  readonly claimed: ClaimedJob
  /** A monotonic time before the claim. */
  readonly claimedMs: number
}

/** An attempt stops when its lease has not been confirmed for this long, well before it expires. */
export const UNCONFIRMED_MS_MAX = 9_000

/** Why an attempt has to stop, and how long its function then has to return (A1). */
const INTERRUPTIONS = {
  canceled: { detail: 'was canceled', graceMs: 30_000 },
  timeout: { detail: 'did not finish within its `timeout`', graceMs: 30_000 },
  lost: { detail: 'has lost its lease or its database, or was canceled', graceMs: 30_000 },
  handover: { detail: 'is being handed over to another worker', graceMs: 2_000 },
} as const

type Interruption = keyof typeof INTERRUPTIONS

type Work<T> = (context: never) => T | PromiseLike<T>

type Ending =
  | {
      readonly '~ending': 'complete'
      readonly work: Work<unknown>
      readonly options: JobTransactionOptions | undefined
    }
  | { readonly '~ending': 'fail'; readonly reason: string }
  | { readonly '~ending': 'retry'; readonly due: DueTime }

const TRANSACTION_MS = { default: 5_000, max: 60_000 }
const CONFLICTS = { roundsMax: 30, delayMs: 500 }
const CONNECT_TIMEOUT_MS = 30_000

/** One attempt. Call `run` once. */
export class Attempt {
  readonly options: AttemptOptions
  /** A monotonic time before the last renewal. */
  confirmedMs: number
  /** True if the progress has changed since the last renewal. */
  hasNewProgress = false
  readonly #operation: BackgroundOperation
  readonly #timed = new TimedSignal({ reason: () => this.#interruptedError() }, undefined)
  readonly #started = Promise.withResolvers<void>()
  readonly #abandoned = Promise.withResolvers<void>()
  readonly #cancelTimers: (() => void)[] = []
  readonly #interruptions = new Set<Interruption>()
  #phase: 'loading' | 'running' | 'returned' | 'abandoned' = 'loading'
  #ending: Ending | undefined
  #progress: string | null = null
  #commits: number
  #hasAdvanced = false
  /** The error of a transaction whose outcome is unknown (A3). */
  #unknownCommit: HoldfastError | undefined

  constructor(options: AttemptOptions) {
    const { serviceContext, job, claimed } = options
    this.options = options
    this.confirmedMs = options.claimedMs
    this.#commits = claimed.commits
    this.#operation = startBackgroundOperation(serviceContext, {
      kind: 'jobs',
      operation: jobOperation(job),
      spanName: `job ${job.name}`,
      attributes: { 'holdfast.job.id': claimed.id, 'holdfast.attempt': claimed.failures + 1 },
      link: parseTraceparent(claimed.context.traceparent),
      principal: claimed.context.principal,
      deadline: undefined,
    })
  }

  get lease(): Lease {
    const { name, tenant, id, owner, bucket } = this.options.claimed
    return { name, tenant, id, owner, bucket, commits: this.#commits, progress: this.#progress }
  }

  /** Resolves when the function has been called, or will not be. */
  get started(): Promise<void> {
    return this.#started.promise
  }

  /** Aborts the function's signal. */
  interrupt(reason: Interruption): void {
    if (this.#isOver || this.#interruptions.has(reason)) return
    this.#interruptions.add(reason)
    // A saga compensates as soon as its job is canceled, so only the timeout abandons that function.
    if (reason !== 'canceled' || this.options.claimed.parent === null)
      this.#after(INTERRUPTIONS[reason].graceMs, this.#abandoned.resolve)
    this.#operation.run(() => this.#timed.onTime())
  }

  /** Returns the job's new status, unless the lease was lost. It rejects if the outcome cannot be saved. */
  async run(): Promise<JobStatus | undefined> {
    try {
      return await this.#operation.run(() => this.#run())
    } finally {
      for (const cancel of this.#cancelTimers) cancel()
      this.#started.resolve()
      this.#operation.end()
    }
  }

  async #run(): Promise<JobStatus | undefined> {
    const { job, claimed } = this.options
    let context: AnyJobContext
    try {
      context = this.#createContext(
        await decodeValue(job, 'input', claimed.input, claimed.version),
        await decodeValue(job, 'checkpoint', claimed.checkpoint),
      )
    } catch (error) {
      return this.#release(park(this.#retryState(), error))
    }
    // After a pause, another worker may already have the job.
    if (this.#elapsedMs() >= UNCONFIRMED_MS_MAX) this.interrupt('lost')
    let ending: Release | undefined
    try {
      if (this.#interruptions.size > 0) throw this.#interruptedError()
      ending = await this.#finish(await this.#call(context))
    } catch (error) {
      ending = this.#afterError(error)
    }
    if (ending !== undefined) return this.#release(ending)
    this.#report('completed', this.#elapsedMs())
    return 'completed'
  }

  async #call(context: AnyJobContext): Promise<unknown> {
    const { job, claimed } = this.options
    this.#phase = 'running'
    devHooks.onValues?.(currentContext()?.trace, { input: context.input })
    this.#after(job.timeoutMs, () => this.interrupt('timeout'))
    this.#report('started', Math.max(0, claimed.waitedMs))
    // The function was declared for this job's schemas, contract and database.
    const returned = new Promise((resolve) => resolve(job.run(context as never))).finally(
      () => (this.#phase = 'returned'),
    )
    this.#started.resolve()
    const value = await Promise.race([returned, this.#abandoned.promise])
    if (this.#phase === 'running') {
      this.#phase = 'abandoned'
      this.#operation.report(
        this.#interruptedError(', but its function has ignored `signal` and is still running'),
      )
    }
    if (this.#interruptions.size > 0) throw this.#interruptedError()
    return value
  }

  /** Completes the job, or returns what else its function has asked for. */
  async #finish(value: unknown): Promise<Release | undefined> {
    const { job, serviceContext } = this.options
    const ending = this.#ending
    if (ending === undefined) {
      const json = await encodeValue(job, 'result', value)
      await serviceContext.database.queryAll([fence(this.lease, { kind: 'complete', json })])
      return undefined
    }
    if (ending !== value) throw this.#notReturnedError()
    if (ending['~ending'] === 'fail')
      return { status: 'failed', error: ending.reason, isFailure: true }
    if (ending['~ending'] === 'retry') return retryAt(this.#retryState(), ending.due)
    await this.#complete(ending.options, async (context) => {
      const result = await ending.work(context as never)
      if (this.#ending !== ending) throw this.#notReturnedError()
      return { kind: 'complete', json: await encodeValue(job, 'result', result) }
    })
    return undefined
  }

  /** Above read committed, siblings conflict on their parent's row. That must not repeat the function. */
  async #complete(
    options: JobTransactionOptions | undefined,
    work: (context: object) => Promise<FencedChange>,
  ): Promise<void> {
    const { random } = this.options.serviceContext.world
    for (let round = 1; ; round += 1) {
      try {
        await this.#commit(options, work)
        return
      } catch (error) {
        if (round === CONFLICTS.roundsMax || findDatabaseError(error)?.code !== 'HF_DB_CONFLICT')
          throw error
      }
      await new Promise<void>((resolve) =>
        this.#after(random.float() * round * CONFLICTS.delayMs, resolve),
      )
    }
  }

  #afterError(thrown: unknown): Release {
    const [reason] = this.#interruptions
    if (
      this.#unknownCommit === undefined &&
      reason !== 'timeout' &&
      (reason !== undefined || isFenced(thrown))
    ) {
      // An abandoned function ends with its process, which gets as long as after a crash.
      if (this.#phase === 'abandoned') return { status: 'scheduled', due: { inMs: LEASE_MS } }
      return reason === 'handover' ? { status: 'ready' } : afterFence(this.#retryState())
    }
    const isEnding = thrown !== undefined && thrown === this.#ending
    const own = isEnding ? this.#notReturnedError() : unwrapOverride(thrown)
    const error = this.#unknownCommit ?? (reason === 'timeout' ? this.#interruptedError() : own)
    const ending = afterError(this.#retryState(), error)
    const known = isHoldfastError(error) ? error : findDatabaseError(error)
    if (ending.isFailure === true) this.#operation.report(error, known?.code ?? 'HF_HANDLER_FAILED')
    this.#operation.end(errorTypeOf(error))
    return ending
  }

  async #release(ending: Release): Promise<JobStatus | undefined> {
    this.#phase = 'returned'
    const status = await release(this.options.serviceContext.database, this.lease, ending)
    const isFinal = status === 'failed' || status === 'canceled' || status === 'parked'
    const retry = ending.isFailure === true ? 'retrying' : 'postponed'
    this.#report(
      isFinal ? status : status === undefined ? 'lease-lost' : retry,
      this.#elapsedMs(),
      ending.error,
    )
    return status
  }

  #createContext(input: unknown, checkpoint: unknown): AnyJobContext {
    const { serviceContext, calls, job, claimed } = this.options
    const { id, idempotencyKey } = claimed
    const transaction: AnyJobContext['transaction'] = captureContext()((work, options) =>
      this.#transaction(work, options),
    )
    const end = (ending: Ending): Ending => (this.#ending = ending)
    const own = {
      id,
      input,
      checkpoint,
      slot: claimed.context.slotMs === undefined ? undefined : toDate(claimed.context.slotMs),
      // `createPrepareContext` sets it.
      principal: undefined,
      idempotencyKey,
      attempt: claimed.failures + 1,
      transaction,
      saveCheckpoint: (value) => transaction(({ saveCheckpoint }) => saveCheckpoint(value)),
      progress: (progress) => {
        this.#progress = encodeProgress(progress)
        this.hasNewProgress = true
      },
      complete: (work, options) => end({ '~ending': 'complete', work, options }),
      fail: (reason) => end({ '~ending': 'fail', reason: toStoredText(reason) }),
      retryAfter: (delay) =>
        end({ '~ending': 'retry', due: toDueTime(delay, serviceContext.world.clock) }),
    } satisfies Partial<AnyJobContext>
    const keys = {
      scope: `job:${jobOperation(job)}`,
      id: idempotencyKey,
      isResumable: job.checkpoint !== undefined,
    }
    const scope = { serviceContext, deadline: { remainingMs: () => TRANSACTION_MS.max } }
    const call = calls.bind(this.#timed, undefined, keys, new HeldCalls())
    return createPrepareContext(own, call, this.#timed, scope)
  }

  /** After a timeout or at a shutdown, the function can still save what it has done. */
  async #transaction<T>(work: Work<T>, options: JobTransactionOptions | undefined): Promise<T> {
    const { job, claimed } = this.options
    assertOutsideTransaction("the job's `transaction` or `saveCheckpoint`")
    if (this.#isOver || this.#interruptions.has('lost')) throw this.#interruptedError()
    try {
      const change = await this.#commit(options, async (context) => {
        let saved: Promise<string | null> | undefined
        const saveCheckpoint = (checkpoint: unknown): Promise<unknown> => {
          saved = encodeValue(job, 'checkpoint', checkpoint)
          // It is awaited below even if `work` forgets to.
          saved.catch(() => undefined)
          return saved
        }
        const value = await work({ ...context, saveCheckpoint } as never)
        return saved ? { kind: 'checkpoint', json: await saved, value } : { kind: 'commit', value }
      })
      this.#commits += 1
      this.#hasAdvanced ||= change.kind === 'checkpoint' && change.json !== claimed.checkpoint
      this.#report(change.kind === 'checkpoint' ? 'checkpointed' : 'committed')
      return change.value
    } catch (error) {
      if (isHoldfastError(error, 'HF_DB_COMMIT_UNKNOWN')) this.#unknownCommit = error
      else if (!isFenced(error)) throw error
      this.interrupt('lost')
      throw this.#unknownCommit ?? this.#interruptedError()
    }
  }

  async #commit<const Change extends FencedChange>(
    options: JobTransactionOptions = {},
    work: (context: object) => Promise<Change>,
  ): Promise<Change> {
    const { serviceContext } = this.options
    assertKnownOptions('a transaction of a job', options, ['timeout'])
    const timeoutMs =
      options.timeout === undefined ? TRANSACTION_MS.default : durationMs(options.timeout)
    if (timeoutMs > TRANSACTION_MS.max)
      throw jobValues.invalidValue('the timeout of a transaction is at most 60 seconds')
    const hasSnapshot =
      (serviceContext.service.db.isolation ?? 'read committed') !== 'read committed'
    // The heartbeat skips a locked row, and a rollback renews nothing.
    if (hasSnapshot) await serviceContext.database.queryAll([extend(this.lease, timeoutMs)])
    const run: Parameters<typeof executeTransaction<Change>>[2] = async (tx, context) => {
      // Above read committed, a renewal during the transaction would be a serialization failure.
      if (hasSnapshot) await tx.queryAll([fence(this.lease, { kind: 'lock' })])
      const change = await work(context)
      tx.beforeCommit(fence(this.lease, change))
      return change
    }
    return executeTransaction(serviceContext, timeoutMs, run, {
      connectTimeoutMs: CONNECT_TIMEOUT_MS,
    })
  }

  get #isOver(): boolean {
    return this.#phase === 'returned' || this.#phase === 'abandoned'
  }

  #retryState(): RetryState {
    const { job, claimed, serviceContext } = this.options
    const { failures, retryingMs } = claimed
    return {
      retry: job.retry,
      failures,
      retryingMs: retryingMs === null || this.#hasAdvanced ? 0 : retryingMs + this.#elapsedMs(),
      jitter: (1 + serviceContext.world.random.float()) / 2,
    }
  }

  #elapsedMs(): number {
    return this.options.serviceContext.world.clock.monotonicMs() - this.options.claimedMs
  }

  #after(ms: number, callback: () => void): void {
    this.#cancelTimers.push(this.options.serviceContext.world.timers.after(ms, callback))
  }

  #interruptedError(suffix = ''): HoldfastError {
    const [reason] = this.#interruptions
    const detail = reason === undefined ? 'has already returned' : INTERRUPTIONS[reason].detail
    return new HoldfastError('HF_JOB_INTERRUPTED', {
      detail: `job '${this.options.job.name}' ${detail}${suffix}`,
    })
  }

  #notReturnedError(): HoldfastError {
    return jobValues.invalidValue(
      `the function of '${this.options.job.name}' must return the value of \`complete\`, \`fail\` or \`retryAfter\`, as in \`return complete(...)\``,
    )
  }

  #report(change: JobChange, ms?: number, detail?: string): void {
    const { serviceContext, job, claimed } = this.options
    const subject = { service: job.service, job: job.name, id: claimed.id }
    const { traceId } = this.#operation
    serviceContext.onTelemetry({ type: 'job', ...subject, change, detail, durationMs: ms, traceId })
  }
}
