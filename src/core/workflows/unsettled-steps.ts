/**
 * Finds the steps that keep a run from being compensated. It does no I/O.
 *
 * A step is unsettled if its outcome is unknown, it has no compensation that could settle it, and it does not say
 * `compensate: false`.
 *
 * Invariant:
 *   unknown-outcome-holds-compensation: Nothing that precedes an unsettled step is undone. If the run can still go
 *     forward from that step, the step is halted, so that a retry or its real outcome can complete the run. Otherwise
 *     the run is parked until an operator has recorded the outcome.
 */
import { toStoredText } from '../runtime/background/stored-values.ts'
import type { Journal } from './journal.ts'
import type { Next } from './plan.ts'
import { follows } from './step-order.ts'
import type { Request } from './requests.ts'
import { type Entry, hasEnded } from './states.ts'
import { isOutcomeUnknown } from './unknown-outcomes.ts'

const NOTHING_UNDONE =
  'It may have taken effect, so nothing was undone. Retry it, or record its outcome with `--assume`. ' +
  'If its effect may stand in a run that is undone, give it `compensate: false`'

/** What the planner knows about the compensations of a run. */
export interface Compensations {
  readonly requests: ReadonlyMap<string, Request>
  readonly needsUndo: (entry: Entry) => boolean
  /** True if `onCompensated` would run. */
  readonly hasHook: boolean
}

/** True for a step whose completed children will turn out to be unsettled when they are compensated. */
export function becomesUnsettled({ children, undo }: Entry): boolean {
  return children?.hasCompletedUnsettled === true && !hasEnded(undo)
}

/** The unsettled steps of one journal. */
export class UnsettledSteps {
  readonly all: readonly Entry[]
  readonly #journal: Journal
  readonly #compensations: Compensations

  constructor(journal: Journal, compensations: Compensations) {
    this.#journal = journal
    this.#compensations = compensations
    this.all = journal.active.filter((entry) => {
      const { children, compensation, isPivot } = entry
      if (this.mayStand(entry)) return false
      if (children !== undefined) return children.hasUnsettled === true
      return compensation === undefined && isPivot !== true && isOutcomeUnknown(entry)
    })
  }

  /** True for a step with `compensate: false`. */
  mayStand(entry: Entry): boolean {
    return (this.#compensations.requests.get(entry.name) ?? entry).mayStand === true
  }

  /** False if a compensation of the run would run none of the application's code. */
  get hasSomethingToUndo(): boolean {
    return this.#compensations.hasHook || this.#listUndoable().length > 0
  }

  /** True if the run has an unsettled step, even in an earlier cycle or in a child that has completed. */
  get existsAnywhere(): boolean {
    const { header, active } = this.#journal
    return (
      this.all.length > 0 || header.hasEarlierUnsettled === true || active.some(becomesUnsettled)
    )
  }

  /** Those that keep the run from being compensated. */
  get holding(): readonly Entry[] {
    return this.all.filter(
      (entry) =>
        this.#compensations.hasHook ||
        this.#listUndoable().some((other) => other !== entry && !follows(other, entry)),
    )
  }

  /**
   * Returns the first of `holding` whose failure the function has received, and can be withdrawn. A later step that
   * has a compensation prevents that, because the function might never ask for that step again.
   */
  findWithdrawable(): Entry | undefined {
    const { holding } = this
    return this.#journal.delivered.find((entry) => {
      const { step, undo } = entry
      if (!holding.includes(entry) || step.state !== 'failed' || undo !== undefined) return false
      return !this.#journal.entries.some(
        (other) =>
          other !== entry &&
          other.position > entry.position &&
          other.startedAtMs >= step.endedAtMs &&
          this.#compensations.needsUndo(other),
      )
    })
  }

  /** Halts a step in place of a failure of the run, which has this cause. */
  halt(entry: Entry, cause: string, nowMs: number): void {
    const { failures = 1, sinceMs = nowMs, retriedMs = 0, code } = entry.step.setback ?? {}
    // Within the retention of its key, a retry is safe. Any other code would make a repair suspect a single attempt.
    const keptCode = code === 'HF_FAIL_REQUESTED' ? code : undefined
    const error = toStoredText(`${NOTHING_UNDONE}. ${cause}`)
    const failedAtMs = entry.step.state === 'failed' ? entry.step.endedAtMs : undefined
    const setback = { error, code: keptCode, failures, sinceMs, retriedMs, failedAtMs }
    this.#journal.move(entry, { state: 'halted', setback })
  }

  /** Parks a run that cannot go forward from these steps, if there are any. */
  park(holding: readonly Entry[] = this.holding): Next | undefined {
    const [first] = holding
    if (first === undefined) return undefined
    this.#journal.setHeader({ heldBy: holding.map(({ name }) => name) })
    const subject = first.children === undefined ? 'it' : 'one of its children'
    const reason =
      `Step '${first.name}' needs an operator: ${subject} may have taken effect, so nothing before it is undone. ` +
      'Find out what has happened, and record that with `--assume`'
    return { kind: 'park', reason, code: 'HF_OUTCOME_UNKNOWN', needsOperator: true }
  }

  /**
   * Returns the entry of a step that is about to be compensated. Children that had nothing to undo have not held the
   * run, so they are left alone, in case a later release has given them a compensation.
   */
  spareChildren(entry: Entry): Entry {
    const { children } = entry
    if (this.all.length === 0 || children?.hasNothingToUndo !== true) return entry
    return this.#journal.set(entry, { children: { ...children, mayUndo: false } })
  }

  /** The compensation of a step with child jobs only stops them. Child workflows on hold undo their steps anyway. */
  #listUndoable(): Entry[] {
    return this.#journal.entries.filter(
      (each) =>
        (each.children?.mayUndo !== false || each.children.hold === 'stopped') &&
        each.children?.hasNothingToUndo !== true &&
        this.#compensations.needsUndo(each),
    )
  }
}
