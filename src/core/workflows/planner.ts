/**
 * Decides what a run does next, from its function and its journal. It does no I/O.
 *
 * A run goes forward until it fails: the planner gives the function the outcomes of the steps that have ended, and
 * starts the steps that it asks for next. A run that has failed goes backward: the planner compensates its steps.
 * The pivot is the step that cannot be undone, so after it a run only goes forward. `replay.ts` defines the two
 * problems that park a run, a mistake and a misfit.
 *
 * Invariants:
 *   steps-are-identified-by-name: A step is identified by its name, never by its position.
 *   calls-are-recorded-before-sending: A call, its input and its compensation are recorded before the call is sent, so
 *     no effect is forgotten.
 *   effects-are-compensated-in-reverse: Every step that may have had an effect is compensated, one at a time, in
 *     reverse order.
 *   possible-pivot-prevents-compensation: A run is not compensated while a pivot of its own or of a descendant may have
 *     taken effect. Its first pivot runs alone. While the outcome of one of its pivots is unknown, the function
 *     receives no failure and no timer.
 *   mistakes-park-the-run: A mistake in the function parks the run. Only a cancellation then compensates it.
 *   business-errors-are-compensated-too: A declared compensation also follows a business error, because the callee's
 *     prepare phase may have had effects. If the function catches a step's error, that step is compensated before the
 *     next one starts.
 *   timeout-spares-finished-runs: The timeout never undoes a run that has no step left. Timers and events from before
 *     the timeout count even if the worker is late, and calls in flight get to finish.
 *   nothing-overtakes-an-unreadable-event: Neither a timeout nor a later event overtakes an event that cannot be read
 *     or matched (`pending-events.ts`).
 *   open-steps-are-finished: When the function has ended, the run finishes its open steps, except those that have lost
 *     (`losers.ts`).
 *
 * `unsettled-steps.ts` says which steps hold a compensation back, and `payments.ts` which ones hold timers back.
 * `child-holds.ts` extends the former to the compensations of canceled children.
 */
import { isSameData } from '../model/serialization/same-data.ts'
import { assert } from '../base/errors/assert.ts'
import { toDueTime } from '../base/time/delay.ts'
import { devHooks } from '../base/world/dev-hooks.ts'
import { toStoredText } from '../runtime/background/stored-values.ts'
import { AttemptPlanner } from './attempt-planner.ts'
import { ChildHolds, hasStoppedChildren, isStoppingChildren } from './child-holds.ts'
import type { Journal } from './journal.ts'
import { isNearLimit } from './journal-size.ts'
import { Losers, paidLoserError } from './losers.ts'
import { halt, stateAfter } from './outcomes.ts'
import { CANNOT_CONTINUE } from './parking.ts'
import { findPayments, isSingleAttempt, listPayingKeys } from './payments.ts'
import type { PendingEvent } from './pending-events.ts'
import type { Circumstances, Next, Plan } from './plan.ts'
import { assertMayTake, assertMayWait } from './repeated-waits.ts'
import { Replay } from './replay.ts'
import { isTimer, type Request, type TimerRequest } from './requests.ts'
import { RivalWaits, rivalWaitsError } from './rival-waits.ts'
import {
  type Entry,
  hasEnded,
  isInFlight,
  isUnknownPivot,
  awaitsOperator,
  mayHaveEffect,
  needsOutcome,
  NEW_TASK,
  type Payments,
  savedOutputOf,
  type StoredFailure,
  taskOf,
} from './states.ts'
import { replaysNow } from './test-replays.ts'
import { stepKeysOf } from './tree.ts'
import { asSettled, isOutcomeUnknown, unansweredSince } from './unknown-outcomes.ts'
import { UnsettledSteps } from './unsettled-steps.ts'
import { describeProblem, encodeInput, encodeResult, workflowValues } from './values.ts'
import { summarizeFanOuts } from './fan-out-summary.ts'

/** Releasing a run and claiming it again takes about this long. */
const BRIEF_SLEEP_MS = 20

const STEPS_LISTED = 10
const CYCLE_MS_MIN = 1_000

/** The time that a child has to complete after a payment for which its parent's timer has waited. */
const AFTER_PAYMENT_MS = 30_000

/**
 * Advances the journal as far as possible without I/O. `replay` must match the journal. Planning advances it
 * too, so the caller must continue with the `replay` of the result.
 */
export async function plan(
  journal: Journal,
  replay: Replay,
  circumstances: Circumstances,
): Promise<Plan> {
  const current = journal.isRewound ? await Replay.of(circumstances.source, journal) : replay
  return new Planner(journal, current, circumstances).plan()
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

function namesOf(steps: readonly { readonly name: string }[]): string[] {
  return steps.map(({ name }) => name)
}

/**
 * Orders outcomes for delivery: first those that the function had before a rewind, as it had them, and then by
 * time.
 */
function byArrival(one: Entry, other: Entry): number {
  return formerOrderOf(one) - formerOrderOf(other) || endOf(one) - endOf(other)
}

function formerOrderOf({ delivery }: Entry): number {
  return (delivery.state === 'detached' ? delivery.order : undefined) ?? Number.MAX_SAFE_INTEGER
}

function endOf({ step }: Entry): number {
  return hasEnded(step) ? step.endedAtMs : 0
}

/**
 * Children that are still at work are stopped first, because one of them may have an unknown outcome
 * (unknown-outcome-holds-compensation in `unsettled-steps.ts`).
 */
function rankForUndo(entry: Entry): number {
  return Number(isStoppingChildren(entry))
}

/** A sleep or a wait that can end now, by its time or by an event. */
interface TimerEnding {
  readonly name: string
  readonly request: TimerRequest
  readonly entry: Entry
  readonly atMs: number
  readonly event: PendingEvent | undefined
}

class Planner {
  readonly #journal: Journal
  readonly #circumstances: Circumstances
  replay: Replay
  readonly #attempts: AttemptPlanner
  /** The earliest future time that `isDue` was asked about. */
  #wakeAtMs = Infinity
  /** True if something is due now, whether or not this plan can start it. */
  hasDueWork = false
  #dependsOnEvents = false
  #isOverdue = false
  /** Why the run fails, or would fail if it had no descendants. Nothing goes forward once it is set. */
  #failure: StoredFailure | undefined
  /** The open steps that a function which has ended still needs. */
  #needed: ReadonlySet<string> = new Set()
  /**
   * True if a replay has differed from the function's first execution. The run then waits for an operator. A
   * worker that tried it again would have only the replay, and would continue without noticing the mistake.
   */
  #hasDiverged = false
  /** The run's own payments before this plan. */
  #payments: Payments = {}
  #unreadKeys: readonly string[] = []
  #missedDeadlineMs: number | undefined

  constructor(journal: Journal, replay: Replay, circumstances: Circumstances) {
    this.#journal = journal
    this.replay = replay
    this.#circumstances = circumstances
    this.#attempts = new AttemptPlanner(journal, circumstances, this)
  }

  async plan(): Promise<Plan> {
    const journal = this.#journal
    let end: Next | undefined
    if (journal.header.heldBy !== undefined) journal.setHeader({ heldBy: undefined })
    // A repair has let the run go forward again.
    if (journal.header.stoppedAtMs !== undefined && !this.#isFailed)
      journal.setHeader({ stoppedAtMs: undefined })
    try {
      if (this.replay.misfit === undefined && !this.#isFailed) end = await this.#forward()
      if (this.replay.misfit === undefined && journal.failure)
        end = await this.#backward(journal.failure)
    } catch (error) {
      this.replay.reportMistake(describeProblem(error))
      end = this.#parkForMistake()
    }
    if (this.replay.misfit !== undefined) end = this.#parkForMistake()
    else this.#noteSteps()
    this.replay.recordValues(journal)
    const proposal = this.#propose()
    const hasTimedOut =
      journal.failure?.reason === 'timeout' &&
      journal.notices.some(({ change }) => change === 'compensating')
    const isBusy =
      this.#attempts.actions.length > 0 || proposal !== undefined || journal.active.some(isInFlight)
    const wakeAtMs = this.#wakeAtMs
    const idle: Next = this.hasDueWork ? { kind: 'yield' } : { kind: 'suspend', wakeAtMs }
    return {
      next:
        isBusy || (end === undefined && this.#sleepsBriefly)
          ? { kind: 'continue', wakeAtMs }
          : (end ?? idle),
      replay: this.replay,
      actions: this.#attempts.actions,
      wanted: this.#attempts.wanted,
      startByMs: this.#attempts.startByMs,
      dependsOnEvents: this.#dependsOnEvents || hasTimedOut,
      isOverdue: this.#isOverdue,
      proposal,
      missedDeadlineMs: this.#missedDeadlineMs,
      unreadKeys: this.#unreadKeys,
    }
  }

  #propose(): StoredFailure | undefined {
    const { proposeAtMs = 0, now, mayStart } = this.#circumstances
    if (this.#failure === undefined || this.#isFailed) return undefined
    this.hasDueWork = proposeAtMs <= now.earliestMs
    this.#wakeAtMs = this.hasDueWork ? Infinity : proposeAtMs
    return this.hasDueWork && mayStart ? this.#failure : undefined
  }

  /**
   * Lists the steps in progress, the fan-outs and the payments in the journal's header. They follow from its entries,
   * so this does not mark the journal as changed, and is saved with the next real change.
   */
  #noteSteps(): void {
    const journal = this.#journal
    const { isChanged, active } = journal
    const undoing = active.filter(
      (each) => each.undo !== undefined && !hasEnded(each.undo) && !hasStoppedChildren(each),
    )
    const open = this.#isFailed ? [] : this.#open
    journal.setHeader({
      steps: [...undoing, ...open].slice(0, STEPS_LISTED).map(({ name }) => name),
      fanOuts: summarizeFanOuts(journal, this.replay.requests),
      holdsChildren: active.some(isStoppingChildren) ? this.#holds.holdsChildren : undefined,
      ...findPayments(journal, this.replay),
    })
    journal.isChanged = isChanged
  }

  get #isFailed(): boolean {
    return this.#journal.failure !== undefined
  }

  /** The open steps that the run still needs (open-steps-are-finished). */
  get #open(): readonly Request[] {
    const { open, ending } = this.replay
    if (ending === undefined) return open
    return open.filter((request) => {
      if (isTimer(request)) return this.#needed.has(request.name)
      const entry = this.#journal.get(request.name)
      return entry?.delivery.state !== 'dropped' || needsOutcome(entry)
    })
  }

  get #sleepsBriefly(): boolean {
    const { mayStart, mayPause, now } = this.#circumstances
    if (!mayStart || mayPause !== true || this.hasDueWork || this.#isFailed) return false
    const open = this.#wakeAtMs - now.latestMs <= BRIEF_SLEEP_MS ? this.#open : []
    return open.length > 0 && open.every(({ kind }) => kind === 'sleep')
  }

  get #hasStepsLeft(): boolean {
    return this.replay.ending === undefined || this.#open.length > 0
  }

  get #cycleStartMs(): number {
    return this.#journal.header.startedAtMs ?? this.#circumstances.startedAtMs
  }

  /** True if an event has woken the run before the end of its `delay`. A cancellation does not wait for that. */
  get #isDelayed(): boolean {
    const { header, size } = this.#journal
    const { now, inbox } = this.#circumstances
    const isUntouched = header.cycle === 0 && size === 0 && inbox.cancelReason === null
    return isUntouched && (header.startedAtMs ?? 0) > now.latestMs
  }

  /** When the run times out, or `Infinity` if it no longer can. */
  get #timeoutAtMs(): number {
    const { timeoutMs = Infinity } = this.#journal.header
    if (this.#journal.phase.state !== 'reversible' || !this.#hasStepsLeft) return Infinity
    const { isPaying, paidAtMs = 0 } = this.#payments
    const atMs = this.#cycleStartMs + timeoutMs
    // See timers-wait-for-payments and late-payment-voids-the-deadline.
    return isPaying === true || paidAtMs >= atMs ? Infinity : atMs
  }

  /**
   * Returns true if a time has come, and is not after the run's timeout (timeout-spares-finished-runs). Otherwise it
   * also makes the run wake up by that time.
   */
  isDue(atMs: number): boolean {
    if (atMs <= Math.min(this.#circumstances.now.earliestMs, this.#timeoutAtMs)) return true
    this.#wakeAtMs = Math.min(this.#wakeAtMs, atMs)
    return false
  }

  /** True if a timer that is due has to wait (timers-wait-for-payments). The end of a step wakes the run anyway. */
  #isHeldByPayment(dueAtMs: number): boolean {
    if (this.#payments.isPaying === true) return true
    const keys = listPayingKeys(this.#journal, this.replay.requests)
    const { descendants, now } = this.#circumstances
    if (keys.length === 0) return false
    if (descendants === undefined) {
      this.#unreadKeys = keys
      this.hasDueWork = true
      return true
    }
    const heldUntilMs = descendants.paidAtMs + AFTER_PAYMENT_MS
    if (descendants.paidAtMs < dueAtMs || heldUntilMs <= now.earliestMs) return false
    this.#wakeAtMs = Math.min(this.#wakeAtMs, descendants.recheckAtMs, heldUntilMs)
    return true
  }

  get #unsettled(): UnsettledSteps {
    const { header } = this.#journal
    const { onCompensated } = this.#circumstances.source.workflow
    return new UnsettledSteps(this.#journal, {
      requests: this.replay.requests,
      needsUndo: (entry) => this.#attempts.needsUndo(entry),
      hasHook: onCompensated !== undefined && header.hasEarlierPivot !== true,
    })
  }

  get #holds(): ChildHolds {
    const { isOnHold = false } = this.#circumstances.inbox
    return new ChildHolds(this.#journal, this.#unsettled, isOnHold)
  }

  #haltUnsettled(entry: Entry, cause: string): void {
    this.#unsettled.halt(entry, cause, this.#circumstances.now.earliestMs)
  }

  #parkForMistake(): Next {
    const { misfit, problem = '' } = this.replay
    const reason = misfit === undefined ? problem : CANNOT_CONTINUE + misfit
    return { kind: 'park', reason, needsOperator: this.#hasDiverged }
  }

  /** Parks the run if a step or a compensation has stopped, and will not be retried without an operator. */
  #parkForOperator(): Next | undefined {
    const all = this.#journal.failing.filter(
      ({ entry }) =>
        taskOf(entry).state === 'halted' &&
        (this.#isFailed || this.replay.requests.has(entry.name)),
    )
    // A retry of the run repeats every halted step, so the operator must see one that may have taken effect.
    const halted = all.find(({ setback }) => setback.code === 'HF_OUTCOME_UNKNOWN') ?? all[0]
    if (halted === undefined) return undefined
    const subject = `${halted.entry.undo ? 'The compensation of step' : 'Step'} '${halted.entry.name}'`
    const reason = `${subject} needs an operator: ${halted.setback.error}`
    // After `fail`, or without a code, only the unknown outcome has kept the step from failing.
    const { code = 'HF_FAIL_REQUESTED' } = halted.setback
    const isInDoubt =
      code === 'HF_FAIL_REQUESTED' && !halted.entry.undo && isOutcomeUnknown(halted.entry)
    return {
      kind: 'park',
      reason,
      code: isInDoubt ? 'HF_OUTCOME_UNKNOWN' : halted.setback.code,
      needsOperator: true,
    }
  }

  /**
   * Plans a run that has not failed. Returns what becomes of the run, or `undefined` if it has work left or
   * has just failed.
   */
  async #forward(): Promise<Next | undefined> {
    const journal = this.#journal
    const { timeoutMs } = this.#circumstances.source.workflow
    // The run keeps the longest `deadline` of any release that has worked on it. Otherwise rolling back to a
    // release with a shorter one could time the run out, and compensate it.
    if ((timeoutMs ?? Infinity) > (journal.header.timeoutMs ?? Infinity))
      journal.setHeader({ timeoutMs })
    if (this.#isDelayed) {
      this.#wakeAtMs = this.#cycleStartMs
      return undefined
    }
    this.#payments = findPayments(journal, this.replay)
    const { events } = this.#circumstances.inbox
    if (events.length > 0) await this.replay.checkEvents(events, journal)
    this.replay.recordValues(journal)
    this.#recordChanges()
    do await this.#decideFailure()
    while (
      this.#failure === undefined &&
      this.replay.problem === undefined &&
      (await this.#deliverNext())
    )
    if (this.#failure !== undefined) return undefined
    if (this.replay.problem !== undefined) return this.#parkForMistake()
    const parked = this.#parkForOperator()
    if (parked !== undefined) return parked
    if (this.isDue(this.#timeoutAtMs)) return this.#timeOut()
    const unwanted = this.#findUnwanted()
    const steps = this.#open.filter((each) => !isTimer(each))
    if (unwanted !== undefined && !journal.active.some(isUnknownPivot)) {
      const holding = this.#findHoldingLoser(unwanted)
      if (holding.length > 0)
        return holding.some(isInFlight) ? undefined : this.#unsettled.park(holding)
      await this.#attempts.undo(unwanted)
    } else if (!this.#hasStepsLeft) return journal.active.some(isInFlight) ? undefined : this.#end()
    else
      for (const request of this.#withoutDetours(
        await this.#withoutLostPayments(await this.#startable(steps, unwanted !== undefined)),
      ))
        await this.#start(request)
    return this.#parkForOperator()
  }

  /**
   * Returns a step that the function has gone on without, which is compensated before another one starts
   * (business-errors-are-compensated-too, open-steps-are-finished). Failed steps come first, because their compensation
   * can rewind the function, which then needs the dropped ones.
   */
  #findUnwanted(): Entry | undefined {
    const journal = this.#journal
    // A release can add a compensation to a step that has failed, whose entry is then no longer active.
    const gained = this.replay.gainedCompensations.flatMap((name) => journal.get(name) ?? [])
    const entries = [...gained, ...journal.active]
    return (
      entries.findLast(
        (each) =>
          each.step.state === 'failed' &&
          each.delivery.state === 'delivered' &&
          this.#attempts.needsUndo(each),
      ) ??
      entries.findLast(
        (each) =>
          (each.delivery.state === 'dropped' || each.undo !== undefined) &&
          this.#attempts.needsUndo(each),
      )
    )
  }

  /** Returns the unsettled steps that have begun after a loser which is about to be undone. */
  #findHoldingLoser({ delivery, undo, children, position }: Entry): readonly Entry[] {
    if (delivery.state !== 'dropped' || undo !== undefined || children?.mayUndo === false) return []
    return this.#unsettled.all.filter((each) => each.position > position)
  }

  /**
   * Leaves out the single attempts that have lost before they began (timers-wait-for-payments). One that an operator
   * repeats has begun, and timers wait for it.
   */
  async #withoutLostPayments(steps: readonly Request[]): Promise<readonly Request[]> {
    const unsent = steps.filter((each) => {
      const entry = isSingleAttempt(each) && this.#journal.get(each.name)
      return (
        entry === undefined ||
        (entry !== false && entry.children === undefined && !isOutcomeUnknown(entry))
      )
    })
    if (unsent.length === 0) return steps
    const lost = namesOf(await this.#losers.among(unsent))
    return steps.filter(({ name }) => !lost.includes(name))
  }

  /**
   * Fails the run if a step or the function has aborted it, if a step's error was not caught, or if the run is
   * canceled. While its first pivot is in progress, that decision waits. After a pivot, the run cannot fail
   * (possible-pivot-prevents-compensation).
   */
  async #decideFailure(): Promise<void> {
    const journal = this.#journal
    const { inbox, now } = this.#circumstances
    const { state } = journal.phase
    if (state === 'pivoting') return
    for (const entry of journal.active) {
      const { step, delivery } = entry
      if (
        step.state !== 'failed' ||
        step.failure.reason !== 'aborted' ||
        delivery.state === 'dropped'
      )
        continue
      if (state === 'reversible') {
        const isHeld = inbox.cancelReason === null && this.#unsettled.holding.includes(entry)
        if (!isHeld) return this.#fail(step.failure)
        this.#haltUnsettled(entry, step.failure.message)
        continue
      }
      const error = `\`abort('${step.failure.code}')\` was called after the pivot, where nothing can be undone`
      halt(journal, entry, now.earliestMs, `${error}. Return \`fail\` instead, and catch that`)
    }
    const { ending, problem } = this.replay
    const failure = this.#failureOfFunction()
    if (state === 'committed') {
      if (ending?.kind === 'failed') await this.#reopenUncaught(ending.step)
      else if (failure !== undefined)
        this.replay.reportMistake(
          `${failure.message}. That is after the pivot, so nothing can be undone. ` +
            'Handle it in the function, and deploy',
        )
    } else if (failure !== undefined && problem === undefined) await this.#failOrWithdraw(failure)
    else if (inbox.cancelReason !== null)
      this.#fail({ reason: 'canceled', message: inbox.cancelReason })
  }

  /** Fails the run as its function has decided, unless that may follow from the failure of an unsettled step. */
  async #failOrWithdraw(failure: StoredFailure): Promise<void> {
    const { inbox, source } = this.#circumstances
    const failed = inbox.cancelReason === null ? this.#unsettled.findWithdrawable() : undefined
    if (failed?.step.state !== 'failed') return this.#fail(failure)
    this.#haltUnsettled(this.#journal.rewind(failed), failed.step.failure.message)
    this.replay = await Replay.of(source, this.#journal)
  }

  #failureOfFunction(): StoredFailure | undefined {
    const { ending } = this.replay
    if (ending?.kind === 'aborted')
      return {
        reason: 'aborted',
        code: ending.code,
        message: `The function aborted the run: ${ending.code}`,
      }
    const step = ending?.kind === 'failed' ? this.#journal.get(ending.step)?.step : undefined
    return step?.state === 'failed' ? step.failure : undefined
  }

  /** Fails the run, or only proposes that if it has descendants, whose pivots the journal does not show. */
  #fail(failure: StoredFailure): void {
    this.#failure = failure
    if (stepKeysOf(this.#journal).length === 0) this.#journal.fail(failure)
  }

  get #losers(): Losers {
    return new Losers(this.#circumstances.source, this.#journal, this.replay)
  }

  /**
   * Drops the losers of a function that has ended (open-steps-are-finished). Until its compensation begins, a dropped
   * step is taken back if it turns out to have paid, or if the function of another release goes on for longer.
   */
  async #dropLosers(): Promise<void> {
    const journal = this.#journal
    const { open, ending } = this.replay
    if (ending !== undefined && open.length > 0) this.#needed = await this.#losers.findNeeded()
    for (const request of open.filter((each) => !isTimer(each))) {
      const entry = journal.get(request.name)
      const isLost = ending !== undefined && !this.#needed.has(request.name)
      if (
        isLost === (entry?.delivery.state === 'dropped') ||
        (!isLost && entry?.undo !== undefined)
      )
        continue
      journal.set(entry ?? this.#attempts.create(request), {
        delivery: { state: isLost ? 'dropped' : 'pending' },
      })
    }
  }

  /** Returns the step whose outcome the function receives next. It ends a sleep or a wait if that comes first. */
  async #findNextOutcome(): Promise<Entry | undefined> {
    const journal = this.#journal
    const { open } = this.replay
    for (const request of open) if (request.kind === 'wait') await this.#matchKeptEvent(request)
    const entries = open
      .map(({ name }) => journal.get(name))
      .filter((each) => each !== undefined)
      .map((each) =>
        each.step.state === 'stopped' && hasEnded(each.undo) && each.delivery.state === 'pending'
          ? this.#failAsCanceled(each)
          : each,
      )
    // The function could take a failure or a timeout as a sign that the pivot has not happened
    // (possible-pivot-prevents-compensation).
    const isHeld = journal.active.some(isUnknownPivot)
    const ended = await this.#losers.findDeliverable(
      entries
        .filter(
          ({ step, delivery }) =>
            delivery.state !== 'dropped' && (isHeld ? step.state === 'succeeded' : hasEnded(step)),
        )
        .toSorted(byArrival),
    )
    const timers = this.#open
      .filter(isTimer)
      .filter(({ name }) => !hasEnded(journal.get(name)?.step))
    assertMayWait(timers, this.replay.taken, journal)
    for (const request of timers) await this.#beginTimer(request)
    // A child may have ended in time, although this worker is late (timeout-spares-finished-runs).
    if (
      timers.length === 0 ||
      isHeld ||
      entries.some((each) => this.#attempts.hasNewsOfChildren(each))
    )
      return ended
    if (ended === undefined) return this.#endFirstTimer(timers)
    if (ended.isPivot || ended.children !== undefined || ended.delivery.state === 'detached')
      return ended
    // An event that has arrived before the end of an ordinary step precedes it.
    const waits = timers.filter(({ kind }) => kind === 'wait')
    this.#dependsOnEvents ||= waits.length > 0 && !this.#circumstances.isInTransaction
    return (await this.#endFirstTimer(waits, endOf(ended))) ?? ended
  }

  /** Makes a wait begin again if a repair has kept its event, but `match` now asks for another one. */
  async #matchKeptEvent(request: TimerRequest): Promise<void> {
    const entry = this.#journal.get(request.name)
    const output = entry?.delivery.state === 'detached' && savedOutputOf(entry)
    if (!output || request.match === undefined) return
    const event: PendingEvent = { ...JSON.parse(output), number: 0, receivedAtMs: 0 }
    if (!(await this.replay.events.find(request, [event], Infinity)))
      this.#journal.set(this.#attempts.create(request))
  }

  /** Gives the function one more outcome. Returns false if there is none. */
  async #deliverNext(): Promise<boolean> {
    const journal = this.#journal
    const { ending } = this.replay
    if (ending?.kind === 'failed' || ending?.kind === 'aborted') return false
    await this.#dropLosers()
    const found = await this.#findNextOutcome()
    if (found === undefined) return false
    const entry = journal.deliver(found)
    // A repaired function has to reach the steps that it has taken before.
    const isNew = found.delivery.state !== 'detached' && !this.#losers.isRetracing
    await this.replay.deliver(entry, journal, isNew && isNearLimit(journal))
    this.replay.recordValues(journal)
    // A detached step that the function has just missed can change the decision of a `since` (`since.ts`).
    const { decisions, problem } = this.replay
    if (decisions.size > 0 && this.replay.unreachedPositions.length > 0 && problem === undefined)
      this.replay = await Replay.of(this.#circumstances.source, journal)
    this.#recordChanges()
    if (this.replay.problem === undefined && replaysNow(journal, this.replay.ending !== undefined))
      await this.#continueFromReplay(entry)
    return true
  }

  /** Adds an entry for each `w.since` that has returned true, so that it also does in every replay. */
  #recordChanges(): void {
    for (const name of this.replay.takeChanges())
      if (!this.#journal.get(name))
        this.#journal.set(this.#attempts.create({ name, kind: 'since' }))
  }

  /**
   * Reopens a step that has failed after a pivot, if the function has not caught its error.
   *
   * Such a run can be neither compensated nor finished. So the failure is removed from the journal, and a new
   * replay waits for the step again. If steps in a `catch` or `finally` block have run since the failure,
   * only an operator can decide to repeat the failed step. Those later steps keep their results, and never
   * run twice.
   */
  async #reopenUncaught(uncaught: string): Promise<void> {
    const journal = this.#journal
    const { source, now } = this.#circumstances
    const failed = journal.get(uncaught)
    assert(failed?.step.state === 'failed', 'the function has received the failure')
    const { step, undo, generation } = failed
    // The step can be reopened once its compensation has ended.
    if (undo !== undefined && !hasEnded(undo)) return
    const { delivered } = journal
    const later = delivered.slice(delivered.indexOf(failed) + 1).map(({ name }) => `'${name}'`)
    let entry = journal.rewind(failed)
    // A step that has been undone must not be taken for a repetition.
    if (undo !== undefined)
      entry = {
        ...entry,
        step: { ...NEW_TASK, history: asSettled(entry, now.earliestMs).step.history },
        undo: undefined,
        generation: generation + 1,
      }
    const { setback } = entry.step
    const cause = later.length > 0 ? `${later.join(', ')} ran after it failed. ` : ''
    if (later.length === 0 && setback !== undefined) journal.move(entry, stateAfter(setback))
    else halt(journal, entry, now.earliestMs, toStoredText(cause + step.failure.message))
    this.replay = await Replay.of(source, journal)
  }

  /**
   * Replaces the running function with a new replay, as a crash would, and reports a mistake if the two
   * differ. The development tools ask for this after each step, so that a function which is not deterministic
   * fails on its first run.
   */
  async #continueFromReplay({ name }: Entry): Promise<void> {
    const live = this.replay
    const replay = await Replay.of(this.#circumstances.source, this.#journal)
    const [work, again] = [workOf(live, name), workOf(replay, name)]
    const variable = work && again && devHooks.findChangedVariable?.(work, again)
    const isSame = replay.misfit === undefined && isSameData(outline(live), outline(replay))
    if (isSame && variable === undefined) {
      this.replay = replay
      return
    }
    this.#hasDiverged = true
    live.reportMistake(
      `After step '${name}', a replay of the function differs from its first run` +
        `${variable ? ` in the variable \`${variable}\`` : ''}. ` +
        'Return a value from the step instead of assigning an outer variable, and read shared state only in steps',
    )
  }

  /** Ends the sleep or the wait whose time or event came first. With `untilMs`, only events up to then count. */
  async #endFirstTimer(
    timers: readonly TimerRequest[],
    untilMs = Infinity,
  ): Promise<Entry | undefined> {
    const journal = this.#journal
    const endings: TimerEnding[] = []
    // A sleep that races with a wait is a timeout too.
    const hasWait = timers.some(({ kind }) => kind === 'wait')
    for (const request of timers) {
      const { name } = request
      const entry = journal.get(name)
      assert(entry?.step.state === 'sleeping', 'an open timer has begun')
      const { dueAtMs } = entry.step
      const event = await this.#findEvent(request, Math.min(dueAtMs, untilMs))
      if (event === undefined && untilMs < Infinity) continue
      if (event === undefined ? !this.isDue(dueAtMs) : !this.replay.isAwaited(name)) continue
      if (event === undefined && this.#isHeldByPayment(dueAtMs)) continue
      if (event === undefined && hasWait && this.#circumstances.isInTransaction)
        this.hasDueWork = true
      else endings.push({ name, request, entry, atMs: event?.receivedAtMs ?? dueAtMs, event })
    }
    const lost = namesOf(
      await this.#losers.among(endings.filter(({ event }) => event !== undefined)),
    )
    const [first, ...others] = endings
      .filter(({ name }) => !lost.includes(name))
      .toSorted((one, other) => one.atMs - other.atMs)
    if (first === undefined) return undefined
    const { event } = first
    if (event !== undefined) {
      const rival = others.find((each) => each.event === event)
      if (rival !== undefined) throw rivalWaitsError(first.name, rival.name, event)
      assertMayTake(first.request, event, this.replay.taken)
      journal.takenEvents.push(event.number)
    }
    this.#dependsOnEvents ||= event === undefined && hasWait
    const output =
      event && JSON.stringify({ type: event.type, payload: event.payload, version: event.version })
    const endedAtMs = this.#circumstances.now.earliestMs
    const entry = journal.move(first.entry, {
      state: 'succeeded',
      output: output ?? '',
      endedAtMs,
    })
    journal.notices.push({ change: 'step-completed', entry, detail: event?.type })
    return entry
  }

  async #beginTimer(request: TimerRequest): Promise<void> {
    if (this.#journal.get(request.name)?.step.state === 'sleeping') return
    const { now, source } = this.#circumstances
    if (request.kind === 'wait')
      await new RivalWaits(source, this.#journal, this.replay).assertNoneWasFirst(request)
    const { inMs = 0, atMs } = this.#attempts.checked(request, () =>
      toDueTime(request.until, workflowValues.invalidValue),
    )
    const entry = this.#journal.move(this.#attempts.create(request), {
      state: 'sleeping',
      dueAtMs: atMs ?? now.latestMs + inMs,
    })
    this.#journal.notices.push({ change: 'step-started', entry })
  }

  /**
   * Returns the first event that ends a wait. An event counts if it arrived by the timeouts of the wait and
   * of the run, so the result does not depend on how late the worker is (timeout-spares-finished-runs).
   */
  #findEvent(request: TimerRequest, dueAtMs: number): Promise<PendingEvent | undefined> {
    const { takenEvents } = this.#journal
    const events = this.#circumstances.inbox.events.filter(
      ({ number }) => !takenEvents.includes(number),
    )
    return this.replay.events.find(request, events, Math.min(dueAtMs, this.#timeoutAtMs))
  }

  /** Finishes the run, or begins its next cycle, after the function and its steps have ended. */
  async #end(): Promise<Next> {
    const { ending } = this.replay
    await this.#losers.assertAwaited()
    if (ending?.kind === 'returned') {
      const result = encodeResult(ending.value, "The function's result")
      if (this.#circumstances.mayBeUndone) {
        const { hasSomethingToUndo, existsAnywhere } = this.#unsettled
        this.#journal.setHeader({
          hasNothingToUndo: !hasSomethingToUndo,
          hasUnsettled: existsAnywhere || undefined,
        })
      }
      return { kind: 'finish', result }
    }
    assert(ending?.kind === 'again', 'any other ending has failed or parked the run')
    this.#assertMayRepeat()
    if (this.#unsettled.all.length > 0) this.#journal.setHeader({ hasEarlierUnsettled: true })
    const input = await encodeInput(this.#circumstances.source.workflow.job, ending.input)
    // A cycle that has taken an event is not a busy loop, and more events may be waiting.
    if (this.#journal.entries.some((each) => each.kind === 'wait' && Boolean(savedOutputOf(each))))
      return { kind: 'again', input, wakeAtMs: this.#circumstances.now.earliestMs }
    // Cycles start at least a second apart. If an event has started this one early, count that second from
    // now.
    const startMs = Math.min(this.#cycleStartMs, this.#circumstances.now.earliestMs)
    return { kind: 'again', input, wakeAtMs: startMs + CYCLE_MS_MIN }
  }

  /** Throws if `again` would end a cycle whose steps the parent may still want to undo. */
  #assertMayRepeat(): void {
    const { entries, phase, header } = this.#journal
    if (!this.#circumstances.mayBeUndone || phase.state === 'committed' || header.hasEarlierPivot)
      return
    const standing = entries.find(
      (each) => this.#attempts.needsUndo(each) && each.children?.mayUndo !== false,
    )
    if (standing !== undefined)
      throw workflowValues.invalidValue(
        `After \`again\`, step '${standing.name}' could not be undone, but the parent may still be compensated. ` +
          'To keep its effect in that case, start this child with `compensate: false`',
      )
  }

  /** Fails the run because of its timeout, as soon as no call is in flight (timeout-spares-finished-runs). */
  #timeOut(): Next | undefined {
    const { active } = this.#journal
    const atMs = this.#timeoutAtMs
    this.#isOverdue = true
    this.#wakeAtMs = Infinity
    if (active.some((each) => each.kind === 'call' && isInFlight(each))) return undefined
    const message = `The run timed out: its \`deadline\` is ${atMs - this.#cycleStartMs} ms`
    const retried = this.#unsettled.holding.filter(
      (each) => needsOutcome(each) && each.children === undefined,
    )
    if (retried.some((each) => unansweredSince(each, each.step) !== null)) {
      if (retried.some(isInFlight)) return undefined
      for (const entry of retried) this.#haltUnsettled(entry, message)
      return this.#parkForOperator()
    }
    this.#missedDeadlineMs = atMs
    this.#fail({ reason: 'timeout', message })
    return undefined
  }

  /**
   * Returns the open steps that may start. The first pivot waits for all other steps that have not lost, and none
   * starts while it is in progress (possible-pivot-prevents-compensation). A compensation that is due lets only pivots
   * with unknown outcomes go first.
   */
  async #startable(steps: readonly Request[], isUndoDue: boolean): Promise<readonly Request[]> {
    const journal = this.#journal
    const { state } = journal.phase
    const unknown = namesOf(journal.active.filter(isUnknownPivot))
    if (state === 'pivoting' || isUndoDue) return steps.filter(({ name }) => unknown.includes(name))
    const pivots = steps.filter(
      ({ name, isPivot }) =>
        isPivot && !unknown.includes(name) && !hasEnded(journal.get(name)?.step),
    )
    const others = steps.filter((each) => !pivots.includes(each))
    if (pivots.length === 0 || (state === 'reversible' && journal.active.some(isInFlight)))
      return others
    const losers = await this.#losers.among(this.replay.open)
    const lost = namesOf(losers)
    const wanted = pivots.filter(({ name }) => !lost.includes(name))
    if (wanted.length === 0) return others
    const rivals = losers.filter(({ isRace }) => isRace)
    for (const { paid } of rivals) if (paid !== undefined) throw paidLoserError(paid)
    const mayPay = others.filter(
      (each) =>
        namesOf(rivals).includes(each.name) &&
        (each.isPivot || ('workflow' in each && each.workflow !== undefined)) &&
        !hasEnded(journal.get(each.name)?.step),
    )
    for (const request of mayPay) await this.#cancelRival(request)
    if (mayPay.length > 0) return others
    if (state === 'committed') return [...others, ...wanted]
    const first = wanted.find(({ name }) => journal.get(name) !== undefined) ?? wanted[0]
    return first !== undefined && others.every(({ name }) => lost.includes(name)) ? [first] : others
  }

  /**
   * Stops the child workflows of a step that has lost a race, before another pivot starts (paid-loser-blocks-new-pivots
   * in `losers.ts`). If their own pivot is in progress, the other one waits for its outcome instead.
   */
  async #cancelRival(request: Request): Promise<void> {
    const entry = this.#journal.get(request.name) ?? this.#attempts.create(request)
    if (request.isPivot || entry.children?.pivot !== undefined) return
    if (mayHaveEffect(entry)) return this.#attempts.undo(entry)
    this.#failAsCanceled(entry)
    this.hasDueWork = true
  }

  /** Gives such a step an outcome once its children can no longer pay, in case the function awaits it after all. */
  #failAsCanceled(entry: Entry): Entry {
    const message = `Step '${entry.name}' had lost a race, and was canceled before a pivot started`
    const failure = { reason: 'failed', step: entry.name, code: 'canceled', message } as const
    return this.#journal.move(
      entry,
      { state: 'failed', failure, endedAtMs: this.#circumstances.now.earliestMs },
      'step',
    )
  }

  /**
   * Leaves out the new steps of a repaired run until the function has asked for the effects that stand
   * (standing-effects-are-never-replaced in `repair.ts`). @throws HF_WORKFLOW_INVALID if no other step is left.
   */
  #withoutDetours(steps: readonly Request[]): readonly Request[] {
    const journal = this.#journal
    const expected = journal.active.find(
      ({ name, delivery }) =>
        delivery.state === 'detached' && delivery.isExpected && !this.replay.requests.has(name),
    )
    const detour = steps.find(({ name }) => journal.get(name) === undefined)
    if (expected === undefined || detour === undefined) return steps
    const known = steps.filter(({ name }) => journal.get(name) !== undefined)
    if (known.some(({ name }) => !hasEnded(journal.get(name)?.step))) return known
    throw workflowValues.invalidValue(
      `Since its repair, the function asks for '${detour.name}' instead of '${expected.name}', ` +
        'whose effect stands. ' +
        `Guard a renamed step with \`w.since\`. If both may take effect, retry with \`--repeat ${expected.name}\``,
    )
  }

  /** Plans a step. An open wait can stand for a hold, so it sees every accepted event before a pivot starts. */
  async #start(request: Request): Promise<void> {
    const { isPivot, kind } = request
    const isGuarded =
      isPivot && kind !== 'transaction' && this.#open.some((each) => each.kind === 'wait')
    if (isGuarded && this.#circumstances.isInTransaction) {
      this.hasDueWork = true
      return
    }
    this.#dependsOnEvents ||= isGuarded === true
    await this.#attempts.start(request)
  }

  /**
   * Plans a run that has failed. Once no attempt is in flight, it compensates the latest step that needs it
   * (effects-are-compensated-in-reverse). After the last one, it runs `onCompensated` and finishes.
   */
  async #backward(failure: StoredFailure): Promise<Next | undefined> {
    const { active } = this.#journal
    this.#wakeAtMs = Infinity
    this.hasDueWork = false
    if (active.some(isInFlight)) return undefined
    if (active.some(awaitsOperator)) return this.#parkForOperator()
    const [last] = this.#journal.entries
      .filter((each) => this.#attempts.needsUndo(each))
      .toSorted(
        (one, other) => rankForUndo(other) - rankForUndo(one) || other.position - one.position,
      )
    const unsettled = this.#unsettled
    const holds = this.#holds
    // Children are stopped in any case. They are on hold if they must not undo their own work yet.
    const isStopping =
      last !== undefined &&
      !hasStoppedChildren(last) &&
      (isStoppingChildren(last) || last.children?.mayUndo === false)
    const held = isStopping
      ? undefined
      : (unsettled.park() ?? holds.awaitParent(last, this.#circumstances.now.earliestMs))
    if (held !== undefined) return held
    const { hasEarlierUnsettled } = this.#journal.header
    const final = {
      ...failure,
      isOutcomeUnknown: active.some(isOutcomeUnknown) || hasEarlierUnsettled,
    }
    if (last !== undefined) await this.#attempts.undo(holds.advance(unsettled.spareChildren(last)))
    else if (!this.#attempts.startOnCompensated(final)) {
      this.#journal.setHeader({ hasUnsettled: unsettled.all.length > 0 || hasEarlierUnsettled })
      this.#journal.end(final)
      return { kind: 'finish', result: '' }
    }
    return this.#parkForOperator()
  }
}
