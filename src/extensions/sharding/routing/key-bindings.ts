/**
 * Stores the records that bind idempotency keys to buckets (`services/server/key-binding.ts`).
 *
 * A record's home bucket is unrelated to the request's own, so the request must not wait for its
 * cut-over. While the home bucket is sealed, its source keeps new records in a holding table. The
 * shard that opens the bucket adds them to its inbox. That is the target, or the source if the
 * cut-over fails.
 *
 * Invariants:
 *   only-sealed-buckets-hold-records: A record is held only under the bucket's shared lock, while the bucket is sealed.
 *     So the source's inbox has all earlier records, and the held ones are final after the hand-over.
 *   opening-adds-held-records: The transaction that opens a bucket adds its held records, so no request misses one.
 *   holding-ends-with-the-pause: Nothing is held after the pause should have ended. That bounds the table, and the
 *     requests that then wait make the service end the cut-over.
 */
import { assert } from '../../../core/base/errors/assert.ts'
import { BUCKET_LOCK_SPACE } from '../../../core/db/bucket-fence.ts'
import type { Database, Transaction } from '../../../core/db/database.ts'
import type { Executor } from '../../../core/db/connection.ts'
import type { KeyBinding } from '../../../services/context/shards.ts'
import type { Rows } from '../../../core/model/executor.ts'

// `status` holds the bucket. A retry renews the record, because its earlier attempts may have failed.
const RENEW = `on conflict (id) do update set created_at =
  case when record.status = excluded.status then excluded.created_at else record.created_at end`

const BIND = `
  insert into hf.inbox as record (id, kind, status) values ($1, $2, $3) ${RENEW} returning status`

// The statement is its own fence, so it needs no transaction around it.
const TRY_BIND = `
  insert into hf.inbox as record (id, kind, status, bucket)
  select $1::uuid, $2::int, $3::int, $4::int where hf.try_hold_bucket($4::int) ${RENEW} returning status`

const HOLD = `
  insert into hf.move_key_binding as record (id, kind, status, bucket)
  select $1::uuid, $2, coalesce((select status from hf.inbox where id = $1), $3), $4::int
  where exists (select from hf.move_part
    where phase = 'sealed' and $4::int = any(buckets) and pause_ends_at > clock_timestamp())
  ${RENEW} returning status`

const ADD = `
  insert into hf.inbox as record (id, kind, status, bucket)
  select * from json_to_recordset($1::text::json) as held(id uuid, kind int, status int, bucket int)
  ${RENEW}`

/**
 * Writes a record in one round trip, and returns the key's bucket. Returns `undefined` if the shard
 * does not own the home bucket, or is about to seal it.
 */
export async function tryBinding(
  shard: Database,
  { home, id, kind, bucket }: KeyBinding,
  timeoutMs: number,
): Promise<number | undefined> {
  const statement = { text: TRY_BIND, params: [id, kind, bucket, home], isPlannedOnce: true }
  const [written] = await shard.queryAll([statement], { timeoutMs })
  // The returning clause determines the row type.
  return (written as Rows<{ status: number }>).rows[0]?.status
}

/** Writes a record in a transaction on its home bucket, and returns the key's bucket. */
export async function writeBinding(
  tx: Transaction,
  { id, kind, bucket }: KeyBinding,
): Promise<number> {
  const [row] = (await tx.query<{ status: number }>(BIND, [id, kind, bucket])).rows
  assert(row !== undefined, 'an upsert returns its row')
  return row.status
}

/** Like `writeBinding`, without a fence. Returns `undefined` unless the shard has sealed the home bucket. */
export async function holdBinding(
  tx: Transaction,
  { home, id, kind, bucket }: KeyBinding,
): Promise<number | undefined> {
  await tx.query(`select count(pg_advisory_xact_lock_shared(${BUCKET_LOCK_SPACE}, $1::int))`, [
    home,
  ])
  return (await tx.query<{ status: number }>(HOLD, [id, kind, bucket, home])).rows[0]?.status
}

/** Returns the held records of buckets that are no longer sealed (only-sealed-buckets-hold-records), as JSON. */
export async function readHeldBindings(
  source: Executor,
  buckets: readonly number[],
): Promise<string> {
  const { rows } = await source.query<{ json: string | null }>(
    'select json_agg(held)::text as json from hf.move_key_binding as held where bucket = any($1::int[])',
    [buckets],
  )
  return rows[0]?.json ?? '[]'
}

/**
 * Adds the result of `readHeldBindings` to the inbox, in the transaction that opens the buckets
 * (opening-adds-held-records).
 */
export async function addBindings(tx: Transaction, json: string): Promise<void> {
  if (json !== '[]') await tx.query(ADD, [json])
}

/** Deletes held records after they were added. */
export async function deleteHeldBindings(
  tx: Transaction,
  buckets: readonly number[],
): Promise<void> {
  await tx.query('delete from hf.move_key_binding where bucket = any($1::int[])', [buckets])
}
