/**
 * How long a process stands still, or a link is cut.
 *
 * In every fourth world it may be longer than most leases, deadlines and timeouts. If it were so in each, all
 * of them would spend their time on clients that ask in vain, and a hunt would see fewer worlds.
 */
import { chance } from '../prng.ts'

const SHARE_OF_LONG = 0.25

const OUTAGE_MS = { min: 50, usual: 3_000, long: 40_000 }

/** The length of an outage in the world of this seed, in ms: spread evenly over the orders of magnitude. */
export function outageMs(seed: number, at: number): number {
  const { min, usual, long } = OUTAGE_MS
  const max = chance(seed, 'how long outages last') < SHARE_OF_LONG ? long : usual
  // The last digit of a power differs between machines.
  return Math.round(min * (max / min) ** at)
}
