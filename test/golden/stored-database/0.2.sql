-- Recorded at 2027-01-01T01:13:10.428Z by test/golden/stored-database.test.ts. Never edit it.

-- Dumped from database version 14.23
-- Dumped by pg_dump version 14.23

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

CREATE SCHEMA hf;

CREATE SCHEMA hf_ledger;

CREATE SCHEMA hf_orders;

CREATE SCHEMA ledger;

CREATE SCHEMA orders;

CREATE FUNCTION hf.accept_token(leader_name text, leader_token bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  -- Transactions with the current token share the row. Only a new token waits for them.
  perform 1 from hf.accepted_token where name = leader_name and token = leader_token for key share;
  if found then return; end if;
  insert into hf.accepted_token as old (name, token) values (leader_name, leader_token)
    on conflict (name) do update set token = excluded.token where old.token <= excluded.token;
  if not found then
    raise exception 'HF_LEASE_LOST: token % of % has been superseded', leader_token, leader_name
      using errcode = 'HF001';
  end if;
end $$;

CREATE FUNCTION hf.add_job_turns() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
declare moment timestamptz := clock_timestamp(); items int;
begin
  if tg_level = 'ROW' then 
  with added as (
    insert into hf.job_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, wake_at, moment from (select new.*) as item where status = 'ready' returning name, account, rank)
  insert into hf.job_account_turn (name, account, rank, from_at, turn_at) select name, account, rank, moment, moment from added;
    return null;
  end if;
  perform from inserted limit 2;
  get diagnostics items = row_count;
  if items = 1 then 
  with added as (
    insert into hf.job_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, wake_at, moment from inserted where status = 'ready' returning name, account, rank)
  insert into hf.job_account_turn (name, account, rank, from_at, turn_at) select name, account, rank, moment, moment from added;
  elsif items > 1 then 
  with added as (
    insert into hf.job_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, min(wake_at), moment from inserted where status = 'ready'
    group by 1, 2, 3, 4, 5 order by 6 returning id, name, account, rank)
  insert into hf.job_account_turn (name, account, rank, from_at, turn_at)
  select name, account, rank, moment, moment from added group by 1, 2, 3 order by min(id);
  end if;
  return null;
end $$;

CREATE FUNCTION hf.add_waiting_event_turns() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
declare moment timestamptz := clock_timestamp(); items int;
begin
  if tg_level = 'ROW' then 
  with added as (
    insert into hf.waiting_event_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, wake_at, moment from (select new.*) as item where status = 'ready' returning name, account, rank)
  insert into hf.waiting_event_account_turn (name, account, rank, from_at, turn_at) select name, account, rank, moment, moment from added;
    return null;
  end if;
  perform from inserted limit 2;
  get diagnostics items = row_count;
  if items = 1 then 
  with added as (
    insert into hf.waiting_event_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, wake_at, moment from inserted where status = 'ready' returning name, account, rank)
  insert into hf.waiting_event_account_turn (name, account, rank, from_at, turn_at) select name, account, rank, moment, moment from added;
  elsif items > 1 then 
  with added as (
    insert into hf.waiting_event_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, min(wake_at), moment from inserted where status = 'ready'
    group by 1, 2, 3, 4, 5 order by 6 returning id, name, account, rank)
  insert into hf.waiting_event_account_turn (name, account, rank, from_at, turn_at)
  select name, account, rank, moment, moment from added group by 1, 2, 3 order by min(id);
  end if;
  return null;
end $$;

CREATE FUNCTION hf.assert_job_held(is_held boolean) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  if not is_held then
    raise exception 'the job was canceled, or another attempt has it' using errcode = 'HF0J1';
  end if;
end $$;

CREATE FUNCTION hf.current_epoch() RETURNS integer
    LANGUAGE plpgsql STABLE
    AS $$
declare checked int;
begin
  select epoch into checked from hf.restore where (server_started_at is null
  or (server_started_at, table_oid) = (pg_postmaster_start_time(), tableoid));
  if not found then
    raise exception 'Holdfast has not checked this database server yet'
      using errcode = 'HF0R1', hint = 'Retry. A running instance of the service checks it within seconds.';
  end if;
  return checked;
end $$;

CREATE FUNCTION hf.database_identity() RETURNS text
    LANGUAGE plpgsql STABLE
    AS $$
declare
  objects text := (select oid from pg_database where datname = current_database()) || '/' || 'hf.lease'::regclass::oid;
begin
  if not has_function_privilege('pg_control_system()', 'execute') then return objects; end if;
  return objects || '/' || (select system_identifier from pg_control_system());
exception when undefined_function or feature_not_supported then
  return objects;
end $$;

CREATE FUNCTION hf.delete_run(deleted uuid) RETURNS void
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
begin
  delete from hf.workflow_step where run = deleted;
  delete from hf.workflow_event where run = deleted;
  delete from hf.workflow_output where run = deleted;
end $$;

CREATE FUNCTION hf.end_child_job() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
begin
  if new.expires_at is not null and old.expires_at is null and (new.parent->>'wakes' = 'always'
    or new.parent->>'wakes' = 'on-failure' and (new.status <> 'completed' or new.error is not null)) then
    update hf.job as job set wakes = job.wakes + 1, status = case when job.status = 'scheduled' or job.status = 'parked' and job.crashes < 6 then 'ready' else job.status end,
    wake_at = case when job.status = 'scheduled' or job.status = 'parked' and job.crashes < 6 then clock_timestamp() else job.wake_at end
    where (name, tenant, id) = (new.parent->>'name', new.parent->>'tenant', (new.parent->>'id')::uuid) and expires_at is null;
  end if;
  return null;
end $$;

CREATE FUNCTION hf.enter_bucket(wanted integer) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare ignored text;
begin
  if not current_setting('transaction_read_only')::boolean then
    ignored := pg_advisory_xact_lock_shared('hf.shard_bucket'::regclass::oid::int, wanted);
  end if;
  if not hf.is_bucket_owned(wanted) then
    raise exception 'this shard does not own bucket %', wanted using errcode = 'HF0B1';
  end if;
  ignored := set_config('holdfast.bucket', wanted::text, true);
end $$;

CREATE FUNCTION hf.fence(lease_name text, lease_token bigint, lease_holder text) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  perform 1 from hf.lease
    where name = lease_name and token = lease_token and holder = lease_holder
      and expires_at >= clock_timestamp()
    for key share;
  if not found then
    raise exception 'HF_LEASE_LOST: token % no longer holds the lease %', lease_token, lease_name
      using errcode = 'HF001';
  end if;
end $$;

CREATE FUNCTION hf.inbox_id(scope text, key text) RETURNS uuid
    LANGUAGE sql STABLE
    AS $$
  select (prefix || substr(digest, length(prefix) + 1, 32 - length(prefix)))::uuid
  from encode(sha256(convert_to(scope, 'UTF8') || decode('00', 'hex') || convert_to(key, 'UTF8')), 'hex') as digest,
    replace(coalesce(substring(key collate "C" from '^([0-9a-f]{8}-[0-9a-f]{4})-7'), ''), '-', '') as prefix
$$;

CREATE FUNCTION hf.inbox_kind(name text) RETURNS integer
    LANGUAGE sql STABLE
    AS $$
  select ('x' || left(encode(sha256(convert_to(name, 'UTF8')), 'hex'), 8))::bit(32)::int
$$;

CREATE FUNCTION hf.is_bucket_owned(wanted integer) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if current_setting('transaction_isolation') = 'read committed'
      or current_setting('transaction_read_only')::boolean then
    return exists (select from hf.shard_bucket where bucket = wanted and state = 'owned');
  end if;
  perform from hf.shard_bucket where bucket = wanted and state = 'owned' for key share;
  return found;
end $$;

CREATE FUNCTION hf.is_job_needed(given jsonb) RETURNS boolean
    LANGUAGE plpgsql STABLE STRICT
    SET enable_seqscan TO 'off'
    AS $$
begin
  return exists (
    select from hf.job where (name, tenant, id) = (given->>'name', given->>'tenant', (given->>'id')::uuid)
      and checkpoint->>'cycle' = given->>'cycle' and (expires_at is null or (case when expires_at is null then (is_canceled or cancel_reason is not null)::int
  when status = 'completed' and error is null then 2 else 3 end) = 2 and hf.is_job_needed(parent)));
end $$;

CREATE FUNCTION hf.is_moving() RETURNS boolean
    LANGUAGE sql STABLE
    AS $$select false$$;

CREATE FUNCTION hf.is_ownership_checked() RETURNS boolean
    LANGUAGE sql STABLE
    AS $$select true$$;

CREATE FUNCTION hf.is_shard() RETURNS boolean
    LANGUAGE sql STABLE
    AS $$select false$$;

CREATE FUNCTION hf.next_seq() RETURNS bigint
    LANGUAGE plpgsql
    AS $$
begin
  -- A restart or a failover keeps the sequence, and must not fail the application's own transactions.
  perform from hf.restore where (server_started_at is null
  or (server_started_at, table_oid) = (pg_postmaster_start_time(), tableoid)) or identity = hf.database_identity();
  if not found then
    raise exception 'Holdfast has not checked this database server yet'
      using errcode = 'HF0R1', hint = 'Retry. A running instance of the service checks it within seconds.';
  end if;
  return nextval('hf.seq');
end $$;

CREATE FUNCTION hf.publish_subscriptions() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  -- Lock before reading, so that the view includes what a concurrent change has committed.
  lock table hf.active_subscription in access exclusive mode;
  execute 'create or replace view hf.active_subscription (edge, event) as ' || coalesce(
    (select 'values ' || string_agg(format('(%L::text, %L::text)', edge, event), ', ' order by edge, event)
      from hf.subscription),
    'select null::text, null::text where false');
  return null;
end $$;

CREATE FUNCTION hf.shard_origin() RETURNS text
    LANGUAGE sql STABLE
    AS $$ select '' $$;

CREATE FUNCTION hf.try_hold_bucket(wanted integer) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if not pg_try_advisory_xact_lock_shared('hf.shard_bucket'::regclass::oid::int, wanted) then
    return false;
  end if;
  return hf.is_bucket_owned(wanted);
end $$;

CREATE FUNCTION hf_ledger.accept_token(leader_name text, leader_token bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  -- Transactions with the current token share the row. Only a new token waits for them.
  perform 1 from hf_ledger.accepted_token where name = leader_name and token = leader_token for key share;
  if found then return; end if;
  insert into hf_ledger.accepted_token as old (name, token) values (leader_name, leader_token)
    on conflict (name) do update set token = excluded.token where old.token <= excluded.token;
  if not found then
    raise exception 'HF_LEASE_LOST: token % of % has been superseded', leader_token, leader_name
      using errcode = 'HF001';
  end if;
end $$;

CREATE FUNCTION hf_ledger.add_waiting_event_turns() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
declare moment timestamptz := clock_timestamp(); items int;
begin
  if tg_level = 'ROW' then 
  with added as (
    insert into hf_ledger.waiting_event_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, wake_at, moment from (select new.*) as item where status = 'ready' returning name, account, rank)
  insert into hf_ledger.waiting_event_account_turn (name, account, rank, from_at, turn_at) select name, account, rank, moment, moment from added;
    return null;
  end if;
  perform from inserted limit 2;
  get diagnostics items = row_count;
  if items = 1 then 
  with added as (
    insert into hf_ledger.waiting_event_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, wake_at, moment from inserted where status = 'ready' returning name, account, rank)
  insert into hf_ledger.waiting_event_account_turn (name, account, rank, from_at, turn_at) select name, account, rank, moment, moment from added;
  elsif items > 1 then 
  with added as (
    insert into hf_ledger.waiting_event_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, min(wake_at), moment from inserted where status = 'ready'
    group by 1, 2, 3, 4, 5 order by 6 returning id, name, account, rank)
  insert into hf_ledger.waiting_event_account_turn (name, account, rank, from_at, turn_at)
  select name, account, rank, moment, moment from added group by 1, 2, 3 order by min(id);
  end if;
  return null;
end $$;

CREATE FUNCTION hf_ledger.current_epoch() RETURNS integer
    LANGUAGE plpgsql STABLE
    AS $$
declare checked int;
begin
  select epoch into checked from hf_ledger.restore where (server_started_at is null
  or (server_started_at, table_oid) = (pg_postmaster_start_time(), tableoid));
  if not found then
    raise exception 'Holdfast has not checked this database server yet'
      using errcode = 'HF0R1', hint = 'Retry. A running instance of the service checks it within seconds.';
  end if;
  return checked;
end $$;

CREATE FUNCTION hf_ledger.database_identity() RETURNS text
    LANGUAGE plpgsql STABLE
    AS $$
declare
  objects text := (select oid from pg_database where datname = current_database()) || '/' || 'hf_ledger.lease'::regclass::oid;
begin
  if not has_function_privilege('pg_control_system()', 'execute') then return objects; end if;
  return objects || '/' || (select system_identifier from pg_control_system());
exception when undefined_function or feature_not_supported then
  return objects;
end $$;

CREATE FUNCTION hf_ledger.enter_bucket(wanted integer) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare ignored text;
begin
  if not current_setting('transaction_read_only')::boolean then
    ignored := pg_advisory_xact_lock_shared('hf_ledger.shard_bucket'::regclass::oid::int, wanted);
  end if;
  if not hf_ledger.is_bucket_owned(wanted) then
    raise exception 'this shard does not own bucket %', wanted using errcode = 'HF0B1';
  end if;
  ignored := set_config('holdfast.bucket', wanted::text, true);
end $$;

CREATE FUNCTION hf_ledger.fence(lease_name text, lease_token bigint, lease_holder text) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  perform 1 from hf_ledger.lease
    where name = lease_name and token = lease_token and holder = lease_holder
      and expires_at >= clock_timestamp()
    for key share;
  if not found then
    raise exception 'HF_LEASE_LOST: token % no longer holds the lease %', lease_token, lease_name
      using errcode = 'HF001';
  end if;
end $$;

CREATE FUNCTION hf_ledger.inbox_id(scope text, key text) RETURNS uuid
    LANGUAGE sql STABLE
    AS $$
  select (prefix || substr(digest, length(prefix) + 1, 32 - length(prefix)))::uuid
  from encode(sha256(convert_to(scope, 'UTF8') || decode('00', 'hex') || convert_to(key, 'UTF8')), 'hex') as digest,
    replace(coalesce(substring(key collate "C" from '^([0-9a-f]{8}-[0-9a-f]{4})-7'), ''), '-', '') as prefix
$$;

CREATE FUNCTION hf_ledger.inbox_kind(name text) RETURNS integer
    LANGUAGE sql STABLE
    AS $$
  select ('x' || left(encode(sha256(convert_to(name, 'UTF8')), 'hex'), 8))::bit(32)::int
$$;

CREATE FUNCTION hf_ledger.is_bucket_owned(wanted integer) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if current_setting('transaction_isolation') = 'read committed'
      or current_setting('transaction_read_only')::boolean then
    return exists (select from hf_ledger.shard_bucket where bucket = wanted and state = 'owned');
  end if;
  perform from hf_ledger.shard_bucket where bucket = wanted and state = 'owned' for key share;
  return found;
end $$;

CREATE FUNCTION hf_ledger.is_moving() RETURNS boolean
    LANGUAGE sql STABLE
    AS $$select false$$;

CREATE FUNCTION hf_ledger.is_ownership_checked() RETURNS boolean
    LANGUAGE sql STABLE
    AS $$select true$$;

CREATE FUNCTION hf_ledger.is_shard() RETURNS boolean
    LANGUAGE sql STABLE
    AS $$select false$$;

CREATE FUNCTION hf_ledger.next_seq() RETURNS bigint
    LANGUAGE plpgsql
    AS $$
begin
  -- A restart or a failover keeps the sequence, and must not fail the application's own transactions.
  perform from hf_ledger.restore where (server_started_at is null
  or (server_started_at, table_oid) = (pg_postmaster_start_time(), tableoid)) or identity = hf_ledger.database_identity();
  if not found then
    raise exception 'Holdfast has not checked this database server yet'
      using errcode = 'HF0R1', hint = 'Retry. A running instance of the service checks it within seconds.';
  end if;
  return nextval('hf_ledger.seq');
end $$;

CREATE FUNCTION hf_ledger.publish_subscriptions() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  -- Lock before reading, so that the view includes what a concurrent change has committed.
  lock table hf_ledger.active_subscription in access exclusive mode;
  execute 'create or replace view hf_ledger.active_subscription (edge, event) as ' || coalesce(
    (select 'values ' || string_agg(format('(%L::text, %L::text)', edge, event), ', ' order by edge, event)
      from hf_ledger.subscription),
    'select null::text, null::text where false');
  return null;
end $$;

CREATE FUNCTION hf_ledger.shard_origin() RETURNS text
    LANGUAGE sql STABLE
    AS $$ select '' $$;

CREATE FUNCTION hf_ledger.try_hold_bucket(wanted integer) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if not pg_try_advisory_xact_lock_shared('hf_ledger.shard_bucket'::regclass::oid::int, wanted) then
    return false;
  end if;
  return hf_ledger.is_bucket_owned(wanted);
end $$;

CREATE FUNCTION hf_orders.accept_token(leader_name text, leader_token bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  -- Transactions with the current token share the row. Only a new token waits for them.
  perform 1 from hf_orders.accepted_token where name = leader_name and token = leader_token for key share;
  if found then return; end if;
  insert into hf_orders.accepted_token as old (name, token) values (leader_name, leader_token)
    on conflict (name) do update set token = excluded.token where old.token <= excluded.token;
  if not found then
    raise exception 'HF_LEASE_LOST: token % of % has been superseded', leader_token, leader_name
      using errcode = 'HF001';
  end if;
end $$;

CREATE FUNCTION hf_orders.add_job_turns() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
declare moment timestamptz := clock_timestamp(); items int;
begin
  if tg_level = 'ROW' then 
  with added as (
    insert into hf_orders.job_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, wake_at, moment from (select new.*) as item where status = 'ready' returning name, account, rank)
  insert into hf_orders.job_account_turn (name, account, rank, from_at, turn_at) select name, account, rank, moment, moment from added;
    return null;
  end if;
  perform from inserted limit 2;
  get diagnostics items = row_count;
  if items = 1 then 
  with added as (
    insert into hf_orders.job_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, wake_at, moment from inserted where status = 'ready' returning name, account, rank)
  insert into hf_orders.job_account_turn (name, account, rank, from_at, turn_at) select name, account, rank, moment, moment from added;
  elsif items > 1 then 
  with added as (
    insert into hf_orders.job_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, min(wake_at), moment from inserted where status = 'ready'
    group by 1, 2, 3, 4, 5 order by 6 returning id, name, account, rank)
  insert into hf_orders.job_account_turn (name, account, rank, from_at, turn_at)
  select name, account, rank, moment, moment from added group by 1, 2, 3 order by min(id);
  end if;
  return null;
end $$;

CREATE FUNCTION hf_orders.add_waiting_event_turns() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
declare moment timestamptz := clock_timestamp(); items int;
begin
  if tg_level = 'ROW' then 
  with added as (
    insert into hf_orders.waiting_event_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, wake_at, moment from (select new.*) as item where status = 'ready' returning name, account, rank)
  insert into hf_orders.waiting_event_account_turn (name, account, rank, from_at, turn_at) select name, account, rank, moment, moment from added;
    return null;
  end if;
  perform from inserted limit 2;
  get diagnostics items = row_count;
  if items = 1 then 
  with added as (
    insert into hf_orders.waiting_event_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, wake_at, moment from inserted where status = 'ready' returning name, account, rank)
  insert into hf_orders.waiting_event_account_turn (name, account, rank, from_at, turn_at) select name, account, rank, moment, moment from added;
  elsif items > 1 then 
  with added as (
    insert into hf_orders.waiting_event_key_turn (name, account, rank, tenant, key, from_at, turn_at)
    select name, account, (case when crashes > 0 then -100 - crashes else -priority end), tenant, key, min(wake_at), moment from inserted where status = 'ready'
    group by 1, 2, 3, 4, 5 order by 6 returning id, name, account, rank)
  insert into hf_orders.waiting_event_account_turn (name, account, rank, from_at, turn_at)
  select name, account, rank, moment, moment from added group by 1, 2, 3 order by min(id);
  end if;
  return null;
end $$;

CREATE FUNCTION hf_orders.assert_job_held(is_held boolean) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  if not is_held then
    raise exception 'the job was canceled, or another attempt has it' using errcode = 'HF0J1';
  end if;
end $$;

CREATE FUNCTION hf_orders.current_epoch() RETURNS integer
    LANGUAGE plpgsql STABLE
    AS $$
declare checked int;
begin
  select epoch into checked from hf_orders.restore where (server_started_at is null
  or (server_started_at, table_oid) = (pg_postmaster_start_time(), tableoid));
  if not found then
    raise exception 'Holdfast has not checked this database server yet'
      using errcode = 'HF0R1', hint = 'Retry. A running instance of the service checks it within seconds.';
  end if;
  return checked;
end $$;

CREATE FUNCTION hf_orders.database_identity() RETURNS text
    LANGUAGE plpgsql STABLE
    AS $$
declare
  objects text := (select oid from pg_database where datname = current_database()) || '/' || 'hf_orders.lease'::regclass::oid;
begin
  if not has_function_privilege('pg_control_system()', 'execute') then return objects; end if;
  return objects || '/' || (select system_identifier from pg_control_system());
exception when undefined_function or feature_not_supported then
  return objects;
end $$;

CREATE FUNCTION hf_orders.delete_run(deleted uuid) RETURNS void
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
begin
  delete from hf_orders.workflow_step where run = deleted;
  delete from hf_orders.workflow_event where run = deleted;
  delete from hf_orders.workflow_output where run = deleted;
end $$;

CREATE FUNCTION hf_orders.end_child_job() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
begin
  if new.expires_at is not null and old.expires_at is null and (new.parent->>'wakes' = 'always'
    or new.parent->>'wakes' = 'on-failure' and (new.status <> 'completed' or new.error is not null)) then
    update hf_orders.job as job set wakes = job.wakes + 1, status = case when job.status = 'scheduled' or job.status = 'parked' and job.crashes < 6 then 'ready' else job.status end,
    wake_at = case when job.status = 'scheduled' or job.status = 'parked' and job.crashes < 6 then clock_timestamp() else job.wake_at end
    where (name, tenant, id) = (new.parent->>'name', new.parent->>'tenant', (new.parent->>'id')::uuid) and expires_at is null;
  end if;
  return null;
end $$;

CREATE FUNCTION hf_orders.enter_bucket(wanted integer) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare ignored text;
begin
  if not current_setting('transaction_read_only')::boolean then
    ignored := pg_advisory_xact_lock_shared('hf_orders.shard_bucket'::regclass::oid::int, wanted);
  end if;
  if not hf_orders.is_bucket_owned(wanted) then
    raise exception 'this shard does not own bucket %', wanted using errcode = 'HF0B1';
  end if;
  ignored := set_config('holdfast.bucket', wanted::text, true);
end $$;

CREATE FUNCTION hf_orders.fence(lease_name text, lease_token bigint, lease_holder text) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  perform 1 from hf_orders.lease
    where name = lease_name and token = lease_token and holder = lease_holder
      and expires_at >= clock_timestamp()
    for key share;
  if not found then
    raise exception 'HF_LEASE_LOST: token % no longer holds the lease %', lease_token, lease_name
      using errcode = 'HF001';
  end if;
end $$;

CREATE FUNCTION hf_orders.inbox_id(scope text, key text) RETURNS uuid
    LANGUAGE sql STABLE
    AS $$
  select (prefix || substr(digest, length(prefix) + 1, 32 - length(prefix)))::uuid
  from encode(sha256(convert_to(scope, 'UTF8') || decode('00', 'hex') || convert_to(key, 'UTF8')), 'hex') as digest,
    replace(coalesce(substring(key collate "C" from '^([0-9a-f]{8}-[0-9a-f]{4})-7'), ''), '-', '') as prefix
$$;

CREATE FUNCTION hf_orders.inbox_kind(name text) RETURNS integer
    LANGUAGE sql STABLE
    AS $$
  select ('x' || left(encode(sha256(convert_to(name, 'UTF8')), 'hex'), 8))::bit(32)::int
$$;

CREATE FUNCTION hf_orders.is_bucket_owned(wanted integer) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if current_setting('transaction_isolation') = 'read committed'
      or current_setting('transaction_read_only')::boolean then
    return exists (select from hf_orders.shard_bucket where bucket = wanted and state = 'owned');
  end if;
  perform from hf_orders.shard_bucket where bucket = wanted and state = 'owned' for key share;
  return found;
end $$;

CREATE FUNCTION hf_orders.is_job_needed(given jsonb) RETURNS boolean
    LANGUAGE plpgsql STABLE STRICT
    SET enable_seqscan TO 'off'
    AS $$
begin
  return exists (
    select from hf_orders.job where (name, tenant, id) = (given->>'name', given->>'tenant', (given->>'id')::uuid)
      and checkpoint->>'cycle' = given->>'cycle' and (expires_at is null or (case when expires_at is null then (is_canceled or cancel_reason is not null)::int
  when status = 'completed' and error is null then 2 else 3 end) = 2 and hf_orders.is_job_needed(parent)));
end $$;

CREATE FUNCTION hf_orders.is_moving() RETURNS boolean
    LANGUAGE sql STABLE
    AS $$select false$$;

CREATE FUNCTION hf_orders.is_ownership_checked() RETURNS boolean
    LANGUAGE sql STABLE
    AS $$select true$$;

CREATE FUNCTION hf_orders.is_shard() RETURNS boolean
    LANGUAGE sql STABLE
    AS $$select false$$;

CREATE FUNCTION hf_orders.next_seq() RETURNS bigint
    LANGUAGE plpgsql
    AS $$
begin
  -- A restart or a failover keeps the sequence, and must not fail the application's own transactions.
  perform from hf_orders.restore where (server_started_at is null
  or (server_started_at, table_oid) = (pg_postmaster_start_time(), tableoid)) or identity = hf_orders.database_identity();
  if not found then
    raise exception 'Holdfast has not checked this database server yet'
      using errcode = 'HF0R1', hint = 'Retry. A running instance of the service checks it within seconds.';
  end if;
  return nextval('hf_orders.seq');
end $$;

CREATE FUNCTION hf_orders.publish_subscriptions() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  -- Lock before reading, so that the view includes what a concurrent change has committed.
  lock table hf_orders.active_subscription in access exclusive mode;
  execute 'create or replace view hf_orders.active_subscription (edge, event) as ' || coalesce(
    (select 'values ' || string_agg(format('(%L::text, %L::text)', edge, event), ', ' order by edge, event)
      from hf_orders.subscription),
    'select null::text, null::text where false');
  return null;
end $$;

CREATE FUNCTION hf_orders.shard_origin() RETURNS text
    LANGUAGE sql STABLE
    AS $$ select '' $$;

CREATE FUNCTION hf_orders.try_hold_bucket(wanted integer) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if not pg_try_advisory_xact_lock_shared('hf_orders.shard_bucket'::regclass::oid::int, wanted) then
    return false;
  end if;
  return hf_orders.is_bucket_owned(wanted);
end $$;

SET default_tablespace = '';

SET default_table_access_method = heap;

CREATE TABLE hf.accepted_token (
    name text NOT NULL,
    token bigint NOT NULL
);

CREATE VIEW hf.active_subscription AS
 SELECT NULL::text AS edge,
    NULL::text AS event
  WHERE false;

CREATE TABLE hf.audit (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    kind text NOT NULL,
    name text NOT NULL,
    item text,
    action text NOT NULL,
    count integer DEFAULT 0 NOT NULL,
    actor text NOT NULL,
    reason text NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf.cancelable_event (
    id text NOT NULL,
    event text NOT NULL,
    cancel_id text NOT NULL,
    due_at timestamp with time zone NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf.idempotency_scope (
    command text NOT NULL,
    scope text NOT NULL
);

CREATE TABLE hf.inbox (
    id uuid NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    kind integer NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL,
    status smallint,
    state text DEFAULT 'done'::text NOT NULL,
    fingerprint bytea,
    response text,
    CONSTRAINT inbox_state_check CHECK ((state = ANY (ARRAY['done'::text, 'cancelled'::text, 'dead'::text])))
);

CREATE TABLE hf.job (
    name text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    id uuid NOT NULL,
    status text NOT NULL,
    account text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    key text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    priority integer DEFAULT 0 NOT NULL,
    version integer DEFAULT 1 NOT NULL,
    progress jsonb,
    error text,
    failures integer DEFAULT 0 NOT NULL,
    crashes integer DEFAULT 0 NOT NULL,
    is_canceled boolean DEFAULT false NOT NULL,
    owner text,
    wake_at timestamp with time zone,
    enqueued_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    started_at timestamp with time zone,
    retrying_since timestamp with time zone,
    setback_at timestamp with time zone,
    retried_ms double precision DEFAULT 0 NOT NULL,
    retention_ms double precision DEFAULT 0 NOT NULL,
    expires_at timestamp with time zone,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL,
    unique_key text COLLATE pg_catalog."C",
    input json,
    context jsonb DEFAULT '{}'::jsonb NOT NULL,
    parent jsonb,
    checkpoint json,
    result json,
    final_error text,
    commits integer DEFAULT 0 NOT NULL,
    run_id text COLLATE pg_catalog."C",
    wakes integer DEFAULT 0 NOT NULL,
    cancel_reason text,
    receipts text[]
)
WITH (fillfactor='70', autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

CREATE TABLE hf.job_account_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

ALTER TABLE hf.job_account_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf.job_account_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE hf.job_breaker (
    scope text NOT NULL COLLATE pg_catalog."C",
    failures integer NOT NULL,
    retry_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

CREATE TABLE hf.job_key_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    held_by text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

ALTER TABLE hf.job_key_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf.job_key_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE hf.job_rate (
    scope text NOT NULL COLLATE pg_catalog."C",
    max integer NOT NULL,
    per_ms double precision NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf.job_schedule (
    name text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    cron text NOT NULL,
    time_zone text NOT NULL,
    key text DEFAULT ''::text NOT NULL,
    version integer DEFAULT 1 NOT NULL,
    input json,
    context jsonb DEFAULT '{}'::jsonb NOT NULL,
    slot_at timestamp with time zone NOT NULL,
    next_at timestamp with time zone,
    last_slot_at timestamp with time zone,
    last_job uuid,
    error text,
    challenged_at timestamp with time zone,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL,
    CONSTRAINT job_schedule_slot_at_check CHECK (isfinite(slot_at))
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

CREATE TABLE hf.job_start (
    owner text NOT NULL,
    "position" integer NOT NULL,
    scope text NOT NULL COLLATE pg_catalog."C",
    count integer NOT NULL,
    window_ms double precision NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf.lease (
    name text NOT NULL,
    token bigint NOT NULL,
    holder text NOT NULL,
    expires_at timestamp with time zone NOT NULL
)
WITH (fillfactor='50');

CREATE TABLE hf.migration (
    scope text NOT NULL,
    number integer NOT NULL,
    name text NOT NULL,
    checksum text NOT NULL,
    applied_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);

CREATE TABLE hf.migration_progress (
    file text NOT NULL,
    done integer NOT NULL,
    checksum text NOT NULL,
    claim text,
    statement text,
    indexes text[] DEFAULT '{}'::text[] NOT NULL
);

CREATE TABLE hf.outbox (
    edge text NOT NULL,
    partition smallint NOT NULL,
    seq bigint DEFAULT hf.next_seq() NOT NULL,
    id text NOT NULL,
    key text DEFAULT ''::text NOT NULL,
    payload jsonb NOT NULL,
    headers jsonb DEFAULT '{}'::jsonb NOT NULL,
    due_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='2000', autovacuum_vacuum_cost_delay='0');

CREATE TABLE hf.override (
    id uuid NOT NULL,
    target text NOT NULL,
    tenant text NOT NULL,
    caller text NOT NULL,
    limits jsonb NOT NULL,
    actor text NOT NULL,
    reason text NOT NULL,
    starts_at timestamp with time zone NOT NULL,
    ends_at timestamp with time zone NOT NULL
);

CREATE TABLE hf.owner (
    service text NOT NULL,
    service_schema text,
    jobs text[] DEFAULT '{}'::text[] NOT NULL
);

CREATE UNLOGGED TABLE hf.quota (
    caller text NOT NULL,
    full_at timestamp with time zone NOT NULL
)
WITH (fillfactor='50');

CREATE TABLE hf.restore (
    is_only_row boolean DEFAULT true NOT NULL,
    identity text NOT NULL,
    restored_at timestamp with time zone,
    server_started_at timestamp with time zone,
    table_oid oid,
    epoch integer DEFAULT 1 NOT NULL,
    CONSTRAINT restore_is_only_row_check CHECK (is_only_row)
);

CREATE SEQUENCE hf.seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE TABLE hf.shard_bucket (
    bucket smallint NOT NULL,
    state text NOT NULL,
    epoch bigint NOT NULL,
    CONSTRAINT shard_bucket_state_check CHECK ((state = ANY (ARRAY['owned'::text, 'sealed'::text, 'incoming'::text, 'moved'::text])))
);

CREATE TABLE hf.subscription (
    edge text NOT NULL,
    event text NOT NULL,
    activated_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    declared_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);

CREATE TABLE hf.waiting_event (
    name text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    id uuid NOT NULL,
    status text NOT NULL,
    account text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    key text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    priority integer DEFAULT 0 NOT NULL,
    version integer DEFAULT 1 NOT NULL,
    progress jsonb,
    error text,
    failures integer DEFAULT 0 NOT NULL,
    crashes integer DEFAULT 0 NOT NULL,
    is_canceled boolean DEFAULT false NOT NULL,
    owner text,
    wake_at timestamp with time zone,
    enqueued_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    started_at timestamp with time zone,
    retrying_since timestamp with time zone,
    setback_at timestamp with time zone,
    retried_ms double precision DEFAULT 0 NOT NULL,
    retention_ms double precision DEFAULT '10000000000000'::numeric NOT NULL,
    expires_at timestamp with time zone,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL,
    seq bigint DEFAULT hf.next_seq() NOT NULL,
    event_id text NOT NULL,
    ordering_key text NOT NULL,
    payload jsonb NOT NULL,
    headers jsonb NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

CREATE TABLE hf.waiting_event_account_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

ALTER TABLE hf.waiting_event_account_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf.waiting_event_account_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE hf.waiting_event_breaker (
    scope text NOT NULL COLLATE pg_catalog."C",
    failures integer NOT NULL,
    retry_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

CREATE TABLE hf.waiting_event_key_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    held_by text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

ALTER TABLE hf.waiting_event_key_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf.waiting_event_key_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE hf.waiting_event_rate (
    scope text NOT NULL COLLATE pg_catalog."C",
    max integer NOT NULL,
    per_ms double precision NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf.waiting_event_start (
    owner text NOT NULL,
    "position" integer NOT NULL,
    scope text NOT NULL COLLATE pg_catalog."C",
    count integer NOT NULL,
    window_ms double precision NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf.workflow_event (
    run uuid NOT NULL,
    number integer NOT NULL,
    type text NOT NULL,
    version integer NOT NULL,
    payload text NOT NULL,
    received_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf.workflow_output (
    run uuid NOT NULL,
    number integer NOT NULL,
    step text NOT NULL,
    data text NOT NULL,
    written_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf.workflow_release (
    hash text NOT NULL,
    workflows text[] NOT NULL,
    started_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);

CREATE TABLE hf.workflow_step (
    run uuid NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    entry json NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_ledger.accepted_token (
    name text NOT NULL,
    token bigint NOT NULL
);

CREATE VIEW hf_ledger.active_subscription AS
 SELECT NULL::text AS edge,
    NULL::text AS event
  WHERE false;

CREATE TABLE hf_ledger.audit (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    kind text NOT NULL,
    name text NOT NULL,
    item text,
    action text NOT NULL,
    count integer DEFAULT 0 NOT NULL,
    actor text NOT NULL,
    reason text NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_ledger.cancelable_event (
    id text NOT NULL,
    event text NOT NULL,
    cancel_id text NOT NULL,
    due_at timestamp with time zone NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_ledger.idempotency_scope (
    command text NOT NULL,
    scope text NOT NULL
);

CREATE TABLE hf_ledger.inbox (
    id uuid NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    kind integer NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL,
    status smallint,
    state text DEFAULT 'done'::text NOT NULL,
    fingerprint bytea,
    response text,
    CONSTRAINT inbox_state_check CHECK ((state = ANY (ARRAY['done'::text, 'cancelled'::text, 'dead'::text])))
);

CREATE TABLE hf_ledger.lease (
    name text NOT NULL,
    token bigint NOT NULL,
    holder text NOT NULL,
    expires_at timestamp with time zone NOT NULL
)
WITH (fillfactor='50');

CREATE TABLE hf_ledger.migration (
    scope text NOT NULL,
    number integer NOT NULL,
    name text NOT NULL,
    checksum text NOT NULL,
    applied_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);

CREATE TABLE hf_ledger.migration_progress (
    file text NOT NULL,
    done integer NOT NULL,
    checksum text NOT NULL,
    claim text,
    statement text,
    indexes text[] DEFAULT '{}'::text[] NOT NULL
);

CREATE TABLE hf_ledger.outbox (
    edge text NOT NULL,
    partition smallint NOT NULL,
    seq bigint DEFAULT hf_ledger.next_seq() NOT NULL,
    id text NOT NULL,
    key text DEFAULT ''::text NOT NULL,
    payload jsonb NOT NULL,
    headers jsonb DEFAULT '{}'::jsonb NOT NULL,
    due_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='2000', autovacuum_vacuum_cost_delay='0');

CREATE TABLE hf_ledger.override (
    id uuid NOT NULL,
    target text NOT NULL,
    tenant text NOT NULL,
    caller text NOT NULL,
    limits jsonb NOT NULL,
    actor text NOT NULL,
    reason text NOT NULL,
    starts_at timestamp with time zone NOT NULL,
    ends_at timestamp with time zone NOT NULL
);

CREATE TABLE hf_ledger.owner (
    service text NOT NULL,
    service_schema text,
    jobs text[] DEFAULT '{}'::text[] NOT NULL
);

CREATE UNLOGGED TABLE hf_ledger.quota (
    caller text NOT NULL,
    full_at timestamp with time zone NOT NULL
)
WITH (fillfactor='50');

CREATE TABLE hf_ledger.restore (
    is_only_row boolean DEFAULT true NOT NULL,
    identity text NOT NULL,
    restored_at timestamp with time zone,
    server_started_at timestamp with time zone,
    table_oid oid,
    epoch integer DEFAULT 1 NOT NULL,
    CONSTRAINT restore_is_only_row_check CHECK (is_only_row)
);

CREATE SEQUENCE hf_ledger.seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE TABLE hf_ledger.shard_bucket (
    bucket smallint NOT NULL,
    state text NOT NULL,
    epoch bigint NOT NULL,
    CONSTRAINT shard_bucket_state_check CHECK ((state = ANY (ARRAY['owned'::text, 'sealed'::text, 'incoming'::text, 'moved'::text])))
);

CREATE TABLE hf_ledger.subscription (
    edge text NOT NULL,
    event text NOT NULL,
    activated_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    declared_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);

CREATE TABLE hf_ledger.waiting_event (
    name text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    id uuid NOT NULL,
    status text NOT NULL,
    account text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    key text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    priority integer DEFAULT 0 NOT NULL,
    version integer DEFAULT 1 NOT NULL,
    progress jsonb,
    error text,
    failures integer DEFAULT 0 NOT NULL,
    crashes integer DEFAULT 0 NOT NULL,
    is_canceled boolean DEFAULT false NOT NULL,
    owner text,
    wake_at timestamp with time zone,
    enqueued_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    started_at timestamp with time zone,
    retrying_since timestamp with time zone,
    setback_at timestamp with time zone,
    retried_ms double precision DEFAULT 0 NOT NULL,
    retention_ms double precision DEFAULT '10000000000000'::numeric NOT NULL,
    expires_at timestamp with time zone,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL,
    seq bigint DEFAULT hf_ledger.next_seq() NOT NULL,
    event_id text NOT NULL,
    ordering_key text NOT NULL,
    payload jsonb NOT NULL,
    headers jsonb NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

CREATE TABLE hf_ledger.waiting_event_account_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

ALTER TABLE hf_ledger.waiting_event_account_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf_ledger.waiting_event_account_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE hf_ledger.waiting_event_breaker (
    scope text NOT NULL COLLATE pg_catalog."C",
    failures integer NOT NULL,
    retry_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

CREATE TABLE hf_ledger.waiting_event_key_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    held_by text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

ALTER TABLE hf_ledger.waiting_event_key_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf_ledger.waiting_event_key_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE hf_ledger.waiting_event_rate (
    scope text NOT NULL COLLATE pg_catalog."C",
    max integer NOT NULL,
    per_ms double precision NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_ledger.waiting_event_start (
    owner text NOT NULL,
    "position" integer NOT NULL,
    scope text NOT NULL COLLATE pg_catalog."C",
    count integer NOT NULL,
    window_ms double precision NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_orders.accepted_token (
    name text NOT NULL,
    token bigint NOT NULL
);

CREATE VIEW hf_orders.active_subscription AS
 SELECT "*VALUES*".column1 AS edge,
    "*VALUES*".column2 AS event
   FROM (VALUES ('orders>ledger'::text,'orders.placed'::text), ('orders>ledger'::text,'orders.reminded'::text)) "*VALUES*";

CREATE TABLE hf_orders.audit (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    kind text NOT NULL,
    name text NOT NULL,
    item text,
    action text NOT NULL,
    count integer DEFAULT 0 NOT NULL,
    actor text NOT NULL,
    reason text NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_orders.cancelable_event (
    id text NOT NULL,
    event text NOT NULL,
    cancel_id text NOT NULL,
    due_at timestamp with time zone NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_orders.idempotency_scope (
    command text NOT NULL,
    scope text NOT NULL
);

CREATE TABLE hf_orders.inbox (
    id uuid NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    kind integer NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL,
    status smallint,
    state text DEFAULT 'done'::text NOT NULL,
    fingerprint bytea,
    response text,
    CONSTRAINT inbox_state_check CHECK ((state = ANY (ARRAY['done'::text, 'cancelled'::text, 'dead'::text])))
);

CREATE TABLE hf_orders.job (
    name text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    id uuid NOT NULL,
    status text NOT NULL,
    account text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    key text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    priority integer DEFAULT 0 NOT NULL,
    version integer DEFAULT 1 NOT NULL,
    progress jsonb,
    error text,
    failures integer DEFAULT 0 NOT NULL,
    crashes integer DEFAULT 0 NOT NULL,
    is_canceled boolean DEFAULT false NOT NULL,
    owner text,
    wake_at timestamp with time zone,
    enqueued_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    started_at timestamp with time zone,
    retrying_since timestamp with time zone,
    setback_at timestamp with time zone,
    retried_ms double precision DEFAULT 0 NOT NULL,
    retention_ms double precision DEFAULT 0 NOT NULL,
    expires_at timestamp with time zone,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL,
    unique_key text COLLATE pg_catalog."C",
    input json,
    context jsonb DEFAULT '{}'::jsonb NOT NULL,
    parent jsonb,
    checkpoint json,
    result json,
    final_error text,
    commits integer DEFAULT 0 NOT NULL,
    run_id text COLLATE pg_catalog."C",
    wakes integer DEFAULT 0 NOT NULL,
    cancel_reason text,
    receipts text[]
)
WITH (fillfactor='70', autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

CREATE TABLE hf_orders.job_account_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

ALTER TABLE hf_orders.job_account_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf_orders.job_account_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE hf_orders.job_breaker (
    scope text NOT NULL COLLATE pg_catalog."C",
    failures integer NOT NULL,
    retry_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

CREATE TABLE hf_orders.job_key_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    held_by text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

ALTER TABLE hf_orders.job_key_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf_orders.job_key_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE hf_orders.job_rate (
    scope text NOT NULL COLLATE pg_catalog."C",
    max integer NOT NULL,
    per_ms double precision NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_orders.job_schedule (
    name text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    cron text NOT NULL,
    time_zone text NOT NULL,
    key text DEFAULT ''::text NOT NULL,
    version integer DEFAULT 1 NOT NULL,
    input json,
    context jsonb DEFAULT '{}'::jsonb NOT NULL,
    slot_at timestamp with time zone NOT NULL,
    next_at timestamp with time zone,
    last_slot_at timestamp with time zone,
    last_job uuid,
    error text,
    challenged_at timestamp with time zone,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL,
    CONSTRAINT job_schedule_slot_at_check CHECK (isfinite(slot_at))
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

CREATE TABLE hf_orders.job_start (
    owner text NOT NULL,
    "position" integer NOT NULL,
    scope text NOT NULL COLLATE pg_catalog."C",
    count integer NOT NULL,
    window_ms double precision NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_orders.lease (
    name text NOT NULL,
    token bigint NOT NULL,
    holder text NOT NULL,
    expires_at timestamp with time zone NOT NULL
)
WITH (fillfactor='50');

CREATE TABLE hf_orders.migration (
    scope text NOT NULL,
    number integer NOT NULL,
    name text NOT NULL,
    checksum text NOT NULL,
    applied_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);

CREATE TABLE hf_orders.migration_progress (
    file text NOT NULL,
    done integer NOT NULL,
    checksum text NOT NULL,
    claim text,
    statement text,
    indexes text[] DEFAULT '{}'::text[] NOT NULL
);

CREATE TABLE hf_orders.outbox (
    edge text NOT NULL,
    partition smallint NOT NULL,
    seq bigint DEFAULT hf_orders.next_seq() NOT NULL,
    id text NOT NULL,
    key text DEFAULT ''::text NOT NULL,
    payload jsonb NOT NULL,
    headers jsonb DEFAULT '{}'::jsonb NOT NULL,
    due_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='2000', autovacuum_vacuum_cost_delay='0');

CREATE TABLE hf_orders.override (
    id uuid NOT NULL,
    target text NOT NULL,
    tenant text NOT NULL,
    caller text NOT NULL,
    limits jsonb NOT NULL,
    actor text NOT NULL,
    reason text NOT NULL,
    starts_at timestamp with time zone NOT NULL,
    ends_at timestamp with time zone NOT NULL
);

CREATE TABLE hf_orders.owner (
    service text NOT NULL,
    service_schema text,
    jobs text[] DEFAULT '{}'::text[] NOT NULL
);

CREATE UNLOGGED TABLE hf_orders.quota (
    caller text NOT NULL,
    full_at timestamp with time zone NOT NULL
)
WITH (fillfactor='50');

CREATE TABLE hf_orders.restore (
    is_only_row boolean DEFAULT true NOT NULL,
    identity text NOT NULL,
    restored_at timestamp with time zone,
    server_started_at timestamp with time zone,
    table_oid oid,
    epoch integer DEFAULT 1 NOT NULL,
    CONSTRAINT restore_is_only_row_check CHECK (is_only_row)
);

CREATE SEQUENCE hf_orders.seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE TABLE hf_orders.shard_bucket (
    bucket smallint NOT NULL,
    state text NOT NULL,
    epoch bigint NOT NULL,
    CONSTRAINT shard_bucket_state_check CHECK ((state = ANY (ARRAY['owned'::text, 'sealed'::text, 'incoming'::text, 'moved'::text])))
);

CREATE TABLE hf_orders.subscription (
    edge text NOT NULL,
    event text NOT NULL,
    activated_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    declared_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);

CREATE TABLE hf_orders.waiting_event (
    name text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    id uuid NOT NULL,
    status text NOT NULL,
    account text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    key text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    priority integer DEFAULT 0 NOT NULL,
    version integer DEFAULT 1 NOT NULL,
    progress jsonb,
    error text,
    failures integer DEFAULT 0 NOT NULL,
    crashes integer DEFAULT 0 NOT NULL,
    is_canceled boolean DEFAULT false NOT NULL,
    owner text,
    wake_at timestamp with time zone,
    enqueued_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    started_at timestamp with time zone,
    retrying_since timestamp with time zone,
    setback_at timestamp with time zone,
    retried_ms double precision DEFAULT 0 NOT NULL,
    retention_ms double precision DEFAULT '10000000000000'::numeric NOT NULL,
    expires_at timestamp with time zone,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL,
    seq bigint DEFAULT hf_orders.next_seq() NOT NULL,
    event_id text NOT NULL,
    ordering_key text NOT NULL,
    payload jsonb NOT NULL,
    headers jsonb NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

CREATE TABLE hf_orders.waiting_event_account_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

ALTER TABLE hf_orders.waiting_event_account_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf_orders.waiting_event_account_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE hf_orders.waiting_event_breaker (
    scope text NOT NULL COLLATE pg_catalog."C",
    failures integer NOT NULL,
    retry_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

CREATE TABLE hf_orders.waiting_event_key_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    held_by text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

ALTER TABLE hf_orders.waiting_event_key_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf_orders.waiting_event_key_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE hf_orders.waiting_event_rate (
    scope text NOT NULL COLLATE pg_catalog."C",
    max integer NOT NULL,
    per_ms double precision NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_orders.waiting_event_start (
    owner text NOT NULL,
    "position" integer NOT NULL,
    scope text NOT NULL COLLATE pg_catalog."C",
    count integer NOT NULL,
    window_ms double precision NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_orders.workflow_event (
    run uuid NOT NULL,
    number integer NOT NULL,
    type text NOT NULL,
    version integer NOT NULL,
    payload text NOT NULL,
    received_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_orders.workflow_output (
    run uuid NOT NULL,
    number integer NOT NULL,
    step text NOT NULL,
    data text NOT NULL,
    written_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_orders.workflow_release (
    hash text NOT NULL,
    workflows text[] NOT NULL,
    started_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);

CREATE TABLE hf_orders.workflow_step (
    run uuid NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    entry json NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE ledger.receipt (
    number integer NOT NULL
);

ALTER TABLE ledger.receipt ALTER COLUMN number ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME ledger.receipt_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE orders.receipt (
    number integer NOT NULL
);

ALTER TABLE orders.receipt ALTER COLUMN number ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME orders.receipt_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.effect (
    line text NOT NULL
);

INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('encode', '', '01a2cece-e95c-7e22-97ed-31fd9a731fd6', 'running', '', '', 0, 1, NULL, NULL, 0, 0, false, '01a2cece-e3ca-721c-aae3-6a499e1fc05c/37', '2027-01-01 01:13:31.559548+00', '2027-01-01 01:13:16.38734+00', '2027-01-01 01:13:16.499432+00', NULL, NULL, 0, 604800000, NULL, -1, NULL, '{"id":"crashed","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{}', NULL, '{"id":"crashed","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', NULL, NULL, 1, NULL, 0, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('encode', '', '01a2cece-eb0c-7a19-b4e5-0798cd30cd7c', 'ready', '', '', 0, 1, NULL, NULL, 0, 0, false, NULL, '2027-01-01 01:13:16.816237+00', '2027-01-01 01:13:16.816237+00', NULL, NULL, NULL, 0, 604800000, NULL, -1, NULL, '{"id":"ready","~bigint":"1"}', '{}', NULL, NULL, NULL, NULL, 0, NULL, 0, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('mail', '', '01a2cece-eb1f-7e0f-9fe6-3eea1f16a507', 'scheduled', '', '', 0, 1, NULL, NULL, 0, 0, false, NULL, '2027-01-01 02:13:16.834446+00', '2027-01-01 01:13:16.834446+00', NULL, NULL, NULL, 0, 604800000, NULL, -1, NULL, '{"id":"delayed","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{}', NULL, NULL, NULL, NULL, 0, NULL, 0, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('workflow:trial', '', 'ba724c10-53e9-837a-866b-e02cb22c0ad7', 'scheduled', '', '', 1, 1, NULL, NULL, 0, 0, false, NULL, '2027-01-01 02:13:17.384+00', '2027-01-01 01:13:16.942909+00', '2027-01-01 01:13:17.069562+00', NULL, NULL, 0, 2592000000, NULL, -1, NULL, '{"id":"ada","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{"fingerprint": "dCkOWc/ycToHVEEbPpiAqA=="}', NULL, '{"entries":[{"name":"open","kind":"step","position":0,"startedAtMs":1798765997206,"mayHaveEffect":true,"output":"{\"id\":\"ada\",\"at\":{\"~date\":\"2001-02-03T04:05:06.789Z\"},\"extra\":[{\"~~date\":\"2001-02-03T04:05:06.000Z\"},{\"~~bigint\":\"1\"},{\"~~number\":\"NaN\"},{\"~~undefined\":true},{\"~~~date\":1,\"~~\":2},\"2001-02-03T04:05:06.000Z\",\"~ \\\\u0000 😀\"],\"cents\":{\"~bigint\":\"18446744073709551616\"},\"list\":[{\"~undefined\":true},{\"~number\":\"NaN\"}]}","endedAtMs":1798765997361,"order":0},{"name":"pause","kind":"sleep","position":1,"startedAtMs":1798765997366,"dueAtMs":1798769597384}],"cycle":0,"steps":["pause"]}', NULL, NULL, 2, 'ada', 1, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('mail', '', '01a2cece-eb32-7b84-b69f-d0afbbcb7491', 'failed', '', '', 0, 1, NULL, 'The address is invalid.', 1, 0, false, NULL, NULL, '2027-01-01 01:13:16.853676+00', '2027-01-01 01:13:16.896057+00', '2027-01-01 01:13:17.066462+00', '2027-01-01 01:13:17.066462+00', 0, 604800000, '2027-01-08 01:13:17.070097+00', -1, NULL, '{"id":"failed","at":"2001-02-03T04:05:06.789Z","extra":null}', '{}', NULL, NULL, NULL, NULL, 0, NULL, 0, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('mail', '', '01a2cece-eb39-71ca-9d80-b71148565731', 'completed', '', '', 0, 1, NULL, NULL, 0, 0, false, NULL, NULL, '2027-01-01 01:13:16.858782+00', '2027-01-01 01:13:16.896091+00', NULL, NULL, 0, 604800000, '2027-01-08 01:13:17.293237+00', -1, NULL, '{"id":"completed","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{}', NULL, NULL, '{"id":"completed","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', NULL, 0, NULL, 0, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('mail', '', '01a2cece-eb2b-7e31-99f3-dd29b067c92f', 'scheduled', '', '', 0, 1, NULL, 'Error: The vendor is down.', 1, 0, false, NULL, '2027-01-01 02:13:17.365537+00', '2027-01-01 01:13:16.845187+00', '2027-01-01 01:13:16.895656+00', '2027-01-01 01:13:17.352942+00', '2027-01-01 01:13:17.352942+00', 3600012.6, 604800000, NULL, -1, 'OsbVGuvOKaUW6fOSWy6h6URqjEHvqp83qZs2hO9u4Fk', '{"id":"retrying","at":"2001-02-03T04:05:06.789Z","extra":null}', '{}', NULL, NULL, NULL, NULL, 0, NULL, 0, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('workflow:onboarding', '', '91b92263-6722-8baf-82b2-2653261f36e3', 'scheduled', '', '', 1, 1, NULL, NULL, 0, 0, false, NULL, NULL, '2027-01-01 01:13:17.006811+00', '2027-01-01 01:13:17.881885+00', NULL, NULL, 0, 2592000000, NULL, -1, NULL, '{"id":"ada","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{"fingerprint": "7RxkkiOXmIyYKLEl1a9+Ag=="}', NULL, '{"entries":[{"name":"greet","kind":"child","target":"mail","compensation":"function","position":0,"startedAtMs":1798765997406,"children":{"key":"ed2896fb-a326-866c-83dd-854d741515d2","started":1,"invalid":0,"isExhausted":true,"mayUndo":false},"mayHaveEffect":true,"output":"{\"id\":\"first child\",\"at\":\"2001-02-03T04:05:06.789Z\",\"extra\":[{\"~date\":\"2001-02-03T04:05:06.000Z\"},{\"~bigint\":\"1\"},{\"~number\":\"NaN\"},{\"~undefined\":true},{\"~~date\":1,\"~\":2},\"2001-02-03T04:05:06.000Z\",\"~ \\\\u0000 😀\"]}","endedAtMs":1798765997913,"order":0},{"name":"approve","kind":"child","target":"workflow:approval","compensation":"function","position":1,"startedAtMs":1798765997913,"children":{"key":"dd027694-9ec7-83ab-8304-cded9454cda1","started":1,"invalid":0,"isExhausted":true,"mayUndo":true,"seenWakes":1},"mayHaveEffect":true}],"cycle":0,"steps":["approve"]}', NULL, NULL, 3, 'ada', 1, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('workflow:booking', '', '7cb30f6d-296c-886c-8024-fe2b8d8163a5', 'scheduled', '', '', 0, 1, NULL, 'Step ''hotel'': Error: The vendor is down.', 1, 0, false, NULL, '2027-01-01 02:13:18.018+00', '2027-01-01 01:13:17.056127+00', '2027-01-01 01:13:17.443252+00', '2027-01-01 01:13:18.018+00', '2027-01-01 01:13:18.025604+00', 0, 2592000000, NULL, -1, NULL, '{"id":"trip","at":"2001-02-03T04:05:06.789Z","extra":null}', '{"fingerprint": "TR6/mwATuM5rFEByWGia5w=="}', NULL, '{"entries":[{"name":"flight","kind":"step","compensation":"function","position":0,"startedAtMs":1798765997456,"mayHaveEffect":true,"output":"{\"id\":\"trip\",\"at\":{\"~date\":\"2001-02-03T04:05:06.789Z\"},\"extra\":null}","endedAtMs":1798765997726,"order":0},{"name":"hotel","kind":"step","compensation":"function","position":1,"startedAtMs":1798765997726,"mayHaveEffect":true,"output":"{\"id\":\"trip\",\"at\":{\"~date\":\"2001-02-03T04:05:06.789Z\"},\"extra\":null}","endedAtMs":1798765997852,"setback":{"error":"Error: The vendor is down.","failures":1,"sinceMs":1798765998018,"retriedMs":3600000,"retryAtMs":1798769598018},"order":1,"compensating":{"mayHaveEffect":true}},{"name":"car","kind":"step","compensation":"function","position":2,"startedAtMs":1798765997853,"mayHaveEffect":true,"output":"{\"id\":\"trip\",\"at\":{\"~date\":\"2001-02-03T04:05:06.789Z\"},\"extra\":null}","endedAtMs":1798765997875,"order":2,"compensating":{},"compensatedAtMs":1798765997941}],"cycle":0,"steps":["hotel"],"failure":{"reason":"aborted","code":"declined","message":"The function aborted the run: declined"}}', NULL, NULL, 6, 'trip', 0, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('mail', '', '01a2cece-ed80-7b92-ac8e-7de0b3da15f5', 'completed', '', '', 0, 1, NULL, NULL, 0, 0, false, NULL, NULL, '2027-01-01 01:13:17.44323+00', '2027-01-01 01:13:17.733048+00', NULL, NULL, 0, 604800000, '2027-01-08 01:13:17.857633+00', -1, NULL, '{"id":"first child","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{"traceparent": "00-e6a0d6ac00001702074c108f79992a77-e03b486b5f5bde16-00", "idempotencyKey": "5cf3c95f-821a-88b9-8507-e6e6b0587372"}', '{"id": "91b92263-6722-8baf-82b2-2653261f36e3", "key": "ed2896fb-a326-866c-83dd-854d741515d2", "name": "workflow:onboarding", "cycle": 0, "runId": "ada", "wakes": "always", "tenant": "", "mayUndo": false}', NULL, '{"id":"first child","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', NULL, 0, NULL, 0, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('workflow:approval', '', '71c6d178-69f3-8c1c-807f-ff708309d699', 'scheduled', '', '', 1, 1, NULL, NULL, 0, 0, false, NULL, '2027-01-31 01:13:18.002+00', '2027-01-01 01:13:17.946987+00', '2027-01-01 01:13:17.988045+00', NULL, NULL, 0, 2592000000, NULL, -1, NULL, '{"id":"ada","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{"traceparent": "00-b310e13c0000077119d4d98aa80e3616-b2b4d453a7821fe2-00", "idempotencyKey": "6b5656b3-31f3-8933-80c9-4d5b7ee09ffa"}', '{"id": "91b92263-6722-8baf-82b2-2653261f36e3", "key": "dd027694-9ec7-83ab-8304-cded9454cda1", "name": "workflow:onboarding", "cycle": 0, "runId": "ada", "wakes": "always", "tenant": "", "mayUndo": true}', '{"entries":[{"name":"decision","kind":"wait","position":0,"startedAtMs":1798765997989,"dueAtMs":1801357998002}],"cycle":0,"steps":["decision"]}', NULL, NULL, 1, 'ada', 0, NULL, NULL);

INSERT INTO hf.job_account_turn (id, turn_at, from_at, rank, name, account) OVERRIDING SYSTEM VALUE VALUES (2, '2027-01-01 01:13:16.816522+00', '2027-01-01 01:13:16.816522+00', 0, 'encode', '');

INSERT INTO hf.job_key_turn (id, turn_at, from_at, rank, name, account, tenant, key, held_by) OVERRIDING SYSTEM VALUE VALUES (2, '2027-01-01 01:13:16.816522+00', '2027-01-01 01:13:16.816237+00', 0, 'encode', '', '', '', NULL);

INSERT INTO hf.job_schedule (name, tenant, id, cron, time_zone, key, version, input, context, slot_at, next_at, last_slot_at, last_job, error, challenged_at, bucket) VALUES ('digest', '', 'ada', '0 * * * *', 'UTC', '', 1, '{"id":"ada","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"],"cents":"5"}', '{}', '2027-01-01 02:00:00+00', '2027-01-01 02:00:00+00', NULL, NULL, NULL, NULL, -1);

INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 1, 'core', 'e3ebc77909cbf475523139fb1eb914c4d3efe38e40b9cbf6e98614a1567c67a0', '2027-01-01 01:13:14.8118+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 2, 'overrides', '812440336966865c861d706a21b8e4e9488841e956772072f07446a15c4a1301', '2027-01-01 01:13:14.826981+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 1, 'jobs', '3c415da96be3700694218c81b387db935f107e5865604102b4db8d91e81986fe', '2027-01-01 01:13:14.877695+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:workflows', 1, 'workflows', 'ea8a0cd5c77e2f05d81cfb8b7d755ba022d1fb39e8bf075b85548066fa4ce4b9', '2027-01-01 01:13:14.891486+00');

INSERT INTO hf.owner (service, service_schema, jobs) VALUES ('worker', 'public', '{mail,encode,digest,workflow:trial,workflow:approval,workflow:onboarding,workflow:booking}');

INSERT INTO hf.restore (is_only_row, identity, restored_at, server_started_at, table_oid, epoch) VALUES (true, '16384/16407/7725641092296014998', NULL, '2027-01-01 01:13:10.16504+00', 16436, 2);

INSERT INTO hf.workflow_event (run, number, type, version, payload, received_at, bucket) VALUES ('ba724c10-53e9-837a-866b-e02cb22c0ad7', 1, 'noted', 1, '{"id":"note","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '2027-01-01 01:13:16.985372+00', -1);

INSERT INTO hf.workflow_release (hash, workflows, started_at) VALUES ('WJJ10TtjT1h5m-ISIkYisRnjlw5AFGD_gtSpHxUOAM0', '{trial,approval,onboarding,booking}', '2027-01-01 01:13:14.947018+00');

INSERT INTO hf_ledger.idempotency_scope (command, scope) VALUES ('ledger.charge', 'caller');
INSERT INTO hf_ledger.idempotency_scope (command, scope) VALUES ('ledger.refund', 'caller');

INSERT INTO hf_ledger.inbox (id, created_at, kind, bucket, status, state, fingerprint, response) VALUES ('92c0b44b-11ed-3669-8bb2-1e9e6acd702b', '2027-01-01 01:13:17.730567+00', 1476810323, -1, 200, 'done', '\xa676a776c3616a98595226a3de781459', '{"number":1,"order":{"id":"order","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}}');
INSERT INTO hf_ledger.inbox (id, created_at, kind, bucket, status, state, fingerprint, response) VALUES ('64a05482-36b8-1c0a-7f6e-3dfde590f8b4', '2027-01-01 01:13:17.83212+00', 1476810323, -1, 200, 'done', '\x56dda2e925c555ca46c1614ba6105493', '{"number":2,"order":{"id":"invoice","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}}');

INSERT INTO hf_ledger.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 1, 'core', 'e3ebc77909cbf475523139fb1eb914c4d3efe38e40b9cbf6e98614a1567c67a0', '2027-01-01 01:13:15.648997+00');
INSERT INTO hf_ledger.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 2, 'overrides', '812440336966865c861d706a21b8e4e9488841e956772072f07446a15c4a1301', '2027-01-01 01:13:15.663869+00');
INSERT INTO hf_ledger.migration (scope, number, name, checksum, applied_at) VALUES ('service', 1, 'receipt', '0d041f83aa693d86cdbb7653118ac2cca6e81167098d4c6fe5f04383aa4ac2e3', '2027-01-01 01:13:15.721512+00');

INSERT INTO hf_ledger.owner (service, service_schema, jobs) VALUES ('ledger', 'ledger', '{}');

INSERT INTO hf_ledger.restore (is_only_row, identity, restored_at, server_started_at, table_oid, epoch) VALUES (true, '16384/16790/7725641092296014998', NULL, '2027-01-01 01:13:10.16504+00', 16827, 2);

INSERT INTO hf_orders.idempotency_scope (command, scope) VALUES ('orders.place', 'caller');

INSERT INTO hf_orders.inbox (id, created_at, kind, bucket, status, state, fingerprint, response) VALUES ('2e459c69-10e8-dd4d-485b-a7eaac0aba1c', '2027-01-01 01:13:17.403578+00', 575672583, -1, 200, 'done', '\xb81490aa2973302bc74d4924381a3261', '{"number":1,"order":{"id":"order","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}}');

INSERT INTO hf_orders.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('invoice', '', '01a2cece-ed20-7cc1-bf29-04be62056bb9', 'running', '', '', 0, 1, NULL, NULL, 0, 0, false, '01a2cece-e92f-7840-bf4b-8f40bf52a218/13', '2027-01-01 01:13:32.54299+00', '2027-01-01 01:13:17.354253+00', '2027-01-01 01:13:17.542991+00', NULL, NULL, 0, 604800000, NULL, -1, NULL, '{"id":"order","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{"traceparent": "00-74f42474000075252b20d911a1d53c96-ac11939957bbbcf2-00"}', NULL, NULL, NULL, NULL, 0, NULL, 0, NULL, NULL);
INSERT INTO hf_orders.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts) VALUES ('workflow:checkout', '', '13ba81ea-b090-8bc9-8b08-a6fba6dfaccf', 'scheduled', '', '', 1, 1, NULL, NULL, 0, 0, false, NULL, '2027-01-01 02:13:17.773+00', '2027-01-01 01:13:17.362049+00', '2027-01-01 01:13:17.599047+00', NULL, NULL, 0, 2592000000, NULL, -1, NULL, '{"id":"order","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{"fingerprint": "ryiLV+lVNHSBwBJwIC31PQ==", "traceparent": "00-74f42474000075252b20d911a1d53c96-ac11939957bbbcf2-00"}', NULL, '{"entries":[{"name":"charge","kind":"call","target":"ledger.charge","compensation":"ledger.refund","position":0,"startedAtMs":1798765997601,"input":"{\"id\":\"order\",\"at\":\"2001-02-03T04:05:06.789Z\",\"extra\":[{\"~date\":\"2001-02-03T04:05:06.000Z\"},{\"~bigint\":\"1\"},{\"~number\":\"NaN\"},{\"~undefined\":true},{\"~~date\":1,\"~\":2},\"2001-02-03T04:05:06.000Z\",\"~ \\\\u0000 😀\"]}","sentAtMs":1798765997601,"output":"{\"number\":1,\"order\":{\"id\":\"order\",\"at\":{\"~date\":\"2001-02-03T04:05:06.789Z\"},\"extra\":[{\"~~date\":\"2001-02-03T04:05:06.000Z\"},{\"~~bigint\":\"1\"},{\"~~number\":\"NaN\"},{\"~~undefined\":true},{\"~~~date\":1,\"~~\":2},\"2001-02-03T04:05:06.000Z\",\"~ \\\\u0000 😀\"]}}","mayHaveEffect":true,"endedAtMs":1798765997752,"order":0},{"name":"pause","kind":"sleep","position":1,"startedAtMs":1798765997753,"dueAtMs":1798769597773}],"cycle":0,"steps":["pause"]}', NULL, NULL, 2, 'order', 0, NULL, NULL);

INSERT INTO hf_orders.job_schedule (name, tenant, id, cron, time_zone, key, version, input, context, slot_at, next_at, last_slot_at, last_job, error, challenged_at, bucket) VALUES ('@fees', '', '', '0 0 1 1 *', 'UTC', '', 1, NULL, '{}', '2028-01-01 00:00:00+00', '2028-01-01 00:00:00+00', NULL, NULL, NULL, NULL, -2);

INSERT INTO hf_orders.lease (name, token, holder, expires_at) VALUES ('relay:orders>ledger:0', 4294967297, '01a2cece-e4ee-7070-9629-99a04b1c717e', '2027-01-01 01:13:21.488694+00');
INSERT INTO hf_orders.lease (name, token, holder, expires_at) VALUES ('relay:orders>ledger:1', 4294967297, '01a2cece-e4ee-7070-9629-99a04b1c717e', '2027-01-01 01:13:21.488993+00');
INSERT INTO hf_orders.lease (name, token, holder, expires_at) VALUES ('relay:orders>ledger:2', 4294967297, '01a2cece-e4ee-7070-9629-99a04b1c717e', '2027-01-01 01:13:21.48902+00');
INSERT INTO hf_orders.lease (name, token, holder, expires_at) VALUES ('relay:orders>ledger:3', 4294967297, '01a2cece-e4ee-7070-9629-99a04b1c717e', '2027-01-01 01:13:21.489039+00');

INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 1, 'core', 'e3ebc77909cbf475523139fb1eb914c4d3efe38e40b9cbf6e98614a1567c67a0', '2027-01-01 01:13:15.733978+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 2, 'overrides', '812440336966865c861d706a21b8e4e9488841e956772072f07446a15c4a1301', '2027-01-01 01:13:15.759965+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 1, 'jobs', '3c415da96be3700694218c81b387db935f107e5865604102b4db8d91e81986fe', '2027-01-01 01:13:15.851283+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:workflows', 1, 'workflows', 'ea8a0cd5c77e2f05d81cfb8b7d755ba022d1fb39e8bf075b85548066fa4ce4b9', '2027-01-01 01:13:15.86935+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('service', 1, 'receipt', '0d041f83aa693d86cdbb7653118ac2cca6e81167098d4c6fe5f04383aa4ac2e3', '2027-01-01 01:13:15.910731+00');

INSERT INTO hf_orders.outbox (edge, partition, seq, id, key, payload, headers, due_at, created_at, bucket) VALUES ('orders>ledger', 2, 4, '01a2cece-ed53-7000-8598-5ecf5aed6e2b', '', '{"at": "2001-02-03T04:05:06.789Z", "id": "delayed", "extra": [{"~date": "2001-02-03T04:05:06.000Z"}, {"~bigint": "1"}, {"~number": "NaN"}, {"~undefined": true}, {"~": 2, "~~date": 1}, "2001-02-03T04:05:06.000Z", "~ \\u0000 😀"]}', '{"hlc": "01a2ceceed530001", "time": "2027-01-01T02:13:17.395Z", "event": "orders.reminded", "traceparent": "00-74f42474000075252b20d911a1d53c96-ac11939957bbbcf2-00"}', '2027-01-01 02:13:17.403193+00', '2027-01-01 01:13:17.403216+00', -1);

INSERT INTO hf_orders.owner (service, service_schema, jobs) VALUES ('orders', 'orders', '{invoice,workflow:checkout,@fees}');

INSERT INTO hf_orders.restore (is_only_row, identity, restored_at, server_started_at, table_oid, epoch) VALUES (true, '16384/16856/7725641092296014998', NULL, '2027-01-01 01:13:10.16504+00', 16923, 2);

INSERT INTO hf_orders.subscription (edge, event, activated_at, declared_at) VALUES ('orders>ledger', 'orders.reminded', '2027-01-01 01:13:15.984963+00', '2027-01-01 01:13:16.508754+00');
INSERT INTO hf_orders.subscription (edge, event, activated_at, declared_at) VALUES ('orders>ledger', 'orders.placed', '2027-01-01 01:13:15.984726+00', '2027-01-01 01:13:16.508771+00');

INSERT INTO hf_orders.waiting_event (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, seq, event_id, ordering_key, payload, headers) VALUES ('orders>ledger', '', '01a2cece-ed52-fc11-d211-574f917dbea3', 'blocked', '', 'orders.placed', 0, 1, NULL, NULL, 0, 0, false, NULL, NULL, '2027-01-01 01:13:17.403088+00', NULL, NULL, NULL, 0, 10000000000000, NULL, -1, 6, '01a2cece-ed52-7000-8747-8bf6f0f91f25', 'all', '{"at": "2001-02-03T04:05:06.789Z", "id": "blocked", "extra": null}', '{"hlc": "01a2ceceed520001", "time": "2027-01-01T01:13:17.395Z", "event": "orders.placed", "traceparent": "00-74f42474000075252b20d911a1d53c96-ac11939957bbbcf2-00"}');
INSERT INTO hf_orders.waiting_event (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, seq, event_id, ordering_key, payload, headers) VALUES ('orders>ledger', '', '01a2cece-ed52-c326-0514-cfc3227ed3bf', 'parked', '', 'orders.placed retry', 0, 1, NULL, 'HF_HANDLER_FAILED: Error: The vendor is down.; see the service log for details, under trace 74f42474000075252b20d911a1d53c96', 1, 0, false, NULL, NULL, '2027-01-01 01:13:17.402829+00', NULL, '2027-01-01 01:13:17.779802+00', '2027-01-01 01:13:17.779802+00', 0, 10000000000000, NULL, -1, 5, '01a2cece-ed52-7000-836a-394eea4cebeb', 'all', '{"at": "2001-02-03T04:05:06.789Z", "id": "dead letter", "extra": [{"~date": "2001-02-03T04:05:06.000Z"}, {"~bigint": "1"}, {"~number": "NaN"}, {"~undefined": true}, {"~": 2, "~~date": 1}, "2001-02-03T04:05:06.000Z", "~ \\u0000 😀"]}', '{"hlc": "01a2ceceed520000", "time": "2027-01-01T01:13:17.395Z", "event": "orders.placed", "traceparent": "00-74f42474000075252b20d911a1d53c96-ac11939957bbbcf2-00"}');
INSERT INTO hf_orders.waiting_event (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, seq, event_id, ordering_key, payload, headers) VALUES ('orders>ledger', '', '01a2cece-ed53-0075-ce1c-3b1b1ac8a197', 'scheduled', '', 'orders.reminded retry', 0, 1, NULL, 'HF_HANDLER_FAILED: Error: The vendor is down.; see the service log for details, under trace 74f42474000075252b20d911a1d53c96', 1, 0, false, NULL, '2027-01-01 02:13:17.807853+00', '2027-01-01 01:13:17.403162+00', NULL, '2027-01-01 01:13:17.779802+00', '2027-01-01 01:13:17.779802+00', 3600028.054, 10000000000000, NULL, -1, 7, '01a2cece-ed53-7000-835c-3f1ee657725c', '', '{"at": "2001-02-03T04:05:06.789Z", "id": "retrying", "extra": [{"~date": "2001-02-03T04:05:06.000Z"}, {"~bigint": "1"}, {"~number": "NaN"}, {"~undefined": true}, {"~": 2, "~~date": 1}, "2001-02-03T04:05:06.000Z", "~ \\u0000 😀"]}', '{"hlc": "01a2ceceed530000", "time": "2027-01-01T01:13:17.395Z", "event": "orders.reminded", "traceparent": "00-74f42474000075252b20d911a1d53c96-ac11939957bbbcf2-00"}');

INSERT INTO hf_orders.workflow_release (hash, workflows, started_at) VALUES ('_LeDd4-SqGqIoShkKTv6RjGr_yZTw-nFz7VcrQnNxWk', '{checkout}', '2027-01-01 01:13:15.969112+00');

INSERT INTO ledger.receipt (number) OVERRIDING SYSTEM VALUE VALUES (1);
INSERT INTO ledger.receipt (number) OVERRIDING SYSTEM VALUE VALUES (2);

INSERT INTO orders.receipt (number) OVERRIDING SYSTEM VALUE VALUES (1);

INSERT INTO public.effect (line) VALUES ('encode crashed: prepared (before)');
INSERT INTO public.effect (line) VALUES ('encode crashed: sent (before) ''01a2cece-e95c-7e22-97ed-31fd9a731fd6''');
INSERT INTO public.effect (line) VALUES ('mail failed: sent (before) ''01a2cece-eb32-7b84-b69f-d0afbbcb7491''');
INSERT INTO public.effect (line) VALUES ('mail completed: sent (before) ''01a2cece-eb39-71ca-9d80-b71148565731''');
INSERT INTO public.effect (line) VALUES ('mail retrying: sent (before) ''01a2cece-eb2b-7e31-99f3-dd29b067c92f''');
INSERT INTO public.effect (line) VALUES ('mail completed: completed (before) { at: 2001-02-03T04:05:06.789Z, extra: [ { ''~date'': ''2001-02-03T04:05:06.000Z'' }, { ''~bigint'': ''1'' }, { ''~number'': ''NaN'' }, { ''~undefined'': true }, { ''~'': 2, ''~~date'': 1 }, ''2001-02-03T04:05:06.000Z'', ''~ \\u0000 😀'' ], id: ''completed'' }');
INSERT INTO public.effect (line) VALUES ('order: placed (before)');
INSERT INTO public.effect (line) VALUES ('trial ada: opened (before) ''26582eee-4737-872f-85f5-aadc32bc1da1''');
INSERT INTO public.effect (line) VALUES ('order: response (before) ''{"number":1,"order":{"id":"order","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\\\u0000 😀"]}}''');
INSERT INTO public.effect (line) VALUES ('booking flight: reserved (before) ''f0aaa7e7-6f26-8afc-878b-622679ec8d99''');
INSERT INTO public.effect (line) VALUES ('ledger order: charged (before) ''checkout/f0fe3076-0076-845f-8ddc-428e0f19f11b''');
INSERT INTO public.effect (line) VALUES ('ledger invoice: charged (before) ''b24c446a6824d0fbca9f7a7896697b149e88afb9351cdf1751388b09a02c8ee7''');
INSERT INTO public.effect (line) VALUES ('mail first child: sent (before) ''5cf3c95f-821a-88b9-8507-e6e6b0587372''');
INSERT INTO public.effect (line) VALUES ('booking hotel: reserved (before) ''ff37d30e-948e-8128-85e5-0165d1db93e6''');
INSERT INTO public.effect (line) VALUES ('mail first child: completed (before) { at: 2001-02-03T04:05:06.789Z, extra: [ { ''~date'': ''2001-02-03T04:05:06.000Z'' }, { ''~bigint'': ''1'' }, { ''~number'': ''NaN'' }, { ''~undefined'': true }, { ''~'': 2, ''~~date'': 1 }, ''2001-02-03T04:05:06.000Z'', ''~ \\u0000 😀'' ], id: ''first child'' }');
INSERT INTO public.effect (line) VALUES ('booking car: reserved (before) ''1b688a14-92e0-8469-8df5-d33902c4a6f1''');
INSERT INTO public.effect (line) VALUES ('booking car: released (before) ''cf4aaa1e-91de-83e6-8bdf-73eee0246e41'' ''1b688a14-92e0-8469-8df5-d33902c4a6f1'' { at: 2001-02-03T04:05:06.789Z, extra: null, id: ''trip'' }');
INSERT INTO public.effect (line) VALUES ('booking hotel: released (before) ''668e5ba7-266b-877f-821e-f6ff75405abb'' ''ff37d30e-948e-8128-85e5-0165d1db93e6'' { at: 2001-02-03T04:05:06.789Z, extra: null, id: ''trip'' }');

SELECT pg_catalog.setval('hf.job_account_turn_id_seq', 14, true);

SELECT pg_catalog.setval('hf.job_key_turn_id_seq', 14, true);

SELECT pg_catalog.setval('hf.seq', 1, false);

SELECT pg_catalog.setval('hf.waiting_event_account_turn_id_seq', 1, false);

SELECT pg_catalog.setval('hf.waiting_event_key_turn_id_seq', 1, false);

SELECT pg_catalog.setval('hf_ledger.seq', 1, false);

SELECT pg_catalog.setval('hf_ledger.waiting_event_account_turn_id_seq', 1, false);

SELECT pg_catalog.setval('hf_ledger.waiting_event_key_turn_id_seq', 1, false);

SELECT pg_catalog.setval('hf_orders.job_account_turn_id_seq', 2, true);

SELECT pg_catalog.setval('hf_orders.job_key_turn_id_seq', 2, true);

SELECT pg_catalog.setval('hf_orders.seq', 7, true);

SELECT pg_catalog.setval('hf_orders.waiting_event_account_turn_id_seq', 1, false);

SELECT pg_catalog.setval('hf_orders.waiting_event_key_turn_id_seq', 1, false);

SELECT pg_catalog.setval('ledger.receipt_number_seq', 2, true);

SELECT pg_catalog.setval('orders.receipt_number_seq', 1, true);

ALTER TABLE ONLY hf.accepted_token
    ADD CONSTRAINT accepted_token_fence UNIQUE (name, token);

ALTER TABLE ONLY hf.accepted_token
    ADD CONSTRAINT accepted_token_pkey PRIMARY KEY (name);

ALTER TABLE ONLY hf.audit
    ADD CONSTRAINT audit_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf.cancelable_event
    ADD CONSTRAINT cancelable_event_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf.idempotency_scope
    ADD CONSTRAINT idempotency_scope_pkey PRIMARY KEY (command);

ALTER TABLE ONLY hf.inbox
    ADD CONSTRAINT inbox_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf.job_account_turn
    ADD CONSTRAINT job_account_turn_pkey PRIMARY KEY (name, account, turn_at, id);

ALTER TABLE ONLY hf.job_breaker
    ADD CONSTRAINT job_breaker_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf.job_key_turn
    ADD CONSTRAINT job_key_turn_pkey PRIMARY KEY (name, account, key, turn_at, id);

ALTER TABLE ONLY hf.job
    ADD CONSTRAINT job_pkey PRIMARY KEY (name, tenant, id);

ALTER TABLE ONLY hf.job_rate
    ADD CONSTRAINT job_rate_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf.job_schedule
    ADD CONSTRAINT job_schedule_pkey PRIMARY KEY (name, tenant, id, bucket);

ALTER TABLE ONLY hf.job_start
    ADD CONSTRAINT job_start_pkey PRIMARY KEY (owner, "position");

ALTER TABLE ONLY hf.lease
    ADD CONSTRAINT lease_fence UNIQUE (name, token);

ALTER TABLE ONLY hf.lease
    ADD CONSTRAINT lease_pkey PRIMARY KEY (name);

ALTER TABLE ONLY hf.migration
    ADD CONSTRAINT migration_pkey PRIMARY KEY (scope, number);

ALTER TABLE ONLY hf.migration_progress
    ADD CONSTRAINT migration_progress_pkey PRIMARY KEY (file);

ALTER TABLE ONLY hf.outbox
    ADD CONSTRAINT outbox_pkey PRIMARY KEY (edge, partition, seq);

ALTER TABLE ONLY hf.override
    ADD CONSTRAINT override_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf.owner
    ADD CONSTRAINT owner_pkey PRIMARY KEY (service);

ALTER TABLE ONLY hf.quota
    ADD CONSTRAINT quota_pkey PRIMARY KEY (caller);

ALTER TABLE ONLY hf.restore
    ADD CONSTRAINT restore_pkey PRIMARY KEY (is_only_row);

ALTER TABLE ONLY hf.shard_bucket
    ADD CONSTRAINT shard_bucket_fence UNIQUE (bucket, state);

ALTER TABLE ONLY hf.shard_bucket
    ADD CONSTRAINT shard_bucket_pkey PRIMARY KEY (bucket);

ALTER TABLE ONLY hf.subscription
    ADD CONSTRAINT subscription_pkey PRIMARY KEY (edge, event);

ALTER TABLE ONLY hf.waiting_event_account_turn
    ADD CONSTRAINT waiting_event_account_turn_pkey PRIMARY KEY (name, account, turn_at, id);

ALTER TABLE ONLY hf.waiting_event_breaker
    ADD CONSTRAINT waiting_event_breaker_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf.waiting_event_key_turn
    ADD CONSTRAINT waiting_event_key_turn_pkey PRIMARY KEY (name, account, key, turn_at, id);

ALTER TABLE ONLY hf.waiting_event
    ADD CONSTRAINT waiting_event_pkey PRIMARY KEY (name, tenant, id);

ALTER TABLE ONLY hf.waiting_event_rate
    ADD CONSTRAINT waiting_event_rate_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf.waiting_event_start
    ADD CONSTRAINT waiting_event_start_pkey PRIMARY KEY (owner, "position");

ALTER TABLE ONLY hf.workflow_event
    ADD CONSTRAINT workflow_event_pkey PRIMARY KEY (run, number);

ALTER TABLE ONLY hf.workflow_output
    ADD CONSTRAINT workflow_output_pkey PRIMARY KEY (run, number);

ALTER TABLE ONLY hf.workflow_release
    ADD CONSTRAINT workflow_release_pkey PRIMARY KEY (hash);

ALTER TABLE ONLY hf.workflow_step
    ADD CONSTRAINT workflow_step_pkey PRIMARY KEY (run, name);

ALTER TABLE ONLY hf_ledger.accepted_token
    ADD CONSTRAINT accepted_token_fence UNIQUE (name, token);

ALTER TABLE ONLY hf_ledger.accepted_token
    ADD CONSTRAINT accepted_token_pkey PRIMARY KEY (name);

ALTER TABLE ONLY hf_ledger.audit
    ADD CONSTRAINT audit_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf_ledger.cancelable_event
    ADD CONSTRAINT cancelable_event_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf_ledger.idempotency_scope
    ADD CONSTRAINT idempotency_scope_pkey PRIMARY KEY (command);

ALTER TABLE ONLY hf_ledger.inbox
    ADD CONSTRAINT inbox_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf_ledger.lease
    ADD CONSTRAINT lease_fence UNIQUE (name, token);

ALTER TABLE ONLY hf_ledger.lease
    ADD CONSTRAINT lease_pkey PRIMARY KEY (name);

ALTER TABLE ONLY hf_ledger.migration
    ADD CONSTRAINT migration_pkey PRIMARY KEY (scope, number);

ALTER TABLE ONLY hf_ledger.migration_progress
    ADD CONSTRAINT migration_progress_pkey PRIMARY KEY (file);

ALTER TABLE ONLY hf_ledger.outbox
    ADD CONSTRAINT outbox_pkey PRIMARY KEY (edge, partition, seq);

ALTER TABLE ONLY hf_ledger.override
    ADD CONSTRAINT override_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf_ledger.owner
    ADD CONSTRAINT owner_pkey PRIMARY KEY (service);

ALTER TABLE ONLY hf_ledger.quota
    ADD CONSTRAINT quota_pkey PRIMARY KEY (caller);

ALTER TABLE ONLY hf_ledger.restore
    ADD CONSTRAINT restore_pkey PRIMARY KEY (is_only_row);

ALTER TABLE ONLY hf_ledger.shard_bucket
    ADD CONSTRAINT shard_bucket_fence UNIQUE (bucket, state);

ALTER TABLE ONLY hf_ledger.shard_bucket
    ADD CONSTRAINT shard_bucket_pkey PRIMARY KEY (bucket);

ALTER TABLE ONLY hf_ledger.subscription
    ADD CONSTRAINT subscription_pkey PRIMARY KEY (edge, event);

ALTER TABLE ONLY hf_ledger.waiting_event_account_turn
    ADD CONSTRAINT waiting_event_account_turn_pkey PRIMARY KEY (name, account, turn_at, id);

ALTER TABLE ONLY hf_ledger.waiting_event_breaker
    ADD CONSTRAINT waiting_event_breaker_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf_ledger.waiting_event_key_turn
    ADD CONSTRAINT waiting_event_key_turn_pkey PRIMARY KEY (name, account, key, turn_at, id);

ALTER TABLE ONLY hf_ledger.waiting_event
    ADD CONSTRAINT waiting_event_pkey PRIMARY KEY (name, tenant, id);

ALTER TABLE ONLY hf_ledger.waiting_event_rate
    ADD CONSTRAINT waiting_event_rate_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf_ledger.waiting_event_start
    ADD CONSTRAINT waiting_event_start_pkey PRIMARY KEY (owner, "position");

ALTER TABLE ONLY hf_orders.accepted_token
    ADD CONSTRAINT accepted_token_fence UNIQUE (name, token);

ALTER TABLE ONLY hf_orders.accepted_token
    ADD CONSTRAINT accepted_token_pkey PRIMARY KEY (name);

ALTER TABLE ONLY hf_orders.audit
    ADD CONSTRAINT audit_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf_orders.cancelable_event
    ADD CONSTRAINT cancelable_event_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf_orders.idempotency_scope
    ADD CONSTRAINT idempotency_scope_pkey PRIMARY KEY (command);

ALTER TABLE ONLY hf_orders.inbox
    ADD CONSTRAINT inbox_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf_orders.job_account_turn
    ADD CONSTRAINT job_account_turn_pkey PRIMARY KEY (name, account, turn_at, id);

ALTER TABLE ONLY hf_orders.job_breaker
    ADD CONSTRAINT job_breaker_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf_orders.job_key_turn
    ADD CONSTRAINT job_key_turn_pkey PRIMARY KEY (name, account, key, turn_at, id);

ALTER TABLE ONLY hf_orders.job
    ADD CONSTRAINT job_pkey PRIMARY KEY (name, tenant, id);

ALTER TABLE ONLY hf_orders.job_rate
    ADD CONSTRAINT job_rate_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf_orders.job_schedule
    ADD CONSTRAINT job_schedule_pkey PRIMARY KEY (name, tenant, id, bucket);

ALTER TABLE ONLY hf_orders.job_start
    ADD CONSTRAINT job_start_pkey PRIMARY KEY (owner, "position");

ALTER TABLE ONLY hf_orders.lease
    ADD CONSTRAINT lease_fence UNIQUE (name, token);

ALTER TABLE ONLY hf_orders.lease
    ADD CONSTRAINT lease_pkey PRIMARY KEY (name);

ALTER TABLE ONLY hf_orders.migration
    ADD CONSTRAINT migration_pkey PRIMARY KEY (scope, number);

ALTER TABLE ONLY hf_orders.migration_progress
    ADD CONSTRAINT migration_progress_pkey PRIMARY KEY (file);

ALTER TABLE ONLY hf_orders.outbox
    ADD CONSTRAINT outbox_pkey PRIMARY KEY (edge, partition, seq);

ALTER TABLE ONLY hf_orders.override
    ADD CONSTRAINT override_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf_orders.owner
    ADD CONSTRAINT owner_pkey PRIMARY KEY (service);

ALTER TABLE ONLY hf_orders.quota
    ADD CONSTRAINT quota_pkey PRIMARY KEY (caller);

ALTER TABLE ONLY hf_orders.restore
    ADD CONSTRAINT restore_pkey PRIMARY KEY (is_only_row);

ALTER TABLE ONLY hf_orders.shard_bucket
    ADD CONSTRAINT shard_bucket_fence UNIQUE (bucket, state);

ALTER TABLE ONLY hf_orders.shard_bucket
    ADD CONSTRAINT shard_bucket_pkey PRIMARY KEY (bucket);

ALTER TABLE ONLY hf_orders.subscription
    ADD CONSTRAINT subscription_pkey PRIMARY KEY (edge, event);

ALTER TABLE ONLY hf_orders.waiting_event_account_turn
    ADD CONSTRAINT waiting_event_account_turn_pkey PRIMARY KEY (name, account, turn_at, id);

ALTER TABLE ONLY hf_orders.waiting_event_breaker
    ADD CONSTRAINT waiting_event_breaker_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf_orders.waiting_event_key_turn
    ADD CONSTRAINT waiting_event_key_turn_pkey PRIMARY KEY (name, account, key, turn_at, id);

ALTER TABLE ONLY hf_orders.waiting_event
    ADD CONSTRAINT waiting_event_pkey PRIMARY KEY (name, tenant, id);

ALTER TABLE ONLY hf_orders.waiting_event_rate
    ADD CONSTRAINT waiting_event_rate_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf_orders.waiting_event_start
    ADD CONSTRAINT waiting_event_start_pkey PRIMARY KEY (owner, "position");

ALTER TABLE ONLY hf_orders.workflow_event
    ADD CONSTRAINT workflow_event_pkey PRIMARY KEY (run, number);

ALTER TABLE ONLY hf_orders.workflow_output
    ADD CONSTRAINT workflow_output_pkey PRIMARY KEY (run, number);

ALTER TABLE ONLY hf_orders.workflow_release
    ADD CONSTRAINT workflow_release_pkey PRIMARY KEY (hash);

ALTER TABLE ONLY hf_orders.workflow_step
    ADD CONSTRAINT workflow_step_pkey PRIMARY KEY (run, name);

ALTER TABLE ONLY ledger.receipt
    ADD CONSTRAINT receipt_pkey PRIMARY KEY (number);

ALTER TABLE ONLY orders.receipt
    ADD CONSTRAINT receipt_pkey PRIMARY KEY (number);

CREATE INDEX audit_expiry ON hf.audit USING btree (at);

CREATE INDEX audit_subject ON hf.audit USING btree (kind, name, item, at);

CREATE INDEX cancelable_event_bucket ON hf.cancelable_event USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX cancelable_event_due ON hf.cancelable_event USING btree (due_at);

CREATE INDEX cancelable_event_lookup ON hf.cancelable_event USING btree (event, cancel_id);

CREATE INDEX inbox_not_done ON hf.inbox USING btree (state, bucket, id) WHERE (state <> 'done'::text);

CREATE INDEX job_account_order ON hf.job_account_turn USING btree (name, turn_at, id) WHERE (id > 0);

CREATE INDEX job_breaker_expiry ON hf.job_breaker USING btree (expires_at) WHERE (failures > 0);

CREATE INDEX job_child ON hf.job USING btree (((parent ->> 'key'::text)), (
CASE
    WHEN (expires_at IS NULL) THEN ((is_canceled OR (cancel_reason IS NOT NULL)))::integer
    WHEN ((status = 'completed'::text) AND (error IS NULL)) THEN 2
    ELSE 3
END), enqueued_at) WHERE (parent IS NOT NULL);

CREATE INDEX job_expiry ON hf.job USING btree (expires_at) WHERE (expires_at IS NOT NULL);

CREATE INDEX job_history ON hf.job USING btree (unique_key, enqueued_at) WHERE ((unique_key IS NOT NULL) AND (enqueued_at IS NOT NULL));

CREATE INDEX job_key_held ON hf.job_key_turn USING btree (held_by, turn_at) WHERE (held_by IS NOT NULL);

CREATE INDEX job_key_order ON hf.job_key_turn USING btree (name, account, rank, turn_at, id) WHERE (id > 0);

CREATE INDEX job_ready ON hf.job USING btree (name, account, (
CASE
    WHEN (crashes > 0) THEN ('-100'::integer - crashes)
    ELSE (- priority)
END), key, wake_at, id) WHERE (status = 'ready'::text);

CREATE INDEX job_run ON hf.job USING btree (name, run_id) WHERE (run_id IS NOT NULL);

CREATE INDEX job_schedule_due ON hf.job_schedule USING btree (name, next_at, tenant, id) WHERE (next_at IS NOT NULL);

CREATE INDEX job_start_expiry ON hf.job_start USING btree (expires_at) WHERE (count > 0);

CREATE INDEX job_start_scope ON hf.job_start USING btree (scope, expires_at);

CREATE INDEX job_stuck ON hf.job USING btree (name, ((setback_at - retrying_since)) DESC, retrying_since) WHERE ((retrying_since IS NOT NULL) AND (expires_at IS NULL) AND (status <> 'parked'::text) AND (((setback_at - retrying_since) >= '00:10:00'::interval) OR (status = 'ready'::text)));

CREATE INDEX job_suspect ON hf.job USING btree (crashes) WHERE ((crashes > 2) AND (expires_at IS NULL));

CREATE INDEX job_timer ON hf.job USING btree (status, name, wake_at) WHERE (status = ANY (ARRAY['scheduled'::text, 'blocked'::text, 'running'::text, 'parked'::text, 'failed'::text]));

CREATE UNIQUE INDEX job_unique ON hf.job USING btree (unique_key, ((started_at IS NULL))) WHERE ((unique_key IS NOT NULL) AND (expires_at IS NULL));

CREATE INDEX outbox_bucket ON hf.outbox USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX outbox_cancelable ON hf.outbox USING btree (id) WHERE ((headers -> 'cancelable'::text) IS NOT NULL);

CREATE INDEX outbox_due ON hf.outbox USING btree (edge, partition, due_at, seq) WHERE (due_at IS NOT NULL);

CREATE INDEX waiting_event_account_order ON hf.waiting_event_account_turn USING btree (name, turn_at, id) WHERE (id > 0);

CREATE INDEX waiting_event_breaker_expiry ON hf.waiting_event_breaker USING btree (expires_at) WHERE (failures > 0);

CREATE INDEX waiting_event_bucket ON hf.waiting_event USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX waiting_event_expiry ON hf.waiting_event USING btree (expires_at) WHERE (expires_at IS NOT NULL);

CREATE INDEX waiting_event_key_held ON hf.waiting_event_key_turn USING btree (held_by, turn_at) WHERE (held_by IS NOT NULL);

CREATE INDEX waiting_event_key_order ON hf.waiting_event_key_turn USING btree (name, account, rank, turn_at, id) WHERE (id > 0);

CREATE INDEX waiting_event_order ON hf.waiting_event USING btree ((
CASE
    WHEN ((ordering_key <> ''::text) AND (status <> 'failed'::text)) THEN hashtextextended(((name || ' '::text) || ordering_key), (0)::bigint)
    ELSE NULL::bigint
END), seq) WHERE (
CASE
    WHEN ((ordering_key <> ''::text) AND (status <> 'failed'::text)) THEN hashtextextended(((name || ' '::text) || ordering_key), (0)::bigint)
    ELSE NULL::bigint
END IS NOT NULL);

CREATE INDEX waiting_event_ready ON hf.waiting_event USING btree (name, account, (
CASE
    WHEN (crashes > 0) THEN ('-100'::integer - crashes)
    ELSE (- priority)
END), key, wake_at, id) WHERE (status = 'ready'::text);

CREATE INDEX waiting_event_start_expiry ON hf.waiting_event_start USING btree (expires_at) WHERE (count > 0);

CREATE INDEX waiting_event_start_scope ON hf.waiting_event_start USING btree (scope, expires_at);

CREATE INDEX waiting_event_stuck ON hf.waiting_event USING btree (name, ((setback_at - retrying_since)) DESC, retrying_since) WHERE ((retrying_since IS NOT NULL) AND (expires_at IS NULL) AND (status <> 'parked'::text) AND (((setback_at - retrying_since) >= '00:10:00'::interval) OR (status = 'ready'::text)));

CREATE INDEX waiting_event_suspect ON hf.waiting_event USING btree (crashes) WHERE ((crashes > 2) AND (expires_at IS NULL));

CREATE INDEX waiting_event_timer ON hf.waiting_event USING btree (status, name, wake_at) WHERE (status = ANY (ARRAY['scheduled'::text, 'blocked'::text, 'running'::text, 'parked'::text, 'failed'::text]));

CREATE INDEX audit_expiry ON hf_ledger.audit USING btree (at);

CREATE INDEX audit_subject ON hf_ledger.audit USING btree (kind, name, item, at);

CREATE INDEX cancelable_event_bucket ON hf_ledger.cancelable_event USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX cancelable_event_due ON hf_ledger.cancelable_event USING btree (due_at);

CREATE INDEX cancelable_event_lookup ON hf_ledger.cancelable_event USING btree (event, cancel_id);

CREATE INDEX inbox_not_done ON hf_ledger.inbox USING btree (state, bucket, id) WHERE (state <> 'done'::text);

CREATE INDEX outbox_bucket ON hf_ledger.outbox USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX outbox_cancelable ON hf_ledger.outbox USING btree (id) WHERE ((headers -> 'cancelable'::text) IS NOT NULL);

CREATE INDEX outbox_due ON hf_ledger.outbox USING btree (edge, partition, due_at, seq) WHERE (due_at IS NOT NULL);

CREATE INDEX waiting_event_account_order ON hf_ledger.waiting_event_account_turn USING btree (name, turn_at, id) WHERE (id > 0);

CREATE INDEX waiting_event_breaker_expiry ON hf_ledger.waiting_event_breaker USING btree (expires_at) WHERE (failures > 0);

CREATE INDEX waiting_event_bucket ON hf_ledger.waiting_event USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX waiting_event_expiry ON hf_ledger.waiting_event USING btree (expires_at) WHERE (expires_at IS NOT NULL);

CREATE INDEX waiting_event_key_held ON hf_ledger.waiting_event_key_turn USING btree (held_by, turn_at) WHERE (held_by IS NOT NULL);

CREATE INDEX waiting_event_key_order ON hf_ledger.waiting_event_key_turn USING btree (name, account, rank, turn_at, id) WHERE (id > 0);

CREATE INDEX waiting_event_order ON hf_ledger.waiting_event USING btree ((
CASE
    WHEN ((ordering_key <> ''::text) AND (status <> 'failed'::text)) THEN hashtextextended(((name || ' '::text) || ordering_key), (0)::bigint)
    ELSE NULL::bigint
END), seq) WHERE (
CASE
    WHEN ((ordering_key <> ''::text) AND (status <> 'failed'::text)) THEN hashtextextended(((name || ' '::text) || ordering_key), (0)::bigint)
    ELSE NULL::bigint
END IS NOT NULL);

CREATE INDEX waiting_event_ready ON hf_ledger.waiting_event USING btree (name, account, (
CASE
    WHEN (crashes > 0) THEN ('-100'::integer - crashes)
    ELSE (- priority)
END), key, wake_at, id) WHERE (status = 'ready'::text);

CREATE INDEX waiting_event_start_expiry ON hf_ledger.waiting_event_start USING btree (expires_at) WHERE (count > 0);

CREATE INDEX waiting_event_start_scope ON hf_ledger.waiting_event_start USING btree (scope, expires_at);

CREATE INDEX waiting_event_stuck ON hf_ledger.waiting_event USING btree (name, ((setback_at - retrying_since)) DESC, retrying_since) WHERE ((retrying_since IS NOT NULL) AND (expires_at IS NULL) AND (status <> 'parked'::text) AND (((setback_at - retrying_since) >= '00:10:00'::interval) OR (status = 'ready'::text)));

CREATE INDEX waiting_event_suspect ON hf_ledger.waiting_event USING btree (crashes) WHERE ((crashes > 2) AND (expires_at IS NULL));

CREATE INDEX waiting_event_timer ON hf_ledger.waiting_event USING btree (status, name, wake_at) WHERE (status = ANY (ARRAY['scheduled'::text, 'blocked'::text, 'running'::text, 'parked'::text, 'failed'::text]));

CREATE INDEX audit_expiry ON hf_orders.audit USING btree (at);

CREATE INDEX audit_subject ON hf_orders.audit USING btree (kind, name, item, at);

CREATE INDEX cancelable_event_bucket ON hf_orders.cancelable_event USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX cancelable_event_due ON hf_orders.cancelable_event USING btree (due_at);

CREATE INDEX cancelable_event_lookup ON hf_orders.cancelable_event USING btree (event, cancel_id);

CREATE INDEX inbox_not_done ON hf_orders.inbox USING btree (state, bucket, id) WHERE (state <> 'done'::text);

CREATE INDEX job_account_order ON hf_orders.job_account_turn USING btree (name, turn_at, id) WHERE (id > 0);

CREATE INDEX job_breaker_expiry ON hf_orders.job_breaker USING btree (expires_at) WHERE (failures > 0);

CREATE INDEX job_child ON hf_orders.job USING btree (((parent ->> 'key'::text)), (
CASE
    WHEN (expires_at IS NULL) THEN ((is_canceled OR (cancel_reason IS NOT NULL)))::integer
    WHEN ((status = 'completed'::text) AND (error IS NULL)) THEN 2
    ELSE 3
END), enqueued_at) WHERE (parent IS NOT NULL);

CREATE INDEX job_expiry ON hf_orders.job USING btree (expires_at) WHERE (expires_at IS NOT NULL);

CREATE INDEX job_history ON hf_orders.job USING btree (unique_key, enqueued_at) WHERE ((unique_key IS NOT NULL) AND (enqueued_at IS NOT NULL));

CREATE INDEX job_key_held ON hf_orders.job_key_turn USING btree (held_by, turn_at) WHERE (held_by IS NOT NULL);

CREATE INDEX job_key_order ON hf_orders.job_key_turn USING btree (name, account, rank, turn_at, id) WHERE (id > 0);

CREATE INDEX job_ready ON hf_orders.job USING btree (name, account, (
CASE
    WHEN (crashes > 0) THEN ('-100'::integer - crashes)
    ELSE (- priority)
END), key, wake_at, id) WHERE (status = 'ready'::text);

CREATE INDEX job_run ON hf_orders.job USING btree (name, run_id) WHERE (run_id IS NOT NULL);

CREATE INDEX job_schedule_due ON hf_orders.job_schedule USING btree (name, next_at, tenant, id) WHERE (next_at IS NOT NULL);

CREATE INDEX job_start_expiry ON hf_orders.job_start USING btree (expires_at) WHERE (count > 0);

CREATE INDEX job_start_scope ON hf_orders.job_start USING btree (scope, expires_at);

CREATE INDEX job_stuck ON hf_orders.job USING btree (name, ((setback_at - retrying_since)) DESC, retrying_since) WHERE ((retrying_since IS NOT NULL) AND (expires_at IS NULL) AND (status <> 'parked'::text) AND (((setback_at - retrying_since) >= '00:10:00'::interval) OR (status = 'ready'::text)));

CREATE INDEX job_suspect ON hf_orders.job USING btree (crashes) WHERE ((crashes > 2) AND (expires_at IS NULL));

CREATE INDEX job_timer ON hf_orders.job USING btree (status, name, wake_at) WHERE (status = ANY (ARRAY['scheduled'::text, 'blocked'::text, 'running'::text, 'parked'::text, 'failed'::text]));

CREATE UNIQUE INDEX job_unique ON hf_orders.job USING btree (unique_key, ((started_at IS NULL))) WHERE ((unique_key IS NOT NULL) AND (expires_at IS NULL));

CREATE INDEX outbox_bucket ON hf_orders.outbox USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX outbox_cancelable ON hf_orders.outbox USING btree (id) WHERE ((headers -> 'cancelable'::text) IS NOT NULL);

CREATE INDEX outbox_due ON hf_orders.outbox USING btree (edge, partition, due_at, seq) WHERE (due_at IS NOT NULL);

CREATE INDEX waiting_event_account_order ON hf_orders.waiting_event_account_turn USING btree (name, turn_at, id) WHERE (id > 0);

CREATE INDEX waiting_event_breaker_expiry ON hf_orders.waiting_event_breaker USING btree (expires_at) WHERE (failures > 0);

CREATE INDEX waiting_event_bucket ON hf_orders.waiting_event USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX waiting_event_expiry ON hf_orders.waiting_event USING btree (expires_at) WHERE (expires_at IS NOT NULL);

CREATE INDEX waiting_event_key_held ON hf_orders.waiting_event_key_turn USING btree (held_by, turn_at) WHERE (held_by IS NOT NULL);

CREATE INDEX waiting_event_key_order ON hf_orders.waiting_event_key_turn USING btree (name, account, rank, turn_at, id) WHERE (id > 0);

CREATE INDEX waiting_event_order ON hf_orders.waiting_event USING btree ((
CASE
    WHEN ((ordering_key <> ''::text) AND (status <> 'failed'::text)) THEN hashtextextended(((name || ' '::text) || ordering_key), (0)::bigint)
    ELSE NULL::bigint
END), seq) WHERE (
CASE
    WHEN ((ordering_key <> ''::text) AND (status <> 'failed'::text)) THEN hashtextextended(((name || ' '::text) || ordering_key), (0)::bigint)
    ELSE NULL::bigint
END IS NOT NULL);

CREATE INDEX waiting_event_ready ON hf_orders.waiting_event USING btree (name, account, (
CASE
    WHEN (crashes > 0) THEN ('-100'::integer - crashes)
    ELSE (- priority)
END), key, wake_at, id) WHERE (status = 'ready'::text);

CREATE INDEX waiting_event_start_expiry ON hf_orders.waiting_event_start USING btree (expires_at) WHERE (count > 0);

CREATE INDEX waiting_event_start_scope ON hf_orders.waiting_event_start USING btree (scope, expires_at);

CREATE INDEX waiting_event_stuck ON hf_orders.waiting_event USING btree (name, ((setback_at - retrying_since)) DESC, retrying_since) WHERE ((retrying_since IS NOT NULL) AND (expires_at IS NULL) AND (status <> 'parked'::text) AND (((setback_at - retrying_since) >= '00:10:00'::interval) OR (status = 'ready'::text)));

CREATE INDEX waiting_event_suspect ON hf_orders.waiting_event USING btree (crashes) WHERE ((crashes > 2) AND (expires_at IS NULL));

CREATE INDEX waiting_event_timer ON hf_orders.waiting_event USING btree (status, name, wake_at) WHERE (status = ANY (ARRAY['scheduled'::text, 'blocked'::text, 'running'::text, 'parked'::text, 'failed'::text]));

CREATE TRIGGER job_ended AFTER UPDATE OF expires_at ON hf.job FOR EACH ROW WHEN ((new.parent IS NOT NULL)) EXECUTE FUNCTION hf.end_child_job();

CREATE TRIGGER publish AFTER INSERT OR DELETE OR UPDATE OF edge, event OR TRUNCATE ON hf.subscription FOR EACH STATEMENT EXECUTE FUNCTION hf.publish_subscriptions();

CREATE TRIGGER work_copied AFTER INSERT ON hf.job FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf.add_job_turns();

ALTER TABLE hf.job ENABLE REPLICA TRIGGER work_copied;

CREATE TRIGGER work_copied AFTER INSERT ON hf.waiting_event FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf.add_waiting_event_turns();

ALTER TABLE hf.waiting_event ENABLE REPLICA TRIGGER work_copied;

CREATE TRIGGER work_inserted AFTER INSERT ON hf.job REFERENCING NEW TABLE AS inserted FOR EACH STATEMENT EXECUTE FUNCTION hf.add_job_turns();

CREATE TRIGGER work_inserted AFTER INSERT ON hf.waiting_event REFERENCING NEW TABLE AS inserted FOR EACH STATEMENT EXECUTE FUNCTION hf.add_waiting_event_turns();

CREATE TRIGGER work_updated AFTER UPDATE ON hf.job FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf.add_job_turns();

ALTER TABLE hf.job ENABLE ALWAYS TRIGGER work_updated;

CREATE TRIGGER work_updated AFTER UPDATE ON hf.waiting_event FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf.add_waiting_event_turns();

ALTER TABLE hf.waiting_event ENABLE ALWAYS TRIGGER work_updated;

CREATE TRIGGER publish AFTER INSERT OR DELETE OR UPDATE OF edge, event OR TRUNCATE ON hf_ledger.subscription FOR EACH STATEMENT EXECUTE FUNCTION hf_ledger.publish_subscriptions();

CREATE TRIGGER work_copied AFTER INSERT ON hf_ledger.waiting_event FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf_ledger.add_waiting_event_turns();

ALTER TABLE hf_ledger.waiting_event ENABLE REPLICA TRIGGER work_copied;

CREATE TRIGGER work_inserted AFTER INSERT ON hf_ledger.waiting_event REFERENCING NEW TABLE AS inserted FOR EACH STATEMENT EXECUTE FUNCTION hf_ledger.add_waiting_event_turns();

CREATE TRIGGER work_updated AFTER UPDATE ON hf_ledger.waiting_event FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf_ledger.add_waiting_event_turns();

ALTER TABLE hf_ledger.waiting_event ENABLE ALWAYS TRIGGER work_updated;

CREATE TRIGGER job_ended AFTER UPDATE OF expires_at ON hf_orders.job FOR EACH ROW WHEN ((new.parent IS NOT NULL)) EXECUTE FUNCTION hf_orders.end_child_job();

CREATE TRIGGER publish AFTER INSERT OR DELETE OR UPDATE OF edge, event OR TRUNCATE ON hf_orders.subscription FOR EACH STATEMENT EXECUTE FUNCTION hf_orders.publish_subscriptions();

CREATE TRIGGER work_copied AFTER INSERT ON hf_orders.job FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf_orders.add_job_turns();

ALTER TABLE hf_orders.job ENABLE REPLICA TRIGGER work_copied;

CREATE TRIGGER work_copied AFTER INSERT ON hf_orders.waiting_event FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf_orders.add_waiting_event_turns();

ALTER TABLE hf_orders.waiting_event ENABLE REPLICA TRIGGER work_copied;

CREATE TRIGGER work_inserted AFTER INSERT ON hf_orders.job REFERENCING NEW TABLE AS inserted FOR EACH STATEMENT EXECUTE FUNCTION hf_orders.add_job_turns();

CREATE TRIGGER work_inserted AFTER INSERT ON hf_orders.waiting_event REFERENCING NEW TABLE AS inserted FOR EACH STATEMENT EXECUTE FUNCTION hf_orders.add_waiting_event_turns();

CREATE TRIGGER work_updated AFTER UPDATE ON hf_orders.job FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf_orders.add_job_turns();

ALTER TABLE hf_orders.job ENABLE ALWAYS TRIGGER work_updated;

CREATE TRIGGER work_updated AFTER UPDATE ON hf_orders.waiting_event FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf_orders.add_waiting_event_turns();

ALTER TABLE hf_orders.waiting_event ENABLE ALWAYS TRIGGER work_updated;

