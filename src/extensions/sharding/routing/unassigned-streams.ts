/**
 * Assigns the streams from before a service was sharded to their buckets, and checks the buckets of the others.
 */
import type { Database } from '../../../core/db/database.ts'
import { UNASSIGNED_BUCKET } from '../../../core/db/tables/buckets.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Sharding } from '../declarations/sharding-options.ts'
import { STREAM_BUCKET_TABLES } from './bucket-tables.ts'
import { bucketOf } from './bucket.ts'

interface StreamRow {
  readonly stream: string
  readonly tenant: string
  readonly id: string
}

const PAGE_STREAMS = 200

/** A page can have long streams, and the search for it can read every stream. */
const TIMEOUT = { timeoutMs: 3_600_000 }

/** `'check'` only computes the buckets. */
export type AssignMode = 'assign' | 'check'

/** Gives a bucket to every row of the streams that have none. It can be repeated. */
export async function assignStreams(
  service: Service,
  database: Database,
  mode: AssignMode,
): Promise<void> {
  const { sharding } = service.db
  if (sharding === undefined || service.streams.length === 0) return
  for (const table of STREAM_BUCKET_TABLES) {
    const [select, update] = [selectSql(table), updateSql(table)]
    const leading = table.startsWith('projection_') ? await listProjections(database) : [null]
    for (const projection of leading) {
      for (let after: readonly string[] = ['', '', '']; ;) {
        const { rows } = await database.query<StreamRow>(select, [projection, ...after], TIMEOUT)
        const last = rows.at(-1)
        if (last === undefined) break
        const keys = (['stream', 'tenant', 'id'] as const).map((key) => rows.map((row) => row[key]))
        const buckets = rows.map((row) => bucketOfStream(service, sharding, row))
        if (mode === 'assign') await database.query(update, [projection, ...keys, buckets], TIMEOUT)
        after = [last.stream, last.tenant, last.id]
      }
    }
  }
}

const SELECT_SAMPLE = `
  select sample.* from unnest($1::text[]) as declared(name), lateral (
    select stream, tenant, stream_id as id, bucket from hf.stream where stream = name
    order by tenant, stream_id limit ${PAGE_STREAMS}) as sample
  where bucket <> ${UNASSIGNED_BUCKET}`

/** Checks a sample of the streams, because one whose key has changed would appear empty on another shard. @throws HF_SHARD_MISMATCH */
export async function verifyStreamBuckets(service: Service, database: Database): Promise<void> {
  const { sharding } = service.db
  const names = service.streams.map(({ name }) => name)
  if (sharding === undefined || names.length === 0) return
  const { rows } = await database.query<StreamRow & { bucket: number }>(SELECT_SAMPLE, [names])
  const changed = rows.find((row) => bucketOfStream(service, sharding, row) !== row.bucket)
  if (changed === undefined) return
  throw new HoldfastError('HF_SHARD_MISMATCH', {
    detail: `service '${service.name}' stores a stream '${changed.stream}' in bucket ${changed.bucket}, but its \`shardBy\` now returns a key of another bucket`,
    fix: 'Restore the previous `shardBy` and `buckets`. The bucket of a stream cannot change.',
  })
}

/** The primary key of positions and parked streams begins with the projection, so they are paged by projection. */
async function listProjections(database: Database): Promise<readonly string[]> {
  const { rows } = await database.query<{ label: string }>(
    `select concat(name, '@', version) as label from hf.projection order by 1`,
  )
  return rows.map(({ label }) => label)
}

function isUnassigned(table: string): string {
  const isOfProjection = table.startsWith('projection_') ? 'projection = $1' : '$1::text is null'
  return `own.bucket = ${UNASSIGNED_BUCKET} and ${isOfProjection}`
}

function selectSql(table: string): string {
  return `select distinct stream, tenant, stream_id as id from hf.${table} as own
    where ${isUnassigned(table)} and (stream, tenant, stream_id) > ($2, $3, $4)
    order by stream, tenant, stream_id limit ${PAGE_STREAMS}`
}

function updateSql(table: string): string {
  return `update hf.${table} as own set bucket = given.bucket
    from unnest($2::text[], $3::text[], $4::text[], $5::int[]) as given(stream, tenant, id, bucket)
    where (own.stream, own.tenant, own.stream_id) = (given.stream, given.tenant, given.id)
      and ${isUnassigned(table)}`
}

function bucketOfStream({ name, streams }: Service, sharding: Sharding, row: StreamRow): number {
  const stream = streams.find((each) => each.name === row.stream)
  try {
    return bucketOf(sharding, stream?.shardBy({ id: row.id, tenant: row.tenant || undefined }))
  } catch (cause) {
    throw new HoldfastError('HF_SHARD_MISMATCH', {
      detail: `service '${name}' has a stream '${row.stream}', whose shard key is unknown`,
      fix: "List the stream in the service's `streams`, with a shardBy that returns a key for every stored ID.",
      cause,
    })
  }
}
