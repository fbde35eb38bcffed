/**
 * Erases events that have not been delivered. The conditions refer to a row of the outbox or of the waiting events.
 *
 * Invariant:
 *   erased-events-count-as-consumed: An erased event gets the inbox row that its subscription would write. A copy that
 *     a relay has read, or that a broker delivers again, is then a duplicate. If a handler holds that row, the erasure
 *     waits for its transaction.
 */
import type { Executor } from '../../db/connection.ts'
import { lockEdgesSql, readyFirstEvents } from '../../events/outbox/waiting.ts'

const PRINCIPAL_SQL = `decode(rpad(
  translate(headers->>'principal', '-_', '+/'), (length(headers->>'principal') + 3) / 4 * 4, '='
), 'base64')`

/** True for a row of `hf.waiting_event` that nothing will deliver. A parked one may wait for a time or a release. */
export const IS_DEAD_LETTER_SQL = `(status = 'failed'
  or status = 'parked' and wake_at is null and error_code is distinct from 'HF_DB_RESTORED')`

/** The tenant of an event, or an empty string. The `account` of a principal without a tenant is that user. */
export const EVENT_TENANT_SQL: string = `(case
  when headers->'tenant' is not null then headers->>'tenant'
  when headers->'account' is null then ''
  when position('"tenant":'::bytea in ${PRINCIPAL_SQL}) > 0 then headers->>'account'
  else ''
end)`

/** The ID of the inbox row of an event with the columns `edge` and `event_id`. */
export const CLAIM_ID_SQL = `hf.inbox_id('event:' || edge, event_id)`

/** Returns the statement for erased-events-count-as-consumed. `events` selects `edge`, `event_id` and `bucket`. */
export const markConsumedSql = (events: string): string => `
  insert into hf.inbox (id, kind, bucket)
  select ${CLAIM_ID_SQL}, hf.inbox_kind('event'), bucket
  from (${events}) as event
  on conflict do nothing`

/** Returns the query of `markConsumedSql` for the waiting events that meet a condition. */
export const selectWaitingSql = (condition: string): string => `
  select name as edge, event_id, bucket
  from hf.waiting_event
  where ${condition}`

/**
 * Returns the statement that must precede any lock on these waiting events (adding-events-locks-the-edge in
 * `waiting.ts`). No event waits behind one without an ordering key, so those hold up no edge.
 */
export const lockWaitingEdgesSql = (condition: string): string =>
  lockEdgesSql(`select name from hf.waiting_event where ordering_key <> '' and ${condition}`)

/** Deletes waiting events, unblocks the events behind them, and returns their number. */
export async function deleteWaiting(
  executor: Executor,
  condition: string,
  params: readonly string[],
): Promise<number> {
  const text = `
    with deleted as (
      delete from hf.waiting_event
      where ${condition}
      returning name, ordering_key
    )
    select count(*)::text as count,
      (json_agg(distinct array[name, ordering_key collate "C"]) filter (where ordering_key <> ''))::text as keys
    from deleted`
  const [row] = (await executor.query<{ count: string; keys: string | null }>(text, params)).rows
  if (typeof row?.keys === 'string') {
    const keys =
      'select pair->>0, pair->>1, 0 from json_array_elements($1::text::json) as pairs(pair)'
    for (const each of readyFirstEvents(keys, [row.keys]))
      await executor.query(each.text, each.params)
  }
  return Number(row?.count)
}
