/**
 * Decides what a repair does with a run and its descendants (ADR 0116). It takes their journals, and returns
 * new ones and a report. It does no I/O, and runs no code of the workflow.
 *
 * Invariants:
 *   repairs-keep-idempotency-keys: A step gets a new idempotency key only if it was undone or declined, or if the
 *     operator repeats its outcome.
 *   succeeded-steps-rerun-on-request: A step that has succeeded and was not undone runs again only if the operator
 *     names it.
 *   handled-failures-stay-in-place: A failure that the function has handled stays in place if an effect that stands may
 *     have replaced it. It never does if its step is known to have taken effect, which a fallback would repeat.
 *   repairs-need-each-risk-allowed: A repair is refused unless `allow` names each of its risks. It does not matter how
 *     the run was selected.
 *   descendants-share-repair-rules: Descendants follow the same rules, and their risks are those of their parent.
 *   standing-effects-are-never-replaced: A repaired run starts no new step in place of one whose effect stands, even if
 *     a release has renamed that one.
 */
import { assert } from '../../base/errors/assert.ts'
import type { Risk } from '../../model/jobs/work-filter.ts'
import { stepGroupOf } from '../../model/workflows/workflow.ts'
import { findUnnamed, type FoundRisk } from '../jobs/risks.ts'
import { isInterruption } from '../../queue/classify-error.ts'
import { keyExpiryMs, restartRetention, settle } from '../../queue/unanswered.ts'
import {
  assertNoPivotFollows,
  assumeOutcome,
  correctResult,
  hasRunUnrecorded,
  hasTakenEffectLate,
  lateResultOf,
  settleOutcome,
} from './assumptions.ts'
import { type Journal, ON_COMPENSATED } from '../../workflows/journal.ts'
import type { RepairedStep, RepairReport } from './repair-report.ts'
import { type Assumption, RepairRefused, type RepairRequest } from './repair-request.ts'
import {
  type EndedJob,
  findStanding,
  hasPivot,
  isDeclined,
  isTimerEntry,
  mayReplace,
  type RunTree,
  type StepChildren,
} from './repair-tree.ts'
import { follows, orderOf, overlaps } from '../../workflows/step-order.ts'
import {
  type Children,
  type Entry,
  hasEnded,
  isUnknownPivot,
  awaitsOperator,
  NEW_TASK,
  savedOutputOf,
  taskOf,
  wasUndone,
} from '../../workflows/states.ts'
import { CANCELED_BY_PARENT } from '../../workflows/tree.ts'
import { asSettled, isOutcomeUnknown, unansweredSince } from '../../workflows/unknown-outcomes.ts'
import { decodeResult } from '../../workflows/values.ts'
import { unqualifyId } from '../../runtime/tenant-id.ts'

/** The repair of one run. */
export interface RunRepair {
  readonly run: RunTree
  readonly journal: Journal
  readonly steps: RepairedStep[]
  readonly notes: string[]
  /** Its own risks and those of its descendants, whether or not they are allowed. */
  readonly risks: FoundRisk[]
  /** The steps whose effects stay as they are, although the results before them may change. */
  readonly kept: Entry[]
  /** The keys of the steps that look at their children again, and those children that run again. */
  readonly stepKeys: string[]
  readonly runs: RunRepair[]
  readonly jobs: EndedJob[]
}

/** What a descendant has to know about its ancestors. */
interface Ancestry {
  /** True if an ancestor has an effect that stands, and that may depend on what this run has returned. */
  readonly isResultUsed: boolean
}

const CHILDREN_LISTED = 20
const NOTES_MAX = 100
const PROBLEMS_PER_RISK_MAX = 3

const SEE_STEPS = 'Run `holdfast workflows show` to see its steps.'

/**
 * Returns the repair of a run, followed by those of its descendants. The caller applies
 * `repairs-need-each-risk-allowed`.
 *
 * @throws RepairRefused if no risk explains why the run cannot continue.
 */
export function planRepair(
  run: RunTree,
  request: RepairRequest,
): { readonly repairs: readonly [RunRepair, ...RunRepair[]]; readonly report: RepairReport } {
  const root = new RepairPlanner(run, request, undefined).plan()
  const below = descendantsOf(root)
  const children = below
    .slice(0, CHILDREN_LISTED)
    .map(({ run: { name, id }, steps }) => ({ name, id, steps }))
  const notes = [root, ...below].flatMap((each) =>
    each.notes.map((note) =>
      each === root ? note : `child ${each.run.name} ${unqualifyId(each.run.id)}: ${note}`,
    ),
  )
  if (notes.length > NOTES_MAX)
    notes.splice(NOTES_MAX, Infinity, `${notes.length - NOTES_MAX} more notes are not shown.`)
  return { repairs: [root, ...below], report: { steps: root.steps, children, notes } }
}

/** Throws if `repeat` has a name that selects nothing, which is probably a typing error. @throws RepairRefused */
export function assertStepsExist(
  [root, ...below]: readonly [RunRepair, ...RunRepair[]],
  repeat: readonly string[],
): void {
  const names = [
    ...root.run.journal.entries.map(({ name }) => name),
    ...below.flatMap((each) => each.steps.map(({ name }) => `${each.run.name}/${name}`)),
  ]
  const known = new Set([...names, ...names.map(stepGroupOf)])
  const unknown = repeat.find((name) => !known.has(name))
  if (unknown !== undefined) throw new RepairRefused(`has no step '${unknown}'`, SEE_STEPS)
}

/** True unless a run is in progress. */
export function hasRunEnded({ status }: Pick<RunTree, 'status'>): boolean {
  return status !== 'running' && status !== 'compensating'
}

function descendantsOf({ runs }: RunRepair): RunRepair[] {
  return runs.concat(runs.flatMap(descendantsOf))
}

/** A canceled job without a reason may have been canceled by its parent. */
function wasJobStopped({ isCanceled, cancelReason }: EndedJob): boolean {
  return isCanceled && cancelReason?.startsWith(CANCELED_BY_PARENT) !== false
}

function wasStoppedByParent({ journal: { failure } }: RunTree): boolean {
  return failure?.reason === 'canceled' && failure.message.startsWith(CANCELED_BY_PARENT)
}

/** True for a step that has thrown in its only attempt, and is stored as an ordinary failure. */
function hasThrownOnce({ kind, step }: Entry): boolean {
  const { failures, code = 'HF_FAIL_REQUESTED', retryAtMs } = step.setback ?? {}
  const isConclusive = code === 'HF_FAIL_REQUESTED' || code === 'HF_RETRY_REQUESTED'
  // A step that too many interruptions have halted has attempts left.
  const hasThrown = !isConclusive && code !== 'HF_JOB_INTERRUPTED'
  return kind === 'step' && failures === 1 && retryAtMs === undefined && hasThrown
}

function hasSucceeded(entry: Entry): boolean {
  return entry.step.state === 'succeeded' || lateResultOf(entry) !== undefined
}

function hasFailedWithoutEffect(entry: Entry): boolean {
  const { step, children } = entry
  if (step.state !== 'failed' || children !== undefined) return false
  return savedOutputOf(entry) === undefined && !isOutcomeUnknown(entry)
}

function wasInterrupted(entry: Entry): boolean {
  const code = taskOf(entry).history?.at(-1)?.code
  return code !== undefined && isInterruption(code)
}

/** Plans one run. Every decision reads the journal as it was, and every change goes to a copy. */
class RepairPlanner {
  readonly #run: RunTree
  readonly #request: RepairRequest
  readonly #ancestry: Ancestry | undefined
  readonly #repair: RunRepair
  readonly #entries: readonly Entry[]
  readonly #standing: readonly Entry[]
  /** True if the run has ended with a failure. */
  readonly #hasFailed: boolean

  constructor(run: RunTree, request: RepairRequest, ancestry: Ancestry | undefined) {
    this.#run = run
    this.#request = request
    this.#ancestry = ancestry
    this.#repair = {
      run,
      journal: run.journal.copy(),
      steps: [],
      notes: [],
      risks: [],
      kept: [],
      stepKeys: [],
      runs: [],
      jobs: [],
    }
    this.#hasFailed = run.status === 'failed' || run.status === 'compensated'
    this.#entries = run.journal.entries
      .filter(({ kind, name }) => kind !== 'since' && !(this.#hasFailed && name === ON_COMPENSATED))
      .toSorted((one, other) => one.position - other.position)
    this.#standing = findStanding(run)
  }

  plan(): RunRepair {
    const { journal, notes } = this.#repair
    const assumption = this.#ancestry === undefined ? this.#request.assumption : undefined
    this.#checkRun()
    if (this.#holding.length > 0) return this.#settleHolding(assumption)
    if (this.#hasFailed) journal.reopen()
    // The application has seen this run complete, so it must not be compensated later.
    if (this.#run.status === 'completed') journal.enter({ state: 'committed' })
    const isCorrection = assumption?.outcome === 'corrected'
    if (isCorrection)
      notes.push(
        `The old result was ${correctResult(journal, this.#standing, assumption) || 'undefined'}.`,
      )
    const selected = this.#select()
    const assumed = assumption && this.#findAssumed(assumption, selected)
    // An assumption about a run in progress leaves its other failing steps alone.
    const reopened =
      assumed === undefined || isCorrection || this.#hasFailed
        ? selected
        : selected.filter((each) => each === assumed || this.#isRepeated(each))
    if (reopened.some(wasInterrupted))
      journal.setHeader({ retriedAtMs: Math.floor(this.#request.nowMs) })
    // The deadline may have passed while the step waited for the operator, and would then undo the steps before it.
    // A payment needs no new one (late-payment-voids-the-deadline in `payments.ts`).
    if (
      journal.failure === undefined &&
      journal.header.isPaying !== true &&
      reopened.some((each) => each.step.state === 'halted' && isOutcomeUnknown(each))
    )
      journal.setHeader({ startedAtMs: Math.floor(this.#request.nowMs) })
    this.#rewind(reopened)
    this.#expectStanding(reopened)
    for (const entry of this.#entries) {
      if (assumption !== undefined && entry === assumed) this.#assume(entry, assumption)
      else if (reopened.includes(entry)) this.#reopen(entry)
      else if (journal.isRewound || this.#hasFailed) this.#keep(entry)
    }
    this.#checkUsedResults(reopened, isCorrection ? assumed : undefined)
    return this.#repair
  }

  /** The steps because of which the run is parked, and from which it cannot go forward (`unsettled-steps.ts`). */
  get #holding(): Entry[] {
    const { heldBy = [] } = this.#run.journal.header
    return hasRunEnded(this.#run) ? [] : this.#entries.filter(({ name }) => heldBy.includes(name))
  }

  #settleHolding(assumption: Assumption | undefined): RunRepair {
    const { journal } = this.#repair
    const holding = this.#holding
    const [entry, other] = holding.filter(({ name }) => name === (assumption?.step ?? name))
    if (assumption === undefined || assumption.outcome === 'corrected' || entry === undefined)
      throw new RepairRefused(
        `no longer needs step '${holding[0]?.name}', which may have taken effect`,
        'Find out whether it has, and record that with `--assume`. ' +
          'If you have deployed `compensate: false` for the step, cancel the run instead.',
      )
    if (other !== undefined)
      throw new RepairRefused('has several steps with unknown outcomes', 'Name one with `--step`.')
    if (assumption.outcome === 'succeeded')
      this.#addRisk(
        'compensated',
        `would undo the steps before '${entry.name}', whose effect stands. To keep them, abandon the run`,
      )
    this.#report(entry, assumption.outcome)
    settleOutcome(journal, entry, assumption, this.#request)
    if (entry.children !== undefined && assumption.result !== undefined)
      this.#repair.notes.push(
        `The result is not saved. A later retry continues the children of '${entry.name}', unless it gives one again.`,
      )
    const heldBy = holding.flatMap(({ name }) => (name === entry.name ? [] : name))
    journal.setHeader({ heldBy })
    return this.#repair
  }

  #checkRun(): void {
    const { status, cancelReason, hasEvents, journal } = this.#run
    const { repeat = [], assumption } = this.#request
    if (status === 'abandoned')
      throw new RepairRefused('has already ended as abandoned', 'Settle it by hand.')
    if (status === 'completed' && repeat.length === 0)
      throw new RepairRefused(
        'has already ended as completed',
        'To run a step or its failed children again, pass `--repeat <step>`.',
      )
    // A cancellation that waits for an outcome stays in force, so recording that outcome does not overrule it.
    const goesForward = hasRunEnded(this.#run) || (status === 'running' && assumption === undefined)
    const wasTooLate = journal.phase.state === 'committed'
    if (goesForward && !wasTooLate && cancelReason?.startsWith(CANCELED_BY_PARENT) === false)
      this.#addRisk('canceled', 'was canceled')
    if (!this.#hasFailed) return
    if (journal.failure?.reason === 'aborted') this.#addRisk('canceled', 'was aborted')
    if (hasEnded(journal.get(ON_COMPENSATED)?.step))
      this.#addRisk('handled', 'has committed its `onCompensated`')
    if (hasEvents)
      this.#addRisk(
        'handled',
        'holds an event whose sender may have been told that it came too late',
      )
  }

  #addRisk(risk: Risk, problem: string): void {
    const { risks } = this.#repair
    if (risks.filter((each) => each.risk === risk).length < PROBLEMS_PER_RISK_MAX)
      risks.push({ risk, problem })
  }

  /** Returns the name that `--repeat` has for a step. */
  #nameOf({ name }: Entry): string {
    return this.#ancestry === undefined ? name : `${this.#run.name}/${name}`
  }

  /** The name of a group, such as `pay` for `pay:1`, selects those of its steps that have not succeeded. */
  #isRepeated(entry: Entry): boolean {
    const { repeat = [] } = this.#request
    const name = this.#nameOf(entry)
    return repeat.includes(name) || (!hasSucceeded(entry) && repeat.includes(stepGroupOf(name)))
  }

  #isOneOfGroup(entry: Entry): boolean {
    return this.#isRepeated(entry) && !this.#request.repeat?.includes(this.#nameOf(entry))
  }

  /** True for the step that has ended the run, and for one that keeps a run in progress from going on. */
  #isCause(entry: Entry): boolean {
    const { failure, failing } = this.#run.journal
    if (this.#hasFailed) return entry.name === failure?.step
    return !hasRunEnded(this.#run) && failing.some((each) => each.entry === entry)
  }

  /** Returns the steps that run again. */
  #select(): Entry[] {
    const steps = this.#entries.filter(
      (each) =>
        this.#isCause(each) || (this.#hasFailed && this.#isMissing(each)) || this.#mayRepeat(each),
    )
    const timers = this.#entries.filter(
      (each) =>
        this.#hasFailed &&
        isTimerEntry(each) &&
        !steps.includes(each) &&
        this.#waitsAgain(each, steps),
    )
    return [...steps, ...timers]
  }

  /**
   * True if a step of a run that has failed lacks its effect, and nothing has replaced it
   * (succeeded-steps-rerun-on-request, handled-failures-stay-in-place).
   */
  #isMissing(entry: Entry): boolean {
    const { step, children, delivery } = entry
    if (isTimerEntry(entry)) return false
    if (step.state === 'succeeded')
      return children === undefined ? wasUndone(entry) : children.mayUndo && hasEnded(entry.undo)
    if (step.state !== 'failed' || step.failure.reason === 'aborted') return true
    if (hasTakenEffectLate(entry)) return true
    // The function has not received this failure, unless it was withdrawn afterwards.
    if (delivery.state === 'pending') return !this.#standing.some((each) => follows(each, entry))
    return !this.#ancestry?.isResultUsed && !this.#standing.some((each) => mayReplace(each, entry))
  }

  /**
   * True if a timer may have measured the trouble that has ended the run, and no effect depends on its end
   * (handled-failures-stay-in-place).
   */
  #waitsAgain(timer: Entry, reopened: readonly Entry[]): boolean {
    const isBeside = reopened.some((each) => overlaps(each, timer))
    if (!hasEnded(timer.step)) return timer.kind === 'wait' || isBeside
    const hasEvent = savedOutputOf(timer) !== ''
    if (
      hasEvent ||
      this.#ancestry?.isResultUsed ||
      this.#standing.some((each) => follows(each, timer))
    )
      return false
    if (timer.kind === 'sleep') return isBeside
    const { failure, delivered } = this.#run.journal
    const isBeforeAbort =
      failure?.reason === 'aborted' && failure.step === undefined && delivered.at(-1) === timer
    return isBeside || isBeforeAbort || reopened.some((each) => follows(timer, each))
  }

  /** True if the operator has named a step whose outcome would otherwise be kept. */
  #mayRepeat(entry: Entry): boolean {
    if (!this.#isRepeated(entry) || !hasEnded(entry.step)) return false
    if (entry.step.state === 'succeeded' && entry.children === undefined) {
      assertNoPivotFollows(entry, this.#standing)
      if (this.#standing.includes(entry))
        this.#addRisk('duplicate', `has completed step '${entry.name}'`)
    }
    const followers = this.#standing.filter((each) =>
      entry.step.state === 'failed' ? mayReplace(each, entry) : follows(each, entry),
    )
    // The pivot of `pay:2` pays for another item than `pay:1`.
    const pivot = followers.find(
      (each) => hasPivot(each) && stepGroupOf(each.name) !== stepGroupOf(entry.name),
    )
    const follower = pivot ?? followers[0]
    if (follower !== undefined)
      this.#addRisk(
        pivot === undefined ? 'handled' : 'duplicate',
        `may have acted on the outcome of '${entry.name}' in step '${follower.name}'`,
      )
    return true
  }

  /** Finds the effects that stay as they are, although they may depend on a result that the repair replaces. */
  #checkUsedResults(reopened: readonly Entry[], corrected: Entry | undefined): void {
    const { kept } = this.#repair
    kept.push(...this.#standing.filter((each) => this.#keepsInput(each, reopened)))
    const replaced = reopened.filter((each) => savedOutputOf(each) && !this.#isUndoing(each))
    for (const entry of corrected === undefined ? replaced : [corrected, ...replaced]) {
      const user = kept.find((each) => follows(each, entry))
      if (user !== undefined && !this.#isRepeated(entry))
        this.#addRisk(
          'handled',
          `may have used the result of '${entry.name}' in step '${user.name}', which does not get the new one`,
        )
    }
  }

  /** True if a step does not run again, or sends the input of its first attempt again. */
  #keepsInput(entry: Entry, reopened: readonly Entry[]): boolean {
    if (entry.children !== undefined || !reopened.includes(entry)) return !reopened.includes(entry)
    return entry.kind === 'call' && this.#current(entry).generation === entry.generation
  }

  #findAssumed({ step, outcome }: Assumption, selected: readonly Entry[]): Entry {
    const [found, other] = this.#entries.filter((each) =>
      step === undefined ? this.#isCause(each) : each.name === step,
    )
    if (found === undefined || (outcome !== 'corrected' && !selected.includes(found)))
      throw new RepairRefused(
        'has no such failing step',
        `${SEE_STEPS} To replace a result, use \`--correct\`.`,
      )
    if (other !== undefined)
      throw new RepairRefused('has several failing steps', 'Name one with `--step`.')
    if (outcome === 'corrected' && hasRunEnded(this.#run) && selected.includes(found))
      throw new RepairRefused(
        `runs step '${found.name}' again, which replaces its result`,
        'Leave out `--correct`.',
      )
    return found
  }

  /** Takes the function back to the first outcome that it must not receive again. */
  #rewind(reopened: readonly Entry[]): void {
    const { journal } = this.#repair
    const first = this.#run.journal.delivered.find(
      (each) => reopened.includes(each) && !this.#isUndoing(each),
    )
    if (first === undefined) return
    // A worker neither finishes nor compensates a step until the function has asked for it again.
    const isReversible = journal.phase.state !== 'committed'
    const open = this.#standing.find(
      (each) =>
        orderOf(each) > orderOf(first) &&
        (isUnknownPivot(each) ||
          (each.compensation !== undefined && (isReversible || !hasEnded(taskOf(each))))),
    )
    if (!hasRunEnded(this.#run) && (open !== undefined || journal.failure !== undefined))
      throw new RepairRefused(
        `cannot go back to step '${first.name}' while later steps may have to be finished or undone`,
        'Let the run end, or cancel it. Then retry it.',
      )
    journal.rewind(first)
  }

  /**
   * Marks the effects that stand on the function's way, unless they have only handled a failure
   * (standing-effects-are-never-replaced).
   */
  #expectStanding(reopened: readonly Entry[]): void {
    const failed = reopened.filter(({ step }) => step.state === 'failed')
    for (const each of this.#standing) {
      const current = this.#current(each)
      if (current.delivery.state !== 'detached' || hasFailedWithoutEffect(each)) continue
      const isOnWay =
        each.delivery.state === 'detached'
          ? each.delivery.isExpected
          : !failed.some((other) => follows(each, other))
      const isExpected = (isOnWay && !this.#isRepeated(each)) || undefined
      this.#repair.journal.set(current, { delivery: { ...current.delivery, isExpected } })
    }
  }

  #isUndoing({ undo }: Entry): boolean {
    return undo !== undefined && !hasEnded(undo)
  }

  /** Returns an entry with the changes that this repair has made so far. */
  #current({ name }: Entry): Entry {
    const entry = this.#repair.journal.get(name)
    assert(entry !== undefined, 'a repair removes no step')
    return entry
  }

  #report(entry: Entry, change: RepairedStep['change']): void {
    this.#repair.steps.push({ name: entry.name, isCompensation: this.#isUndoing(entry), change })
  }

  #keep(entry: Entry): void {
    if (hasEnded(entry.step))
      this.#report(entry, entry.step.state === 'failed' ? 'kept-failure' : 'kept')
  }

  #assume(entry: Entry, assumption: Assumption): void {
    const { journal } = this.#repair
    this.#report(entry, assumption.outcome)
    if (assumption.outcome === 'corrected') return
    if (this.#hasFailed) this.#checkHandlers(entry)
    if (wasUndone(entry)) this.#addRisk('compensated', `has undone step '${entry.name}'`)
    const hasRun = hasRunUnrecorded(entry) || entry.children?.pivot !== undefined
    if (assumption.outcome === 'failed' && hasRun)
      this.#addRisk(
        'duplicate',
        `has had an effect in step '${entry.name}', which its function may now replace`,
      )
    const open = hasEnded(taskOf(entry)) ? this.#renew(entry) : this.#current(entry)
    const settled = open.undo === undefined ? asSettled(open, this.#request.nowMs) : open
    assumeOutcome(journal, settled, assumption, this.#request)
    if (entry.children !== undefined)
      this.#repair.notes.push(`No child of '${entry.name}' runs again.`)
  }

  #reopen(entry: Entry): void {
    const { kind, step, children } = entry
    const task = taskOf(entry)
    // The next worker finds out what has become of an attempt in flight, and reads the events of a wait again.
    if (task.state === 'running' || (task.state === 'sleeping' && !this.#hasFailed))
      return this.#report(entry, 'resumed')
    if (this.#isUndoing(entry)) {
      // A compensation that the callee declares has no input, and finds its call by the key.
      return this.#retry(entry, task.effect === 'refused' && task.input !== undefined)
    }
    const isGivenUp = this.#run.status === 'compensating' || entry.delivery.state === 'dropped'
    if (awaitsOperator(entry) && isGivenUp && !hasRunEnded(this.#run))
      throw new RepairRefused(
        `no longer needs step '${entry.name}', which may have taken effect`,
        'Find out whether it has, and record that with `--assume`.',
      )
    if (this.#isCause(entry) || hasTakenEffectLate(entry) || step.setback?.failedAtMs !== undefined)
      this.#checkHandlers(entry)
    const lateResult = lateResultOf(entry)
    if (lateResult !== undefined) {
      if (!this.#isRepeated(entry)) return this.#useLateResult(entry, lateResult)
      this.#addRisk('duplicate', `has completed step '${entry.name}'`)
    }
    // A step that has merely failed to look at its children has not judged them yet.
    const isLooking =
      step.state === 'retrying' && !hasRunEnded(this.#run) && !this.#isRepeated(entry)
    if (children !== undefined)
      return isLooking ? this.#retry(entry, false) : this.#reopenChildren(entry, children)
    if (wasUndone(entry)) this.#addRisk('compensated', `has undone step '${entry.name}'`)
    // An ordinary step may have had a part of its effect before `fail`, so only the operator can give it a new key.
    const isNamedFailure = step.setback?.code === 'HF_FAIL_REQUESTED' && this.#isRepeated(entry)
    const isNew =
      hasSucceeded(entry) ||
      wasUndone(entry) ||
      isDeclined(this.#run.journal, entry) ||
      isNamedFailure
    if (!isNew && !isTimerEntry(entry)) return this.#retry(entry, false)
    if (isNamedFailure && isOutcomeUnknown(entry))
      this.#addRisk(
        'duplicate',
        `may have had an effect in step '${entry.name}', which would get a new idempotency key`,
      )
    this.#renew(entry)
    this.#report(
      entry,
      isTimerEntry(entry) ? 'timer' : kind === 'transaction' ? 'resumed' : 'renewed',
    )
  }

  /** Replaces a failure with the result that an operator has recorded (succeeded-steps-rerun-on-request). */
  #useLateResult(entry: Entry, result: string): void {
    const { journal } = this.#repair
    const open = journal.move(this.#current(entry), { state: 'ready' })
    assumeOutcome(journal, open, { outcome: 'succeeded', step: entry.name, result }, this.#request)
    this.#report(entry, 'succeeded')
  }

  /** Makes a step begin anew, with another idempotency key (repairs-keep-idempotency-keys). */
  #renew(entry: Entry): Entry {
    return this.#repair.journal.set({
      ...this.#current(entry),
      step: { ...NEW_TASK, history: settle(entry.step.history) },
      undo: undefined,
      generation: entry.generation + 1,
      startedAtMs: this.#request.nowMs,
    })
  }

  /** Makes a step or its compensation due now, and gives it all of its attempts again. */
  #retry(entry: Entry, needsNewKey: boolean): void {
    const { nowMs } = this.#request
    const { name, kind, isPivot, step } = entry
    const task = taskOf(entry)
    const { effect, setback, history, sentAtMs = entry.startedAtMs, keyExpiresAtMs } = task
    // The worker decides again, by the current `keyRetention`.
    const sinceMs = kind === 'step' && (isPivot ? sentAtMs : unansweredSince(entry, task))
    const expiresAtMs = keyExpiresAtMs ?? (sinceMs ? keyExpiryMs(sinceMs) : Infinity)
    const isUnknown = setback?.code === 'HF_OUTCOME_UNKNOWN'
    const isExpired = (effect === 'possible' || isUnknown) && expiresAtMs <= nowMs
    if (isExpired)
      this.#addRisk(
        'duplicate',
        `has sent step '${name}' with an idempotency key that may have expired`,
      )
    else if (
      isUnknown ||
      (entry.undo === undefined && hasThrownOnce(entry) && !hasRunUnrecorded(entry))
    )
      this.#addRisk(
        'duplicate',
        `has step '${name}' with \`maxAttempts: 1\`, which may have taken effect`,
      )
    else if (hasRunUnrecorded(entry))
      this.#addRisk('duplicate', `has run step '${name}', but could not save its result`)
    // The retention of the key begins again. A declared compensation depends on that of its call.
    const times = isExpired && { sentAtMs: nowMs, keyExpiresAtMs: undefined }
    this.#repair.journal.move(
      {
        ...this.#current(entry),
        step: { ...step, ...times },
        generation: entry.generation + Number(needsNewKey),
      },
      {
        state: 'ready',
        setback: undefined,
        effect: needsNewKey ? 'none' : effect,
        history: isExpired || isUnknown ? restartRetention(history, nowMs) : history,
        ...times,
      },
    )
    this.#report(
      entry,
      needsNewKey ? 'renewed' : kind === 'step' || kind === 'call' ? 'retried' : 'resumed',
    )
  }

  /** Checks the steps that a `catch` or a `finally` has run before it passed on the failure of a step. */
  #checkHandlers(failed: Entry): void {
    const handlers = this.#standing.filter((each) => {
      if (hasEnded(failed.step)) return follows(each, failed)
      // After a pivot, the planner has already withdrawn the failure, and detached what followed it.
      return (
        each.delivery.state === 'detached' &&
        each.delivery.order !== undefined &&
        each.position > failed.position
      )
    })
    const handler = handlers.find(hasPivot) ?? handlers[0]
    if (handler !== undefined)
      this.#addRisk(
        hasPivot(handler) ? 'duplicate' : 'handled',
        `ran step '${handler.name}' after '${failed.name}' had failed`,
      )
  }

  #reopenChildren(entry: Entry, known: Children): void {
    const { key, started, invalid } = known
    const { journal, notes, steps, stepKeys } = this.#repair
    const children = this.#run.children.get(key) ?? { others: 0, runs: [], jobs: [] }
    const ended = children.runs.length + children.jobs.length
    // The step would count a deleted child as completed, which is right only if it has seen that child complete.
    const counts =
      entry.kind === 'fanOut' && !entry.undo ? decodeResult(savedOutputOf(entry)) : undefined
    if (
      ended + children.others < started &&
      Reflect.get(Object(counts), 'failed') !== ended + invalid
    )
      throw new RepairRefused(
        `has children in step '${entry.name}' that are no longer retained`,
        'Do their work by hand, and record the result of the step with ' +
          '`--assume succeeded --result JSON --reason TEXT`.',
      )
    const count = this.#repairChildren(entry, children)
    if (children.others > 0 && this.#standing.includes(entry)) this.#repair.kept.push(entry)
    if (count === 0 && this.#run.status === 'completed' && !this.#isOneOfGroup(entry))
      throw new RepairRefused(`has no failed children in step '${entry.name}'`, SEE_STEPS)
    const mayHaveNewItems =
      known.mayHaveNewItems ||
      this.#ancestry !== undefined ||
      steps.some(({ change }) => !change.startsWith('kept'))
    const renewed = journal.set(this.#renew(entry), {
      children: {
        ...known,
        mayHaveNewItems,
        hasUnknown: undefined,
        hasUnsettled: undefined,
        hasTakenEffect: undefined,
      },
    })
    // The completed children of a step that was not compensated may still have to be.
    if (entry.undo === undefined)
      journal.move(renewed, { state: 'ready', effect: entry.step.effect })
    stepKeys.push(key)
    this.#report(entry, 'children')
    notes.unshift(
      `${count} of ${started} children of '${entry.name}' run again. The others stay as they are.`,
    )
  }

  /** Plans the children of a step (descendants-share-repair-rules), and returns how many run again. */
  #repairChildren(entry: Entry, { runs, jobs }: StepChildren): number {
    const repair = this.#repair
    const isWanted = this.#isCause(entry) || this.#isRepeated(entry) || hasTakenEffectLate(entry)
    // A step that has begun anew no longer has the time of its earlier result.
    const mayUseResult = (other: Entry): boolean =>
      follows(other, entry) ||
      (other !== entry && other.delivery.state === 'detached' && entry.generation > 0)
    const isResultUsed =
      !isWanted && (this.#ancestry?.isResultUsed === true || this.#standing.some(mayUseResult))
    // The function has gone on without the children that had failed by themselves (handled-failures-stay-in-place).
    const keepsFailed = !isWanted && (isResultUsed || entry.step.state === 'succeeded')
    const candidates = [...runs, ...jobs].filter(
      (child) =>
        !keepsFailed || ('journal' in child ? wasStoppedByParent(child) : wasJobStopped(child)),
    )
    let skipped = 0
    for (const child of candidates) {
      try {
        if ('journal' in child) this.#includeRun(entry, child, { isResultUsed })
        else this.#includeJob(entry, child)
      } catch (error) {
        if (!(error instanceof RepairRefused)) throw error
        const problem = aboutChild(child, error.message)
        // If the operator has selected a group, another of its steps may have a child that can run.
        const isFutile = (skipped += 1) === candidates.length && !this.#isOneOfGroup(entry)
        // Leaving out a child could give the function a failure that it has never had, and so start a fallback.
        if (!this.#isRepeated(entry))
          throw new RepairRefused(
            problem,
            `${error.fix} To go on without that child, pass \`--repeat ${this.#nameOf(entry)}\`.`,
          )
        if (isFutile)
          throw new RepairRefused(
            problem,
            error.fix,
            error.risks.map((each) => ({ ...each, problem: aboutChild(child, each.problem) })),
          )
        repair.notes.push(`It ${problem}. That child does not run again. ${error.fix}`)
      }
    }
    return candidates.length - skipped
  }

  #includeRun(entry: Entry, child: RunTree, ancestry: Ancestry): void {
    const planned = new RepairPlanner(child, this.#request, ancestry).plan()
    this.#adoptRisks(entry, child, planned.risks)
    this.#repair.runs.push(planned)
    if (planned.kept.length > 0 || child.journal.header.cycle > 0) this.#repair.kept.push(entry)
  }

  #includeJob(entry: Entry, job: EndedJob): void {
    const { repeatableJobs = [] } = this.#request
    const isWanted = job.cancelReason?.startsWith(CANCELED_BY_PARENT) === true
    const risks = job.risks.filter(({ risk }) => risk !== 'canceled' || !isWanted)
    if (job.isCanceled && job.hasStarted && !repeatableJobs.includes(job.name))
      risks.push({
        risk: 'duplicate',
        problem: 'was interrupted, and is not declared with more than one attempt',
      })
    this.#adoptRisks(entry, job, risks)
    this.#repair.jobs.push(job)
  }

  /** Makes the risks of a child those of this run. If `repeat` names the step, such a child is left out instead. */
  #adoptRisks(entry: Entry, child: Child, risks: readonly FoundRisk[]): void {
    const unnamed = findUnnamed(risks, this.#request.allow)
    if (unnamed.length > 0 && this.#isRepeated(entry)) throw RepairRefused.because(unnamed)
    for (const { risk, problem } of risks) this.#addRisk(risk, aboutChild(child, problem))
  }
}

type Child = Pick<RunTree, 'name' | 'id'>

function aboutChild({ name, id }: Child, problem: string): string {
  return `has the child '${name}' ${unqualifyId(id)}, which ${problem}`
}
