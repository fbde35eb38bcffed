/**
 * Chooses how long a process pause or a partition lasts.
 *
 * In a quarter of seeds, an outage can outlast most leases, deadlines and timeouts. Allowing that
 * in every seed would spend most of the time on failing requests, and a fuzzing run would cover
 * fewer seeds.
 */
import { randomFor } from '../prng.ts'

const LONG_OUTAGE_PROBABILITY = 0.25

const OUTAGE_MS = { min: 50, usual: 3_000, long: 40_000 }

/**
 * Maps a quantile in [0, 1) to an outage duration for this seed, in milliseconds. The distribution
 * is log-uniform.
 */
export function outageMs(seed: number, quantile: number): number {
  const { min, usual, long } = OUTAGE_MS
  const max = randomFor(seed, 'fault duration') < LONG_OUTAGE_PROBABILITY ? long : usual
  // Round, because the last digit of a power differs between machines.
  return Math.round(min * (max / min) ** quantile)
}
