/**
 * The interface through which a service runs on a cluster whose commits span several servers (ADR 0105). The
 * service's declaration carries the implementation.
 */
import type { MigrationAdapter } from '../../core/db/distribution.ts'
import type { ConnectionPool } from '../../core/db/connection.ts'
import type { World } from '../../core/base/world/world.ts'
import type { Database } from '../../core/db/database.ts'
import type { Service } from '../model/service.ts'
import type { DatabaseDeclaration } from '../../core/model/executor.ts'

/** Something that is wrong with a cluster, and how to correct it. */
export interface ClusterProblem {
  readonly detail: string
  readonly fix: string
}

/** `extensions/citus` implements it. */
export interface Distribution extends MigrationAdapter {
  /** Like `openDatabase`, for a server. The result has `awaitCommits` and `prepareCluster`. */
  open(connections: ConnectionPool, world: Pick<World, 'clock' | 'timers' | 'random'>): Database
  /** Runs before the migrations. @throws HF_CONFIG_INVALID if the service needs what a cluster cannot provide. */
  verifyService(service: Service, database: Database, hasReplicas: boolean): Promise<void>
  /** Runs after the migrations. @throws HF_CONFIG_INVALID */
  verifyTenantRole(service: Service, database: Database): Promise<void>
  /** Asks every server, and changes nothing. @throws HF_DB_* */
  inspect(service: Service, database: Database): Promise<readonly ClusterProblem[]>
}

/** Returns the distribution of a database that is declared with one. */
export function distributionOf(
  db: Pick<DatabaseDeclaration, '~distribution'>,
): Distribution | undefined {
  // Only `distributed` sets the property, and `model` cannot import its type.
  return db['~distribution'] as Distribution | undefined
}
