/**
 * Runs one attempt of a claimed job. The rules that it shares with steps and events are in `core/queue`.
 *
 * Invariants:
 *   attempt-keeps-lease-until-return: An attempt keeps its lease until its function has returned, so that the next one
 *     does not overlap it. A function that has been abandoned keeps a lease too, but can commit nothing more.
 *   single-attempt-never-restarts: With `maxAttempts: 1`, the function is not called if the stored state says that a
 *     start was interrupted. The claim is committed before the call, so no start can escape that record.
 *   unknown-commit-ends-the-attempt: If it is unknown whether a transaction has committed, the attempt ends. The next
 *     one reads the stored checkpoint.
 *   returned-job-repeats-only-commit: Once the function has returned, an unavailable database or a timeout repeats only
 *     the commit.
 */
import type { Code } from '../base/errors/code.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { durationMs } from '../base/time/duration.ts'
import { devHooks } from '../base/world/dev-hooks.ts'
import { toDate } from '../base/world/timestamp.ts'
import { assertOutsideTransaction } from '../db/transaction-context.ts'
import { findDatabaseError } from '../db/sqlstate.ts'
import type { Transaction } from '../db/database.ts'
import {
  type BackgroundOperation,
  startBackgroundOperation,
} from '../runtime/background/background-operation.ts'
import { describeError } from '../runtime/background/stored-values.ts'
import { runAround } from '../runtime/attempt-scope.ts'
import { lazyFunction } from '../runtime/lazy.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { awaitQueries } from '../transaction/own-client.ts'
import {
  afterAttempt,
  park,
  parkOnlyStart,
  parkUnknown,
  type RetryState,
} from '../queue/retries.ts'
import { type AttemptRecord, originOf, toAttemptRecord } from '../queue/history.ts'
import type { ClaimedItem, Outcome, Slot, WorkAttempt } from '../queue/kind.ts'
import { classifyError, errorCodeOf, isFenced, isInterruption } from '../queue/classify-error.ts'
import { describeLostLease, leaseMsOf, unconfirmedMsMax } from '../queue/lease-duration.ts'
import { Endings, notReturnedError } from '../queue/endings.ts'
import { FunctionRunner, type RunnerListener, InterruptedError } from '../queue/function-runner.ts'
import { holdForFunction } from '../queue/abandoned-functions.ts'
import {
  INTERRUPTIONS_MAX,
  interruptedTooOftenError,
  isRetriedAfterCrashes,
} from '../queue/interruptions.ts'
import { release, type Release } from '../queue/transitions.ts'
import { KEY_EXPIRED, keyExpiryMs, unansweredAfter } from '../queue/unanswered.ts'
import { assertKnownOptions } from '../model/options.ts'
import type { AttemptEnding } from '../model/attempt-ending.ts'
import type { EventGroup } from '../model/event.ts'
import { type Job, jobOperation } from '../model/jobs/job.ts'
import type { JobContext, JobTransactionOptions } from '../model/jobs/job-context.ts'
import type { Principal } from '../model/principal.ts'
import type { Calls, RepeatableWork, UntypedCall } from '../runtime/calls.ts'
import { createPrepareContext } from '../transaction/prepare-context.ts'
import { captureContext, currentContext } from '../telemetry/context.ts'
import { createLogger } from '../telemetry/logger.ts'
import { errorTypeOf } from '../telemetry/tracer.ts'
import type { FailedWork, JobChange } from '../telemetry/events.ts'
import { parseTraceparent } from '../telemetry/trace-context.ts'
import { judgeProposal, parkRefused } from './assumed-results.ts'
import { type AttemptCounts, countInterruption, noteOverdue, setCountSql } from './attempt-notes.ts'
import { reportChange } from './attempt-reports.ts'
import { findKeyChange, type KeyChange } from './current-key.ts'
import type { JobParent } from './enqueue.ts'
import { commitFenced, toWriteError, TRANSACTION_MS } from './fenced-commit.ts'
import { fence, type FencedChange, type JobLease, toCompletion } from './lease.ts'
import { withShortLockWaits } from './lock-waits.ts'
import type { MissedSlots } from './missed-slots.ts'
import type { AttemptStatistics } from './statistics.ts'
import { decodeValue, encodeProgress, encodeValue, fillInput, jobValues } from './values.ts'
import { dropProposalSql, type Proposal } from './proposals.ts'
import { correctRetention } from './retention.ts'
import { RELEASE_KEY_SQL } from './unique-keys.ts'
import { CANCELED_UNANSWERED } from './unknown-outcome.ts'
import { WriteRetrier } from './write-retrier.ts'
import { savingReceipts } from './receipts.ts'

/** The context of a job's function, without the types of its declaration. */
export type AnyJobContext = JobContext<EventGroup, unknown, unknown, unknown, unknown>

/** A job that this process has claimed. `tables.ts` describes the columns. */
export interface ClaimedJob extends ClaimedItem {
  readonly idempotencyKey: string
  readonly uniqueKey: string | null
  readonly input: string | null
  readonly checkpoint: string | null
  readonly context: AttemptCounts & {
    readonly traceparent?: string
    readonly principal?: Principal
    readonly origins?: string
    readonly slotMs?: number
    /** Identifies the schedule to which an encrypted input is bound. */
    readonly schedule?: string
    /** Set while the job stands for the missed slots of a schedule. */
    readonly missed?: MissedSlots
    /** The ID of the job that has taken over the later ones (`catch-up.ts`). */
    readonly follower?: string
    /** True if the SQL function `hf.enqueue` has stored the input. */
    readonly isUnparsed?: boolean
    /** True if it has a place in the order of its key (`order.ts`). */
    readonly isOrdered?: boolean
    /** The `priority` with which a run was started, unless that is 0. */
    readonly priority?: number
    /** Set if it was started from a declaration without `run` (`retention.ts`). */
    readonly assumedRetentionMs?: number
    /** The result that an operator has given. */
    readonly proposal?: Proposal
  }
  readonly parent: JobParent | null
  readonly commits: number
  readonly finalError: string | null
  /** True if a cancellation has come too late for an earlier attempt. */
  readonly isUnwanted: boolean
  /** The start of the first inconclusive attempt that nothing has settled. */
  readonly unansweredSinceMs: number | null
  /** The most jobs of a batch that it may be in, or null for any number. */
  readonly batchLimit: number | null
  readonly runId: string | null
  readonly wakes: number
  readonly error: string | null
  /** The latest record of the row's history, if it is a run. */
  readonly lastRecord: AttemptRecord | null
  readonly enqueuedAtMs: number
  /** The place that a run has had in the line of a quota, if it has not waited for anything else since. */
  readonly queuedAtMs: number | null
}

/** What an attempt needs from its worker. */
export interface AttemptOptions {
  /** In a sharded service, that of the job's bucket. */
  readonly runtime: Runtime
  readonly calls: Calls
  readonly job: Job
  readonly claimed: ClaimedJob
  /** Why the values of `claimed` could not be decrypted. The attempt then runs nothing. */
  readonly unreadable?: HoldfastError
  /** A monotonic time before the claim. */
  readonly claimedMs: number
  readonly statistics: AttemptStatistics | undefined
}

/** The call of a batch, of which an attempt only stores the outcome for one job. */
interface SharedCall {
  readonly runner: FunctionRunner
  readonly operation: BackgroundOperation
}

type Work<T> = (context: never) => T | PromiseLike<T>

/** One of the job's transactions. `work` returns what its fence saves. */
interface JobTransaction {
  readonly name: 'transaction' | 'complete' | 'onFailed'
  readonly timeoutMs: number
  readonly work: (context: object) => Promise<FencedChange>
}

/** The value of `complete`. */
export class Completion implements AttemptEnding {
  readonly '~ending' = true
  readonly work: Work<unknown>
  readonly options: JobTransactionOptions | undefined

  constructor(work: Work<unknown>, options: JobTransactionOptions | undefined) {
    this.work = work
    this.options = options
  }
}

/** A job holds its slot while it waits to repeat `complete`, so the delays of its `retry` are cut to this. */
const COMMIT_DELAY_MS_MAX = 30_000

/** Selects the job that waits behind the started one with the unique key `$1`. */
const SELECT_FOLLOWER =
  'select from hf.job where unique_key = $1 and started_at is null and expires_at is null'

/**
 * Locks the started job with the unique key `$1`. It fails while a transaction that replaces the job is open
 * (replacement-locks-the-running-job in `enqueue.ts`), and is then repeated. Once one of those has committed, the
 * others no longer matter.
 */
const LOCK_JOB = `
  select
  from hf.job
  where unique_key = $1
    and started_at is not null
    and expires_at is null
    and not exists (${SELECT_FOLLOWER})
  for update nowait`

/** One attempt. Call `run` once, or with a `SharedCall` either `conclude` or `refuse`. */
export class Attempt implements WorkAttempt, RunnerListener {
  readonly options: AttemptOptions
  hasNewProgress = false
  readonly #slot: Slot
  readonly #work: FailedWork
  readonly #operation: BackgroundOperation
  readonly #runner: FunctionRunner
  readonly #endings = new Endings()
  readonly #retrier: WriteRetrier
  #hasStarted = false
  #started: PromiseWithResolvers<void> | undefined
  #progress: string | null = null
  #commits: number
  #checkpoint: string | null
  /** The failures that are stored in the job's row. */
  #failures: number
  /** The milliseconds from the claim until the start of the work that the next record of the history describes. */
  #recordedMs = 0
  /** The time from the claim until the last new checkpoint. */
  #advancedMs: number | undefined
  #unansweredSinceMs: number | null
  #isUnconfirmed = false
  /** True if the function has returned something invalid. Running it again would repeat its effects in vain. */
  #isResultInvalid = false
  /** The error of a transaction whose outcome is unknown (unknown-commit-ends-the-attempt). */
  #unknownCommit: HoldfastError | undefined

  constructor(options: AttemptOptions, slot: Slot, shared?: SharedCall) {
    const { runtime, job, claimed } = options
    this.options = options
    this.#slot = slot
    this.#commits = claimed.commits
    this.#checkpoint = claimed.checkpoint
    this.#failures = claimed.failures
    this.#unansweredSinceMs = this.#isOneTransaction ? null : claimed.unansweredSinceMs
    this.#runner =
      shared?.runner ?? new FunctionRunner(runtime, `job '${job.name}'`, claimed.id, this)
    this.#retrier = new WriteRetrier(runtime, claimed.id)
    this.#work = {
      ...describeWork(job),
      id: claimed.id,
      tenant: claimed.tenant || undefined,
      attempt: claimed.attempt,
    }
    this.#operation = shared
      ? partOf(shared.operation, this.#work)
      : startBackgroundOperation(runtime, {
          kind: 'jobs',
          operation: jobOperation(runtime.work.name, job),
          spanName: `job ${job.name}`,
          attributes: { 'holdfast.job.id': claimed.id, 'holdfast.attempt': claimed.attempt },
          link: parseTraceparent(claimed.context.traceparent),
          work: this.#work,
          principal: claimed.context.principal,
          tenant: claimed.tenant || undefined,
          workRow: claimed,
          deadline: undefined,
        })
  }

  get lease(): JobLease {
    const { name, tenant, id, owner, bucket } = this.options.claimed
    const leaseMs = leaseMsOf(this.options.runtime)
    return {
      name,
      tenant,
      id,
      owner,
      bucket,
      leaseMs,
      commits: this.#commits,
      progress: this.#progress,
      keyring: this.options.runtime.keyring,
    }
  }

  get started(): Promise<void> {
    return this.#hasStarted
      ? Promise.resolve()
      : (this.#started ??= Promise.withResolvers()).promise
  }

  interrupt(reason: Parameters<WorkAttempt['interrupt']>[0]): void {
    const { runtime, claimed } = this.options
    const { state, interruptions } = this.#runner
    if (reason === 'handover') this.#retrier.giveUpSoon()
    this.#isUnconfirmed ||= reason === 'unconfirmed'
    this.#operation.run(() => {
      if (reason === 'handover' && state === 'running' && !interruptions.has(reason))
        this.#runner.inScope(() =>
          createLogger(runtime).warn(
            `job ${claimed.id} is being handed over to another worker before it has finished, ` +
              `and may ${this.#startsOnlyOnce ? 'be parked' : 'run again'}`,
          ),
        )
      // A run cancels its child job in order to compensate, and does so as soon as that job has ended.
      this.#runner.interrupt(
        reason === 'canceled' && claimed.parent !== null ? 'compensating' : reason,
      )
    })
  }

  async run(): Promise<Outcome> {
    try {
      return await this.#operation.run(() =>
        runAround(this.options.runtime, this.#work, (refusal) =>
          this.#run(this.options.unreadable ?? refusal),
        ),
      )
    } finally {
      this.#retrier.close()
      this.#markStarted()
      this.#operation.end()
    }
  }

  /** Stores what the function of a batch has returned or thrown for this job. */
  async conclude(input: unknown, returned: () => Promise<unknown>): Promise<Outcome> {
    try {
      await this.#complete(await returned())
      return this.#reportCompleted()
    } catch (thrown) {
      return await this.#endWithError(input, thrown)
    } finally {
      this.#retrier.close()
    }
  }

  /** Parks the job, because the function of its batch must not be called. */
  refuse(refusal: HoldfastError): Promise<Outcome> {
    return this.#park(park(this.#retryState(), refusal), refusal).finally(() =>
      this.#retrier.close(),
    )
  }

  #markStarted(): void {
    this.#hasStarted = true
    this.#started?.resolve()
  }

  /** True for a schedule without a prepare phase. An attempt of it that does not complete has had no effect. */
  get #isOneTransaction(): boolean {
    const { schedule } = this.options.job
    return schedule !== undefined && schedule.handler.prepare === undefined
  }

  get #startsOnlyOnce(): boolean {
    return this.options.job.retry.maxAttempts === 1 && !this.#isOneTransaction
  }

  /** See no-resend-after-key-expiry in `queue/unanswered.ts`. */
  get #hasKeyExpired(): boolean {
    const { job, claimed } = this.options
    const sinceMs = this.#unansweredSinceMs
    return (
      sinceMs !== null &&
      claimed.nowMs + this.#elapsedMs() >= keyExpiryMs(sinceMs, job.keyRetentionMs)
    )
  }

  async #run(refusal: HoldfastError | undefined): Promise<Outcome> {
    const { runtime, job, claimed } = this.options
    const { proposal } = claimed.context
    if (claimed.version < 0 && proposal !== undefined && this.options.unreadable === undefined)
      return this.#settle(proposal)
    // Version 0.2 has counted crashes without storing a code.
    const lastCode = claimed.crashes > 0 ? 'HF_LEASE_EXPIRED' : claimed.errorCode
    if (
      this.#startsOnlyOnce &&
      claimed.finalError === null &&
      lastCode !== null &&
      isInterruption(lastCode)
    ) {
      const detail = `the only attempt of job '${job.name}' has ended with ${lastCode}`
      return this.#park(
        parkOnlyStart(lastCode),
        new HoldfastError('HF_OUTCOME_UNKNOWN', { detail }),
      )
    }
    // This comes after the check above, because parking replaces the code that it reads.
    if (refusal !== undefined) return this.#park(park(this.#retryState(), refusal), refusal)
    let input: unknown
    let checkpoint: unknown
    let keyChange: KeyChange | undefined
    let interruptions = 0
    try {
      const correction = correctRetention(this.options, this.#retrier)
      if (correction !== undefined) await correction
      input = await readInput(this.options, (change) => this.#write(change))
      if (claimed.checkpoint !== null)
        checkpoint = await decodeValue(job, 'checkpoint', claimed.checkpoint)
      keyChange = findKeyChange(job, claimed, input)
      if (claimed.errorCode !== null)
        interruptions = await this.#countInterruptions(claimed.errorCode)
    } catch (error) {
      return this.#park(park(this.#retryState(), error), error)
    }
    if (keyChange !== undefined) return this.#release(keyChange.release, keyChange.assignment)
    if (claimed.finalError !== null)
      return this.#fail(input, { status: 'failed', error: claimed.finalError })
    if (claimed.isUnwanted && this.#unansweredSinceMs !== null)
      return this.#parkUnknown(CANCELED_UNANSWERED)
    if (claimed.isUnwanted) return this.#release({ status: 'canceled' })
    if (interruptions >= INTERRUPTIONS_MAX) return this.#parkInterrupted()
    const admitted = this.#slot.functions.admit()
    if (admitted !== undefined) await admitted
    const isLate = this.#elapsedMs() >= unconfirmedMsMax(runtime) && !(await this.#mayStartLate())
    const isDraining = admitted !== undefined && runtime.shutdown?.deadline !== undefined
    if (isLate || isDraining || this.#runner.interruptions.size > 0)
      return this.#release({ status: 'ready' })
    if (this.#hasKeyExpired) return this.#parkUnknown(KEY_EXPIRED)
    try {
      const returned = this.#endings.accept(await this.#call(input, checkpoint))
      await (returned instanceof Completion
        ? this.#commitCompletion(returned)
        : this.#complete(returned))
    } catch (thrown) {
      return this.#endWithError(input, thrown)
    }
    return this.#reportCompleted()
  }

  #reportCompleted(): Outcome {
    this.#report('completed', this.#elapsedMs())
    return { status: 'completed', isFailure: false }
  }

  async #endWithError(input: unknown, thrown: unknown): Promise<Outcome> {
    const error =
      this.#unknownCommit ?? (thrown instanceof Completion ? notReturnedError() : thrown)
    const next = this.#afterError(error)
    if (next.code !== 'HF_RETRY_REQUESTED') this.#operation.end(errorTypeOf(error))
    const outcome = await this.#end(input, next)
    // `fail` and an invalid result are about this job, and say nothing about the circuit breaker of its key.
    return { ...outcome, isFailure: classifyError(error) === 'failed' && !this.#isResultInvalid }
  }

  /** Completes the job with an operator's result, or parks it again (`proposals.ts`). */
  async #settle(proposal: Proposal): Promise<Outcome> {
    const verdict = await judgeProposal(this.options.job, proposal)
    if ('problem' in verdict) return this.#release(parkRefused(verdict.problem), dropProposalSql())
    try {
      await this.#write(['assume', verdict.result])
    } catch {
      return this.#release({ status: 'ready' })
    }
    return this.#reportCompleted()
  }

  /**
   * A lease after the claim, another worker may have the job, and a rate no longer counts its start. A job that is
   * still leased starts anyway, because one whose input is slow to parse would otherwise never start.
   */
  async #mayStartLate(): Promise<boolean> {
    return this.options.job.rate === undefined && this.#slot.confirmLease()
  }

  #end(input: unknown, next: Release): Promise<Outcome> {
    if (this.#runner.state === 'abandoned') return this.#leaveToFunction(next)
    return next.status === 'failed' ? this.#fail(input, next) : this.#release(next)
  }

  /**
   * Keeps the job `running` for a function that has not stopped. The first claim after that function finds what has
   * been stored here, and fails or parks the job if `next` says so.
   */
  async #leaveToFunction(next: Release): Promise<Outcome> {
    const { runtime } = this.options
    const hold = holdForFunction(runtime)
    const isStored = next.status === 'failed' && (await this.#giveUp(next)) === undefined
    const code = next.status === 'parked' && { code: 'HF_JOB_INTERRUPTED' as const }
    const outcome = await this.#release(isStored ? hold : { ...next, ...code, ...hold })
    const abandoned = { database: runtime.database, returned: this.#runner.returned }
    return outcome.status === 'running' ? { ...outcome, abandoned } : outcome
  }

  onCalled(): void {
    this.#slot.functions.onCalled()
  }

  onReturned(): void {
    this.#slot.functions.onReturned()
  }

  onOverdue(reason: HoldfastError): void {
    const { database } = this.options.runtime
    this.#operation.report(reason, { code: reason.code })
    this.#slot.functions.onOverdue()
    // The next report tries again.
    noteOverdue(database, this.lease, describeError(reason)).catch(() => undefined)
  }

  /** Stores and returns the number of interrupted attempts in a row. `code` says how the last attempt has ended. */
  async #countInterruptions(code: Code): Promise<number> {
    const { context, attempt, crashes } = this.options.claimed
    if (!isInterruption(code) || isRetriedAfterCrashes(crashes, code)) return 0
    const interruptions = countInterruption(context.interruptions, attempt)
    if (interruptions !== context.interruptions)
      await this.#write(['context', JSON.stringify({ interruptions })])
    return interruptions.count
  }

  /** The count starts again, for the operator's retry. */
  #parkInterrupted(): Promise<Outcome> {
    const { job, claimed } = this.options
    const error = interruptedTooOftenError(`job '${job.name}'`)
    this.#operation.report(error, { code: error.code, hasOwnEvent: true })
    this.#operation.end(errorTypeOf(error))
    return this.#release(
      { status: 'parked', error: describeError(error), code: error.code },
      setCountSql('interruptions', { attempt: claimed.attempt - 1, count: 0 }),
    )
  }

  #parkUnknown(detail: string): Promise<Outcome> {
    return this.#park(parkUnknown(detail), new HoldfastError('HF_OUTCOME_UNKNOWN', { detail }))
  }

  /** Parks a job whose function cannot start. Workers try it again periodically, so only a new reason is reported. */
  #park(next: Release, error: unknown): Promise<Outcome> {
    if (next.error !== this.options.claimed.error)
      this.#operation.report(error, { code: next.code, hasOwnEvent: true })
    this.#operation.end(errorTypeOf(error))
    return this.#release(next)
  }

  #call(input: unknown, checkpoint: unknown): Promise<unknown> {
    const { job, claimed, calls } = this.options
    calls.assertMayStart?.(describeRepeatableWork(this.options))
    const context = this.#createContext(input, checkpoint)
    devHooks.onValues?.(currentContext()?.trace, { input })
    this.#report('started', Math.max(0, claimed.waitedMs))
    // The function was declared for this job's schemas, contract and database.
    const returned = this.#runner.run(() => job.run?.(context as never), job.timeoutMs)
    this.#markStarted()
    return returned
  }

  /** Completes the job with the result that its function has returned. */
  async #complete(result: unknown): Promise<void> {
    const json = await this.#encodeResult(result)
    const isApplied = await this.#slot.complete(toCompletion(this.lease, json))
    if (!isApplied) await this.#write(['complete', json])
  }

  /** Completes the job in the transaction that its function has returned. */
  async #commitCompletion({ work, options }: Completion): Promise<unknown> {
    let timeoutMs: number
    try {
      timeoutMs = timeoutMsOf(this.options.job, options)
    } catch (error) {
      this.#rejectResult(error)
    }
    const transaction: JobTransaction = {
      name: 'complete',
      timeoutMs,
      work: async (context) => {
        // A transaction that is repeated decides again.
        this.#endings.created = undefined
        const result = this.#endings.accept(await awaitQueries(work(context as never)))
        if (result instanceof Completion) throw notReturnedError()
        return ['complete', await this.#encodeResult(result)]
      },
    }
    for (;;) {
      try {
        return await this.#commitLast(transaction)
      } catch (error) {
        await this.#countTimeout(error)
      }
    }
  }

  /**
   * Stores a timeout of `complete` as a failure, and waits for its retry (returned-job-repeats-only-commit). Throws if
   * there is none.
   */
  async #countTimeout(error: unknown): Promise<void> {
    if (!isHoldfastError(error, 'HF_ATTEMPT_TIMEOUT')) throw error
    const { due } = afterAttempt(this.#retryState(), error, 'failed')
    if (due?.inMs === undefined) throw error
    const record = this.#toRecord(error)
    this.#operation.report(error)
    await this.#write(['countFailure', record.message, this.#failures + 1, JSON.stringify(record)])
    this.#failures += 1
    this.#report('retrying', record.durationMs, record.message)
    const mayRetry = await this.#retrier.sleep(Math.min(due.inMs, COMMIT_DELAY_MS_MAX))
    this.#recordedMs = this.#elapsedMs()
    if (!mayRetry) throw new InterruptedError(`job '${this.options.job.name}'`, 'handover')
    // A job that has been canceled meanwhile does not run its slow statement again.
    await this.#write(['lock'])
  }

  #encodeResult(result: unknown): Promise<string | null> | null {
    const { job } = this.options
    if (result === undefined && job.result === undefined) return null
    return encodeValue(job, 'result', result).catch((error: unknown) => this.#rejectResult(error))
  }

  #rejectResult(error: unknown): never {
    this.#isResultInvalid = true
    throw error
  }

  /** Reports the error that has ended the attempt, and decides what follows. */
  #afterError(error: unknown): Release {
    const record = this.#toRecord(error)
    const { code, message } = record
    if (code === 'HF_OUTCOME_UNKNOWN') {
      this.#operation.report(error, { code: 'HF_JOB_INVALID', isFinal: true })
      return { status: 'parked', error: message, code, record }
    }
    const errorClass = this.#isResultInvalid ? 'permanent' : classifyError(error)
    const next = afterAttempt(this.#retryState(), error, errorClass)
    const isAbandoned = this.#runner.state === 'abandoned'
    if (isAbandoned || (next.isFailure === true && code !== 'HF_FAIL_REQUESTED'))
      this.#operation.report(error, { code, isFinal: next.status === 'failed' })
    else if (
      next.status === 'failed' ||
      (next.status === 'parked' && !this.#runner.interruptions.has('canceled'))
    )
      this.#operation.report(error, { code: next.code, hasOwnEvent: true })
    return { ...next, record }
  }

  /** Records the final failure. If `onFailed` throws, the job is parked, and only `onFailed` runs again. */
  async #fail(input: unknown, failure: Release): Promise<Outcome> {
    const { job, claimed } = this.options
    const isOutcomeUnknown = this.#unansweredSinceMs !== null
    const subject = { id: claimed.id, tenant: claimed.tenant || undefined, input, isOutcomeUnknown }
    const { onFailed } = job
    if (onFailed === undefined && claimed.finalError === null) return this.#release(failure)
    const { error = '', record } = failure
    const instead = record === undefined ? undefined : await this.#giveUp(failure)
    if (instead !== undefined) return this.#release(instead)
    try {
      await this.#commitLast({
        name: 'onFailed',
        timeoutMs: TRANSACTION_MS.default,
        async work(context) {
          await awaitQueries(onFailed?.({ ...context, ...subject, error } as never))
          return ['fail', onFailed !== undefined]
        },
      })
    } catch (cause) {
      if (!isFenced(cause))
        this.#operation.report(cause, {
          code: errorCodeOf(cause),
          isFinal: claimed.finalError !== null,
        })
      const parked = park(this.#retryState(), cause)
      return this.#release({ ...parked, error: `onFailed: ${parked.error}` })
    }
    this.#report('failed', this.#elapsedMs(), error)
    return { status: 'failed', isFailure: false }
  }

  /** Stores the final error. If that fails, it returns how the job has to be released instead. */
  async #giveUp({ error = '', isFailure = false, record }: Release): Promise<Release | undefined> {
    const failures = this.#failures + Number(isFailure)
    try {
      await this.#write(['giveUp', error, failures, JSON.stringify(record)])
      return undefined
    } catch (cause) {
      // Without `final_error`, the next claim would call the function, so the attempt counts as interrupted.
      const next = afterAttempt(this.#retryState(), cause, 'interrupted')
      return { ...next, status: next.status === 'failed' ? 'ready' : next.status, record }
    }
  }

  async #release(next: Release, ...given: readonly string[]): Promise<Outcome> {
    const { runtime, job, claimed } = this.options
    const { database } = runtime
    const mayBeReplaced =
      job.onDuplicate === 'replace' && claimed.uniqueKey !== null && next.status === 'scheduled'
    const releaseUnlessReplaced = async (tx: Transaction): Promise<Outcome['status']> => {
      const [, follower] = await tx.queryAll([
        { text: LOCK_JOB, params: [claimed.uniqueKey] },
        { text: SELECT_FOLLOWER, params: [claimed.uniqueKey] },
      ])
      const status = follower?.rowCount === 0 ? next.status : 'canceled'
      return release(tx, 'job', this.lease, { ...next, status })
    }
    const isUnknown = next.status === 'parked' && next.code === 'HF_OUTCOME_UNKNOWN'
    const assignments = isUnknown ? [...given, RELEASE_KEY_SQL] : given
    const status = await this.#retrier.persist(() =>
      mayBeReplaced
        ? database.transaction({ timeoutMs: TRANSACTION_MS.default }, releaseUnlessReplaced)
        : release(withShortLockWaits(database), 'job', this.lease, next, ...assignments),
    )
    const isFinal = status === 'failed' || status === 'canceled' || status === 'parked'
    const retry = next.isFailure === true ? 'retrying' : 'postponed'
    if (status === undefined)
      this.#report('lease-lost', this.#elapsedMs(), describeLostLease(runtime, this.#isUnconfirmed))
    else
      this.#report(isFinal ? status : retry, this.#elapsedMs(), next.error || undefined, next.code)
    return { status, isFailure: false }
  }

  #createContext(input: unknown, checkpoint: unknown): AnyJobContext {
    const { runtime, claimed } = this.options
    const { id, idempotencyKey, attempt } = claimed
    const transaction: AnyJobContext['transaction'] = captureContext()((work, options) =>
      this.#transaction(work, options),
    )
    const own = {
      id,
      tenant: claimed.tenant || undefined,
      input,
      checkpoint,
      scheduledAt:
        claimed.context.slotMs === undefined ? undefined : toDate(claimed.context.slotMs),
      // `createPrepareContext` sets it.
      principal: undefined,
      idempotencyKey,
      attempt,
      transaction,
      saveCheckpoint: (value) => transaction(({ saveCheckpoint }) => saveCheckpoint(value)),
      progress: (progress) => {
        this.#progress = encodeProgress(progress, this.lease)
        this.hasNewProgress = true
        this.#slot.onProgress(claimed.id)
      },
      complete: (work, options) => this.#endings.add(new Completion(work, options)),
      ...this.#endings.context,
    } satisfies Partial<AnyJobContext>
    const scope = { runtime, deadline: { remainingMs: () => TRANSACTION_MS.max } }
    const call = lazyFunction(() => this.#createCall())
    return createPrepareContext(own, call, this.#runner.abort, scope)
  }

  #createCall(): UntypedCall {
    const saveReceipts = savingReceipts(this.options, (write) => this.#retrier.persist(write))
    return this.options.calls.bind(
      this.#runner.abort,
      describeRepeatableWork(this.options),
      saveReceipts,
    )
  }

  /** Commits a transaction of the running function. After a timeout or at a shutdown, it can still save its work. */
  async #transaction<T>(given: Work<T>, options: JobTransactionOptions | undefined): Promise<T> {
    const { runtime, job } = this.options
    const runner = this.#runner
    assertOutsideTransaction("the job's `transaction` or `saveCheckpoint`")
    if (runner.state !== 'running' || runner.interruptions.has('lost')) throw runner.refuse()
    const { created } = this.#endings
    let value: T | undefined
    const work = async (context: object): Promise<FencedChange> => {
      // A transaction that is repeated after a conflict decides again.
      this.#endings.created = created
      let saved: Promise<string | null> | undefined
      const saveCheckpoint = (checkpoint: unknown): Promise<unknown> => {
        saved = encodeValue(job, 'checkpoint', checkpoint)
        // It is awaited below even if the application forgets to.
        saved.catch(() => undefined)
        return saved
      }
      value = await awaitQueries(given({ ...context, saveCheckpoint } as never))
      return saved ? ['checkpoint', await saved] : ['commit']
    }
    try {
      const [kind, json] = await this.#retrier.persist(
        async (previous) => {
          // While the job's row is locked, the callback would only be rolled back again.
          if (isHoldfastError(previous, 'HF_DB_LOCK_TIMEOUT'))
            await withShortLockWaits(runtime.database).queryAll([fence(this.lease, ['lock'])])
          return this.#commit({ name: 'transaction', timeoutMs: timeoutMsOf(job, options), work })
        },
        (error) =>
          findDatabaseError(error)?.effect === 'none' &&
          runner.state === 'running' &&
          runner.interruptions.size === 0,
      )
      this.#commits += 1
      if (kind === 'checkpoint' && json !== this.#checkpoint) this.#noteProgress(json)
      this.#report(kind === 'checkpoint' ? 'checkpointed' : 'committed')
      // The transaction that has committed has assigned it.
      return value as T
    } catch (error) {
      if (mayHaveCommitted(error)) this.#unknownCommit = error
      else if (!isFenced(error)) throw error
      this.interrupt('lost')
      throw this.#unknownCommit ?? runner.createError()
    }
  }

  /** See checkpoints-restart-key-retention in `unknown-outcome.ts`. */
  #noteProgress(checkpoint: string | null): void {
    this.#checkpoint = checkpoint
    this.#advancedMs = this.#elapsedMs()
    this.#unansweredSinceMs &&= Math.round(this.options.claimed.nowMs + this.#advancedMs)
  }

  /** Commits the transaction that ends the job. A repetition first stores its cause, which also checks the lease. */
  #commitLast(transaction: JobTransaction): Promise<unknown> {
    return this.#retrier.persist((previous) =>
      previous === undefined
        ? this.#commit(transaction)
        : this.#write(['extend', 0, describeError(previous)]).then(() => this.#commit(transaction)),
    )
  }

  #commit({ name, timeoutMs, work }: JobTransaction): Promise<FencedChange> {
    const { runtime, job } = this.options
    return commitFenced(runtime, {
      lease: this.lease,
      timeoutMs,
      ...describeTransaction(job, name),
      work: (_, context) => work(context),
      save: (change, form) => [fence(this.lease, change, form)],
    })
  }

  /** Saves a change without a transaction of the application. */
  async #write(change: FencedChange): Promise<void> {
    const database = withShortLockWaits(this.options.runtime.database)
    try {
      await this.#retrier.persist(() => database.queryAll([fence(this.lease, change)]))
    } catch (error) {
      throw toWriteError(error)
    }
  }

  #retryState(): RetryState {
    const { job, claimed, runtime } = this.options
    const { retryingMs, retriedMs } = claimed
    const isFirst =
      (retryingMs === null || this.#advancedMs !== undefined) && this.#failures === claimed.failures
    return {
      retry: job.retry,
      failures: this.#failures,
      retryingMs: isFirst ? 0 : (retryingMs ?? 0) + this.#elapsedMs(),
      retriedMs: isFirst ? 0 : retriedMs + this.#elapsedMs(),
      jitter: (1 + runtime.world.random.float()) / 2,
      hasUsedOnlyStart: this.#startsOnlyOnce,
    }
  }

  /** Notes whether the attempt was conclusive, and returns its record. */
  #toRecord(error: unknown): AttemptRecord {
    const { runtime, job, claimed } = this.options
    const sentAtMs = claimed.nowMs + (this.#advancedMs ?? 0)
    if (!this.#isOneTransaction)
      this.#unansweredSinceMs = unansweredAfter(this.#unansweredSinceMs, error, sentAtMs)
    const record = toAttemptRecord(
      error,
      {
        attempt: claimed.attempt,
        startedAtMs: claimed.nowMs + this.#recordedMs,
        durationMs: this.#elapsedMs() - this.#recordedMs,
      },
      originOf(runtime, error, this.#operation.traceId),
    )
    const { keyRetentionMs } = job
    return { ...record, unansweredSinceMs: this.#unansweredSinceMs, keyRetentionMs }
  }

  #elapsedMs(): number {
    return this.options.runtime.world.clock.monotonicMs() - this.options.claimedMs
  }

  #report(change: JobChange, ms?: number, detail?: string, code?: Code): void {
    reportChange(this.options, this.#operation.traceId, change, ms, detail, code)
  }
}

/**
 * Parses the input of a claimed job. Schedules and SQL enqueue without parsing, so such a job first stores the defaults
 * of its input with `write`.
 */
export function readInput(
  { job, claimed }: AttemptOptions,
  write: (change: FencedChange) => Promise<unknown>,
): Promise<unknown> {
  const { input, version, context } = claimed
  const isParsed = context.slotMs === undefined && context.isUnparsed !== true
  if (isParsed) return decodeValue(job, 'input', input, version)
  return fillInput(job, input, version).then(async (filled) => {
    if (filled === undefined) return decodeValue(job, 'input', input, version)
    await write(['input', filled, job.version])
    return decodeValue(job, 'input', filled)
  })
}

/** Returns what the idempotency keys of a job's calls are derived from. */
export function describeRepeatableWork({ runtime, job, claimed }: AttemptOptions): RepeatableWork {
  return {
    scope: `job:${jobOperation(runtime.work.name, job)}`,
    id: claimed.idempotencyKey,
    isResumable: job.checkpoint !== undefined,
  }
}

/** Returns the kind and the name under which the application has declared a job. */
export function describeWork({ name, schedule, workflow }: Job): Pick<FailedWork, 'kind' | 'name'> {
  if (workflow !== undefined) return { kind: 'workflow', name: workflow }
  return schedule === undefined ? { kind: 'job', name } : { kind: 'schedule', name: schedule.name }
}

/** Returns the operation of a batch as one job sees it. The errors name that job, and the batch ends the span. */
function partOf(operation: BackgroundOperation, work: FailedWork): BackgroundOperation {
  return {
    traceId: operation.traceId,
    run: (part) => operation.run(part),
    report: (error, details) => operation.report(error, { ...details, work }),
    end() {},
  }
}

/** Checks the options of a transaction, and returns its time limit. */
export function timeoutMsOf(job: Job, options: JobTransactionOptions = {}): number {
  assertKnownOptions('a transaction of a job', options, ['timeout'])
  const timeoutMs =
    options.timeout === undefined ? TRANSACTION_MS.default : durationMs(options.timeout)
  if (timeoutMs > (job.schedule?.timeoutMs ?? TRANSACTION_MS.max))
    throw jobValues.invalidValue('the timeout of a transaction is at most 60 seconds')
  return timeoutMs
}

/** Returns the parts of the message with which a transaction times out. */
export function describeTransaction(
  job: Job,
  name: JobTransaction['name'],
): { subject: string; advice: string } {
  if (job.schedule !== undefined)
    return {
      subject: `schedule '${job.schedule.name}'`,
      advice: "Raise it in the schedule's options",
    }
  const advice =
    name === 'onFailed'
      ? 'Enqueue another job there for longer work'
      : `Raise it to at most 60 seconds, as in \`${name}(work, { timeout: '30s' })\``
  return { subject: `\`${name}\` of job '${job.name}'`, advice }
}

function mayHaveCommitted(error: unknown): error is HoldfastError {
  if (isHoldfastError(error, 'HF_ATTEMPT_TIMEOUT')) return error.effect === 'unknown'
  return isHoldfastError(error, 'HF_DB_COMMIT_UNKNOWN')
}
