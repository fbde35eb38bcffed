/**
 * Removes the repeats of an event from one delivery. The inbox recognizes those in other deliveries.
 */

/** Keeps the first event with each ID, so that a batch handler never sees an event twice. */
export function deduplicate<T>(events: readonly T[], idOf: (event: T) => string): readonly T[] {
  const ids = new Set<string>()
  return events.filter((each) => !ids.has(idOf(each)) && ids.add(idOf(each)))
}
