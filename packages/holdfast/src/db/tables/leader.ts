/**
 * The tables and functions of leader election and fencing (ADR 0040).
 */

/** The SQLSTATE that `hf.fence` and `hf.accept_token` raise for a stale token. */
export const STALE_TOKEN_SQLSTATE = 'HF001'

/** Creates the tables and functions. */
export const LEADER_TABLES: string = `
create table hf.leader (
  name   text primary key,
  round  bigint not null,
  token  bigint not null,
  cursor jsonb
) with (fillfactor = 50);
comment on table  hf.leader        is 'Progress of each declared leader';
comment on column hf.leader.round  is 'Number of committed rounds';
comment on column hf.leader.token  is 'Fencing token of the last committed round';
comment on column hf.leader.cursor is 'The last cursor that a round returned';

create table hf.accepted_token (
  name  text primary key,
  token bigint not null,
  constraint accepted_token_fence unique (name, token)
);
comment on table hf.accepted_token is 'Highest fencing token received from each leader of another service';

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

create table hf.token_epoch (
  is_only_row boolean primary key default true check (is_only_row),
  identity    text   not null,
  token_base  bigint not null
);
insert into hf.token_epoch (identity, token_base) values (hf.database_identity(), 0);
comment on table  hf.token_epoch            is 'Detects a restore, after which hf.lease may hold tokens that were already superseded';
comment on column hf.token_epoch.identity   is 'hf.database_identity() when the epoch began';
comment on column hf.token_epoch.token_base is 'The tokens of leaders in this epoch are above this value';

-- It raises an error instead of returning no row, so that nothing after it in the transaction can commit.
create function hf.fence(lease_name text, lease_token bigint, lease_holder text) returns void
language plpgsql as $$
begin
  perform 1 from hf.lease
    where name = lease_name and token = lease_token and holder = lease_holder
      and expires_at >= clock_timestamp()
    for key share;
  if not found then
    raise exception 'HF_LEASE_LOST: token % no longer holds the lease %', lease_token, lease_name
      using errcode = '${STALE_TOKEN_SQLSTATE}';
  end if;
end $$;

create function hf.accept_token(leader_name text, leader_token bigint) returns void
language plpgsql as $$
begin
  -- Transactions with the current token share the row. Only a new token waits for them.
  perform 1 from hf.accepted_token where name = leader_name and token = leader_token for key share;
  if found then return; end if;
  insert into hf.accepted_token as old (name, token) values (leader_name, leader_token)
    on conflict (name) do update set token = excluded.token where old.token <= excluded.token;
  if not found then
    raise exception 'HF_LEASE_LOST: token % of % has been superseded', leader_token, leader_name
      using errcode = '${STALE_TOKEN_SQLSTATE}';
  end if;
end $$;
`
