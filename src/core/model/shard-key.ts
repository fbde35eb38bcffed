/**
 * The option `shardBy`, which jobs, workflows and subscriptions need in a sharded service. The core only passes it on to
 * its `Placement`.
 */
import type { DatabaseDeclaration } from './executor.ts'
import type { ReceivedPayload } from './event.ts'
import type { PrincipalContext } from './principal.ts'

/** A shard key. `undefined` rejects the request or event with HF_SHARD_KEY_INVALID. */
export type ShardKey = string | number | bigint | undefined

/** A shard key function of a declared service. Its context type was checked where it was declared. */
export type ShardKeyFunction = (context: never) => unknown

/** A database declaration from which `IsSharded` is inferred. */
export type MaybeSharded<Tx, IsSharded extends boolean> = DatabaseDeclaration<Tx> & {
  readonly '~sharded'?: IsSharded
}

/** Returns the shard key of an event. It must return the same key for every delivery. */
export type EventShardKey<C, E, Key = ShardKey> = (
  context: { readonly event: ReceivedPayload<E> } & PrincipalContext<C>,
) => Key

/** A subscription of a sharded service needs the option `shardBy`. */
export interface SubscriptionNeedsShardBy {
  readonly shardBy: ShardKeyFunction
}
