/**
 * `holdfast/sharding`: spreads a service's data over several PostgreSQL servers (docs/build/sharding.md).
 */
export {
  type ScatterContext,
  scatterGather,
  type ScatterGatherOptions,
} from './model/sharding/scatter-gather.ts'
export { sharded, type ShardedDatabase, type ShardKeys } from './model/sharding/sharding.ts'
export type { ShardingOptions, ShardKey, ShardKeyType } from './model/sharding/sharding-options.ts'
