/**
 * Pauses a leader for longer than its lease, just before one of its effects.
 *
 * The leader has already checked its lease and sent the statement or request, which arrives when
 * the pause ends. By then another instance has taken over, so only the receiver can reject it.
 */
import { currentContext, type System } from 'holdfast/internal'
import { classifyStatement } from '../../database/classify-statement.ts'
import type { Statement } from '../../database/statement.ts'
import { isFenceStatement } from '../../database/fencing-monitor.ts'
import type { Instances } from '../../cluster/instances.ts'
import type { Incarnation } from '../process.ts'
import type { Faults } from './fault.ts'

/** The pause leaves time for the lease to expire, for a takeover and for the successor's work. */
const PAUSE_TTLS = 2.5

/** A short run has few rounds, so each effect is a likelier target than an ordinary message. */
const WEIGHT = 4

/** Matches the name or target of a fault that pauses a leader. */
export const LEADER_PAUSE: RegExp = / as leader \S+ before \w+/

/** Gives each service with a leader a second instance to take over, unless the scenario decides. */
export function withStandbyInstances({ services }: System, instances: Instances = {}): Instances {
  const led = services.filter(({ leaders }) => leaders.length > 0)
  return { ...Object.fromEntries(led.map(({ name }) => [name, 2])), ...instances }
}

/** May pause a leader that is sending a request. Returns the request's delay in microseconds. */
export function maybePauseLeaderCall(sender: Incarnation, faults: Faults, ordinal: number): number {
  return maybePause(sender, faults, 'call', ordinal)
}

/** May pause a leader that is sending a fence or a COMMIT. Returns the delay in microseconds. */
export function maybePauseLeaderStatement(
  sender: Incarnation,
  faults: Faults,
  { statement, ordinal }: { readonly statement: Statement; readonly ordinal: number },
): number {
  if (currentContext()?.lease === undefined) return 0
  for (let next: Statement | undefined = statement; next !== undefined; next = next.next) {
    if (isFenceStatement(next.text)) return maybePause(sender, faults, 'transaction', ordinal)
    if (classifyStatement(next.text).commits) return maybePause(sender, faults, 'commit', ordinal)
  }
  return 0
}

function maybePause(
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
