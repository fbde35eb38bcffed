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
import { HoldfastError } from '../base/errors/error.ts'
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
  /** Its position, as text that sorts like the entries: its time in microseconds, and its ID. */
  readonly cursor: string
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

/** Selects a part of the log. */
export interface AuditFilter {
  /** Only the entries that are older than the one with this `cursor`. */
  readonly after?: string | undefined
  /** A part of the kind, the subject, the action's verb, the actor or the reason, in any case. */
  readonly text?: string | undefined
  /** @defaultValue `AUDIT_ENTRIES_MAX` */
  readonly limit?: number | undefined
}

/**
 * $1 is the earliest time in milliseconds, and $2 to $4 are an `AuditFilter`. The rest of an action can quote a
 * payload, so only its verb is searched.
 */
const SELECT = `
  select id::text, floor(extract(epoch from at) * 1000)::float8 as "atMs", kind, cursor,
    subject, action, count, actor, reason
  from (
    select *, name || coalesce(' ' || item, '') as subject,
      lpad((extract(epoch from at) * 1000000)::bigint::text, 16, '0') || '_' || id::text as cursor
    from hf.audit
    where at >= to_timestamp($1::float8 / 1000)
      and at <= to_timestamp(0) + split_part($2::text, '_', 1)::bigint * interval '1 microsecond'
      and ${isOwnedSql()}
  ) as entry
  where cursor collate "C" < $2
    and strpos(lower(concat_ws(' ', kind, subject, substring(action from '^[a-z-]*'), actor, reason)), lower($3)) > 0
  order by at desc, entry.id desc
  limit $4::int`

/** A position in the year 2223, which follows every entry. */
const NEWEST = '8000000000000000_'

/** Returns the latest actions on the databases of one service since a time, newest first. */
export async function readAudit(
  databases: readonly Database[],
  sinceMs: number,
  { after = NEWEST, text = '', limit = AUDIT_ENTRIES_MAX }: AuditFilter = {},
): Promise<readonly AuditEntry[]> {
  if (!/^\d{16}_[\da-f-]*$/.test(after))
    throw new HoldfastError('HF_USAGE', { detail: "'after' must be the cursor of an entry" })
  const params = [sinceMs, after, text, limit]
  const found = await Promise.all(
    databases.map(async (database) => (await database.query<AuditEntry>(SELECT, params)).rows),
  )
  const newestFirst = found.flat().toSorted((one, other) => (one.cursor < other.cursor ? 1 : -1))
  return [...Map.groupBy(newestFirst, ({ id }) => id).values()]
    .map((parts) => parts.reduce(combine))
    .slice(0, limit)
}

function combine(one: AuditEntry, other: AuditEntry): AuditEntry {
  return { ...one, atMs: Math.min(one.atMs, other.atMs), count: one.count + other.count }
}
