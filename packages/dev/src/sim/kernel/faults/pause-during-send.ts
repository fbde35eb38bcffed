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

/** Long enough to outlast a 10-second lease. */
const LONG_PAUSE_MS = 15_000
const LONG_PAUSE_PROBABILITY = 1 / 3

interface Message {
  readonly edge: string
  readonly ordinal: number
  readonly weight: number
  /** True for a program's write. The simulator cannot see its leases, as `pause-leader.ts` sees Holdfast's. */
  readonly mayHoldLease?: boolean
}

/** May pause the sender of a message. Returns how long the message is delayed, in microseconds. */
export function maybePauseSender(
  { process, seed }: Incarnation,
  faults: Faults,
  { edge, ordinal, weight, mayHoldLease = false }: Message,
): number {
  const target = `${edge} sending`
  if (!faults.maybeInject('process-pause', target, ordinal, weight)) return 0
  const randomMs = outageMs(seed, randomFor(seed, `duration ${target}`, ordinal))
  const isLong = mayHoldLease && randomFor(seed, `long ${target}`, ordinal) < LONG_PAUSE_PROBABILITY
  const usualMs = isLong ? Math.max(randomMs, LONG_PAUSE_MS) : randomMs
  const fullMs = faults.isPlanned ? LONG_PAUSE_MS : usualMs
  const pauseMs = faults.scaleDuration(`process-pause:${target}#${ordinal}`, fullMs)
  process.pause(pauseMs)
  return pauseMs * 1_000
}
