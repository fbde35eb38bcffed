/**
 * Decides when a child workflow that is canceled through an ancestor may be compensated. It does no I/O:
 * `child-holds-sql.ts` has the statements.
 *
 * All descendants stop at once (descendants-are-canceled-together in `tree.ts`), but none of them knows whether the
 * work beside it has an unknown outcome. If it may have one, the cancellation also puts the children on hold:
 *
 *   1. A child on hold ends its attempts and stops its own children. If it has nothing to undo, it ends. Otherwise it
 *      reports that it has stopped, and whether it has an unsettled step.
 *   2. The parent waits until the children of all its steps have ended or stopped.
 *   3. It treats a step with stopped children like a step with a compensation. When the turn of that step comes, the
 *      parent lifts the hold of these children.
 *
 * Invariants:
 *   held-children-undo-nothing: A child on hold begins no compensation and no `onCompensated`. Its parent lifts the
 *     hold only if it could compensate a step of its own (unknown-outcome-holds-compensation in `unsettled-steps.ts`).
 *   lone-children-are-not-held: The children of a step are put on hold only if their parent is, or if another of its
 *     steps is unsettled or can become so.
 *   holds-need-a-parent-that-lifts-them: A child on hold looks at its parent from time to time. It lifts the hold
 *     itself if the parent has ended, or was last saved by version 0.4, which knows no holds.
 */
import { WORKFLOW_JOB_PREFIX } from '../model/jobs/job.ts'
import type { Journal } from './journal.ts'
import type { Next } from './plan.ts'
import { awaitsOperator, type Entry, hasEnded } from './states.ts'
import { becomesUnsettled, type UnsettledSteps } from './unsettled-steps.ts'

/** A child on hold looks at its parent again after as long as it has waited, within these bounds. */
const RECHECK = { msMin: 60_000, msMax: 3_600_000 }

/** True if the compensation of a step would only stop its children, or continue what it has let them begin. */
export function isStoppingChildren({ children, step }: Entry): boolean {
  return children !== undefined && step.state !== 'succeeded' && children.hold !== 'stopped'
}

/** True if a step has children that have stopped, and whose compensation waits for this run. */
export function hasStoppedChildren({ children, undo }: Entry): boolean {
  return children?.hold === 'stopped' && undo !== undefined && !hasEnded(undo)
}

/** True if a step has children that may still be at work, or completed workflows that its failure has yet to undo. */
function hasOpenChildren(entry: Entry): boolean {
  const { kind, children, step, undo } = entry
  if (children === undefined || !isStoppingChildren(entry) || hasEnded(undo)) return false
  if (kind === 'fanOut' && children.mayUndo) return true
  // A step that fails while some of its children are at work has an unknown outcome.
  const hasSeenAllEnd =
    step.state === 'failed' && !step.isAssumed && children.isExhausted && !children.hasUnknown
  return !hasSeenAllEnd
}

function startsWorkflows({ target }: Entry): boolean {
  return target?.startsWith(WORKFLOW_JOB_PREFIX) === true
}

/** The holds between one run and its parent, and between that run and its children. */
export class ChildHolds {
  readonly #journal: Journal
  readonly #unsettled: UnsettledSteps
  readonly #isOnHold: boolean

  /** `isOnHold` is about the run itself. */
  constructor(journal: Journal, unsettled: UnsettledSteps, isOnHold: boolean) {
    this.#journal = journal
    this.#unsettled = unsettled
    this.#isOnHold = isOnHold
  }

  /** Whether a cancellation would have to put the run's children on hold, or `undefined` if it has none at work. */
  get holdsChildren(): boolean | undefined {
    const steps = this.#journal.active.filter(
      (each) => hasOpenChildren(each) && startsWorkflows(each),
    )
    return steps.length === 0 ? undefined : steps.some((each) => this.#hasDoubtBeside(each))
  }

  /**
   * Suspends a run on hold before it begins to undo `next`, or else to run `onCompensated`
   * (held-children-undo-nothing). A compensation that has begun is finished, because its key could expire.
   */
  awaitParent(next: Entry | undefined, nowMs: number): Next | undefined {
    const hasBegun = next?.undo !== undefined && !hasStoppedChildren(next)
    if (!this.#isOnHold || hasBegun || !this.#unsettled.hasSomethingToUndo) return undefined
    const { stoppedAtMs = nowMs } = this.#journal.header
    this.#journal.setHeader({
      stoppedAtMs,
      hasUnsettled: this.#unsettled.existsAnywhere || undefined,
    })
    const delayMs = Math.min(Math.max(RECHECK.msMin, nowMs - stoppedAtMs), RECHECK.msMax)
    return { kind: 'suspend', wakeAtMs: nowMs + delayMs, awaitsParent: true }
  }

  /** Returns the entry of a step that is about to be compensated, with the `hold` that its next look follows. */
  advance(entry: Entry): Entry {
    const { children } = entry
    if (children === undefined || !startsWorkflows(entry)) return entry
    if (children.hold === 'stopped')
      return this.#journal.set(entry, { children: { ...children, hold: 'lifted' } })
    if (children.hold !== undefined || !hasOpenChildren(entry)) return entry
    if (!this.#isOnHold && !this.#hasDoubtBeside(entry)) return entry
    return this.#journal.set(entry, { children: { ...children, hold: 'stopping' } })
  }

  /** True if another step holds the run back, or can still come to do so (lone-children-are-not-held). */
  #hasDoubtBeside({ name }: Entry): boolean {
    return this.#journal.active.some((other) => other.name !== name && this.#isInDoubt(other))
  }

  #isInDoubt(entry: Entry): boolean {
    const { step } = entry
    if (this.#unsettled.all.includes(entry) || awaitsOperator(entry) || becomesUnsettled(entry))
      return true
    if (step.state === 'running') return step.startsOnlyOnce
    return hasOpenChildren(entry) && !this.#unsettled.mayStand(entry)
  }
}
