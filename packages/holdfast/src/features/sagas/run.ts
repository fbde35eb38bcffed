/**
 * Runs one claimed saga until it finishes, has to wait, or loses its claim.
 *
 * Each round saves a checkpoint and then performs the actions that it recorded. The outcomes of
 * calls are saved with the next checkpoint. A local step saves that checkpoint in its own
 * transaction, so it commits exactly once.
 *
 * Invariants:
 *   U1. A call is sent only after the checkpoint that records it has been saved.
 *   U2. If it is unknown whether a checkpoint was saved, the run ends without writing again. The
 *       claim then expires, and the next run reads what is stored.
 *   U3. Every attempt of a call has the same idempotency key and JSON, in every process.
 */
import { createHash } from 'node:crypto'
import { unqualifyId } from '../../execution/auth/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import { findDatabaseError } from '../../db/index.ts'
import { assert, HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import { executeTransaction } from '../../execution/index.ts'
import {
  type Call,
  type CallStep,
  deepFreeze,
  type EdgeOperation,
  type LocalStep,
  type Saga,
  type SagaStatus,
} from '../../model/index.ts'
import { withInternalOptions } from '../../rpc/index.ts'
import { toSchemaInput } from '../../model/serialization/index.ts'
import {
  childTrace,
  endWith,
  parseTraceparent,
  runInContext,
  type TelemetryEvent,
  type Trace,
} from '../../telemetry/index.ts'
import type { CheckpointWriter } from './checkpoint-writer.ts'
import { Draft, isAbort, type Notice } from './draft.ts'
import {
  type CallOutcome,
  recordCall,
  recordInterruptions,
  recordLocal,
  recordRollback,
  settle,
} from './outcomes.ts'
import { type Action, type Plan, plan } from './planner.ts'
import { findStuckReason, type Progress } from './progress.ts'
import { CANNOT_CONTINUE, definitionOf, type Release } from './releases.ts'
import {
  type Checkpoint,
  CLAIM_MS,
  type ClaimedSaga,
  type Guard,
  NOT_SAVED_SQLSTATE,
  readRequests,
  type Requests,
  saveOrAbort,
} from './store.ts'
import { endStepWithOutcome, failStep, startStepSpan } from './step-span.ts'
import { loadState, type State } from './values.ts'

/** What a run needs from its worker. */
export interface RunOptions {
  readonly serviceContext: ServiceContext
  readonly saga: Saga
  readonly release: Release
  readonly call: Call
  readonly checkpoints: CheckpointWriter
  /** The monotonic times between which the database made the claim. */
  readonly claimedBetweenMs: readonly [number, number]
  /** Returns true if the run must release the saga at its next checkpoint. */
  readonly shouldYield: () => boolean
  /** Returns true if sagas that may have another key are waiting for a slot. */
  readonly isSlotWanted: () => boolean
}

/** A checkpoint that is ready to be saved, with what follows from it. */
interface Prepared {
  readonly draft: Draft
  readonly checkpoint: Checkpoint
  readonly actions: readonly Action[]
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
  #addedSteps: ReadonlySet<string> = new Set()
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
  }

  async run(): Promise<RunResult> {
    const problem = await this.#load()
    if (problem !== undefined) await this.#park(problem)
    let actions = problem === undefined ? await this.#save(recordInterruptions) : []
    while (actions.length > 0) {
      this.#rounds += 1
      actions = await this.#perform(actions)
    }
    const { status, next } = this.#saved ?? { status: this.#claimed.status, next: undefined }
    const wakeAtMs = (next?.kind === 'release' ? next.wakeAtMs : undefined) ?? Infinity
    return { status, wakeInMs: wakeAtMs - this.#now().earliestMs }
  }

  /** Reads the state, or returns the reason why this release cannot run the saga. */
  async #load(): Promise<string | undefined> {
    const { saga, release } = this.#options
    const { definition, progress } = this.#claimed
    const { problem, addedSteps } = await release.takeOver(saga, definition, progress)
    if (problem !== undefined) return problem
    this.#addedSteps = addedSteps
    try {
      this.#state = await loadState(saga, progress)
      return undefined
    } catch (error) {
      if (isHoldfastError(error, 'HF_SAGA_INVALID')) return error.detail
      throw error
    }
  }

  /** Releases the saga unchanged, and marks it as stuck. */
  async #park(problem: string): Promise<void> {
    const { status, definition, progress, isPaused } = this.#claimed
    const stuckReason = CANNOT_CONTINUE + problem
    const isOwn = definition === definitionOf(this.#options.saga).hash
    const delayMs = isOwn ? RECHECK_OWN_MS : RECHECK_MS
    const wakeAtMs = isPaused ? undefined : this.#now().latestMs + delayMs
    const next = { kind: 'release', wakeAtMs } as const
    const checkpoint = { status, definition, progress, signals: undefined, stuckReason, next }
    await this.#options.checkpoints.save(
      this.#guard(),
      checkpoint,
      this.#options.serviceContext.database,
    )
    if (stuckReason !== this.#stuckReason) this.#report({ change: 'stuck', detail: stuckReason })
  }

  #now(): Draft['now'] {
    const nowMs = this.#options.serviceContext.world.clock.monotonicMs()
    const [sentMs, receivedMs] = this.#options.claimedBetweenMs
    return {
      earliestMs: Math.floor(this.#claimed.nowMs + nowMs - receivedMs),
      latestMs: Math.ceil(this.#claimed.nowMs + 1 + nowMs - sentMs),
    }
  }

  #draft(): Draft {
    const { saga, serviceContext } = this.#options
    assert(this.#state !== undefined, 'the state is loaded before the first round')
    return new Draft({
      saga,
      id: unqualifyId(this.#claimed.id),
      principal: deepFreeze(this.#claimed.context.principal),
      progress: this.#progress,
      state: this.#state,
      signals: this.#requests.signals,
      now: this.#now(),
      random: () => serviceContext.world.random.float(),
    })
  }

  /** Applies a change to a copy of the progress, and plans the next round. */
  async #prepare(change: Change): Promise<Prepared> {
    const { saga, shouldYield } = this.#options
    const { isPaused, cancelReason, signals } = this.#requests
    const draft = this.#draft()
    await change(draft)
    const isTurnOver = this.#isTurnOver()
    const planned = await plan(draft, {
      startedAtMs: this.#claimed.startedAtMs,
      cancelReason: cancelReason ?? undefined,
      canAct: !isPaused && this.#rounds < ROUNDS_MAX && !isTurnOver && !shouldYield(),
      addedSteps: this.#addedSteps,
    })
    // It resumes ahead of its key's backlog, or no saga would finish until all of them had started.
    const keepsPlace = isTurnOver && planned.wakeAtMs <= draft.now.earliestMs
    const progress = { ...draft.progress, state: draft.state.json, version: saga.version }
    const checkpoint = {
      status: statusOf(progress, planned),
      definition: definitionOf(saga).hash,
      progress,
      signals: draft.signals === signals ? undefined : draft.signals,
      stuckReason: findStuckReason(progress),
      next: this.#nextOf(
        keepsPlace ? { ...planned, wakeAtMs: this.#claimed.startedAtMs } : planned,
      ),
    }
    return { draft, checkpoint, actions: planned.actions }
  }

  #isTurnOver(): boolean {
    const heldMs = this.#now().earliestMs - this.#claimed.nowMs
    return this.#rounds > 0 && heldMs >= TURN_MS && this.#options.isSlotWanted()
  }

  #nextOf({ isFinished, actions, wakeAtMs }: Plan): Checkpoint['next'] {
    if (isFinished) return { kind: 'finish', retentionMs: this.#options.saga.retentionMs }
    if (actions.length > 0)
      return { kind: 'keep', forMs: Math.max(...actions.map(timeLimitMs)) + CLAIM_MARGIN_MS }
    const isWaitingForOperator = this.#requests.isPaused || wakeAtMs === Infinity
    return { kind: 'release', wakeAtMs: isWaitingForOperator ? undefined : wakeAtMs }
  }

  /** Saves a change and returns the next actions. There are none if the claim has been lost. */
  async #save(change: Change): Promise<readonly Action[]> {
    const { checkpoints } = this.#options
    for (let conflicts = 0; conflicts < CONFLICTS_MAX; conflicts += 1) {
      const prepared = await this.#prepare(change)
      if (this.#canSkip(prepared)) return this.#accept(prepared)
      if (
        await checkpoints.save(
          this.#guard(),
          prepared.checkpoint,
          this.#options.serviceContext.database,
        )
      )
        return this.#acceptSaved(prepared)
      if (!(await this.#refresh())) break
    }
    return []
  }

  /**
   * True if a checkpoint only announces a saga's first local step, and the claim already covers that
   * step. The step has no effect unless its own checkpoint commits. Later claims do save, so that
   * repeated crashes are counted.
   */
  #canSkip({ draft, checkpoint: { next, signals }, actions }: Prepared): boolean {
    const { token, nowMs } = this.#claimed
    if (token !== 1 || this.#rounds > 0 || !actions.some(isLocal)) return false
    if (draft.notices.length > 0 || signals !== undefined) return false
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

  #acceptSaved(prepared: Prepared): readonly Action[] {
    this.#token += 1
    return this.#accept(prepared)
  }

  /** Adopts a checkpoint that has been saved or skipped, and reports what changed. */
  #accept({ draft, checkpoint, actions }: Prepared): readonly Action[] {
    const { status, progress, stuckReason } = checkpoint
    this.#saved = checkpoint
    this.#progress = progress
    this.#state = draft.state
    this.#requests = { ...this.#requests, signals: draft.signals }
    for (const notice of draft.notices) this.#report(notice)
    for (const { step, error } of draft.bugs) this.#reportBug(step, error)
    if (stuckReason !== undefined && stuckReason !== this.#stuckReason)
      this.#report({ change: 'stuck', detail: stuckReason })
    this.#stuckReason = stuckReason
    if (status === 'completed' || status === 'compensated') this.#report({ change: status })
    return actions
  }

  async #perform(actions: readonly Action[]): Promise<readonly Action[]> {
    const local = actions.find(isLocal)
    if (local !== undefined) return this.#inStep(local, () => this.#runLocal(local))
    const results = await Promise.all(
      actions.filter(isCall).map(async (action) => ({
        action,
        outcome: await this.#inStep(action, () => this.#send(action)),
      })),
    )
    return this.#save(async (draft) => {
      for (const { action, outcome } of results) await recordCall(draft, action, outcome)
    })
  }

  #inStep<T>({ step, path, isCompensation }: Action, work: () => Promise<T>): Promise<T> {
    const { world, tracer } = this.#options.serviceContext
    // A compensation that follows `onRefused` is part of its step, and the saga is still running.
    const isUndoing = isCompensation && this.#progress.failure !== undefined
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
    return endWith(span, runInContext(context, work))
  }

  async #send({ step, path, isCompensation }: Action<CallStep>): Promise<CallOutcome> {
    const record = this.#progress.steps.find((each) => each.path === path)
    const { operation, compensation } = step
    const reference = (isCompensation && compensation?.operation) || operation
    // A declared compensation repeats the input and the key of the call that it undoes.
    const isSeparate = isCompensation && compensation?.input !== undefined
    const stored = isSeparate ? record?.compensationInput : record?.input
    const input = toSchemaInput(reference.operation.input, structuredClone(stored?.json))
    const { name, id, startedAtMs } = this.#claimed
    const { service } = this.#options.serviceContext
    // The start time distinguishes a saga from an earlier one whose ID is no longer retained.
    const identity = [service.name, id, startedAtMs, path, isSeparate, record?.generation ?? 0]
    const hash = createHash('sha256').update(JSON.stringify(identity)).digest('hex').slice(0, 32)
    const key = takesKey(reference) ? { idempotencyKey: `${name}/${step.name}/${hash}` } : {}
    // The callee compares the JSON with that of the first attempt, which may predate this schema.
    const options = withInternalOptions(key, { isKeyGenerated: true, stored })
    return endStepWithOutcome(this.#options.call.outcome(reference, input, options))
  }

  async #runLocal(action: Action<LocalStep>): Promise<readonly Action[]> {
    const { step, item, isCompensation } = action
    const handler = (isCompensation && step.compensation) || step.run
    let prepared: Prepared
    try {
      prepared = await executeTransaction(
        this.#options.serviceContext,
        step.timeoutMs,
        async (tx, context) => {
          const { failure } = this.#progress
          // The handler was declared for this saga's state, contract and database.
          const result = await handler({
            ...context,
            ...this.#draft().contextFor(item),
            failure,
          } as never)
          if (isAbort(result) && failure === undefined) throw new Aborted(result)
          const next = await this.#prepare((draft) => recordLocal(draft, action, result))
          tx.beforeCommit(saveOrAbort({ guard: this.#guard(), checkpoint: next.checkpoint }))
          return next
        },
      )
    } catch (error) {
      if (!(error instanceof Aborted)) failStep(findDatabaseError(error) ?? error)
      return this.#handleRollback(action, findDatabaseError(error) ?? error)
    }
    return this.#acceptSaved(prepared)
  }

  async #handleRollback(action: Action<LocalStep>, error: unknown): Promise<readonly Action[]> {
    if (isHoldfastError(error, 'HF_DB_COMMIT_UNKNOWN')) throw error
    if (error instanceof Aborted) {
      return this.#save((draft) =>
        recordLocal(draft, action, error.result).catch((invalid: unknown) =>
          recordRollback(draft, action, invalid),
        ),
      )
    }
    if (!isNotSaved(error)) return this.#save((draft) => recordRollback(draft, action, error))
    const { changes } = this.#requests
    if (!(await this.#refresh())) return []
    if (this.#requests.changes !== changes) return this.#save((draft) => void settle(draft, action))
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

function isLocal(action: Action): action is Action<LocalStep> {
  return action.step.kind === 'local'
}

function isCall(action: Action): action is Action<CallStep> {
  return action.step.kind === 'call'
}

function takesKey({ operation }: EdgeOperation): boolean {
  return operation.kind === 'command' && operation.idempotencyKey === 'from-caller'
}

function timeLimitMs({ step, isCompensation }: Action): number {
  if (step.kind === 'local') return step.timeoutMs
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
