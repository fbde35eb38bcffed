/**
 * Stores the events that wait on the work queue, in order per key (ADR 0102).
 *
 * The sender keeps them in its own database. That is the producer, or the consumer behind a broker.
 *
 * Invariants:
 *   only-first-event-is-unblocked: Of the waiting events with one ordering key, all but the first are `blocked`, and
 *     the first is not. A `failed` dead letter has given up its place, and does not count.
 *   adding-events-locks-the-edge: A transaction that adds events locks their edge, and one that ends events shares that
 *     lock. Otherwise an event could be blocked behind one that has just been deleted.
 *   events-enter-in-key-order: An event enters with or after the earlier ones of its key. It enters in the transaction
 *     that deletes it from the outbox, or before its broker is acknowledged.
 *   events-enter-the-queue-once: An event that waits already, or that an operator has skipped, does not enter again.
 *
 * Source: the sequenced dead-letter queue of Axon Framework, which also queues the later events of a key.
 */
import type { Database } from '../../db/database.ts'
import { inMs } from '../../db/sql-times.ts'
import { isHeldSql, isOwnedSql } from '../../db/bucket-fence.ts'
import { OPTIMIZATION_FENCE, withoutIndex } from '../../db/planner-hints.ts'
import { queryAllByIndex, queryByIndex } from '../../db/planner-settings.ts'
import { RANK_SQL } from '../../queue/tables.ts'
import type { Statement } from '../../db/connection.ts'
import { WAITING_KEY_SQL } from './tables.ts'
import { inboxId } from '../../transaction/inbox-id.ts'
import type { ClaimedItem, WorkTable } from '../../queue/kind.ts'
import { LEASE_MS_DEFAULT } from '../../queue/lease-duration.ts'
import {
  type Release,
  RELEASE_COLUMNS,
  RELEASE_SQL,
  toReleaseRow,
} from '../../queue/transitions.ts'
import { selectHeldAccounts } from '../../queue/crashes.ts'
import { isListed } from './scan-bounds.ts'
import { PAYLOAD_BYTES_SQL, type StoredEvent } from './stored-event.ts'

/** An event on the queue. */
export interface WaitingEvent extends StoredEvent {
  readonly seq: string
}

/**
 * An event that a worker has claimed. The worker sends one request for it, which can carry more events
 * (`takeAlong`).
 */
export interface ClaimedEvent extends ClaimedItem {
  readonly event: WaitingEvent
  readonly error: string | null
  /** When it became ready, as the database's text. */
  readonly readyAt: string
}

/**
 * An event that an attempt has not completed, and how it returns to the queue. An attempt reports only the first
 * such event of each ordering key, because the later ones stay blocked behind it (only-first-event-is-unblocked).
 */
export interface EventRelease {
  readonly event: StoredEvent
  readonly release: Release
}

/** A row of `hf.waiting_event` as a `WaitingEvent`. */
const EVENT_JSON = `json_build_object(
  'id', event_id, 'key', ordering_key, 'seq', seq::text, 'payload', payload, 'headers', headers,
  'bytes', ${PAYLOAD_BYTES_SQL},
  'ageMs', extract(epoch from clock_timestamp() - enqueued_at) * 1000)`

/** Describes `hf.waiting_event` to the work queue. */
export const WAITING_TABLE: WorkTable = {
  table: 'waiting_event',
  claimedColumns: { error: 'error', readyAt: 'ready_at', event: EVENT_JSON },
  isNeededSql: 'true',
}

/**
 * Matches the waiting events that hold an ordering key. The arguments are SQL expressions of an outer query.
 *
 * The index has only a hash of the edge and the key, so the second condition excludes collisions.
 */
export const hasKeySql = (edge: string, key: string): string =>
  `${WAITING_KEY_SQL} = hashtextextended(${edge} || ' ' || ${key}, 0)
    and (name, ordering_key) is not distinct from (${edge}, ${key})`

/**
 * Selects the ordering keys in the query `keys` that have waiting events.
 *
 * It looks for the newest event of each key. Events are deleted oldest first, so a scan from the other end
 * would have to pass the index entries of deleted rows.
 */
export const selectWaitingKeys = (edge: string, keys: string): string => `
  select unnest(array(
    select wanted
    from (${keys}) as keys(wanted)
    where wanted <> ''
      and (
        select 1
        from hf.waiting_event
        where ${hasKeySql(edge, 'wanted')}
        order by seq desc
        limit 1
      ) is not null
  ))`

/** Returns the SQL for the ID of the inbox row that records the first skip of an event. */
export const skipIdSql = (edge: string, id: string): string =>
  `hf.inbox_id('dead:' || ${edge}, ${id} || '/skip')`

/**
 * Locks the edges that a query selects, until the transaction ends (adding-events-locks-the-edge). The fixed order
 * prevents deadlocks.
 */
export const lockEdgesSql = (edges: string, mode: '' | '_shared' = ''): string => `
  select count(pg_advisory_xact_lock${mode}('hf.waiting_event'::regclass::oid::int, hashtext(edge)))
  from (
    select distinct edge
    from (${edges}) as given(edge)
    order by edge
  ) as edges`

const lockEdge = (edge: string, mode?: '_shared'): Statement => ({
  text: lockEdgesSql('select $1::text', mode),
  params: [edge],
  isPlannedOnce: true,
})

/**
 * Returns the statements that change one waiting event for each row of the relation `given`.
 *
 * `lookup` is the condition that finds the event for one such row. `change` builds the update or the delete.
 * It receives a condition that matches all of the events, and an expression for the `ctid` of one.
 * `changeParams` are numbered after `params`.
 *
 * The events are changed by `ctid`, because a join could be planned as a scan of the backlog. However, a
 * change by `ctid` skips a row that another transaction changes meanwhile. So the first statement locks the
 * rows, and the second one, whose snapshot is newer, finds them where they now are.
 */
export function withLockedRows(
  { given, lookup, params }: { given: string; lookup: string; params: readonly unknown[] },
  change: (isSelected: string, location: string) => string,
  changeParams: readonly unknown[] = [],
): Statement[] {
  const location = (lock = ''): string =>
    `(select ctid from hf.waiting_event where ${lookup} ${lock})`
  return [
    { text: `select count(${location('for update')}) from ${given}`, params, isPlannedOnce: true },
    {
      text: change(`ctid = any(array(select ${location()} from ${given}))`, location()),
      params: [...params, ...changeParams],
      isPlannedOnce: true,
    },
  ]
}

/**
 * Returns the statements that unblock the first event of some keys, which restores `only-first-event-is-unblocked`
 * after events were removed.
 *
 * `keys` is a query with `params`. Each of its rows has an edge, an ordering key, and a `seq` before which
 * the key has no events. `tried` has the IDs of events that `owner` has sent without success. Such an event
 * becomes `running` under that owner instead of `ready`, so that `releaseAll` can then record the attempt.
 */
export function readyFirstEvents(
  keys: string,
  params: readonly unknown[],
  { tried, owner }: { tried: readonly string[]; owner: string } = { tried: [], owner: '' },
): Statement[] {
  const isTried = `event_id = any($${params.length + 1}::text[])`
  return withLockedRows(
    {
      given: `(${keys}) as given(edge, wanted, from_seq)`,
      lookup: `${hasKeySql('edge', 'wanted')}
          and seq >= from_seq
        order by seq
        limit 1`,
      params,
    },
    (isSelected) => `
      update hf.waiting_event
      set wake_at = clock_timestamp(),
        status = case when ${isTried} then 'running' else 'ready' end,
        owner = case when ${isTried} then $${params.length + 2}::text end
      where ${isSelected}
        and ${withoutIndex(`status = 'blocked'`)}`,
    [tried, owner],
  )
}

/** Returns the statements that unblock the next event of each key, after `events` have given up their places. */
function readyAfter(
  edge: string,
  events: readonly (StoredEvent & { readonly seq?: string })[],
  adopted?: Parameters<typeof readyFirstEvents>[2],
): Statement[] {
  // The events are in order, so the map keeps the last one of each key.
  const seqs = new Map(events.map(({ key, seq = '0' }) => [key, seq]))
  seqs.delete('')
  if (seqs.size === 0) return []
  const keys = 'select $1::text, * from unnest($2::text[], $3::bigint[])'
  return readyFirstEvents(keys, [edge, [...seqs.keys()], [...seqs.values()]], adopted)
}

/** Returns the statements that release events which `owner` still holds. */
function releaseAll(edge: string, owner: string, endings: readonly EventRelease[]): Statement[] {
  if (endings.length === 0) return []
  const rows = endings.map(({ event, release }) => ({
    wanted: inboxId(edge, event.id),
    ...toReleaseRow(release),
  }))
  // $1 is the edge, $2 is `rows` as JSON, and $3 is the owner.
  const given = `json_to_recordset($2::text::json) as given(wanted uuid, ${RELEASE_COLUMNS})`
  const lookup = `(name, tenant, id) = ($1, '', wanted) and owner = $3`
  const skipped = endings.filter(({ release }) => release.status === 'failed')
  return [
    ...withLockedRows(
      { given, lookup, params: [edge, JSON.stringify(rows), owner] },
      (_, location) => `
        update hf.waiting_event
        set ${RELEASE_SQL}
        from (
          select *, ${location} as location
          from ${given}
          ${OPTIMIZATION_FENCE}
        ) as ending
        where ctid = location`,
    ),
    // A `failed` dead letter gives up its place (only-first-event-is-unblocked). If it has just left the outbox, it
    // still has its `seq` from there. That is lower than its `seq` on the queue, so the search for the next event can
    // start at it.
    ...readyAfter(
      edge,
      skipped.map(({ event }) => event),
    ),
  ]
}

/** Deletes the delivered events of a request, and releases the others. @throws HF_DB_* */
export async function settle(
  database: Database,
  { name: edge, owner }: ClaimedItem,
  done: readonly WaitingEvent[],
  endings: readonly EventRelease[],
): Promise<void> {
  const deleted = {
    given: 'unnest($2::uuid[]) as given(wanted)',
    lookup: `(name, tenant, id) = ($1, '', wanted)`,
    params: [edge, done.map(({ id }) => inboxId(edge, id))],
  }
  await queryAllByIndex(database, [
    lockEdge(edge, '_shared'),
    ...(done.length === 0
      ? []
      : withLockedRows(deleted, (isDone) => `delete from hf.waiting_event where ${isDone}`)),
    ...readyAfter(edge, done, { tried: endings.map(({ event }) => event.id), owner }),
    ...releaseAll(edge, owner, endings),
  ])
}

/** The owner of an event between its insert and its release, which are in one transaction. */
const FIRST_ATTEMPT = 'first attempt'

/** The length to which the name of an account is cut, so that it fits into an index entry. */
const ACCOUNT_LENGTH_MAX = 400

/**
 * Returns the statement that adds events to the queue. `incoming` defines the common table expression of that name,
 * which has the events, and their order in the column `place`.
 *
 * - $1: the edge.
 * - $2: the IDs of the events whose first attempt has failed. They enter as `running`, for `releaseAll`.
 *
 * If an event is on the queue already, the statement locks its row. That makes this commit wait until the row is
 * replicated (replay-locks-the-earlier-claim in `core/transaction/inbox.ts`).
 */
const insertSql = (incoming: string): string => `
  with ${incoming},
  fresh as materialized (
    -- The incoming events that are not on the queue yet (events-enter-the-queue-once), each once, numbered within their
    -- ordering key.
    select *, row_number() over (partition by key order by place) as position
    from (
      select distinct on (id) *, hf.inbox_id($1, id) as row_id
      from incoming
      order by id, place
    ) as one
    where (
      select 1
      from hf.waiting_event
      where (name, tenant, id) = ($1, '', row_id)
      for key share
    ) is null
  )
  insert into hf.waiting_event (
    name, tenant, id, event_id, ordering_key,
    account, key,
    payload, headers, enqueued_at, bucket, status,
    owner, wake_at
  )
  select $1, '', row_id, id, key,
    left(coalesce(headers ->> 'account', ''), ${ACCOUNT_LENGTH_MAX}), coalesce(headers ->> 'event', ''),
    payload, headers, created_at, bucket, status,
    case status when 'running' then '${FIRST_ATTEMPT}' end, case when status <> 'blocked' then clock_timestamp() end
  from fresh,
    lateral (
      -- An event is blocked if its key has an earlier one, in this batch or on the queue
      -- (only-first-event-is-unblocked).
      select case
        when key <> '' and position > 1
          or key in (${selectWaitingKeys('$1::text', 'select key from fresh where position = 1')}) then 'blocked'
        when id in (select unnest($2::text[])) then 'running'
        else 'ready'
      end as status
      ${OPTIMIZATION_FENCE}
    ) as state
  order by place`

/** Locks rows of the outbox. $1 is the edge, and $2 and $3 have the partition and the `seq` of each row. */
const LOCK_OUTBOX_ROWS = `
  select count(*)
  from unnest($2::smallint[], $3::bigint[]) as given(partition, seq),
    lateral (
      select
      from hf.outbox
      where (edge, partition, seq) = ($1, given.partition, given.seq)
      for update
    ) as locked`

/**
 * Moves events from the outbox to the queue. $1 and $2 are those of `insertSql`, and $3, $4 and $5 have the
 * partition, the `seq` and the ID of each event.
 *
 * The IDs are compared because a `seq` can belong to another event after a failover (outcome-reaches-only-its-row in
 * `reader.ts`).
 */
const MOVE = insertSql(`incoming as (
    -- Take the events out of the outbox (events-enter-in-key-order).
    delete from hf.outbox
    where ${isListed('select $1::text, * from unnest($3::smallint[], $4::bigint[])')}
      and ${withoutIndex('id in (select unnest($5::text[]))')}
    returning seq as place, id, key, payload, headers, greatest(created_at, due_at) as created_at, bucket
  )`)

/** Adds events from a broker. $1 and $2 are those of `insertSql`, and $3 is a JSON array of `StoredEvent`. */
const ENQUEUE = insertSql(`incoming as (
    -- The received events, except those that an operator has skipped (events-enter-the-queue-once).
    select ordinality as place, id, key, coalesce(payload, 'null') as payload, headers,
      ${inMs('-"ageMs"')} as created_at, -1 as bucket
    from rows from (
      json_to_recordset($3::text::json) as (id text, key text, payload jsonb, headers jsonb, "ageMs" float8)
    ) with ordinality as given
    where (select 1 from hf.inbox where id = ${skipIdSql('$1::text', 'given.id')}) is null
  )`)

/** Runs a statement from `insertSql`, and records the failed first attempts in the same transaction. */
async function insert(
  database: Database,
  edge: string,
  endings: readonly EventRelease[],
  { text, params = [] }: Statement,
  before: readonly Statement[] = [],
): Promise<void> {
  const tried = endings.map(({ event }) => event.id)
  await queryAllByIndex(database, [
    ...before,
    lockEdge(edge),
    { text, params: [edge, tried, ...params], isPlannedOnce: true },
    ...releaseAll(edge, FIRST_ATTEMPT, endings),
  ])
}

/**
 * Moves rows from the outbox to the queue. The rows are locked first, for the reason in `withLockedRows`.
 *
 * @throws HF_DB_*
 */
export async function moveToQueue(
  database: Database,
  edge: string,
  rows: readonly (WaitingEvent & { readonly partition: number })[],
  endings: readonly EventRelease[],
): Promise<void> {
  const places = [rows.map(({ partition }) => partition), rows.map(({ seq }) => seq)]
  await insert(
    database,
    edge,
    endings,
    { text: MOVE, params: [...places, rows.map(({ id }) => id)] },
    [{ text: LOCK_OUTBOX_ROWS, params: [edge, ...places], isPlannedOnce: true }],
  )
}

/** Adds events from a broker to the queue. @throws HF_DB_* */
export async function enqueueReceived(
  database: Database,
  edge: string,
  events: readonly StoredEvent[],
  endings: readonly EventRelease[],
): Promise<void> {
  await insert(database, edge, endings, { text: ENQUEUE, params: [JSON.stringify(events)] })
}

/**
 * Returns the ordering keys that have waiting events, and the IDs of the events that wait or were skipped.
 *
 * - $1: the edge.
 * - $2: the ordering keys to look for.
 * - $3, $4, $5: for each event, its ID, the ID of its row on the queue, and the ID of the inbox row of its skip.
 */
const FIND_WAITING = `
  select array(${selectWaitingKeys('$1::text', 'select unnest($2::text[])')}) as keys,
    array(
      select event_id
      from unnest($3::text[], $4::uuid[], $5::uuid[]) as given(event_id, row_id, skip_id)
      where (select 1 from hf.waiting_event where (name, tenant, id) = ($1, '', row_id)) is not null
        or (select 1 from hf.inbox where id = skip_id) is not null
    ) as ids`

/**
 * Returns the events from a broker that are known already (events-enter-the-queue-once), or whose keys have waiting
 * events. Returns `undefined` if `precondition` selects no row.
 *
 * @throws HF_DB_*
 */
export async function findWaiting<Event extends StoredEvent>(
  database: Database,
  edge: string,
  events: readonly Event[],
  precondition?: Statement,
): Promise<ReadonlySet<Event> | undefined> {
  const ids = events.map(({ id }) => id)
  const params = [
    edge,
    [...new Set(events.map(({ key }) => key))],
    ids,
    ids.map((id) => inboxId(edge, id)),
    ids.map((id) => inboxId(`dead:${edge}`, `${id}/skip`)),
  ]
  const statement = { text: FIND_WAITING, params, isPlannedOnce: true }
  const [result, checked] = await queryAllByIndex(database, [
    statement,
    ...(precondition ? [precondition] : []),
  ])
  if (checked?.rows.length === 0) return undefined
  // The query determines the row type.
  const found = result?.rows[0] as { keys: string[]; ids: string[] } | undefined
  const [keys, known] = [new Set(found?.keys), new Set(found?.ids)]
  return new Set(events.filter(({ key, id }) => keys.has(key) || known.has(id)))
}

/** Counts the waiting events of an edge, up to `max`. @throws HF_DB_* */
export async function countWaiting(database: Database, edge: string, max: number): Promise<number> {
  const text = `
    select count(*)::int as count
    from (select from hf.waiting_event where name = $1 limit $2) as each`
  const statement = { text, params: [edge, max], isPlannedOnce: true }
  return (await queryByIndex<{ count: number }>(database, statement)).rows[0]?.count ?? 0
}

/**
 * Leases more events for the request of a claimed event. It returns no payloads, because it holds locks
 * (claim-responses-are-small in `claim.sql`).
 *
 * - $1, $2, $3: the edge, the account and the type of the claimed event. The column `key` holds the type.
 * - $4: when the claimed event became ready.
 * - $5, $6: how many more events and bytes the request can carry.
 * - $7: the owner of the claim.
 */
const TAKE_ALONG = `
  with ready as materialized (
    -- Lock the next ready events of the same account and type. Events that have crashed a worker are left out.
    select ctid as location, ${PAYLOAD_BYTES_SQL} as bytes
    from hf.waiting_event
    where name = $1
      and status = 'ready'
      and account = $2
      and ${RANK_SQL} = 0
      and key = $3
      and wake_at >= $4::text::timestamptz
      and ${isOwnedSql()}
    order by wake_at, id
    limit $5
    for no key update skip locked
  )
  -- Lease as many of them as the limit on bytes allows.
  update hf.waiting_event
  set status = 'running', owner = $7, started_at = clock_timestamp(), wake_at = ${inMs(`${LEASE_MS_DEFAULT}`)}
  where ctid = any(array(
      select location
      from (select *, sum(bytes) over (rows unbounded preceding) as total from ready) as each
      where total <= $6
    ))
    and ${isHeldSql()}
  returning tenant, id`

/**
 * Selects the events that `TAKE_ALONG` has leased, and those that are blocked behind them or the claimed event.
 *
 * - $1, $2: the edge and the account of the claimed event.
 * - $3, $4: its ordering key and its `seq`.
 * - $5, $6, $7: as in `TAKE_ALONG`.
 * - $8: the rows of `TAKE_ALONG`, as JSON.
 */
const READ_ALONG = `
  with taken as materialized (
    select event.*
    from json_to_recordset($8::text::json) as given(tenant text, id uuid),
      lateral (
        select *
        from hf.waiting_event
        where (name, tenant, id) = ($1, given.tenant, given.id)
          and owner = $7
        ${OPTIMIZATION_FENCE}
      ) as event
  ),
  room as materialized (
    -- What the request can still carry. The keys of the taken events and of the claimed one get equal shares.
    select $5 - count(*) as events,
      ceil(($5 - count(*)) / (count(*) + 1.0))::bigint as per_key,
      $6 - coalesce(sum(${PAYLOAD_BYTES_SQL}), 0) as bytes
    from taken
  ),
  held as materialized (
    -- The other accounts whose events have to wait because of crashes (crashes-per-account-are-bounded in crashes.ts).
    select account
    from (${selectHeldAccounts('waiting_event')}) as each
    where name = $1
      and account <> $2
  ),
  later as (
    -- The events that are blocked behind those first events. They stay blocked, because the lease of the first
    -- event covers its key. Every limit cuts them off in the order of seq, so no key is sent with a gap.
    select *, sum(${PAYLOAD_BYTES_SQL}) over (order by seq) as total
    from (
        select ordering_key, seq from taken
        union all
        select $3::text, $4::bigint
      ) as first(wanted, after_seq),
      lateral (
        -- Stop at the first event that belongs to a held account or to another shard.
        select *, bool_and(account not in (select account from held) and ${isOwnedSql()})
          over (order by seq) as may_send
        from (
          select *
          from hf.waiting_event
          where ${hasKeySql('$1::text', 'wanted')}
            and seq > after_seq
          order by seq
          limit (select per_key from room)
        ) as own
      ) as next
    where may_send
    order by seq
    limit (select events from room)
  )
  select seq, ${EVENT_JSON} as event
  from taken
  union all
  select seq, ${EVENT_JSON}
  from later
  where total <= (select bytes from room)
  order by seq`

/**
 * Returns more events to send in the same request as a claimed event: untried events of its account and type,
 * and the events that are blocked behind any of them, whatever their accounts are.
 *
 * The untried events are leased to the same owner. Those leases are never renewed, because a lease lasts
 * longer than a request.
 *
 * @throws HF_DB_*
 */
export async function takeAlong(
  database: Database,
  { name, account, key, readyAt, owner, event }: ClaimedEvent,
  room: { readonly events: number; readonly bytes: number },
): Promise<readonly WaitingEvent[]> {
  const shared = [room.events, room.bytes, owner]
  const taken = await queryByIndex(database, {
    text: TAKE_ALONG,
    params: [name, account, key, readyAt, ...shared],
    isPlannedOnce: true,
  })
  if (taken.rows.length === 0 && event.key === '') return []
  const { rows } = await queryByIndex<{ event: WaitingEvent }>(database, {
    text: READ_ALONG,
    params: [name, account, event.key, event.seq, ...shared, JSON.stringify(taken.rows)],
    isPlannedOnce: true,
  })
  return rows.map((row) => row.event)
}
