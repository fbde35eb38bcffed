/**
 * Says whether the outcome of a step is unknown, by the rule of `queue/unanswered.ts`. It does no I/O.
 */
import { settle, unansweredSinceOf } from '../queue/unanswered.ts'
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
