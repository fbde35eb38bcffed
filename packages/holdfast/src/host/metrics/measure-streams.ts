/**
 * Reads the sizes of a service's streams and the progress of its followers. A service without them
 * runs no statement.
 */
import { type Database, isOwnedSql, queryWithRelaySettings } from '../../db/index.ts'
import type { Rows, Service } from '../../model/index.ts'
import type { DatabaseSnapshot, FollowerSnapshot, StreamCounts } from './snapshot.ts'

/** The most streams of one kind that are counted. */
const STREAMS_MAX = 10_000

/** @throws HF_DB_* (effect none) after at most `timeoutMs`. */
export async function measureStreams(
  database: Database,
  { streams, followers }: Service,
  timeoutMs: number,
): Promise<Pick<DatabaseSnapshot, 'streams' | 'followers'>> {
  if (streams.length + followers.length === 0) return {}
  const statements = [
    { text: STREAMS, params: [streams.map(({ name }) => name)] },
    { text: FOLLOWERS, params: [followers.map(({ name }) => name), followers.map((f) => f.scan)] },
  ]
  const results = await queryWithRelaySettings(database, statements, { timeoutMs })
  // The statements determine the row types.
  const [counts, progress] = results as [Rows<StreamCounts>, Rows<FollowerSnapshot>]
  return { streams: counts.rows, followers: progress.rows }
}

const STREAMS = `
  select declared.stream, count(version)::int as streams, coalesce(sum(version), 0)::float8 as events,
    coalesce(max(version), 0) as longest
  from unnest($1::text[]) as declared(stream) left join lateral (
    select version from hf.stream s where s.stream = declared.stream and ${isOwnedSql()}
    limit ${STREAMS_MAX}) as found on true
  group by declared.stream order by declared.stream`

const FOLLOWERS = `
  select declared.name as follower, completed_at is not null as "isComplete",
    coalesce(events_read, 0)::float8 as "eventsRead", last_error as "lastError"
  from unnest($1::text[], $2::int[]) as declared(name, scan)
    left join hf.follower f on f.name = declared.name and f.scan >= declared.scan
  order by declared.name`
