/**
 * Places streams in the buckets of a sharded service.
 *
 * Invariant:
 *   one-bucket-per-stream: A stream's bucket depends only on its ID and tenant, and only a transaction of that bucket
 *     can use it. Two shards therefore never have different streams with the same key.
 */
import type { ShardRouter } from '../../../services/context/shards.ts'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { StreamKey } from './stored-event.ts'
import type { PlacedKey } from '../../../core/runtime/placement.ts'

/** The part of a service's context that decides which streams an operation may use. */
export type StreamScope = Pick<
  ServiceContext,
  'service' | 'work' | 'database' | 'shards' | 'bucket' | 'world' | 'settings' | 'onTelemetry'
>

/** Returns the shard key and the bucket of a stream. @throws HF_SHARD_KEY_INVALID (effect none) */
export function placeStream(
  shards: Pick<ShardRouter, 'place'>,
  { stream, tenant, id }: StreamKey,
): PlacedKey {
  const context = { id, tenant: tenant === '' ? undefined : tenant }
  return shards.place(stream.shardBy, context, `a stream '${stream.name}'`)
}

/** Enforces `one-bucket-per-stream`. @throws HF_STREAM_INVALID, HF_SHARD_KEY_INVALID (effect none) */
export function assertInBucket({ shards, bucket, database }: StreamScope, key: StreamKey): void {
  if (shards === undefined) return
  const subject = `stream '${key.stream.name}'`
  if (database === shards.unsharded.database) {
    throw new HoldfastError('HF_STREAM_INVALID', {
      detail: `${subject}: in a sharded service, only a handler that has a shard key can use it`,
      fix: "Call one of the service's operations, or read a projection in a scatterGather query.",
    })
  }
  const placed = placeStream(shards, key).bucket
  // A job or a run from before sharding has no bucket. Nothing moves until it has one.
  if (bucket === undefined || placed === bucket) return
  throw new HoldfastError('HF_STREAM_INVALID', {
    detail: `${subject}: it is in bucket ${placed}, but the handler runs in bucket ${bucket}`,
    fix: "The stream's `shardBy` must return the handler's shard key. By default, it returns the stream's ID.",
  })
}
