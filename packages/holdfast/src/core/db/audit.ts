/**
 * Writes and reads the audit log, which records what operators have changed (ADR 0077).
 *
 * Invariants:
 *   change-never-precedes-its-entry: A change never commits before its entry. An action with several transactions
 *     writes the entry in the first one that changes a database.
 *   one-audit-entry-per-action: An action has one entry. All of its writes use the same ID, on every shard, and
 *     `readAudit` combines them.
 *   decisions-hold-only-ids: Apart from the operator's reason, a record of a decision holds only names, IDs and counts.
 *     It outlives the work, and `erase` does not reach it.
 *   audit-writes-delete-expired-entries: An entry is kept for at least `AUDIT_RETENTION`. Each write deletes more
 *     expired entries than it adds, so the table is bounded without a background worker.
 */
import { isOwnedSql } from './bucket-fence.ts'
import type { Statement } from './connection.ts'
import type { Database } from './database.ts'

/** Who makes a change, and why. */
export interface Operator {
  readonly actor: string
  readonly reason?: string | undefined
  /** The UUID of the action's audit entry (one-audit-entry-per-action). @defaultValue a new one for each write */
  readonly entryId?: string | undefined
}

/** What an operator changes. */
export interface AuditedChange {
  /** Such as `schedule`. */
  readonly kind: string
  readonly name: string
  /** One of the things with this name. The entry moves with the bucket of the transaction's fence. */
  readonly item?: string | undefined
  readonly action: string
  /** The number of events or jobs that this transaction affects. It is added to the entry's count. */
  readonly count?: number
}

/** One action of an operator. */
export interface AuditEntry {
  readonly id: string
  readonly atMs: number
  readonly kind: string
  /** The name, followed by the item if there is one. */
  readonly subject: string
  readonly action: string
  /** The number of events or jobs that were changed. It is 0 for other actions. */
  readonly count: number
  readonly actor: string
  readonly reason: string
}

/** The maximum number of entries that `readAudit` returns. */
export const AUDIT_ENTRIES_MAX = 1_000

/** A SQL interval. */
export const AUDIT_RETENTION = `interval '90 days'`

const WRITE = `
  with expired as (
    delete from hf.audit where id in (
      select id from hf.audit where at < now() - ${AUDIT_RETENTION}
      limit 100 for update skip locked))
  insert into hf.audit as entry (id, kind, name, item, action, count, actor, reason)
  values (coalesce($1::uuid, gen_random_uuid()), $2, $3, $4, $5, $6, $7, $8)
  on conflict (id) do update set count = entry.count + excluded.count`

/** Returns the statement that records a change. Run it in the transaction that makes the change. */
export function auditStatement(operator: Operator, change: AuditedChange): Statement {
  const { entryId = null, actor, reason = '' } = operator
  const { kind, name, item = null, action, count = 0 } = change
  return { text: WRITE, params: [entryId, kind, name, item, action, count, actor, reason] }
}

const SELECT = `
  select id::text, floor(extract(epoch from at) * 1000)::float8 as "atMs", kind,
    name || coalesce(' ' || item, '') as subject, action, count, actor, reason
  from hf.audit
  where at >= to_timestamp($1::float8 / 1000) and ${isOwnedSql()}
  order by at desc limit ${AUDIT_ENTRIES_MAX}`

/** Returns the latest actions on the databases of one service since a time, newest first. */
export async function readAudit(
  databases: readonly Database[],
  sinceMs: number,
): Promise<readonly AuditEntry[]> {
  const found = await Promise.all(
    databases.map(async (database) => (await database.query<AuditEntry>(SELECT, [sinceMs])).rows),
  )
  return [...Map.groupBy(found.flat(), ({ id }) => id).values()]
    .map((parts) => parts.reduce(combine))
    .toSorted((one, other) => other.atMs - one.atMs)
    .slice(0, AUDIT_ENTRIES_MAX)
}

function combine(one: AuditEntry, other: AuditEntry): AuditEntry {
  return { ...one, atMs: Math.min(one.atMs, other.atMs), count: one.count + other.count }
}
