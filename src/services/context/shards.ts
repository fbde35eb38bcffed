/**
 * The interface through which a sharded service reaches its shards. `extensions/sharding`
 * implements it.
 */
import type { Transaction, TransactionOptions } from '../../core/db/database.ts'
import type { Sharding } from '../../extensions/sharding/declarations/sharding-options.ts'
import type { ShardKeyFunction } from '../../core/model/shard-key.ts'
import type { ShardKeyContext } from '../../extensions/sharding/declarations/sharding.ts'
import type { PlacedKey } from '../../core/runtime/placement.ts'

/** A bucket, and the key for which it is used if that is known. */
export interface RoutingTarget extends Pick<PlacedKey, 'bucket'> {
  readonly key?: string
  /** True for Holdfast's own small transactions, which would dilute the load of the keys. */
  readonly isUnmetered?: boolean
}

/** The record that an idempotency key belongs to one bucket. */
export interface KeyBinding {
  /** The bucket that stores the record. */
  readonly home: number
  /** The `id` and `kind` of the record's inbox row. */
  readonly id: string
  readonly kind: number
  /** The bucket of the request. */
  readonly bucket: number
}

/** One database of a sharded service. */
export interface Shard<Context> {
  readonly name: string
  /** Its `database` is this shard's, without a fence. */
  readonly context: Context
}

/** Routes work to the shards of a service. `Context` is `ServiceContext`. */
export interface ShardRouter<Context = unknown> {
  readonly sharding: Sharding
  /** The configured shards. The first has the directory and what exists once per service. */
  readonly all: readonly Shard<Context>[]
  /** The context for work without a shard key. It is the first shard's, without the sharded tables. */
  readonly unsharded: Context
  /**
   * Evaluates a shard key function. `of` names the entry point in errors.
   *
   * @throws HF_SHARD_KEY_INVALID (effect none)
   */
  place(shardBy: ShardKeyFunction, context: ShardKeyContext, of: string): PlacedKey
  /**
   * Returns the context for work on one bucket. Each statement and transaction of its `database` is
   * fenced and runs on the bucket's owner, after waiting for a cut-over if necessary.
   */
  contextFor(target: RoutingTarget): Context
  /**
   * Stores a binding unless its key has one, and returns the bucket that the key is bound to. It does
   * not wait while the home bucket is sealed.
   */
  bindKey(binding: KeyBinding, timeoutMs: number): Promise<number>
  /**
   * Runs `work` in read-only transactions that cover each bucket exactly once. `owned` returns the
   * SQL condition for the buckets of one transaction.
   */
  scatter<T>(
    options: TransactionOptions,
    work: (tx: Transaction, owned: (column: string) => string) => Promise<T>,
  ): Promise<readonly T[]>
  /** Returns the name of the shard that the cache has for a bucket. */
  routeOf(bucket: number): string | undefined
  /** Updates the cache from the shards that respond, and releases waiting requests. It never rejects. */
  refresh(): Promise<void>
}
