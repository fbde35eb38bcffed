/**
 * `holdfast/sharding`: spreads a service's data over several PostgreSQL servers (docs/build/sharding.md).
 */
export {
  scatterGather,
  type ScatterContext,
  type ScatterGatherOptions,
  sharded,
  type ShardedDatabase,
  type ShardingOptions,
  type ShardKey,
  type ShardKeys,
  type ShardKeyType,
} from './model/index.ts'
