/**
 * A seeded pseudorandom number generator, so that a map is identical on every machine and in every
 * run.
 *
 * Based on Ettinger's Mulberry32. Its 32 bits of state are enough for about 10⁶ samples whose
 * result is reported with a confidence interval. Do not use it for anything else.
 */

/** Returns a function that generates numbers in [0, 1). */
export function createPrng(seed: number): () => number {
  let state = seed >>> 0
  return () => {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}
