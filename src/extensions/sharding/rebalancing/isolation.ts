/**
 * Stores which buckets operators have isolated. Without this record, a rebalance at a quiet time
 * would fill the shard of an isolated bucket again.
 */
import { auditStatement, type Operator } from '../../../core/db/audit.ts'
import type { Database } from '../../../core/db/database.ts'

const SELECT = `
  select distinct on (bucket) bucket, shard from hf.shard_isolation order by bucket, at desc`

const INSERT = `
  insert into hf.shard_isolation (bucket, shard, actor, reason) select $1::int, $2::text, $3, $4
  where $2 is distinct from (select shard from hf.shard_isolation where bucket = $1 order by at desc limit 1)`

/** Returns the buckets that are alone on the shard that was reserved for them. */
export async function readIsolated(
  database: Database,
  owners: readonly string[],
): Promise<number[]> {
  const { rows } = await database.query<{ bucket: number; shard: string | null }>(SELECT)
  const isAloneOn = (shard: string | null, bucket: number): boolean =>
    owners.every((owner, each) => (owner === shard) === (each === bucket))
  return rows.filter(({ bucket, shard }) => isAloneOn(shard, bucket)).map(({ bucket }) => bucket)
}

/** Reserves a shard for a bucket. If `shard` is `null`, it ends the bucket's reservation. */
export async function writeIsolation(
  database: Database,
  bucket: number,
  shard: string | null,
  operator: Operator,
): Promise<void> {
  const action = shard === null ? 'release' : `isolate on ${shard}`
  await database.transaction({ timeoutMs: 5_000 }, async (tx) => {
    const { rowCount } = await tx.query(INSERT, [
      bucket,
      shard,
      operator.actor,
      operator.reason ?? '',
    ])
    if (rowCount > 0)
      tx.beforeCommit(auditStatement(operator, { kind: 'bucket', name: String(bucket), action }))
  })
}
