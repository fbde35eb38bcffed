/**
 * Runs several jobs with one call of their function. It stores only what they share: their completion, or their return
 * to the queue. An ordinary `Attempt` stores anything else.
 *
 * Invariants:
 *   batch-commit-is-all-or-nothing: Its transaction aborts unless the worker still owns each job, and none is canceled.
 *   shared-failures-halve-the-batch: An error that may be the fault of one job counts against none. The jobs return to
 *     the queue together, and their records allow batches of half the size. So one bad job in n costs about 2 log n
 *     calls, and only a job that is alone can use up an attempt.
 *   batch-keeps-leases-until-return: No job is released before the function has returned, unless `Attempt` leaves its
 *     lease to that function.
 *   ordered-jobs-end-in-order: An ordered job neither completes nor fails unless those before it in its batch complete.
 *
 * Rejected alternative: halving the batch in memory, which saves the updates of the rows. The further calls would
 * escape rates and pauses, the history would miss them, and the order would need a second implementation.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { isError } from '../base/errors/is-error.ts'
import { devHooks } from '../base/world/dev-hooks.ts'
import { toDate } from '../base/world/timestamp.ts'
import { jobOperation } from '../model/jobs/job.ts'
import { classifyError, errorCodeOf, isFenced } from '../queue/classify-error.ts'
import { Endings, notReturnedError } from '../queue/endings.ts'
import { FunctionRunner } from '../queue/function-runner.ts'
import { originOf, toAttemptRecord } from '../queue/history.ts'
import { describeLostLease, unconfirmedMsMax } from '../queue/lease-duration.ts'
import type { Release } from '../queue/transitions.ts'
import { unansweredAfter } from '../queue/unanswered.ts'
import { runAround } from '../runtime/attempt-scope.ts'
import {
  type BackgroundOperation,
  startBackgroundOperation,
} from '../runtime/background/background-operation.ts'
import { describeError } from '../runtime/background/stored-values.ts'
import type { UntypedCall } from '../runtime/calls.ts'
import { lazyFunction } from '../runtime/lazy.ts'
import { currentContext } from '../telemetry/context.ts'
import type { FailedWork } from '../telemetry/events.ts'
import { parseTraceparent } from '../telemetry/trace-context.ts'
import { errorTypeOf } from '../telemetry/tracer.ts'
import { awaitQueries } from '../transaction/own-client.ts'
import { createPrepareContext } from '../transaction/prepare-context.ts'
import {
  type AnyJobContext,
  Attempt,
  type AttemptOptions,
  Completion,
  describeRepeatableWork,
  describeTransaction,
  describeWork,
  timeoutMsOf,
} from './attempt.ts'
import { noteOverdue } from './attempt-notes.ts'
import { reportChange } from './attempt-reports.ts'
import { OWN_MEMBERS, toOutcomes } from './batch-function.ts'
import type { BatchMember, StopReason } from './batch-member.ts'
import { releaseAll } from './batch-store.ts'
import { commitFenced, toWriteError, TRANSACTION_MS } from './fenced-commit.ts'
import { completeAll, type FenceForm } from './lease.ts'
import { withShortLockWaits } from './lock-waits.ts'
import { savingReceipts } from './receipts.ts'
import { encodeValue } from './values.ts'
import { WriteRetrier } from './write-retrier.ts'

/** What the function has returned for one job. `json` is missing if the value is an error or an invalid result. */
interface Returned {
  readonly member: BatchMember
  readonly value: unknown
  readonly json?: string | null
}

/** Rolls back a transaction in which some jobs have not succeeded. */
class PartialFailure extends Error {}

/** One call of the function. Call `run` once. */
export class Batch {
  readonly #members: readonly BatchMember[]
  readonly #first: BatchMember
  /** Those of the first job. All jobs have the same runtime and declaration. */
  readonly #options: AttemptOptions
  readonly #work: FailedWork
  readonly #operation: BackgroundOperation
  readonly #runner: FunctionRunner
  readonly #retrier: WriteRetrier
  readonly #endings = new Endings()
  readonly #canceled = new Set<BatchMember>()
  /** True if the function has returned `complete` without awaiting anything, so that a rollback undoes all of it. */
  #isOneTransaction = false

  constructor(members: readonly [BatchMember, ...BatchMember[]]) {
    const { runtime, job, claimed } = members[0].options
    const tenant = claimed.tenant || undefined
    const traceparents = new Set(members.map(({ options }) => options.claimed.context.traceparent))
    this.#members = members
    this.#first = members[0]
    this.#options = members[0].options
    this.#work = { ...describeWork(job), id: claimed.id, tenant, attempt: claimed.attempt }
    this.#retrier = new WriteRetrier(runtime, claimed.id)
    this.#runner = new FunctionRunner(runtime, `a batch of job '${job.name}'`, claimed.id, {
      onCalled: () => members.forEach(({ slot }) => slot.functions.onCalled()),
      onReturned: () => members.forEach(({ slot }) => slot.functions.onReturned()),
      onOverdue: (error) => this.#onOverdue(error),
    })
    this.#operation = startBackgroundOperation(runtime, {
      kind: 'jobs',
      operation: jobOperation(runtime.work.name, job),
      spanName: `job ${job.name}`,
      attributes: {
        'holdfast.job.id': claimed.id,
        'messaging.batch.message_count': members.length,
      },
      link: [...traceparents].flatMap((each) => parseTraceparent(each) ?? []),
      work: this.#work,
      principal: claimed.context.principal,
      tenant,
      workRow: { ...members[0].lease, context: {}, isShared: true },
      deadline: undefined,
    })
    for (const member of members)
      member.forwardInterruptions((reason) => this.#interrupt(member, reason))
  }

  /** Ends each member. It never rejects. */
  async run(): Promise<void> {
    try {
      await this.#operation.run(() =>
        runAround(this.#options.runtime, this.#work, (refusal) => this.#run(refusal)),
      )
    } catch (error) {
      for (const member of this.#members) member.abort(error)
    } finally {
      this.#retrier.close()
      this.#operation.end()
    }
  }

  /** The cancellation of some jobs does not stop the others. The fence finds it. */
  #interrupt(member: BatchMember, reason: StopReason): void {
    if (reason === 'handover' && member === this.#first) this.#retrier.giveUpSoon()
    if (reason === 'canceled' && this.#canceled.add(member).size < this.#members.length) return
    this.#operation.run(() => this.#runner.interrupt(reason))
  }

  async #run(refusal: HoldfastError | undefined): Promise<void> {
    if (refusal !== undefined) {
      await Promise.all(
        this.#members.map((each) => this.#leave(each, (own) => own.refuse(refusal))),
      )
      return
    }
    if (!(await this.#mayStart())) return returnUnstarted(this.#members)
    let finish: () => Promise<void>
    try {
      const returned = this.#accept(await this.#call())
      finish = await (returned instanceof Completion
        ? this.#commit(returned)
        : this.#complete(returned))
    } catch (thrown) {
      finish = () => this.#endAll(thrown instanceof Completion ? notReturnedError() : thrown)
    }
    await finish()
  }

  /** These are the conditions under which an `Attempt` starts. */
  async #mayStart(): Promise<boolean> {
    const { runtime, job } = this.#options
    await this.#first.slot.functions.admit()
    if (this.#elapsedMs() >= unconfirmedMsMax(runtime))
      for (const { slot } of this.#members)
        if (job.rate !== undefined || !(await slot.confirmLease())) return false
    const isInterrupted = this.#runner.interruptions.size + this.#canceled.size > 0
    return !isInterrupted && runtime.shutdown?.deadline === undefined
  }

  #call(): Promise<unknown> {
    const { job, calls } = this.#options
    for (const { options } of this.#members) calls.assertMayStart?.(describeRepeatableWork(options))
    const context = this.#createContext()
    devHooks.onValues?.(currentContext()?.trace, { input: this.#members.map(({ input }) => input) })
    for (const { options } of this.#members)
      reportChange(
        options,
        this.#operation.traceId,
        'started',
        Math.max(0, options.claimed.waitedMs),
      )
    const work = () => {
      // The function was declared for this job's schemas, contract and database.
      const result = job.batch?.run(context as never)
      this.#isOneTransaction = result instanceof Completion
      return awaitQueries(result)
    }
    const returned = this.#runner.run(work, job.timeoutMs)
    for (const member of this.#members) member.markStarted()
    return returned
  }

  #createContext(): object {
    const items = this.#members.map(({ options, input }) => {
      const { id, idempotencyKey, attempt, context } = options.claimed
      const scheduledAt = context.slotMs === undefined ? undefined : toDate(context.slotMs)
      const call = lazyFunction(() => this.#operation.run(() => this.#createCall(options)))
      return { id, input, idempotencyKey, attempt, scheduledAt, call }
    })
    const complete: AnyJobContext['complete'] = (work, options) =>
      this.#endings.add(new Completion(work, options))
    const context = this.#createPrepareContext(this.#options)
    const own = { items, tenant: this.#work.tenant, complete }
    return Object.assign(context, OWN_MEMBERS, this.#endings.context, own)
  }

  #createCall(options: AttemptOptions): UntypedCall {
    return Reflect.get(this.#createPrepareContext(options), 'call')
  }

  #createPrepareContext(options: AttemptOptions): object {
    const { runtime, calls } = options
    const { abort } = this.#runner
    const saveReceipts = savingReceipts(options, (write) => this.#retrier.persist(write))
    const call = lazyFunction(() =>
      calls.bind(abort, describeRepeatableWork(options), saveReceipts),
    )
    const deadline = { remainingMs: () => TRANSACTION_MS.max }
    return createPrepareContext({}, call, abort, { runtime, deadline })
  }

  /** Like `Endings.accept`, but an ending can also be the element of one job. */
  #accept(returned: unknown): unknown {
    if (Array.isArray(returned) && returned.includes(this.#endings.created))
      this.#endings.created = undefined
    return this.#endings.accept(returned)
  }

  async #readReturned(returned: unknown): Promise<readonly Returned[]> {
    const { job } = this.#options
    const values = toOutcomes(job, returned, this.#members.length)
    if (values.length === 0)
      return this.#members.map((member) => ({ member, value: undefined, json: null }))
    return Promise.all(
      this.#members.map(async (member, index) => {
        const value = values[index]
        if (isError(value)) return { member, value }
        // The attempt that gets an invalid result meets the same error, and stores it.
        const json = await encodeValue(job, 'result', value).catch(() => undefined)
        return json === undefined ? { member, value } : { member, value, json }
      }),
    )
  }

  /** Completes the jobs that have succeeded without a transaction. Returns the function that ends all members. */
  async #complete(returned: unknown): Promise<() => Promise<void>> {
    const all = await this.#readReturned(returned)
    const { succeeded, failed, undone } = sortOut(all, { isRolledBack: false })
    const database = withShortLockWaits(this.#options.runtime.database)
    try {
      if (succeeded.length > 0)
        await this.#retrier.persist(() => database.queryAll([this.#toFence(succeeded, 'update')]))
    } catch (error) {
      if (!isFenced(error) || this.#first.orderedKey !== undefined) throw toWriteError(error)
      // A job was canceled, which is no reason to repeat the work of the others.
      return () => this.#endEach({ succeeded: [], failed: all, undone: [] })
    }
    return () => this.#endEach({ succeeded, failed, undone })
  }

  /** Commits the transaction of `complete`. Returns the function that ends all members. */
  async #commit({ work, options }: Completion): Promise<() => Promise<void>> {
    const { runtime, job } = this.#options
    let all: readonly Returned[] = []
    const commit = () =>
      commitFenced(runtime, {
        lease: this.#first.lease,
        batch: this.#members.map(({ lease }) => lease),
        timeoutMs: timeoutMsOf(job, options),
        ...describeTransaction(job, 'complete'),
        work: async (_, context) => {
          // A transaction that is repeated decides again.
          this.#endings.created = undefined
          const returned = this.#accept(await awaitQueries(work(context as never)))
          if (returned instanceof Completion) throw notReturnedError()
          all = await this.#readReturned(returned)
          if (all.some(({ json }) => json === undefined)) throw new PartialFailure()
        },
        save: (_, form) => [this.#toFence(all, form)],
      })
    try {
      await this.#retrier.persist(commit)
    } catch (error) {
      if (!(error instanceof PartialFailure)) throw error
      return () => this.#endEach(sortOut(all, { isRolledBack: true }))
    }
    return () => this.#endEach({ succeeded: all, failed: [], undone: [] })
  }

  #toFence(succeeded: readonly Returned[], form: FenceForm): ReturnType<typeof completeAll> {
    const results = succeeded.map(({ member, json }) => [member.lease.id, json ?? null] as const)
    return completeAll(this.#first.lease, results, form)
  }

  async #endEach({ succeeded, failed, undone }: Sorted): Promise<void> {
    const durationMs = this.#elapsedMs()
    for (const { member } of succeeded) {
      reportChange(member.options, this.#operation.traceId, 'completed', durationMs)
      member.end({ status: 'completed', isFailure: false })
    }
    if (failed.length + undone.length === 0) return
    const detail = 'another job of its batch has not succeeded'
    await Promise.all([
      ...failed.map(({ member, value }) =>
        this.#conclude(member, () =>
          isError(value) ? Promise.reject(value) : Promise.resolve(value),
        ),
      ),
      this.#halve(
        undone.map(({ member }) => member),
        new HoldfastError('HF_JOB_INTERRUPTED', { detail }),
      ),
    ])
  }

  /** Ends all members after an error that the function has not attributed to one of them. */
  async #endAll(thrown: unknown): Promise<void> {
    const code = errorCodeOf(thrown)
    const errorClass = classifyError(thrown)
    if (code !== 'HF_RETRY_REQUESTED') this.#operation.end(errorTypeOf(thrown))
    const appliesToEach =
      errorClass === 'postponed' ||
      errorClass === 'waiting' ||
      code === 'HF_OUTCOME_UNKNOWN' ||
      this.#runner.state === 'abandoned'
    if (appliesToEach) {
      const rethrow = () => Promise.reject(thrown)
      await Promise.all(this.#members.map((each) => this.#conclude(each, rethrow)))
      return
    }
    if (errorClass !== 'interrupted' && code !== 'HF_FAIL_REQUESTED')
      this.#operation.report(thrown, { code, isFinal: false })
    await this.#halve(this.#members, thrown)
  }

  /** Enforces shared-failures-halve-the-batch. */
  #halve(members: readonly BatchMember[], error: unknown): Promise<void> {
    const { runtime, job } = this.#options
    const { traceId } = this.#operation
    const origin = originOf(runtime, error, traceId)
    const durationMs = this.#elapsedMs()
    const toRelease = ({ options: { claimed } }: BatchMember): Release => {
      const times = { attempt: claimed.attempt, startedAtMs: claimed.nowMs, durationMs }
      const record = {
        ...toAttemptRecord(error, times, origin),
        unansweredSinceMs: this.#isOneTransaction
          ? claimed.unansweredSinceMs
          : unansweredAfter(claimed.unansweredSinceMs, error, claimed.nowMs),
        keyRetentionMs: job.keyRetentionMs,
        batchLimit: Math.ceil(this.#members.length / 2),
      }
      return { status: 'ready', code: record.code, record }
    }
    return returnToQueue(members, toRelease, this.#retrier, traceId)
  }

  /** Lets an ordinary attempt store what the function has returned or thrown for one job. */
  #conclude(member: BatchMember, returned: () => Promise<unknown>): Promise<void> {
    return this.#leave(member, (attempt) => attempt.conclude(member.input, returned))
  }

  #leave(
    member: BatchMember,
    end: (attempt: Attempt) => ReturnType<Attempt['run']>,
  ): Promise<void> {
    const call = { runner: this.#runner, operation: this.#operation }
    const attempt = new Attempt(member.options, member.slot, call)
    return member.leaveTo(attempt, () => end(attempt))
  }

  #onOverdue(reason: HoldfastError): void {
    this.#operation.report(reason, { code: reason.code })
    for (const { slot, lease, options } of this.#members) {
      slot.functions.onOverdue()
      // The next report tries again.
      noteOverdue(options.runtime.database, lease, describeError(reason)).catch(() => undefined)
    }
  }

  #elapsedMs(): number {
    const { runtime, claimedMs } = this.#options
    return runtime.world.clock.monotonicMs() - claimedMs
  }
}

/** The jobs that complete, those that get their own outcome, and those that have to run again. */
type Sorted = Readonly<Record<'succeeded' | 'failed' | 'undone', readonly Returned[]>>

/** Enforces ordered-jobs-end-in-order. */
function sortOut(all: readonly Returned[], { isRolledBack }: { isRolledBack: boolean }): Sorted {
  const stoppedKeys = new Set<string | undefined>()
  const sorted = Object.groupBy(all, ({ member: { orderedKey }, json }) => {
    if (orderedKey !== undefined && stoppedKeys.has(orderedKey)) return 'undone'
    if (json !== undefined && !isRolledBack) return 'succeeded'
    stoppedKeys.add(orderedKey)
    return json === undefined ? 'failed' : 'undone'
  })
  return { succeeded: [], failed: [], undone: [], ...sorted }
}

/** Returns jobs of one claim and tenant to the queue, whose function has not been called. It never rejects. */
export async function returnUnstarted(members: readonly BatchMember[]): Promise<void> {
  const [first] = members
  if (first === undefined) return
  const retrier = new WriteRetrier(first.options.runtime, first.lease.id)
  first.forwardInterruptions((reason) => reason === 'handover' && retrier.giveUpSoon())
  try {
    await returnToQueue(members, () => ({ status: 'ready' }), retrier, undefined)
  } catch (error) {
    for (const member of members) member.abort(error)
  } finally {
    retrier.close()
  }
}

async function returnToQueue(
  members: readonly BatchMember[],
  toRelease: (member: BatchMember) => Release,
  retrier: WriteRetrier,
  traceId: string | undefined,
): Promise<void> {
  const [first] = members
  if (first === undefined) return
  const { runtime } = first.options
  const releases = new Map(members.map((each) => [each.lease.id, toRelease(each)]))
  const statuses = await retrier.persist(() =>
    releaseAll(withShortLockWaits(runtime.database), first.lease, releases),
  )
  for (const member of members) {
    const status = statuses.get(member.lease.id)
    if (status === undefined)
      reportChange(
        member.options,
        traceId,
        'lease-lost',
        undefined,
        describeLostLease(runtime, false),
      )
    else reportChange(member.options, traceId, status === 'canceled' ? 'canceled' : 'postponed')
    member.end({ status, isFailure: false })
  }
}
