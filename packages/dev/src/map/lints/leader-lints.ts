/**
 * Finds the effects of a leader that nothing protects after another instance has taken over.
 *
 * A leader can pause for longer than its lease between any check and the call that follows it. See
 * Kleppmann, "How to do distributed locking" (2016).
 */
import type { Graph } from '../graph.ts'
import type { Finding } from './finding.ts'

/** Returns one finding for each unprotected call of a leader. */
export function lintLeaders({ leaders }: Graph): readonly Finding[] {
  return leaders.flatMap(({ id, service, name, effects }) =>
    effects.flatMap((effect): Finding[] => {
      if (effect.protection !== 'unprotected') return []
      const callee = `${effect.target}.${effect.operation}`
      return [
        {
          code: 'unprotected-effect',
          severity: 'warning',
          location: `${service}>${callee}`,
          path: [id, callee],
          message: `leader '${name}' calls ${callee} with neither a fencing token nor an idempotency key, so the call takes effect even after the leader has been replaced`,
          fix: "Add an `idempotencyKey` if the callee honors it, or list the command in the leader's `uses` as `{ operation, tokenField }` and check the token in the callee.",
        },
      ]
    }),
  )
}
