/**
 * Pauses a leader for longer than its lease, just before one of its effects.
 *
 * The leader has already checked its lease and sent the statement or request, which arrives when
 * the pause ends. By then another instance has taken over, so only the receiver can reject it.
 */
import { currentContext } from 'holdfast/internal'
import type { Incarnation } from '../process.ts'
import type { Faults } from './fault.ts'

/** The pause leaves time for the lease to expire, for a takeover and for the successor's work. */
const PAUSE_TTLS = 2.5

/** A short run has few rounds, so each effect is a likelier target than an ordinary message. */
const WEIGHT = 4

/** May pause a sender that is a leader. Returns the delay of its effect in microseconds. */
export function maybePauseLeader(
  { process }: Incarnation,
  faults: Faults,
  effect: 'call' | 'transaction' | 'commit',
  ordinal: number,
): number {
  const lease = currentContext()?.lease
  if (lease === undefined) return 0
  const target = `${process.name} as leader ${lease.name} before ${effect}`
  if (!faults.maybeInject('process-pause', target, ordinal, WEIGHT)) return 0
  const name = `process-pause:${target}#${ordinal}`
  const pauseMs = faults.scaleDuration(name, PAUSE_TTLS * lease.ttlMs)
  process.pause(pauseMs)
  return pauseMs * 1_000
}
