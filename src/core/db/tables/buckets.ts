/**
 * The ownership of buckets, its fence, and the column that assigns Holdfast's own rows to buckets
 * (ADR 0060). The core has them so that its statements are the same with and without shards.
 */

/** Raised by the fence if the shard does not own the bucket. */
export const WRONG_SHARD_SQLSTATE = 'HF0B1'

/** Raised if a transaction on one bucket writes a row of another. */
export const FOREIGN_ROW_SQLSTATE = 'HF0B2'

/** The bucket of a row that was written while the service was not sharded. */
export const UNASSIGNED_BUCKET = -1

/** The bucket of a row that a schedule or a leader wrote. It stays on the first shard. */
export const SERVICE_BUCKET = -2

/** The SQL for the bucket of the transaction's fence. */
export const CURRENT_BUCKET: string = `coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, ${UNASSIGNED_BUCKET})`

/** The definition of the `bucket` column of Holdfast's tables. The fence provides its value. */
export const BUCKET_COLUMN: string = `bucket smallint not null default
  ${CURRENT_BUCKET}`

/** A SQL condition that this shard is the source or the target of an unfinished move. */
export const IS_MOVING_SQL = 'hf.is_moving()'

/** The key of the advisory lock that a shard takes exclusively when it joins a move. */
export const JOIN_MOVE_LOCK = `'hf.is_moving'::regproc::oid::int, 0`

/** Creates the table, which stays empty in an unsharded service, and the functions. */
export const BUCKET_TABLES: string = `
create table hf.shard_bucket (
  bucket smallint primary key,
  state  text   not null check (state in ('owned', 'sealed', 'incoming', 'moved')),
  epoch  bigint not null,
  constraint shard_bucket_fence unique (bucket, state)
);
comment on table  hf.shard_bucket       is 'The buckets of this shard. It decides ownership, whatever the directory says';
comment on column hf.shard_bucket.state is 'owned: served here; sealed: a cut-over is running; incoming: being copied here; moved: owned elsewhere. Its unique index makes FOR KEY SHARE notice a change';
comment on column hf.shard_bucket.epoch is 'Increases each time a shard becomes the owner of the bucket';

-- Each statement of a volatile function has its own snapshot under read committed, so the state is
-- read after the lock is granted. At higher levels, the row lock fails if the state has changed.
create function hf.is_bucket_owned(wanted int) returns boolean language plpgsql as $$
begin
  if current_setting('transaction_isolation') = 'read committed'
      or current_setting('transaction_read_only')::boolean then
    return exists (select from hf.shard_bucket where bucket = wanted and state = 'owned');
  end if;
  perform from hf.shard_bucket where bucket = wanted and state = 'owned' for key share;
  return found;
end $$;

create function hf.enter_bucket(wanted int) returns void language plpgsql as $$
declare ignored text;
begin
  if not current_setting('transaction_read_only')::boolean then
    ignored := pg_advisory_xact_lock_shared('hf.shard_bucket'::regclass::oid::int, wanted);
  end if;
  if not hf.is_bucket_owned(wanted) then
    raise exception 'this shard does not own bucket %', wanted using errcode = '${WRONG_SHARD_SQLSTATE}';
  end if;
  ignored := set_config('holdfast.bucket', wanted::text, true);
end $$;
comment on function hf.enter_bucket is 'The fence: the first statement of every transaction on a bucket';

create function hf.try_hold_bucket(wanted int) returns boolean language plpgsql as $$
begin
  if not pg_try_advisory_xact_lock_shared('hf.shard_bucket'::regclass::oid::int, wanted) then
    return false;
  end if;
  return hf.is_bucket_owned(wanted);
end $$;
comment on function hf.try_hold_bucket is 'The fence for statements on many buckets. It skips a bucket instead of waiting or failing';

-- The migration of features/sharding replaces these four, so that other features need none of its tables.
create function hf.is_shard() returns boolean language sql stable as 'select false';
create function hf.is_moving() returns boolean language sql stable as 'select false';
create function hf.is_ownership_checked() returns boolean language sql stable as 'select true';
create function hf.shard_origin() returns text language sql stable as $$ select '' $$;
comment on function hf.is_shard     is 'True if this database has been initialized as a shard';
comment on function hf.is_moving    is 'True if this shard is the source or the target of an unfinished move';
comment on function hf.is_ownership_checked is 'False on a new server, until this shard''s buckets have been compared with the other shards';
comment on function hf.shard_origin is 'The name of this shard. Empty on the first shard, as before the service was sharded';
`
