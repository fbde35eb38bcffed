/**
 * The tables and functions of leases and fencing (ADR 0008 and 0040).
 */

/** The SQLSTATE that `hf.fence` and `hf.accept_token` raise for a stale token. */
export const STALE_TOKEN_SQLSTATE = 'HF001'

/** Creates the tables and functions. */
export const LEASE_TABLES: string = `
create table hf.lease (
  name       text primary key,
  token      bigint not null,
  holder     text   not null,
  expires_at timestamptz not null,
  constraint lease_fence unique (name, token)
) with (fillfactor = 50);
comment on table  hf.lease            is 'Leases for exclusive work. Rows are never deleted, so tokens only increase';
comment on column hf.lease.token      is 'Fencing token. Its unique index makes FOR KEY SHARE wait for a takeover';
comment on column hf.lease.holder     is 'ID of the process that holds the lease. Changes on every restart';
comment on column hf.lease.expires_at is 'Expiry time by the database clock, or -infinity if released';

create table hf.accepted_token (
  name  text primary key,
  token bigint not null,
  constraint accepted_token_fence unique (name, token)
);
comment on table hf.accepted_token is 'Highest fencing token received from each leader of another service';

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
