/**
 * Attaches read replicas to the core.
 */
import type { Feature } from '../../host/index.ts'
import { withCommitPositions } from './commit-positions.ts'
import { ReplicaSet } from './router.ts'

/** Read replicas. */
export const replicasFeature: Feature = {
  name: 'replicas',
  openReplicas({ service, world, connections, replicas }, onTelemetry) {
    if (replicas === undefined || replicas.size === 0) return undefined
    const router = new ReplicaSet({ service, world, connections, replicas, onTelemetry })
    return { router, primary: withCommitPositions(connections) }
  },
}
