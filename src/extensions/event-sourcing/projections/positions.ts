/**
 * The positions of an inline projection: the last event of each stream that it has applied.
 *
 * Invariant:
 *   position-lock-picks-one-applier: The appending transaction and the background projector both advance the position
 *     before they apply an event, and its row lock lets only one of them do that.
 */
import type { Transaction } from '../../../core/db/database.ts'
import { type ProjectionId, projectionLabel } from '../declarations/projection.ts'
import type { EventRow } from '../streams/stored-event.ts'

type StreamRef = Pick<EventRow, 'stream' | 'tenant' | 'streamId'>

/** Completes an insert into `hf.projection_position as s`. */
export const ADVANCE_ON_CONFLICT = `on conflict (projection, stream, tenant, stream_id)
  do update set previous = s.version, version = greatest(s.version, excluded.version)`

// A position that is already past the rows is not written, because a move may have copied it.
const ADVANCE = `
  insert into hf.projection_position as s (projection, stream, tenant, stream_id, version)
  select $1, * from unnest($2::text[], $3::text[], $4::text[], $5::int[]) ${ADVANCE_ON_CONFLICT}
  where s.version < excluded.version returning stream, tenant, stream_id as "streamId", previous`

/** Advances the positions past `rows`, and returns the rows that had not been applied. */
export async function claimEvents(
  tx: Transaction,
  projection: ProjectionId,
  rows: readonly EventRow[],
): Promise<readonly EventRow[]> {
  if (rows.length === 0) return rows
  const advanced = await tx.frameworkQuery<StreamRef & { previous: number }>(ADVANCE, [
    projectionLabel(projection),
    ...toLatestColumns(rows),
  ])
  const applied = new Map(advanced.rows.map((row) => [streamKeyOf(row), row.previous]))
  return rows.filter((row) => row.version > (applied.get(streamKeyOf(row)) ?? Infinity))
}

/** Returns the stream, tenant, ID and version of each stream's last row, as one array per column. */
export function toLatestColumns(rows: readonly EventRow[]): readonly unknown[][] {
  const latest = [...new Map(rows.map((row) => [streamKeyOf(row), row])).values()]
  return (['stream', 'tenant', 'streamId', 'version'] as const).map((column) =>
    latest.map((row) => row[column]),
  )
}

/** Returns a key for the stream of a row. PostgreSQL text cannot contain its separator. */
export function streamKeyOf({ stream, tenant, streamId }: StreamRef): string {
  return `${stream}\0${tenant}\0${streamId}`
}
