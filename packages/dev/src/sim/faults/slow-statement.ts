/**
 * How much longer a statement takes because a disk is busy, a page is cold, or a log is being written.
 */
import { chance } from '../prng.ts'
import type { Faults } from './fault.ts'

/** In ms, spread over the orders of magnitude. */
const SLOWER_MS = { min: 20, max: 2_000 }

/** So much longer the nth statement of this database takes, in µs; nearly always 0. */
export function slowerUs(seed: number, faults: Faults, database: string, ordinal: number): number {
  if (!faults.fires('slow-statement', database, ordinal)) return 0
  const { min, max } = SLOWER_MS
  const ms = min * (max / min) ** chance(seed, `how slow ${database}`, ordinal)
  return 1_000 * faults.lasting(`slow-statement:${database}#${ordinal}`, ms)
}
