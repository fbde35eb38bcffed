/**
 * What a repair knows about a run and its descendants, and which of their effects stand. It does no I/O.
 *
 * An effect stands if it may have happened and was not undone. A journal does not say why the function asked for a
 * step, so any step beside or after a failure is taken for a possible fallback.
 */
import type { RunPhase } from '../../workflows/status.ts'
import type { FoundRisk } from '../jobs/risks.ts'
import { type Journal, ON_COMPENSATED } from '../../workflows/journal.ts'
import { type Entry, mayHaveEffect } from '../../workflows/states.ts'
import { follows, overlaps } from '../../workflows/step-order.ts'

/** One run. `id` includes the tenant, and `key` is the primary key of its row. */
export interface RunTree {
  readonly name: string
  readonly id: string
  readonly key: readonly [name: string, tenant: string, id: string]
  /** See `operate/jobs/revisions.ts`. */
  readonly revision: string
  readonly status: RunPhase
  readonly cancelReason: string | null
  /** True if it holds an event that no wait has taken. */
  readonly hasEvents: boolean
  readonly journal: Journal
  /** By the key of their step. A step that the repair cannot reopen may be missing. */
  readonly children: ReadonlyMap<string, StepChildren>
}

/** The children of one step. */
export interface StepChildren {
  /** The number that have completed or are unfinished. */
  readonly others: number
  /** The runs and the jobs that have ended without completing. */
  readonly runs: readonly RunTree[]
  readonly jobs: readonly EndedJob[]
}

/** A child job that has failed or was canceled. */
export interface EndedJob extends Pick<
  RunTree,
  'name' | 'id' | 'key' | 'revision' | 'cancelReason'
> {
  readonly isCanceled: boolean
  readonly hasStarted: boolean
  readonly risks: readonly FoundRisk[]
}

/** True for a sleep or a wait. */
export function isTimerEntry({ kind }: Entry): boolean {
  return kind === 'sleep' || kind === 'wait'
}

/** True if a step is a pivot, or has one among its descendants. */
export function hasPivot({ isPivot, children }: Entry): boolean {
  return isPivot === true || children?.pivot !== undefined
}

/** Returns the steps of a run whose effects stand. */
export function findStanding(run: RunTree): Entry[] {
  return run.journal.entries.filter((entry) => {
    if (entry.name === ON_COMPENSATED || isDeclined(run.journal, entry)) return false
    if (entry.children === undefined) return mayHaveEffect(entry)
    const children = run.children.get(entry.children.key)
    return (
      children === undefined ||
      children.runs.length + children.jobs.length < entry.children.started ||
      children.jobs.some(({ hasStarted }) => hasStarted) ||
      children.runs.some((each) => each.journal.header.cycle > 0 || findStanding(each).length > 0)
    )
  })
}

/**
 * True if the receiver has refused a step, and would only repeat that refusal for the same key. A pivot's entry
 * can lack that record, but its run was then compensated only if the pivot had no effect.
 */
export function isDeclined({ failure }: Journal, { step, isPivot }: Entry): boolean {
  if (step.effect === 'refused') return true
  return isPivot === true && step.effect === 'possible' && failure !== undefined
}

/** True if the function may have used the effect of `other` in place of a step that has failed. */
export function mayReplace(other: Entry, failed: Entry): boolean {
  return follows(other, failed) || (other.step.state === 'succeeded' && overlaps(other, failed))
}
