/**
 * Decides what a saga does next, from its declaration and its stored progress. It does no I/O.
 *
 * Invariants:
 *   P1. A step is identified by its name and loop indexes, never by its position.
 *   P2. A call and its input are recorded before the call is sent, so no effect is ever forgotten.
 *   P3. Every step that may have had an effect is compensated, one at a time, in reverse order.
 *   P4. Nothing is compensated while the pivot may have taken effect.
 *   P5. A plan that does not finish the saga has an action, a wake time or a step that waits for an
 *       operator.
 *   P6. A declared compensation also follows a business error, because the callee's prepare phase
 *       may have had effects. If `onRefused` continues the saga, it precedes the next step.
 *   P7. The saga's timeout never undoes a saga that has no step left. Timers and events from before
 *       the timeout count even if the worker is late, and calls in flight get to finish.
 *   P8. An event that a wait cannot save blocks neither later events nor the timeout of the wait.
 */
import { types } from 'node:util'
import { assert } from '../../base/errors/index.ts'
import {
  type CallStep,
  type ChildStep,
  type RunStep,
  isDelegating,
  type EdgeOperation,
  flattenSteps,
  LOCAL_TIMEOUT_MS_DEFAULT,
  type LocalStep,
  type LoopStep,
  type Saga,
  type SagaStep,
  type SleepStep,
  unchecked,
  type WaitStep,
} from '../../model/index.ts'
import { type Duration, durationMs } from '../../base/time/index.ts'
import { type Draft, isPastRetention } from './draft.ts'
import {
  cycleSuffix,
  isActive,
  ON_COMPENSATED,
  REPEAT_WHILE,
  type StepRecord,
  type StoredSignal,
} from './progress.ts'
import { invalidValue, parseStored, toStoredJson } from './values.ts'

/** A step that advances in transactions on the service's own database. */
export type TransactionStep = LocalStep | RunStep | ChildStep

/** One attempt of a step or of its compensation. */
export interface Action<Step = CallStep | TransactionStep> {
  readonly step: Step
  readonly path: string
  readonly item: unknown
  readonly isCompensation: boolean
}

/** What a saga does after a checkpoint. */
export interface Plan {
  readonly isFinished: boolean
  /** Calls to send, and at most one local transaction. They run concurrently. */
  readonly actions: readonly Action[]
  /** When to plan again if there are no actions. `Infinity` if the saga waits for an operator. */
  readonly wakeAtMs: number
  /** When to plan again while calls are in flight, or `Infinity`. */
  readonly timerAtMs: number
  /** True if the saga's timeout has passed while steps were left. */
  readonly isOverdue: boolean
  /** True if the saga has reached one of the `retiredSteps`. */
  readonly isAtRetiredStep: boolean
  /** True if the next compensation may be archived. Call `Draft.restore`, and plan again. */
  readonly needsArchive: boolean
}

/** What the planner needs to know besides the progress. */
export interface Circumstances {
  readonly startedAtMs: number
  readonly cancelReason: string | undefined
  /** The saga's count of changes, which the end of a child increases. @defaultValue 0 */
  readonly changes?: number
  /** False if the worker is about to release the saga, so that no action is recorded as sent. */
  readonly canAct: boolean
  /** The steps that must not begin, because the next release does not have them. */
  readonly retiredSteps?: ReadonlySet<string> | undefined
}

/** The position inside the enclosing loops. */
interface Scope {
  readonly suffix: string
  readonly item: unknown
}

/** A child wakes its parent, but a row that waits needs a time (`saga_wakes`). */
export const CHILDREN_WAIT_MS: number = 30 * 86_400_000

const ANY_JSON = unchecked()
const KEY_EXPIRED = 'the callee may no longer retain the idempotency key'
const OUTPUT_MISSING =
  'an operator recorded that the call succeeded, so there is no output from which to build its compensation. Undo the call by hand'
const CYCLE_MS_MIN = 1_000
const SLEEP_MS_MAX = 366 * 86_400_000

/** Advances the draft as far as possible without I/O, and returns what to do next. */
export async function plan(draft: Draft, circumstances: Circumstances): Promise<Plan> {
  return new Planner(draft, circumstances).plan()
}

/** Returns the step that a record belongs to, including the implicit step of `onCompensated`. */
export function stepOf(saga: Saga, { name }: StepRecord): SagaStep | undefined {
  if (name !== ON_COMPENSATED) return flattenSteps(saga.steps).find((step) => step.name === name)
  return {
    kind: 'local',
    name,
    phase: 'before-pivot',
    if: undefined,
    retry: saga.retry,
    run: saga.onCompensated ?? ((): void => {}),
    compensation: undefined,
    timeoutMs: LOCAL_TIMEOUT_MS_DEFAULT,
  }
}

/** True if the callee declares the step's compensation, which is then safe after any outcome. */
export function hasDeclaredCompensation({ compensation }: CallStep): boolean {
  return compensation !== undefined && compensation.input === undefined
}

/** True if the step of a record has to be undone when the saga is compensated. */
export function needsCompensation(saga: Saga, record: StepRecord): boolean {
  if (record.status === 'compensated') return false
  const step = stepOf(saga, record)
  if (record.mayHaveEffect !== true)
    return record.wasRefused === true && step?.kind === 'call' && hasDeclaredCompensation(step)
  // Repeating the call to learn its outcome would overrule the operator.
  if (record.assumedOutcome === 'failed' && step?.kind === 'call' && !hasDeclaredCompensation(step))
    return record.compensationInput !== undefined
  return step !== undefined && hasCompensation(step)
}

function hasCompensation(step: SagaStep): boolean {
  // Children that are still running have to be stopped.
  if (isDelegating(step)) return step.phase === 'before-pivot'
  return 'compensation' in step && step.compensation !== undefined
}

function isTransactionStep(step: SagaStep): step is TransactionStep {
  return step.kind === 'local' || isDelegating(step)
}

class Planner {
  readonly #draft: Draft
  readonly #circumstances: Circumstances
  /** When the current cycle started. */
  readonly #startedAtMs: number
  /** When the saga times out, or `Infinity` if it no longer can. */
  readonly #timeoutAtMs: number
  #ready: Action[] = []
  #wakeAtMs = Infinity
  #isAtRetiredStep = false
  #needsArchive = false

  constructor(draft: Draft, circumstances: Circumstances) {
    this.#draft = draft
    this.#circumstances = circumstances
    const canTimeOut = (draft.progress.pivot ?? draft.progress.failure) === undefined
    this.#startedAtMs = draft.progress.cycle?.startedAtMs ?? circumstances.startedAtMs
    this.#timeoutAtMs = canTimeOut ? this.#startedAtMs + draft.progress.timeoutMs : Infinity
  }

  async plan(): Promise<Plan> {
    const draft = this.#draft
    const { progress, saga, now } = draft
    const { cancelReason, canAct } = this.#circumstances
    if (cancelReason !== undefined && progress.pivot === undefined)
      draft.beginCompensation({ reason: 'canceled', message: cancelReason })
    if (saga.repeatWhile !== undefined) progress.cycle ??= { index: 0 }
    let isFinished = await this.#sequence(saga.steps, {
      suffix: cycleSuffix(progress),
      item: undefined,
    })
    const isCalling = progress.steps.some(({ isInFlight }) => isInFlight)
    const isOverdue = !isFinished && this.#isDue(this.#timeoutAtMs)
    if (isFinished && saga.repeatWhile !== undefined) isFinished = this.#endCycle(saga.repeatWhile)
    if (isOverdue && !isCalling) draft.timeOut()
    if (isOverdue || progress.failure !== undefined) {
      this.#ready = []
      this.#wakeAtMs = Infinity
      this.#isAtRetiredStep = false
      isFinished = !isCalling && this.#compensate()
    }
    const isAtRetiredStep = this.#isAtRetiredStep
    return {
      isFinished,
      actions: canAct && !isAtRetiredStep ? this.#dispatch() : [],
      wakeAtMs: this.#ready.length > 0 || isAtRetiredStep ? now.earliestMs : this.#wakeAtMs,
      timerAtMs: this.#wakeAtMs,
      isOverdue,
      isAtRetiredStep,
      needsArchive: this.#needsArchive,
    }
  }

  /** Returns true if the cycle was the last. The next one begins in a new run, behind other sagas. */
  #endCycle(repeatWhile: NonNullable<Saga['repeatWhile']>): boolean {
    const draft = this.#draft
    const record = draft.reach(REPEAT_WHILE, REPEAT_WHILE)
    // The cycle has finished, so nothing undoes it.
    draft.progress.pivot = 'passed'
    if (!this.#mayAttempt(record)) return false
    try {
      if (!this.#test(repeatWhile, { suffix: '', item: undefined })) {
        record.status = 'done'
        return true
      }
      if (!this.#isDue(this.#startedAtMs + CYCLE_MS_MIN)) return false
      draft.beginCycle()
      this.#wakeAtMs = draft.now.earliestMs
    } catch (error) {
      draft.recordBug(record, draft.saga.retry, error)
      this.#mayAttempt(record)
    }
    return false
  }

  /**
   * Local steps run one at a time, because each saves the saga's progress in its own transaction.
   * The one that has waited longest is next, so that the branches take turns.
   */
  #dispatch(): readonly Action[] {
    const locals = this.#ready.filter(({ step }) => step.kind !== 'call')
    const [first] = this.#draft.progress.steps
      .filter((record) => locals.some(({ path }) => path === record.path))
      .toSorted(
        (one, other) => (one.children?.seenChanges ?? -1) - (other.children?.seenChanges ?? -1),
      )
    const actions = this.#ready.filter(
      ({ step, path }) => step.kind === 'call' || path === first?.path,
    )
    for (const { step, path, isCompensation } of actions) {
      const record = this.#draft.reach(step.name, path)
      record.isInFlight = true
      if (record.mayHaveEffect !== true) this.#draft.moveToEnd(record)
      if (step.kind !== 'call') continue
      if (isCompensation) {
        if (record.mayBeCompensated !== true)
          record.compensationSentAtMs = this.#draft.now.earliestMs
        continue
      }
      if (record.mayHaveEffect !== true) record.firstSentAtMs = this.#draft.now.earliestMs
      if (step.phase === 'pivot') this.#draft.progress.pivot ??= 'started'
    }
    return actions
  }

  /** Returns true if the time has come. Otherwise the saga wakes up then. */
  #isDue(atMs: number): boolean {
    if (atMs <= Math.min(this.#draft.now.earliestMs, this.#timeoutAtMs)) return true
    this.#wakeAtMs = Math.min(this.#wakeAtMs, atMs)
    return false
  }

  #mayAttempt({ failures, delays, dueAtMs }: StepRecord): boolean {
    // The delay of a wait applies only to the events that it has skipped (P8).
    if (delays !== undefined && dueAtMs === undefined && !this.#isDue(delays.retryAtMs))
      return false
    return failures === undefined || this.#isDue(failures.retryAtMs ?? Infinity)
  }

  /** Advances steps in order, and returns true if all have finished. */
  async #sequence(steps: readonly SagaStep[], scope: Scope): Promise<boolean> {
    const draft = this.#draft
    for (const step of steps) {
      if (draft.progress.failure !== undefined) return false
      const path = step.name + scope.suffix
      if (draft.isArchived(path)) continue
      // A release can move a step ahead of a pivot whose outcome is unknown. P4 makes it wait.
      if (draft.progress.pivot === 'started' && step.phase === 'before-pivot') continue
      if (this.#circumstances.retiredSteps?.has(step.name) === true && !draft.find(path)) {
        this.#isAtRetiredStep = true
        return false
      }
      const record = draft.reach(step.name, path)
      if (record.status === 'running') await this.#step(step, record, scope)
      if (record.status === 'running') return false
    }
    return draft.progress.failure === undefined
  }

  async #step(step: SagaStep, record: StepRecord, scope: Scope): Promise<void> {
    const draft = this.#draft
    if (record.isInFlight === true || !this.#mayAttempt(record)) return
    try {
      if (record.isEntered !== true && step.if && !this.#test(step.if, scope)) {
        draft.end(record, 'skipped')
        return
      }
      record.isEntered = true
      if (scope.item !== undefined && hasCompensation(step)) record.item = scope.item
      await this.#advance(step, record, scope)
      // Only calls and transactions have attempts whose outcome is still to come.
      const hasRecovered = (record.failures?.retryAtMs ?? Infinity) <= draft.now.earliestMs
      if (hasRecovered && step.kind !== 'call' && !isTransactionStep(step)) delete record.failures
    } catch (error) {
      draft.recordBug(record, step.retry, error)
      this.#mayAttempt(record)
    }
  }

  #test(condition: NonNullable<SagaStep['if']>, { item }: Scope): boolean {
    const result = this.#draft.evaluate(condition, item)
    if (typeof result === 'boolean') return result
    throw invalidValue(`a condition must return a boolean, but returned ${typeof result}`)
  }

  async #advance(step: SagaStep, record: StepRecord, scope: Scope): Promise<void> {
    switch (step.kind) {
      case 'call':
        return this.#call(step, record, scope)
      case 'local':
      case 'run':
      case 'child':
      case 'fanOut':
        return this.#transact(
          { step, path: record.path, item: scope.item, isCompensation: false },
          record,
        )
      case 'sleep':
        record.dueAtMs ??= this.#sleepEndMs(step, scope)
        return this.#isDue(record.dueAtMs) ? this.#draft.end(record, 'done') : undefined
      case 'wait':
        return this.#wait(step, record, scope)
      case 'each':
      case 'repeat':
        return this.#loop(step, record, scope)
      case 'group':
      case 'parallel':
        return this.#branches(step.branches, record, scope)
    }
  }

  /** A step that waits for its children has nothing to do until the saga changes (D2 in `delegation.ts`). */
  #transact(action: Action<TransactionStep>, { children }: StepRecord): void {
    if (children?.seenChanges !== (this.#circumstances.changes ?? 0)) this.#ready.push(action)
    else this.#isDue(this.#draft.now.latestMs + CHILDREN_WAIT_MS)
  }

  async #call(step: CallStep, record: StepRecord, { item }: Scope): Promise<void> {
    if (record.isRefusalHandled === true) {
      this.#repeatCall({ step, path: record.path, item, isCompensation: true }, record)
      return
    }
    // Until the callee may have stored the key, corrected code can still change the input.
    if (record.mayHaveEffect !== true && record.wasRefused !== true) {
      const input = this.#draft.evaluate(step.input, item)
      record.input = {
        json: await toStoredJson(step.operation.operation.input, input, 'the input'),
      }
    }
    this.#repeatCall({ step, path: record.path, item, isCompensation: false }, record)
  }

  #repeatCall(action: Action<CallStep>, record: StepRecord): void {
    if (!isPastRetention(record, action.step.operation, this.#draft.now.latestMs))
      this.#ready.push(action)
    else this.#draft.halt(record, KEY_EXPIRED, false)
  }

  #sleepEndMs({ until }: SleepStep, { item }: Scope): number {
    const nowMs = this.#draft.now.latestMs
    if (typeof until === 'number') return nowMs + until
    const end = this.#draft.evaluate(until, item)
    // `durationMs` rejects any other value.
    if (!types.isDate(end)) return nowMs + durationMs(end as Duration)
    if (end.getTime() <= nowMs + SLEEP_MS_MAX) return Math.max(end.getTime(), 0)
    throw invalidValue('a sleep must end at a valid date, at most 366 days ahead')
  }

  /** An event that is stored when the timeout is examined wins, even if the worker is late. */
  async #wait(step: WaitStep, record: StepRecord, { item }: Scope): Promise<void> {
    const draft = this.#draft
    record.dueAtMs ??= draft.now.latestMs + step.timeoutMs
    const retriesSkipped = record.delays === undefined || this.#isDue(record.delays.retryAtMs)
    const errors: unknown[] = []
    for (const stored of draft.signals) {
      if ((stored.receivedAtMs ?? 0) > this.#timeoutAtMs) continue
      if (stored.isSkipped === true && !retriesSkipped) continue
      try {
        if (await this.#consume(step, record, stored, item)) return undefined
      } catch (error) {
        errors.push(error)
        draft.skipSignal(record, stored, error)
      }
    }
    if (!this.#isDue(record.dueAtMs)) {
      if (errors.length > 0) draft.recordDelay(record, step.retry, errors[0])
      else if (retriesSkipped) delete record.delays
      this.#isDue(record.delays?.retryAtMs ?? Infinity)
      return undefined
    }
    if (step.onTimeout === undefined) {
      const message = `Step '${record.path}' timed out: its \`timeout\` is ${step.timeoutMs} ms`
      return draft.fail(record, { reason: 'timeout', message })
    }
    await draft.applyUpdate(record, draft.evaluate(step.onTimeout, item))
    return draft.end(record, 'done', 'Timed out')
  }

  /** Ends a wait with an event, or returns false if the event is not for this wait. */
  async #consume(
    step: WaitStep,
    record: StepRecord,
    stored: StoredSignal,
    item: unknown,
  ): Promise<boolean> {
    const draft = this.#draft
    const signal = step.signals.find(({ event: e }) => `${e.contract}.${e.name}` === stored.event)
    if (signal === undefined) return false
    const { event: declared, save } = signal
    const what = `the event ${stored.event}`
    const event = await parseStored(
      declared.payload,
      declared,
      stored.payload,
      stored.version,
      what,
    )
    // Several waits can expect the same event, and each selects its own with `id`.
    if (signal.id(event as never) !== draft.id) return false
    await draft.applyUpdate(record, save && draft.evaluate(save, item, { event }))
    draft.signals = draft.signals.filter((each) => each !== stored)
    draft.end(record, 'done', `Received ${stored.event} ${stored.eventId}`)
    return true
  }

  async #branches(
    branches: readonly (readonly SagaStep[])[],
    record: StepRecord,
    scope: Scope,
  ): Promise<void> {
    let isDone = true
    for (const branch of branches) isDone = (await this.#sequence(branch, scope)) && isDone
    if (isDone) this.#draft.end(record, 'done')
  }

  async #loop(step: LoopStep, record: StepRecord, scope: Scope): Promise<void> {
    const draft = this.#draft
    const exceed = (problem: string): void =>
      draft.fail(record, { reason: 'failed', message: `Loop '${record.path}' ${problem}` })
    if (step.kind === 'each' && record.items === undefined) {
      const items = await toStoredJson(
        ANY_JSON,
        draft.evaluate(step.control, scope.item),
        '`items`',
      )
      if (!Array.isArray(items)) throw invalidValue('`items` must return an array')
      if (items.length > step.max)
        return exceed(`has ${items.length} items, but max is ${step.max}`)
      record.items = items
    }
    for (let index = record.iterations ?? 0; index < (record.items?.length ?? step.max); index++) {
      const item = record.items === undefined ? scope.item : record.items[index]
      if (!(await this.#sequence(step.steps, { suffix: `${scope.suffix}[${index}]`, item }))) return
      const isLast = step.kind === 'repeat' && this.#test(step.control, scope)
      record.iterations = index + 1
      if (isLast) return draft.end(record, 'done')
    }
    return step.kind === 'each'
      ? draft.end(record, 'done')
      : exceed(`reached its max of ${step.max}`)
  }

  /** Plans the next compensation, and returns true if none is left. */
  #compensate(): boolean {
    const draft = this.#draft
    assert(draft.progress.pivot === undefined, 'P4: the pivot has not taken effect')
    let next: StepRecord | undefined
    for (const record of draft.progress.steps) {
      if (record.name === ON_COMPENSATED) continue
      if (record.status === 'running') draft.end(record, 'failed', 'Interrupted')
      if (needsCompensation(draft.saga, record)) next = record
    }
    const position = next === undefined ? 0 : (next.position ?? Infinity)
    this.#needsArchive = position < (draft.progress.archive?.compensateBelow ?? 0)
    if (this.#needsArchive) return false
    if (next === undefined && draft.saga.onCompensated === undefined) return true
    const record = next ?? draft.reach(ON_COMPENSATED, ON_COMPENSATED)
    if (next !== undefined && next.status !== 'compensating') {
      next.status = 'compensating'
      delete next.failures
      delete next.delays
      next.children &&= { ...next.children, seenChanges: undefined }
    }
    if (!isActive(record)) return true
    if (this.#mayAttempt(record)) this.#planCompensation(record)
    return false
  }

  #planCompensation(record: StepRecord): void {
    const step = stepOf(this.#draft.saga, record)
    assert(
      step !== undefined && (step.kind === 'call' || isTransactionStep(step)),
      'only these steps have effects',
    )
    const action = { path: record.path, item: record.item }
    if (step.kind !== 'call') {
      this.#transact({ ...action, step, isCompensation: record.name !== ON_COMPENSATED }, record)
    } else if (step.compensation?.input === undefined) {
      // The callee finds the original call by its key, so it must still retain that key.
      this.#repeatCall({ ...action, step, isCompensation: true }, record)
    } else if (record.compensationInput === undefined && record.assumedOutcome !== undefined) {
      this.#draft.halt(record, OUTPUT_MISSING, false)
    } else if (record.compensationInput === undefined) {
      // This compensation cannot cancel a late call, so the call's outcome must be known first.
      this.#repeatCall({ ...action, step, isCompensation: false }, record)
    } else if (this.#mayRepeatCompensation(record, step.compensation.operation)) {
      this.#ready.push({ ...action, step, isCompensation: true })
    } else {
      this.#draft.halt(record, KEY_EXPIRED, false)
    }
  }

  /** False if the callee may have forgotten an attempt, and could for example refund twice. */
  #mayRepeatCompensation(record: StepRecord, { operation }: EdgeOperation): boolean {
    const { mayBeCompensated, compensationSentAtMs = Infinity } = record
    if (mayBeCompensated !== true || operation.kind !== 'command') return true
    return this.#draft.now.latestMs - compensationSentAtMs < operation.retentionMs
  }
}
