/**
 * The rule of `queue/unanswered.ts` for the steps of a run. It does no I/O.
 *
 * A step is unsettled if its outcome is unknown, it has no compensation that could settle it, and it does not say
 * `compensate: false`.
 *
 * Invariant:
 *   unknown-outcome-holds-compensation: Nothing that precedes an unsettled step is undone. If the run can still go
 *     forward from that step, the step is halted, so that a retry or its real outcome can complete the run. Otherwise
 *     the run is parked until an operator has recorded the outcome.
 */
import { settle, unansweredSinceOf } from '../queue/unanswered.ts'
import type { Journal } from './journal.ts'
import { follows } from './repair-tree.ts'
import type { Request } from './requests.ts'
import { awaitsOperator, type Entry, hasEnded, savedOutputOf, type Task } from './states.ts'

/** Returns the start of the first unanswered attempt of a step's function or its compensation, or null. */
export function unansweredSince({ startedAtMs }: Entry, task: Task): number | null {
  const { history, setback, effect, sentAtMs = startedAtMs } = task
  if (history !== undefined) return unansweredSinceOf(history)
  // Version 0.2 has kept neither a history nor a code.
  const hasFailed = setback !== undefined && setback.failures > 0 && setback.code === undefined
  return effect === 'possible' && hasFailed ? sentAtMs : null
}

/** True if a step may or may not have taken effect, and nothing has undone it. That includes an attempt in flight. */
export function isOutcomeUnknown(entry: Entry): boolean {
  const { kind, step, undo, children } = entry
  if (children !== undefined) return children.hasUnknown === true
  if (undo?.state === 'succeeded' || savedOutputOf(entry) !== undefined) return false
  if (hasEnded(step) && step.isAssumed) return false
  const isRunning = step.state === 'running'
  // A query has no `sentAtMs`.
  if (kind === 'call')
    return step.effect === 'possible' || (isRunning && step.sentAtMs !== undefined)
  if (kind !== 'step' || step.effect !== 'possible') return false
  return isRunning || awaitsOperator(entry) || unansweredSince(entry, step) !== null
}

/** Returns an entry whose attempts and children so far no longer leave its outcome unknown. */
export function asSettled(entry: Entry, nowMs: number): Entry {
  const { step, children } = entry
  const settled = { hasUnknown: undefined, hasUnsettled: undefined, settledAtMs: nowMs }
  return {
    ...entry,
    step: { ...step, history: settle(step.history) },
    children: children && { ...children, ...settled },
  }
}

/** What the planner knows about the compensations of a run. */
export interface Compensations {
  readonly requests: ReadonlyMap<string, Request>
  readonly needsUndo: (entry: Entry) => boolean
  /** True if `onCompensated` would run. */
  readonly hasHook: boolean
}

/** The unsettled steps of one journal. */
export class UnsettledSteps {
  readonly all: readonly Entry[]
  readonly #journal: Journal
  readonly #compensations: Compensations

  constructor(journal: Journal, compensations: Compensations) {
    this.#journal = journal
    this.#compensations = compensations
    this.all = journal.entries.filter((entry) => {
      const { name, children, compensation, isPivot } = entry
      if ((compensations.requests.get(name) ?? entry).mayStand === true) return false
      if (children !== undefined) return children.hasUnsettled === true
      return compensation === undefined && isPivot !== true && isOutcomeUnknown(entry)
    })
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

  /** The compensation of a step with child jobs only stops them. */
  #listUndoable(): Entry[] {
    return this.#journal.entries.filter(
      (each) => each.children?.mayUndo !== false && this.#compensations.needsUndo(each),
    )
  }
}

/** Continues the error of an unsettled step. */
export const NOTHING_UNDONE: string =
  'It may have taken effect, so nothing was undone. Retry it, or record its outcome with `--assume`. ' +
  'If its effect may stand in a run that is undone, give it `compensate: false`'

/** Says why a run that can no longer go forward from an unsettled step is parked. */
export function describeHolding({ name, children }: Entry): string {
  return (
    `Step '${name}' needs an operator: ${children === undefined ? 'it' : 'one of its children'} may have taken ` +
    'effect, so nothing before it is undone. Find out what has happened, and record that with `--assume`'
  )
}
