/**
 * What an idle relay needs to notice new rows: a query for the next due row, and a notification.
 */
import { type Executor, isOwnedSql, OUTBOX_FLOW } from '../../db/index.ts'
import { hasRetriesSql, type Partition, type WatermarkLookup } from './reader.ts'

/** The channel that relays listen on. Like a table's name, it differs between services. */
export const OUTBOX_CHANNEL = 'hf.outbox'

/**
 * Returns a SQL expression for the time at which the first row of these partitions is due. A row
 * that waits for a retry keeps the relay awake, so it counts as due. The expression runs
 * without the relay's planner settings, so each subquery is ordered to make it use its index.
 */
export function selectNextDue(
  partitions: readonly Partition[],
  watermarkOf: WatermarkLookup,
  bind: (value: unknown) => string,
): string {
  const edges = bind(partitions.map(({ edge }) => edge))
  const numbers = bind(partitions.map(({ partition }) => partition))
  const marks = bind(partitions.map(watermarkOf))
  const rows = `hf.outbox o where o.edge = held.edge and o.partition = held.partition and ${isOwnedSql()}`
  return `(select min(least(
      (select now() from ${rows} and o.due_at is null and o.seq >= held.mark order by o.seq limit 1),
      (select o.due_at from ${rows} and o.due_at is not null and o.last_error is null order by o.due_at limit 1),
      (select now() from hf.outbox where ${hasRetriesSql('held.edge')} order by ${OUTBOX_FLOW} limit 1)))
    from unnest(${edges}::text[], ${numbers}::smallint[], ${marks}::bigint[]) as held(edge, partition, mark))`
}

/**
 * Wakes the relays when the caller's transaction commits. It does nothing on a server that allows
 * two-phase commit, because a transaction that has notified cannot be prepared.
 */
export async function notifyOnCommit(executor: Executor): Promise<void> {
  await executor.query(
    `select pg_notify('${OUTBOX_CHANNEL}', '')::text where current_setting('max_prepared_transactions') = '0'`,
    [],
  )
}
