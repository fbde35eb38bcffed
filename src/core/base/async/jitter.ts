/**
 * Jitter, and the source of random numbers that policies use.
 *
 * Most decisions need no random number, and a cryptographically strong one costs more than the
 * decision itself. Policies therefore take a function and call it only when needed. They remain
 * deterministic: the same events and random numbers produce the same decisions.
 *
 * Invariants:
 *   jitter-stays-within-ratio: (1 − ratio) · ms ≤ jitter < (1 + ratio) · ms.
 */

/** Returns a random number in [0, 1), for example `() => world.random.float()`. */
export type RandomSource = () => number

/**
 * Varies `ms` randomly by up to ±`ratio`, so that processes that decide at the same time do not act
 * at the same time.
 */
export function jitter(
  { ms, ratio }: { readonly ms: number; readonly ratio: number },
  random: RandomSource,
): number {
  return ms * (1 - ratio + 2 * ratio * random())
}
