/**
 * The SQL conditions that find the rows of a partition, starting at its low watermark
 * (`low-watermark.ts`). Each refers to the relation `held`, which has one row for each partition.
 */
import { withoutIndex } from '../../db/planner-hints.ts'
import type { Partition } from './partition.ts'

/** Where the scan for each kind of row starts. No row of that kind is below it. */
export interface Watermark {
  /** A `seq`, for the rows with a null `due_at`. */
  readonly ready: string
  /** A `due_at` in ISO 8601, for the delayed events. */
  readonly delayed: string
}

/** The watermark with which a scan reads its whole partition. */
export const NO_WATERMARK: Watermark = { ready: '0', delayed: '0001-01-01T00:00:00Z' }

/** Returns the watermark of a partition. */
export interface WatermarkLookup {
  (queue: Partition): Watermark
  /**
   * Returns a check for the watermarks as they are now, so call it when you read them. The check takes the
   * server that has run the scan. If the watermarks are from another server, it discards them and returns
   * false (watermarks-belong-to-one-server in `low-watermark.ts`).
   */
  readonly validator?: () => (server: string) => boolean
}

/** Scans every partition from its start. */
export const noWatermark: WatermarkLookup = () => NO_WATERMARK

/** A SQL expression that differs between servers, and after a restart. */
export const SERVER_SQL = 'extract(epoch from pg_postmaster_start_time())::text'

const HELD_COLUMNS = [
  ['edge', 'text'],
  ['partition', 'smallint'],
  ['ready', 'bigint'],
  // Drizzle on postgres.js cannot send an array of timestamps.
  ['delayed', 'text[]::timestamptz'],
] as const

/** Returns the four parameters of `heldSql`: an array for each of `HELD_COLUMNS`. */
export function heldParams(
  partitions: readonly Partition[],
  watermarkOf: WatermarkLookup,
): readonly unknown[] {
  const rows = partitions.map(({ edge, partition }) => ({
    edge,
    partition,
    ...watermarkOf({ edge, partition }),
  }))
  return HELD_COLUMNS.map(([name]) => rows.map((row) => row[name]))
}

/** Returns the relation `held`. Its parameters start at the number `first`, or have these placeholders. */
export function heldSql(first: number | readonly string[]): string {
  const arrays = HELD_COLUMNS.map(
    ([, type], index) =>
      `${typeof first === 'number' ? `$${first + index}` : first[index]}::${type}[]`,
  )
  return `unnest(${arrays.join(', ')}) as held(${HELD_COLUMNS.map(([name]) => name).join(', ')})`
}

/** Matches the rows of the partition that are not below the watermark of its ready rows. */
export const IS_RECENT = 'edge = held.edge and partition = held.partition and seq >= held.ready'

/** Matches the rows of `IS_RECENT` that have no due time. */
export const IS_READY: string = `${IS_RECENT} and due_at is null`

/**
 * Matches the rows whose keys `listed` selects, as `(edge, partition, seq)`. With `seq = any(…)`,
 * PostgreSQL 15 may scan whole partitions. An update or a delete skips a row that another
 * transaction changes at the same time, so its message is sent again.
 */
export const isListed = (listed: string): string => `ctid = any(array(
  select (
    select ctid
    from hf.outbox one
    where (one.edge, one.partition, one.seq) = (listed.edge, listed.partition, listed.seq)
  )
  from (${listed}) as listed(edge, partition, seq)
))`

/** Matches the delayed events, due or not. */
export const IS_DELAYED =
  'edge = held.edge and partition = held.partition and due_at >= held.delayed'

/**
 * Selects each row of the partition once: the recent rows by the primary key, and the older delayed events by
 * the index of due times.
 */
export function selectPending(columns: string): string {
  return [IS_RECENT, `${IS_DELAYED} and ${withoutIndex('seq < held.ready')}`]
    .map((condition) => `select ${columns} from hf.outbox where ${condition}`)
    .join(' union all ')
}
