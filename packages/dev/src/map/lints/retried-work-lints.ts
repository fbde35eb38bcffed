/**
 * Finds the commands without an idempotency key that retried work may repeat.
 */
import type { System } from 'holdfast/services'
import { findExposedCommands } from 'holdfast/internal'
import type { Causes } from '../graph.ts'
import type { Finding } from './finding.ts'

/**
 * Returns one finding for each such edge, unless a leader declares it. `leader-lints.ts` reports a
 * leader's command if it has no fencing token, and one that has a token cannot have a key.
 */
export function lintRetriedWork(system: System, causes: Causes): readonly Finding[] {
  const leaderEdges = new Set(
    system.services.flatMap(({ name, leaders }) =>
      leaders
        .flatMap(({ calls }) => calls)
        .map(({ operation: { target, operation } }) => `${name}>${target}.${operation.name}`),
    ),
  )
  const mayCall = (work: string, edge: string): boolean => {
    const calls = causes[work]?.calls
    return calls === undefined || edge in calls
  }
  return findExposedCommands(system, { mayCall })
    .filter(({ edge }) => !leaderEdges.has(edge))
    .map(({ edge, callers }) => ({
      code: 'retried-work-without-key',
      severity: 'warning',
      location: edge,
      path: [],
      message: `${edge} has no idempotency key, so it can take effect more than once if work that is retried calls it. The declarations allow that for ${callers.join(', ')}`,
      fix: 'Add an `idempotencyKey` only if the callee honors it, as every Holdfast service does. Otherwise call the command from a job that does nothing else, so that the failure of another call cannot repeat it. A crash still can, so this warning then remains.',
    }))
}
