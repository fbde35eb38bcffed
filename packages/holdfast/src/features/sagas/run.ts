/**
 * Runs one claimed saga until it finishes, has to wait, or loses its claim.
 *
 * Each round saves a checkpoint and then begins the actions that it recorded. It ends when a call
 * returns, a timer fires or an event arrives, so a call in one branch does not hold up the others.
 * A local step saves the next checkpoint in its own transaction, so it commits exactly once.
 *
 * Invariants:
 *   U1. A call is sent only after the checkpoint that records it has been saved.
 *   U2. If it is unknown whether a checkpoint was saved, the run ends without writing again. The
 *       claim then expires, and the next run reads what is stored. T3 in `local-step.ts` is the exception.
 *   U3. Events cannot keep a local step from committing. A cancellation rolls it back. So does the
 *       saga's timeout, unless the step is the pivot or the last one.
 */
import { unqualifyId } from '../../execution/auth/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import {
  type Executor,
  findDatabaseError,
  frameworkExecutor,
  type Transaction,
} from '../../db/index.ts'
import { assert, HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import {
  type Call,
  type CallStep,
  deepFreeze,
  flattenSteps,
  isDelegating,
  type Saga,
  sagaSignals,
  type SagaStatus,
} from '../../model/index.ts'
import {
  childTrace,
  endWith,
  parseTraceparent,
  runInContext,
  type TelemetryEvent,
  type Trace,
} from '../../telemetry/index.ts'
import { deriveKey } from '../jobs/index.ts'
import { archiveEnded, readNextToCompensate } from './archive.ts'
import { PendingCalls, sendCall } from './call-step.ts'
import type { CheckpointWriter } from './checkpoint-writer.ts'
import { advanceChildStep } from './child-step.ts'
import { NO_CHILDREN, recordFinding } from './delegation.ts'
import { advanceRunStep } from './run-step.ts'
import type { SagaRuntime } from './runtime.ts'
import { CRASHES_PARKED, describeCrashes, isSuspect } from './crashes.ts'
import { Draft, type DraftSource, isAbort, type Notice, stepContext } from './draft.ts'
import { executeLocalStep } from './local-step.ts'
import { recordCall, recordLocal, recordRollback, settle } from './outcomes.ts'
import { type Action, type Plan, plan, type TransactionStep } from './planner.ts'
import { findStuckReason, type Progress, timeoutMsOf } from './progress.ts'
import { CANNOT_CONTINUE, definitionOf, type Release, type Successor } from './releases.ts'
import {
  type Checkpoint,
  CLAIM_MS,
  type ClaimedSaga,
  type Guard,
  isArchiving,
  lockRequests,
  NOT_SAVED_SQLSTATE,
  readRequests,
  renewClaim,
  type Requests,
  saveOrAbort,
} from './store.ts'
import { failStep, startStepSpan } from './step-span.ts'
import { loadState, type State } from './values.ts'

/** What a run needs from its worker. */
export interface RunOptions {
  readonly serviceContext: ServiceContext
  readonly saga: Saga
  readonly release: Release
  /** Only a saga with children needs it. */
  readonly runtime?: SagaRuntime
  readonly call: Call
  /** Aborts `call` at shutdown. */
  readonly signal?: AbortSignal
  readonly checkpoints: CheckpointWriter
  /** The monotonic times between which the database made the claim. */
  readonly claimedBetweenMs: readonly [number, number]
  /** Records the actions that the previous claim left in flight. */
  readonly onClaim: (draft: Draft) => void
  /** Returns true if the run must release the saga at its next checkpoint. */
  readonly shouldYield: () => boolean
  /** Returns true if sagas that may have another key are waiting for a slot. */
  readonly isSlotWanted: () => boolean
}

/** A checkpoint that is ready to be saved, with what follows from it. */
interface Prepared {
  readonly draft: Draft
  readonly checkpoint: Checkpoint
  readonly planned: Plan
}

/** Why a saga cannot run now. Without `wakeAtMs`, it waits for an operator. */
interface Obstacle {
  readonly stuckReason: string
  readonly wakeAtMs: number | undefined
}

type Change = (draft: Draft) => Promise<void> | void

/** After this many rounds a saga goes to the back of the queue, so that others get a turn. */
const ROUNDS_MAX = 32

/** How long a saga keeps a slot that is wanted. Faster steps share the cost of one claim. */
const TURN_MS = 100

/** How often a checkpoint is planned again because the saga changed in the meantime. */
const CONFLICTS_MAX = 20

/** The time that a claim allows for saving, beyond the time limit of its actions. */
const CLAIM_MARGIN_MS = 2_000

/** How soon a saga that this release cannot run is examined again, perhaps by another release. */
const RECHECK_MS = 60_000

/** Releases whose schemas differ in a way that the hash misses claim each other's sagas. */
const RECHECK_OWN_MS = 5_000

/** How often a saga that waits in one branch looks for events while another branch has a call in flight. */
const EVENT_POLL_MS = 1_000

/** Rolls back a local step during which the saga's timeout has passed (U3). */
class Overdue extends Error {}

/** Rolls back a local step that returned `abort(code)`. */
class Aborted extends Error {
  readonly result: unknown

  constructor(result: unknown) {
    super('the step aborted the saga')
    this.result = result
  }
}

/** The last checkpoint that a run saved. */
export interface RunResult {
  readonly status: SagaStatus
  /** The time until the saga is due again, or `Infinity`. */
  readonly wakeInMs: number
}

/** Runs a claimed saga. @throws HF_DB_* */
export async function runSaga(claimed: ClaimedSaga, options: RunOptions): Promise<RunResult> {
  return new SagaRun(claimed, options).run()
}

class SagaRun {
  readonly #claimed: ClaimedSaga
  readonly #options: RunOptions
  readonly #trace: Trace
  /** The span in which the saga was started. It is the parent of every step, in any process. */
  readonly #parent: Trace | undefined
  #requests: Requests
  /** The progress and the state as they were last saved. */
  #progress: Progress
  #state: State | undefined
  #stuckReason: string | undefined
  readonly #calls: PendingCalls
  #successor: Successor | undefined
  #rounds = 0
  /** The token that the row has after the checkpoints that this run knows to be saved (R5). */
  #token: number
  #saved: Checkpoint | undefined

  constructor(claimed: ClaimedSaga, options: RunOptions) {
    this.#claimed = claimed
    this.#options = options
    this.#requests = claimed
    this.#token = claimed.token
    this.#progress = claimed.progress
    this.#stuckReason = claimed.stuckReason ?? undefined
    this.#parent = parseTraceparent(claimed.context.traceparent)
    this.#trace = childTrace(options.serviceContext.world.random, this.#parent)
    this.#calls = new PendingCalls(options.serviceContext.world.timers)
  }

  async run(): Promise<RunResult> {
    try {
      let planned = await this.#begin()
      while (planned !== undefined && planned.actions.length + this.#calls.size > 0) {
        this.#rounds += 1
        planned = await this.#perform(planned)
      }
    } finally {
      // The slot and the shutdown must account for calls whose outcome can no longer be saved.
      await this.#calls.settled()
    }
    const { status, next } = this.#saved ?? { status: this.#claimed.status, next: undefined }
    const wakeAtMs = (next?.kind === 'release' ? next.wakeAtMs : undefined) ?? Infinity
    return { status, wakeInMs: wakeAtMs - this.#now().earliestMs }
  }

  /** Returns the first plan, or releases a saga that cannot run. */
  async #begin(): Promise<Plan | undefined> {
    const { crashes } = this.#claimed
    for (let conflicts = 0; conflicts < CONFLICTS_MAX; conflicts += 1) {
      const obstacle = await this.#findObstacle()
      if (obstacle === undefined) {
        return this.#save((draft) => {
          this.#options.onClaim(draft)
          // The planner would otherwise call the function that may cause the crashes.
          if (crashes >= CRASHES_PARKED && this.#requests.cancelReason === null) draft.timeOut()
        })
      }
      const wakeAtMs = this.#requests.isPaused ? undefined : obstacle.wakeAtMs
      if (await this.#markStuck(obstacle.stuckReason, { kind: 'release', wakeAtMs })) break
      if (!(await this.#refresh())) break
    }
    return undefined
  }

  async #findObstacle(): Promise<Obstacle | undefined> {
    const { saga } = this.#options
    const { crashes, definition, progress } = this.#claimed
    const startedAtMs = progress.cycle?.startedAtMs ?? this.#claimed.startedAtMs
    const stuckReason = describeCrashes(crashes)
    if (stuckReason !== undefined) {
      // A parked saga gets one more run if it is to be compensated.
      const canCompensate = crashes === CRASHES_PARKED && !progress.pivot && !progress.failure
      const timeoutAtMs = canCompensate ? startedAtMs + timeoutMsOf(saga, progress) : Infinity
      const isCanceled = canCompensate && this.#requests.cancelReason !== null
      if (crashes >= CRASHES_PARKED && !isCanceled && this.#now().earliestMs < timeoutAtMs)
        return { stuckReason, wakeAtMs: canCompensate ? timeoutAtMs : undefined }
      // Nothing could be reported after the next crash.
      await this.#markStuck(stuckReason, { kind: 'keep', forMs: CLAIM_MS })
    }
    const problem = await this.#load()
    if (problem === undefined) return undefined
    const delayMs = definition === definitionOf(saga).hash ? RECHECK_OWN_MS : RECHECK_MS
    return { stuckReason: CANNOT_CONTINUE + problem, wakeAtMs: this.#now().latestMs + delayMs }
  }

  /** Reads the state, or returns the reason why this release cannot run the saga. */
  async #load(): Promise<string | undefined> {
    const { saga, release } = this.#options
    const { progress } = this.#claimed
    const takeover = await release.takeOver(saga, this.#claimed)
    if (takeover.problem !== undefined) return takeover.problem
    this.#progress = takeover.progress
    try {
      this.#state = await loadState(saga, progress)
      return undefined
    } catch (error) {
      if (isHoldfastError(error, 'HF_SAGA_INVALID')) return error.detail
      throw error
    }
  }

  /** Marks the saga as stuck and leaves its progress unchanged. Returns false if that was not saved. */
  async #markStuck(stuckReason: string, next: Checkpoint['next']): Promise<boolean> {
    const { status, definition, progress, crashes } = this.#claimed
    const unchanged = { status, definition, progress, crashes, signals: undefined }
    if (!(await this.#write({ ...unchanged, stuckReason, next }))) return false
    this.#token += 1
    this.#reportStuck(stuckReason)
    return true
  }

  async #write(checkpoint: Checkpoint): Promise<boolean> {
    const { checkpoints, serviceContext } = this.#options
    return checkpoints.save(this.#guard(), checkpoint, serviceContext.database)
  }

  #now(): Draft['now'] {
    const nowMs = this.#options.serviceContext.world.clock.monotonicMs()
    const [sentMs, receivedMs] = this.#options.claimedBetweenMs
    return {
      earliestMs: Math.floor(this.#claimed.nowMs + nowMs - receivedMs),
      latestMs: Math.ceil(this.#claimed.nowMs + 1 + nowMs - sentMs),
    }
  }

  #source(): DraftSource {
    const { saga, serviceContext } = this.#options
    assert(this.#state !== undefined, 'the state is loaded before the first round')
    return {
      saga,
      id: unqualifyId(this.#claimed.id),
      principal: deepFreeze(this.#claimed.context.principal),
      progress: this.#progress,
      state: this.#state,
      signals: this.#requests.signals,
      now: this.#now(),
      random: () => serviceContext.world.random.float(),
    }
  }

  /** Applies a change to a copy of the progress, and plans the next round. */
  async #prepare(executor: Executor, change: Change): Promise<Prepared> {
    const { saga, shouldYield } = this.#options
    const { isPaused, cancelReason, signals } = this.#requests
    const draft = new Draft(this.#source())
    await change(draft)
    const isTurnOver = this.#isTurnOver()
    // While a call of its turn holds the slot anyway, the saga's other branches may continue.
    const hasTurn = this.#hasTurn() || this.#calls.isAnyFromTurn
    const isCalling = draft.progress.steps.some(({ isInFlight }) => isInFlight)
    const circumstances = {
      startedAtMs: this.#claimed.startedAtMs,
      changes: this.#requests.changes,
      cancelReason: cancelReason ?? undefined,
      canAct: !isPaused && hasTurn && !shouldYield(),
      retiredSteps: this.#successor?.retiredSteps,
    }
    let planned = await plan(draft, circumstances)
    while (planned.needsArchive) {
      draft.restore(await readNextToCompensate(executor, this.#claimed, draft.progress))
      planned = await plan(draft, circumstances)
    }
    const isDue = !planned.isFinished && planned.wakeAtMs <= draft.now.earliestMs
    // A branch that keeps failing must not clear the count before the step that crashes has run.
    const isUnproven = isDue && (this.#rounds === 0 || draft.notices.some(isSetback))
    const crashes = isCalling || isUnproven ? ((this.#saved ?? this.#claimed).crashes ?? 0) : 0
    const progress = { ...draft.progress, state: draft.state.json, version: saga.version }
    const checkpoint = {
      status: statusOf(progress, planned),
      definition: definitionOf(saga).hash,
      ...archiveEnded(saga, progress),
      signals: draft.signals === signals ? undefined : draft.signals,
      stuckReason: findStuckReason(progress) ?? describeCrashes(crashes),
      crashes,
      successor: planned.isAtRetiredStep ? this.#successor?.hash : undefined,
      // It resumes ahead of its key's backlog, or no saga would finish until all of them had started.
      next: this.#nextOf(
        isTurnOver && isDue ? { ...planned, wakeAtMs: this.#claimed.startedAtMs } : planned,
        isCalling,
      ),
    }
    return { draft, checkpoint, planned }
  }

  /** A suspect leaves its isolation after one round, which shows that it is harmless. */
  #hasTurn(): boolean {
    const roundsMax = isSuspect(this.#claimed.crashes) ? 1 : ROUNDS_MAX
    return this.#rounds < roundsMax && !this.#isTurnOver()
  }

  #isTurnOver(): boolean {
    const heldMs = this.#now().earliestMs - this.#claimed.nowMs
    return this.#rounds > 0 && heldMs >= TURN_MS && this.#options.isSlotWanted()
  }

  #nextOf({ isFinished, actions, wakeAtMs }: Plan, isCalling: boolean): Checkpoint['next'] {
    if (isFinished) return { kind: 'finish', retentionMs: this.#options.saga.retentionMs }
    // The claim already covers the calls in flight.
    if (actions.length > 0 || isCalling)
      return { kind: 'keep', forMs: Math.max(0, ...actions.map(timeLimitMs)) + CLAIM_MARGIN_MS }
    const isWaitingForOperator = this.#requests.isPaused || wakeAtMs === Infinity
    return { kind: 'release', wakeAtMs: isWaitingForOperator ? undefined : wakeAtMs }
  }

  /** Saves a change and returns the next plan. There is none if the claim has been lost. */
  async #save(change: Change): Promise<Plan | undefined> {
    for (let conflicts = 0; conflicts < CONFLICTS_MAX; conflicts += 1) {
      this.#successor = await this.#findSuccessor()
      const prepared = await this.#prepare(this.#options.serviceContext.database, change)
      if (this.#canSkip(prepared)) return this.#accept(prepared)
      if (await this.#write(prepared.checkpoint)) return this.#acceptSaved(prepared)
      if (!(await this.#refresh())) break
    }
    return undefined
  }

  async #findSuccessor(): Promise<Successor | undefined> {
    const { saga, release } = this.#options
    // The successor has already failed to read this saga's state.
    if (this.#claimed.stuckReason?.startsWith(CANNOT_CONTINUE) === true) return undefined
    return release.findSuccessor(saga, this.#requests.latestDefinition, this.#progress)
  }

  /**
   * True if a checkpoint only announces a saga's first local step, and the claim already covers that
   * step. The step has no effect unless its own checkpoint commits.
   */
  #canSkip({ draft, checkpoint, planned }: Prepared): boolean {
    const { next, signals } = checkpoint
    const { token, nowMs } = this.#claimed
    if (token !== 1 || this.#rounds > 0 || planned.actions.some(isCall)) return false
    if (draft.notices.length > 0 || signals !== undefined || isArchiving(checkpoint)) return false
    return next.kind === 'keep' && this.#now().latestMs + next.forMs <= nowMs + CLAIM_MS
  }

  #guard(): Guard {
    const { name, id, owner } = this.#claimed
    return { name, id, token: this.#token, owner, changes: this.#requests.changes }
  }

  /** Reads the latest requests. Returns false if the claim has been lost. */
  async #refresh(): Promise<boolean> {
    const requests = await readRequests(this.#options.serviceContext.database, this.#guard())
    if (requests === undefined) this.#report({ change: 'claim-lost' })
    else this.#requests = requests
    return requests !== undefined
  }

  #acceptSaved(prepared: Prepared): Plan {
    this.#token += 1
    return this.#accept(prepared)
  }

  /** Adopts a checkpoint that has been saved or skipped, and reports what changed. */
  #accept({ draft, checkpoint, planned }: Prepared): Plan {
    const { status, progress, stuckReason } = checkpoint
    this.#saved = checkpoint
    this.#progress = progress
    this.#state = draft.state
    this.#requests = { ...this.#requests, signals: draft.signals }
    for (const notice of draft.notices) this.#report(notice)
    for (const { step, error } of draft.bugs) this.#reportBug(step, error)
    this.#reportStuck(stuckReason)
    if (status === 'completed' || status === 'compensated') this.#report({ change: status })
    return planned
  }

  #reportStuck(stuckReason: string | undefined): void {
    if (stuckReason !== undefined && stuckReason !== this.#stuckReason)
      this.#report({ change: 'stuck', detail: stuckReason })
    this.#stuckReason = stuckReason
  }

  async #perform({ actions, timerAtMs }: Plan): Promise<Plan | undefined> {
    const isFromTurn = this.#rounds === 1 || this.#hasTurn()
    for (const action of actions.filter(isCall)) {
      const send = () => sendCall(action, this.#progress, this.#claimed, this.#options)
      this.#calls.add(action, this.#inStep(action, send), isFromTurn)
    }
    const local = actions.find(isLocal)
    if (local !== undefined) return this.#inStep(local, () => this.#runLocal(local))
    if (!(await this.#waitForChange(timerAtMs))) return undefined
    const ended = this.#calls.takeEnded()
    return this.#save(async (draft) => {
      for (const { action, outcome } of ended) await recordCall(draft, action, outcome)
    })
  }

  /** Waits until a call ends, a timer is due or an event arrives. Returns false if the claim is lost. */
  async #waitForChange(timerAtMs: number): Promise<boolean> {
    const { changes } = this.#requests
    const isWaiting = this.#progress.steps.some(
      ({ status, dueAtMs, children }) =>
        status === 'running' && (dueAtMs ?? children) !== undefined,
    )
    while (this.#requests.changes === changes) {
      const dueInMs = timerAtMs - this.#now().earliestMs
      if (dueInMs <= 0) break
      if (await this.#calls.waitForEnd(Math.min(dueInMs, isWaiting ? EVENT_POLL_MS : CLAIM_MS)))
        break
      if (isWaiting && !(await this.#refresh())) return false
    }
    return true
  }

  #inStep<T>({ step, path, isCompensation }: Action, work: () => Promise<T>): Promise<T> {
    const { world, tracer } = this.#options.serviceContext
    // A compensation that follows `onRefused` is part of its step, and the saga is still running.
    const isUndoing = isCompensation && this.#progress.failure !== undefined
    const isWaiting = this.#progress.steps.some(
      (each) => each.path === path && each.children?.seenChanges !== undefined,
    )
    if (!isWaiting)
      this.#report({ change: isUndoing ? 'compensation-started' : 'step-started', step: path })
    const ids = childTrace(world.random, this.#trace)
    const { principal } = this.#claimed.context
    const operation = this.#operation(step.name)
    const sagaAttempt = { saga: this.#claimed.name, id: this.#claimed.id, path, isCompensation }
    const span = startStepSpan(tracer, this.#parent, {
      ids,
      operation,
      step: step.name,
      ...sagaAttempt,
    })
    const context = { trace: span ?? ids, deadline: undefined, principal, operation, sagaAttempt }
    return endWith(span, runInContext({ ...context, background: { kind: 'sagas' } }, work))
  }

  async #runLocal(action: Action<TransactionStep>): Promise<Plan | undefined> {
    const { item, path } = action
    const { saga, serviceContext } = this.#options
    const { database, service } = serviceContext
    const { failure, steps } = this.#progress
    // Above read committed, an event during the step is a serialization failure. The repetition
    // therefore locks the row first, and events wait for it.
    const hasEvents = sagaSignals(saga).length > 0 || flattenSteps(saga.steps).some(isDelegating)
    const hasSnapshot = (service.db.isolation ?? 'read committed') !== 'read committed'
    let isRepeated = steps.some((record) => record.path === path && record.delays !== undefined)
    const renew = (forMs: number) => renewClaim(database, this.#guard(), forMs + CLAIM_MARGIN_MS)
    let prepared: Prepared
    try {
      prepared = await executeLocalStep(serviceContext, action, renew, async (tx, context) => {
        if (hasEvents && hasSnapshot && isRepeated) await this.#adoptEvents(tx)
        isRepeated = true
        const change = await this.#execute(action, tx, {
          ...context,
          ...stepContext(this.#source(), item),
          failure,
        })
        if (hasEvents && !hasSnapshot) await this.#adoptEvents(tx)
        const next = await this.#prepare(frameworkExecutor(tx), change)
        if (next.planned.isOverdue) throw new Overdue("the saga's timeout has passed")
        tx.beforeCommit(saveOrAbort({ guard: this.#guard(), checkpoint: next.checkpoint }))
        return next
      })
    } catch (error) {
      if (!(error instanceof Aborted)) failStep(findDatabaseError(error) ?? error)
      return this.#handleRollback(action, findDatabaseError(error) ?? error)
    }
    return this.#acceptSaved(prepared)
  }

  /** Does the work of a step's transaction, and returns the change that records it. */
  async #execute(
    action: Action<TransactionStep>,
    tx: Transaction,
    context: object,
  ): Promise<Change> {
    const { step, path, isCompensation } = action
    if (step.kind === 'local') {
      // The handler was declared for this saga's state, contract and database.
      const result = await ((isCompensation && step.compensation) || step.run)(context as never)
      if (!isAbort(result) || this.#progress.failure !== undefined)
        return (draft) => recordLocal(draft, action, result)
      // The step may abort the saga only if none of its statements fails.
      await tx.sendDeferred()
      throw new Aborted(result)
    }
    const { serviceContext, runtime: sagas } = this.#options
    assert(sagas !== undefined, 'only a worker runs a saga with children')
    const { name, id, startedAtMs } = this.#claimed
    const { changes } = this.#requests
    const { children = NO_CHILDREN } = this.#progress.steps.find((each) => each.path === path) ?? {}
    const parent = { name, id, startedAtMs, path, cycle: this.#progress.cycle?.index ?? 0 }
    const start = this.#claimed.context.parentKey ?? startedAtMs
    const shared = {
      ...action,
      serviceContext,
      tx,
      context,
      source: this.#source(),
      children,
      parent,
      stepKey: deriveKey(serviceContext.service.name, name, id, start, path),
      sagas,
    }
    const finding = await (step.kind === 'run'
      ? advanceRunStep({ ...shared, step })
      : advanceChildStep({ ...shared, step }))
    return (draft) => recordFinding(draft, action, finding, changes)
  }

  /** Reads the events that have arrived. After a cancellation or a deploy, the guard fails instead. */
  async #adoptEvents(tx: Transaction): Promise<void> {
    const { cancelReason, latestDefinition } = this.#requests
    const found = await lockRequests(tx, this.#guard())
    if (found?.cancelReason === cancelReason && found.latestDefinition === latestDefinition)
      this.#requests = found
  }

  async #handleRollback(
    action: Action<TransactionStep>,
    error: unknown,
  ): Promise<Plan | undefined> {
    if (isHoldfastError(error, 'HF_DB_COMMIT_UNKNOWN')) throw error
    if (error instanceof Overdue) return this.#save((draft) => void settle(draft, action))
    if (error instanceof Aborted) {
      return this.#save((draft) =>
        recordLocal(draft, action, error.result).catch((invalid: unknown) =>
          recordRollback(draft, action, invalid),
        ),
      )
    }
    if (!isNotSaved(error)) return this.#save((draft) => recordRollback(draft, action, error))
    const { changes } = this.#requests
    if (!(await this.#refresh())) return undefined
    if (this.#requests.changes !== changes) {
      if (this.#token !== this.#claimed.token)
        return this.#save((draft) => void settle(draft, action))
      // Its checkpoint was skipped, so the step has not begun as far as other releases know (V4).
      this.#progress = this.#claimed.progress
      return this.#save(() => {})
    }
    const bug = new HoldfastError('HF_SAGA_INVALID', {
      detail: 'a step cannot cancel its own saga. Return `abort(code)` instead',
    })
    return this.#save((draft) => recordRollback(draft, action, bug))
  }

  /** The name of a step in logs, such as `orders:checkout/reserve`. */
  #operation(step: string): string {
    return `${this.#options.serviceContext.service.name}:${this.#claimed.name}/${step}`
  }

  #report({ change, step, detail }: Notice): void {
    const { service } = this.#options.serviceContext
    const { name: saga, id } = this.#claimed
    const { traceId } = this.#trace
    this.#emit({ type: 'saga', service: service.name, saga, id, change, step, detail, traceId })
  }

  #reportBug(step: string, error: unknown): void {
    const { service } = this.#options.serviceContext
    this.#emit({
      type: 'error',
      service: service.name,
      operation: this.#operation(step),
      code: isHoldfastError(error, 'HF_DB_STATEMENT_FAILED') ? error.code : 'HF_HANDLER_FAILED',
      error,
      traceId: this.#trace.traceId,
    })
  }

  /** Reports in the saga's context, from which the log takes the span and the operation. */
  #emit(event: TelemetryEvent): void {
    const { service, onTelemetry } = this.#options.serviceContext
    const operation = `${service.name}:${this.#claimed.name}`
    const trace = this.#parent ?? this.#trace
    runInContext({ trace, deadline: undefined, operation }, () => onTelemetry(event))
  }
}

function isLocal(action: Action): action is Action<TransactionStep> {
  return action.step.kind !== 'call'
}

function isCall(action: Action): action is Action<CallStep> {
  return action.step.kind === 'call'
}

function isSetback({ change }: Notice): boolean {
  return change === 'step-failed' || change === 'step-delayed'
}

function timeLimitMs({ step, isCompensation }: Action): number {
  if (step.kind !== 'call') return step.timeoutMs
  return ((isCompensation && step.compensation?.operation) || step.operation).policy.deadlineMs
}

function statusOf({ failure }: Progress, { isFinished }: Plan): SagaStatus {
  if (failure === undefined) return isFinished ? 'completed' : 'running'
  return isFinished ? 'compensated' : 'compensating'
}

function isNotSaved(error: unknown): boolean {
  return (
    isHoldfastError(error) && Reflect.get(Object(error.data), 'sqlState') === NOT_SAVED_SQLSTATE
  )
}
