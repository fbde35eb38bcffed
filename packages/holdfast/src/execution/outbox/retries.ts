/**
 * Reads the outbox rows that have failed or were deferred, one flow at a time.
 *
 * Invariant: the cost of a query does not depend on how many rows other flows have.
 *
 * The index is ordered by flow, so a scan cannot start at the watermark. It compares the watermark
 * with each index entry instead, and so does not visit the rows of earlier failures.
 */
import {
  type Database,
  isOwnedSql,
  OUTBOX_FLOW,
  OUTBOX_RETRY_AT,
  OUTBOX_STATE_SEQ,
  queryWithRelaySettings,
} from '../../db/index.ts'
import {
  COLUMNS,
  FETCH_BYTES_MAX,
  keepSendable,
  NOW,
  type OutboxHeaders,
  type OutboxRow,
  type PartitionGroup,
  RETURNED_COLUMNS,
} from './reader.ts'
import { partitionsOf } from './partition.ts'
import { noWatermark, type WatermarkLookup } from './scan-bounds.ts'

/** The events of one type that were emitted for one tenant or user, or for none. */
export interface Flow {
  /** Identifies the flow within its edge. */
  readonly name: string
  readonly event: string
}

/** Returns the flow of a message. `OUTBOX_FLOW` computes the same name. */
export function flowOf({ event, account = '' }: Pick<OutboxHeaders, 'event' | 'account'>): Flow {
  return { name: `${event} ${account}`, event }
}

/** The number of flows that one search examines. */
const SEARCHED_MAX = 256

/**
 * Returns the flows with due rows among the next ones after the flow named `after`. `continuesAfter`
 * is absent if the search has reached the last flow.
 */
export async function findDueFlows(
  database: Database,
  edge: string,
  after: string,
  watermarkOf: WatermarkLookup = noWatermark,
): Promise<{ readonly due: readonly Flow[]; readonly continuesAfter: string | undefined }> {
  const params = [edge, after, lowestWatermark(edge, watermarkOf)]
  const statement = { text: SELECT_FLOWS, params, isPlannedOnce: true }
  const [result] = await queryWithRelaySettings(database, [statement])
  // The query determines the row type.
  const rows = (result?.rows ?? []) as readonly (Flow & { readonly isDue: boolean })[]
  const due = rows.filter(({ isDue }) => isDue).map(({ name, event }) => ({ name, event }))
  return { due, continuesAfter: rows[SEARCHED_MAX - 1]?.name }
}

/**
 * Fetches due rows of a flow: up to `limit` each of the newest and the oldest that were never tried,
 * and of those that have failed. The newest find a valid event behind any number of failing ones.
 */
export async function fetchRetries(
  database: Database,
  group: PartitionGroup,
  flow: Flow,
  limit: number,
  watermarkOf: WatermarkLookup = noWatermark,
): Promise<readonly OutboxRow[]> {
  const params = [
    `${group.edge} ${flow.name}`,
    group.partitions,
    limit,
    lowestWatermark(group.edge, watermarkOf),
  ]
  const statement = { text: FETCH_RETRIES, params, isPlannedOnce: true }
  const [result] = await queryWithRelaySettings(database, [statement])
  // The query determines the row type.
  const rows = (result?.rows ?? []) as readonly (OutboxRow & { readonly isReplicated: boolean })[]
  const distinct = [...new Map(rows.map((row) => [row.seq, row])).values()]
  return keepSendable(database, group, distinct, rows[0]?.isReplicated === true)
}

function lowestWatermark(edge: string, watermarkOf: WatermarkLookup): string {
  const all = partitionsOf(edge).map((each) => BigInt(watermarkOf(each).retry))
  return String(all.reduce((lowest, each) => (each < lowest ? each : lowest)))
}

const selectNextFlow = (after: string): string => `
  select ${OUTBOX_FLOW} from hf.outbox
  where ${OUTBOX_FLOW} > ${after} and ${OUTBOX_FLOW} < $1::text || '!' and ${OUTBOX_STATE_SEQ} >= $3
  order by 1 limit 1`

// A loose index scan: each step reads one index entry of the next flow.
const SELECT_FLOWS = `
  with recursive found (flow) as (
    select (${selectNextFlow(`$1::text || ' ' || $2::text`)})
    union all
    select (${selectNextFlow('found.flow')}) from found where flow is not null)
  select substr(flow, length($1) + 2) as name, split_part(flow, ' ', 2) as event,
    (select 1 from hf.outbox where ${OUTBOX_FLOW} = found.flow and ${OUTBOX_RETRY_AT} <= ${NOW}
      and ${OUTBOX_STATE_SEQ} >= $3 limit 1) is not null as "isDue"
  from found where flow is not null limit ${SEARCHED_MAX}`

const IS_UNTRIED = `${OUTBOX_RETRY_AT} = '-infinity'`
const IS_TRIED_AND_DUE = `${OUTBOX_RETRY_AT} > '-infinity' and ${OUTBOX_RETRY_AT} <= ${NOW}`

const selectDue = (condition: string, direction: 'asc' | 'desc'): string => `
  select *, sum(bytes) over (rows unbounded preceding) - bytes as ahead from (
    select partition, ${COLUMNS} from hf.outbox
    where ${OUTBOX_FLOW} = $1 and ${condition} and ${OUTBOX_STATE_SEQ} >= $4
      and partition = any($2::smallint[]) and ${isOwnedSql()}
    order by ${OUTBOX_RETRY_AT} ${direction}, seq ${direction} limit $3) as some_rows`

const FETCH_RETRIES = `
  select ${RETURNED_COLUMNS}, current_setting('synchronous_standby_names') <> '' as "isReplicated"
  from (${selectDue(IS_UNTRIED, 'desc')} union all ${selectDue(IS_UNTRIED, 'asc')} union all ${selectDue(IS_TRIED_AND_DUE, 'asc')}) as due
  where ahead < ${FETCH_BYTES_MAX}
  order by due.seq`
