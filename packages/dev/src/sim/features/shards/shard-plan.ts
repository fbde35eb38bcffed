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
import type { DatabaseServer } from '../../database/server.ts'

/** Each shard is a PostgreSQL instance. More of them would not reveal additional bugs. */
const SHARDS_MAX = 3

/** One simulated database of a sharded service. */
export interface SimulatedShard {
  readonly name: string
  readonly server: DatabaseServer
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
