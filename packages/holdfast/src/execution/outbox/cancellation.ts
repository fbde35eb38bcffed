/**
 * Cancels delayed events.
 *
 * The relay reads the outbox without locks, so deleting an event's outbox rows is not enough: the
 * relay may have read them already. A cancelable event therefore also has one row in
 * `hf.cancelable_event`. A cancellation and the relay both try to delete that row, and only one of
 * them can.
 *
 * Invariants:
 *   Z1. A cancellation deletes that row and the outbox rows of all subscribers together.
 *   Z2. The relay sends a cancelable event only after it has seen, in one snapshot, that the row is
 *       gone and the outbox rows are not. By Z1, no cancellation can succeed after that.
 *   Z3. The relay never waits for a cancellation. Until that transaction ends, it holds back only
 *       the event and the later events with the same ordering key.
 *
 * Rejected alternative: canceling only while `due_at` is in the future. The transaction could
 * commit after that time, and the clock can jump (ADR 0039).
 */
import type { Database, Statement } from '../../db/index.ts'
import type { SqlExecutor } from '../../model/index.ts'

/** An event that is written together with a row in `hf.cancelable_event`. */
export interface CancelableEvent {
  readonly id: string
  readonly event: string
  readonly cancelId: string
  readonly dueAt: string
}

/** Extends the insert of outbox rows, so that it also makes `events` cancelable. */
export function withCancelable(insert: Statement, events: readonly CancelableEvent[]): Statement {
  if (events.length === 0) return insert
  const params = [...(insert.params ?? []), JSON.stringify(events)]
  const text = `with registered as (
    -- Give each cancelable event the row that a cancellation and the relay compete for.
    insert into hf.cancelable_event (id, event, cancel_id, due_at)
    select *
    from jsonb_to_recordset($${params.length}::text::jsonb)
      as given(id text, event text, "cancelId" text, "dueAt" timestamptz)
  )
  ${insert.text}`
  return { text, params }
}

/** The result of a cancellation. */
export interface Canceled {
  readonly count: number
  /** The edge of each outbox row that was deleted. */
  readonly edges: readonly string[]
}

/** Cancels the stored events with this name and ID that no relay has started to send (Z1). */
export async function cancelStored(
  tx: SqlExecutor,
  event: string,
  cancelId: string,
): Promise<Canceled> {
  // The edges are joined because SQL clients differ in how they return arrays.
  const { rows } = await tx.query<{ count: number; edges: string | null }>(CANCEL, [
    event,
    cancelId,
  ])
  return { count: rows[0]?.count ?? 0, edges: rows[0]?.edges?.split(',') ?? [] }
}

/** The parts of a fetched outbox row that decide whether it can be sent. */
interface FetchedRow {
  readonly id: string
  readonly key: string
  readonly headers: { readonly cancelable?: true }
}

/**
 * Ends the period in which the fetched events can be canceled, and returns those that may be sent
 * (Z2, Z3).
 */
export async function claimForDelivery<Row extends FetchedRow>(
  database: Database,
  rows: readonly Row[],
): Promise<readonly Row[]> {
  const ids = rows.filter(({ headers }) => headers.cancelable).map(({ id }) => id)
  if (ids.length === 0) return rows
  const [, result] = await database.queryAll([
    { text: CLAIM, params: [ids] },
    { text: SELECT_CLAIMED, params: [ids] },
  ])
  // The query determines the row type.
  const found = (result?.rows ?? []) as readonly { readonly id: string }[]
  const claimed = new Set(found.map(({ id }) => id))
  const heldKeys = new Set<string>()
  return rows.filter(({ id, key, headers }) => {
    const isHeld = heldKeys.has(key) || (headers.cancelable === true && !claimed.has(id))
    if (isHeld && key !== '') heldKeys.add(key)
    return !isHeld
  })
}

const PURGE_ROWS_MAX = 1_000

/**
 * Deletes some rows of past events that no relay will send, because they had no subscriber or were
 * purged. Returns true if there may be more.
 */
export async function purgeCancelable(database: Database): Promise<boolean> {
  const { rowCount } = await database.query(PURGE)
  return rowCount === PURGE_ROWS_MAX
}

/** The condition of the index `outbox_cancelable`. */
const IS_CANCELABLE = `headers -> 'cancelable' is not null`

/** Cancels the events with the name $1 and the cancel ID $2. */
const CANCEL = `
  with canceled as (
    -- Take the events that no relay has claimed yet.
    delete from hf.cancelable_event
    where event = $1
      and cancel_id = $2
    returning id
  ),
  removed as (
    -- Remove their outbox rows for all subscribers (Z1).
    delete from hf.outbox
    where ${IS_CANCELABLE}
      and id = any(array(select id from canceled))
    returning edge
  )
  select (select count(*)::int from canceled) as count,
    (select string_agg(edge, ',') from removed) as edges`

/** Claims the events with the IDs $1 for delivery. It skips those that a cancellation has locked (Z3). */
const CLAIM = `
  delete from hf.cancelable_event
  where id = any(array(
    select id
    from hf.cancelable_event
    where id = any($1::text[])
    for update skip locked
  ))`

/**
 * Selects those of the IDs $1 whose events are claimed and still in the outbox (Z2).
 *
 * Another relay may have made the claim. The lock makes this commit wait until a synchronous
 * standby has that claim too (`AWAIT_STANDBY` in `reader.ts`).
 */
const SELECT_CLAIMED = `
  select id
  from hf.outbox
  where ${IS_CANCELABLE}
    and id = any($1::text[])
    and not exists (select from hf.cancelable_event open where open.id = outbox.id)
  for key share skip locked`

const PURGE = `
  delete from hf.cancelable_event
  where id = any(array(
    select id
    from hf.cancelable_event open
    where due_at < (select clock_timestamp())
      and not exists (select from hf.outbox where ${IS_CANCELABLE} and outbox.id = open.id)
    order by due_at
    limit ${PURGE_ROWS_MAX}
    for update skip locked
  ))`
