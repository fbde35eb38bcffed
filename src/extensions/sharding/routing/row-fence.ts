/**
 * The row fence: triggers on each sharded table that check the bucket of every written row.
 *
 * The fence of a transaction (`core/db/bucket-fence.ts`) proves only that the shard owns the bucket that `shardBy` has
 * chosen. It says nothing about the rows, and nothing about writers that do not call it, such as an unsharded release
 * or another tool's migration.
 *
 * Invariants:
 *   handlers-write-their-own-bucket: A transaction on a bucket inserts, updates and deletes only rows of that bucket.
 *   new-rows-go-to-their-owner: A transaction without a bucket adds rows only to buckets that the shard owns.
 *   moving-rows-need-the-fence: A transaction without a bucket changes no row of a bucket that is being moved, and a
 *     move does not begin until such a transaction has ended.
 *   own-rows-call-no-function: The triggers' conditions decide the usual case, so it runs no statement.
 *
 * Holdfast's migrations are exempt, because they insert seed rows on every shard and a move notices them. So is a
 * transaction that has turned on `SKIP_FENCE_SETTING`, as the mover does.
 *
 * Rejected: a row-level security policy, which skips another key's rows without an error, and which a table's owner
 * bypasses. A check constraint cannot see a deletion.
 */
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import type { Database, Transaction } from '../../../core/db/database.ts'
import {
  FOREIGN_ROW_SQLSTATE,
  JOIN_MOVE_LOCK,
  WRONG_SHARD_SQLSTATE,
} from '../../../core/db/tables/buckets.ts'
import type { Sharding } from '../declarations/sharding-options.ts'
import { quoteIdentifier, quoteTable } from './bucket-tables.ts'
import { bucketSql } from './bucket.ts'

/** While it is `on`, a transaction without a bucket may write any row. */
export const SKIP_FENCE_SETTING = 'holdfast.skip_row_fence'

/** A trigger on `insert` cannot refer to the old row, so each side of a change has its own. */
const TRIGGERS = [
  { name: 'holdfast_fence_new', side: 'new', events: 'insert or update' },
  { name: 'holdfast_fence_old', side: 'old', events: 'update or delete' },
] as const

/** The names of the triggers. */
export const FENCE_TRIGGERS: readonly string[] = TRIGGERS.map(({ name }) => name)

/** The arguments of `hf.fence_row` are the side of the change and the key column. */
export const ROW_FENCE_FUNCTIONS: string = `
create function hf.bucket_of(shard_key text) returns int language plpgsql stable as $$
declare
  scheme record;
  digest bytea;
begin
  select key_type, buckets into scheme from hf.shard_identity;
  if scheme.key_type = 'uuid' then
    digest := sha256(uuid_send(shard_key::uuid));
  elsif scheme.key_type = 'integer' then
    digest := sha256(int8send(shard_key::bigint));
  else
    digest := sha256(convert_to(shard_key, 'UTF8'));
  end if;
  return (get_byte(digest, 0) * 256 + get_byte(digest, 1)) % scheme.buckets;
end $$;
comment on function hf.bucket_of is 'The bucket of a shard key, or null if this database is not a shard yet';

create function hf.fence_row() returns trigger language plpgsql
security definer set search_path = pg_catalog, pg_temp as $$
declare
  entered int := coalesce(nullif(current_setting('holdfast.bucket', true), '')::int, -1);
  is_new boolean := tg_argv[0] = 'new';
  new_key text;
  old_key text;
  root_name text;
  row_bucket int;
  problem text;
begin
  if entered < 0 and current_setting('${SKIP_FENCE_SETTING}', true) = 'on' then
    return null;
  end if;
  -- A migration has renamed the key column. The next start replaces the trigger.
  if not exists (select from pg_attribute where attrelid = tg_relid and attname = tg_argv[1]::name) then
    return null;
  end if;
  execute format('select ($1).%1$I::text, ($2).%1$I::text', tg_argv[1]) into new_key, old_key
    using case when tg_op = 'DELETE' then old else new end, case when tg_op = 'INSERT' then new else old end;
  row_bucket := hf.bucket_of(case when is_new then new_key else old_key end);
  if row_bucket is null or row_bucket = entered then
    return null;
  end if;

  if entered < 0 then
    perform pg_advisory_xact_lock_shared(${JOIN_MOVE_LOCK});
    if exists (select from hf.move_part
        where phase not in ('new', 'completed', 'reverted') and row_bucket = any(buckets)) then
      problem := 'is being moved';
    elsif hf.is_bucket_owned(row_bucket) or not is_new then
      return null;
    elsif tg_op = 'UPDATE' and hf.bucket_of(old_key) = row_bucket then
      -- The row is a copy that nothing reads, such as a seed row.
      return null;
    else
      problem := 'belongs to another shard';
    end if;
    -- A transaction that holds this lock exclusively is one of Holdfast's migrations.
    if exists (select from pg_locks
        where pid = pg_backend_pid() and locktype = 'advisory' and mode = 'ExclusiveLock'
          and classid = 1752132708 and objid = hashtext('hf.migration')::oid and objsubid = 2) then
      perform set_config('${SKIP_FENCE_SETTING}', 'on', true);
      return null;
    end if;
  end if;

  select relname into root_name from pg_class where oid = coalesce(pg_partition_root(tg_relid), tg_relid);
  if entered >= 0 then
    raise exception 'a transaction on bucket % wrote a row of % in bucket %', entered, root_name, row_bucket
      using errcode = '${FOREIGN_ROW_SQLSTATE}', table = root_name, constraint = tg_name, detail = entered;
  end if;
  raise exception 'a row of % cannot be written here, because its bucket % %', root_name, row_bucket, problem
    using errcode = '${WRONG_SHARD_SQLSTATE}', table = root_name, constraint = tg_name,
      hint = 'Write through the sharded service, or wait until the move has ended. '
        || 'To insert a seed row on every shard, first run: set local ${SKIP_FENCE_SETTING} = on';
end $$;
comment on function hf.fence_row is 'Rejects a write to a row of the wrong bucket';
`

// $1 has the quoted tables, $2 their key columns or null for an unsharded table, and $3 the names of the triggers.
const SELECT_OUTDATED = `
  select declared.name, declared.key, current_user::text as role,
    has_table_privilege(to_regclass(declared.name), 'trigger') as "mayInstall"
  from unnest($1::text[], $2::text[]) as declared(name, key),
    lateral (
      select count(*) as installed,
        count(*) filter (where tgenabled <> 'D' and tgfoid = to_regproc('hf.fence_row')
          and substr(tgargs, 5) = convert_to(declared.key, getdatabaseencoding()) || decode('00', 'hex')) as valid
      from pg_trigger
      where tgrelid = to_regclass(declared.name) and tgname = any($3::text[])) as triggers
  where to_regclass(declared.name) is not null
    and case when declared.key is null then installed > 0 else valid < cardinality($3::text[]) end
  order by 1`

interface OutdatedTable {
  readonly name: string
  /** Null if the table is not sharded any more. */
  readonly key: string | null
  readonly role: string
  readonly mayInstall: boolean
}

/** Other writers queue behind CREATE TRIGGER while it waits, so it waits briefly and often. */
const INSTALL = { timeoutMs: 30_000, lockTimeoutMs: 200 }
const INSTALL_ATTEMPTS_MAX = 600

/**
 * Gives each sharded table its triggers, and removes them from the unsharded ones. It changes nothing if they are up
 * to date. Call it only after the shard's identity has been compared with the declaration.
 *
 * @throws HF_CONFIG_INVALID (effect none) if the role may not create a trigger; HF_DB_*
 */
export async function installRowFence(database: Database, sharding: Sharding): Promise<void> {
  const { tables, unshardedTables } = sharding
  const names = [...Object.keys(tables), ...unshardedTables].map(quoteTable)
  const params = [names, Object.values(tables), FENCE_TRIGGERS]
  for (const table of (await database.query<OutdatedTable>(SELECT_OUTDATED, params)).rows) {
    if (!table.mayInstall) throw privilegeError(table)
    for (let attempts = 1; ; attempts += 1) {
      try {
        await database.transaction(INSTALL, (tx) => replaceTriggers(tx, sharding, table))
        break
      } catch (error) {
        const mayRetry = attempts < INSTALL_ATTEMPTS_MAX
        if (!mayRetry || !isHoldfastError(error, 'HF_DB_LOCK_TIMEOUT')) throw error
      }
    }
  }
}

function replaceTriggers(
  tx: Transaction,
  sharding: Sharding,
  { name: table, key }: OutdatedTable,
): Promise<void> {
  const statements = TRIGGERS.map(({ name, side, events }) => {
    if (key === null) return `drop trigger if exists ${name} on ${table}`
    const column = quoteIdentifier(key)
    const bucket = bucketSql(sharding, `${side}.${column}`)
    return `create or replace trigger ${name} after ${events} on ${table} for each row
      when (${bucket}::text is distinct from current_setting('holdfast.bucket', true))
      execute function ${tx.schema}.fence_row('${side}', ${column})`
  })
  return tx.script(statements.join(';\n'))
}

function privilegeError({ name, role }: OutdatedTable): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the role ${role} may not update the triggers that check the shard keys of ${name}`,
    fix: `Run \`holdfast migrate\` as the table's owner, or run: grant trigger on ${name} to ${quoteIdentifier(role)}`,
  })
}
