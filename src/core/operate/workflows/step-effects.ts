/**
 * Decides what is left of the effect of a step. It does no I/O: `child-effects.ts` reads what has become of children.
 */
import type { Effect } from '../jobs/effects.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { isInterruption } from '../../queue/classify-error.ts'
import { type Entry, hasEnded, savedOutputOf, type Task } from '../../workflows/states.ts'
import { isOutcomeUnknown } from '../../workflows/unknown-outcomes.ts'

/** What the children of one step and their descendants have left. */
export interface ChildEffects {
  /** The `key` of the step's `children`. */
  readonly key: string
  /** Each effect occurs once. */
  readonly effects: readonly Effect[]
  /** False if some children were not read, because there are too many or they are no longer retained. */
  readonly isComplete: boolean
}

/** Returns the effects of a step's parts. Only a step with children can have several. */
export function effectsOf(entry: Entry, children: readonly ChildEffects[] = []): readonly Effect[] {
  const { undo } = entry
  if (hasEnded(undo) && undo.isAssumed) return ['undone']
  if (entry.children === undefined) return [ownEffectOf(entry)]
  return effectsOfChildren(
    entry,
    children.find(({ key }) => key === entry.children?.key),
  )
}

/** True if the step itself has no known outcome, whatever its compensation has done since. */
export function wasUnknown(entry: Entry): boolean {
  return isOutcomeUnknown({ ...entry, undo: undefined })
}

/** The same rule tells whether a compensation that has not ended may have undone its step. */
function mayHaveUndone(entry: Entry, undo: Task): boolean {
  if (undo.state === 'running' || wasUnknown({ ...entry, step: undo })) return true
  // Only its history shows that a compensation which the callee declares was sent.
  return entry.kind === 'call' && undo.history?.some(({ code }) => isInterruption(code)) === true
}

function ownEffectOf(entry: Entry): Effect {
  const { step, undo } = entry
  const hasResult = savedOutputOf(entry) !== undefined && step.effect === 'possible'
  const effect = hasResult ? 'stands' : wasUnknown(entry) ? 'unknown' : 'none'
  if (undo === undefined || effect === 'none') return effect
  if (!hasEnded(undo)) return mayHaveUndone(entry, undo) ? 'unknown' : effect
  // A callee reports whether it has found anything to undo.
  return effect === 'unknown' && undo.effect === 'none' && entry.kind === 'call' ? 'none' : 'undone'
}

function effectsOfChildren(entry: Entry, found: ChildEffects | undefined): readonly Effect[] {
  const { step } = entry
  const read = found?.effects ?? []
  const effects = found?.isComplete ? read : [...read, inferUnread(entry, read)]
  if (!hasEnded(step) || !step.isAssumed) return effects
  // The operator has settled what was unknown.
  const known = effects.filter((each) => each !== 'unknown')
  return step.state === 'succeeded' ? [...known, 'stands'] : known
}

/** Returns what the parent's journal says about the children that were not read. */
function inferUnread(
  { kind, target, step, undo, children }: Entry,
  read: readonly Effect[],
): Effect {
  if (children?.started === 0) return 'none'
  if (children?.hasUnknown) return 'unknown'
  const wasKept = undo === undefined || children?.mayUndo === false
  if (read.includes('stands') || (step.state === 'succeeded' && wasKept)) return 'stands'
  // A single job that has failed with a known outcome has left nothing. A run may have left any of its steps.
  const isJob = kind === 'child' && !target?.startsWith(WORKFLOW_JOB_PREFIX)
  return isJob && step.state === 'failed' ? 'none' : 'unknown'
}
