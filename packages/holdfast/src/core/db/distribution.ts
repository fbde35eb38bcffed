/**
 * The interface through which a database whose commits span several servers is attached to the core
 * (ADR 0105). The service's declaration carries the implementation, so no other service loads it.
 */
import type { World } from '../base/world/world.ts'
import type { DatabaseDeclaration } from '../model/executor.ts'
import type { Service } from '../../services/model/service.ts'
import type { ConnectionPool } from './connection.ts'
import type { Database, Transaction } from './database.ts'

/** Something that is wrong with a cluster, and how to correct it. */
export interface ClusterProblem {
  readonly detail: string
  readonly fix: string
}

/** `extensions/citus` implements it. */
export interface Distribution {
  /** Like `openDatabase`, for a server. The result has `awaitCommits` and `prepareCluster`. */
  open(connections: ConnectionPool, world: Pick<World, 'clock' | 'timers' | 'random'>): Database
  /** Prepares `tx` for a migration, and returns the part of it that can run here, with the same positions. */
  adaptMigration(tx: Transaction, sql: string): Promise<string>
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

/**
 * Wraps a read of Holdfast's records on which something is about to act. In a cluster, a record can be
 * visible before the application's rows that committed with it, so the result waits for those if
 * `hasFound` accepts it. On any other database, it returns `read` itself.
 *
 * @throws HF_DB_UNREACHABLE or HF_DB_TIMEOUT (effect none) if a commit cannot be finished now.
 */
export function whenVisible<T>(
  { awaitCommits }: Pick<Database, 'awaitCommits'>,
  read: Promise<T>,
  hasFound: (value: T) => boolean = () => true,
): Promise<T> {
  if (awaitCommits === undefined) return read
  return read.then(async (value) => {
    if (hasFound(value)) await awaitCommits()
    return value
  })
}
