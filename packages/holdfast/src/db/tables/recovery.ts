/**
 * The tables for continuing after an interrupted migration and after a restore (ADR 0052).
 */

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
  is_only_row boolean primary key default true check (is_only_row),
  identity    text not null,
  restored_at timestamptz
);
insert into hf.restore (identity) values (hf.database_identity());
comment on table  hf.restore             is 'Detects that the database was restored from a dump or moved to another cluster';
comment on column hf.restore.identity    is 'hf.database_identity() when the database was last checked';
comment on column hf.restore.restored_at is 'When the most recent restore was detected or announced';
`
