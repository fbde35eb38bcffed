/**
 * Sets aside a stream whose event a projection cannot apply, so that the other streams continue.
 *
 * The checkpoint passes the events of a parked stream, and its row in `hf.projection_parked` records
 * which ones those are. The row moves with its bucket, so another shard can apply them.
 *
 * Invariants:
 *   passed-events-applied-or-parked: Each event that the checkpoint has passed is either applied, or after `version`
 *     and up to `last_version` of its stream's row. Those columns change only under the checkpoint's lock.
 *   only-owners-retry-streams: A stream is retried only while its shard owns the bucket, because a move does not wait
 *     for it.
 */
import { isHeldSql, isOwnedSql } from '../../../core/db/bucket-fence.ts'
import type { Statement } from '../../../core/db/connection.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { type ProjectionId, projectionLabel } from '../declarations/projection.ts'
import { EVENT_COLUMNS, type EventRow } from '../streams/stored-event.ts'
import { streamKeyOf, toLatestColumns } from './positions.ts'
import { isHereSql } from './tables.ts'

/** Bounds the payloads of one batch, unless it has only one event. */
export const PAGE_BYTES_MAX: number = 4 * 1024 * 1024

const OF_VERSION = `s.projection = concat(p.name, '@', p.version)`

/** Selects from the parked streams `s` of the row `p` of `hf.projection`. */
export const PARKED_STREAMS: string = `hf.projection_parked s where ${OF_VERSION} and ${isHereSql('s')}`

/** A subquery for when the row `p` of `hf.projection` next retries a stream. It has no row if that is never. */
export const NEXT_RETRY_AT: string = `(select retry_at from hf.projection_parked s
  where ${OF_VERSION} and s.version < last_version and ${isOwnedSql()} order by retry_at limit 1)`

const IS_STREAM = '(projection, stream, tenant, stream_id) = ($1, $2, $3, $4)'

const paramsOf = (id: ProjectionId, row: EventRow): readonly unknown[] => [
  projectionLabel(id),
  row.stream,
  row.tenant,
  row.streamId,
  row.version,
]

const PARK = `
  insert into hf.projection_parked as s (projection, stream, tenant, stream_id, version, last_version, missing_since, last_error)
  values ($1, $2, $3, $4, $5::int - 1, $5::int - 1, to_timestamp($6::float8 / 1000), $7)
  on conflict (projection, stream, tenant, stream_id) do update set attempts = s.attempts + 1, last_error = $7,
    retry_at = clock_timestamp() + least(2 ^ least(s.attempts, 12), 3600) * interval '1 second'
  where ${isHeldSql('s.bucket')}`

/** Returns the statement that parks the stream of a failed event, or postpones its next retry. */
export function parkStream(id: ProjectionId, row: EventRow, error: string): Statement {
  return { text: PARK, params: [...paramsOf(id, row), row.recordedAtMs, error] }
}

const PASS = `
  update hf.projection_parked s set last_version = given.version
  from unnest($2::text[], $3::text[], $4::text[], $5::int[]) as given (stream, tenant, id, version)
  where (projection, s.stream, s.tenant, stream_id) = ($1, given.stream, given.tenant, given.id)
  returning s.stream, s.tenant, stream_id as "streamId"`

/** Records the events of parked streams for later (passed-events-applied-or-parked), and returns the others. */
export async function withoutParked(
  tx: Transaction,
  id: ProjectionId,
  rows: readonly EventRow[],
): Promise<readonly EventRow[]> {
  const params = [projectionLabel(id), ...toLatestColumns(rows)]
  const parked = new Set((await tx.frameworkQuery<EventRow>(PASS, params)).rows.map(streamKeyOf))
  return parked.size === 0 ? rows : rows.filter((row) => !parked.has(streamKeyOf(row)))
}

const SELECT_DUE = `
  select ${EVENT_COLUMNS} from (
    select * from hf.projection_parked
    where projection = $1 and retry_at <= now() and version < last_version and ${isHeldSql()}
    order by retry_at limit 1) as s, lateral (
    select *, sum(payload_bytes) over (order by version) as bytes from hf.stream_event
    where (stream, tenant, stream_id) = (s.stream, s.tenant, s.stream_id) and version > s.version
      and version <= least(s.last_version, s.version + case s.attempts when 0 then $2 else 1 end)) as e
  where bytes <= ${PAGE_BYTES_MAX} or e.version = s.version + 1 order by e.version`

/** Returns up to `limit` missing events of one stream that is due for a retry (only-owners-retry-streams). */
export async function readParkedEvents(
  tx: Transaction,
  id: ProjectionId,
  limit: number,
): Promise<readonly EventRow[]> {
  return (await tx.query<EventRow>(SELECT_DUE, [projectionLabel(id), limit])).rows
}

const ADVANCE = `
  with finished as (delete from hf.projection_parked where ${IS_STREAM} and last_version = $5)
  update hf.projection_parked set version = $5, attempts = 0 where ${IS_STREAM} and last_version > $5`

/** Returns the statement that records a parked stream as applied up to an event. */
export function advanceParked(id: ProjectionId, last: EventRow): Statement {
  return { text: ADVANCE, params: paramsOf(id, last) }
}

/** Returns the statement that makes all parked streams due, and starts their backoff again. */
export function retryParked(id: ProjectionId): Statement {
  const text = `update hf.projection_parked set retry_at = now(), attempts = 1
    where projection = $1 and ${isHeldSql()}`
  return { text, params: [projectionLabel(id)] }
}
