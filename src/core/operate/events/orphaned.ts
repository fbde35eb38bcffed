/**
 * Finds and discards orphaned events, which are addressed to a subscriber that the system no longer
 * has.
 *
 * When a service is renamed or unsubscribes, existing outbox rows keep the old edge name. The relay
 * only knows the current edges, so without this check those rows would never be sent or noticed.
 *
 * Invariants:
 *   orphaned-events-await-an-operator: Orphaned events are left alone until an operator decides, because processes of
 *     the previous release still deliver them during a rolling deploy.
 *   orphan-check-cost-is-bounded: The check costs one index lookup per edge, plus a count of at most COUNT_MAX rows per
 *     unknown edge.
 */
import type { Database } from '../../db/database.ts'
import { queryWithRelaySettings } from '../../db/planner-settings.ts'
import type { Statement } from '../../db/connection.ts'
import {
  applyBatch,
  AUDITED_COLUMNS,
  buildAuditInsert,
  type Decision,
  decisionAuditStatement,
} from '../../events/dead-letters.ts'
import type { Work } from '../../runtime/work.ts'

/** The pending events of an edge that the system no longer has. */
export interface OrphanedEvents {
  /** The former edge name, such as `orders>inventory`. */
  readonly edge: string
  /** The number of events, capped at 1,000,000. */
  readonly events: number
  /** The age of the oldest event, in milliseconds. */
  readonly oldestMs: number
}

const COUNT_MAX = 1_000_000

/**
 * Returns a service's orphaned events by edge. An edge is omitted until its oldest event is a
 * minute old, because another release may still deliver it.
 */
export async function findOrphanedEvents(
  database: Database,
  { eventEdges }: Pick<Work, 'eventEdges'>,
): Promise<readonly OrphanedEvents[]> {
  const params = [eventEdges.map(({ name }) => name)]
  const [found] = await queryWithRelaySettings(database, [{ text: SELECT_ORPHANED, params }])
  // The query determines the row type.
  return (found?.rows ?? []) as readonly OrphanedEvents[]
}

const selectOrphaned = (table: string, edge: string, since: string): string => `(
  with recursive found as (
    select min(${edge}) as wanted from hf.${table}
    union all
    select (select min(${edge}) from hf.${table} where ${edge} > wanted) from found where wanted is not null)
  select wanted collate "C" as edge, since from found, lateral (
    select ${since} as since from hf.${table} where ${edge} = wanted limit ${COUNT_MAX}) as each
  where wanted <> all($1::text[]))`

const SELECT_ORPHANED = `
  select edge, count(*)::int as events, (extract(epoch from clock_timestamp() - min(since)) * 1000)::float8 as "oldestMs"
  from (${selectOrphaned('outbox', 'edge', 'created_at')} union all ${selectOrphaned('waiting_event', 'name', 'enqueued_at')}) as pending
  group by edge having min(since) < clock_timestamp() - interval '1 minute' order by edge`

/** The maximum number of events that one statement discards. */
const PURGE_BATCH_SIZE = 10_000

/**
 * Discards the pending events of one edge, except the types in `retainedTypes` (such as
 * `orders.placed`), and returns how many there were. Each is recorded like a skipped dead letter.
 */
export async function purgeOrphanedEvents(
  database: Database,
  edge: string,
  decision: Decision,
  retainedTypes: readonly string[] = [],
): Promise<number> {
  const params = [edge, 'skip', decision.by, decision.reason, retainedTypes]
  const count = await applyBatch(database, edge, [{ text: PURGE, params }], (changed) =>
    purgeAuditStatement(edge, decision, changed),
  )
  if (count < PURGE_BATCH_SIZE) return count
  return count + (await purgeOrphanedEvents(database, edge, decision, retainedTypes))
}

/** Returns the statement that adds `count` events to the audit entry of a purge. */
export function purgeAuditStatement(edge: string, decision: Decision, count: number): Statement {
  return decisionAuditStatement(decision, { name: edge, action: 'purge', count })
}

const isPurged = (table: string, edge: string, lock = ''): string => `ctid = any(array(
  select ctid from hf.${table} where ${edge} = $1 and coalesce(headers ->> 'event', '') <> all($5::text[]) limit ${PURGE_BATCH_SIZE} ${lock}))`

// A relay that moves an outbox row locks it before the edge, so such a row is left for the next purge.
const PURGE = `
  with unsent as (delete from hf.outbox where ${isPurged('outbox', 'edge', 'for update skip locked')} returning bucket, edge, id, key, headers),
  waiting as (delete from hf.waiting_event where ${isPurged('waiting_event', 'name')} returning ${AUDITED_COLUMNS}),
  letter as (select * from unsent union all select * from waiting),
  recorded as (${buildAuditInsert('letter', ['$2', '$3', '$4'])})
  select key from letter`
