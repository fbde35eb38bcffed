/**
 * Stores the load samples of all instances in a service's first shard, and adds them up.
 *
 * All times come from the database's clock, so the clocks of the instances do not matter.
 */
import type { Database } from '../../../core/db/database.ts'
import type { Rows } from '../../../core/model/executor.ts'
import type { KeyLoad } from './frequent-keys.ts'

/** How long an instance collects one sample. */
export const SAMPLE_MS = 5_000

/** How long samples are kept, and so the longest window that can be read. */
export const LOAD_RETENTION_MS = 300_000

/** The work on one bucket. An operation is a routed transaction. */
export interface BucketLoad {
  readonly bucket: number
  readonly operations: number
  /** The sum of the operations' durations. */
  readonly busyMs: number
}

/** The load during some time. */
export interface Load {
  readonly durationMs: number
  /** Only the buckets that had operations. */
  readonly buckets: readonly BucketLoad[]
  /** The most frequent keys first. */
  readonly keys: readonly KeyLoad[]
}

const HOT_KEYS_MAX = 10

const DELETE_EXPIRED = `
  delete from hf.shard_load where id in (
    select id from hf.shard_load
    where ended_at <= statement_timestamp() - interval '${LOAD_RETENTION_MS} ms'
    for update skip locked)`

const INSERT = `
  with expired as (${DELETE_EXPIRED})
  insert into hf.shard_load (started_at, ended_at, buckets, operations, busy_ms, hot_keys)
  values (statement_timestamp() - $1::float8 * interval '1 ms', statement_timestamp(),
    $2::int[], $3::int[], $4::real[], $5::text::jsonb)`

const IN_WINDOW = `ended_at > statement_timestamp() - $1::float8 * interval '1 ms'`

// The last seconds are not stored yet, so they do not count as time without load.
const SELECT_DURATION = `
  select coalesce(extract(epoch from
    greatest(max(ended_at), statement_timestamp() - interval '${SAMPLE_MS} ms') - min(started_at)
  ) * 1000, 0)::float8 as "durationMs"
  from hf.shard_load where ${IN_WINDOW}`

const SELECT_BUCKETS = `
  select item.bucket, sum(item.operations)::float8 as operations, sum(item.busy_ms::float8) as "busyMs"
  from hf.shard_load as sample,
    unnest(sample.buckets, sample.operations, sample.busy_ms) as item(bucket, operations, busy_ms)
  where ${IN_WINDOW} group by 1 order by 1`

const SELECT_KEYS = `
  select item.key, item.bucket, sum(item.operations)::float8 as operations
  from hf.shard_load, jsonb_to_recordset(hot_keys) as item(key text, bucket int, operations int)
  where ${IN_WINDOW} group by 1, 2 order by 3 desc, 1 limit ${HOT_KEYS_MAX}`

/** Stores one instance's sample, which ends now, and deletes expired samples. */
export async function writeLoad(database: Database, sample: Load): Promise<void> {
  const { durationMs, buckets, keys } = sample
  const parameters = [
    durationMs,
    buckets.map(({ bucket }) => bucket),
    buckets.map(({ operations }) => operations),
    buckets.map(({ busyMs }) => Number(busyMs.toFixed(3))),
    JSON.stringify(keys),
  ]
  await database.query(INSERT, parameters, { isLosable: true })
}

/** Deletes the samples that are older than the retention. */
export async function deleteExpiredLoad(database: Database): Promise<void> {
  await database.query(DELETE_EXPIRED, [], { isLosable: true })
}

/** Returns the load on all instances during the last `windowMs`. */
export async function readLoad(database: Database, windowMs: number): Promise<Load> {
  const statements = [SELECT_DURATION, SELECT_BUCKETS, SELECT_KEYS].map((text) => ({
    text,
    params: [windowMs],
  }))
  const results = await database.transaction(
    { timeoutMs: 10_000, readOnly: true, isolation: 'repeatable read' },
    async (tx) => tx.queryAll(statements),
  )
  // The statements determine the row types.
  const [duration, buckets, keys] = results as [
    Rows<{ durationMs: number }>,
    Rows<BucketLoad>,
    Rows<KeyLoad>,
  ]
  return { durationMs: duration.rows[0]?.durationMs ?? 0, buckets: buckets.rows, keys: keys.rows }
}
