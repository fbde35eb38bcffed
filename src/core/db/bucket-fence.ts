/**
 * The fence of a sharded service: the SQL that lets a transaction use a bucket only on its owner.
 *
 * Invariants:
 *   writes-commit-before-the-seal: A transaction that writes holds the bucket's shared lock from before it reads the
 *     ownership until it ends. Sealing takes the exclusive lock, so each write commits before the seal or is rejected.
 *   old-snapshots-lock-ownership-row: Above read committed, the snapshot is older than the lock. The fence then also
 *     locks the ownership row, which raises a serialization failure if a seal has committed in between.
 *   reads-take-no-bucket-lock: A read-only transaction uses one snapshot for the ownership and the data. It needs no
 *     lock, so it never delays a cut-over, and never sees a cleanup.
 *   fence-is-sent-with-begin: The fence is sent with BEGIN and raises an error, so it costs no round trip and no later
 *     statement of the pipeline runs.
 *
 * Rejected alternative: a row lock for every write. Shared row locks write WAL, and a stream of
 * them can starve the seal (ADR 0060).
 */
import { assert } from '../base/errors/assert.ts'
import type { Statement } from './connection.ts'
import { sqlTag } from './statement-tags.ts'

const ENTER_BUCKET = `select hf.enter_bucket($1) ${sqlTag('enter-bucket')}`

/** Returns the first statement of a transaction on a bucket. */
export function fenceStatement(bucket: number): Statement {
  assert(Number.isInteger(bucket) && bucket >= 0, 'a bucket is a natural number')
  return { text: ENTER_BUCKET, params: [bucket], isPlannedOnce: true }
}

/** The first key of the advisory lock of a bucket. Services that share a database differ in it. */
export const BUCKET_LOCK_SPACE = `'hf.shard_bucket'::regclass::oid::int`

/** Returns a SQL condition for reading only rows that this shard is responsible for. */
export function isOwnedSql(bucket = 'bucket'): string {
  // The columns are renamed so that `bucket` refers to the outer row.
  return `(${bucket} < 0 or (select held_state from hf.shard_bucket as ownership(held_bucket, held_state)
    where held_bucket = ${bucket}) is not distinct from 'owned')`
}

/**
 * Like `isOwnedSql`, for a statement that changes the rows. It also holds their buckets
 * (writes-commit-before-the-seal).
 */
export function isHeldSql(bucket = 'bucket'): string {
  return `(${bucket} < 0 or hf.try_hold_bucket(${bucket}))`
}

/** A SQL condition that excludes the rows of other buckets than that of the transaction's fence. */
export const IN_CURRENT_BUCKET = `(bucket < 0
  or coalesce(current_setting('holdfast.bucket', true), '') in ('', bucket::text))`
