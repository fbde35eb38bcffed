/**
 * The options of a sharded database (`sharding.ts`).
 */

/**
 * The PostgreSQL type of the shard key columns: `text` or `varchar`, `uuid`, or `smallint`,
 * `integer` or `bigint`.
 */
export type ShardKeyType = 'text' | 'uuid' | 'integer'

/** How a database is sharded. */
export interface ShardingOptions {
  /** The column that holds the shard key, for each sharded table. It must be `not null`. */
  readonly tables: Readonly<Record<string, string>>
  /**
   * The tables that have no shard key. Each shard has its own copy, and their rows never move.
   *
   * @defaultValue none
   */
  readonly unshardedTables?: readonly string[]
  /** The type of every shard key column. It can never change. @defaultValue 'text' */
  readonly keyType?: ShardKeyType
  /** The number of buckets: a power of two from 1 to 4,096. It can never change. @defaultValue 1024 */
  readonly buckets?: number
  /**
   * The names of 1 to 64 shards. The first is the service's own database. `HOLDFAST_SHARDS_<SERVICE>`
   * replaces the list.
   *
   * @defaultValue `['main']`
   */
  readonly shards?: readonly string[]
}

/** `ShardingOptions` with the defaults applied. */
export type Sharding = Required<ShardingOptions>

declare module '../../../core/model/executor.ts' {
  interface DatabaseSharding extends Sharding {}
}
