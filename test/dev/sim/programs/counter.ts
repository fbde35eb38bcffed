/**
 * A counter held in module-level state.
 */
let count = 0

/** Returns 1, 2, 3 and so on, separately in each process. */
export function next(): number {
  count += 1
  return count
}
