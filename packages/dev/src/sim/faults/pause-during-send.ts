/**
 * A process that falls asleep in the middle of sending: what it believed to be true arrives when it wakes.
 *
 * That is the pause that breaks leases. One that comes between two steps is noticed by whoever looks at the
 * clock again before he acts.
 */
import { chance } from '../prng.ts'
import type { Incarnation } from '../process/process.ts'
import type { Faults } from './fault.ts'
import { outageMs } from './fault-duration.ts'

/** Whoever plans a pause looks for one that does harm: longer than a lease of ten seconds. */
const PLANNED_MS = 15_000

/** How much later the nth thing leaves that is sent there, in µs; the sender stands still until then. */
export function asleepUs(
  { process, seed }: Incarnation,
  faults: Faults,
  { edge, ordinal, weight }: { readonly edge: string; readonly ordinal: number; weight: number },
): number {
  const where = `${edge} sending`
  if (!faults.fires('pause', where, ordinal, weight)) return 0
  const drawnMs = outageMs(seed, chance(seed, `how long ${where}`, ordinal))
  const longMs = faults.isPlanned ? PLANNED_MS : drawnMs
  const lastingMs = faults.lasting(`pause:${where}#${ordinal}`, longMs)
  process.pause(lastingMs)
  return lastingMs * 1_000
}
