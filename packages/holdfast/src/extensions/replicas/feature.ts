/**
 * Attaches read replicas to the core.
 */
import type { Feature } from '../../services/host/service-extension.ts'
import { IS_USED } from '../../serve/usage.ts'
import { withCommitPositions } from './commit-positions.ts'
import { ReplicaSet } from './router.ts'
import { REPLICA_MIGRATIONS } from './tables.ts'

/** Read replicas. */
export const replicasFeature: Feature = {
  name: 'replicas',
  isUsedBy: IS_USED.replicas,
  migrations: REPLICA_MIGRATIONS,
  shardTables: ['heartbeat'],
  gauges(snapshot, report) {
    for (const { name: replica, state, lagMs } of snapshot.replicas ?? []) {
      report('replicaUp', Number(state === 'ready'), { replica })
      if (lagMs !== undefined) report('replicaLag', lagMs / 1_000, { replica })
    }
  },
  openReplicas({ service, world, connections, replicas }, onTelemetry) {
    if (replicas === undefined || replicas.size === 0) return undefined
    const router = new ReplicaSet({ service, world, connections, replicas, onTelemetry })
    return { router, primary: withCommitPositions(connections) }
  },
}
