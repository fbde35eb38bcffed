/**
 * Reads and changes which buckets a shard owns, and the directory that publishes the owners.
 *
 * | State      | Meaning                                                   |
 * | ---------- | --------------------------------------------------------- |
 * | `owned`    | The shard serves the bucket                               |
 * | `sealed`   | A cut-over is running. Requests wait                      |
 * | `incoming` | The bucket is being copied to this shard                  |
 * | `moved`    | Another shard owns it. Its rows may still await a cleanup |
 * | no row     | The same as `moved`                                       |
 *
 * Invariants:
 *   one-owner-per-bucket: At most one shard has a bucket in the state `owned`. A move ensures this by sealing the
 *     source before it opens the target.
 *   owner-epochs-increase: Each new owner has a higher epoch than every earlier one, so the highest epoch is the
 *     latest.
 *   ownership-changes-under-exclusive-lock: The state changes only under the bucket's exclusive lock
 *     (writes-commit-before-the-seal in `core/db/bucket-fence.ts`).
 */
import { BUCKET_LOCK_SPACE } from '../../../core/db/bucket-fence.ts'
import type { Executor } from '../../../core/db/connection.ts'

/** What a shard does with a bucket. */
export type BucketState = 'owned' | 'sealed' | 'incoming' | 'moved'

/** A shard's record of one bucket. */
export interface BucketOwnership {
  readonly bucket: number
  readonly state: BucketState
  readonly epoch: number
}

/** The owner of a bucket as of an epoch. */
export interface Route {
  readonly bucket: number
  readonly shard: string
  readonly epoch: number
}

/** Returns a shard's records, in the order of their buckets. */
export async function readOwnership(shard: Executor): Promise<readonly BucketOwnership[]> {
  const { rows } = await shard.query<BucketOwnership>(
    'select bucket::int, state, epoch::float8 from hf.shard_bucket order by bucket',
  )
  return rows
}

/**
 * Waits for the running writes of the buckets, and holds back new ones until the transaction ends.
 * The wait is bounded by the transaction's lock timeout.
 */
export async function lockBuckets(tx: Executor, buckets: readonly number[]): Promise<void> {
  await tx.query(
    `select count(pg_advisory_xact_lock(${BUCKET_LOCK_SPACE}, bucket)) from unnest($1::int[]) as bucket`,
    [buckets.toSorted((a, b) => a - b)],
  )
}

/**
 * Locks buckets and writes their records (ownership-changes-under-exclusive-lock). The caller is responsible for
 * `one-owner-per-bucket` and `owner-epochs-increase`.
 */
export async function writeOwnership(
  tx: Executor,
  records: readonly BucketOwnership[],
): Promise<void> {
  const buckets = records.map(({ bucket }) => bucket)
  await lockBuckets(tx, buckets)
  await tx.query(
    `insert into hf.shard_bucket (bucket, state, epoch)
     select * from unnest($1::int[], $2::text[], $3::bigint[])
     on conflict (bucket) do update set state = excluded.state, epoch = excluded.epoch`,
    [buckets, records.map(({ state }) => state), records.map(({ epoch }) => epoch)],
  )
}

/** Returns the directory of the first shard, in the order of the buckets. */
export async function readDirectory(firstShard: Executor): Promise<readonly Route[]> {
  const { rows } = await firstShard.query<Route>(
    'select bucket::int, shard, epoch::float8 from hf.shard_route order by bucket',
  )
  return rows
}

/** Records owners in the directory. A route never replaces one with a higher epoch (owner-epochs-increase). */
export async function publishRoutes(firstShard: Executor, routes: readonly Route[]): Promise<void> {
  await firstShard.query(
    `insert into hf.shard_route as route (bucket, shard, epoch)
     select * from unnest($1::int[], $2::text[], $3::bigint[])
     on conflict (bucket) do update set shard = excluded.shard, epoch = excluded.epoch
     where route.epoch < excluded.epoch`,
    [
      routes.map(({ bucket }) => bucket),
      routes.map(({ shard }) => shard),
      routes.map(({ epoch }) => epoch),
    ],
  )
}
