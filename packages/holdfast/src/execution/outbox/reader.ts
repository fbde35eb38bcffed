/**
 * Reads the outbox as a queue: fetches the rows that are due, deletes delivered rows and
 * reschedules failed ones.
 *
 * A row stays in the queue until it is deleted, so it cannot be missed. A cursor over `seq` would
 * skip any row whose transaction allocated its number early and committed late.
 *
 * `due_at` holds the state of a row. Null means that it is ready, in `seq` order. A timestamp means
 * that it is scheduled for that time. 'infinity' marks a dead letter, which waits for an operator.
 * '-infinity' marks a redriven row, which is due now and is found by `due_at` because its `seq` may
 * be below the low watermark.
 *
 * `last_error` is set if and only if a row has failed, or was deferred without an attempt, and has
 * not been redriven since. `retries.ts` reads those rows. `created_at` is when the row was written or, once it
 * has failed, when it was first due. A decision about a dead letter resets `created_at`, both on
 * that row and on rows that it blocked for more than a day.
 *
 * Invariants:
 *   Q1. Delivered rows leave the queue only by being deleted (`deleteDelivered`).
 *   Q2. After a message fails or is redriven, no other message with its key is returned until it
 *       has been delivered. This holds while it waits for a retry, when it is due but beyond the
 *       batch limit, and when it is a dead letter, unless the subscriber declared that dead letters
 *       are skipped.
 *   Q3. Messages without a key never block other messages.
 *   Q4. Only the database clock decides what is due.
 *   Q5. The outcome of a delivery is written to the message's own row or to none. After a failover,
 *       the new primary may reuse the `seq` of an in-flight message for a different one.
 *   Q6. A shard returns no row of a bucket that it does not own.
 *
 * Blocked keys are looked up in subqueries. With an anti-join the planner would sort the whole backlog
 * on every poll, and an array would be searched linearly for every row.
 */
import {
  type Database,
  isOwnedSql,
  OUTBOX_DEAD_TYPE,
  OUTBOX_FAILED_KEY,
  queryWithRelaySettings,
  type Statement,
} from '../../db/index.ts'
import { claimForDelivery } from './cancellation.ts'
import type { Partition } from './partition.ts'
import {
  heldParams,
  heldSql,
  IS_DELAYED,
  IS_PASSED,
  IS_READY,
  isInState,
  isListed,
  noWatermark,
  SERVER_SQL,
  type WatermarkLookup,
} from './scan-bounds.ts'

/** Several partitions of one edge. */
export interface PartitionGroup {
  readonly edge: string
  readonly partitions: readonly number[]
}

/** The metadata that is stored with a payload, in the `headers` column. */
export interface OutboxHeaders {
  /** Set if the event must be claimed before it is sent (`cancellation.ts`). */
  readonly cancelable?: true
  /** The event type, such as `orders.placed`. */
  readonly event: string
  readonly traceparent: string
  /**
   * The time of emission by the producer's wall clock, in ISO 8601. For a delayed event, it is the
   * due time.
   */
  readonly time: string
  /**
   * An ISO 8601 time before which the event is known to have had no effect. An operator's decision
   * sets it (`dead-letters.ts`).
   */
  readonly since?: string
  /** How long the event had waited when an operator's decision last reset its age. */
  readonly waitedMs?: number
  /** The HLC timestamp of the emission, as text. Rows written by older versions have none. */
  readonly hlc?: string
  /** The encoded principal that the event was emitted for, if any. */
  readonly principal?: string
  /** The tenant of that principal, or its ID if it has no tenant. */
  readonly account?: string
  /** The schema version of the payload. @defaultValue 1 */
  readonly version?: number
  /** The event's place in its stream (`features/event-sourcing/streams/position.ts`), if it was appended to one. */
  readonly streamPosition?: string
  /**
   * The size of a large payload as JSON, in bytes. Small payloads are measured when they are read.
   */
  readonly bytes?: number
}

/** An outbox row that is due for delivery. */
export interface OutboxRow {
  readonly partition: number
  readonly seq: string
  readonly id: string
  readonly key: string
  readonly payload: unknown
  readonly headers: OutboxHeaders
  /** The size of the payload as JSON, in bytes. */
  readonly bytes: number
  /** The number of failed attempts so far. */
  readonly attempts: number
  /** True if the row has failed or was deferred without an attempt (`flow-breaker.ts`). */
  readonly hasFailed: boolean
  /** True if the last attempt ended in a lost connection or in a crash of the relay. */
  readonly isCrashSuspect: boolean
  /** The milliseconds from when the row was written or first due until it was read. */
  readonly ageMs: number
}

/** A failure to record on a row. If `delayMs` is undefined, the row becomes a dead letter. */
export interface FailureUpdate extends Pick<OutboxRow, 'partition' | 'seq' | 'id'> {
  readonly error: string
  /** The new number of counted failures. */
  readonly attempts: number
  readonly delayMs: number | undefined
}

/** A partition that may have work. */
export interface DuePartition extends Partition {
  /** False if its edge only has rows that wait for a retry. */
  readonly hasFirstAttempts: boolean
}

/**
 * Returns the partitions that may have messages to send. The query is cheap enough to run on every
 * poll.
 */
export async function findDuePartitions(
  database: Database,
  candidates: readonly Partition[],
  watermarkOf: WatermarkLookup = noWatermark,
): Promise<readonly DuePartition[]> {
  if (candidates.length === 0) return []
  const isValid = watermarkOf.validator?.()
  const params = heldParams(candidates, watermarkOf)
  const [due] = await queryWithRelaySettings(database, [
    { text: SELECT_DUE_PARTITIONS, params, isPlannedOnce: true },
  ])
  // The query determines the row type.
  const row = due?.rows[0] as { server: string; partitions: DuePartition[] }
  if (isValid?.(row.server) !== false) return row.partitions
  return candidates.map(({ edge, partition }) => ({ edge, partition, hasFirstAttempts: true }))
}

/** The options of `deleteAndFetch`. */
export interface FetchOptions {
  /** The maximum number of messages per partition. */
  readonly limit: number
  /** The event types whose dead letters do not block their key. */
  readonly skips: readonly string[]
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
  /** True if the partitions have rows that have failed. They are not among `messages`. */
  readonly hasFailedRows: boolean
}

/**
 * Deletes delivered rows and fetches the next ones in `seq` order. Both happen in one round trip,
 * because round trips dominate the cost of a message. A second query is needed if any row has
 * failed or a scheduled row is due.
 */
export async function deleteAndFetch(
  database: Database,
  { edge, partitions }: PartitionGroup,
  { limit, skips, delivered, watermarkOf = noWatermark }: FetchOptions,
): Promise<FetchResult> {
  const held = heldParams(
    partitions.map((partition) => ({ edge, partition })),
    watermarkOf,
  )
  const isValid = watermarkOf.validator?.()
  const next = {
    text: FETCH_READY,
    params: [limit, ...held],
    isPlannedOnce: true,
  }
  const results = await queryWithRelaySettings(database, [
    ...(delivered.length === 0 ? [] : [buildDeleteStatement(edge, delivered)]),
    next,
  ])
  // The query determines the row type.
  const rows = (results.at(-1)?.rows ?? []) as readonly (OutboxRow & OutboxState)[]
  const {
    needsFullQuery = false,
    hasFailedRows = false,
    isReplicated = false,
    server = '',
  } = rows[0] ?? {}
  // This scan may have skipped earlier messages with the same keys.
  if (isValid?.(server) === false)
    return deleteAndFetch(database, { edge, partitions }, { limit, skips, delivered: [] })
  let messages: readonly OutboxRow[] = rows.filter(({ seq }) => seq !== null)
  if (needsFullQuery) {
    // The types that block a key lie in the gaps between these. All names are in ASCII.
    const sorted = skips.toSorted()
    const params = [['', ...sorted], [...sorted, '~'], limit, ...held]
    const statement = { text: FETCH_DUE, params, isPlannedOnce: true }
    const [read] = await queryWithRelaySettings(database, [statement], {
      timeoutMs: FETCH_TIMEOUT_MS,
    })
    // The query determines the row type.
    messages = (read?.rows ?? []) as readonly OutboxRow[]
  }
  const isComplete =
    !needsFullQuery && messages.length < limit && totalBytes(messages) < FETCH_BYTES_MAX
  messages = await keepSendable(database, { edge, partitions }, messages, isReplicated)
  return { messages, isComplete, hasFailedRows }
}

/** Returns the fetched rows that neither a failover nor a cancellation can take back. */
export async function keepSendable(
  database: Database,
  group: PartitionGroup,
  rows: readonly OutboxRow[],
  isReplicated: boolean,
): Promise<readonly OutboxRow[]> {
  const mustWait = (isReplicated || database.verifyQuorum !== undefined) && rows.length > 0
  return claimForDelivery(database, mustWait ? await keepReplicated(database, group, rows) : rows)
}

/**
 * Waits until the synchronous standbys have the messages. After a failover since the fetch, the new
 * primary may lack some of them, and those must not be sent.
 */
async function keepReplicated(
  database: Database,
  { edge }: PartitionGroup,
  messages: readonly OutboxRow[],
): Promise<readonly OutboxRow[]> {
  const params = [edge, messages.map(({ partition }) => partition), messages.map(({ seq }) => seq)]
  const { rows } = await database.query<{ id: string }>(AWAIT_STANDBY, params)
  const ids = new Set(rows.map(({ id }) => id))
  return messages.filter(({ id }) => ids.has(id))
}

/** The columns that `FETCH_READY` returns on every row, even if no message is pending. */
interface OutboxState {
  /** True if a delayed message is due or a message has failed, so that `FETCH_DUE` is needed. */
  readonly needsFullQuery: boolean
  readonly hasFailedRows: boolean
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

/** Schedules failed messages for a retry or marks them as dead letters. */
export async function recordFailures(
  database: Database,
  edge: string,
  failures: readonly FailureUpdate[],
): Promise<void> {
  if (failures.length === 0) return
  await database.query(RECORD_FAILURES, [
    edge,
    failures.map((each) => each.partition),
    failures.map((each) => each.seq),
    failures.map((each) => each.error),
    failures.map((each) => each.delayMs ?? null),
    failures.map((each) => each.attempts),
    failures.map((each) => each.id),
  ])
}

/**
 * The subquery evaluates the time once. A direct call could return a different value for each row,
 * so PostgreSQL would have to read every row that is scheduled for later.
 */
export const NOW = '(select clock_timestamp())'

const IS_DELAYED_AND_DUE = `${IS_DELAYED} and due_at <= ${NOW}`

const exists = (condition: string): string => `exists (select 1 from hf.outbox where ${condition})`

const IS_OWNED = isOwnedSql()

// The conditions are separate subqueries so that each uses its own index. Joined by `or`, they
// would use none.
const SELECT_DUE_PARTITIONS = `
  select ${SERVER_SQL} as server, coalesce(json_agg(found), '[]') as partitions from (
    select edge, partition, "hasFirstAttempts" from (
      select edge, partition, ${exists(`${IS_READY} and ${IS_OWNED}`)}
        or ${exists(`${IS_PASSED} and ${IS_OWNED}`)}
        or ${exists(`${IS_DELAYED_AND_DUE} and ${IS_OWNED}`)}
        or ${exists(`${isInState('redriven')} and ${IS_OWNED}`)} as "hasFirstAttempts",
        bool_or(${exists(isInState('retry'))}) over (partition by edge) as has_retries
      from ${heldSql(1)}) as each
    where "hasFirstAttempts" or has_retries order by edge, partition) as found`

/**
 * The size of a large payload comes from its header. Measuring it here would take longer than
 * sending it, and would be done for all candidate rows although only a few are returned.
 */
export const COLUMNS = `seq, id, key, payload, coalesce((headers ->> 'bytes')::int, octet_length(payload::text)) as bytes, headers, attempts, last_error is not null as "hasFailed",
  attempts > 0 and coalesce(last_error, '') like 'HF_CONNECTION_LOST:%' as "isCrashSuspect",
  (extract(epoch from clock_timestamp() -
    greatest(created_at, case when last_error is null then due_at end)) * 1000)::float8 as "ageMs"`

/** Selects an `OutboxRow` from a subquery that has `partition` and `COLUMNS`. */
export const RETURNED_COLUMNS = `partition, seq::text, id, key, payload, bytes, headers, attempts, "hasFailed", "isCrashSuspect", "ageMs"`

/** The timeout of `FETCH_DUE`, which may have to skip many blocked keys. */
const FETCH_TIMEOUT_MS = 30_000

/**
 * The payload bytes that one fetch returns per partition. The message that crosses the limit is
 * included.
 */
export const FETCH_BYTES_MAX = 2_097_152

/**
 * Returns a SQL condition that is true if `key` is not among those that the query `keys` selects.
 * PostgreSQL hashes a subquery's result only if it expects few rows, and otherwise scans the result
 * for each row. It always expects few rows from an unnested array.
 */
export const keyNotIn = (keys: string): string => `key not in (select unnest(array(${keys})))`

/** True if no failed row blocks the key of the row `o`. It reads one index entry for each gap. */
const HAS_NO_FAILED_KEY = `(o.key = '' or (
  select 1 from unnest($1::text[], $2::text[]) as gap(low, high) cross join lateral (
    select from hf.outbox
    where ${OUTBOX_FAILED_KEY} = hashtext(held.edge || o.key) and (edge, key) is not distinct from (held.edge, o.key)
      and ${OUTBOX_DEAD_TYPE} > gap.low and ${OUTBOX_DEAD_TYPE} < gap.high limit 1) as failed
  limit 1) is null)`

const selectUnblocked = (condition: string, order: string): string => `
  (select ${COLUMNS} from hf.outbox o
    where ${condition} and ${IS_OWNED} and ${keyNotIn('select key from redriven')} and ${HAS_NO_FAILED_KEY}
    order by ${order} limit $3)`

/** Selects the rows of one partition that are due and have not failed. */
const DUE_IN_PARTITION = `
  with redriven as materialized (
    select key from hf.outbox where ${isInState('redriven')} and key <> '')
  select *, sum(bytes) over (order by seq) - bytes as ahead from (
    ${selectUnblocked(IS_PASSED, 'seq')}
    union all ${selectUnblocked(IS_READY, 'seq')}
    union all ${selectUnblocked(IS_DELAYED_AND_DUE, 'due_at, seq')}
    union all
    (select ${COLUMNS} from hf.outbox o
      where edge = held.edge and partition = held.partition and due_at = '-infinity' and last_error is null
        and ${exists(isInState('redriven'))} and ${IS_OWNED} and ${HAS_NO_FAILED_KEY}
      order by due_at, seq limit $3)) as either
  order by either.seq limit $3`

const FETCH_DUE = `
  select ${RETURNED_COLUMNS}
  from ${heldSql(4)}
    cross join lateral (${DUE_IN_PARTITION}) as due
  where ahead < ${FETCH_BYTES_MAX}
  order by due.seq`

// The fast path, which ignores `due_at` when no scheduled row is due and no row has failed. It
// takes a tenth of the time of `FETCH_DUE`.
const FETCH_READY = `
  select dated as "needsFullQuery", failed as "hasFailedRows",
    current_setting('synchronous_standby_names') <> '' as "isReplicated",
    ${SERVER_SQL} as server, ${RETURNED_COLUMNS}
  from (select bool_or(failed) as failed,
        bool_or(failed or ${exists(IS_PASSED)} or ${exists(IS_DELAYED_AND_DUE)}
          or ${exists(isInState('redriven'))}) as dated
      from (select held.*, ${exists(isInState('retry'))} or ${exists(isInState('dead'))} as failed
        from ${heldSql(2)} offset 0) as held) as state
    left join lateral (
      select partition, due.*, sum(bytes) over (partition by partition order by due.seq) - bytes as ahead
      from ${heldSql(2)}
        cross join lateral (select ${COLUMNS} from hf.outbox
          where ${IS_READY} and ${IS_OWNED}
          order by seq limit $1) as due
      where not dated) as next on ahead < ${FETCH_BYTES_MAX}
  order by next.seq`

const IS_GIVEN = isListed('select $1::text, * from unnest($2::smallint[], $3::bigint[])')

// A row can be visible before a synchronous standby has it (I4 in `execution/inbox.ts`). If it were
// delivered then, a failover could lose the transaction that emitted an already delivered event.
// Locking any row makes this commit wait until everything written before it is replicated.
const FETCHED = `hf.outbox where ${IS_GIVEN}`
const AWAIT_STANDBY = `
  select id from ${FETCHED} and exists (select 1 from ${FETCHED} limit 1 for key share)`

// `is true` makes PostgreSQL keep the IDs in a hashed set. Without it they would be joined, and an
// array would be searched linearly for every row.
const DELETE_DELIVERED = `
  delete from hf.outbox where ${IS_GIVEN}
    and (id in (select unnest($4::text[]))) is true`

const RECORD_FAILURES = `
  update hf.outbox set
    attempts = failure.attempts,
    last_error = failure.last_error,
    state_seq = nextval('hf.seq'),
    created_at = greatest(created_at, case when outbox.last_error is null then due_at end),
    due_at = case when failure.delay_ms is null then 'infinity'
      else clock_timestamp() + failure.delay_ms * interval '1 millisecond' end
  from unnest($2::smallint[], $3::bigint[], $4::text[], $5::float8[], $6::int[], $7::text[])
    as failure(partition, seq, last_error, delay_ms, attempts, id)
  -- No condition may match the primary key, or the planner could scan the whole edge.
  where ${IS_GIVEN} and outbox.id = failure.id and (outbox.seq = failure.seq) is true`
