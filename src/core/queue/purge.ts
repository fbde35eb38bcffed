/**
 * Deletes the rows of a queue whose retention has ended.
 */
import { atMs, epochMs } from '../db/sql-times.ts'
import type { Database } from '../db/database.ts'
import { isHeldSql, isOwnedSql } from '../db/bucket-fence.ts'
import { USE_BREAKER_EXPIRY_INDEX, USE_START_EXPIRY_INDEX } from '../db/planner-hints.ts'
import type { WorkTable } from './kind.ts'
import { BATCH_ROWS, selectOne } from './periodic-statements.ts'
import { purgeRenewalsSql } from './renewals.ts'

const IS_OWNED = isOwnedSql()

/** Locks and selects a batch of the rows that have expired since `$1`. */
const expiredSql = (table: string, condition: string, columns: string): string => `
  select ${columns}
  from hf.${table} as item
  where expires_at between ${atMs('$1')} and now()
    and ${condition}
  order by expires_at
  limit ${BATCH_ROWS}
  for update skip locked`

/** True for a row that is among the locked `rows`, unless its bucket is being handed to another shard. */
const isAmongSql = (rows: string): string =>
  `${isHeldSql()} and ctid = any(array(select ctid from ${rows}))`

/** Selects the last expiry in a batch if the batch is full, so that more rows may follow, or else null. */
const endOfFullBatchSql = (batch: string): string =>
  `(select max(expires_at) from ${batch} having count(*) = ${BATCH_ROWS})`

/** The expiry minus the retention remains the end of the item. */
const KEEP_FOR_A_DAY = `expires_at = now() + interval '1 day',
  retention_ms = retention_ms + extract(epoch from now() + interval '1 day' - expires_at) * 1000`

/** `$1` is the time at which the scans begin, in milliseconds since the Unix epoch. */
const purgeSql = (
  kind: WorkTable,
  { table, isNeededSql, keepSql = KEEP_FOR_A_DAY, onDeletedSql = 'null', onPurgeSql } = kind,
): string => `
  -- Lock finished items whose retention has ended.
  with items as (${expiredSql(table, IS_OWNED, `ctid, expires_at, ${isNeededSql} as is_needed`)}),

  -- Lock starts that have left the window of their rate.
  starts as (
    ${expiredSql(`${table}_start`, `${USE_START_EXPIRY_INDEX} and ${IS_OWNED}`, 'ctid, expires_at')}
  ),

  -- Forget the circuit breakers of keys that have not failed for a long time.
  breakers as (
    delete from hf.${table}_breaker
    where ctid = any(array(${expiredSql(`${table}_breaker`, USE_BREAKER_EXPIRY_INDEX, 'ctid')}))
  ),

  -- Remove the renewals that have expired.
  renewals as (${purgeRenewalsSql(kind, BATCH_ROWS)}),

  -- Postpone the expiry of the items that are still needed, so that the next purge does not read them.
  kept as (
    update hf.${table}
    set ${keepSql}
    where ${isAmongSql('items where is_needed')}
  ),

  -- Remove the other items. The "returning" expression removes what belongs to each.
  deleted_items as (
    delete from hf.${table}
    where ${isAmongSql('items where is_needed is not true')}
    returning ${onDeletedSql}
  ),

  -- Note in the remaining items what they need to know about the removed ones.
  noted as (${onPurgeSql?.('select ctid from items where is_needed is not true') ?? 'select'}),

  -- Remove the locked starts.
  deleted_starts as (
    delete from hf.${table}_start
    where ${isAmongSql('starts')}
  )
  select ${epochMs(`least(${endOfFullBatchSql('items')}, ${endOfFullBatchSql('starts')})`)} as "nextMs"`

/** Deletes a batch of rows that have expired since `fromMs`. Returns where to continue, if there are more. */
export async function purge(
  database: Database,
  kind: WorkTable,
  fromMs: number,
): Promise<number | null> {
  return (await selectOne<{ nextMs: number | null }>(database, purgeSql(kind), fromMs)).nextMs
}
