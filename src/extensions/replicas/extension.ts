/**
 * Attaches read replicas to a service.
 */
import type { ServiceExtension } from '../../services/host/service-extension.ts'
import { withCommitPositions } from './commit-positions.ts'
import { ReplicaSet } from './router.ts'
import { REPLICA_MIGRATIONS } from './tables.ts'
import { freshnessesOf } from '../../calls/model/freshness.ts'

/** Read replicas. */
export const replicasExtension: ServiceExtension = {
  name: 'replicas',
  // The declaration counts too, because a job that only migrates may not be told about the replicas.
  isUsedBy: ({ service, hasReplicas }) =>
    hasReplicas ||
    freshnessesOf(service.contract).some((each) => each !== 'primary' && each !== 'linearizable'),
  migrations: REPLICA_MIGRATIONS,
  shardTables: ['heartbeat'],
  gauges(snapshot, report) {
    for (const { name: replica, state, lagMs } of snapshot.replicas ?? []) {
      report('replicaUp', Number(state === 'ready'), { replica })
      if (lagMs !== undefined) report('replicaLag', lagMs / 1_000, { replica })
    }
  },
  openReplicas({ service, world, connections, replicas, onTelemetry }) {
    if (replicas === undefined || replicas.size === 0) return undefined
    const router = new ReplicaSet({ service, world, connections, replicas, onTelemetry })
    return { router, primary: withCommitPositions(connections) }
  },
}
