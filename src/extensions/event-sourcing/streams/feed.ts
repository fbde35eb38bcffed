/**
 * Serves the history of all streams of one kind to a follower, in the order of the primary key.
 *
 * The order depends on no transaction ID or sequence, so a position stays valid after a restore.
 *
 * Invariants:
 *   pages-need-active-subscriptions: A page is served only if the caller's subscriptions were active before it was
 *     read. Every event that the page misses is therefore delivered (active-subscriptions-miss-no-event in
 *     `core/events/outbox/subscriptions.ts`).
 *   feed-serves-only-subscribed-payloads: A caller receives only payloads of the events that it subscribes to.
 *   feed-is-scoped-to-tenant: A request that has a tenant receives only that tenant's events.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { entryPointOf } from '../../../services/model/tenancy.ts'
import {
  type HistoryEntry,
  type HistoryPage,
  type HistoryRequest,
  isHistoryQuery,
} from '../declarations/stream-history.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Stream } from '../declarations/stream.ts'
import { currentContext } from '../../../core/telemetry/context.ts'
import { currentTenant, invalidUse } from './arguments.ts'
import { PAGE_BYTES_MAX, type StreamTransaction } from './store.ts'
import { EVENT_COLUMNS, type EventRow } from './stored-event.ts'

/** Together with `PAGE_BYTES_MAX`, this keeps a page within the size limit of a response. */
const ENTRIES_MAX = 200

const BEGINNING = { tenant: '', streamId: '', version: 0 }

/** Returns one page. @throws HF_STREAM_NOT_SUBSCRIBED, HF_STREAM_INVALID (effect none) */
export async function readFeed(
  service: Service,
  tx: StreamTransaction,
  stream: Stream,
  { types, after = BEGINNING, isSingleStream = false }: HistoryRequest,
): Promise<HistoryPage> {
  const { operation = '', caller = '' } = currentContext() ?? {}
  // Any other query could have a public route, which would expose the streams of all tenants.
  if (!isHistoryQuery(service.contract['~contract'].operations[entryPointOf(operation, service)]))
    throw invalidUse(stream, '`feed` can only implement a query that `streamHistory` declares')
  const tenant = currentTenant(service, stream)
  const foreign = types.find((type) => !stream.events.some(({ name }) => name === type))
  if (foreign !== undefined) throw invalidUse(stream, `it has no event '${foreign.slice(0, 63)}'`)
  await assertSubscribed(tx, service.name, caller, types)
  const only = isSingleStream ? [after.tenant, after.streamId] : [null, null]
  const start = [after.tenant, after.streamId, after.version]
  const [result] = await tx.frameworkQueryAll<EventRow & { readonly found: number }>([
    { text: SELECT, params: [stream.name, ...start, ...only, tenant === '' ? null : tenant] },
  ])
  const rows = result?.rows ?? []
  const found = rows[0]?.found ?? 0
  return {
    entries: rows.map((row) => toEntry(row, types)),
    isLast: found < ENTRIES_MAX && rows.length === found,
  }
}

/** Reads the table, because the view can be newer than the transaction's snapshot (pages-need-active-subscriptions). */
async function assertSubscribed(
  tx: StreamTransaction,
  owner: string,
  caller: string,
  types: readonly string[],
): Promise<void> {
  const [result] = await tx.frameworkQueryAll<{ readonly event: string }>([
    { text: 'select event from hf.subscription where edge = $1', params: [`${owner}>${caller}`] },
  ])
  const active = new Set(result?.rows.map(({ event }) => event))
  const missing = types.find((type) => !active.has(`${owner}.${type}`))
  if (missing === undefined && active.size > 0) return
  throw new HoldfastError('HF_STREAM_NOT_SUBSCRIBED', {
    detail: `'${caller}' has no active subscription to ${missing === undefined ? `'${owner}'` : `${owner}.${missing}`}`,
  })
}

function toEntry(row: EventRow, types: readonly string[]): HistoryEntry {
  const { tenant, streamId, version, id, type, payloadVersion, recordedAtMs } = row
  if (!types.includes(type)) return { tenant, streamId, version }
  const payload: unknown = JSON.parse(row.payload)
  return { tenant, streamId, version, event: { id, type, payload, payloadVersion, recordedAtMs } }
}

const SELECT = `
  select ${EVENT_COLUMNS}, found from (
    select *, (count(*) over ())::int as found, row_number() over in_order as place,
      sum(payload_bytes) over in_order as bytes
    from (
      select * from hf.stream_event
      where stream = $1 and (tenant, stream_id, version) > ($2, $3, $4)
        and ($5::text is null or tenant = $5 and stream_id = $6 and version > $4)
        and ($7::text is null or tenant = $7)
      order by tenant, stream_id, version limit ${ENTRIES_MAX}) as following
    window in_order as (order by tenant, stream_id, version)) as e
  where place = 1 or bytes <= ${PAGE_BYTES_MAX}
  order by place`
