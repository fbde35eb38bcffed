/**
 * Reads the sizes of a service's streams and the progress of its followers.
 */
import type { Database } from '../../core/db/database.ts'
import { isOwnedSql } from '../../core/db/bucket-fence.ts'
import { queryWithRelaySettings } from '../../core/db/planner-settings.ts'
import type {
  DatabaseSnapshot,
  FollowerSnapshot,
  StreamCounts,
} from '../../services/metrics/snapshot.ts'
import type { Service } from '../../services/model/service.ts'

/** The most streams of one kind that are counted. */
const STREAMS_MAX = 10_000

/** @throws HF_DB_* (effect none) after at most `timeoutMs`. */
export async function measureStreams(
  database: Database,
  { streams }: Service,
  timeoutMs: number,
): Promise<Pick<DatabaseSnapshot, 'streams'>> {
  if (streams.length === 0) return {}
  const statement = { text: STREAMS, params: [streams.map(({ name }) => name)] }
  const [result] = await queryWithRelaySettings(database, [statement], { timeoutMs })
  // The statement determines the row type.
  return { streams: result?.rows as readonly StreamCounts[] }
}

/** @throws HF_DB_* (effect none) after at most `timeoutMs`. */
export async function measureFollowers(
  database: Database,
  { followers }: Service,
  timeoutMs: number,
): Promise<Pick<DatabaseSnapshot, 'followers'>> {
  const params = [followers.map(({ name }) => name), followers.map(({ scan }) => scan)]
  const [result] = await queryWithRelaySettings(database, [{ text: FOLLOWERS, params }], {
    timeoutMs,
  })
  // The statement determines the row type.
  return { followers: result?.rows as readonly FollowerSnapshot[] }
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
