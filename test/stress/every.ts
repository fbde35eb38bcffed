/**
 * Returns a function that is true on every `period`th call, or never if `period` is 0. Faults are
 * counted instead of drawn at random, so that even a short run contains each of them.
 */
export function every(period: number): () => boolean {
  let calls = 0
  return () => {
    calls += 1
    return period > 0 && calls % period === 0
  }
}
