/**
 * Decides which shards a sharded service has in a simulation, and names their databases.
 */
import {
  type BucketTable,
  bucketTablesOf,
  type Service,
  type Sharding,
  type System,
} from 'holdfast/internal'
import type { Postgres } from '../../database/postgres.ts'
import type { DatabaseServer } from '../../database/server.ts'

/** Each shard is a PostgreSQL instance. More of them would not reveal additional bugs. */
const SHARDS_MAX = 3

/** One simulated database of a sharded service. */
export interface SimulatedShard {
  readonly name: string
  readonly server: DatabaseServer
}

/** The databases that a sharded service needs in addition to its first shard. */
export interface PreparedShards {
  readonly names: readonly string[]
  /** One for each name except the first. */
  readonly others: readonly Postgres[]
  /** Holds the rows of all shards for the scenario's checks. */
  readonly combined: Postgres
}

/**
 * Returns the names of a service's shards, or none if it is not sharded. A service that declares
 * only one gets a second, so that its moves can be rehearsed.
 */
export function chooseShardNames(
  service: Service,
  previous: System | undefined,
): readonly string[] {
  const declared = service.db.sharding?.shards ?? []
  const before = previous?.services.find(({ name }) => name === service.name)
  // Instances that are not sharded yet know only the first database.
  if (before !== undefined && before.db.sharding === undefined) return declared.slice(0, 1)
  if (declared.length !== 1) return declared.slice(0, SHARDS_MAX)
  return [...declared, declared.includes('spare') ? 'second' : 'spare']
}

/** Returns the name of a shard's database, such as `cart/b`. The first has the service's name. */
export function shardDatabaseName(
  service: string,
  names: readonly string[],
  shard: string,
): string {
  return shard === names[0] ? service : `${service}/${shard}`
}

/** Returns the service's own sharded tables. */
export function applicationTablesOf(sharding: Sharding): readonly BucketTable[] {
  return bucketTablesOf(sharding).filter(({ isFramework }) => !isFramework)
}
