/**
 * Compares the order in which two steps of a journal have run.
 */
import { type Entry, hasEnded } from './states.ts'

/** True if two steps were in progress at the same time. */
export function overlaps(one: Entry, other: Entry): boolean {
  return one.startedAtMs < endOf(other) && other.startedAtMs < endOf(one)
}

/** True if the function may have asked for `later` because of the outcome of `earlier`. */
export function follows(later: Entry, earlier: Entry): boolean {
  if (later.name === earlier.name) return false
  // `Journal.rewind` has withdrawn the order of these steps, so only their times can be compared.
  const isRewound =
    earlier.delivery.state === 'detached' ||
    (earlier.delivery.state === 'pending' && later.delivery.state === 'detached')
  if (isRewound) return later.startedAtMs >= endOf(earlier)
  return orderOf(later) > orderOf(earlier) && !overlaps(later, earlier)
}

/** A failure counts even if it was withdrawn, because the function may have acted on it. */
function endOf({ step }: Entry): number {
  return hasEnded(step) ? step.endedAtMs : (step.setback?.failedAtMs ?? Infinity)
}

/** Returns the order in which the function has received an outcome, or `Infinity` if it has not. */
export function orderOf({ delivery }: Entry): number {
  return delivery.state === 'delivered' ? delivery.order : Infinity
}
