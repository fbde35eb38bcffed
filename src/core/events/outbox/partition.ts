/**
 * Maps an ordering key to an outbox partition and an advisory lock slot. One relay at a time holds
 * a partition, and one transaction at a time holds a slot.
 *
 * Both use Holdfast's own hash function, because PostgreSQL does not guarantee that its hash is
 * stable. If a key changed partitions while it had pending messages, two relays would send them.
 *
 * Invariants:
 *   key-partition-never-changes: A producer's key maps to the same partition and slot on every machine and in every
 *     version.
 *
 * Source: the 32-bit FNV-1a hash (Fowler, Noll and Vo), applied to UTF-8 bytes.
 */
import { fnv1aBytes, fnv1aString } from '../../base/world/fnv.ts'

/** One of an edge's queues. Messages with the same key stay in order within it. */
export interface Partition {
  readonly edge: string
  readonly partition: number
}

/**
 * The number of partitions per edge. It is fixed, because changing it would move keys that have
 * pending messages.
 */
export const PARTITIONS = 4

/** Returns all partitions of an edge. */
export function partitionsOf(edge: string): Partition[] {
  return Array.from({ length: PARTITIONS }, (_, partition) => ({ edge, partition }))
}

/**
 * The number of lock slots per producer. It bounds the server's lock table, but unrelated keys
 * occasionally share a slot.
 */
const SLOTS = 1_024

/** Returns the 32-bit FNV-1a hash of a string, in [0, 2^32). */
export function hash(text: string): number {
  // ASCII is its own UTF-8, and encoding takes longer than hashing.
  return /^\p{ASCII}*$/u.test(text) ? fnv1aString(text) : fnv1aBytes(new TextEncoder().encode(text))
}

/**
 * Returns the partition of a message. Messages without a key are unordered and are distributed by
 * ID.
 */
export function partitionOf({ key, id }: { readonly key: string; readonly id: string }): number {
  return hash(key === '' ? id : key) % PARTITIONS
}

/** The pair of 32-bit integers that identifies the PostgreSQL advisory lock for a key. */
export interface LockSlot {
  readonly space: number
  readonly slot: number
}

/**
 * Returns the lock slot of a key. It is the same on all edges, because a release may not know every
 * edge.
 */
export function lockSlotOf(producer: string, key: string): LockSlot {
  // Advisory locks take signed integers.
  return { space: hash(producer) | 0, slot: hash(key) % SLOTS }
}

/** The maximum length of an ordering key, in characters. */
export const KEY_LENGTH_MAX = 1_024
