/**
 * The declaration of a sharded service: its tables, and the shard key of each entry point
 * (docs/services/sharding.md, ADR 0060).
 */
import type { Contract, HandlerInput } from '../../../calls/model/contract.ts'
import type { OfKind } from '../../../core/model/event.ts'
import type { Callable } from '../../../calls/model/edge.ts'
import type { DatabaseDeclaration } from '../../../core/model/executor.ts'
import { assertKnownOptions, assertOneOf, invalidDeclaration } from '../../../core/model/options.ts'
import type { Principal, PrincipalContext } from '../../../core/model/principal.ts'
import type { Sharding, ShardingOptions } from './sharding-options.ts'
import type { EventShardKey, ShardKey } from '../../../core/model/shard-key.ts'

/** A database that `sharded` has declared. */
export interface ShardedDatabase<Tx = unknown> extends DatabaseDeclaration<Tx> {
  readonly sharding: Sharding
  /** Makes shard keys required. It is never present at run time. */
  readonly '~sharded'?: true
}

type KeyOfOperation<C, Op> =
  | ((context: { readonly input: HandlerInput<Op> } & PrincipalContext<C>) => ShardKey)
  | (Op extends { readonly kind: 'query' } ? 'all-shards' : never)

/**
 * The shard key of each command and query. A compensation uses that of the command that it undoes.
 * A `scatterGather` query has `'all-shards'`. An entry for one of the service's own events is needed
 * only to move events that were emitted before the service was sharded.
 */
export type ShardKeys<C extends Contract> = {
  readonly [
    K in keyof Callable<C> as Callable<C>[K] extends { readonly compensates: string } ? never : K
  ]: KeyOfOperation<C, Callable<C>[K]>
} & {
  readonly [K in keyof OfKind<C, 'event'>]?: EventShardKey<C, OfKind<C, 'event'>[K]>
}

/** What a shard key function receives. */
export type ShardKeyContext =
  | { readonly id: string; readonly tenant: string | undefined }
  | ({ readonly principal: Principal | undefined } & (
      | { readonly input: unknown }
      | { readonly event: unknown }
      | { readonly state: unknown }
    ))

const BUCKETS_MAX = 4_096
const SHARDS_MAX = 64

/** A name is part of environment variables and folder names. */
const SHARD_NAME = /^[a-z][a-z0-9]{0,19}$/

/**
 * Declares that a service's data is spread over several databases by a shard key. The service,
 * its subscriptions and its workflows then need `shardBy`.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID if an option is invalid.
 * @example
 * const database = sharded(sql({ migrations }), {
 *   tables: { carts: 'customer_id', cart_lines: 'customer_id' },
 *   shards: ['a', 'b'],
 * })
 */
export function sharded<Tx>(
  database: DatabaseDeclaration<Tx>,
  options: ShardingOptions,
): ShardedDatabase<Tx> {
  const known = ['tables', 'unshardedTables', 'keyType', 'buckets', 'shards']
  assertKnownOptions('sharded', options, known)
  const { tables, unshardedTables = [], keyType = 'text', buckets = 1_024 } = options
  assertOneOf('sharded', 'keyType', keyType, ['text', 'uuid', 'integer'])
  const sharding = { tables, unshardedTables, keyType, buckets, shards: options.shards ?? ['main'] }
  const problem = findTableProblem(sharding) ?? findShardNamesProblem(sharding.shards)
  if (problem !== undefined) throw invalidDeclaration('sharded', problem)
  if (!(Number.isInteger(Math.log2(buckets)) && buckets >= 1 && buckets <= BUCKETS_MAX))
    throw invalidDeclaration(
      'sharded',
      `buckets must be a power of two from 1 to ${BUCKETS_MAX}, but is ${buckets}`,
    )
  return { ...database, sharding }
}

/** Describes what is wrong with a list of shard names, if anything. */
export function findShardNamesProblem(names: readonly string[]): string | undefined {
  const list: unknown = names
  if (!Array.isArray(list) || names.length === 0 || names.length > SHARDS_MAX)
    return `there must be 1 to ${SHARDS_MAX} shards`
  if (!names.every((name) => typeof name === 'string' && SHARD_NAME.test(name)))
    return `the name of a shard must match ${SHARD_NAME.source}`
  return new Set(names).size < names.length ? 'two shards have the same name' : undefined
}

function findTableProblem({ tables, unshardedTables }: Sharding): string | undefined {
  const columns: unknown[] = Array.isArray(tables) ? [] : Object.values(tables ?? {})
  if (columns.length === 0 || columns.some((each) => typeof each !== 'string' || each === ''))
    return "tables must name the shard key column of at least one table, as in { carts: 'customer_id' }"
  const list: unknown = unshardedTables
  if (!Array.isArray(list)) return 'unshardedTables must be an array of names'
  const both = unshardedTables.find((name) => Object.hasOwn(tables, name))
  return both === undefined ? undefined : `'${both}' is in both tables and unshardedTables`
}
