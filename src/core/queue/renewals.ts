/**
 * Renews the leases of locked items in a separate table, `_renewal` (ADR 0120).
 *
 * A lease normally ends at the `wake_at` of its item, which the heartbeat cannot update while an application's
 * transaction has locked the row. No poll can take a locked item either, but one could once that transaction ends.
 *
 * Invariant: a lease lasts until the later of `wake_at` and the `expires_at` of its renewal.
 *
 * Each function returns SQL that does nothing for a kind without `hasRenewals`.
 */
import { inMs } from '../db/sql-times.ts'
import type { WorkTable } from './kind.ts'

/** Returns the statement that renews `leases`, a `from` item with the columns `id`, `owner` and `"leaseMs"`. */
export function storeRenewalsSql({ table, hasRenewals }: WorkTable, leases: string): string {
  if (hasRenewals !== true) return 'select'
  return `
    insert into hf.${table}_renewal (id, owner, expires_at)
    select id, owner, ${inMs('"leaseMs"')}
    from ${leases}
    on conflict (id, owner) do update
    set expires_at = excluded.expires_at`
}

/** Returns a condition that is true if the lease of the row `item` has a renewal that lasts beyond `time`. */
export function isRenewedSql({ table, hasRenewals }: WorkTable, time: string): string {
  if (hasRenewals !== true) return 'false'
  return `coalesce((
    select expires_at > ${time}
    from hf.${table}_renewal
    where (id, owner) = (item.id, item.owner)
  ), false)`
}

/** Returns the statement that deletes up to `limit` expired renewals. */
export function purgeRenewalsSql({ table, hasRenewals }: WorkTable, limit: number): string {
  if (hasRenewals !== true) return 'select'
  return `
    delete from hf.${table}_renewal
    where ctid = any(array(
      select ctid
      from hf.${table}_renewal
      where expires_at < now()
      limit ${limit}
      for update skip locked
    ))`
}
