/**
 * Reads the outbox as a queue: fetches the rows that are due, and deletes the delivered ones.
 *
 * A row stays in the queue until it is deleted, so it cannot be missed. A cursor over `seq` would
 * skip any row whose transaction allocated its number early and committed late.
 *
 * Invariants:
 *   rows-leave-delivered-or-queued: A row leaves the outbox only when it has been delivered, or moves to the work queue
 *     (`waiting.ts`).
 *   fetch-also-reports-waiting-events: The statement that fetches a row also says whether its key has waiting events. A
 *     separate one could miss an event that another relay moves in between.
 *   database-clock-decides-due-events: Only the database clock decides what is due.
 *   outcome-reaches-only-its-row: The outcome of a delivery is written to the message's own row or to none. After a
 *     failover, the new primary may reuse the `seq` of an in-flight message for a different one.
 *   shards-fetch-only-owned-buckets: A shard returns no row of a bucket that it does not own.
 *   fetched-rows-are-visible-everywhere: In a cluster, a row is returned only when its transaction is visible on every
 *     server.
 */
import { assert } from '../../base/errors/assert.ts'
import type { Database } from '../../db/database.ts'
import { isOwnedSql } from '../../db/bucket-fence.ts'
import { queryWithRelaySettings } from '../../db/planner-settings.ts'
import type { Statement } from '../../db/connection.ts'
import { withoutIndex } from '../../db/planner-hints.ts'
import { IS_COPY_CHECKED } from '../../db/tables/copies.ts'
import type { Partition } from './partition.ts'
import {
  heldParams,
  heldSql,
  IS_DELAYED,
  IS_READY,
  isListed,
  noWatermark,
  SERVER_SQL,
  type WatermarkLookup,
} from './scan-bounds.ts'
import { PAYLOAD_BYTES_SQL, type StoredEvent } from './stored-event.ts'
import { selectWaitingKeys } from './waiting.ts'

/** Several partitions of one edge. */
export interface PartitionGroup {
  readonly edge: string
  readonly partitions: readonly number[]
}

/** An outbox row that is due for delivery. */
export interface OutboxRow extends StoredEvent {
  readonly partition: number
  readonly seq: string
  /** True if its key has waiting events (fetch-also-reports-waiting-events). */
  readonly isBlocked: boolean
}

/** Returns the edges that may have messages to send. The query is cheap enough to run on every poll. */
export async function findDueEdges(
  database: Database,
  candidates: readonly Partition[],
  watermarkOf: WatermarkLookup = noWatermark,
): Promise<ReadonlySet<string>> {
  if (candidates.length === 0) return new Set()
  const isValid = watermarkOf.validator?.()
  const params = heldParams(candidates, watermarkOf)
  const [due] = await queryWithRelaySettings(database, [
    { text: SELECT_DUE_EDGES, params, isPlannedOnce: true },
  ])
  assert(due !== undefined, 'each statement has a result')
  // The query determines the row type.
  const { server, edges } = due.rows[0] as { server: string; edges: string[] }
  return new Set(isValid?.(server) === false ? candidates.map(({ edge }) => edge) : edges)
}

/** The options of `deleteAndFetch`. */
export interface FetchOptions {
  /** The maximum number of messages per partition. */
  readonly limit: number
  /** The delivered rows of the previous batch, which are deleted. */
  readonly delivered: readonly OutboxRow[]
  /** Where the scan of each partition starts. @defaultValue `noWatermark` */
  readonly watermarkOf?: WatermarkLookup
}

/** The result of one fetch. */
export interface FetchResult {
  readonly messages: readonly OutboxRow[]
  /**
   * True if no other rows were pending, so the caller need not fetch again after it delivers these.
   */
  readonly isComplete: boolean
}

/**
 * Deletes delivered rows and fetches the next ones in `seq` order. Both happen in one round trip,
 * because round trips dominate the cost of a message.
 */
export async function deleteAndFetch(
  database: Database,
  { edge, partitions }: PartitionGroup,
  { limit, delivered, watermarkOf = noWatermark }: FetchOptions,
): Promise<FetchResult> {
  const held = heldParams(
    partitions.map((partition) => ({ edge, partition })),
    watermarkOf,
  )
  const isValid = watermarkOf.validator?.()
  const next = { text: FETCH, params: [limit, edge, ...held], isPlannedOnce: true }
  const results = await queryWithRelaySettings(database, [
    ...(delivered.length === 0 ? [] : [buildDeleteStatement(edge, delivered)]),
    next,
  ])
  // The query determines the row type.
  const rows = (results.at(-1)?.rows ?? []) as readonly (OutboxRow & OutboxState)[]
  const { isReplicated = false, server = '' } = rows[0] ?? {}
  // The watermarks were from another server, so the scan may have skipped earlier messages with the same
  // keys. Fetch again from the start.
  if (isValid?.(server) === false)
    return deleteAndFetch(database, { edge, partitions }, { limit, delivered: [] })
  const fetched = rows.filter(({ seq }) => seq !== null)
  const isComplete = fetched.length < limit && totalBytes(fetched) < FETCH_BYTES_MAX
  // Return only messages that would survive a failover.
  const mustWait = (isReplicated || database.verifyQuorum !== undefined) && fetched.length > 0
  if (database.awaitCommits !== undefined && fetched.length > 0) await database.awaitCommits()
  const durable = mustWait ? await keepReplicated(database, edge, fetched) : fetched
  return { messages: durable, isComplete }
}

/**
 * Waits until the synchronous standbys have the messages. After a failover since the fetch, the new
 * primary may lack some of them, and those must not be sent.
 */
async function keepReplicated(
  database: Database,
  edge: string,
  messages: readonly OutboxRow[],
): Promise<readonly OutboxRow[]> {
  const params = [edge, messages.map(({ partition }) => partition), messages.map(({ seq }) => seq)]
  const { rows } = await database.query<{ id: string }>(AWAIT_STANDBY, params)
  const ids = new Set(rows.map(({ id }) => id))
  return messages.filter(({ id }) => ids.has(id))
}

/** The columns that `FETCH` returns on every row, even if no message is pending. */
interface OutboxState {
  /** True if the server is configured for synchronous replication. */
  readonly isReplicated: boolean
  readonly server: string
}

function totalBytes(messages: readonly OutboxRow[]): number {
  return messages.reduce((sum, { bytes }) => sum + bytes, 0)
}

/** Deletes delivered rows. It is idempotent, so it needs no fencing token. */
export async function deleteDelivered(
  database: Database,
  edge: string,
  delivered: readonly OutboxRow[],
): Promise<void> {
  if (delivered.length === 0) return
  await queryWithRelaySettings(database, [buildDeleteStatement(edge, delivered)])
}

function buildDeleteStatement(edge: string, delivered: readonly OutboxRow[]): Statement {
  const partitions = delivered.map(({ partition }) => partition)
  const params = [edge, partitions, delivered.map(({ seq }) => seq), delivered.map(({ id }) => id)]
  return { text: DELETE_DELIVERED, params, isPlannedOnce: true }
}

/**
 * Matches the delayed events that are due. The subquery evaluates the time once. A direct call could return a
 * different value for each row, so PostgreSQL would have to read every row that is scheduled for later.
 */
const IS_DELAYED_AND_DUE = `${IS_DELAYED} and due_at <= (select clock_timestamp())`

const exists = (condition: string): string =>
  `exists (select 1 from hf.outbox where ${condition} and ${isOwnedSql()})`

/**
 * Selects the edges that have a due row in one of the partitions $1 to $4 (`heldParams`). The conditions are
 * separate subqueries so that each uses its own index.
 */
const SELECT_DUE_EDGES = `
  select ${SERVER_SQL} as server, coalesce(json_agg(edge), '[]') as edges
  from ${heldSql(1)}
  where ${exists(IS_READY)}
    or ${exists(IS_DELAYED_AND_DUE)}`

/**
 * The payload bytes that one fetch returns per partition. The message that crosses the limit is
 * included.
 */
const FETCH_BYTES_MAX = 2_097_152

/** Selects the first $1 rows of a partition that meet a condition. */
const selectDue = (condition: string, order: string): string => `(
  select seq, id, key, payload, ${PAYLOAD_BYTES_SQL} as bytes, headers, greatest(created_at, due_at) as due_at
  from hf.outbox
  where ${condition}
    and ${isOwnedSql()}
  order by ${order}
  limit $1
)`

/**
 * Selects the next messages of an edge. If none is due, it returns one row that has only the `OutboxState`.
 *
 * - $1: the maximum number of messages per partition.
 * - $2: the edge.
 * - $3 to $6: the partitions and their watermarks (`heldParams`).
 */
const FETCH = `
  with fetched as materialized (
    -- The first due rows of each partition, delayed or not, up to the limits on their number and their bytes.
    select partition, due.*
    from ${heldSql(3)},
      lateral (
        select *, sum(bytes) over (order by seq) - bytes as ahead
        from (
          ${selectDue(IS_READY, 'seq')}
          union all
          ${selectDue(IS_DELAYED_AND_DUE, 'outbox.due_at, seq')}
        ) as either
        order by seq
        limit $1
      ) as due
    where ahead < ${FETCH_BYTES_MAX}
      and ${IS_COPY_CHECKED}
  )
  select current_setting('synchronous_standby_names') <> '' as "isReplicated", ${SERVER_SQL} as server,
    partition, seq::text, id, key, payload, bytes, headers,
    (extract(epoch from clock_timestamp() - due_at) * 1000)::float8 as "ageMs",
    key in (${selectWaitingKeys('$2::text', 'select distinct key from fetched')}) as "isBlocked"
  from (select) as one
    left join fetched on true
  order by fetched.seq`

/** Matches rows of the edge $1. $2 and $3 have the partition and the `seq` of each row. */
const IS_GIVEN = isListed('select $1::text, * from unnest($2::smallint[], $3::bigint[])')

const FETCHED = `hf.outbox where ${IS_GIVEN}`

/**
 * Selects the IDs of the rows of `IS_GIVEN`, and waits until the synchronous standbys have them.
 *
 * A row can be visible before a synchronous standby has it (replay-locks-the-earlier-claim in
 * `core/transaction/inbox.ts`). If it were delivered then, a failover could lose the transaction that emitted an
 * already delivered event. Locking any row makes this commit wait until everything written before it is replicated.
 */
const AWAIT_STANDBY = `
  select id
  from ${FETCHED}
    and exists (select 1 from ${FETCHED} limit 1 for key share)`

/**
 * Deletes the rows of `IS_GIVEN` that have one of the IDs $4 (outcome-reaches-only-its-row).
 *
 * The hint makes PostgreSQL keep the IDs in a hashed set. Without it they would be joined, and an
 * array would be searched linearly for every row.
 */
const DELETE_DELIVERED = `
  delete from hf.outbox
  where ${IS_GIVEN}
    and ${withoutIndex('id in (select unnest($4::text[]))')}`
