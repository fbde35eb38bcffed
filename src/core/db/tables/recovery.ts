/**
 * The tables for continuing after an interrupted migration and after a restore (ADR 0052).
 */

/** Raised when a transaction needs a server that `restore.ts` has not checked yet. */
export const UNCHECKED_SERVER_SQLSTATE = 'HF0R1'

/**
 * A SQL condition on `hf.restore`: the last check ran on this copy of the tables, and the server has
 * not restarted since. A row that was never checked, as in an embedded database, matches too.
 */
export const IS_SERVER_CHECKED = `(server_started_at is null
  or (server_started_at, table_oid) = (pg_postmaster_start_time(), tableoid))`

const RAISE_UNCHECKED = `raise exception 'Holdfast has not checked this database server yet'
      using errcode = '${UNCHECKED_SERVER_SQLSTATE}', hint = 'Retry. A running instance of the service checks it within seconds.'`

/** Creates the tables. */
export const RECOVERY_TABLES: string = `
create function hf.database_identity() returns text language plpgsql stable as $$
declare
  objects text := (select oid from pg_database where datname = current_database()) || '/' || 'hf.lease'::regclass::oid;
begin
  if not has_function_privilege('pg_control_system()', 'execute') then return objects; end if;
  return objects || '/' || (select system_identifier from pg_control_system());
exception when undefined_function or feature_not_supported then
  return objects;
end $$;
comment on function hf.database_identity is 'A value that replication preserves and a restore from a dump changes';

create table hf.migration_progress (
  file      text primary key,
  done      int  not null,
  checksum  text not null,
  claim     text,
  statement text,
  indexes   text[] not null default '{}'
);
comment on table  hf.migration_progress           is 'Migrations that run in several steps and are not complete';
comment on column hf.migration_progress.done      is 'Number of completed statements';
comment on column hf.migration_progress.checksum  is 'Checksum of the completed statements';
comment on column hf.migration_progress.claim     is 'Random ID of the attempt to run statement. It appears in pg_stat_activity';
comment on column hf.migration_progress.statement is 'Statement that was started outside a transaction and whose result is not recorded';
comment on column hf.migration_progress.indexes   is 'Similar indexes that existed before statement started';

create table hf.restore (
  is_only_row       boolean primary key default true check (is_only_row),
  identity          text not null,
  restored_at       timestamptz,
  server_started_at timestamptz,
  table_oid         oid,
  epoch             int not null default 1
);
insert into hf.restore (identity) values (hf.database_identity());
comment on table  hf.restore             is 'Detects that the database was restored from a dump or moved to another cluster';
comment on column hf.restore.identity    is 'hf.database_identity() when the database was last checked';
comment on column hf.restore.restored_at is 'When the most recent restore was detected or announced';
comment on column hf.restore.server_started_at is 'Start time of the server on which the database was last checked';
comment on column hf.restore.table_oid   is 'OID of this table at that check. A copy on the same server has another one';
comment on column hf.restore.epoch       is 'Increases with each new server. Transaction IDs of different epochs cannot be compared';

create function hf.current_epoch() returns int language plpgsql stable as $$
declare checked int;
begin
  select epoch into checked from hf.restore where ${IS_SERVER_CHECKED};
  if not found then
    ${RAISE_UNCHECKED};
  end if;
  return checked;
end $$;
comment on function hf.current_epoch is 'The epoch of this server''s transaction IDs';

create function hf.next_seq() returns bigint language plpgsql as $$
begin
  -- A restart or a failover keeps the sequence, and must not fail the application's own transactions.
  perform from hf.restore where ${IS_SERVER_CHECKED} or identity = hf.database_identity();
  if not found then
    ${RAISE_UNCHECKED};
  end if;
  return nextval('hf.seq');
end $$;
comment on function hf.next_seq is 'The next value of hf.seq, which a copy of the database may have reset';
`
