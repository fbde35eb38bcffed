/**
 * The digest of a set of records, in TypeScript and in SQL.
 *
 * Records are divided into partitions by the hash of their key. The digest of a partition is its
 * number of records and the sum of their hashes. A sum does not depend on the order of the records,
 * so each side can read its pages in its own collation. XOR would be as cheap, but two copies of a
 * record would cancel out.
 *
 * Invariant:
 *   digest-forms-hash-same-bytes: Both forms hash the same UTF-8 bytes, whatever the database's encoding.
 */
import { hash } from 'node:crypto'
import type { ComparedRecord } from './declarations/record-queries.ts'

/** The digest of one partition. */
export interface Digest {
  readonly count: number
  readonly sum: bigint
}

/** The digests of the partitions that have records. */
export type Digests = Map<number, Digest>

/** The digest of a partition without records. */
export const EMPTY: Digest = { count: 0, sum: 0n }

/** Returns the partition of a key: the first 12 bits of its SHA-256. */
export function partitionOf(key: string): number {
  return hash('sha256', key, 'buffer').readUInt16BE() >> 4
}

/** Returns the first 64 bits of the SHA-256 of the key, a zero byte and the value. */
export function hashOf({ key, value }: ComparedRecord): bigint {
  return hash('sha256', `${key}\0${value}`, 'buffer').readBigInt64BE()
}

const KEY_BYTES = `convert_to(key::text, 'UTF8')`
const RECORD_BYTES = `${KEY_BYTES} || decode('00', 'hex') || convert_to(value::text, 'UTF8')`

/** `partitionOf` for a row with the column `key`. */
export const PARTITION_SQL: string = `('x' || encode(sha256(${KEY_BYTES}), 'hex'))::bit(12)::int`

/** `hashOf` for a row with the columns `key` and `value`. */
export const HASH_SQL: string = `('x' || encode(sha256(${RECORD_BYTES}), 'hex'))::bit(64)::bigint`

/** Adds a part of a partition to its digest. */
export function addDigest(digests: Digests, partition: number, { count, sum }: Digest): void {
  const before = digests.get(partition) ?? EMPTY
  digests.set(partition, { count: before.count + count, sum: before.sum + sum })
}
