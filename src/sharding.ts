/**
 * `holdfast/sharding`: spreads a service's data over several PostgreSQL servers (docs/services/sharding.md).
 */
export {
  type ScatterContext,
  scatterGather,
  type ScatterGatherOptions,
} from './extensions/sharding/declarations/scatter-gather.ts'
export {
  sharded,
  type ShardedDatabase,
  type ShardKeys,
} from './extensions/sharding/declarations/sharding.ts'
export type {
  ShardingOptions,
  ShardKeyType,
} from './extensions/sharding/declarations/sharding-options.ts'
export type { ShardKey } from './core/model/shard-key.ts'
