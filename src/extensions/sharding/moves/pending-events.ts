/**
 * Carries the undelivered events of buckets through a cut-over.
 *
 * The outbox and the waiting events cannot be copied like other tables, because `seq` belongs to one database. The seal
 * therefore takes the buckets' rows out and into holding tables, which are copied. The shard
 * that opens the buckets puts them back. That is the target, or the source if the cut-over fails.
 *
 * Invariants:
 *   moved-events-keep-their-order: The rows receive new `seq` values in their original order, before any handler can
 *     emit in their bucket. Delayed events and dead letters remain so, and an overdue event becomes due now.
 *   new-owner-repeats-deliveries: A delivery that is in flight at the seal is repeated by the new owner. Both relays
 *     send an event only after its predecessor was acknowledged, so the consumer's inbox keeps the order.
 *   moved-rows-keep-unknown-columns: The rows keep the columns that a newer version of Holdfast has added.
 *   moves-recompute-the-first-event: An ordering key can span buckets, so both sides decide again which of its waiting
 *     events is first.
 */
import type { Statement } from '../../../core/db/connection.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { hasKeySql, lockEdgesSql, readyFirstEvents } from '../../../core/events/outbox/waiting.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Sharding } from '../declarations/sharding-options.ts'
import { type BucketTable, bucketTablesOf, STREAM_BUCKET_TABLES } from '../routing/bucket-tables.ts'
import type { MoveScope } from './move-store.ts'

const HOLDING_TABLES: Readonly<Record<string, string>> = {
  'hf.outbox': 'hf.move_outbox',
  'hf.waiting_event': 'hf.move_waiting_event',
}

/**
 * An overdue event could be below a watermark (no-row-below-the-watermark in
 * `core/events/outbox/low-watermark.ts`).
 */
const DUE_AT = 'case when due_at is not null then greatest(due_at, clock_timestamp()) end'

/** The second condition selects the partial index. */
const IN_BUCKETS = 'bucket = any($1::smallint[]) and bucket >= 0'

/** Returns the scope of a move that this release starts. */
export function scopeOf({ streams }: Service, { tables }: Sharding): MoveScope {
  return { tables, hasStreams: streams.length > 0 }
}

/** Returns the tables that a move copies. */
export function copiedTablesOf(
  { tables, hasStreams }: MoveScope,
  declared: Sharding,
): readonly BucketTable[] {
  const sharding = { ...declared, tables }
  const unused = hasStreams ? [] : STREAM_BUCKET_TABLES.map((table) => `hf.${table}`)
  const used = bucketTablesOf(sharding).filter(({ name }) => !unused.includes(name))
  return used.map((table) => ({
    ...table,
    name: HOLDING_TABLES[table.name] ?? table.name,
  }))
}

/** Builds the statements that take the events of sealed buckets out of the outbox. */
export function holdEvents(buckets: readonly number[]): readonly Statement[] {
  // A relay that is moving rows to the queue has committed once those of the outbox are taken.
  const texts = [hold('hf.outbox'), lockEdgesIn('hf.waiting_event'), hold('hf.waiting_event')]
  return [
    ...texts.map((text) => ({ text, params: [buckets] })),
    ...readyFirstEvents(HELD_KEYS, [buckets]),
  ]
}

const hold = (table: string): string =>
  `with taken as (delete from ${table} where ${IN_BUCKETS} returning *) insert into ${HOLDING_TABLES[table]} select * from taken`

const lockEdgesIn = (table: string): string =>
  lockEdgesSql(`select name from ${table} where ${IN_BUCKETS}`)

const HELD_KEYS = `select distinct name, ordering_key, 0 from hf.move_waiting_event where ${IN_BUCKETS}`

const RELEASED_STATUS = `case
  when status <> 'failed' and exists (select from hf.waiting_event where ${hasKeySql('whole_row.name', 'whole_row.ordering_key')}) then 'blocked'
  when status = 'running' then 'ready' else status end`

/** Builds the statements that put them back (moved-events-keep-their-order). */
export function releaseEvents(buckets: readonly number[]): readonly Statement[] {
  const withBuckets = (text: string): Statement => ({ text, params: [buckets] })
  const released = [
    `with held as (delete from hf.move_outbox as whole_row where ${IN_BUCKETS} returning whole_row, seq, ${DUE_AT} as due_at),
     numbered as (select whole_row, due_at, hf.next_seq() as new_seq from held order by seq)
     insert into hf.outbox select released.* from numbered, jsonb_populate_record(whole_row,
       jsonb_build_object('seq', new_seq, 'due_at', numbered.due_at)) as released`,
    lockEdgesIn('hf.move_waiting_event'),
    `with numbered as materialized (
       select whole_row, ${RELEASED_STATUS} as status, wake_at, hf.next_seq() as new_seq from hf.move_waiting_event as whole_row where ${IN_BUCKETS} order by seq)
     insert into hf.waiting_event select released.* from numbered, jsonb_populate_record(whole_row,
       jsonb_build_object('seq', new_seq, 'status', numbered.status, 'owner', null,
         'wake_at', case numbered.status when 'scheduled' then numbered.wake_at when 'ready' then clock_timestamp() end)) as released`,
  ]
  return [
    ...released.map(withBuckets),
    ...readyFirstEvents(HELD_KEYS, [buckets]),
    withBuckets(`delete from hf.move_waiting_event where ${IN_BUCKETS}`),
  ]
}

/** Returns the tables in which events of the buckets wait outside a cut-over. */
export async function findTablesWithEvents(
  tx: Transaction,
  buckets: readonly number[],
): Promise<string[]> {
  const tables = Object.keys(HOLDING_TABLES)
  const results = await tx.queryAll(
    tables.map((table) => ({
      text: `select from ${table} where ${IN_BUCKETS} limit 1`,
      params: [buckets],
    })),
  )
  return tables.filter((_, index) => results[index]?.rows.length === 1)
}

/** Counts the undelivered events of the buckets in `$1`. */
export const COUNT_EVENTS_SQL: string = `select count(*)::int from (
  select from hf.outbox where ${IN_BUCKETS} union all select from hf.waiting_event where ${IN_BUCKETS}) as events`
