/**
 * The statements that read and write streams. Each one names the tenant, so none can reach another
 * tenant's stream.
 */
import { sqlTag } from '../../../core/db/statement-tags.ts'
import type { Statement } from '../../../core/db/connection.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { formatTimestamp } from '../../../core/base/world/timestamp.ts'
import type { EventRow, StreamKey } from './stored-event.ts'

/** The part of a transaction that streams use. */
export type StreamTransaction = Pick<Transaction, 'frameworkQueryAll'>

/** The highest version, which is the limit of PostgreSQL's `int`. */
export const VERSION_MAX: number = 2 ** 31 - 1

/** The most events in one page. */
export const PAGE_EVENTS_MAX = 1_000

/** A page ends with the event at which its payloads reach this size. */
export const PAGE_BYTES_MAX: number = 512 * 1024

/** Selects events of one stream. */
export interface PageRequest {
  /** @defaultValue 0 */
  readonly after?: number
  /** The version of the last event to include. @defaultValue no limit */
  readonly upTo?: number
  /** @defaultValue PAGE_EVENTS_MAX */
  readonly limit?: number
  /** If there is a snapshot with this fingerprint, the page starts after it. */
  readonly fingerprint?: string | undefined
  /** Whether to lock the stream first. @defaultValue false */
  readonly shouldLock?: boolean
}

/** An event without the key of its stream. */
export type PageRow = Omit<EventRow, 'stream' | 'tenant'>

/** The result of one statement, so all parts describe the same moment. */
export interface Page {
  readonly currentVersion: number
  readonly snapshot: { readonly version: number; readonly state: string } | undefined
  readonly rows: readonly PageRow[]
}

interface PageResult {
  readonly currentVersion: number | null
  readonly snapshotVersion: number | null
  readonly state: string | null
  readonly events: string | null
}

/** Returns the parameters $1 to $3 of every statement. */
export const keyParams = ({ stream, tenant, id }: StreamKey): string[] => [stream.name, tenant, id]

/** Matches the rows of one stream. */
export const HAS_KEY = 'stream = $1 and tenant = $2 and stream_id = $3'

/** Reads one page in one round trip. */
export async function readPage(
  tx: StreamTransaction,
  key: StreamKey,
  request: PageRequest,
): Promise<Page> {
  const { after = 0, upTo = VERSION_MAX, limit = PAGE_EVENTS_MAX, fingerprint = null } = request
  const select = {
    text: SELECT_PAGE,
    params: [...keyParams(key), after, upTo, limit, fingerprint],
    isPlannedOnce: true,
  }
  const results = await tx.frameworkQueryAll<PageResult>(
    request.shouldLock === true ? [lockStatement(key), select] : [select],
  )
  const {
    currentVersion,
    snapshotVersion = null,
    state = null,
    events,
  } = results.at(-1)?.rows[0] ?? {}
  return {
    currentVersion: currentVersion ?? 0,
    snapshot:
      snapshotVersion === null || state === null ? undefined : { version: snapshotVersion, state },
    rows: events?.split('\n').map((line) => parseLine(key.id, line)) ?? [],
  }
}

/** JSON escapes tabs and line breaks, so a payload contains neither. */
function parseLine(streamId: string, line: string): PageRow {
  const [version, id = '', type = '', payloadVersion, recordedAtMs, payload = ''] = line.split('\t')
  return {
    streamId,
    version: Number(version),
    id,
    type,
    payloadVersion: Number(payloadVersion),
    payload,
    recordedAtMs: Number(recordedAtMs),
  }
}

/** Locks the stream and returns its version. */
export async function lockStream(tx: StreamTransaction, key: StreamKey): Promise<number> {
  const [, result] = await tx.frameworkQueryAll<{ version: number }>([
    lockStatement(key),
    { text: `select version from hf.stream where ${HAS_KEY}`, params: keyParams(key) },
  ])
  return result?.rows[0]?.version ?? 0
}

/**
 * Creates the stream's row or locks the existing one. At READ COMMITTED the next statement sees all
 * of its events. At higher levels, a change that the transaction cannot see causes a retry.
 */
function lockStatement(key: StreamKey): Statement {
  return { text: LOCK, params: keyParams(key), isPlannedOnce: true }
}

/** Builds the statement that appends consecutive events to a locked stream. */
export function appendStatement(key: StreamKey, rows: readonly PageRow[]): Statement {
  const tuples = rows.map((row) => [
    row.version,
    row.id,
    row.type,
    row.payloadVersion,
    Buffer.byteLength(row.payload),
    row.payload,
    formatTimestamp(row.recordedAtMs),
  ])
  const [first = []] = tuples
  if (tuples.length === 1)
    return { text: APPEND_ONE, params: [...keyParams(key), ...first], isPlannedOnce: true }
  const columns = first.map((_, column) => tuples.map((tuple) => tuple[column]))
  return {
    text: APPEND_MANY,
    params: [...keyParams(key), ...columns, rows.at(-1)?.version],
    isPlannedOnce: true,
  }
}

/** Returns true if all of these consecutive events are in the stream. */
export async function areStored(
  tx: StreamTransaction,
  key: StreamKey,
  rows: readonly PageRow[],
): Promise<boolean> {
  const text = `select version from hf.stream_event where ${HAS_KEY} and version >= $4 and id = any($5::text[])`
  const params = [...keyParams(key), rows[0]?.version ?? 0, rows.map(({ id }) => id)]
  const [result] = await tx.frameworkQueryAll([{ text, params }])
  return result?.rows.length === rows.length
}

/** Builds the statement that removes the row of a stream that was locked but has no events. */
export function deleteIfEmptyStatement(key: StreamKey): Statement {
  return { text: `delete from hf.stream where ${HAS_KEY} and version = 0`, params: keyParams(key) }
}

const LOCK = `
  insert into hf.stream (stream, tenant, stream_id) values ($1, $2, $3)
  on conflict (stream, tenant, stream_id) do update set version = 0 where false
  ${sqlTag('application-data')}`

const SELECT_PAGE = `
  select current_version as "currentVersion", snapshot_version as "snapshotVersion", snapshot as state, events
  from hf.read_stream($1, $2, $3, $4, $5, $6, ${PAGE_BYTES_MAX}, $7) ${sqlTag('application-data')}`

const INSERT_EVENTS = `
  insert into hf.stream_event (stream, tenant, stream_id, version, id, type, payload_version,
    payload_bytes, payload, recorded_at)`

// An upsert scans no table, so its plan can be cached.
const setVersion = (version: string): string => `
  with head as (
    insert into hf.stream (stream, tenant, stream_id, version) values ($1, $2, $3, ${version})
    on conflict (stream, tenant, stream_id) do update set version = excluded.version)
  ${sqlTag('application-data')} ${sqlTag('independent-write')}`

const APPEND_ONE = `
  ${setVersion('$4')}
  ${INSERT_EVENTS} values ($1, $2, $3, $4, $5, $6, $7, $8, $9::text::jsonb, $10::text::timestamptz)`

// `order by` makes `seq` follow the versions.
const APPEND_MANY = `
  ${setVersion('$11')}
  ${INSERT_EVENTS}
  select $1, $2, $3, version, id, type, payload_version, bytes, payload::jsonb, recorded_at::timestamptz
  from unnest($4::int[], $5::text[], $6::text[], $7::int[], $8::int[], $9::text[], $10::text[])
    as appended(version, id, type, payload_version, bytes, payload, recorded_at)
  order by version`
