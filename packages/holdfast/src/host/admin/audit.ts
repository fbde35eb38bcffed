/**
 * Reads what operators have changed, through the admin API or the command line. Each kind of change
 * is recorded in the transaction that makes it.
 */
import { type Database, isOwnedSql } from '../../db/index.ts'

/** One change by an operator. */
export interface AuditEntry {
  readonly atMs: number
  readonly kind: 'saga' | 'dead-letter' | 'schedule' | 'reconciliation' | 'shard' | 'bucket'
  /** A saga's name and ID, an event edge, a schedule, a reconciliation, a shard or a bucket. */
  readonly subject: string
  readonly action: string
  /** The number of dead letters that the operator decided on in one second, and otherwise 1. */
  readonly count: number
  readonly actor: string
  readonly reason: string
}

/** The maximum number of entries that `readAudit` returns. */
export const AUDIT_ENTRIES_MAX = 1_000

/**
 * Marks a row of `hf.schedule_audit` as a request for a comparison. The name of a schedule cannot
 * contain a space.
 */
export const RECONCILIATION_PREFIX = 'reconciliation '

// The range condition on the scope can use the index, which `like` cannot.
const SELECT = `
  select floor(extract(epoch from at) * 1000)::float8 as "atMs", kind, subject, action, count, actor, reason
  from (
    select at, 'saga' as kind, name || coalesce(' ' || id, '') as subject, action, 1 as count, actor, detail as reason
    from hf.saga_audit where (actor <> 'holdfast' or action <> 'deleted') and ${isOwnedSql()}
    union all
    select at, 'schedule', name, 'run', 1, actor, reason from hf.schedule_audit
    where not starts_with(name, '${RECONCILIATION_PREFIX}')
    union all
    select at, 'reconciliation', substr(name, ${RECONCILIATION_PREFIX.length + 1}), 'compare', 1, actor, reason
    from hf.schedule_audit where starts_with(name, '${RECONCILIATION_PREFIX}')
    union all
    select started_at, 'shard', target, 'move ' || id || ' from ' || source, 1, actor, reason from hf.move
    union all
    select at, 'bucket', bucket::text, coalesce('isolate on ' || shard, 'release'), 1, actor, reason
    from hf.shard_isolation
    union all
    select min(created_at), 'dead-letter', substr(scope, 6), response::jsonb ->> 'action', count(*)::int,
      response::jsonb ->> 'by', response::jsonb ->> 'reason'
    from hf.inbox where scope > 'dead' and scope < 'e' and scope like 'dead:%'
    group by date_trunc('second', created_at), 3, 4, 6, 7) as entry
  where at >= to_timestamp($1::float8 / 1000) order by at desc limit ${AUDIT_ENTRIES_MAX}`

/** Returns the latest changes since a time, newest first. */
export async function readAudit(database: Database, sinceMs: number): Promise<AuditEntry[]> {
  const { rows } = await database.query<AuditEntry>(SELECT, [sinceMs])
  return rows
}
