/**
 * Pauses a process while it is sending, so that a message based on stale state arrives after it
 * resumes.
 *
 * This is the kind of pause that breaks leases. Code can detect a pause between two steps by
 * checking the clock again before it acts, but it cannot detect this one.
 */
import { randomFor } from '../prng.ts'
import type { Incarnation } from '../process.ts'
import type { Faults } from './fault.ts'
import { outageMs } from './fault-duration.ts'

/** A planned pause is long enough to outlast a 10-second lease. */
const PLANNED_PAUSE_MS = 15_000

/** May pause the sender of a message. Returns how long the message is delayed, in microseconds. */
export function maybePauseSender(
  { process, seed }: Incarnation,
  faults: Faults,
  { edge, ordinal, weight }: { readonly edge: string; readonly ordinal: number; weight: number },
): number {
  const target = `${edge} sending`
  if (!faults.maybeInject('process-pause', target, ordinal, weight)) return 0
  const randomMs = outageMs(seed, randomFor(seed, `duration ${target}`, ordinal))
  const fullMs = faults.isPlanned ? PLANNED_PAUSE_MS : randomMs
  const pauseMs = faults.scaleDuration(`process-pause:${target}#${ordinal}`, fullMs)
  process.pause(pauseMs)
  return pauseMs * 1_000
}
