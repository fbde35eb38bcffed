/**
 * Deletes the sagas and the audit entries whose retention has ended.
 *
 * When a saga with audit entries is deleted, the same statement adds a `deleted` entry. Its time
 * starts the retention of the entries before it, and separates them from those of a later saga with
 * the same ID.
 *
 * Invariants:
 *   E1. The audit entries of a saga are kept until 90 days after the saga was deleted.
 *   E2. An entry for all sagas with a name is kept until 90 days after the next such entry, so the
 *       entry that explains the current setting is never deleted.
 *   E3. A child is kept while its parent can still read or compensate it.
 */
import {
  atMs,
  AUDIT_RETENTION,
  type Database,
  type Executor,
  isHeldSql,
  isOwnedSql,
  queryByIndex,
  sqlTag,
} from '../../db/index.ts'
import { BATCH_ROWS, IS_EXPIRED_SQL } from './store.ts'

const AUDIT_CUTOFF = `now() - ${AUDIT_RETENTION}`

/** A batch ends early with the saga at which it has this many archived steps. */
const BATCH_STEPS = 10_000

const ARCHIVED_STEPS = `coalesce((progress->'archive'->>'nextPosition')::int, 0)`

// `offset 0` keeps the lookup by saga, even if the plan was made for an empty table.
const DELETE_STEPS_SQL = `
    delete from hf.saga_step where ctid = any(array(
      select step.ctid from deleted, lateral (
        select ctid from hf.saga_step where name = deleted.name and id = deleted.id offset 0) as step))`

const RECORD_DELETED_SQL = `
    insert into hf.audit (kind, name, item, action, actor, reason, is_kept, bucket)
    select 'saga', name, id, 'deleted', 'holdfast', 'The retention of the saga ended', true, bucket from deleted
    where (select action from hf.audit as entry
           where entry.kind = 'saga' and entry.name = deleted.name and entry.item = deleted.id
           order by at desc limit 1) <> 'deleted'`

// No index orders these entries by `at`, so this scans those of all sagas. Only operators add entries.
const PURGE_SQL = `
  with expired as (
    select name, id, ${ARCHIVED_STEPS} as steps, hf.is_parent_open(context->'parent') as is_needed from hf.saga
    where expires_at between ${atMs('$1')} and now() and ${isOwnedSql()}
    order by expires_at limit ${BATCH_ROWS} for update skip locked),
  kept as (
    update hf.saga set expires_at = now() + interval '1 day' from expired
    where is_needed and saga.name = expired.name and saga.id = expired.id and ${isHeldSql()}),
  deleted as (
    delete from hf.saga using (
      select name, id, sum(steps) over (rows unbounded preceding) - steps as steps_before from expired
      where is_needed is not true) as batch
    where saga.name = batch.name and saga.id = batch.id and steps_before < ${BATCH_STEPS} and ${isHeldSql()}
    returning saga.name, saga.id, saga.bucket),
  steps as (${DELETE_STEPS_SQL}),
  recorded as (${RECORD_DELETED_SQL}),
  old_deletions as (
    select name, item, at from hf.audit
    where kind = 'saga' and action = 'deleted' and at < ${AUDIT_CUTOFF} and ${isHeldSql()}
    limit ${BATCH_ROWS} for update skip locked),
  old_entries as (
    delete from hf.audit as entry using old_deletions as deletion
    where entry.kind = 'saga' and entry.name = deletion.name and entry.item = deletion.item
      and entry.at <= deletion.at),
  old_settings as (
    delete from hf.audit where ctid = any(array(
      select ctid from hf.audit as entry
      where kind = 'saga' and item is null and at < ${AUDIT_CUTOFF} and exists (
        select from hf.audit as later
        where later.kind = 'saga' and later.name = entry.name and later.item is null
          and later.at > entry.at and later.at < ${AUDIT_CUTOFF})
      limit ${BATCH_ROWS} for update skip locked)) returning 1)
  select greatest((select count(*) from expired), (select count(*) from old_deletions),
    (select count(*) from old_settings))::int as count`

/**
 * Deletes a batch of sagas and a batch of each kind of audit entry. Returns the size of the largest
 * batch, which is `BATCH_ROWS` if more may have expired. No saga has expired before `fromMs`.
 */
export async function purgeExpired(
  database: Database,
  fromMs: number = -Infinity,
): Promise<number> {
  const { rows } = await queryByIndex<{ count: number }>(database, {
    text: `${PURGE_SQL} ${sqlTag('saga-poll')}`,
    params: [fromMs],
  })
  return rows[0]?.count ?? 0
}

/** Deletes one saga if its retention has ended, so that its ID is free. Returns true if it did. */
export async function purgeIfExpired(
  executor: Executor,
  name: string,
  id: string,
): Promise<boolean> {
  const { rowCount } = await executor.query(
    `with deleted as (
       delete from hf.saga where name = $1 and id = $2 and ${IS_EXPIRED_SQL} and ${isHeldSql()}
       returning name, id, bucket),
     steps as (${DELETE_STEPS_SQL}),
     recorded as (${RECORD_DELETED_SQL})
     select 1 from deleted`,
    [name, id],
  )
  return rowCount === 1
}
