/**
 * One attempt of a claimed run. It ends when the run has finished, has to wait, or has had its turn.
 *
 * Each round saves the journal, and then begins the actions that the save has recorded. A transaction plans the next
 * round before its commit, and saves it with its own writes. If it is rolled back, the function is replayed.
 *
 * Invariants:
 *   steps-begin-after-their-save: A step or a call begins only after the save that records it.
 *   step-transaction-commits-once: A transaction commits exactly once. If that is in doubt, the next save decides it
 *     (saves-are-fenced in `store.ts`).
 *   events-cannot-block-a-commit: Events cannot keep a transaction from committing. A cancellation rolls it back. So
 *     does the run's timeout, unless the transaction is the pivot or the last step.
 *   returned-step-repeats-only-save: Once a step has returned, trouble with the database repeats only the save.
 */
import { AsyncResource } from 'node:async_hooks'
import { Wakeup } from '../base/async/wakeup.ts'
import { assert } from '../base/errors/assert.ts'
import type { HoldfastError } from '../base/errors/error.ts'
import { devHooks } from '../base/world/dev-hooks.ts'
import type { FinalStatement, Transaction } from '../db/database.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { findDatabaseError } from '../db/sqlstate.ts'
import { classifyError, isFenced } from '../queue/classify-error.ts'
import { describeLostLease, leaseMsOf, unconfirmedMsMax } from '../queue/lease-duration.ts'
import { Endings } from '../queue/endings.ts'
import { InterruptedError } from '../queue/function-runner.ts'
import type { Lease, Outcome, Slot, WorkAttempt } from '../queue/kind.ts'
import { originOf, toAttemptRecord } from '../queue/history.ts'
import { park } from '../queue/retries.ts'
import { holdForFunction } from '../queue/abandoned-functions.ts'
import { release, type Release } from '../queue/transitions.ts'
import { describeError } from '../runtime/background/stored-values.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { awaitQueries } from '../transaction/own-client.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import type { WorkflowScope } from '../telemetry/context.ts'
import type { AttemptOptions } from '../jobs/attempt.ts'
import { commitFenced, type FencedTransaction, TRANSACTION_MS } from '../jobs/fenced-commit.ts'
import { findKeyChange } from '../jobs/current-key.ts'
import { decodeValue } from '../jobs/values.ts'
import type { FenceForm } from '../jobs/lease.ts'
import { correctRetention } from '../jobs/retention.ts'
import { deriveKey } from '../jobs/idempotency-key.ts'
import { withShortLockWaits } from '../jobs/lock-waits.ts'
import { WriteRetrier } from '../jobs/write-retrier.ts'
import { findQuietSteps, isChildMistake, lookAtChildren, stopDescendants } from './children.ts'
import { encodeDeclaredResult } from './declared-result.ts'
import { type Journal, type Notice, ON_COMPENSATED } from './journal.ts'
import { MEMORY_RETRY_MS } from './journal-memory.ts'
import { JournalSize, memoryBytesOf } from './journal-size.ts'
import {
  type Action,
  type EndedAction,
  recordInterruptions,
  recordOutcome,
  type StepOutcome,
} from './outcomes.ts'
import { OutputWriter } from './output-writer.ts'
import { describeParking, strayAwaitDelayMs } from './parking.ts'
import { describeLeftOver, type LeftOverEvent, selectLeftOver } from './pending-events.ts'
import { type Circumstances, type Inbox, isTransactional, type Plan } from './plan.ts'
import { plan } from './planner.ts'
import { RunProgress } from './progress.ts'
import { isSingleAttempt } from './payments.ts'
import { Replay, type ReplaySource } from './replay.ts'
import { RunReporter } from './reporter.ts'
import type { WorkflowEngine } from './engine.ts'
import type { StoredFailure } from './states.ts'
import { outcomeOfScope, StepAttempt, type StepEnvironment, toErrorOutcome } from './steps.ts'
import { readInbox, readJournal, type Save, toGroupWrite, toSave, toStatements } from './store.ts'
import { readMemoryBytes, toJournal } from './stored-journal.ts'
import { replaysEachStep } from './test-replays.ts'
import { readDescendants, stepKeysOf } from './tree.ts'
import { describeProblem, encodeResult } from './values.ts'
import { savingReceipts } from '../jobs/receipts.ts'
import { RunPermits, type StepPermit } from './run-permits.ts'
import { type Place, placeOf } from '../encryption/values.ts'

/** A plan that is ready to be saved. */
interface Prepared extends Plan {
  readonly journal: Journal
  readonly save: Save
  /** The number of ended actions that the journal has recorded. */
  readonly recorded: number
}

/** One attempt of a step that is a transaction. */
interface TransactionAttempt {
  hasStarted: boolean
  /** The async context of the run. The workflow's function must not continue in that of the step. */
  readonly outside: AsyncResource
}

/** After this time, a run that should yield gives up its slot when no step is in flight. */
const TURN_MS = 1_000

/** How often a run with a step in flight plans again, which needs no statement unless something has changed. */
const REPLAN_MS = 1_000

/** The time limit of a transaction that starts or examines children. */
const CHILDREN_MS = 30_000

/** A run that waits for the outcome of a descendant's pivot looks again after this share of its age, within bounds. */
const PIVOT_RECHECK = { ratio: 0.1, msMin: 1_000, msMax: 300_000 }

const NO_REQUESTS: Inbox = { wakes: 0, cancelReason: null, events: [] }

/** Rolls back a transaction that has not failed. */
class Rollback extends Error {}

/** Ends an attempt that can save nothing more. */
class LeaseLost extends Error {}

/** Call `run` once. */
export class WorkflowAttempt implements WorkAttempt {
  lease: Lease & Place
  readonly started: Promise<void>
  hasNewProgress = false
  readonly #options: AttemptOptions
  readonly #engine: WorkflowEngine
  readonly #source: ReplaySource
  readonly #environment: StepEnvironment
  readonly #reporter: RunReporter
  readonly #retrier: WriteRetrier
  readonly #permits: RunPermits
  readonly #shouldYield: Slot['shouldYield']
  readonly #onProgress: Slot['onProgress']
  readonly #start = Promise.withResolvers<void>()
  readonly #wakeup = new Wakeup()
  readonly #progress = new RunProgress(
    (progress) => {
      this.lease = { ...this.lease, progress }
      this.hasNewProgress = true
      this.#onProgress(this.lease.id)
    },
    () => this.lease,
  )
  /** A monotonic time after the claim. */
  readonly #receivedMs: number
  readonly #inFlight = new Map<StepAttempt, Promise<void>>()
  readonly #ended: EndedAction[] = []
  /** The journal as it was last saved, and the function if it is at that point. */
  #journal = toJournal(null, null)
  #replay: Replay | undefined
  #inbox = NO_REQUESTS
  /** True if the inbox is read again before the next plan outside a transaction. */
  #isInboxStale = false
  #quietSteps: ReadonlySet<string> = new Set()
  #proposeAtMs: number | undefined
  /** The events that the last save has found, if it has ended the run and read them. */
  #leftOver: readonly LeftOverEvent[] | undefined
  #commits: number
  #stop: 'handover' | 'lost' | undefined
  /** What `recordInterruptions` has changed, until that has been saved. */
  #unreported: readonly Notice[] = []
  #hasActed = false
  #isUnconfirmed = false
  /** For each step that has been abandoned, the promise of its end. */
  readonly #abandonedSteps: Promise<unknown>[] = []
  /** True if an operator has ended the run for good. It then waits for no function. */
  #isCanceled = false
  #lastResult: 'advanced' | 'failed' | undefined

  constructor(options: AttemptOptions, slot: Slot, workflow: Workflow, engine: WorkflowEngine) {
    const { runtime, calls, claimed } = options
    const saveReceipts = savingReceipts(options, (write) => this.#retrier.persist(write))
    const { name, tenant, id, owner, bucket, input, version, context, enqueuedAtMs } = claimed
    const { work, world } = runtime
    const runId = claimed.runId ?? ''
    this.#options = options
    this.#engine = engine
    this.lease = {
      name,
      tenant,
      id,
      owner,
      bucket,
      leaseMs: leaseMsOf(runtime),
      progress: null,
      keyring: runtime.keyring,
    }
    this.started = this.#start.promise
    this.#commits = claimed.commits
    this.#receivedMs = world.clock.monotonicMs()
    const progress = this.#progress
    this.#source = {
      work,
      workflow,
      runId,
      principal: context.principal,
      slotMs: context.slotMs,
      tenant,
      input,
      version,
      progress,
    }
    this.#reporter = new RunReporter(options, workflow, () => this.#journal.header.cycle)
    this.#retrier = new WriteRetrier(runtime, runId)
    this.#shouldYield = () => slot.shouldYield()
    this.#onProgress = slot.onProgress
    this.#permits = new RunPermits(slot.permits, (quota, request) =>
      this.#retrier.persist(() => slot.takePermits(quota, request)),
    )
    const output = new OutputWriter({
      runtime,
      workflow,
      lease: this.lease,
      persist: (write) => this.#retrier.persist(write),
      isWatched: () => engine.jobs.watched.has(id),
      onSaved: () => engine.onOutput(id),
    })
    // The keys of a run include its start time, so that they differ from those of an earlier run with the same ID.
    // A child can be started again after a restore, so it uses the key that its parent has given it instead.
    const start = claimed.parent === null ? enqueuedAtMs : claimed.idempotencyKey
    const keyOf = (step: string): string =>
      deriveKey(workflow.storedName, runId, start, this.#journal.header.cycle, step)
    this.#environment = {
      runtime,
      calls,
      saveReceipts,
      workflowName: workflow.storedName,
      output,
      progress,
      functions: slot.functions,
      journalSize: new JournalSize(() => this.#journal),
      keyOf,
      runId,
    }
  }

  interrupt(reason: Parameters<WorkAttempt['interrupt']>[0]): void {
    if (reason === 'handover') this.#retrier.giveUpSoon()
    this.#isCanceled ||= reason === 'canceled'
    if (reason === 'unconfirmed') this.#isUnconfirmed = true
    else this.#stop ??= reason === 'handover' ? reason : 'lost'
    // Reading the inbox ends an attempt that no longer has its run.
    this.#isInboxStale ||= this.#stop === 'lost'
    for (const step of this.#inFlight.keys()) step.runner.interrupt(reason)
    this.#wakeup.signal()
  }

  onWakes(wakes: number): void {
    if (wakes === this.#inbox.wakes) return
    this.#isInboxStale = true
    this.#wakeup.signal()
  }

  run(): Promise<Outcome> {
    return this.#reporter.inRun(async (refusal) => {
      try {
        const obstacle = this.#options.unreadable ?? refusal
        if (obstacle !== undefined) return await this.#giveUp(obstacle)
        return await this.#run()
      } catch (error) {
        this.#stop ??= 'lost'
        for (const step of this.#inFlight.keys()) step.runner.interrupt(this.#stop)
        await Promise.all(this.#inFlight.values())
        return await this.#giveUp(error)
      } finally {
        this.#engine.memory.release(this.lease.id)
        this.#retrier.close()
        this.#permits.assign([])
        this.#permits.afterFirstSettled(this.#start.resolve)
      }
    })
  }

  async #run(): Promise<Outcome> {
    const { runtime, claimed, claimedMs } = this.#options
    // After a pause, another worker may already have the run.
    if (this.#receivedMs - claimedMs >= unconfirmedMsMax(runtime)) throw new LeaseLost()
    if (this.#options.job.key !== undefined) {
      const moved = await this.#moveToCurrentKey()
      if (moved !== undefined) return moved
    }
    const { journals, memory } = this.#engine
    if (!memory.admit(claimed.id, readMemoryBytes(claimed.checkpoint), this.#nowMs))
      return this.#releaseUnchanged({ status: 'scheduled', due: { inMs: MEMORY_RETRY_MS } })
    const kept = journals.take(claimed)
    journals.shrink(memory.freeBytes)
    this.#replay = kept?.replay
    this.#replay?.reportProgressTo(this.#progress)
    this.#journal =
      kept?.journal ??
      (await this.#retrier.persist(() =>
        readJournal(runtime.database, placeOf(runtime.keyring, claimed), claimed.checkpoint),
      ))
    const correction = correctRetention(this.#options, this.#retrier)
    if (correction !== undefined) await correction
    if (claimed.wakes > 0) await this.#refresh()
    recordInterruptions(this.#journal, claimed.nowMs, claimed.lastRecord, claimed.crashes)
    this.#unreported = this.#journal.notices
    let saved = await this.#save()
    const { awaitCommits } = runtime.database
    let committed: Prepared | undefined
    while (saved.next.kind === 'continue') {
      // A step can follow from an event or a child's result that has arrived since the claim.
      if (awaitCommits !== undefined && saved.actions.length > 0)
        await this.#retrier.persist(awaitCommits)
      // A key can expire during a slow save or a pause. The next claim then halts its step (no-resend-after-key-expiry
      // in `queue/unanswered.ts`).
      if (this.#now().latestMs >= saved.startByMs) throw new LeaseLost()
      const permits = this.#permits.assign(saved.actions)
      for (const action of saved.actions)
        if (!isTransactional(action)) this.#launch(action, saved.startByMs, permits.get(action))
      this.#interruptUnneeded()
      // A run that gave up its slot after only asking for a permit might never start its step.
      this.#hasActed ||= saved.actions.length > 0 || saved.proposal !== undefined
      this.#permits.afterFirstSettled(this.#start.resolve)
      const transaction = saved.actions.find(isTransactional)
      // Each transaction plans the next one, so a series of them has to be interrupted for the run to see an event.
      const mustRefresh = committed !== undefined && this.#isInboxStale
      committed = undefined
      if (saved.proposal !== undefined)
        committed = await this.#decide(saved.proposal, saved.missedDeadlineMs)
      else if (transaction === undefined) {
        const hasAsked = await this.#permits.request(
          saved.wanted,
          () => this.#now().earliestMs,
          this.#inFlight.size === 0,
        )
        if (!hasAsked) await this.#waitForChange(saved.next.wakeAtMs)
      } else if (!mustRefresh) committed = await this.#transact(transaction)
      saved = committed ?? (await this.#save())
    }
    const { checkpoint, next_status: status, wake_ms: wakeMs = Infinity } = saved.save.row
    if (status === 'ready' || saved.next.kind === 'suspend') this.#keep(checkpoint)
    if (status === 'completed') {
      const events = this.#leftOver ?? this.#inbox.events
      if (events.length > 0)
        this.#reporter.report({ change: 'event-left-over', detail: describeLeftOver(events) })
    }
    if (status === 'completed' || status === 'parked') this.#engine.onEnded(claimed.id)
    return {
      status,
      dueInMs: wakeMs - this.#now().latestMs,
      isFailure: this.#lastResult === 'failed',
      hasAdvanced: this.#lastResult === 'advanced',
    }
  }

  /**
   * Keeps the saved journal for the run's next attempt on this worker. Its function cannot leave the async context of
   * an `around` that has ended (attempts-inherit-no-context), and the development tools test that it can be replayed.
   */
  #keep(checkpoint: string): void {
    const { runtime, claimed } = this.#options
    const { journals, memory } = this.#engine
    const mustReplay = runtime.attemptScope?.around !== undefined || replaysEachStep(this.#journal)
    memory.release(claimed.id)
    journals.keep(
      { ...claimed, checkpoint, commits: this.#commits },
      { journal: this.#journal, replay: mustReplay ? undefined : this.#replay },
      memory.freeBytes,
    )
  }

  /** Releases the run if its key has changed (`current-key.ts`). */
  async #moveToCurrentKey(): Promise<Outcome | undefined> {
    const { job, claimed } = this.#options
    let input: unknown
    try {
      input = await decodeValue(job, 'input', claimed.input, claimed.version)
    } catch {
      // The replay parks the run with the reason.
      return undefined
    }
    const change = findKeyChange(job, claimed, input)
    return change && this.#releaseUnchanged(change.release, change.assignment)
  }

  /** Releases a run whose journal has not been read. */
  async #releaseUnchanged(next: Release, ...assignments: readonly string[]): Promise<Outcome> {
    const database = withShortLockWaits(this.#options.runtime.database)
    const status = await this.#retrier.persist(() =>
      release(database, 'job', this.lease, next, ...assignments),
    )
    return { status, isFailure: false }
  }

  /** Aborts the signals of the steps that have been dropped, or whose run is being compensated. */
  #interruptUnneeded(): void {
    for (const { action, runner } of this.#inFlight.keys()) {
      const { name, kind, isPivot } = action.entry
      const isUnneeded =
        this.#journal.failure !== undefined || this.#journal.get(name)?.delivery.state === 'dropped'
      if (isUnneeded && kind === 'step' && !isPivot && !action.isCompensation)
        runner.interrupt('compensating')
    }
  }

  /**
   * Fails the run in a transaction that also cancels its descendants, unless one of them has a pivot
   * (descendants-are-canceled-together in `tree.ts`). Returns the next plan if the transaction has committed.
   */
  async #decide(
    failure: StoredFailure,
    deadlineMs: number | undefined,
  ): Promise<Prepared | undefined> {
    const { runtime } = this.#options
    const work = async (tx: Transaction): Promise<Prepared> => {
      const { isCanceled, pivot, hasPaidLate } = await stopDescendants(
        { tx, engine: this.#engine },
        stepKeysOf(this.#journal),
        { deadlineMs, holdsChildren: this.#journal.header.holdsChildren },
      )
      this.#proposeAtMs = this.#recheckAtMs()
      return this.#prepare((journal) => {
        if (isCanceled) journal.fail(failure)
        if (hasPaidLate) journal.setHeader({ timeoutMs: undefined })
        if (pivot === 'passed') journal.enter({ state: 'committed' })
      })
    }
    try {
      const prepared = await commitFenced(withoutClient(runtime), {
        lease: { ...this.lease, commits: this.#commits },
        timeoutMs: TRANSACTION_MS.max,
        subject: 'the cancellation of its children',
        advice: 'Cancel them with `holdfast workflows cancel NAME --all --yes`',
        work,
        save: ({ save }, form) => this.#statementsOf(save, form),
      })
      return this.#accept(prepared, 1)
    } catch (error) {
      if (isFenced(error) && (await this.#refresh())) return undefined
      // The next save finds out whether the transaction has committed (step-transaction-commits-once). If not, the
      // failure is proposed again.
      if (classifyError(error, 'write') !== 'waiting') throw error
      this.#proposeAtMs = this.#now().latestMs + PIVOT_RECHECK.msMin
      return undefined
    }
  }

  /** Returns when to look again at a descendant's payment that is in progress. */
  #recheckAtMs(): number {
    const { latestMs } = this.#now()
    const { ratio, msMin, msMax } = PIVOT_RECHECK
    const ageMs = latestMs - this.#options.claimed.enqueuedAtMs
    return latestMs + Math.min(Math.max(msMin, ageMs * ratio), msMax)
  }

  /** Plans the next round, again if a timer depends on the payments of descendants. */
  async #prepareWithDescendants(): Promise<Prepared> {
    const prepared = await this.#prepare()
    if (prepared.unreadKeys.length === 0) return prepared
    const { database } = this.#options.runtime
    const { paidAtMs } = await this.#retrier.persist(() =>
      readDescendants(
        (text, params) => queryByIndex(database, { text, params }),
        prepared.unreadKeys,
      ),
    )
    return this.#prepare(undefined, { paidAtMs, recheckAtMs: this.#recheckAtMs() })
  }

  /** Releases the run with the journal that is stored, if the lease still exists. */
  async #giveUp(error: unknown): Promise<Outcome> {
    const { runtime, claimed } = this.#options
    const isLost = error instanceof LeaseLost
    if (!isLost) this.#reporter.reportError(undefined, error)
    const parked = park({ retryingMs: claimed.retryingMs ?? 0, jitter: this.#jitter() }, error)
    let next: Release = isLost ? { status: 'ready' } : { ...parked, status: 'scheduled' }
    if (this.#abandonedSteps.length > 0 && !this.#isCanceled) next = holdForFunction(runtime)
    // The next worker copies this record to the steps that are still in flight.
    const record = toAttemptRecord(
      isLost ? new InterruptedError('the run', this.#stop ?? 'lost') : error,
      {
        attempt: claimed.attempt,
        startedAtMs: claimed.nowMs,
        durationMs: this.#nowMs - this.#receivedMs,
      },
      originOf(runtime, undefined, undefined),
    )
    const status = await this.#retrier.persist(() =>
      release(withShortLockWaits(runtime.database), 'job', this.lease, { ...next, record }),
    )
    if (isLost)
      this.#reporter.report({
        change: 'lease-lost',
        detail:
          status === undefined ? describeLostLease(runtime, this.#isUnconfirmed) : record.message,
      })
    return status === 'running' ? this.#leaveToSteps() : { status, isFailure: false }
  }

  /** Returns the outcome of a run that stays `running` for its abandoned steps. */
  #leaveToSteps(): Outcome {
    const { database } = this.#options.runtime
    const abandoned = { database, returned: Promise.all(this.#abandonedSteps) }
    return { status: 'running', isFailure: false, abandoned }
  }

  get #nowMs(): number {
    return this.#options.runtime.world.clock.monotonicMs()
  }

  #now(): { readonly earliestMs: number; readonly latestMs: number } {
    const { claimed, claimedMs } = this.#options
    return {
      earliestMs: Math.floor(claimed.nowMs + this.#nowMs - this.#receivedMs),
      latestMs: Math.ceil(claimed.nowMs + 1 + this.#nowMs - claimedMs),
    }
  }

  #jitter(): number {
    return (1 + this.#options.runtime.world.random.float()) / 2
  }

  /**
   * Records the ended actions in a copy of the journal, and plans the next round. Inside a transaction,
   * `recordTransaction` adds what that transaction has done.
   */
  async #prepare(
    recordTransaction?: (journal: Journal) => void,
    descendants?: Circumstances['descendants'],
  ): Promise<Prepared> {
    const { runtime, claimed, job } = this.#options
    const { workflow } = this.#source
    this.#progress.beginPlan()
    const replay = this.#replay ?? (await Replay.of(this.#source, this.#journal))
    this.#replay = undefined
    const journal = this.#journal.copy()
    const recorded = this.#ended.length
    for (const each of this.#ended) recordOutcome(journal, each)
    recordTransaction?.(journal)
    const isTurnOver =
      this.#hasActed &&
      this.#inFlight.size === 0 &&
      this.#nowMs - this.#receivedMs >= TURN_MS &&
      this.#shouldYield()
    const isStopping = this.#stop !== undefined || runtime.shutdown?.deadline !== undefined
    const { journals, memory } = this.#engine
    const hasMemory = memory.grow(claimed.id, memoryBytesOf(journal), this.#nowMs)
    journals.shrink(memory.freeBytes)
    const now = this.#now()
    const planned = await plan(journal, replay, {
      source: this.#source,
      inbox: this.#inbox,
      startedAtMs: claimed.enqueuedAtMs,
      now,
      mayStart: !isTurnOver && !isStopping && hasMemory,
      // Only a run that has acted ever ends its turn.
      mayPause: this.#hasActed,
      isInTransaction: recordTransaction !== undefined,
      mayBeUndone: claimed.parent?.mayUndo === true,
      permits: this.#permits.held,
      quietSteps: this.#quietSteps,
      proposeAtMs: this.#proposeAtMs,
      descendants,
    })
    const retryingMs = (this.#lastResult === undefined ? claimed.retryingMs : null) ?? 0
    const parkMs = planned.next.kind === 'park' ? this.#parkMs(planned.replay, retryingMs) : 0
    // A run keeps its place for its next step. Otherwise a backlog would spend the quota on the first steps of all its
    // runs, and finish none.
    const placeMs = claimed.queuedAtMs ?? claimed.nowMs - claimed.waitedMs
    const next =
      planned.next.kind === 'park'
        ? { ...planned.next, reason: describeParking(planned.next.reason, retryingMs) }
        : this.#permits.decideNext(planned, placeMs, now.latestMs)
    const save = toSave(journal, {
      ...planned,
      next,
      startId: planned.replay.problem === undefined ? this.#engine.startId : undefined,
      traceparent: this.#reporter.ownTraceparent,
      lease: { ...this.lease, progress: this.#progress.toSave },
      commits: this.#commits,
      job,
      priority: claimed.context.priority ?? 0,
      inbox: this.#inbox,
      timeoutMs: workflow.timeoutMs,
      nowMs: now.earliestMs,
      parked: { sinceMs: now.earliestMs - retryingMs, untilMs: now.latestMs + parkMs },
    })
    return { ...planned, next, journal, save, recorded }
  }

  /** Returns how long a parked run waits. A misfit never waits long, because another release may fit the run. */
  #parkMs({ hasStrayAwait, misfit }: Replay, retryingMs: number): number {
    if (hasStrayAwait && misfit === undefined) return strayAwaitDelayMs(retryingMs)
    return park({ retryingMs, jitter: this.#jitter() }, '').due?.inMs ?? 0
  }

  /** Plans and saves the next round, again if the run was canceled or woken meanwhile. */
  async #save(): Promise<Prepared> {
    if (this.#isInboxStale) await this.#refresh()
    for (;;) {
      if (this.#abandonedSteps.length > 0) throw new LeaseLost()
      const prepared = await this.#prepareWithDescendants()
      // A transaction has no effect unless its own save commits, so it needs none before it.
      if (!prepared.journal.isChanged && prepared.next.kind === 'continue')
        return this.#accept(prepared, 0)
      if (await this.#write(prepared.save)) return this.#accept(prepared, 1)
      if (!(await this.#refresh())) throw new LeaseLost()
    }
  }

  async #write(save: Save): Promise<boolean> {
    const { runtime, claimed } = this.#options
    // The end of a child can wait for the row of its parent.
    const isAlone =
      save.statements.length > 0 ||
      (claimed.parent !== null && save.row.next_status === 'completed')
    if (!isAlone && (await this.#engine.groupCommit.write(toGroupWrite(save)))) return true
    try {
      const statements = this.#statementsOf(save)
      const results = await this.#retrier.persist(() =>
        withShortLockWaits(runtime.database).queryAll(statements, { isAtomic: true }),
      )
      statements.at(-1)?.onRows?.(results.at(-1)?.rows ?? [])
      return true
    } catch (error) {
      if (isFenced(error)) return false
      throw error
    }
  }

  /**
   * Returns the statements of a save. One that ends the run then reads its events, while the row is locked. So an
   * event is either reported as left over, or its sender learns that it is too late.
   */
  #statementsOf(save: Save, form?: FenceForm): readonly FinalStatement[] {
    const statements = toStatements(save, form)
    const hasEnded = save.row.next_status === 'completed'
    if (!hasEnded || Object.keys(this.#source.workflow.events).length === 0) return statements
    return [...statements, selectLeftOver(this.lease.id, (events) => (this.#leftOver = events))]
  }

  /** Adopts a plan that has been saved, or that has changed nothing, and reports it. */
  #accept(prepared: Prepared, commits: number): Prepared {
    const { journal, replay, recorded } = prepared
    const { events } = this.#inbox
    this.#commits += commits
    this.#progress.acceptPlan(commits > 0)
    if (commits > 0) this.#engine.jobs.watched.onChanged(this.lease.id)
    this.#journal = journal
    this.#replay = replay
    this.#ended.splice(0, recorded)
    if (journal.takenEvents.length > 0)
      this.#inbox = {
        ...this.#inbox,
        events: events.filter(({ number }) => !journal.takenEvents.includes(number)),
      }
    for (const notice of this.#unreported) this.#reporter.report(notice)
    this.#unreported = []
    this.#reporter.reportSaved(journal, prepared)
    return prepared
  }

  /** Reads the events and the cancellation. Returns true if they have changed. */
  async #refresh(): Promise<boolean> {
    const { database } = this.#options.runtime
    const known = this.#inbox
    this.#isInboxStale = false
    const found = await this.#retrier.persist(() =>
      readInbox(database, this.lease, this.#commits, known),
    )
    if (found === undefined) throw new LeaseLost()
    if (found === known) return false
    this.#quietSteps = await this.#retrier.persist(() => findQuietSteps(database, this.#journal))
    this.#inbox = found
    this.#proposeAtMs = undefined
    return true
  }

  /** Waits until an action ends, a timer is due, or the heartbeat reports that the run has been woken. */
  async #waitForChange(wakeAtMs: number): Promise<void> {
    const { timers } = this.#options.runtime.world
    const untilMs =
      this.#nowMs + Math.min(REPLAN_MS, Math.max(1, wakeAtMs - this.#now().earliestMs))
    while (this.#ended.length === 0 && !this.#isInboxStale && this.#nowMs < untilMs)
      await this.#wakeup.wait(timers, Math.ceil(untilMs - this.#nowMs))
    // An event that has arrived since the last heartbeat precedes the timer.
    this.#isInboxStale ||= wakeAtMs <= this.#now().latestMs
  }

  #launch(action: Action, startByMs: number, permit: StepPermit | undefined): void {
    const startedMs = this.#nowMs
    const step = new StepAttempt(action, this.#environment, {
      isLate: () =>
        (permit !== undefined && this.#nowMs >= permit.untilMs) ||
        (startByMs < Infinity && this.#now().latestMs >= startByMs),
      onCalled: () => permit?.settle(true),
      onOverdue: (error) => this.#onOverdue(action, error, startedMs),
    })
    const run = async (): Promise<void> => {
      const { outcome, traceId } = await this.#reporter.inStep(action, (scope) => step.run(scope))
      permit?.settle(false)
      this.#inFlight.delete(step)
      if (step.runner.state === 'abandoned') this.#abandonedSteps.push(step.runner.returned)
      this.#ended.push(this.#toEnded(action, outcome, startedMs, traceId))
      this.#wakeup.signal()
    }
    if (this.#stop !== undefined) step.runner.interrupt(this.#stop)
    this.#inFlight.set(step, run())
  }

  #onOverdue(action: Action, error: HoldfastError, startedMs: number): void {
    const outcome = { kind: 'overdue', message: describeError(error), code: error.code } as const
    this.#reporter.reportError(action.entry.name, error)
    this.#environment.functions.onOverdue()
    this.#ended.push(this.#toEnded(action, outcome, startedMs))
    this.#wakeup.signal()
  }

  #toEnded(action: Action, outcome: StepOutcome, startedMs: number, traceId?: string): EndedAction {
    const isError = outcome.kind === 'error'
    if (outcome.kind === 'ok' || (isError && outcome.errorClass === 'failed'))
      this.#lastResult = isError ? 'failed' : 'advanced'
    const atMs = this.#now().earliestMs
    const durationMs = this.#nowMs - startedMs
    const origin = originOf(this.#options.runtime, isError ? outcome.error : undefined, traceId)
    return { ...action, atMs, durationMs, outcome, origin, jitter: isError ? this.#jitter() : 0 }
  }

  /** Runs an action in a transaction. Returns the next plan if it has committed. */
  async #transact(action: Action): Promise<Prepared | undefined> {
    const startedMs = this.#nowMs
    let prepared: Prepared | undefined
    const attempt = { hasStarted: false, outside: new AsyncResource('holdfast.run') }
    const { outcome, traceId } = await this.#reporter.inStep(action, async (scope) => {
      try {
        prepared = await this.#commit(action, scope, attempt)
        return undefined
      } catch (error) {
        return this.#afterRollback(action, error, scope, attempt)
      }
    })
    if (prepared !== undefined) return this.#accept(prepared, 1)
    if (outcome !== undefined) this.#ended.push(this.#toEnded(action, outcome, startedMs, traceId))
    return undefined
  }

  async #commit(
    action: Action,
    scope: WorkflowScope,
    attempt: TransactionAttempt,
  ): Promise<Prepared> {
    const { outside } = attempt
    const work = async (tx: Transaction, context: { readonly tx: unknown }): Promise<Prepared> => {
      attempt.hasStarted = true
      delete scope.abortCode
      // After a conflict at the commit, this runs again. The workflow's function has then already continued past the
      // step, and may have changed the variables that the step reads, so it is replayed.
      this.#replay ??= await this.#replayIn(outside)
      const current = this.#replay.requests.get(action.request.name) ?? action.request
      let outcome: StepOutcome
      try {
        outcome = await this.#execute({ ...action, request: current }, tx, context, outside)
      } finally {
        // The step may abort the run only if none of its statements fails.
        if (scope.abortCode !== undefined) await tx.sendDeferred()
      }
      if (outcomeOfScope(scope) !== undefined) throw new Rollback()
      const ended = this.#toEnded(action, outcome, this.#nowMs)
      const next = await outside.runInAsyncScope(() =>
        this.#prepare((journal) => recordOutcome(journal, ended)),
      )
      // The deadline has waited for such a child, and would wait again after a rollback.
      if (next.isOverdue && !isSingleAttempt(action.request)) throw new Rollback()
      return next
    }
    const { request } = action
    const hasOption = 'timeoutMs' in request && request.name !== ON_COMPENSATED
    const { runtime } = this.#options
    const runsApplication = !('items' in request) || typeof request.items === 'function'
    const transaction: FencedTransaction<Prepared> = {
      lease: { ...this.lease, commits: this.#commits },
      timeoutMs: 'timeoutMs' in request ? request.timeoutMs : CHILDREN_MS,
      subject: `step '${request.name}'`,
      advice: hasOption
        ? "Raise it to at most 60 seconds in the step's options"
        : 'Move the slow work to a job',
      work,
      save: ({ save }, form) => this.#statementsOf(save, form),
    }
    return commitFenced(runsApplication ? runtime : withoutClient(runtime), transaction)
  }

  #replayIn(outside: AsyncResource): Promise<Replay> {
    return outside.runInAsyncScope(() => Replay.of(this.#source, this.#journal))
  }

  async #execute(
    action: Action,
    tx: Transaction,
    context: { readonly tx: unknown },
    outside: AsyncResource,
  ): Promise<StepOutcome> {
    const { request, isCompensation, output } = action
    const { runtime, claimed } = this.#options
    if ('items' in request) {
      const { name, tenant, id } = claimed
      const { cycle } = this.#journal.header
      const key = this.#environment.keyOf(request.name)
      return lookAtChildren({
        ...action,
        request,
        runtime,
        engine: this.#engine,
        tx,
        executor: context.tx,
        parent: { name, tenant, id, runId: this.#source.runId, cycle, key },
        hasPassedPivot: this.#journal.phase.state === 'committed',
        wakes: this.#inbox.wakes,
        journalSize: this.#environment.journalSize,
        onInvalid: (error) => tx.afterCommit(() => this.#reporter.reportError(request.name, error)),
      })
    }
    assert('work' in request, 'the planner ends timers itself')
    const endings = new Endings()
    const progress = this.#progress.reportFromStep
    // The functions were declared for this workflow's contract and database.
    const own = {
      ...context,
      ...endings.context,
      progress,
      ...(isCompensation && { output }),
    } as never
    devHooks.beforeStep?.()
    const { functions } = this.#environment
    let returned: unknown
    functions.onCalled()
    try {
      returned = endings.accept(
        await awaitQueries(isCompensation ? request.compensate?.(own) : request.work(own)),
      )
    } finally {
      functions.onReturned()
    }
    const value = isCompensation ? undefined : returned
    await devHooks.afterStep?.()
    try {
      if (isCompensation || request.result === undefined)
        return { kind: 'ok', output: encodeResult(value, 'its result') }
      return { kind: 'ok', output: await encodeDeclaredResult(value, request.result) }
    } catch (error) {
      await this.#parkFor(action, error, outside)
      throw new Rollback()
    }
  }

  /** Nothing has happened, so a corrected release can simply run the step. */
  async #parkFor({ request }: Action, error: unknown, outside: AsyncResource): Promise<undefined> {
    this.#replay ??= await this.#replayIn(outside)
    this.#replay.reportMistake(`Step '${request.name}': ${describeProblem(error)}`)
    return undefined
  }

  async #afterRollback(
    action: Action,
    thrown: unknown,
    scope: WorkflowScope,
    { hasStarted, outside }: TransactionAttempt,
  ): Promise<StepOutcome | undefined> {
    const cause = findDatabaseError(thrown)
    if (isFenced(thrown)) {
      if (await this.#refresh()) return undefined
      return {
        kind: 'mistake',
        message: 'a step cannot cancel its own run. Call `w.abort(code)` instead',
      }
    }
    const own = cause === undefined ? outcomeOfScope(scope) : undefined
    if (own !== undefined || thrown instanceof Rollback) return own
    if ('items' in action.request && isChildMistake(thrown))
      return this.#parkFor(action, thrown, outside)
    return toErrorOutcome(thrown, { mayHaveEffect: false, hasStarted })
  }
}

/** A transaction in which none of the application's code runs needs no connection of the workflow's `db`. */
function withoutClient(context: Runtime): Runtime {
  return context.sqlClient === undefined ? context : { ...context, sqlClient: undefined }
}

/** Creates the attempt for a claimed run. */
export function createRunAttempt(
  options: AttemptOptions,
  slot: Slot,
  engine: WorkflowEngine,
): WorkAttempt {
  const workflow = options.runtime.work.workflows.find(({ name }) => name === options.job.workflow)
  assert(workflow !== undefined, 'a worker has the jobs of its own workflows')
  return new WorkflowAttempt(options, slot, workflow, engine)
}
