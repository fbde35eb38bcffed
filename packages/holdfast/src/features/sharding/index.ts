/**
 * Sharding: `routing` finds the shard of a key, `moves` moves buckets, `load` measures them, and
 * `rebalancing` plans moves from that.
 */
export type { ShardResults } from './admin-operations.ts'
export { shardingFeature } from './feature.ts'
export { SHARD_SIMULATOR_SQL } from './simulator-sql.ts'
