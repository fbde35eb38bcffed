/**
 * Maps a shard key to its bucket, in TypeScript and in SQL.
 *
 * The bucket is the first two bytes of the SHA-256 of the key, modulo the number of buckets. The key
 * is hashed as UTF-8 text, as the 16 bytes of a UUID, or as a big-endian 64-bit integer.
 *
 * Invariants:
 *   bucket-functions-always-agree: Both forms agree for every key, in every version.
 *   equal-keys-share-a-bucket: Keys that PostgreSQL treats as equal have one bucket. A key is rejected if PostgreSQL
 *     would store something else than what is hashed.
 *   bucket-sql-is-immutable: The SQL uses only immutable built-in functions, so it can be a publication's row filter.
 */
import { createHash } from 'node:crypto'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Sharding, ShardKeyType } from '../declarations/sharding-options.ts'

/** The parts of a declaration that determine buckets. */
export type BucketScheme = Pick<Sharding, 'buckets' | 'keyType'>

const TEXT_LENGTH_MAX = 1_024

const EXPECTED: Readonly<Record<ShardKeyType, string>> = {
  text: `a string of 1 to ${TEXT_LENGTH_MAX} valid Unicode characters other than NUL`,
  uuid: 'a UUID',
  integer: 'a 64-bit integer',
}

/**
 * Returns the one spelling that all equal keys share (equal-keys-share-a-bucket).
 *
 * @throws HF_SHARD_KEY_INVALID (effect none). The message does not contain the key.
 */
export function canonicalKey(keyType: ShardKeyType, key: unknown, of = 'the shard key'): string {
  const canonical = CANONICAL[keyType](key)
  if (canonical !== undefined) return canonical
  const problem = key === undefined || key === null ? 'is missing' : 'is invalid'
  throw new HoldfastError('HF_SHARD_KEY_INVALID', {
    detail: `${of} ${problem}: it must be ${EXPECTED[keyType]}`,
  })
}

/**
 * PostgreSQL rejects a value that is too long for a `varchar(n)`, unless the excess consists of
 * spaces. It silently drops those, which would store the row under another key (equal-keys-share-a-bucket).
 *
 * @throws HF_SHARD_KEY_INVALID (effect none)
 */
export function assertNotTruncated(key: string, lengthMax: number, of: string): void {
  if (!key.endsWith(' ') || Array.from(key).length <= lengthMax) return
  throw new HoldfastError('HF_SHARD_KEY_INVALID', {
    detail: `${of} is invalid: it must fit into its column of ${lengthMax} characters`,
  })
}

/** Returns the bucket of a key. @throws HF_SHARD_KEY_INVALID (effect none) */
export function bucketOf({ buckets, keyType }: BucketScheme, key: unknown): number {
  const bytes = toBytes(keyType, canonicalKey(keyType, key))
  return createHash('sha256').update(bytes).digest().readUInt16BE(0) % buckets
}

/** Returns a SQL expression for the bucket of `column`, which must be a quoted identifier (bucket-sql-is-immutable). */
export function bucketSql({ buckets, keyType }: BucketScheme, column: string): string {
  const bytes = {
    // `convert_to` is not immutable. Decoding the escape format yields the same bytes.
    text: `decode(replace(${column}, chr(92), chr(92) || chr(92)), 'escape')`,
    uuid: `uuid_send(${column})`,
    integer: `int8send(${column}::bigint)`,
  }[keyType]
  return `((get_byte(sha256(${bytes}), 0) * 256 + get_byte(sha256(${bytes}), 1)) % ${buckets})`
}

const CANONICAL: Readonly<Record<ShardKeyType, (key: unknown) => string | undefined>> = {
  text(key) {
    const text = toText(key)
    if (text === undefined || text === '' || text.length > TEXT_LENGTH_MAX) return undefined
    return text.isWellFormed() && !text.includes('\0') ? text : undefined
  },
  uuid(key) {
    if (typeof key !== 'string') return undefined
    const digits = /^\{(.*)\}$/.exec(key)?.[1] ?? key
    if (!/^[0-9a-f]{4}(-?[0-9a-f]{4}){7}$/i.test(digits)) return undefined
    const hex = digits.replaceAll('-', '').toLowerCase()
    return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
  },
  integer(key) {
    const text = toText(key)
    if (text === undefined || !/^[+-]?\d{1,40}$/.test(text)) return undefined
    const value = BigInt(text)
    return BigInt.asIntN(64, value) === value ? String(value) : undefined
  },
}

function toText(key: unknown): string | undefined {
  if (typeof key === 'string') return key
  return typeof key === 'bigint' || Number.isSafeInteger(key) ? String(key) : undefined
}

function toBytes(keyType: ShardKeyType, canonical: string): Uint8Array | string {
  if (keyType === 'text') return canonical
  if (keyType === 'uuid') return Buffer.from(canonical.replaceAll('-', ''), 'hex')
  const bytes = Buffer.alloc(8)
  bytes.writeBigInt64BE(BigInt(canonical))
  return bytes
}
