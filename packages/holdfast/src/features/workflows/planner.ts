/**
 * Decides what a run does next, from its function and its journal. It does no I/O.
 *
 * A run goes forward until it fails: the planner gives the function the outcomes of the steps that have ended, and
 * starts the steps that it asks for next. A run that has failed goes backward: the planner compensates its steps.
 * The pivot is the step that cannot be undone, so after it a run only goes forward. `replay.ts` defines the two
 * problems that park a run, a mistake and a misfit.
 *
 * Invariants:
 *   P1. A step is identified by its name, never by its position.
 *   P2. A call, its input and its compensation are recorded before the call is sent, so no effect is forgotten.
 *   P3. Every step that may have had an effect is compensated, one at a time, in reverse order.
 *   P4. The pivot runs alone, and nothing is compensated while it may have taken effect.
 *   P5. A mistake in the function parks the run. Only a cancellation then compensates it.
 *   P6. A declared compensation also follows a business error, because the callee's prepare phase may have had
 *       effects. If the function catches a step's error, that step is compensated before the next one starts.
 *   P7. The timeout never undoes a run that has no step left. Timers and events from before the timeout count
 *       even if the worker is late, and calls in flight get to finish.
 *   P8. An event that a wait cannot read blocks neither later events nor the timeout of the wait.
 */
import { isDeepStrictEqual } from 'node:util'
import { TRANSACTION_MS } from '../jobs/index.ts'
import { assert, type Code } from '../../base/errors/index.ts'
import { toDueTime } from '../../base/time/index.ts'
import { devHooks } from '../../base/world/index.ts'
import { unqualifyId } from '../../execution/auth/index.ts'
import { toStoredText } from '../../execution/background/index.ts'
import type { EdgeOperation } from '../../model/index.ts'
import type { SerializedWork } from '../../model/serialization/index.ts'
import {
  type Entry,
  hasEnded,
  type Journal,
  mayNeedUndo,
  ON_COMPENSATED,
  type Sent,
} from './journal.ts'
import { type Action, halt } from './outcomes.ts'
import {
  CANNOT_CONTINUE,
  parseEvent,
  parseInput,
  Replay,
  type ReplaySource,
  type StoredEvent,
} from './replay.ts'
import type { CallRequest, Request, TimerRequest } from './requests.ts'
import {
  decodeResult,
  describeProblem,
  encodeInput,
  encodeResult,
  workflowValues,
} from './values.ts'

/** An event that no wait has taken. */
export interface PendingEvent extends StoredEvent {
  readonly number: number
  readonly receivedAtMs: number
}

/** The events and the cancellation that have been sent to a run. */
export interface Inbox {
  /**
   * Counts the run's events, cancellations and ended children. A save compares it with the stored count, and
   * so notices one that has arrived after the inbox was read (S3 in `store.ts`).
   */
  readonly wakes: number
  readonly cancelReason: string | null
  readonly events: readonly PendingEvent[]
}

/** What the planner needs to know besides the journal. */
export interface Circumstances {
  readonly source: ReplaySource
  readonly inbox: Inbox
  readonly startedAtMs: number
  /**
   * Bounds on the database's current time. A timer starts at `latestMs` and is compared with `earliestMs`, so
   * it cannot end early.
   */
  readonly now: { readonly earliestMs: number; readonly latestMs: number }
  /**
   * True if the plan may start steps. It is false when the worker is about to release the run, because the
   * journal would then record calls as sent that this worker never sends.
   */
  readonly mayStart: boolean
  /**
   * True if the plan is saved in the transaction of a step. Such a plan lets no wait time out. An event that
   * arrived meanwhile would make the save fail (`dependsOnEvents`), and so roll back the step.
   */
  readonly isInTransaction: boolean
  /**
   * True if the run may do what cannot be undone: start a pivot, or call `again`. It is false for a child
   * whose parent may still have to compensate it.
   */
  readonly mayCommit: boolean
}

/** What becomes of the run when the journal is saved. */
export type Next =
  /** With `continue`, the worker keeps the run and runs its steps. With `suspend`, it releases the run to wait. */
  | { readonly kind: 'continue' | 'suspend'; readonly wakeAtMs: number }
  /** The run has work that is due, but returns to the queue first. */
  | { readonly kind: 'yield' }
  /** The run cannot continue. Unless it needs an operator, workers try it again, because a deploy can repair it. */
  | {
      readonly kind: 'park'
      readonly reason: string
      readonly code?: Code | undefined
      readonly needsOperator: boolean
    }
  | { readonly kind: 'finish'; readonly result: string }
  | { readonly kind: 'again'; readonly input: SerializedWork; readonly wakeAtMs: number }

/** The result of planning. */
export interface Plan {
  readonly next: Next
  /** The execution of the function that matches the planned journal. The next plan continues it. */
  readonly replay: Replay
  /** The attempts to start: steps and calls, which run concurrently, and at most one transaction. */
  readonly actions: readonly Action[]
  /**
   * True if the plan lets a wait or the run time out. It must then not be saved if an event has arrived
   * meanwhile.
   */
  readonly dependsOnEvents: boolean
  /** True if the run's timeout has passed while steps were left. */
  readonly isOverdue: boolean
}

const JOURNAL = { entriesMax: 1_000, charsMax: 4 * 1024 * 1024 }
const STEPS_LISTED = 10
const CYCLE_MS_MIN = 1_000
const EVENT_RECHECK_MS = { min: 1_000, max: 300_000 }

const KEY_EXPIRED = 'the callee may no longer retain the idempotency key'

/**
 * Advances the journal as far as possible without I/O. `replay` must match the journal. Planning advances it
 * too, so the caller must continue with the `replay` of the result.
 */
export async function plan(
  journal: Journal,
  replay: Replay,
  circumstances: Circumstances,
): Promise<Plan> {
  return new Planner(journal, replay, circumstances).plan()
}

/** True if an action runs in a transaction, which also saves the journal. */
export function isTransactional({ request }: Pick<Action, 'request'>): boolean {
  return request.kind !== 'step' && request.kind !== 'call'
}

function isTimer(request: Request): request is TimerRequest {
  return request.kind === 'sleep' || request.kind === 'wait'
}

/** Returns what two executions of a deterministic function must agree on: the open steps, and how it has ended. */
function outline({ open, ending }: Replay): unknown {
  return [
    open.map((each) => [each.name, each.kind, each.target, each.input]),
    ending?.kind === 'returned' ? ending.kind : ending,
  ]
}

function workOf({ requests }: Replay, step: string): object | undefined {
  const request = requests.get(step)
  return request !== undefined && 'work' in request ? request.work : undefined
}

class Planner {
  readonly #journal: Journal
  readonly #circumstances: Circumstances
  #replay: Replay
  #actions: Action[] = []
  /** The earliest future time that `#isDue` was asked about. */
  #wakeAtMs = Infinity
  /** True if something is due now, whether or not this plan can start it. */
  #hasDueWork = false
  #dependsOnEvents = false
  #isOverdue = false
  /**
   * True if a replay has differed from the function's first execution. The run then waits for an operator. A
   * worker that tried it again would have only the replay, and would continue without noticing the mistake.
   */
  #hasDiverged = false

  constructor(journal: Journal, replay: Replay, circumstances: Circumstances) {
    this.#journal = journal
    this.#replay = replay
    this.#circumstances = circumstances
  }

  async plan(): Promise<Plan> {
    const journal = this.#journal
    let end: Next | undefined
    try {
      if (this.#replay.misfit === undefined && !this.#isFailed) end = await this.#forward()
      if (this.#replay.misfit === undefined && this.#isFailed) end = await this.#backward()
    } catch (error) {
      this.#replay.reportMistake(describeProblem(error))
      end = this.#parkForMistake()
    }
    if (this.#replay.misfit !== undefined) end = this.#parkForMistake()
    else this.#noteSteps()
    const isBusy = this.#actions.length > 0 || journal.entries.some(({ isInFlight }) => isInFlight)
    const wakeAtMs = this.#wakeAtMs
    const idle: Next = this.#hasDueWork ? { kind: 'yield' } : { kind: 'suspend', wakeAtMs }
    return {
      next: isBusy ? { kind: 'continue', wakeAtMs } : (end ?? idle),
      replay: this.#replay,
      actions: this.#actions,
      dependsOnEvents: this.#dependsOnEvents,
      isOverdue: this.#isOverdue,
    }
  }

  /**
   * Lists the steps in progress in the journal's header. The list is only for display, so it does not mark
   * the journal as changed, and is saved with the next real change.
   */
  #noteSteps(): void {
    const journal = this.#journal
    const { isChanged, entries } = journal
    const undoing = entries.filter(
      (each) => each.compensating && each.compensatedAtMs === undefined,
    )
    const open = this.#isFailed || this.#replay.ending !== undefined ? [] : this.#replay.open
    journal.setHeader({
      steps: [...undoing, ...open].slice(0, STEPS_LISTED).map(({ name }) => name),
    })
    journal.isChanged = isChanged
  }

  get #isFailed(): boolean {
    return this.#journal.header.failure !== undefined
  }

  get #cycleStartMs(): number {
    return this.#journal.header.startedAtMs ?? this.#circumstances.startedAtMs
  }

  /** When the run times out, or `Infinity` if it no longer can. */
  get #timeoutAtMs(): number {
    const { pivot, timeoutMs = Infinity } = this.#journal.header
    if (pivot !== undefined || this.#isFailed) return Infinity
    return this.#cycleStartMs + timeoutMs
  }

  /**
   * Returns true if a time has come, and is not after the run's timeout (P7). Otherwise it also makes the run
   * wake up by that time.
   */
  #isDue(atMs: number): boolean {
    if (atMs <= Math.min(this.#circumstances.now.earliestMs, this.#timeoutAtMs)) return true
    this.#wakeAtMs = Math.min(this.#wakeAtMs, atMs)
    return false
  }

  #parkForMistake(): Next {
    const { misfit, problem = '' } = this.#replay
    const reason = misfit === undefined ? problem : CANNOT_CONTINUE + misfit
    return { kind: 'park', reason, needsOperator: this.#hasDiverged }
  }

  /** Parks the run if a step or a compensation has stopped, and will not be retried without an operator. */
  #parkForOperator(): Next | undefined {
    const all = this.#journal.failingEntries.filter(
      ({ setback, kind }) => setback.retryAtMs === undefined && kind !== 'wait',
    )
    // A retry of the run repeats every halted step, so the operator must see one that may have taken effect.
    const halted = all.find(({ setback }) => setback.code === 'HF_OUTCOME_UNKNOWN') ?? all[0]
    if (halted === undefined) return undefined
    const subject = `${halted.compensating ? 'The compensation of step' : 'Step'} '${halted.name}'`
    const reason = `${subject} needs an operator: ${halted.setback.error}`
    return { kind: 'park', reason, code: halted.setback.code, needsOperator: true }
  }

  /**
   * Plans a run that has not failed. Returns what becomes of the run, or `undefined` if it has work left or
   * has just failed.
   */
  async #forward(): Promise<Next | undefined> {
    const journal = this.#journal
    const { timeoutMs } = this.#circumstances.source.workflow
    // The run keeps the longest `timeout` of any release that has worked on it. Otherwise rolling back to a
    // release with a shorter one could time the run out, and compensate it.
    if ((timeoutMs ?? Infinity) > (journal.header.timeoutMs ?? Infinity))
      journal.setHeader({ timeoutMs })
    this.#replay.checkEventTypes(this.#circumstances.inbox.events.map(({ type }) => type))
    this.#recordChanges()
    do this.#decideFailure()
    while (!this.#isFailed && this.#replay.problem === undefined && (await this.#deliverNext()))
    if (this.#isFailed) return undefined
    if (this.#replay.problem !== undefined) return this.#parkForMistake()
    const steps = this.#replay.open.filter((each) => !isTimer(each))
    // A failed step whose error the function has caught is compensated before anything else starts (P6).
    const caught = journal.entries.findLast(
      (each) => each.failure !== undefined && each.order !== undefined && this.#needsUndo(each),
    )
    const parked = this.#parkForOperator()
    if (parked !== undefined) return parked
    if (this.#replay.ending !== undefined && caught === undefined) return this.#end(steps)
    if (this.#isDue(this.#timeoutAtMs)) return this.#timeOut()
    if (caught !== undefined) await this.#undo(caught)
    else for (const request of this.#startable(steps)) await this.#start(request)
    return this.#parkForOperator()
  }

  /**
   * Fails the run if the function has aborted it, if a step's error was not caught, or if the run is
   * canceled. Once the pivot may have taken effect, the first two are mistakes, and a cancellation is not
   * applied (P4).
   */
  #decideFailure(): void {
    const journal = this.#journal
    const { ending, problem } = this.#replay
    const { cancelReason } = this.#circumstances.inbox
    const { pivot } = journal.header
    const failure =
      ending?.kind === 'aborted'
        ? ({
            reason: 'aborted',
            code: ending.code,
            message: `The function aborted the run: ${ending.code}`,
          } as const)
        : ending?.kind === 'failed'
          ? journal.get(ending.step)?.failure
          : undefined
    if (failure !== undefined && pivot !== undefined)
      this.#replay.reportMistake(
        `${failure.message}. That is after the pivot, so nothing can be undone. Handle it in the function, and deploy`,
      )
    else if (failure !== undefined && problem === undefined) journal.fail(failure)
    else if (cancelReason !== null && pivot === undefined)
      journal.fail({ reason: 'canceled', message: cancelReason })
  }

  /** Gives the function one more outcome. Returns false if there is none. */
  async #deliverNext(): Promise<boolean> {
    const journal = this.#journal
    const { open, ending } = this.#replay
    // No sleep or wait ends while the pivot is in progress (P4). One that is still open when the function
    // ends has lost a race, and is dropped.
    const timers =
      ending === undefined && journal.header.pivot !== 'sent' ? open.filter(isTimer) : []
    const [ended] = open
      .map(({ name }) => journal.get(name))
      .filter(hasEnded)
      .toSorted((one, other) => (one.endedAtMs ?? 0) - (other.endedAtMs ?? 0))
    const found = ended ?? (timers.length > 0 ? await this.#endFirstTimer(timers) : undefined)
    if (found === undefined) return false
    const entry = journal.set(found, { order: journal.next('order') })
    await this.#replay.deliver(entry)
    if (await this.#reopenUncaught()) return true
    this.#recordChanges()
    if (this.#replay.problem === undefined && devHooks.replaysEachStep?.() === true)
      await this.#continueFromReplay(entry)
    return true
  }

  /** Adds an entry for each `w.since` that has returned true, so that it also does in every replay. */
  #recordChanges(): void {
    for (const name of this.#replay.changes)
      if (!this.#journal.get(name)) this.#journal.set(this.#create({ name, kind: 'since' }))
  }

  /**
   * Reopens a step that has failed after the pivot, if the function has not caught its error. Returns true if
   * it has reopened one.
   *
   * Such a run can be neither compensated nor finished. So the failure is removed from the journal, and a new
   * replay waits for the step again. If steps in a `catch` or `finally` block have run since the failure,
   * only an operator can decide to repeat the failed step. Those later steps keep their results, and never
   * run twice.
   */
  async #reopenUncaught(): Promise<boolean> {
    const journal = this.#journal
    const { source, now } = this.#circumstances
    const { ending } = this.#replay
    const failed = ending?.kind === 'failed' ? journal.get(ending.step) : undefined
    if (journal.header.pivot !== 'passed' || failed === undefined || failed.compensating)
      return false
    const later = journal.entries.filter(({ order = -1 }) => order > (failed.order ?? 0))
    const entry = journal.set(failed, {
      order: undefined,
      failure: undefined,
      endedAtMs: undefined,
    })
    for (const each of later) journal.set(each, { order: undefined })
    this.#replay = await Replay.of(source, journal)
    if (later.length === 0) return true
    const names = later.map(({ name }) => `'${name}'`).join(', ')
    halt(
      journal,
      entry,
      now.earliestMs,
      toStoredText(`${names} ran after it failed. ${failed.failure?.message}`),
    )
    for (const each of this.#replay.unreached) journal.set(each, { isDetached: true })
    this.#replay = await Replay.of(source, journal)
    return true
  }

  /**
   * Replaces the running function with a new replay, as a crash would, and reports a mistake if the two
   * differ. The development tools ask for this after each step, so that a function which is not deterministic
   * fails on its first run.
   */
  async #continueFromReplay({ name }: Entry): Promise<void> {
    const live = this.#replay
    const replay = await Replay.of(this.#circumstances.source, this.#journal)
    const [work, again] = [workOf(live, name), workOf(replay, name)]
    const variable = work && again && devHooks.findChangedVariable?.(work, again)
    const isSame = replay.misfit === undefined && isDeepStrictEqual(outline(live), outline(replay))
    if (isSame && variable === undefined) {
      this.#replay = replay
      return
    }
    this.#hasDiverged = true
    live.reportMistake(
      `After step '${name}', a replay of the function differs from its first run` +
        `${variable ? ` in the variable \`${variable}\`` : ''}. ` +
        'Return a value from the step instead of assigning an outer variable, and read shared state only in steps',
    )
  }

  /** Ends the sleep or the wait whose time or event came first. */
  async #endFirstTimer(timers: readonly TimerRequest[]): Promise<Entry | undefined> {
    const journal = this.#journal
    let first: { entry: Entry; atMs: number; event: PendingEvent | undefined } | undefined
    for (const request of timers) {
      const { dueAtMs = 0 } = journal.get(request.name) ?? this.#beginTimer(request)
      const event = await this.#findEvent(request, dueAtMs)
      if (event === undefined && !this.#isDue(dueAtMs)) continue
      if (event === undefined && request.kind === 'wait' && this.#circumstances.isInTransaction) {
        this.#hasDueWork = true
        continue
      }
      const [entry, atMs] = [journal.get(request.name), event?.receivedAtMs ?? dueAtMs]
      if (entry !== undefined && atMs < (first?.atMs ?? Infinity)) first = { entry, atMs, event }
    }
    if (first === undefined) return undefined
    const { event } = first
    if (event !== undefined) journal.takenEvents.push(event.number)
    this.#dependsOnEvents ||= event === undefined && first.entry.kind === 'wait'
    const output =
      event && JSON.stringify({ type: event.type, payload: event.payload, version: event.version })
    const endedAtMs = this.#circumstances.now.earliestMs
    const entry = journal.set(first.entry, { output: output ?? '', endedAtMs, setback: undefined })
    journal.notices.push({ change: 'step-completed', entry, detail: event?.type })
    return entry
  }

  #beginTimer(request: TimerRequest): Entry {
    const { now } = this.#circumstances
    const { inMs = 0, atMs } = this.#checked(request, () =>
      toDueTime(request.until, workflowValues.invalidValue),
    )
    const entry = this.#journal.set(this.#create(request), { dueAtMs: atMs ?? now.latestMs + inMs })
    this.#journal.notices.push({ change: 'step-started', entry })
    return entry
  }

  /**
   * Returns the first event that ends a wait. An event counts if it arrived by the timeouts of the wait and
   * of the run, so the result does not depend on how late the worker is (P7).
   */
  async #findEvent(
    { name, types, match }: TimerRequest,
    dueAtMs: number,
  ): Promise<PendingEvent | undefined> {
    const { inbox, source, now } = this.#circumstances
    const journal = this.#journal
    let error: string | undefined
    for (const event of inbox.events) {
      if (!types.includes(event.type) || journal.takenEvents.includes(event.number)) continue
      if (event.receivedAtMs > Math.min(dueAtMs, this.#timeoutAtMs)) continue
      try {
        const parsed = await parseEvent(source.workflow, event)
        // The function was declared for these types.
        const isMatch: unknown = match === undefined || match(parsed as never)
        if (isMatch instanceof Promise) throw new TypeError('`match` must not be async')
        if (isMatch) return event
      } catch (cause) {
        error ??= `an event cannot be read or matched: ${describeProblem(cause)}`
      }
    }
    const entry = journal.get(name)
    if (entry === undefined || (error ?? entry.setback) === undefined) return undefined
    if (error === undefined) return void journal.set(entry, { setback: undefined })
    // An event could not be read or matched. Record the error, and check again at growing intervals, because
    // another release may be able to read the event (P8).
    const { sinceMs = now.earliestMs } = entry.setback ?? {}
    const { min, max } = EVENT_RECHECK_MS
    const retryAtMs = now.latestMs + Math.min(Math.max(min, now.earliestMs - sinceMs), max)
    if (entry.setback === undefined)
      journal.notices.push({ change: 'step-failed', entry, detail: error })
    journal.set(entry, { setback: { error, failures: 0, sinceMs, retriedMs: 0, retryAtMs } })
    this.#isDue(retryAtMs)
    return undefined
  }

  /**
   * Finishes the run, or begins its next cycle, after the function has ended.
   *
   * `steps` are still open, for example because they have lost a race. The run waits for those with an
   * attempt in flight. Any other is a mistake, because to start or repeat it now could contradict what the
   * function has done.
   */
  async #end(steps: readonly Request[]): Promise<Next | undefined> {
    const { ending } = this.#replay
    const left = steps.find(({ name }) => this.#journal.get(name)?.isInFlight !== true)
    if (left !== undefined)
      throw workflowValues.invalidValue(
        `The function has ended, but step '${left.name}' has not. Await every step. ` +
          'To limit its time, use its `timeout` and `retry` instead of a race',
      )
    if (steps.length > 0) return undefined
    if (ending?.kind === 'returned')
      return { kind: 'finish', result: encodeResult(ending.value, "The function's result") }
    assert(ending?.kind === 'again', 'any other ending has failed or parked the run')
    this.#assertMayCommit('`again`')
    const input = await encodeInput(this.#circumstances.source.workflow.job, ending.input)
    // Cycles start at least a second apart. If an event has started this one early, count that second from
    // now.
    const startMs = Math.min(this.#cycleStartMs, this.#circumstances.now.earliestMs)
    return { kind: 'again', input, wakeAtMs: startMs + CYCLE_MS_MIN }
  }

  /** Fails the run because of its timeout, as soon as no call is in flight (P7). */
  #timeOut(): undefined {
    const { entries } = this.#journal
    this.#isOverdue = true
    this.#wakeAtMs = Infinity
    if (entries.some(({ kind, isInFlight }) => isInFlight === true && kind === 'call')) return
    this.#dependsOnEvents = true
    const message = `The run timed out: its \`timeout\` is ${this.#timeoutAtMs - this.#cycleStartMs} ms`
    this.#journal.fail({ reason: 'timeout', message })
  }

  /**
   * Returns the open steps that may start. The first pivot waits until only pivots are left, and no other
   * step starts while it is in progress (P4).
   */
  #startable(steps: readonly Request[]): readonly Request[] {
    if (this.#journal.header.pivot === 'passed') return steps
    const pivots = steps.filter(({ isPivot }) => isPivot)
    const sent = pivots.find(({ name }) => this.#journal.get(name) !== undefined)
    if (this.#journal.header.pivot !== 'sent' && pivots.length < steps.length)
      return steps.filter(({ isPivot }) => !isPivot)
    return sent === undefined ? pivots.slice(0, 1) : [sent]
  }

  /** Plans the next attempt of a step, if one may start now. */
  async #start(request: Request): Promise<void> {
    const journal = this.#journal
    const known = journal.get(request.name)
    if (!this.#mayAttempt(request, known)) return
    if (request.isPivot === true) this.#assertMayCommit(`The pivot '${request.name}'`)
    // The entry is fixed once the step may have had an effect, or was refused. Until then it is rebuilt for
    // each attempt, so that a corrected release can still change the step.
    const isFixed = known?.mayHaveEffect === true || known?.wasRefused === true
    let entry = isFixed
      ? known
      : {
          ...known,
          ...this.#create(request),
          startedAtMs: known?.startedAtMs ?? this.#circumstances.now.earliestMs,
        }
    if (request.kind === 'call') {
      const sent = await this.#prepareCall(request, entry, request.operation, () => request.input)
      if (sent === undefined) return
      entry = { ...entry, ...sent }
    }
    if (request.kind === 'step') entry = { ...entry, mayHaveEffect: true }
    this.#add({ request, entry, isCompensation: false })
  }

  /**
   * Returns true if this plan can start an attempt of a step or of its compensation. The step must not be in
   * flight, or waiting for a child or a retry.
   */
  #mayAttempt(request: Request, entry: Entry | undefined): boolean {
    const { inbox, mayStart } = this.#circumstances
    if (entry?.isInFlight === true || entry?.children?.seenWakes === inbox.wakes) return false
    if (entry?.setback !== undefined && !this.#isDue(entry.setback.retryAtMs ?? Infinity))
      return false
    this.#hasDueWork = true
    return mayStart && !(isTransactional({ request }) && this.#actions.some(isTransactional))
  }

  /**
   * Returns what has to be recorded before a call is sent (P2). If the callee may have forgotten the
   * idempotency key of an earlier attempt, a retry could repeat the effect. It then halts the step, and
   * returns `undefined`.
   */
  async #prepareCall(
    request: CallRequest,
    sent: Sent,
    { operation }: EdgeOperation,
    inputOf: () => unknown,
  ): Promise<Sent | undefined> {
    const { earliestMs, latestMs } = this.#circumstances.now
    if (sent.mayHaveEffect !== true && sent.wasRefused !== true) {
      const serialized = await this.#checked(request, () =>
        workflowValues.serializeCallInput(operation.input, inputOf(), 'its input'),
      )
      const sentAtMs = operation.kind === 'command' ? earliestMs : undefined
      return { input: serialized.text ?? '', sentAtMs }
    }
    const retentionMs = operation.kind === 'command' ? operation.retentionMs : Infinity
    if (sent.wasRefused === true || latestMs - (sent.sentAtMs ?? latestMs) < retentionMs) return {}
    const entry = this.#journal.get(request.name)
    assert(entry !== undefined, 'P2: a call that may have had an effect has an entry')
    halt(this.#journal, entry, earliestMs, KEY_EXPIRED)
    return undefined
  }

  /**
   * Adds an attempt to the plan, and records it as in flight. A transaction needs no such record, because its
   * effects commit together with its outcome.
   */
  #add(action: Action): void {
    const journal = this.#journal
    const { request, entry, isCompensation } = action
    if (isTransactional(action)) return void this.#actions.push(action)
    const { pivot, outputEpoch = 0 } = journal.header
    const hasStream = this.#circumstances.source.workflow.output !== undefined
    if (hasStream && request.kind === 'step' && !isCompensation && journal.get(entry.name)) {
      journal.restartedSteps.push(entry.name)
      journal.setHeader({ outputEpoch: outputEpoch + 1 })
    }
    if (request.isPivot === true && pivot === undefined) journal.setHeader({ pivot: 'sent' })
    const startsOnlyOnce = (request.kind === 'step' && request.retry.maxAttempts === 1) || undefined
    this.#actions.push({
      ...action,
      entry: journal.set(entry, { isInFlight: true, startsOnlyOnce }),
    })
  }

  /** Returns a new entry, without adding it to the journal. @throws HF_WORKFLOW_INVALID if the journal is full. */
  #create(request: Pick<Entry, 'name' | 'kind' | 'target' | 'isPivot' | 'compensation'>): Entry {
    const journal = this.#journal
    const { name, kind, target, isPivot, compensation } = request
    const chars = journal.entries.reduce(
      (sum, { input = '', output = '' }) => sum + input.length + output.length,
      0,
    )
    const isFull = journal.size >= JOURNAL.entriesMax || chars > JOURNAL.charsMax
    if (isFull && journal.get(name) === undefined && name !== ON_COMPENSATED)
      throw workflowValues.invalidValue(
        `Step '${name}' exceeds the limit of ${JOURNAL.entriesMax} steps and 4 MiB per cycle. ` +
          'Use `w.fanOut` for many items, or `w.again` to repeat',
      )
    const startedAtMs = this.#circumstances.now.earliestMs
    return {
      name,
      kind,
      target,
      isPivot,
      compensation,
      position: journal.next('position'),
      startedAtMs,
    }
  }

  #assertMayCommit(subject: string): void {
    if (this.#circumstances.mayCommit) return
    throw workflowValues.invalidValue(
      `${subject} cannot be undone, but the parent may still be compensated. ` +
        "Start this child with `compensate: false`, or after the parent's pivot",
    )
  }

  /** Runs `work`, and adds the name of the step to its error. `plan` reports that error as a mistake. */
  #checked<T>({ name }: Request, work: () => T): T {
    const rethrow = (cause: unknown): never => {
      throw workflowValues.invalidValue(`Step '${name}': ${describeProblem(cause)}`, cause)
    }
    try {
      const value = work()
      // The new promise has the type of the one that it replaces.
      return value instanceof Promise ? (value.catch(rethrow) as T) : value
    } catch (cause) {
      return rethrow(cause)
    }
  }

  /** True if a step has a compensation that still has to run (P3, P6). */
  #needsUndo(entry: Entry): boolean {
    const request = this.#replay.requests.get(entry.name)
    if (request?.compensation === undefined || entry.compensatedAtMs !== undefined) return false
    if (request.kind !== 'call') return mayNeedUndo(entry)
    if (request.compensate?.input === undefined)
      return mayNeedUndo(entry) || entry.wasRefused === true
    // This compensation needs the call's output, so `#undo` repeats a call whose outcome is unknown. If an
    // operator has recorded that the call failed, repeating it would overrule that decision.
    return mayNeedUndo(entry) && entry.assumed !== 'failed'
  }

  /**
   * Plans a run that has failed. Once no attempt is in flight, it compensates the latest step that needs it
   * (P3). After the last one, it runs `onCompensated` and finishes.
   */
  async #backward(): Promise<Next | undefined> {
    const { entries } = this.#journal
    this.#wakeAtMs = Infinity
    this.#hasDueWork = false
    if (entries.some(({ isInFlight }) => isInFlight)) return undefined
    const [last] = entries
      .filter((each) => this.#needsUndo(each))
      .toSorted((one, other) => other.position - one.position)
    if (last !== undefined) await this.#undo(last)
    else if (!this.#startOnCompensated()) return { kind: 'finish', result: '' }
    return this.#parkForOperator()
  }

  /** Plans `onCompensated` as a transaction. Returns false if it has already run, or the workflow has none. */
  #startOnCompensated(): boolean {
    const { source } = this.#circumstances
    const { onCompensated, job } = source.workflow
    const known = this.#journal.get(ON_COMPENSATED)
    const { failure } = this.#journal.header
    if (onCompensated === undefined || failure === undefined || hasEnded(known)) return false
    const work = async (context: object): Promise<void> => {
      const own = {
        id: unqualifyId(source.runId),
        input: await parseInput(source),
        failure: { ...failure, data: decodeResult(failure.data) },
      }
      // The function was declared for this workflow's input, contract and database.
      await onCompensated({ ...context, ...own } as never)
    }
    const request = {
      name: ON_COMPENSATED,
      kind: 'transaction',
      work,
      retry: job.retry,
      timeoutMs: TRANSACTION_MS.default,
    } as const
    if (this.#mayAttempt(request, known))
      this.#add({ request, entry: known ?? this.#create(request), isCompensation: false })
    return true
  }

  /** Plans the next attempt to compensate a step, if one may start now. */
  async #undo(before: Entry): Promise<void> {
    const request = this.#replay.requests.get(before.name)
    assert(request !== undefined, 'a release that fits has reached every entry')
    const children = before.children && { ...before.children, seenWakes: undefined }
    const entry = before.compensating
      ? before
      : this.#journal.set(before, { compensating: {}, setback: undefined, children })
    if (!this.#mayAttempt(request, entry)) return
    const hasOutput = entry.output !== undefined && entry.children === undefined
    const output = hasOutput
      ? await this.#checked(request, () => this.#replay.outputOf(entry))
      : undefined
    if (request.kind !== 'call' || request.compensate === undefined)
      return this.#add({ request, entry, isCompensation: true, output })
    const { call, input } = request.compensate
    // A compensation that the callee declares has no `input`. It finds the call by its idempotency key, so it
    // can be sent whatever became of the call. Any other compensation cannot stop a call that arrives late.
    // If the outcome is unknown, the call itself is therefore repeated first.
    if (input === undefined || !hasOutput) {
      if (await this.#prepareCall(request, entry, request.operation, () => request.input))
        this.#add({ request, entry, isCompensation: input === undefined })
      return
    }
    // The function was declared for this operation's output.
    const sent = await this.#prepareCall(request, entry.compensating ?? {}, call, () =>
      input({ output } as never),
    )
    if (sent === undefined) return
    this.#add({
      request,
      entry: { ...entry, compensating: { ...entry.compensating, ...sent } },
      isCompensation: true,
    })
  }
}
