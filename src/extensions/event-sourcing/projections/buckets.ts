/**
 * The rules under which projections run in a sharded service (ADR 0064).
 *
 * Each shard has its own checkpoints, and they never move. A bucket leaves a shard only when every
 * live version has applied all of its events, so its rows arrive complete.
 *
 * Invariants:
 *   projection-batches-are-fenced: A batch gives `apply` the events of one bucket at a time, and commits only while the
 *     shard has not handed that bucket over. The fence is sent with COMMIT, so a slow `apply` never keeps a move from
 *     sealing or reopening the bucket.
 *   only-builds-read-foreign-events: Only the first pass of a build reads events that another shard has appended.
 *   moves-freeze-projection-versions: While a shard takes part in a move, no version is cleared or built there. A
 *     version that is added meanwhile waits, and so has no rows on either shard.
 */
import type { ServiceContext } from '../../../services/context/service-context.ts'
import { IS_MOVING_SQL, JOIN_MOVE_LOCK } from '../../../core/db/tables/buckets.ts'
import type { Statement } from '../../../core/db/connection.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { type Projection, type ProjectionId, projectionLabel } from '../declarations/projection.ts'
import type { EventRow } from '../streams/stored-event.ts'
import { placeStream } from '../streams/placement.ts'

/** Keeps the shard from joining a move until the transaction ends (moves-freeze-projection-versions). */
export const PREVENT_JOINING: Statement = {
  text: `select pg_advisory_xact_lock_shared(${JOIN_MOVE_LOCK})`,
  params: [],
}

const SET_BUCKET = `select set_config('holdfast.bucket', $1, true)`

const FENCE = 'select count(hf.enter_bucket_to_project(bucket)) from unnest($1::int[]) as bucket'

/**
 * Calls `work` for the rows of each bucket, and fences the commit (projection-batches-are-fenced). Without shards, it
 * is called once.
 */
export async function forEachBucket(
  { shards }: ServiceContext,
  tx: Transaction,
  { projection, rows }: { readonly projection: Projection; readonly rows: readonly EventRow[] },
  work: (rows: readonly EventRow[]) => Promise<void>,
): Promise<void> {
  if (shards === undefined) return work(rows)
  const byBucket = Map.groupBy(rows, ({ stream: name, tenant, streamId: id }) => {
    const stream = projection.streams.find((each) => each.name === name)
    assert(stream !== undefined, 'a projection reads only the streams that it declares')
    return placeStream(shards, { stream, tenant, id }).bucket
  })
  // A move locks buckets in the same order.
  const groups = [...byBucket].toSorted(([one], [other]) => one - other)
  for (const [bucket, own] of groups) {
    await tx.frameworkQuery(SET_BUCKET, [String(bucket)])
    await work(own)
  }
  tx.beforeCommit({ text: FENCE, params: [groups.map(([bucket]) => bucket)] })
  return undefined
}

/** Enforces `moves-freeze-projection-versions` for the transaction that begins to clear a version. @throws HF_USAGE */
export async function assertNotMoving(tx: Transaction, id: ProjectionId): Promise<void> {
  const [, found] = await tx.queryAll([
    PREVENT_JOINING,
    { text: `select where ${IS_MOVING_SQL}`, params: [] },
  ])
  if (found?.rows.length === 0) return
  throw new HoldfastError('HF_USAGE', {
    detail: `${projectionLabel(id)} cannot be cleared on a shard while buckets move to or from it`,
    fix: 'Wait for the move, or resume or revert it, and run this command again. `holdfast shards status` lists moves.',
  })
}
