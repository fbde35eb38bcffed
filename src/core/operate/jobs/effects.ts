/**
 * What has become of the effect of a job, a step or a run, and the words in which every screen and command says it.
 */
import { HAS_UNKNOWN_OUTCOME_SQL } from '../../jobs/unknown-outcome.ts'

/**
 * What is left of the effect of some work.
 *
 * - `none`: It has had no effect.
 * - `stands`: It has taken effect, and at least a part of that was not undone.
 * - `undone`: A compensation has undone whatever effect it had.
 * - `unknown`: An attempt of the work or of its compensation is in progress, or has left its outcome open.
 */
export type Effect = 'none' | 'stands' | 'undone' | 'unknown'

/** The words for an operator. */
export const EFFECT_WORDS = {
  stands: 'still in effect',
  partlyUndone: 'partly undone',
  undone: 'undone',
  unknown: 'outcome unknown',
  tooLate: 'cancellation came too late',
} as const

/**
 * The SQL for the `Effect` of a row of `hf.job` that is not a run. A checkpoint has committed a part of the work. A job
 * with a `final_error` runs only its `onFailed`.
 */
export const JOB_EFFECT_SQL: string = `(case
  when status = 'completed' then 'stands'
  when status = 'running' and final_error is null or ${HAS_UNKNOWN_OUTCOME_SQL} then 'unknown'
  when checkpoint is not null then 'stands'
  else 'none'
end)`

/** Returns the effect of work that has parts with these effects. */
export function combineEffects(parts: readonly Effect[]): Effect {
  return (['unknown', 'stands', 'undone'] as const).find((each) => parts.includes(each)) ?? 'none'
}

/**
 * Returns the words for work that has parts with these effects, unless there is nothing to say. That is so if it has
 * had no effect, and while it is under way without an error.
 */
export function describeEffects(parts: readonly Effect[], isUnderWay = false): string | undefined {
  const effect = combineEffects(parts)
  if (effect === 'none' || isUnderWay) return undefined
  return EFFECT_WORDS[effect === 'stands' && parts.includes('undone') ? 'partlyUndone' : effect]
}
