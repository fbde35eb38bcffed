/**
 * Opens the database of a service, together with the router for its replicas if it has any.
 */
import { type ConnectionPool, type Database, openDurableDatabase } from '../db/index.ts'
import type { Service } from '../model/index.ts'
import { ReplicaRouter, withCommitPositions } from '../features/replicas/index.ts'
import type { TelemetryListener } from '../telemetry/index.ts'
import type { World } from '../base/world/index.ts'

/** The pools of one service. */
interface Servers {
  readonly service: Service
  readonly world: World
  readonly connections: ConnectionPool
  readonly replicas?: ReadonlyMap<string, ConnectionPool> | undefined
}

/** Closing the database does not close the router. */
export function openServiceDatabase(
  { service, world, connections, replicas }: Servers,
  onTelemetry: TelemetryListener,
): { readonly database: Database; readonly replicas: ReplicaRouter | undefined } {
  if (replicas === undefined || replicas.size === 0)
    return { database: openDurableDatabase(connections, world, service.db), replicas: undefined }
  return {
    database: openDurableDatabase(withCommitPositions(connections), world, service.db),
    replicas: new ReplicaRouter({ service, world, connections, replicas, onTelemetry }),
  }
}
