/**
 * The checkpoint of a projection: a cursor over `hf.stream_event` that skips no event.
 *
 * Sequence numbers do not follow commit order, so a cursor that is only a number either skips a
 * slow transaction's events or waits for it. This cursor is a PostgreSQL snapshot. A pass takes a
 * new snapshot and applies, in pages, the events that are visible in it but not in the previous one.
 *
 * Invariants:
 *   checkpoint-commits-with-its-writes: A batch locks the checkpoint before it reads, and commits it with the
 *     projection's writes. A projector that was paused or partitioned therefore holds the lock or commits nothing.
 *   snapshots-come-from-the-primary: Snapshots are taken under that lock, so always on the primary. A standby's
 *     snapshot does not list open transactions, and their events would count as applied.
 *   one-pass-per-event: Each committed event belongs to exactly one pass. An open transaction delays no other event.
 *   transaction-ids-compare-within-epoch: Transaction IDs are compared only within an epoch, and each server starts a
 *     new one (one-epoch-per-server in `core/db/restore.ts`).
 *
 * Based on the ticks of PgQ (Kreen, PGCon 2009). ADR 0058 has the rejected alternatives.
 */
import type { Database, Transaction } from '../../../core/db/database.ts'
import { IS_MOVING_SQL } from '../../../core/db/tables/buckets.ts'
import type { Statement } from '../../../core/db/connection.ts'
import type { Projection, ProjectionId } from '../declarations/projection.ts'
import { EVENT_COLUMNS, type EventRow } from '../streams/stored-event.ts'
import { NEXT_RETRY_AT, PAGE_BYTES_MAX } from './parked-streams.ts'

/** A locked checkpoint. `generation` and `revision` are decimal numbers. */
export interface Checkpoint {
  readonly generation: string
  readonly revision: string
  readonly attempts: number
  readonly crashes: number
  readonly isInPass: boolean
}

/** The next events of a pass. */
export interface Page {
  readonly rows: readonly EventRow[]
  /** The last `seq` that the page covers, or `undefined` if the pass ends with this page. */
  readonly continuesAfter: string | undefined
}

/** The range of `seq` that one page examines. It limits the time spent on other streams' events. */
const PAGE_SEQ_RANGE = 100_000

/**
 * The most events that are read to find the bounds of a pass. If there are more, the pass covers
 * the whole table. A first pass usually does that anyway, so it gives up sooner.
 */
const BOUNDS_EVENTS_MAX = 'case when p.applied_epoch < 0 then 10000 else 1000000 end'

/** A first pass also reads the events from other shards (only-builds-read-foreign-events), which the backlog omits. */
const HAS_BOUNDS = `count(*) < ${BOUNDS_EVENTS_MAX}
  and (p.applied_epoch >= 0 or not hf.is_shard())`

/**
 * Returns `undefined` if another projector holds the lock, or the projection must not run now.
 * `announced` is the revision of this projector's `announceBatch`.
 */
export async function lockCheckpoint(
  tx: Transaction,
  { name, version }: ProjectionId,
  announced?: string,
): Promise<Checkpoint | undefined> {
  return (await tx.query<Checkpoint>(LOCK, [name, version, announced ?? null])).rows[0]
}

/** See `moves-freeze-projection-versions` in `buckets.ts`. */
const IS_SUSPENDED = `(p.state = 'clearing' or p.state = 'building' and ${IS_MOVING_SQL})`

const LOCK = `
  select generation::text, revision::text, attempts, crashes, target_snapshot is not null as "isInPass"
  from hf.projection p
  where name = $1 and version = $2 and not ${IS_SUSPENDED} and (coalesce(retry_at <= now(), true) or revision = $3)
  for no key update skip locked`

/** Reads about `limit` events, and starts a pass if none is in progress. */
export async function readPage(
  tx: Transaction,
  { generation, isInPass }: Checkpoint,
  limit: number,
): Promise<Page> {
  const start = isInPass ? [] : [{ text: START_PASS, params: [generation] }]
  const results = await tx.queryAll([
    ...start,
    { text: SELECT_RANGE_END, params: [generation] },
    { text: PAGE, params: [generation, limit] },
  ])
  // The statements determine the row types.
  const range = results.at(-2)?.rows[0] as { readonly seq: string } | undefined
  const rows = (results.at(-1)?.rows ?? []) as readonly PageRow[]
  const last = rows.at(-1)
  const isRangeRead = last === undefined || (rows.length < limit && rows.length === last.found)
  return { rows, continuesAfter: isRangeRead ? range?.seq : last.seq }
}

interface PageRow extends EventRow {
  readonly seq: string
  /** The number of events before the limit on bytes was applied. */
  readonly found: number
}

// One statement has one snapshot, so the bounds cover the events that are visible in it. The
// snapshot is returned so that the simulator, which replays suspended transactions, notices when it
// gets another one.
const START_PASS = `
  update hf.projection p set target_epoch = hf.current_epoch(),
    target_snapshot = pg_current_snapshot(), target_at = clock_timestamp(),
    (first_seq, next_seq, last_seq) = (
      select low, low, high from (
        select
          case when ${HAS_BOUNDS} then min(backlog.seq) else (select min(seq) from hf.stream_event) end as low,
          case when ${HAS_BOUNDS} then max(backlog.seq) else (select max(seq) from hf.stream_event) end as high
        from hf.projection_backlog(p, ${BOUNDS_EVENTS_MAX}, p.is_inline) as backlog) as bounds)
  where generation = $1 returning target_snapshot::text`

const RANGE_END = `(p.next_seq + ${PAGE_SEQ_RANGE})`

// It returns no row if the range reaches the end of the pass.
const SELECT_RANGE_END = `
  select ${RANGE_END}::text as seq from hf.projection p
  where generation = $1 and ${RANGE_END} < last_seq`

const PAGE = `
  select ${EVENT_COLUMNS}, e.seq::text as seq, e.found from (
    select e.*, sum(e.payload_bytes) over by_seq as bytes, rank() over by_seq as place,
      (count(*) over ())::int as found
    from hf.projection p, hf.projection_page(p, ${RANGE_END}, $2, p.is_inline) e
    where p.generation = $1 window by_seq as (order by e.seq)) as e
  where e.bytes <= ${PAGE_BYTES_MAX} or e.place = 1
  order by e.seq`

/**
 * Returns the statement that records a page as applied. A version that is being built goes live in
 * the same commit, once a pass was so short that little can have been appended during it.
 */
export function advanceCheckpoint(checkpoint: Checkpoint, { continuesAfter }: Page): Statement {
  return continuesAfter === undefined
    ? { text: END_PASS, params: [checkpoint.generation, checkpoint.isInPass] }
    : { text: CONTINUE_PASS, params: [checkpoint.generation, continuesAfter] }
}

const SUCCEEDED =
  'revision = revision + 1, attempts = 0, crashes = 0, retry_at = null, last_error = null'

const CONTINUE_PASS = `
  update hf.projection set next_seq = $2::bigint + 1, ${SUCCEEDED} where generation = $1`

const END_PASS = `
  update hf.projection set applied_epoch = target_epoch, applied_snapshot = target_snapshot,
    target_epoch = null, target_snapshot = null, next_seq = null, ${SUCCEEDED},
    state = case when not $2 or target_at > clock_timestamp() - interval '1 second' then 'live' else state end
  where generation = $1`

/**
 * Returns the statement that counts the next batch as a crash until it ends, and reserves it for this
 * projector for a moment.
 */
export function announceBatch({ generation }: Checkpoint): Statement {
  const text = `update hf.projection set revision = revision + 1, crashes = crashes + 1,
    retry_at = clock_timestamp() + interval '2 seconds' where generation = $1`
  return { text, params: [generation] }
}

/** Returns the statement that ends a batch which did not move the cursor. It matches no row after another batch. */
export function keepCheckpoint({ generation, revision }: Checkpoint): Statement {
  const text = `update hf.projection set revision = revision + 1, crashes = 0, retry_at = null
    where generation = $1 and revision = $2`
  return { text, params: [generation, revision] }
}

/** Records that the next event failed, unless another projector has applied it since. */
export async function recordFailure(
  database: Database,
  { generation, revision }: Checkpoint,
  failure: { readonly error: string; readonly delayMs: number; readonly crashes?: number },
): Promise<void> {
  await database.query(
    `update hf.projection set attempts = attempts + 1, last_error = $3, crashes = $5,
       retry_at = clock_timestamp() + $4::float8 * interval '1 millisecond'
     where generation = $1 and revision = $2`,
    [generation, revision, failure.error, failure.delayMs, failure.crashes ?? 0],
  )
}

/** A SQL expression for when the row `p` of `hf.projection` next needs a batch, or null if never. */
export const DUE_AT: string = `case when ${IS_SUSPENDED} then null
  when p.state = 'building' or p.target_snapshot is not null
    or exists (select from hf.projection_backlog(p, 1, false)) then coalesce(p.retry_at, now())
  else (select greatest(due_at, p.retry_at) from ${NEXT_RETRY_AT} as next (due_at)) end`

/** Returns a SQL condition that matches the rows `p` of these versions. */
export function isOneOf(
  projections: readonly Projection[],
  bind: (value: unknown) => string,
): string {
  const names = bind(projections.map(({ name }) => name))
  const versions = bind(projections.map(({ version }) => version))
  return `(p.name, p.version) in (select * from unnest(${names}::text[], ${versions}::int[]))`
}
