/**
 * What a snapshot of a service says about the load on a shard.
 */

/** The load that one instance put on one shard during the last minute. */
export interface ShardRate {
  readonly operationsPerSecond: number
  /** The average number of operations in progress. */
  readonly concurrency: number
}
