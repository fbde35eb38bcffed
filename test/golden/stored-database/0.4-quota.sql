-- Recorded at 2027-01-08T14:45:06.168Z by test/golden/stored-database.test.ts. Never edit it.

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

CREATE TYPE hf.job_progress AS (
	owner text,
	lease_ms double precision,
	chosen tid[],
	ready_at timestamp with time zone[],
	may_start_suspect boolean,
	moment timestamp with time zone,
	scopes text[],
	turns_left integer,
	has_more boolean,
	has_suspects boolean,
	overridden text[]
);

CREATE TYPE hf.job_request AS (
	line text COLLATE pg_catalog."C",
	name text COLLATE pg_catalog."C",
	version integer,
	from_ms double precision,
	slots integer,
	free integer,
	running jsonb,
	room jsonb,
	crashing text[],
	is_shared boolean,
	max integer,
	max_per_key integer,
	quota text,
	rate_max integer,
	rate_max_per_key integer,
	rate_per_ms double precision,
	breaker_failures integer,
	breaker_cooldown_ms double precision,
	leases_from_ms double precision,
	ended json
);

CREATE TYPE hf.waiting_event_progress AS (
	owner text,
	lease_ms double precision,
	chosen tid[],
	ready_at timestamp with time zone[],
	may_start_suspect boolean,
	moment timestamp with time zone,
	scopes text[],
	turns_left integer,
	has_more boolean,
	has_suspects boolean,
	overridden text[]
);

CREATE TYPE hf.waiting_event_request AS (
	line text COLLATE pg_catalog."C",
	name text COLLATE pg_catalog."C",
	version integer,
	from_ms double precision,
	slots integer,
	free integer,
	running jsonb,
	room jsonb,
	crashing text[],
	is_shared boolean,
	max integer,
	max_per_key integer,
	quota text,
	rate_max integer,
	rate_max_per_key integer,
	rate_per_ms double precision,
	breaker_failures integer,
	breaker_cooldown_ms double precision,
	leases_from_ms double precision,
	ended json
);

CREATE TYPE hf_ledger.waiting_event_progress AS (
	owner text,
	lease_ms double precision,
	chosen tid[],
	ready_at timestamp with time zone[],
	may_start_suspect boolean,
	moment timestamp with time zone,
	scopes text[],
	turns_left integer,
	has_more boolean,
	has_suspects boolean,
	overridden text[]
);

CREATE TYPE hf_ledger.waiting_event_request AS (
	line text COLLATE pg_catalog."C",
	name text COLLATE pg_catalog."C",
	version integer,
	from_ms double precision,
	slots integer,
	free integer,
	running jsonb,
	room jsonb,
	crashing text[],
	is_shared boolean,
	max integer,
	max_per_key integer,
	quota text,
	rate_max integer,
	rate_max_per_key integer,
	rate_per_ms double precision,
	breaker_failures integer,
	breaker_cooldown_ms double precision,
	leases_from_ms double precision,
	ended json
);

CREATE TYPE hf_orders.job_progress AS (
	owner text,
	lease_ms double precision,
	chosen tid[],
	ready_at timestamp with time zone[],
	may_start_suspect boolean,
	moment timestamp with time zone,
	scopes text[],
	turns_left integer,
	has_more boolean,
	has_suspects boolean,
	overridden text[]
);

CREATE TYPE hf_orders.job_request AS (
	line text COLLATE pg_catalog."C",
	name text COLLATE pg_catalog."C",
	version integer,
	from_ms double precision,
	slots integer,
	free integer,
	running jsonb,
	room jsonb,
	crashing text[],
	is_shared boolean,
	max integer,
	max_per_key integer,
	quota text,
	rate_max integer,
	rate_max_per_key integer,
	rate_per_ms double precision,
	breaker_failures integer,
	breaker_cooldown_ms double precision,
	leases_from_ms double precision,
	ended json
);

CREATE TYPE hf_orders.waiting_event_progress AS (
	owner text,
	lease_ms double precision,
	chosen tid[],
	ready_at timestamp with time zone[],
	may_start_suspect boolean,
	moment timestamp with time zone,
	scopes text[],
	turns_left integer,
	has_more boolean,
	has_suspects boolean,
	overridden text[]
);

CREATE TYPE hf_orders.waiting_event_request AS (
	line text COLLATE pg_catalog."C",
	name text COLLATE pg_catalog."C",
	version integer,
	from_ms double precision,
	slots integer,
	free integer,
	running jsonb,
	room jsonb,
	crashing text[],
	is_shared boolean,
	max integer,
	max_per_key integer,
	quota text,
	rate_max integer,
	rate_max_per_key integer,
	rate_per_ms double precision,
	breaker_failures integer,
	breaker_cooldown_ms double precision,
	leases_from_ms double precision,
	ended json
);

CREATE FUNCTION hf.accept_token(leader_name text, leader_token bigint) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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

CREATE FUNCTION hf.account_room(account text, running integer, free integer) RETURNS integer
    LANGUAGE sql IMMUTABLE
    RETURN CASE WHEN ((account = ''::text) OR (free IS NULL)) THEN free ELSE LEAST(free, GREATEST((((3 * free) - running) / 4), ((running = 0))::integer)) END;

CREATE FUNCTION hf.assert_job_held(is_held boolean) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if not is_held then
    raise exception 'the job was canceled, or another attempt has it' using errcode = 'HF0J1';
  end if;
end $$;

CREATE FUNCTION hf.current_epoch() RETURNS integer
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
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
    SET search_path TO 'pg_catalog', 'pg_temp'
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
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  delete from hf.workflow_step where run = deleted;
  delete from hf.workflow_event where run = deleted;
  delete from hf.workflow_event_key where run = deleted;
  delete from hf.workflow_output where run = deleted;
end $$;

CREATE FUNCTION hf.end_child_job() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if new.expires_at is not null
    and old.expires_at is null
    and (
      new.parent->>'wakes' = 'always'
      or new.parent->>'wakes' = 'on-failure' and (new.status <> 'completed' or new.error is not null)
    )
  then
    update hf.job as job
    set wakes = job.wakes + 1,
    priority = case when job.priority < -100 then 1 else job.priority end,
    status = case when job.status = 'scheduled' or job.status = 'parked' and job.crashes < 6 then 'ready' else job.status end,
    wake_at = case when job.status = 'scheduled' or job.status = 'parked' and job.crashes < 6 then clock_timestamp() else job.wake_at end
    where (name, tenant, id) = (new.parent->>'name', new.parent->>'tenant', (new.parent->>'id')::uuid)
      and expires_at is null;
  end if;
  return null;
end $$;

CREATE FUNCTION hf.enqueue(name text, input jsonb, version integer, delay interval DEFAULT NULL::interval, priority integer DEFAULT 0, unique_key text DEFAULT NULL::text, key text DEFAULT NULL::text, principal jsonb DEFAULT NULL::jsonb) RETURNS uuid
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
declare
  tenant text := principal ->> 'tenant';
  scope text := coalesce(to_json(tenant)::text, 'null');
  -- A UUID of version 7, because lists are ordered by ID.
  id uuid := lpad(to_hex(floor(extract(epoch from clock_timestamp()) * 1000)::bigint), 12, '0')
    || '7' || substr(replace(gen_random_uuid()::text, '-', ''), 14);
  declared hf.job_declaration;
  context jsonb := '{"isUnparsed": true}';
  problem text;
  hashed text;
  holders jsonb;
begin
  -- A trigger may take the tenant from a nullable column.
  if principal -> 'tenant' = 'null' then
    principal := principal - 'tenant';
  end if;
  select * into declared
  from hf.job_declaration as declaration
  where declaration.name = enqueue.name;

  if not found then
    -- No worker has declared the job yet, so it gets the defaults. The worker corrects the retention.
    declared := row(name, 7 * 86400000, 'ignore', true, hf.is_shard());
    context := context || jsonb_build_object('assumedRetentionMs', declared.retention_ms);
  end if;

  problem := case
    when (name ~ '^(?!workflow:)[A-Za-z0-9][A-Za-z0-9_.:/-]{0,99}$') is not true
      then 'that is not a valid name for a job'
    when declared.is_sharded then 'it belongs to a sharded service, so only its handlers can enqueue it'
    when (version >= 1) is not true then 'version must be at least 1'
    when (priority between -100 and 100) is not true then 'priority must be from -100 to 100'
    when delay > interval '1000 years' then 'delay must be at most 1000 years'
    when octet_length(input::text) > 1048576 then 'input must have at most 1 MiB'
    when length(key) not between 1 and 255 then 'key must have 1 to 255 characters'
    when unique_key = '' then 'unique_key must not be empty'
    when principal is null then null
    when not declared.has_principal then 'it is not declared with a contract that has a principal'
    when jsonb_typeof(principal -> 'id') is distinct from 'string' or jsonb_typeof(principal -> 'tenant') <> 'string'
      or '' in (principal ->> 'id', tenant)
      then 'the id of principal, and its tenant if it has one, must be strings that are not empty'
  end;
  if problem is not null then
    raise exception 'cannot enqueue the job %: %', quote_nullable(name), problem
      using errcode = 'invalid_parameter_value';
  end if;

  if unique_key is not null then
    hashed := format('[[%s,%s,%s],%s]', to_json(name), scope, scope, to_json(unique_key));
    hashed := translate(encode(sha256(convert_to(hashed, 'UTF8')), 'base64'), '+/=', '-_');
  end if;
  holders := hf.enqueue_jobs(
    name, coalesce(tenant, ''), version,
    context || case when principal is null then '{}' else jsonb_build_object('principal', principal) end,
    null, declared.retention_ms, coalesce(tenant, principal ->> 'id', ''),
    json_build_array(json_build_object(
      'id', id, 'key', coalesce(key, ''), 'priority', priority, 'unique_key', hashed, 'input', input::text,
      'at_ms', case when delay > interval '0' then extract(epoch from clock_timestamp() + delay) * 1000 end,
      'position', 0)),
    case when unique_key is not null then declared.on_duplicate end);
  perform hf.notify_at_commit('hf.jobs', name);
  return coalesce((holders ->> hashed)::uuid, id);
end $_$;

CREATE FUNCTION hf.enqueue_jobs(job_name text, job_tenant text, job_version integer, job_context jsonb, job_parent jsonb, job_retention_ms double precision, job_account text, entries json, on_duplicate text) RETURNS jsonb
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    AS $$
declare
  moment timestamptz := clock_timestamp();
  replaces boolean := on_duplicate = 'replace';
  holders jsonb;
  holder record;
  earlier record;
  awaits_retry boolean;
  withdrawn text[] := '{}';
begin
  -- Each wake_at gets one microsecond for each earlier entry, so that the jobs start in the order of the batch.
  if on_duplicate is null then
    insert into hf.job (
      name, tenant, version, parent, retention_ms, account, id, key, priority, input, enqueued_at,
      context, status, wake_at
    )
    select job_name, job_tenant, job_version, job_parent, job_retention_ms, job_account, id, key, priority, input::json,
      moment,
      job_context || jsonb_strip_nulls(jsonb_build_object('idempotencyKey', idempotency_key)),
      case when due_at > moment then 'scheduled' else 'ready' end,
      greatest(due_at, moment) + position * interval '1 microsecond'
    from
      json_to_recordset(entries) as given(
        id uuid, key text, priority int, input text, in_ms float8, at_ms float8, position int, idempotency_key text
      ),
      lateral (select coalesce(to_timestamp(at_ms / 1000), moment + in_ms * interval '1 ms') as due_at) as due;
    return '{}';
  end if;

  -- The same insert. An entry joins the job that has its unique key and has not started (E4).
  with upserted as (
    insert into hf.job as job (
      name, tenant, version, parent, retention_ms, account, id, key, priority, input, enqueued_at,
      context, status, wake_at, unique_key
    )
    select job_name, job_tenant, job_version, job_parent, job_retention_ms, job_account, id, key, priority, input::json,
      moment,
      job_context || jsonb_strip_nulls(jsonb_build_object('idempotencyKey', idempotency_key)),
      case when due_at > moment then 'scheduled' else 'ready' end,
      greatest(due_at, moment) + position * interval '1 microsecond',
      unique_key
    from
      json_to_recordset(entries) as given(
        id uuid, key text, priority int, input text, in_ms float8, at_ms float8, position int, idempotency_key text,
        unique_key text
      ),
      lateral (select coalesce(to_timestamp(at_ms / 1000), moment + in_ms * interval '1 ms') as due_at) as due
    on conflict (unique_key, (started_at is null)) where unique_key is not null and expires_at is null
    do update
    set version = case when replaces then excluded.version else job.version end,
      context = case when replaces then excluded.context else job.context end,
      account = case when replaces then excluded.account else job.account end,
      key = case when replaces then excluded.key else job.key end,
      priority = case when replaces then excluded.priority else job.priority end,
      input = case when replaces then excluded.input else job.input end,
      status = case
        when replaces then excluded.status
        -- A poll skips the job while it is locked, so this does what the poll would do (E6).
        when job.status in ('scheduled', 'blocked') and job.wake_at <= moment then 'ready'
        else job.status
      end,
      -- A job that stays ready keeps its place in its lane. Otherwise replacements could keep it behind a backlog.
      wake_at = case
        when replaces and (job.status <> 'ready' or excluded.status <> 'ready') then excluded.wake_at
        else job.wake_at
      end
    returning unique_key, id
  )
  select jsonb_object_agg(unique_key, id) into holders
  from upserted
  where unique_key is not null;

  -- These statements have later snapshots, which include a job that has started during the insert.
  for holder in
    select unique_key, holders ->> unique_key as id, holders ->> unique_key = id as is_new
    from json_to_recordset(entries) as given(id text, unique_key text)
    where unique_key is not null
  loop
    select id, is_canceled into earlier
    from hf.job
    where unique_key = holder.unique_key
      and expires_at is null
      and started_at is not null;

    if not found then
      if holder.is_new and on_duplicate <> 'ignore'
        and current_setting('transaction_isolation') <> 'read committed' then
        -- This snapshot may hide a started job. A conflict with that job raises a serialization failure.
        insert into hf.job (name, tenant, id, status, unique_key, started_at)
        values (job_name, job_tenant, md5(holder.id)::uuid, 'canceled', holder.unique_key, moment)
        on conflict do nothing;
        delete from hf.job
        where unique_key = holder.unique_key
          and expires_at is null
          and id::text = md5(holder.id)::uuid::text;
      end if;
      continue when holder.is_new;
      -- Seal the joined job if a claim has just had to skip it (E6).
      update hf.job
      set started_at = enqueued_at - interval '1 microsecond'
      where unique_key = holder.unique_key
        and expires_at is null
        and status || '' = 'ready' -- The expression rules out the index of all ready jobs.
        and exists (select from hf.job_turn where held_by = holder.id and turn_at > moment - interval '1 second');

    elsif replaces then
      -- Lock the earlier job (E5). This weak lock does not delay the renewal of a lease.
      select status <> 'running' and final_error is null and started_at >= enqueued_at into awaits_retry
      from hf.job
      where unique_key = holder.unique_key
        and expires_at is null
        and started_at is not null
      for key share;
      -- Cancel it if it waits for another attempt. If that has just begun, the job is only marked.
      update hf.job
      set is_canceled = true,
        status = case when status = 'running' then 'running' else 'canceled' end,
        expires_at = case when status <> 'running' then clock_timestamp() + retention_ms * interval '1 millisecond' end
      where unique_key = holder.unique_key
        and expires_at is null
        and started_at is not null
        and awaits_retry;

    elsif on_duplicate = 'ignore-until-finished' and holder.is_new and not earlier.is_canceled then
      -- Withdraw the job that was just inserted, and return the earlier one.
      delete from hf.job
      where unique_key = holder.unique_key
        and expires_at is null
        and started_at is null;
      withdrawn := withdrawn || array[holder.unique_key, earlier.id::text];
    end if;
  end loop;
  return holders || jsonb_object(withdrawn);
end $$;

CREATE FUNCTION hf.enter_bucket(wanted integer) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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

CREATE FUNCTION hf.error_pattern(error text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE STRICT
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET standard_conforming_strings TO 'on'
    AS $$
declare
  -- An HTTP status says whether a request may have taken effect, so a pattern keeps it. It is a number that the text
  -- marks as a status, or a common one in any wording. An ID with such a value only gets a group of its own.
  http_status constant text :=
    '(?:[Ss]tatus|STATUS|HTTP(?:/[0-9.]+)?|[Hh]ttp|[Rr]esponse code|responded|answered|returned| with)'
    || '(?:[ _]?(?:[Cc]ode|[Ee]rror))?[ :="''(]*[1-5][0-9]{2}\M'
    || '|\m(?:40[0-489]|410|42[29]|50[0-4]|52[0-4])\M';
  pattern text collate "C" := error;
begin
  -- What Holdfast adds when retries end, so that failed and retrying work share a group.
  pattern := regexp_replace(pattern,
    ' gave up after attempt [0-9]+| [(]limited by `retry.maxDuration`[)]|[.] No release has continued the run .*',
    '', 'g');
  -- The ID of a child, and the item in the name of a step such as "pay:alice".
  pattern := regexp_replace(pattern, ''' [^'']+ of step ''', ''' # of step ''', 'g');
  pattern := regexp_replace(pattern, ':[^'' ]+''', ':#''', 'g');
  -- A list of numbers, none of which is a status.
  pattern := regexp_replace(pattern, '\m[0-9]+(?:, ?[0-9]+){2,}\M', '#', 'g');
  -- A request ID, which may have no digit. It has the prefix "req_", or follows a label such as "Request ID:".
  pattern := regexp_replace(pattern, '\mreq_[\w-]+', '#', 'g');
  pattern := regexp_replace(pattern,
    '((?:request|trace|correlation)[ _-]?id(?:["'']? ?[:=] ?["'']?| ["'']?(?=[\w-]{8})))[\w+/=-]+', '\1#', 'gi');
  -- Words with a digit or an @, and IDs such as "cus_NffrFeUf" or "deadbeef" that happen to have no digit.
  pattern := regexp_replace(pattern,
    '(' || http_status || ')|[\w+-]*[0-9][\w-]*|[\w.+-]+@[\w.-]+|\m[a-z]+_[a-z]*[A-Z]\w*|\m[a-f]{6,}\M', '\1#', 'g');
  -- Decimal numbers, times, addresses and lists.
  pattern := regexp_replace(pattern, '#([.,:/ ]+#)+', '#', 'g');
  -- The only digits left are those of a status, which needs no "#" after it.
  pattern := regexp_replace(pattern, '([0-9])#', '\1', 'g');
  -- Only the beginning counts, because long texts are stored truncated.
  return left(pattern, 300);
end $$;

CREATE FUNCTION hf.fence(lease_name text, lease_token bigint, lease_holder text) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
  select (prefix || substr(digest, length(prefix) + 1, 32 - length(prefix)))::uuid
  from encode(sha256(convert_to(scope, 'UTF8') || decode('00', 'hex') || convert_to(key, 'UTF8')), 'hex') as digest,
    replace(coalesce(substring(key collate "C" from '^([0-9a-f]{8}-[0-9a-f]{4})-7'), ''), '-', '') as prefix
$$;

CREATE FUNCTION hf.inbox_kind(name text) RETURNS integer
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
  select ('x' || left(encode(sha256(convert_to(name, 'UTF8')), 'hex'), 8))::bit(32)::int
$$;

CREATE FUNCTION hf.is_bucket_owned(wanted integer) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  return exists (
    select
    from hf.job
    where (name, tenant, id) = (given->>'name', given->>'tenant', (given->>'id')::uuid)
      and checkpoint->>'cycle' = given->>'cycle'
      and (expires_at is null or error is not null and expires_at > now() or hf.is_job_needed(parent)));
end $$;

CREATE FUNCTION hf.is_moving() RETURNS boolean
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$select false$$;

CREATE FUNCTION hf.is_only_schema() RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
begin
  return pg_relation_size('hf.restore') > 0
    and (select count(*) = 1 from pg_catalog.pg_namespace where nspname ~ '^hf(_|$)');
end $_$;

CREATE FUNCTION hf.is_ownership_checked() RETURNS boolean
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$select true$$;

CREATE FUNCTION hf.is_shard() RETURNS boolean
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$select false$$;

CREATE FUNCTION hf.job_add_turns() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
  turn hf.job_turn;
  is_single boolean := true;
begin
  if tg_level = 'ROW' then
    turn := row(null, moment, new.wake_at, hf.rank_of(new.crashes, new.priority), new.version, false,
      hf.job_line(new.name, new.key, new.priority), new.account, new.tenant, new.key, null, null);
  else
    select wake_at, hf.rank_of(crashes, priority), version, hf.job_line(name, key, priority), account, tenant, key,
      not exists (select from inserted offset 1)
    into turn.from_at, turn.rank, turn.version, turn.line, turn.account, turn.tenant, turn.key, is_single
    from inserted
    where status = 'ready'
    limit 1;
  end if;

  -- For a single item, setting up the aggregates would take longer than the inserts.
  if is_single then
    insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    values (moment, turn.from_at, turn.rank, turn.version, false, turn.line, turn.account,
      case when turn.key <> '' then turn.tenant else '' end, turn.key);
    if turn.key <> '' then
      insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (moment, moment, turn.rank, turn.version, true, turn.line, turn.account, '', '');
    end if;
  elsif found then
    with lane as materialized (
      select min(wake_at) as first_at, hf.rank_of(crashes, priority) as rank, version,
        hf.job_line(name, key, priority) as line, account, case when key <> '' then tenant else '' end as tenant, key
      from inserted
      where status = 'ready'
      group by 2, 3, 4, 5, 6, 7
    )
    insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    select moment, case when has_keys then moment else first_at end, rank, version, has_keys, line, account, tenant, key
    from (
      select first_at, rank, version, false as has_keys, line, account, tenant, key
      from lane
      union all
      select min(first_at), rank, version, true, line, account, '', ''
      from lane
      where key <> ''
      group by rank, version, line, account
    ) as added
    order by first_at;
  end if;
  return null;
end $$;

SET default_tablespace = '';

SET default_table_access_method = heap;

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
    receipts text[],
    error_code text,
    attempt_history jsonb,
    dismissed_until timestamp with time zone,
    error_pattern text
)
WITH (fillfactor='70', autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

CREATE FUNCTION hf.job_claim(claim_owner text, lease_ms double precision, slots integer, may_start_suspect boolean, requests json, completions json, OUT completed integer[], OUT lines json[], OUT items hf.job[], OUT ready_at timestamp with time zone[]) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $$
declare
  claim hf.job_progress;
  request hf.job_request;
  lines_left int := json_array_length(requests);
  may_wait boolean := lines_left = 1;
  before int;
  served record;
begin
  if completions is not null then
    completed := hf.job_complete(completions);
  end if;
  -- A restored shard can have old copies of items that have continued on another shard. It claims nothing until its
  -- buckets have been compared with those of the other shards.
  if not hf.is_ownership_checked() then
    return;
  end if;
  claim := row(claim_owner, lease_ms, '{}', '{}', may_start_suspect, null, null, null, null, null, null);

  for request in select * from json_populate_recordset(null::hf.job_request, requests) loop
    lines_left := lines_left - 1;
    if request.is_shared then
      -- An "and" could take the locks in either order.
      if not (case when hf.job_lock_limits(request.name, may_wait)
        then hf.job_lock_limits(request.quota, may_wait) else false end) then
        lines := lines || 'null'::json;
        continue;
      end if;
    end if;

    before := cardinality(claim.chosen);
    served := hf.job_take_line(claim, request,
      least(request.slots, hf.share_of(slots - before, lines_left)));
    claim := served.claim;

    lines := lines || json_build_object(
      'taken', cardinality(claim.chosen) - before,
      'firstMs', hf.job_first_turn_ms(request, to_timestamp(request.from_ms / 1000)),
      'laterMs', hf.job_first_turn_ms(request, clock_timestamp() + interval '1 us'),
      'nowMs', date_part('epoch', clock_timestamp()) * 1000,
      'pausedUntilMs', date_part('epoch', served.paused_until) * 1000,
      'hasMore', claim.has_more,
      'hasSuspects', claim.has_suspects,
      'overridden', claim.overridden
    );
  end loop;

  if cardinality(claim.chosen) > 0 then
    with leased as (
      update hf.job as item
      set status = 'running',
        owner = claim_owner,
        started_at = clock_timestamp(),
        wake_at = clock_timestamp() + lease_ms * interval '1 ms'
      from unnest(claim.chosen) with ordinality as chosen(address, position)
      where item.ctid = address
      returning item, position
    )
    select array_agg(item order by position) into items from leased;
    ready_at := claim.ready_at;
  end if;
end $$;

CREATE FUNCTION hf.job_complete(completions json) RETURNS integer[]
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  positions int[];
begin
  with completed as (
    update hf.job as job
    set status = 'completed',
      result = given.result::json,
      progress = coalesce(given.progress::jsonb, job.progress),
      checkpoint = null,
      error = null,
      owner = null,
      wake_at = null,
      expires_at = clock_timestamp() + job.retention_ms * interval '1 ms'
    from
      rows from (
        json_to_recordset(completions) as (
          name text, tenant text, id uuid, owner text, commits int, progress text, result text
        )
      ) with ordinality as given,
      lateral (
        select ctid
        from hf.job
        where (name, tenant, id) = (given.name, given.tenant, given.id)
        for no key update skip locked
      ) as locked
    where job.ctid = locked.ctid
      and job.owner = given.owner
      and not job.is_canceled
      and job.commits >= given.commits
      and (job.bucket < 0 or hf.try_hold_bucket(job.bucket))
      -- A job that wakes its parent would wait for the parent's row.
      and job.parent ->> 'wakes' is distinct from 'always'
    returning ordinality::int as position
  )
  select array_agg(position) into positions from completed;
  return positions;
end $$;

CREATE FUNCTION hf.job_count_starts(claim hf.job_progress, scope text, per_ms double precision, buckets integer[], first_position integer) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  window_ms float8 := per_ms + least(per_ms / 20, 1000);
begin
  insert into hf.job_start (owner, position, scope, count, bucket, window_ms, expires_at)
  select claim.owner, first_position + row_number() over (order by bucket), scope, count(*), bucket, window_ms,
    clock_timestamp() + (window_ms + claim.lease_ms) * interval '1 ms'
  from unnest(buckets) as bucket
  group by bucket;
end $$;

CREATE FUNCTION hf.job_first_turn_ms(request hf.job_request, since timestamp with time zone) RETURNS double precision
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  return (
    select date_part('epoch', turn_at) * 1000
    from hf.job_turn
    where list = request.line
      and turn_at >= since
      and version <= request.version
    order by turn_at
    limit 1
  );
end $$;

CREATE FUNCTION hf.job_has_started(wanted text) RETURNS boolean
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  return exists (
    select
    from hf.job
    where unique_key = wanted
      and started_at is not null
      and expires_at is null
  );
end $$;

CREATE FUNCTION hf.job_is_blocked(item hf.job) RETURNS boolean
    LANGUAGE sql STABLE
    RETURN (((item).unique_key IS NOT NULL) AND ((item).started_at IS NULL) AND hf.job_has_started((item).unique_key));

CREATE FUNCTION hf.job_key_room(claim hf.job_progress, request hf.job_request, wanted text, rate_scope text, OUT room integer, OUT held_until timestamp with time zone, OUT held_by text, OUT is_open boolean, OUT per_ms double precision) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  rate record;
begin
  if request.breaker_failures is not null then
    select true, retry_at
    into is_open, held_until
    from hf.job_breaker
    where scope = wanted
      and failures >= request.breaker_failures is true;
  end if;

  room := case when is_open then 1 else request.max_per_key end - cardinality(array_positions(claim.scopes, wanted));
  if room <= 0 then
    -- The end of an item wakes its key, so this matters only if that is lost. The time is rounded, so that all lanes
    -- of a key become due together, and their priorities decide.
    held_until := greatest(held_until, date_trunc('second', claim.moment) + interval '2 seconds');
  end if;

  held_by := wanted;
  if request.rate_max_per_key is not null then
    rate := hf.job_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
    per_ms := rate.per_ms;
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      held_until := greatest(held_until, rate.free_at + interval '1 ms');
      held_by := rate_scope;
    end if;
  end if;

  if held_until > claim.moment then
    room := 0;
    -- A deploy can change the limits, so a key is looked at every minute.
    held_until := least(held_until, claim.moment + interval '1 minute');
  else
    held_until := null;
  end if;
end $$;

CREATE FUNCTION hf.job_line(name text, key text, priority integer) RETURNS text
    LANGUAGE sql IMMUTABLE
    RETURN CASE WHEN (priority < '-100'::integer) THEN ((name || ' '::text) || (priority)::text) ELSE name END;

CREATE FUNCTION hf.job_lock_limits(wanted text, may_wait boolean) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  lock_space int := 'hf.job'::regclass::oid::int;
begin
  if wanted is null then
    return true;
  elsif may_wait then
    perform pg_advisory_xact_lock(lock_space, hashtext(wanted));
    return true;
  end if;
  return pg_try_advisory_xact_lock(lock_space, hashtext(wanted));
end $$;

CREATE FUNCTION hf.key_list(line text, account text, rank integer, version integer) RETURNS text
    LANGUAGE sql IMMUTABLE
    RETURN (((((((' '::text || line) || ' '::text) || (rank)::text) || ' '::text) || (version)::text) || ' '::text) || account);

CREATE TABLE hf.job_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    version integer NOT NULL,
    has_keys boolean NOT NULL,
    line text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    held_by text COLLATE pg_catalog."C",
    list text GENERATED ALWAYS AS (
CASE key
    WHEN ''::text THEN line
    ELSE hf.key_list(line, account, rank, version)
END) STORED COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000', vacuum_truncate=off);

CREATE FUNCTION hf.job_pop_turns(request hf.job_request, list_name text, since timestamp with time zone, wanted integer, INOUT visited text[], INOUT turns_left integer, OUT merged hf.job_turn[], OUT is_exhausted boolean) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  goal int := cardinality(visited) + wanted;
  until timestamptz;
  head hf.job_turn[];
begin
  merged := '{}';
  -- An account or a key can have many turns, so one batch of turns may not be enough.
  loop
    -- Each scan reads the clock anew, so that it finds the turns that other claims have just added.
    until := clock_timestamp();
    head := array(
      select due
      from hf.job_turn as due
      where list = list_name
        and turn_at between since and until
        and version <= request.version
        and case key when '' then account else key end <> all(visited)
      order by turn_at, id
      limit wanted
      for update skip locked
    );
    if cardinality(head) < wanted then
      -- The same scan now includes the turns that other claims have locked (claims-skip-locks).
      until := clock_timestamp();
      head := head || array(
        select due
        from hf.job_turn as due
        where list = list_name
          and turn_at between since and until
          and version <= request.version
          and case key when '' then account else key end <> all(visited)
          and id <> all(array(select id from unnest(head)))
        order by turn_at, id
        limit wanted - cardinality(head)
      );
    end if;
    is_exhausted := cardinality(head) < wanted;
    exit when cardinality(head) = 0;

    with first as materialized (
      -- The first turn of each account or key.
      select distinct on (account, key) *
      from unnest(head)
      order by account, key, turn_at, id
    ),
    own as materialized (
      -- All its turns, including earlier ones that are locked, which can lead to older or more urgent items. The
      -- ranks of an account move together, so that it gains nothing by using several priorities.
      select first.turn_at as place_at, first.id as place_id, later.*
      from first,
        lateral (
          select ctid as address, *
          from hf.job_turn
          where (line, account, key) = (first.line, first.account, first.key)
            and turn_at >= since
            and (list = list_name) is true -- In this form, it cannot make the planner read the whole list.
            and version <= request.version
          order by turn_at
          offset 0 -- This keeps the subquery one index scan for each row, instead of a join.
        ) as later
      limit wanted + greatest(0, turns_left)
    ),
    deleted as (
      delete from hf.job_turn
      where ctid = any(array(
        select ctid
        from hf.job_turn
        where ctid = any(array(select address from own))
        for update skip locked
      ))
      returning id
    )
    select merged || array_agg(turn order by place_at, place_id, (turn).rank, (turn).turn_at, first_id),
      visited || array_agg(distinct case (turn).key when '' then (turn).account else (turn).key end),
      turns_left - coalesce(sum(turns + 10), 0)
    into merged, visited, turns_left
    from (
      select place_at, place_id, min(id) as first_id, count(*) as turns,
        row(
          min(id) filter (where id in (select id from deleted)),
          min(turn_at), min(from_at), rank, version, has_keys, line, account, tenant, key, max(held_by), list_name
        )::hf.job_turn as turn
      from own
      group by place_at, place_id, rank, version, has_keys, line, account, tenant, key
    ) as grouped;

    wanted := goal - cardinality(visited);
    exit when wanted = 0 or is_exhausted or turns_left <= 0;
  end loop;
end $$;

CREATE FUNCTION hf.job_rate_usage(wanted text, declared_max integer, declared_ms double precision, OUT max integer, OUT per_ms double precision, OUT starts integer, OUT free_at timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
begin
  select coalesce(min(rate.max), declared_max), coalesce(min(rate.per_ms), declared_ms)
  into max, per_ms
  from hf.job_rate as rate
  where scope = wanted;

  -- An unconfirmed start has a later expiry, but can be confirmed at any moment.
  select coalesce(sum(count), 0), min(least(expires_at, moment + window_ms * interval '1 ms') - excess)
  into starts, free_at
  from hf.job_start,
    -- The part of the window that no longer applies, because the period has been shortened.
    lateral (select greatest(0, window_ms - per_ms - 1000) * interval '1 ms' as excess) as shortened
  where scope = wanted
    and expires_at > moment
    and expires_at - excess > moment;
end $$;

CREATE FUNCTION hf.job_record_ends(request hf.job_request) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  cooled_at timestamptz := clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms';
begin
  if request.breaker_failures is not null then
    delete from hf.job_breaker
    where scope = any(array(
      select scope
      from json_to_recordset(request.ended) as ended(scope text, has_succeeded boolean)
      where has_succeeded
    ));

    insert into hf.job_breaker as breaker (scope, failures, retry_at, expires_at)
    select scope, failures, cooled_at, cooled_at + interval '1 day'
    from json_to_recordset(request.ended) as ended(scope text, failures int)
    where failures > 0
    on conflict (scope) do update
    set failures = breaker.failures + excluded.failures,
      retry_at = excluded.retry_at,
      expires_at = excluded.expires_at;
  end if;
  perform hf.job_wake_keys(array(select scope from json_to_recordset(request.ended) as ended(scope text)));
end $$;

CREATE FUNCTION hf.job_take_accounts(INOUT claim hf.job_progress, request hf.job_request, share integer, shared_room integer, shared_accounts text[]) RETURNS hf.job_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  first int := cardinality(claim.chosen);
  taken int := 0;
  visited text[] := '{}';
  served int := 0;
  others int;
  merged hf.job_turn[];
  is_exhausted boolean;
  own hf.job_turn[] := '{}';
  account text;
  running int;
  room int;
  has_more boolean := false;
begin
  -- Accounts can be paused or have few items, so the first ones may not fill the share.
  while taken < share loop
    select * into visited, claim.turns_left, merged, is_exhausted
    from hf.job_pop_turns(request, request.line, to_timestamp(request.from_ms / 1000),
      share - taken, visited, claim.turns_left);
    for position in 1 .. cardinality(merged) loop
      -- Collect the turns of one account.
      own := own || merged[position];
      account := (merged[position]).account;
      continue when (merged[position + 1]).account = account;

      running := coalesce((request.running ->> account)::int, 0);
      room := least(
        hf.account_room(account, running, request.free - taken),
        hf.account_room(account, cardinality(array_positions(shared_accounts, account)), shared_room - taken),
        (request.room ->> account)::int
      );
      if request.room ? account then
        claim.overridden := claim.overridden || account;
      end if;
      served := served + 1;
      -- While the line may have further accounts, none gets a second slot.
      others := case when is_exhausted then cardinality(visited) - served else share - taken end;
      claim := hf.job_take_ranks(claim, request, own,
        share => least(room, hf.share_of(share - taken, others)),
        is_paused => running = 0 and (request.room ->> account = '0' or account = any(request.crashing)) is true);

      has_more := has_more or claim.has_more and cardinality(claim.chosen) - first - taken < room;
      taken := cardinality(claim.chosen) - first;
      own := '{}';
    end loop;
    exit when is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := has_more or taken = share or claim.turns_left <= 0;
end $$;

CREATE FUNCTION hf.job_take_items(INOUT claim hf.job_progress, request hf.job_request, turn hf.job_turn, share integer) RETURNS hf.job_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  key_scope text;
  rate_scope text;
  room int;
  held_until timestamptz;
  held_scope text;
  is_open boolean;
  per_ms float8;
  addresses tid[];
  ready_at timestamptz[];
  buckets int[];
  blocked tid[];
  taken int;
begin
  if request.is_shared then
    key_scope := hf.scope_of(request.name, turn.account, turn.tenant, turn.key);
    rate_scope := hf.rate_scope_of(request.name, request.quota, turn.account, turn.tenant, turn.key);
    select * into room, held_until, held_scope, is_open, per_ms
    from hf.job_key_room(claim, request, key_scope, rate_scope);
  end if;

  select
    coalesce(array_agg(ctid) filter (where not is_blocked), '{}'),
    array_agg(wake_at) filter (where not is_blocked),
    array_agg(bucket) filter (where not is_blocked),
    array_agg(ctid) filter (where is_blocked),
    count(*)
  into addresses, ready_at, buckets, blocked, taken
  from (
    select ctid, wake_at, bucket, hf.job_is_blocked(item) as is_blocked
    from hf.job as item
    where status = 'ready'
      and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
      and wake_at >= turn.from_at
      and version = turn.version
      and (turn.key = '' or tenant = turn.tenant)
      -- A shard takes only the items of its own buckets, and keeps those from moving until the commit.
      and case
        when bucket < 0 then true
        when (select state from hf.shard_bucket where bucket = item.bucket) = 'owned' then hf.try_hold_bucket(bucket)
      end
    order by wake_at, id
    limit least(share, room)
    for no key update skip locked
  ) as oldest;

  claim.chosen := claim.chosen || addresses;
  claim.ready_at := claim.ready_at || ready_at;

  if blocked is not null then
    -- A poll makes it ready again after a tenth of its age, so there is no wakeup that could be lost.
    update hf.job
    set status = 'blocked',
      wake_at = clock_timestamp() + least(greatest((now() - enqueued_at) / 10, '0.1 seconds'), '5 minutes')
    where ctid = any(blocked);
  end if;

  if request.is_shared and buckets is not null then
    claim.scopes := claim.scopes || array_fill(key_scope, array[cardinality(addresses)]);
    if per_ms is not null then
      perform hf.job_count_starts(claim, rate_scope, per_ms, buckets,
        first_position => cardinality(claim.chosen) - cardinality(addresses));
    end if;
    if is_open then
      -- The attempt uses up the cooldown, however it ends.
      update hf.job_breaker
      set retry_at = clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms'
      where scope = key_scope;
    end if;
    if cardinality(addresses) = room then
      select remaining.held_until, remaining.held_by into held_until, held_scope
      from hf.job_key_room(claim, request, key_scope, rate_scope) as remaining;
    end if;
  end if;
  claim.has_more := claim.has_more or held_until is null and (taken = share or blocked is not null);

  if turn.id is null then
    return;
  end if;
  insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key, held_by)
  select
    case
      -- Several accounts can wait for one key, and the hash keeps the same one from always being first.
      when held_until is not null then held_until + (hashtext(turn.account || held_until) & 1023) * interval '1 us'
      when taken > 0 or share = 0 then clock_timestamp()
      -- The item is locked, usually by another claim. If it stays locked, or is on another shard, the wait is longer.
      when id::text is distinct from turn.held_by then clock_timestamp() + interval '20 ms'
      else clock_timestamp() + interval '1 second'
    end,
    wake_at, turn.rank, turn.version, false, turn.line, turn.account, turn.tenant, turn.key,
    case
      when held_until is not null then held_scope
      -- Naming a skipped item lets the transactions that keep locking it give way.
      when taken < least(share, room) or wake_at < ready_at[cardinality(ready_at)] then id::text
    end
  from hf.job
  where status = 'ready'
    and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and wake_at >= turn.from_at
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    and ctid <> all(addresses)
  order by wake_at
  limit 1;
end $$;

CREATE FUNCTION hf.job_take_keys(INOUT claim hf.job_progress, request hf.job_request, turn hf.job_turn, share integer) RETURNS hf.job_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  list_name text := hf.key_list(turn.line, turn.account, turn.rank, turn.version);
  left_over int := share;
  goal int := cardinality(claim.chosen) + share;
  visited text[] := '{}';
  lanes hf.job_turn[];
  others int;
  is_exhausted boolean;
begin
  -- Keys can be held back or have no items, so the first ones may not fill the share.
  loop
    select * into visited, claim.turns_left, lanes, is_exhausted
    from hf.job_pop_turns(request, list_name, turn.from_at, left_over, visited, claim.turns_left);
    for position in 1 .. cardinality(lanes) loop
      -- While the list may have further keys, none gets a second slot.
      others := case when is_exhausted then cardinality(lanes) - position else left_over end;
      claim := hf.job_take_items(claim, request, lanes[position], hf.share_of(left_over, others));
      left_over := goal - cardinality(claim.chosen);
      turn.id := coalesce(turn.id, (lanes[position]).id);
    end loop;
    exit when left_over = 0 or is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := claim.has_more or left_over = 0 or claim.turns_left <= 0;

  if turn.id is null then
    return;
  end if;
  insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select greatest(turn_at, clock_timestamp()), turn_at, rank, version, true, line, account, '', ''
  from hf.job_turn
  where list = list_name
    and turn_at >= turn.from_at
  order by turn_at
  limit 1;
end $$;

CREATE FUNCTION hf.job_take_line(INOUT claim hf.job_progress, request hf.job_request, share integer, OUT paused_until timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  first int := cardinality(claim.chosen);
  shared_accounts text[];
  shared_room int;
  rate_scope text := coalesce(request.quota, request.name);
  rate record;
  room int;
  taken int;
begin
  if request.ended is not null then
    perform hf.job_record_ends(request);
  end if;
  claim.moment := clock_timestamp();
  claim.scopes := '{}';
  claim.turns_left := 10000;
  claim.has_suspects := false;
  claim.overridden := '{}';

  if coalesce(request.max, request.max_per_key, request.breaker_failures) is not null then
    -- An item whose bucket is still being copied here uses the other shard's part of "max". It does count for its
    -- key, because the bucket can open at any time.
    select coalesce(array_agg(hf.scope_of(name, account, tenant, key)), '{}'),
      coalesce(array_agg(account) filter (where state is distinct from 'incoming'), '{}')
    into claim.scopes, shared_accounts
    from (
      select name, account, tenant, key, (select state from hf.shard_bucket where bucket = item.bucket)
      from hf.job as item
      where status = 'running'
        and name = request.name
        and wake_at >= to_timestamp(request.leases_from_ms / 1000)
      order by wake_at
    ) as running;
    shared_room := request.max - cardinality(shared_accounts);
    room := shared_room;
  end if;
  if request.rate_max is not null then
    rate := hf.job_rate_usage(rate_scope, request.rate_max, request.rate_per_ms);
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      paused_until := rate.free_at + interval '1 ms';
    end if;
  end if;

  claim := hf.job_take_accounts(claim, request, greatest(0, least(share, room)), shared_room, shared_accounts);

  taken := cardinality(claim.chosen) - first;
  if request.rate_max is not null and taken > 0 then
    -- The bucket -2 keeps these starts on this shard. Their positions are negative, unlike those of keys.
    perform hf.job_count_starts(claim, rate_scope, request.rate_per_ms, array_fill(-2, array[taken]),
      first_position => -first - 2);
  end if;
  if taken >= shared_room then
    claim.has_more := false;
  end if;
end $$;

CREATE FUNCTION hf.job_take_permits(claim_owner text, lease_ms double precision, given json, rate_scope text, bucket integer, wanted integer, OUT granted integer, OUT wait_ms double precision) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    AS $$
declare
  request hf.job_request := json_populate_record(null::hf.job_request, given);
  claim hf.job_progress;
  total record;
  own record;
begin
  claim.owner := claim_owner;
  claim.lease_ms := lease_ms;
  perform hf.job_lock_limits(request.quota, may_wait => true);
  -- A limit that is null has no starts, and "least" ignores it.
  total := hf.job_rate_usage(request.quota, request.rate_max, request.rate_per_ms);
  own := hf.job_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
  granted := greatest(0, least(wanted, total.max - total.starts, own.max - own.starts));
  wait_ms := 1 + 1000 * date_part('epoch', greatest(
    case when total.starts >= total.max then total.free_at end,
    case when own.starts >= own.max then own.free_at end,
    clock_timestamp()
  ) - clock_timestamp());

  if granted > 0 and request.rate_max is not null then
    perform hf.job_count_starts(claim, request.quota, request.rate_per_ms, array_fill(-2, array[granted]), 0);
  end if;
  if granted > 0 and request.rate_max_per_key is not null then
    perform hf.job_count_starts(claim, rate_scope, own.per_ms, array_fill(bucket, array[granted]), 1);
  end if;
end $$;

CREATE FUNCTION hf.job_take_ranks(INOUT claim hf.job_progress, request hf.job_request, turns hf.job_turn[], share integer, is_paused boolean) RETURNS hf.job_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  goal int := cardinality(claim.chosen) + share;
  before int;
  is_suspect boolean;
  turn hf.job_turn;
begin
  claim.has_more := false;
  foreach turn in array turns loop
    before := cardinality(claim.chosen);
    -- An item that has crashed twice in a row is a suspect. A worker starts those one at a time.
    is_suspect := turn.rank <= hf.rank_of(2, 0);
    share := case
      when claim.has_more then 0 -- An earlier rank still has items that could start.
      when is_suspect then least(goal - before, claim.may_start_suspect::int)
      when turn.account = any(request.crashing) then 0
      else goal - before
    end;
    claim.has_suspects := claim.has_suspects or is_suspect and not claim.may_start_suspect;

    if share > 0 and turn.has_keys then
      claim := hf.job_take_keys(claim, request, turn, share);
    elsif share > 0 then
      claim := hf.job_take_items(claim, request, turn, share);
    elsif turn.id is not null then
      -- The turn of a paused account is postponed, so that claims do not keep reading it. Any other goes before the
      -- account's turns that have just been served. The next claim meets it again, so passing it is not progress.
      claim.turns_left := claim.turns_left + case when is_paused then 0 else 11 end;
      insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (claim.moment + is_paused::int * interval '1 second', turn.from_at, turn.rank, turn.version,
        turn.has_keys, turn.line, turn.account, '', '');
    end if;

    if is_suspect and cardinality(claim.chosen) > before then
      claim.may_start_suspect := false;
      claim.has_more := false;
    end if;
  end loop;
end $$;

CREATE FUNCTION hf.job_wake_keys(scopes text[]) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
begin
  with held as materialized (
    -- Many users can wait for one key, and the first few are enough.
    select first.*
    from unnest(scopes) as scope,
      lateral (
        select *
        from hf.job_turn
        where held_by = scope
          and turn_at > moment
        order by rank, turn_at
        limit 16
      ) as first
  )
  insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select *
  from (
    select moment as turn_at, from_at, rank, version, false, line, account, tenant, key
    from held
    union all
    select moment, moment, rank, version, true, line, account, '', ''
    from held
    where key <> ''
  ) as added
  -- The hash shuffles the accounts, so that the same one does not always get a key that several share.
  order by hashtext(account || extract(epoch from moment));
end $$;

CREATE FUNCTION hf.manifest() RETURNS json
    LANGUAGE sql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$ select $json${
 "migrations": [
  {
   "scope": "hf",
   "number": 1,
   "name": "core",
   "checksum": "e3ebc77909cbf475523139fb1eb914c4d3efe38e40b9cbf6e98614a1567c67a0"
  },
  {
   "scope": "hf",
   "number": 2,
   "name": "overrides",
   "checksum": "812440336966865c861d706a21b8e4e9488841e956772072f07446a15c4a1301"
  },
  {
   "scope": "hf",
   "number": 3,
   "name": "attempt_history",
   "checksum": "490c3832f4cf8f9b198426380f72bf92013671c02f6befba4d8c600c207acef9"
  },
  {
   "scope": "hf",
   "number": 4,
   "name": "subscription_lines",
   "checksum": "6f77f386d4b0288f35b8e576ff8d3daa31d5907f3c23b3118810e8287938e276"
  },
  {
   "scope": "hf",
   "number": 5,
   "name": "producers",
   "checksum": "74e2dc14db86a8f5d4f75efc1befd886ed042819166a7d270e646fa03b2333a7"
  },
  {
   "scope": "hf",
   "number": 6,
   "name": "claim_needs_6",
   "checksum": "444142ee91e12cbc6ad6f42343eeebd3166d65b9107ee0322068ec4dc940dd42"
  },
  {
   "scope": "hf",
   "number": 7,
   "name": "backfill",
   "checksum": "3bb0f87f4fdfd8e54ac098664242df783936f4a2cdbed81e85f30a3e67cc9a27"
  },
  {
   "scope": "hf",
   "number": 8,
   "name": "error_pattern",
   "checksum": "28948815bd4668859d72ed2ce07f3d5431837dfafaaee3a5150cbaea6a77e923"
  },
  {
   "scope": "hf:jobs",
   "number": 1,
   "name": "jobs",
   "checksum": "3c415da96be3700694218c81b387db935f107e5865604102b4db8d91e81986fe"
  },
  {
   "scope": "hf:jobs",
   "number": 2,
   "name": "attempt_history",
   "checksum": "0baab9c130d25b5caf6b8504d5d4e8a3f1a77c9227134c4c889ec716e47d23e7"
  },
  {
   "scope": "hf:jobs",
   "number": 3,
   "name": "workers",
   "checksum": "d49bd4e4a3a969229128f8063033d6fd5e43b6e5baec3ed6804a2142b0939128"
  },
  {
   "scope": "hf:jobs",
   "number": 4,
   "name": "enqueue",
   "checksum": "93983250bed2ac22262a54ff1f1ba26b1dc6ddce2efba6140ad66e2b7fab9213"
  },
  {
   "scope": "hf:jobs",
   "number": 5,
   "name": "renewals",
   "checksum": "680f4bfec197cd1fb7a64272aff0171354f38a4ba8da25f45f82be484dfced35"
  },
  {
   "scope": "hf:jobs",
   "number": 6,
   "name": "creation_order",
   "checksum": "9057db28f8ed659f700b825e57bebd9a63605c5c166992f24122699bbc25205f"
  },
  {
   "scope": "hf:jobs",
   "number": 7,
   "name": "dismissals",
   "checksum": "f100b9ee7c3b0a7bdd1e24e74bf2fb021629368411e4f0241ea3a190b72195a1"
  },
  {
   "scope": "hf:jobs",
   "number": 8,
   "name": "statistics",
   "checksum": "7f40729c36437d371a58aced8a93d640426405bb3cb0caa80f2c1636c66cd5c8"
  },
  {
   "scope": "hf:jobs",
   "number": 9,
   "name": "worker_limits",
   "checksum": "9f6f7daef21c2e718a7ed039c11ea1982fa1963bc680d06c9b4a88bd2adb2d52"
  },
  {
   "scope": "hf:jobs",
   "number": 10,
   "name": "errors",
   "checksum": "8c7cfa8bd103bf2fc944a692b2f281432be942739332575ec1973fbc0e142ab5"
  },
  {
   "scope": "hf:jobs",
   "number": 11,
   "name": "claim_needs_11",
   "checksum": "5b793aefc4358f8b05f8b433b2d10276f3a9a876653d5cc6def5d7122eeca81c"
  },
  {
   "scope": "hf:jobs",
   "number": 12,
   "name": "backfill",
   "checksum": "bd7cac519cb8b8c5bf2360c3a76d8579732f328e35705873e22e231ff12c7c3b"
  },
  {
   "scope": "hf:jobs",
   "number": 13,
   "name": "error_pattern",
   "checksum": "ccfd9f8188502f8266d101891b64364ff8bffa3755a54842cc4b333551b3a452"
  },
  {
   "scope": "hf:jobs",
   "number": 14,
   "name": "child_wake",
   "checksum": "46966fd5349362efee220a9aadaa74f552d634140f7d5dc8281f52dc8c56e462"
  },
  {
   "scope": "hf:workflows",
   "number": 1,
   "name": "workflows",
   "checksum": "ea8a0cd5c77e2f05d81cfb8b7d755ba022d1fb39e8bf075b85548066fa4ce4b9"
  },
  {
   "scope": "hf:workflows",
   "number": 2,
   "name": "retained_children",
   "checksum": "fe2a5adcbdcea260bb8e0492143f8d3c93114f9f97309f3a2015146b13db7284"
  },
  {
   "scope": "hf:workflows",
   "number": 3,
   "name": "starts",
   "checksum": "3bff7cf9c228b79d657f80ba638d80d3dfcbe0642867088b3d635499c4adaa14"
  },
  {
   "scope": "hf:workflows",
   "number": 4,
   "name": "event_keys",
   "checksum": "69fa002f64c0bd63057f926de112da355ce87d7591c37085e8695b95c51c0041"
  }
 ],
 "objects": [
  "accept_token()",
  "accepted_token",
  "accepted_token_fence",
  "account_room()",
  "active_subscription",
  "assert_job_held()",
  "audit",
  "audit_expiry",
  "audit_subject",
  "cancelable_event",
  "cancelable_event_bucket",
  "cancelable_event_due",
  "cancelable_event_lookup",
  "current_epoch()",
  "database_identity()",
  "delete_run()",
  "end_child_job()",
  "enqueue()",
  "enqueue_jobs()",
  "enter_bucket()",
  "error_pattern()",
  "fence()",
  "idempotency_scope",
  "inbox",
  "inbox_id()",
  "inbox_kind()",
  "inbox_not_done",
  "is_bucket_owned()",
  "is_job_needed()",
  "is_moving()",
  "is_only_schema()",
  "is_ownership_checked()",
  "is_shard()",
  "job",
  "job.job_ended",
  "job.work_copied",
  "job.work_inserted",
  "job.work_updated",
  "job_add_turns()",
  "job_breaker",
  "job_breaker_expiry",
  "job_child",
  "job_claim()",
  "job_complete()",
  "job_count_starts()",
  "job_created",
  "job_declaration",
  "job_deploy",
  "job_error",
  "job_expiry",
  "job_first_turn_ms()",
  "job_has_started()",
  "job_history",
  "job_is_blocked()",
  "job_key_room()",
  "job_line()",
  "job_lock_limits()",
  "job_pop_turns()",
  "job_process",
  "job_progress",
  "job_rate",
  "job_rate_usage()",
  "job_ready",
  "job_record_ends()",
  "job_renewal",
  "job_renewal_expiry",
  "job_request",
  "job_run",
  "job_sample",
  "job_schedule",
  "job_schedule_due",
  "job_start",
  "job_start_expiry",
  "job_start_scope",
  "job_statistic",
  "job_stuck",
  "job_suspect",
  "job_take_accounts()",
  "job_take_items()",
  "job_take_keys()",
  "job_take_line()",
  "job_take_permits()",
  "job_take_ranks()",
  "job_timer",
  "job_turn",
  "job_turn_held",
  "job_turn_id_seq",
  "job_turn_order",
  "job_unique",
  "job_wake_keys()",
  "job_worker",
  "key_list()",
  "lease",
  "lease_fence",
  "migration",
  "migration_progress",
  "next_seq()",
  "notification",
  "notification.send_notification",
  "notify_at_commit()",
  "outbox",
  "outbox_bucket",
  "outbox_cancelable",
  "outbox_due",
  "override",
  "publish_subscriptions()",
  "quota",
  "rank_of()",
  "rate_scope_of()",
  "restore",
  "scope_of()",
  "send_notification()",
  "seq",
  "shard_bucket",
  "shard_bucket_fence",
  "shard_origin()",
  "share_of()",
  "subscription",
  "subscription.publish",
  "try_hold_bucket()",
  "waiting_event",
  "waiting_event.work_copied",
  "waiting_event.work_inserted",
  "waiting_event.work_updated",
  "waiting_event_add_turns()",
  "waiting_event_breaker",
  "waiting_event_breaker_expiry",
  "waiting_event_bucket",
  "waiting_event_claim()",
  "waiting_event_count_starts()",
  "waiting_event_expiry",
  "waiting_event_first_turn_ms()",
  "waiting_event_is_blocked()",
  "waiting_event_key_room()",
  "waiting_event_line()",
  "waiting_event_lock_limits()",
  "waiting_event_order",
  "waiting_event_pop_turns()",
  "waiting_event_progress",
  "waiting_event_rate",
  "waiting_event_rate_usage()",
  "waiting_event_ready",
  "waiting_event_record_ends()",
  "waiting_event_request",
  "waiting_event_start",
  "waiting_event_start_expiry",
  "waiting_event_start_scope",
  "waiting_event_stuck",
  "waiting_event_suspect",
  "waiting_event_take_accounts()",
  "waiting_event_take_items()",
  "waiting_event_take_keys()",
  "waiting_event_take_line()",
  "waiting_event_take_permits()",
  "waiting_event_take_ranks()",
  "waiting_event_timer",
  "waiting_event_turn",
  "waiting_event_turn_held",
  "waiting_event_turn_id_seq",
  "waiting_event_turn_order",
  "waiting_event_wake_keys()",
  "workflow_event",
  "workflow_event_key",
  "workflow_event_key_ordinal",
  "workflow_output",
  "workflow_release",
  "workflow_start",
  "workflow_step"
 ]
}$json$::json $_$;

CREATE FUNCTION hf.next_seq() RETURNS bigint
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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

CREATE FUNCTION hf.notify_at_commit(channel text, payload text) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  -- In this mode, no trigger would delete the row.
  if current_setting('session_replication_role') = 'replica' then
    return true;
  end if;
  set constraints hf.send_notification deferred;
  insert into hf.notification (channel, payload)
  values (channel, payload)
  on conflict do nothing;
  return true;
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

CREATE FUNCTION hf.rank_of(crashes integer, priority integer) RETURNS integer
    LANGUAGE sql IMMUTABLE
    RETURN CASE WHEN (crashes > 0) THEN ('-100'::integer - crashes) ELSE (- priority) END;

CREATE FUNCTION hf.scope_of(name text, account text, tenant text, key text) RETURNS text
    LANGUAGE sql STABLE
    RETURN (array_to_json(ARRAY[name, CASE key WHEN ''::text THEN account ELSE tenant END, key]))::text;

CREATE FUNCTION hf.rate_scope_of(name text, quota text, account text, tenant text, key text) RETURNS text
    LANGUAGE sql STABLE
    RETURN COALESCE(((quota || ' '::text) || encode(sha256(convert_to(hf.scope_of(quota, account, tenant, key), 'UTF8'::name)), 'base64'::text)), hf.scope_of(name, account, tenant, key));

CREATE FUNCTION hf.send_notification() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    AS $$
begin
  -- On a table of another role, the columns could have types whose casts would run as the owner.
  if tg_relid <> 'hf.notification'::regclass then
    raise insufficient_privilege using message = 'this function serves only its own table';
  elsif tg_op = 'INSERT' then
    -- The physical address needs no predicate lock, so serializable transactions do not conflict here.
    if not current_setting('transaction_read_only')::boolean then
      delete from hf.notification where ctid = new.ctid;
    end if;
  elsif pg_trigger_depth() > 1 then
    perform hf.notify_at_commit(old.channel, old.payload);
  elsif current_query() ~* 'prepare[[:space:]]+transaction' then
    return null;
  elsif pg_try_advisory_xact_lock(tg_relid::int, hashtext(old.channel)) then
    perform pg_notify(old.channel, old.payload);
  elsif pg_try_advisory_xact_lock(tg_relid::int, ~hashtext(old.channel)) then
    perform pg_notify(old.channel, '');
  end if;
  return null;
end $$;

CREATE FUNCTION hf.shard_origin() RETURNS text
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$ select '' $$;

CREATE FUNCTION hf.share_of(slots integer, others integer) RETURNS integer
    LANGUAGE sql IMMUTABLE
    RETURN ((slots + others) / (others + 1));

CREATE FUNCTION hf.try_hold_bucket(wanted integer) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if not pg_try_advisory_xact_lock_shared('hf.shard_bucket'::regclass::oid::int, wanted) then
    return false;
  end if;
  return hf.is_bucket_owned(wanted);
end $$;

CREATE FUNCTION hf.waiting_event_add_turns() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
  turn hf.waiting_event_turn;
  is_single boolean := true;
begin
  if tg_level = 'ROW' then
    turn := row(null, moment, new.wake_at, hf.rank_of(new.crashes, new.priority), new.version, false,
      hf.waiting_event_line(new.name, new.key, new.priority), new.account, new.tenant, new.key, null, null);
  else
    select wake_at, hf.rank_of(crashes, priority), version, hf.waiting_event_line(name, key, priority), account, tenant, key,
      not exists (select from inserted offset 1)
    into turn.from_at, turn.rank, turn.version, turn.line, turn.account, turn.tenant, turn.key, is_single
    from inserted
    where status = 'ready'
    limit 1;
  end if;

  -- For a single item, setting up the aggregates would take longer than the inserts.
  if is_single then
    insert into hf.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    values (moment, turn.from_at, turn.rank, turn.version, false, turn.line, turn.account,
      case when turn.key <> '' then turn.tenant else '' end, turn.key);
    if turn.key <> '' then
      insert into hf.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (moment, moment, turn.rank, turn.version, true, turn.line, turn.account, '', '');
    end if;
  elsif found then
    with lane as materialized (
      select min(wake_at) as first_at, hf.rank_of(crashes, priority) as rank, version,
        hf.waiting_event_line(name, key, priority) as line, account, case when key <> '' then tenant else '' end as tenant, key
      from inserted
      where status = 'ready'
      group by 2, 3, 4, 5, 6, 7
    )
    insert into hf.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    select moment, case when has_keys then moment else first_at end, rank, version, has_keys, line, account, tenant, key
    from (
      select first_at, rank, version, false as has_keys, line, account, tenant, key
      from lane
      union all
      select min(first_at), rank, version, true, line, account, '', ''
      from lane
      where key <> ''
      group by rank, version, line, account
    ) as added
    order by first_at;
  end if;
  return null;
end $$;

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
    headers jsonb NOT NULL,
    error_code text,
    attempt_history jsonb,
    error_pattern text
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

CREATE FUNCTION hf.waiting_event_claim(claim_owner text, lease_ms double precision, slots integer, may_start_suspect boolean, requests json, completions json, OUT completed integer[], OUT lines json[], OUT items hf.waiting_event[], OUT ready_at timestamp with time zone[]) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $$
declare
  claim hf.waiting_event_progress;
  request hf.waiting_event_request;
  lines_left int := json_array_length(requests);
  may_wait boolean := lines_left = 1;
  before int;
  served record;
begin
  if completions is not null then
    completed := hf.waiting_event_complete(completions);
  end if;
  -- A restored shard can have old copies of items that have continued on another shard. It claims nothing until its
  -- buckets have been compared with those of the other shards.
  if not hf.is_ownership_checked() then
    return;
  end if;
  claim := row(claim_owner, lease_ms, '{}', '{}', may_start_suspect, null, null, null, null, null, null);

  for request in select * from json_populate_recordset(null::hf.waiting_event_request, requests) loop
    lines_left := lines_left - 1;
    if request.is_shared then
      -- An "and" could take the locks in either order.
      if not (case when hf.waiting_event_lock_limits(request.name, may_wait)
        then hf.waiting_event_lock_limits(request.quota, may_wait) else false end) then
        lines := lines || 'null'::json;
        continue;
      end if;
    end if;

    before := cardinality(claim.chosen);
    served := hf.waiting_event_take_line(claim, request,
      least(request.slots, hf.share_of(slots - before, lines_left)));
    claim := served.claim;

    lines := lines || json_build_object(
      'taken', cardinality(claim.chosen) - before,
      'firstMs', hf.waiting_event_first_turn_ms(request, to_timestamp(request.from_ms / 1000)),
      'laterMs', hf.waiting_event_first_turn_ms(request, clock_timestamp() + interval '1 us'),
      'nowMs', date_part('epoch', clock_timestamp()) * 1000,
      'pausedUntilMs', date_part('epoch', served.paused_until) * 1000,
      'hasMore', claim.has_more,
      'hasSuspects', claim.has_suspects,
      'overridden', claim.overridden
    );
  end loop;

  if cardinality(claim.chosen) > 0 then
    with leased as (
      update hf.waiting_event as item
      set status = 'running',
        owner = claim_owner,
        started_at = clock_timestamp(),
        wake_at = clock_timestamp() + lease_ms * interval '1 ms'
      from unnest(claim.chosen) with ordinality as chosen(address, position)
      where item.ctid = address
      returning item, position
    )
    select array_agg(item order by position) into items from leased;
    ready_at := claim.ready_at;
  end if;
end $$;

CREATE FUNCTION hf.waiting_event_count_starts(claim hf.waiting_event_progress, scope text, per_ms double precision, buckets integer[], first_position integer) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  window_ms float8 := per_ms + least(per_ms / 20, 1000);
begin
  insert into hf.waiting_event_start (owner, position, scope, count, bucket, window_ms, expires_at)
  select claim.owner, first_position + row_number() over (order by bucket), scope, count(*), bucket, window_ms,
    clock_timestamp() + (window_ms + claim.lease_ms) * interval '1 ms'
  from unnest(buckets) as bucket
  group by bucket;
end $$;

CREATE FUNCTION hf.waiting_event_first_turn_ms(request hf.waiting_event_request, since timestamp with time zone) RETURNS double precision
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  return (
    select date_part('epoch', turn_at) * 1000
    from hf.waiting_event_turn
    where list = request.line
      and turn_at >= since
      and version <= request.version
    order by turn_at
    limit 1
  );
end $$;

CREATE FUNCTION hf.waiting_event_is_blocked(item hf.waiting_event) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    RETURN false;

CREATE FUNCTION hf.waiting_event_key_room(claim hf.waiting_event_progress, request hf.waiting_event_request, wanted text, rate_scope text, OUT room integer, OUT held_until timestamp with time zone, OUT held_by text, OUT is_open boolean, OUT per_ms double precision) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  rate record;
begin
  if request.breaker_failures is not null then
    select true, retry_at
    into is_open, held_until
    from hf.waiting_event_breaker
    where scope = wanted
      and failures >= request.breaker_failures is true;
  end if;

  room := case when is_open then 1 else request.max_per_key end - cardinality(array_positions(claim.scopes, wanted));
  if room <= 0 then
    -- The end of an item wakes its key, so this matters only if that is lost. The time is rounded, so that all lanes
    -- of a key become due together, and their priorities decide.
    held_until := greatest(held_until, date_trunc('second', claim.moment) + interval '2 seconds');
  end if;

  held_by := wanted;
  if request.rate_max_per_key is not null then
    rate := hf.waiting_event_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
    per_ms := rate.per_ms;
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      held_until := greatest(held_until, rate.free_at + interval '1 ms');
      held_by := rate_scope;
    end if;
  end if;

  if held_until > claim.moment then
    room := 0;
    -- A deploy can change the limits, so a key is looked at every minute.
    held_until := least(held_until, claim.moment + interval '1 minute');
  else
    held_until := null;
  end if;
end $$;

CREATE FUNCTION hf.waiting_event_line(name text, key text, priority integer) RETURNS text
    LANGUAGE sql IMMUTABLE
    RETURN ((name || ' '::text) || split_part(key, ' '::text, 1));

CREATE FUNCTION hf.waiting_event_lock_limits(wanted text, may_wait boolean) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  lock_space int := 'hf.waiting_event'::regclass::oid::int;
begin
  if wanted is null then
    return true;
  elsif may_wait then
    perform pg_advisory_xact_lock(lock_space, hashtext(wanted));
    return true;
  end if;
  return pg_try_advisory_xact_lock(lock_space, hashtext(wanted));
end $$;

CREATE TABLE hf.waiting_event_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    version integer NOT NULL,
    has_keys boolean NOT NULL,
    line text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    held_by text COLLATE pg_catalog."C",
    list text GENERATED ALWAYS AS (
CASE key
    WHEN ''::text THEN line
    ELSE hf.key_list(line, account, rank, version)
END) STORED COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000', vacuum_truncate=off);

CREATE FUNCTION hf.waiting_event_pop_turns(request hf.waiting_event_request, list_name text, since timestamp with time zone, wanted integer, INOUT visited text[], INOUT turns_left integer, OUT merged hf.waiting_event_turn[], OUT is_exhausted boolean) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  goal int := cardinality(visited) + wanted;
  until timestamptz;
  head hf.waiting_event_turn[];
begin
  merged := '{}';
  -- An account or a key can have many turns, so one batch of turns may not be enough.
  loop
    -- Each scan reads the clock anew, so that it finds the turns that other claims have just added.
    until := clock_timestamp();
    head := array(
      select due
      from hf.waiting_event_turn as due
      where list = list_name
        and turn_at between since and until
        and version <= request.version
        and case key when '' then account else key end <> all(visited)
      order by turn_at, id
      limit wanted
      for update skip locked
    );
    if cardinality(head) < wanted then
      -- The same scan now includes the turns that other claims have locked (claims-skip-locks).
      until := clock_timestamp();
      head := head || array(
        select due
        from hf.waiting_event_turn as due
        where list = list_name
          and turn_at between since and until
          and version <= request.version
          and case key when '' then account else key end <> all(visited)
          and id <> all(array(select id from unnest(head)))
        order by turn_at, id
        limit wanted - cardinality(head)
      );
    end if;
    is_exhausted := cardinality(head) < wanted;
    exit when cardinality(head) = 0;

    with first as materialized (
      -- The first turn of each account or key.
      select distinct on (account, key) *
      from unnest(head)
      order by account, key, turn_at, id
    ),
    own as materialized (
      -- All its turns, including earlier ones that are locked, which can lead to older or more urgent items. The
      -- ranks of an account move together, so that it gains nothing by using several priorities.
      select first.turn_at as place_at, first.id as place_id, later.*
      from first,
        lateral (
          select ctid as address, *
          from hf.waiting_event_turn
          where (line, account, key) = (first.line, first.account, first.key)
            and turn_at >= since
            and (list = list_name) is true -- In this form, it cannot make the planner read the whole list.
            and version <= request.version
          order by turn_at
          offset 0 -- This keeps the subquery one index scan for each row, instead of a join.
        ) as later
      limit wanted + greatest(0, turns_left)
    ),
    deleted as (
      delete from hf.waiting_event_turn
      where ctid = any(array(
        select ctid
        from hf.waiting_event_turn
        where ctid = any(array(select address from own))
        for update skip locked
      ))
      returning id
    )
    select merged || array_agg(turn order by place_at, place_id, (turn).rank, (turn).turn_at, first_id),
      visited || array_agg(distinct case (turn).key when '' then (turn).account else (turn).key end),
      turns_left - coalesce(sum(turns + 10), 0)
    into merged, visited, turns_left
    from (
      select place_at, place_id, min(id) as first_id, count(*) as turns,
        row(
          min(id) filter (where id in (select id from deleted)),
          min(turn_at), min(from_at), rank, version, has_keys, line, account, tenant, key, max(held_by), list_name
        )::hf.waiting_event_turn as turn
      from own
      group by place_at, place_id, rank, version, has_keys, line, account, tenant, key
    ) as grouped;

    wanted := goal - cardinality(visited);
    exit when wanted = 0 or is_exhausted or turns_left <= 0;
  end loop;
end $$;

CREATE FUNCTION hf.waiting_event_rate_usage(wanted text, declared_max integer, declared_ms double precision, OUT max integer, OUT per_ms double precision, OUT starts integer, OUT free_at timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
begin
  select coalesce(min(rate.max), declared_max), coalesce(min(rate.per_ms), declared_ms)
  into max, per_ms
  from hf.waiting_event_rate as rate
  where scope = wanted;

  -- An unconfirmed start has a later expiry, but can be confirmed at any moment.
  select coalesce(sum(count), 0), min(least(expires_at, moment + window_ms * interval '1 ms') - excess)
  into starts, free_at
  from hf.waiting_event_start,
    -- The part of the window that no longer applies, because the period has been shortened.
    lateral (select greatest(0, window_ms - per_ms - 1000) * interval '1 ms' as excess) as shortened
  where scope = wanted
    and expires_at > moment
    and expires_at - excess > moment;
end $$;

CREATE FUNCTION hf.waiting_event_record_ends(request hf.waiting_event_request) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  cooled_at timestamptz := clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms';
begin
  if request.breaker_failures is not null then
    delete from hf.waiting_event_breaker
    where scope = any(array(
      select scope
      from json_to_recordset(request.ended) as ended(scope text, has_succeeded boolean)
      where has_succeeded
    ));

    insert into hf.waiting_event_breaker as breaker (scope, failures, retry_at, expires_at)
    select scope, failures, cooled_at, cooled_at + interval '1 day'
    from json_to_recordset(request.ended) as ended(scope text, failures int)
    where failures > 0
    on conflict (scope) do update
    set failures = breaker.failures + excluded.failures,
      retry_at = excluded.retry_at,
      expires_at = excluded.expires_at;
  end if;
  perform hf.waiting_event_wake_keys(array(select scope from json_to_recordset(request.ended) as ended(scope text)));
end $$;

CREATE FUNCTION hf.waiting_event_take_accounts(INOUT claim hf.waiting_event_progress, request hf.waiting_event_request, share integer, shared_room integer, shared_accounts text[]) RETURNS hf.waiting_event_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  first int := cardinality(claim.chosen);
  taken int := 0;
  visited text[] := '{}';
  served int := 0;
  others int;
  merged hf.waiting_event_turn[];
  is_exhausted boolean;
  own hf.waiting_event_turn[] := '{}';
  account text;
  running int;
  room int;
  has_more boolean := false;
begin
  -- Accounts can be paused or have few items, so the first ones may not fill the share.
  while taken < share loop
    select * into visited, claim.turns_left, merged, is_exhausted
    from hf.waiting_event_pop_turns(request, request.line, to_timestamp(request.from_ms / 1000),
      share - taken, visited, claim.turns_left);
    for position in 1 .. cardinality(merged) loop
      -- Collect the turns of one account.
      own := own || merged[position];
      account := (merged[position]).account;
      continue when (merged[position + 1]).account = account;

      running := coalesce((request.running ->> account)::int, 0);
      room := least(
        hf.account_room(account, running, request.free - taken),
        hf.account_room(account, cardinality(array_positions(shared_accounts, account)), shared_room - taken),
        (request.room ->> account)::int
      );
      if request.room ? account then
        claim.overridden := claim.overridden || account;
      end if;
      served := served + 1;
      -- While the line may have further accounts, none gets a second slot.
      others := case when is_exhausted then cardinality(visited) - served else share - taken end;
      claim := hf.waiting_event_take_ranks(claim, request, own,
        share => least(room, hf.share_of(share - taken, others)),
        is_paused => running = 0 and (request.room ->> account = '0' or account = any(request.crashing)) is true);

      has_more := has_more or claim.has_more and cardinality(claim.chosen) - first - taken < room;
      taken := cardinality(claim.chosen) - first;
      own := '{}';
    end loop;
    exit when is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := has_more or taken = share or claim.turns_left <= 0;
end $$;

CREATE FUNCTION hf.waiting_event_take_items(INOUT claim hf.waiting_event_progress, request hf.waiting_event_request, turn hf.waiting_event_turn, share integer) RETURNS hf.waiting_event_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  key_scope text;
  rate_scope text;
  room int;
  held_until timestamptz;
  held_scope text;
  is_open boolean;
  per_ms float8;
  addresses tid[];
  ready_at timestamptz[];
  buckets int[];
  blocked tid[];
  taken int;
begin
  if request.is_shared then
    key_scope := hf.scope_of(request.name, turn.account, turn.tenant, turn.key);
    rate_scope := hf.rate_scope_of(request.name, request.quota, turn.account, turn.tenant, turn.key);
    select * into room, held_until, held_scope, is_open, per_ms
    from hf.waiting_event_key_room(claim, request, key_scope, rate_scope);
  end if;

  select
    coalesce(array_agg(ctid) filter (where not is_blocked), '{}'),
    array_agg(wake_at) filter (where not is_blocked),
    array_agg(bucket) filter (where not is_blocked),
    array_agg(ctid) filter (where is_blocked),
    count(*)
  into addresses, ready_at, buckets, blocked, taken
  from (
    select ctid, wake_at, bucket, hf.waiting_event_is_blocked(item) as is_blocked
    from hf.waiting_event as item
    where status = 'ready'
      and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
      and wake_at >= turn.from_at
      and version = turn.version
      and (turn.key = '' or tenant = turn.tenant)
      -- A shard takes only the items of its own buckets, and keeps those from moving until the commit.
      and case
        when bucket < 0 then true
        when (select state from hf.shard_bucket where bucket = item.bucket) = 'owned' then hf.try_hold_bucket(bucket)
      end
    order by wake_at, id
    limit least(share, room)
    for no key update skip locked
  ) as oldest;

  claim.chosen := claim.chosen || addresses;
  claim.ready_at := claim.ready_at || ready_at;

  if blocked is not null then
    -- A poll makes it ready again after a tenth of its age, so there is no wakeup that could be lost.
    update hf.waiting_event
    set status = 'blocked',
      wake_at = clock_timestamp() + least(greatest((now() - enqueued_at) / 10, '0.1 seconds'), '5 minutes')
    where ctid = any(blocked);
  end if;

  if request.is_shared and buckets is not null then
    claim.scopes := claim.scopes || array_fill(key_scope, array[cardinality(addresses)]);
    if per_ms is not null then
      perform hf.waiting_event_count_starts(claim, rate_scope, per_ms, buckets,
        first_position => cardinality(claim.chosen) - cardinality(addresses));
    end if;
    if is_open then
      -- The attempt uses up the cooldown, however it ends.
      update hf.waiting_event_breaker
      set retry_at = clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms'
      where scope = key_scope;
    end if;
    if cardinality(addresses) = room then
      select remaining.held_until, remaining.held_by into held_until, held_scope
      from hf.waiting_event_key_room(claim, request, key_scope, rate_scope) as remaining;
    end if;
  end if;
  claim.has_more := claim.has_more or held_until is null and (taken = share or blocked is not null);

  if turn.id is null then
    return;
  end if;
  insert into hf.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key, held_by)
  select
    case
      -- Several accounts can wait for one key, and the hash keeps the same one from always being first.
      when held_until is not null then held_until + (hashtext(turn.account || held_until) & 1023) * interval '1 us'
      when taken > 0 or share = 0 then clock_timestamp()
      -- The item is locked, usually by another claim. If it stays locked, or is on another shard, the wait is longer.
      when id::text is distinct from turn.held_by then clock_timestamp() + interval '20 ms'
      else clock_timestamp() + interval '1 second'
    end,
    wake_at, turn.rank, turn.version, false, turn.line, turn.account, turn.tenant, turn.key,
    case
      when held_until is not null then held_scope
      -- Naming a skipped item lets the transactions that keep locking it give way.
      when taken < least(share, room) or wake_at < ready_at[cardinality(ready_at)] then id::text
    end
  from hf.waiting_event
  where status = 'ready'
    and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and wake_at >= turn.from_at
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    and ctid <> all(addresses)
  order by wake_at
  limit 1;
end $$;

CREATE FUNCTION hf.waiting_event_take_keys(INOUT claim hf.waiting_event_progress, request hf.waiting_event_request, turn hf.waiting_event_turn, share integer) RETURNS hf.waiting_event_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  list_name text := hf.key_list(turn.line, turn.account, turn.rank, turn.version);
  left_over int := share;
  goal int := cardinality(claim.chosen) + share;
  visited text[] := '{}';
  lanes hf.waiting_event_turn[];
  others int;
  is_exhausted boolean;
begin
  -- Keys can be held back or have no items, so the first ones may not fill the share.
  loop
    select * into visited, claim.turns_left, lanes, is_exhausted
    from hf.waiting_event_pop_turns(request, list_name, turn.from_at, left_over, visited, claim.turns_left);
    for position in 1 .. cardinality(lanes) loop
      -- While the list may have further keys, none gets a second slot.
      others := case when is_exhausted then cardinality(lanes) - position else left_over end;
      claim := hf.waiting_event_take_items(claim, request, lanes[position], hf.share_of(left_over, others));
      left_over := goal - cardinality(claim.chosen);
      turn.id := coalesce(turn.id, (lanes[position]).id);
    end loop;
    exit when left_over = 0 or is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := claim.has_more or left_over = 0 or claim.turns_left <= 0;

  if turn.id is null then
    return;
  end if;
  insert into hf.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select greatest(turn_at, clock_timestamp()), turn_at, rank, version, true, line, account, '', ''
  from hf.waiting_event_turn
  where list = list_name
    and turn_at >= turn.from_at
  order by turn_at
  limit 1;
end $$;

CREATE FUNCTION hf.waiting_event_take_line(INOUT claim hf.waiting_event_progress, request hf.waiting_event_request, share integer, OUT paused_until timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  first int := cardinality(claim.chosen);
  shared_accounts text[];
  shared_room int;
  rate_scope text := coalesce(request.quota, request.name);
  rate record;
  room int;
  taken int;
begin
  if request.ended is not null then
    perform hf.waiting_event_record_ends(request);
  end if;
  claim.moment := clock_timestamp();
  claim.scopes := '{}';
  claim.turns_left := 10000;
  claim.has_suspects := false;
  claim.overridden := '{}';

  if coalesce(request.max, request.max_per_key, request.breaker_failures) is not null then
    -- An item whose bucket is still being copied here uses the other shard's part of "max". It does count for its
    -- key, because the bucket can open at any time.
    select coalesce(array_agg(hf.scope_of(name, account, tenant, key)), '{}'),
      coalesce(array_agg(account) filter (where state is distinct from 'incoming'), '{}')
    into claim.scopes, shared_accounts
    from (
      select name, account, tenant, key, (select state from hf.shard_bucket where bucket = item.bucket)
      from hf.waiting_event as item
      where status = 'running'
        and name = request.name
        and wake_at >= to_timestamp(request.leases_from_ms / 1000)
      order by wake_at
    ) as running;
    shared_room := request.max - cardinality(shared_accounts);
    room := shared_room;
  end if;
  if request.rate_max is not null then
    rate := hf.waiting_event_rate_usage(rate_scope, request.rate_max, request.rate_per_ms);
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      paused_until := rate.free_at + interval '1 ms';
    end if;
  end if;

  claim := hf.waiting_event_take_accounts(claim, request, greatest(0, least(share, room)), shared_room, shared_accounts);

  taken := cardinality(claim.chosen) - first;
  if request.rate_max is not null and taken > 0 then
    -- The bucket -2 keeps these starts on this shard. Their positions are negative, unlike those of keys.
    perform hf.waiting_event_count_starts(claim, rate_scope, request.rate_per_ms, array_fill(-2, array[taken]),
      first_position => -first - 2);
  end if;
  if taken >= shared_room then
    claim.has_more := false;
  end if;
end $$;

CREATE FUNCTION hf.waiting_event_take_permits(claim_owner text, lease_ms double precision, given json, rate_scope text, bucket integer, wanted integer, OUT granted integer, OUT wait_ms double precision) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    AS $$
declare
  request hf.waiting_event_request := json_populate_record(null::hf.waiting_event_request, given);
  claim hf.waiting_event_progress;
  total record;
  own record;
begin
  claim.owner := claim_owner;
  claim.lease_ms := lease_ms;
  perform hf.waiting_event_lock_limits(request.quota, may_wait => true);
  -- A limit that is null has no starts, and "least" ignores it.
  total := hf.waiting_event_rate_usage(request.quota, request.rate_max, request.rate_per_ms);
  own := hf.waiting_event_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
  granted := greatest(0, least(wanted, total.max - total.starts, own.max - own.starts));
  wait_ms := 1 + 1000 * date_part('epoch', greatest(
    case when total.starts >= total.max then total.free_at end,
    case when own.starts >= own.max then own.free_at end,
    clock_timestamp()
  ) - clock_timestamp());

  if granted > 0 and request.rate_max is not null then
    perform hf.waiting_event_count_starts(claim, request.quota, request.rate_per_ms, array_fill(-2, array[granted]), 0);
  end if;
  if granted > 0 and request.rate_max_per_key is not null then
    perform hf.waiting_event_count_starts(claim, rate_scope, own.per_ms, array_fill(bucket, array[granted]), 1);
  end if;
end $$;

CREATE FUNCTION hf.waiting_event_take_ranks(INOUT claim hf.waiting_event_progress, request hf.waiting_event_request, turns hf.waiting_event_turn[], share integer, is_paused boolean) RETURNS hf.waiting_event_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  goal int := cardinality(claim.chosen) + share;
  before int;
  is_suspect boolean;
  turn hf.waiting_event_turn;
begin
  claim.has_more := false;
  foreach turn in array turns loop
    before := cardinality(claim.chosen);
    -- An item that has crashed twice in a row is a suspect. A worker starts those one at a time.
    is_suspect := turn.rank <= hf.rank_of(2, 0);
    share := case
      when claim.has_more then 0 -- An earlier rank still has items that could start.
      when is_suspect then least(goal - before, claim.may_start_suspect::int)
      when turn.account = any(request.crashing) then 0
      else goal - before
    end;
    claim.has_suspects := claim.has_suspects or is_suspect and not claim.may_start_suspect;

    if share > 0 and turn.has_keys then
      claim := hf.waiting_event_take_keys(claim, request, turn, share);
    elsif share > 0 then
      claim := hf.waiting_event_take_items(claim, request, turn, share);
    elsif turn.id is not null then
      -- The turn of a paused account is postponed, so that claims do not keep reading it. Any other goes before the
      -- account's turns that have just been served. The next claim meets it again, so passing it is not progress.
      claim.turns_left := claim.turns_left + case when is_paused then 0 else 11 end;
      insert into hf.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (claim.moment + is_paused::int * interval '1 second', turn.from_at, turn.rank, turn.version,
        turn.has_keys, turn.line, turn.account, '', '');
    end if;

    if is_suspect and cardinality(claim.chosen) > before then
      claim.may_start_suspect := false;
      claim.has_more := false;
    end if;
  end loop;
end $$;

CREATE FUNCTION hf.waiting_event_wake_keys(scopes text[]) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
begin
  with held as materialized (
    -- Many users can wait for one key, and the first few are enough.
    select first.*
    from unnest(scopes) as scope,
      lateral (
        select *
        from hf.waiting_event_turn
        where held_by = scope
          and turn_at > moment
        order by rank, turn_at
        limit 16
      ) as first
  )
  insert into hf.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select *
  from (
    select moment as turn_at, from_at, rank, version, false, line, account, tenant, key
    from held
    union all
    select moment, moment, rank, version, true, line, account, '', ''
    from held
    where key <> ''
  ) as added
  -- The hash shuffles the accounts, so that the same one does not always get a key that several share.
  order by hashtext(account || extract(epoch from moment));
end $$;

CREATE FUNCTION hf_ledger.accept_token(leader_name text, leader_token bigint) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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

CREATE FUNCTION hf_ledger.account_room(account text, running integer, free integer) RETURNS integer
    LANGUAGE sql IMMUTABLE
    RETURN CASE WHEN ((account = ''::text) OR (free IS NULL)) THEN free ELSE LEAST(free, GREATEST((((3 * free) - running) / 4), ((running = 0))::integer)) END;

CREATE FUNCTION hf_ledger.current_epoch() RETURNS integer
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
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
    SET search_path TO 'pg_catalog', 'pg_temp'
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
    SET search_path TO 'pg_catalog', 'pg_temp'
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

CREATE FUNCTION hf_ledger.error_pattern(error text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE STRICT
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET standard_conforming_strings TO 'on'
    AS $$
declare
  -- An HTTP status says whether a request may have taken effect, so a pattern keeps it. It is a number that the text
  -- marks as a status, or a common one in any wording. An ID with such a value only gets a group of its own.
  http_status constant text :=
    '(?:[Ss]tatus|STATUS|HTTP(?:/[0-9.]+)?|[Hh]ttp|[Rr]esponse code|responded|answered|returned| with)'
    || '(?:[ _]?(?:[Cc]ode|[Ee]rror))?[ :="''(]*[1-5][0-9]{2}\M'
    || '|\m(?:40[0-489]|410|42[29]|50[0-4]|52[0-4])\M';
  pattern text collate "C" := error;
begin
  -- What Holdfast adds when retries end, so that failed and retrying work share a group.
  pattern := regexp_replace(pattern,
    ' gave up after attempt [0-9]+| [(]limited by `retry.maxDuration`[)]|[.] No release has continued the run .*',
    '', 'g');
  -- The ID of a child, and the item in the name of a step such as "pay:alice".
  pattern := regexp_replace(pattern, ''' [^'']+ of step ''', ''' # of step ''', 'g');
  pattern := regexp_replace(pattern, ':[^'' ]+''', ':#''', 'g');
  -- A list of numbers, none of which is a status.
  pattern := regexp_replace(pattern, '\m[0-9]+(?:, ?[0-9]+){2,}\M', '#', 'g');
  -- A request ID, which may have no digit. It has the prefix "req_", or follows a label such as "Request ID:".
  pattern := regexp_replace(pattern, '\mreq_[\w-]+', '#', 'g');
  pattern := regexp_replace(pattern,
    '((?:request|trace|correlation)[ _-]?id(?:["'']? ?[:=] ?["'']?| ["'']?(?=[\w-]{8})))[\w+/=-]+', '\1#', 'gi');
  -- Words with a digit or an @, and IDs such as "cus_NffrFeUf" or "deadbeef" that happen to have no digit.
  pattern := regexp_replace(pattern,
    '(' || http_status || ')|[\w+-]*[0-9][\w-]*|[\w.+-]+@[\w.-]+|\m[a-z]+_[a-z]*[A-Z]\w*|\m[a-f]{6,}\M', '\1#', 'g');
  -- Decimal numbers, times, addresses and lists.
  pattern := regexp_replace(pattern, '#([.,:/ ]+#)+', '#', 'g');
  -- The only digits left are those of a status, which needs no "#" after it.
  pattern := regexp_replace(pattern, '([0-9])#', '\1', 'g');
  -- Only the beginning counts, because long texts are stored truncated.
  return left(pattern, 300);
end $$;

CREATE FUNCTION hf_ledger.fence(lease_name text, lease_token bigint, lease_holder text) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
  select (prefix || substr(digest, length(prefix) + 1, 32 - length(prefix)))::uuid
  from encode(sha256(convert_to(scope, 'UTF8') || decode('00', 'hex') || convert_to(key, 'UTF8')), 'hex') as digest,
    replace(coalesce(substring(key collate "C" from '^([0-9a-f]{8}-[0-9a-f]{4})-7'), ''), '-', '') as prefix
$$;

CREATE FUNCTION hf_ledger.inbox_kind(name text) RETURNS integer
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
  select ('x' || left(encode(sha256(convert_to(name, 'UTF8')), 'hex'), 8))::bit(32)::int
$$;

CREATE FUNCTION hf_ledger.is_bucket_owned(wanted integer) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$select false$$;

CREATE FUNCTION hf_ledger.is_only_schema() RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
begin
  return pg_relation_size('hf_ledger.restore') > 0
    and (select count(*) = 1 from pg_catalog.pg_namespace where nspname ~ '^hf(_|$)');
end $_$;

CREATE FUNCTION hf_ledger.is_ownership_checked() RETURNS boolean
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$select true$$;

CREATE FUNCTION hf_ledger.is_shard() RETURNS boolean
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$select false$$;

CREATE FUNCTION hf_ledger.key_list(line text, account text, rank integer, version integer) RETURNS text
    LANGUAGE sql IMMUTABLE
    RETURN (((((((' '::text || line) || ' '::text) || (rank)::text) || ' '::text) || (version)::text) || ' '::text) || account);

CREATE FUNCTION hf_ledger.manifest() RETURNS json
    LANGUAGE sql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$ select $json${
 "migrations": [
  {
   "scope": "hf",
   "number": 1,
   "name": "core",
   "checksum": "e3ebc77909cbf475523139fb1eb914c4d3efe38e40b9cbf6e98614a1567c67a0"
  },
  {
   "scope": "hf",
   "number": 2,
   "name": "overrides",
   "checksum": "812440336966865c861d706a21b8e4e9488841e956772072f07446a15c4a1301"
  },
  {
   "scope": "hf",
   "number": 3,
   "name": "attempt_history",
   "checksum": "490c3832f4cf8f9b198426380f72bf92013671c02f6befba4d8c600c207acef9"
  },
  {
   "scope": "hf",
   "number": 4,
   "name": "subscription_lines",
   "checksum": "6f77f386d4b0288f35b8e576ff8d3daa31d5907f3c23b3118810e8287938e276"
  },
  {
   "scope": "hf",
   "number": 5,
   "name": "producers",
   "checksum": "74e2dc14db86a8f5d4f75efc1befd886ed042819166a7d270e646fa03b2333a7"
  },
  {
   "scope": "hf",
   "number": 6,
   "name": "claim_needs_6",
   "checksum": "444142ee91e12cbc6ad6f42343eeebd3166d65b9107ee0322068ec4dc940dd42"
  },
  {
   "scope": "hf",
   "number": 7,
   "name": "backfill",
   "checksum": "3bb0f87f4fdfd8e54ac098664242df783936f4a2cdbed81e85f30a3e67cc9a27"
  },
  {
   "scope": "hf",
   "number": 8,
   "name": "error_pattern",
   "checksum": "28948815bd4668859d72ed2ce07f3d5431837dfafaaee3a5150cbaea6a77e923"
  },
  {
   "scope": "service",
   "number": 1,
   "name": "receipt",
   "checksum": "0d041f83aa693d86cdbb7653118ac2cca6e81167098d4c6fe5f04383aa4ac2e3"
  }
 ],
 "objects": [
  "accept_token()",
  "accepted_token",
  "accepted_token_fence",
  "account_room()",
  "active_subscription",
  "audit",
  "audit_expiry",
  "audit_subject",
  "cancelable_event",
  "cancelable_event_bucket",
  "cancelable_event_due",
  "cancelable_event_lookup",
  "current_epoch()",
  "database_identity()",
  "enter_bucket()",
  "error_pattern()",
  "fence()",
  "idempotency_scope",
  "inbox",
  "inbox_id()",
  "inbox_kind()",
  "inbox_not_done",
  "is_bucket_owned()",
  "is_moving()",
  "is_only_schema()",
  "is_ownership_checked()",
  "is_shard()",
  "key_list()",
  "lease",
  "lease_fence",
  "manifest()",
  "migration",
  "migration_progress",
  "next_seq()",
  "notification",
  "notification.send_notification",
  "notify_at_commit()",
  "outbox",
  "outbox_bucket",
  "outbox_cancelable",
  "outbox_due",
  "override",
  "publish_subscriptions()",
  "quota",
  "rank_of()",
  "rate_scope_of()",
  "restore",
  "scope_of()",
  "send_notification()",
  "seq",
  "shard_bucket",
  "shard_bucket_fence",
  "shard_origin()",
  "share_of()",
  "subscription",
  "subscription.publish",
  "try_hold_bucket()",
  "waiting_event",
  "waiting_event.work_copied",
  "waiting_event.work_inserted",
  "waiting_event.work_updated",
  "waiting_event_add_turns()",
  "waiting_event_breaker",
  "waiting_event_breaker_expiry",
  "waiting_event_bucket",
  "waiting_event_claim()",
  "waiting_event_count_starts()",
  "waiting_event_expiry",
  "waiting_event_first_turn_ms()",
  "waiting_event_is_blocked()",
  "waiting_event_key_room()",
  "waiting_event_line()",
  "waiting_event_lock_limits()",
  "waiting_event_order",
  "waiting_event_pop_turns()",
  "waiting_event_progress",
  "waiting_event_rate",
  "waiting_event_rate_usage()",
  "waiting_event_ready",
  "waiting_event_record_ends()",
  "waiting_event_request",
  "waiting_event_start",
  "waiting_event_start_expiry",
  "waiting_event_start_scope",
  "waiting_event_stuck",
  "waiting_event_suspect",
  "waiting_event_take_accounts()",
  "waiting_event_take_items()",
  "waiting_event_take_keys()",
  "waiting_event_take_line()",
  "waiting_event_take_permits()",
  "waiting_event_take_ranks()",
  "waiting_event_timer",
  "waiting_event_turn",
  "waiting_event_turn_held",
  "waiting_event_turn_id_seq",
  "waiting_event_turn_order",
  "waiting_event_wake_keys()"
 ]
}$json$::json $_$;

CREATE FUNCTION hf_ledger.next_seq() RETURNS bigint
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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

CREATE FUNCTION hf_ledger.notify_at_commit(channel text, payload text) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  -- In this mode, no trigger would delete the row.
  if current_setting('session_replication_role') = 'replica' then
    return true;
  end if;
  set constraints hf_ledger.send_notification deferred;
  insert into hf_ledger.notification (channel, payload)
  values (channel, payload)
  on conflict do nothing;
  return true;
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

CREATE FUNCTION hf_ledger.rank_of(crashes integer, priority integer) RETURNS integer
    LANGUAGE sql IMMUTABLE
    RETURN CASE WHEN (crashes > 0) THEN ('-100'::integer - crashes) ELSE (- priority) END;

CREATE FUNCTION hf_ledger.scope_of(name text, account text, tenant text, key text) RETURNS text
    LANGUAGE sql STABLE
    RETURN (array_to_json(ARRAY[name, CASE key WHEN ''::text THEN account ELSE tenant END, key]))::text;

CREATE FUNCTION hf_ledger.rate_scope_of(name text, quota text, account text, tenant text, key text) RETURNS text
    LANGUAGE sql STABLE
    RETURN COALESCE(((quota || ' '::text) || encode(sha256(convert_to(hf_ledger.scope_of(quota, account, tenant, key), 'UTF8'::name)), 'base64'::text)), hf_ledger.scope_of(name, account, tenant, key));

CREATE FUNCTION hf_ledger.send_notification() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    AS $$
begin
  -- On a table of another role, the columns could have types whose casts would run as the owner.
  if tg_relid <> 'hf_ledger.notification'::regclass then
    raise insufficient_privilege using message = 'this function serves only its own table';
  elsif tg_op = 'INSERT' then
    -- The physical address needs no predicate lock, so serializable transactions do not conflict here.
    if not current_setting('transaction_read_only')::boolean then
      delete from hf_ledger.notification where ctid = new.ctid;
    end if;
  elsif pg_trigger_depth() > 1 then
    perform hf_ledger.notify_at_commit(old.channel, old.payload);
  elsif current_query() ~* 'prepare[[:space:]]+transaction' then
    return null;
  elsif pg_try_advisory_xact_lock(tg_relid::int, hashtext(old.channel)) then
    perform pg_notify(old.channel, old.payload);
  elsif pg_try_advisory_xact_lock(tg_relid::int, ~hashtext(old.channel)) then
    perform pg_notify(old.channel, '');
  end if;
  return null;
end $$;

CREATE FUNCTION hf_ledger.shard_origin() RETURNS text
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$ select '' $$;

CREATE FUNCTION hf_ledger.share_of(slots integer, others integer) RETURNS integer
    LANGUAGE sql IMMUTABLE
    RETURN ((slots + others) / (others + 1));

CREATE FUNCTION hf_ledger.try_hold_bucket(wanted integer) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if not pg_try_advisory_xact_lock_shared('hf_ledger.shard_bucket'::regclass::oid::int, wanted) then
    return false;
  end if;
  return hf_ledger.is_bucket_owned(wanted);
end $$;

CREATE FUNCTION hf_ledger.waiting_event_add_turns() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
  turn hf_ledger.waiting_event_turn;
  is_single boolean := true;
begin
  if tg_level = 'ROW' then
    turn := row(null, moment, new.wake_at, hf_ledger.rank_of(new.crashes, new.priority), new.version, false,
      hf_ledger.waiting_event_line(new.name, new.key, new.priority), new.account, new.tenant, new.key, null, null);
  else
    select wake_at, hf_ledger.rank_of(crashes, priority), version, hf_ledger.waiting_event_line(name, key, priority), account, tenant, key,
      not exists (select from inserted offset 1)
    into turn.from_at, turn.rank, turn.version, turn.line, turn.account, turn.tenant, turn.key, is_single
    from inserted
    where status = 'ready'
    limit 1;
  end if;

  -- For a single item, setting up the aggregates would take longer than the inserts.
  if is_single then
    insert into hf_ledger.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    values (moment, turn.from_at, turn.rank, turn.version, false, turn.line, turn.account,
      case when turn.key <> '' then turn.tenant else '' end, turn.key);
    if turn.key <> '' then
      insert into hf_ledger.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (moment, moment, turn.rank, turn.version, true, turn.line, turn.account, '', '');
    end if;
  elsif found then
    with lane as materialized (
      select min(wake_at) as first_at, hf_ledger.rank_of(crashes, priority) as rank, version,
        hf_ledger.waiting_event_line(name, key, priority) as line, account, case when key <> '' then tenant else '' end as tenant, key
      from inserted
      where status = 'ready'
      group by 2, 3, 4, 5, 6, 7
    )
    insert into hf_ledger.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    select moment, case when has_keys then moment else first_at end, rank, version, has_keys, line, account, tenant, key
    from (
      select first_at, rank, version, false as has_keys, line, account, tenant, key
      from lane
      union all
      select min(first_at), rank, version, true, line, account, '', ''
      from lane
      where key <> ''
      group by rank, version, line, account
    ) as added
    order by first_at;
  end if;
  return null;
end $$;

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
    headers jsonb NOT NULL,
    error_code text,
    attempt_history jsonb,
    error_pattern text
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

CREATE FUNCTION hf_ledger.waiting_event_claim(claim_owner text, lease_ms double precision, slots integer, may_start_suspect boolean, requests json, completions json, OUT completed integer[], OUT lines json[], OUT items hf_ledger.waiting_event[], OUT ready_at timestamp with time zone[]) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $$
declare
  claim hf_ledger.waiting_event_progress;
  request hf_ledger.waiting_event_request;
  lines_left int := json_array_length(requests);
  may_wait boolean := lines_left = 1;
  before int;
  served record;
begin
  if completions is not null then
    completed := hf_ledger.waiting_event_complete(completions);
  end if;
  -- A restored shard can have old copies of items that have continued on another shard. It claims nothing until its
  -- buckets have been compared with those of the other shards.
  if not hf_ledger.is_ownership_checked() then
    return;
  end if;
  claim := row(claim_owner, lease_ms, '{}', '{}', may_start_suspect, null, null, null, null, null, null);

  for request in select * from json_populate_recordset(null::hf_ledger.waiting_event_request, requests) loop
    lines_left := lines_left - 1;
    if request.is_shared then
      -- An "and" could take the locks in either order.
      if not (case when hf_ledger.waiting_event_lock_limits(request.name, may_wait)
        then hf_ledger.waiting_event_lock_limits(request.quota, may_wait) else false end) then
        lines := lines || 'null'::json;
        continue;
      end if;
    end if;

    before := cardinality(claim.chosen);
    served := hf_ledger.waiting_event_take_line(claim, request,
      least(request.slots, hf_ledger.share_of(slots - before, lines_left)));
    claim := served.claim;

    lines := lines || json_build_object(
      'taken', cardinality(claim.chosen) - before,
      'firstMs', hf_ledger.waiting_event_first_turn_ms(request, to_timestamp(request.from_ms / 1000)),
      'laterMs', hf_ledger.waiting_event_first_turn_ms(request, clock_timestamp() + interval '1 us'),
      'nowMs', date_part('epoch', clock_timestamp()) * 1000,
      'pausedUntilMs', date_part('epoch', served.paused_until) * 1000,
      'hasMore', claim.has_more,
      'hasSuspects', claim.has_suspects,
      'overridden', claim.overridden
    );
  end loop;

  if cardinality(claim.chosen) > 0 then
    with leased as (
      update hf_ledger.waiting_event as item
      set status = 'running',
        owner = claim_owner,
        started_at = clock_timestamp(),
        wake_at = clock_timestamp() + lease_ms * interval '1 ms'
      from unnest(claim.chosen) with ordinality as chosen(address, position)
      where item.ctid = address
      returning item, position
    )
    select array_agg(item order by position) into items from leased;
    ready_at := claim.ready_at;
  end if;
end $$;

CREATE FUNCTION hf_ledger.waiting_event_count_starts(claim hf_ledger.waiting_event_progress, scope text, per_ms double precision, buckets integer[], first_position integer) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  window_ms float8 := per_ms + least(per_ms / 20, 1000);
begin
  insert into hf_ledger.waiting_event_start (owner, position, scope, count, bucket, window_ms, expires_at)
  select claim.owner, first_position + row_number() over (order by bucket), scope, count(*), bucket, window_ms,
    clock_timestamp() + (window_ms + claim.lease_ms) * interval '1 ms'
  from unnest(buckets) as bucket
  group by bucket;
end $$;

CREATE FUNCTION hf_ledger.waiting_event_first_turn_ms(request hf_ledger.waiting_event_request, since timestamp with time zone) RETURNS double precision
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  return (
    select date_part('epoch', turn_at) * 1000
    from hf_ledger.waiting_event_turn
    where list = request.line
      and turn_at >= since
      and version <= request.version
    order by turn_at
    limit 1
  );
end $$;

CREATE FUNCTION hf_ledger.waiting_event_is_blocked(item hf_ledger.waiting_event) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    RETURN false;

CREATE FUNCTION hf_ledger.waiting_event_key_room(claim hf_ledger.waiting_event_progress, request hf_ledger.waiting_event_request, wanted text, rate_scope text, OUT room integer, OUT held_until timestamp with time zone, OUT held_by text, OUT is_open boolean, OUT per_ms double precision) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  rate record;
begin
  if request.breaker_failures is not null then
    select true, retry_at
    into is_open, held_until
    from hf_ledger.waiting_event_breaker
    where scope = wanted
      and failures >= request.breaker_failures is true;
  end if;

  room := case when is_open then 1 else request.max_per_key end - cardinality(array_positions(claim.scopes, wanted));
  if room <= 0 then
    -- The end of an item wakes its key, so this matters only if that is lost. The time is rounded, so that all lanes
    -- of a key become due together, and their priorities decide.
    held_until := greatest(held_until, date_trunc('second', claim.moment) + interval '2 seconds');
  end if;

  held_by := wanted;
  if request.rate_max_per_key is not null then
    rate := hf_ledger.waiting_event_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
    per_ms := rate.per_ms;
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      held_until := greatest(held_until, rate.free_at + interval '1 ms');
      held_by := rate_scope;
    end if;
  end if;

  if held_until > claim.moment then
    room := 0;
    -- A deploy can change the limits, so a key is looked at every minute.
    held_until := least(held_until, claim.moment + interval '1 minute');
  else
    held_until := null;
  end if;
end $$;

CREATE FUNCTION hf_ledger.waiting_event_line(name text, key text, priority integer) RETURNS text
    LANGUAGE sql IMMUTABLE
    RETURN ((name || ' '::text) || split_part(key, ' '::text, 1));

CREATE FUNCTION hf_ledger.waiting_event_lock_limits(wanted text, may_wait boolean) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  lock_space int := 'hf_ledger.waiting_event'::regclass::oid::int;
begin
  if wanted is null then
    return true;
  elsif may_wait then
    perform pg_advisory_xact_lock(lock_space, hashtext(wanted));
    return true;
  end if;
  return pg_try_advisory_xact_lock(lock_space, hashtext(wanted));
end $$;

CREATE TABLE hf_ledger.waiting_event_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    version integer NOT NULL,
    has_keys boolean NOT NULL,
    line text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    held_by text COLLATE pg_catalog."C",
    list text GENERATED ALWAYS AS (
CASE key
    WHEN ''::text THEN line
    ELSE hf_ledger.key_list(line, account, rank, version)
END) STORED COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000', vacuum_truncate=off);

CREATE FUNCTION hf_ledger.waiting_event_pop_turns(request hf_ledger.waiting_event_request, list_name text, since timestamp with time zone, wanted integer, INOUT visited text[], INOUT turns_left integer, OUT merged hf_ledger.waiting_event_turn[], OUT is_exhausted boolean) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  goal int := cardinality(visited) + wanted;
  until timestamptz;
  head hf_ledger.waiting_event_turn[];
begin
  merged := '{}';
  -- An account or a key can have many turns, so one batch of turns may not be enough.
  loop
    -- Each scan reads the clock anew, so that it finds the turns that other claims have just added.
    until := clock_timestamp();
    head := array(
      select due
      from hf_ledger.waiting_event_turn as due
      where list = list_name
        and turn_at between since and until
        and version <= request.version
        and case key when '' then account else key end <> all(visited)
      order by turn_at, id
      limit wanted
      for update skip locked
    );
    if cardinality(head) < wanted then
      -- The same scan now includes the turns that other claims have locked (claims-skip-locks).
      until := clock_timestamp();
      head := head || array(
        select due
        from hf_ledger.waiting_event_turn as due
        where list = list_name
          and turn_at between since and until
          and version <= request.version
          and case key when '' then account else key end <> all(visited)
          and id <> all(array(select id from unnest(head)))
        order by turn_at, id
        limit wanted - cardinality(head)
      );
    end if;
    is_exhausted := cardinality(head) < wanted;
    exit when cardinality(head) = 0;

    with first as materialized (
      -- The first turn of each account or key.
      select distinct on (account, key) *
      from unnest(head)
      order by account, key, turn_at, id
    ),
    own as materialized (
      -- All its turns, including earlier ones that are locked, which can lead to older or more urgent items. The
      -- ranks of an account move together, so that it gains nothing by using several priorities.
      select first.turn_at as place_at, first.id as place_id, later.*
      from first,
        lateral (
          select ctid as address, *
          from hf_ledger.waiting_event_turn
          where (line, account, key) = (first.line, first.account, first.key)
            and turn_at >= since
            and (list = list_name) is true -- In this form, it cannot make the planner read the whole list.
            and version <= request.version
          order by turn_at
          offset 0 -- This keeps the subquery one index scan for each row, instead of a join.
        ) as later
      limit wanted + greatest(0, turns_left)
    ),
    deleted as (
      delete from hf_ledger.waiting_event_turn
      where ctid = any(array(
        select ctid
        from hf_ledger.waiting_event_turn
        where ctid = any(array(select address from own))
        for update skip locked
      ))
      returning id
    )
    select merged || array_agg(turn order by place_at, place_id, (turn).rank, (turn).turn_at, first_id),
      visited || array_agg(distinct case (turn).key when '' then (turn).account else (turn).key end),
      turns_left - coalesce(sum(turns + 10), 0)
    into merged, visited, turns_left
    from (
      select place_at, place_id, min(id) as first_id, count(*) as turns,
        row(
          min(id) filter (where id in (select id from deleted)),
          min(turn_at), min(from_at), rank, version, has_keys, line, account, tenant, key, max(held_by), list_name
        )::hf_ledger.waiting_event_turn as turn
      from own
      group by place_at, place_id, rank, version, has_keys, line, account, tenant, key
    ) as grouped;

    wanted := goal - cardinality(visited);
    exit when wanted = 0 or is_exhausted or turns_left <= 0;
  end loop;
end $$;

CREATE FUNCTION hf_ledger.waiting_event_rate_usage(wanted text, declared_max integer, declared_ms double precision, OUT max integer, OUT per_ms double precision, OUT starts integer, OUT free_at timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
begin
  select coalesce(min(rate.max), declared_max), coalesce(min(rate.per_ms), declared_ms)
  into max, per_ms
  from hf_ledger.waiting_event_rate as rate
  where scope = wanted;

  -- An unconfirmed start has a later expiry, but can be confirmed at any moment.
  select coalesce(sum(count), 0), min(least(expires_at, moment + window_ms * interval '1 ms') - excess)
  into starts, free_at
  from hf_ledger.waiting_event_start,
    -- The part of the window that no longer applies, because the period has been shortened.
    lateral (select greatest(0, window_ms - per_ms - 1000) * interval '1 ms' as excess) as shortened
  where scope = wanted
    and expires_at > moment
    and expires_at - excess > moment;
end $$;

CREATE FUNCTION hf_ledger.waiting_event_record_ends(request hf_ledger.waiting_event_request) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  cooled_at timestamptz := clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms';
begin
  if request.breaker_failures is not null then
    delete from hf_ledger.waiting_event_breaker
    where scope = any(array(
      select scope
      from json_to_recordset(request.ended) as ended(scope text, has_succeeded boolean)
      where has_succeeded
    ));

    insert into hf_ledger.waiting_event_breaker as breaker (scope, failures, retry_at, expires_at)
    select scope, failures, cooled_at, cooled_at + interval '1 day'
    from json_to_recordset(request.ended) as ended(scope text, failures int)
    where failures > 0
    on conflict (scope) do update
    set failures = breaker.failures + excluded.failures,
      retry_at = excluded.retry_at,
      expires_at = excluded.expires_at;
  end if;
  perform hf_ledger.waiting_event_wake_keys(array(select scope from json_to_recordset(request.ended) as ended(scope text)));
end $$;

CREATE FUNCTION hf_ledger.waiting_event_take_accounts(INOUT claim hf_ledger.waiting_event_progress, request hf_ledger.waiting_event_request, share integer, shared_room integer, shared_accounts text[]) RETURNS hf_ledger.waiting_event_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  first int := cardinality(claim.chosen);
  taken int := 0;
  visited text[] := '{}';
  served int := 0;
  others int;
  merged hf_ledger.waiting_event_turn[];
  is_exhausted boolean;
  own hf_ledger.waiting_event_turn[] := '{}';
  account text;
  running int;
  room int;
  has_more boolean := false;
begin
  -- Accounts can be paused or have few items, so the first ones may not fill the share.
  while taken < share loop
    select * into visited, claim.turns_left, merged, is_exhausted
    from hf_ledger.waiting_event_pop_turns(request, request.line, to_timestamp(request.from_ms / 1000),
      share - taken, visited, claim.turns_left);
    for position in 1 .. cardinality(merged) loop
      -- Collect the turns of one account.
      own := own || merged[position];
      account := (merged[position]).account;
      continue when (merged[position + 1]).account = account;

      running := coalesce((request.running ->> account)::int, 0);
      room := least(
        hf_ledger.account_room(account, running, request.free - taken),
        hf_ledger.account_room(account, cardinality(array_positions(shared_accounts, account)), shared_room - taken),
        (request.room ->> account)::int
      );
      if request.room ? account then
        claim.overridden := claim.overridden || account;
      end if;
      served := served + 1;
      -- While the line may have further accounts, none gets a second slot.
      others := case when is_exhausted then cardinality(visited) - served else share - taken end;
      claim := hf_ledger.waiting_event_take_ranks(claim, request, own,
        share => least(room, hf_ledger.share_of(share - taken, others)),
        is_paused => running = 0 and (request.room ->> account = '0' or account = any(request.crashing)) is true);

      has_more := has_more or claim.has_more and cardinality(claim.chosen) - first - taken < room;
      taken := cardinality(claim.chosen) - first;
      own := '{}';
    end loop;
    exit when is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := has_more or taken = share or claim.turns_left <= 0;
end $$;

CREATE FUNCTION hf_ledger.waiting_event_take_items(INOUT claim hf_ledger.waiting_event_progress, request hf_ledger.waiting_event_request, turn hf_ledger.waiting_event_turn, share integer) RETURNS hf_ledger.waiting_event_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  key_scope text;
  rate_scope text;
  room int;
  held_until timestamptz;
  held_scope text;
  is_open boolean;
  per_ms float8;
  addresses tid[];
  ready_at timestamptz[];
  buckets int[];
  blocked tid[];
  taken int;
begin
  if request.is_shared then
    key_scope := hf_ledger.scope_of(request.name, turn.account, turn.tenant, turn.key);
    rate_scope := hf_ledger.rate_scope_of(request.name, request.quota, turn.account, turn.tenant, turn.key);
    select * into room, held_until, held_scope, is_open, per_ms
    from hf_ledger.waiting_event_key_room(claim, request, key_scope, rate_scope);
  end if;

  select
    coalesce(array_agg(ctid) filter (where not is_blocked), '{}'),
    array_agg(wake_at) filter (where not is_blocked),
    array_agg(bucket) filter (where not is_blocked),
    array_agg(ctid) filter (where is_blocked),
    count(*)
  into addresses, ready_at, buckets, blocked, taken
  from (
    select ctid, wake_at, bucket, hf_ledger.waiting_event_is_blocked(item) as is_blocked
    from hf_ledger.waiting_event as item
    where status = 'ready'
      and (name, account, hf_ledger.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
      and wake_at >= turn.from_at
      and version = turn.version
      and (turn.key = '' or tenant = turn.tenant)
      -- A shard takes only the items of its own buckets, and keeps those from moving until the commit.
      and case
        when bucket < 0 then true
        when (select state from hf_ledger.shard_bucket where bucket = item.bucket) = 'owned' then hf_ledger.try_hold_bucket(bucket)
      end
    order by wake_at, id
    limit least(share, room)
    for no key update skip locked
  ) as oldest;

  claim.chosen := claim.chosen || addresses;
  claim.ready_at := claim.ready_at || ready_at;

  if blocked is not null then
    -- A poll makes it ready again after a tenth of its age, so there is no wakeup that could be lost.
    update hf_ledger.waiting_event
    set status = 'blocked',
      wake_at = clock_timestamp() + least(greatest((now() - enqueued_at) / 10, '0.1 seconds'), '5 minutes')
    where ctid = any(blocked);
  end if;

  if request.is_shared and buckets is not null then
    claim.scopes := claim.scopes || array_fill(key_scope, array[cardinality(addresses)]);
    if per_ms is not null then
      perform hf_ledger.waiting_event_count_starts(claim, rate_scope, per_ms, buckets,
        first_position => cardinality(claim.chosen) - cardinality(addresses));
    end if;
    if is_open then
      -- The attempt uses up the cooldown, however it ends.
      update hf_ledger.waiting_event_breaker
      set retry_at = clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms'
      where scope = key_scope;
    end if;
    if cardinality(addresses) = room then
      select remaining.held_until, remaining.held_by into held_until, held_scope
      from hf_ledger.waiting_event_key_room(claim, request, key_scope, rate_scope) as remaining;
    end if;
  end if;
  claim.has_more := claim.has_more or held_until is null and (taken = share or blocked is not null);

  if turn.id is null then
    return;
  end if;
  insert into hf_ledger.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key, held_by)
  select
    case
      -- Several accounts can wait for one key, and the hash keeps the same one from always being first.
      when held_until is not null then held_until + (hashtext(turn.account || held_until) & 1023) * interval '1 us'
      when taken > 0 or share = 0 then clock_timestamp()
      -- The item is locked, usually by another claim. If it stays locked, or is on another shard, the wait is longer.
      when id::text is distinct from turn.held_by then clock_timestamp() + interval '20 ms'
      else clock_timestamp() + interval '1 second'
    end,
    wake_at, turn.rank, turn.version, false, turn.line, turn.account, turn.tenant, turn.key,
    case
      when held_until is not null then held_scope
      -- Naming a skipped item lets the transactions that keep locking it give way.
      when taken < least(share, room) or wake_at < ready_at[cardinality(ready_at)] then id::text
    end
  from hf_ledger.waiting_event
  where status = 'ready'
    and (name, account, hf_ledger.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and wake_at >= turn.from_at
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    and ctid <> all(addresses)
  order by wake_at
  limit 1;
end $$;

CREATE FUNCTION hf_ledger.waiting_event_take_keys(INOUT claim hf_ledger.waiting_event_progress, request hf_ledger.waiting_event_request, turn hf_ledger.waiting_event_turn, share integer) RETURNS hf_ledger.waiting_event_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  list_name text := hf_ledger.key_list(turn.line, turn.account, turn.rank, turn.version);
  left_over int := share;
  goal int := cardinality(claim.chosen) + share;
  visited text[] := '{}';
  lanes hf_ledger.waiting_event_turn[];
  others int;
  is_exhausted boolean;
begin
  -- Keys can be held back or have no items, so the first ones may not fill the share.
  loop
    select * into visited, claim.turns_left, lanes, is_exhausted
    from hf_ledger.waiting_event_pop_turns(request, list_name, turn.from_at, left_over, visited, claim.turns_left);
    for position in 1 .. cardinality(lanes) loop
      -- While the list may have further keys, none gets a second slot.
      others := case when is_exhausted then cardinality(lanes) - position else left_over end;
      claim := hf_ledger.waiting_event_take_items(claim, request, lanes[position], hf_ledger.share_of(left_over, others));
      left_over := goal - cardinality(claim.chosen);
      turn.id := coalesce(turn.id, (lanes[position]).id);
    end loop;
    exit when left_over = 0 or is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := claim.has_more or left_over = 0 or claim.turns_left <= 0;

  if turn.id is null then
    return;
  end if;
  insert into hf_ledger.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select greatest(turn_at, clock_timestamp()), turn_at, rank, version, true, line, account, '', ''
  from hf_ledger.waiting_event_turn
  where list = list_name
    and turn_at >= turn.from_at
  order by turn_at
  limit 1;
end $$;

CREATE FUNCTION hf_ledger.waiting_event_take_line(INOUT claim hf_ledger.waiting_event_progress, request hf_ledger.waiting_event_request, share integer, OUT paused_until timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  first int := cardinality(claim.chosen);
  shared_accounts text[];
  shared_room int;
  rate_scope text := coalesce(request.quota, request.name);
  rate record;
  room int;
  taken int;
begin
  if request.ended is not null then
    perform hf_ledger.waiting_event_record_ends(request);
  end if;
  claim.moment := clock_timestamp();
  claim.scopes := '{}';
  claim.turns_left := 10000;
  claim.has_suspects := false;
  claim.overridden := '{}';

  if coalesce(request.max, request.max_per_key, request.breaker_failures) is not null then
    -- An item whose bucket is still being copied here uses the other shard's part of "max". It does count for its
    -- key, because the bucket can open at any time.
    select coalesce(array_agg(hf_ledger.scope_of(name, account, tenant, key)), '{}'),
      coalesce(array_agg(account) filter (where state is distinct from 'incoming'), '{}')
    into claim.scopes, shared_accounts
    from (
      select name, account, tenant, key, (select state from hf_ledger.shard_bucket where bucket = item.bucket)
      from hf_ledger.waiting_event as item
      where status = 'running'
        and name = request.name
        and wake_at >= to_timestamp(request.leases_from_ms / 1000)
      order by wake_at
    ) as running;
    shared_room := request.max - cardinality(shared_accounts);
    room := shared_room;
  end if;
  if request.rate_max is not null then
    rate := hf_ledger.waiting_event_rate_usage(rate_scope, request.rate_max, request.rate_per_ms);
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      paused_until := rate.free_at + interval '1 ms';
    end if;
  end if;

  claim := hf_ledger.waiting_event_take_accounts(claim, request, greatest(0, least(share, room)), shared_room, shared_accounts);

  taken := cardinality(claim.chosen) - first;
  if request.rate_max is not null and taken > 0 then
    -- The bucket -2 keeps these starts on this shard. Their positions are negative, unlike those of keys.
    perform hf_ledger.waiting_event_count_starts(claim, rate_scope, request.rate_per_ms, array_fill(-2, array[taken]),
      first_position => -first - 2);
  end if;
  if taken >= shared_room then
    claim.has_more := false;
  end if;
end $$;

CREATE FUNCTION hf_ledger.waiting_event_take_permits(claim_owner text, lease_ms double precision, given json, rate_scope text, bucket integer, wanted integer, OUT granted integer, OUT wait_ms double precision) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    AS $$
declare
  request hf_ledger.waiting_event_request := json_populate_record(null::hf_ledger.waiting_event_request, given);
  claim hf_ledger.waiting_event_progress;
  total record;
  own record;
begin
  claim.owner := claim_owner;
  claim.lease_ms := lease_ms;
  perform hf_ledger.waiting_event_lock_limits(request.quota, may_wait => true);
  -- A limit that is null has no starts, and "least" ignores it.
  total := hf_ledger.waiting_event_rate_usage(request.quota, request.rate_max, request.rate_per_ms);
  own := hf_ledger.waiting_event_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
  granted := greatest(0, least(wanted, total.max - total.starts, own.max - own.starts));
  wait_ms := 1 + 1000 * date_part('epoch', greatest(
    case when total.starts >= total.max then total.free_at end,
    case when own.starts >= own.max then own.free_at end,
    clock_timestamp()
  ) - clock_timestamp());

  if granted > 0 and request.rate_max is not null then
    perform hf_ledger.waiting_event_count_starts(claim, request.quota, request.rate_per_ms, array_fill(-2, array[granted]), 0);
  end if;
  if granted > 0 and request.rate_max_per_key is not null then
    perform hf_ledger.waiting_event_count_starts(claim, rate_scope, own.per_ms, array_fill(bucket, array[granted]), 1);
  end if;
end $$;

CREATE FUNCTION hf_ledger.waiting_event_take_ranks(INOUT claim hf_ledger.waiting_event_progress, request hf_ledger.waiting_event_request, turns hf_ledger.waiting_event_turn[], share integer, is_paused boolean) RETURNS hf_ledger.waiting_event_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  goal int := cardinality(claim.chosen) + share;
  before int;
  is_suspect boolean;
  turn hf_ledger.waiting_event_turn;
begin
  claim.has_more := false;
  foreach turn in array turns loop
    before := cardinality(claim.chosen);
    -- An item that has crashed twice in a row is a suspect. A worker starts those one at a time.
    is_suspect := turn.rank <= hf_ledger.rank_of(2, 0);
    share := case
      when claim.has_more then 0 -- An earlier rank still has items that could start.
      when is_suspect then least(goal - before, claim.may_start_suspect::int)
      when turn.account = any(request.crashing) then 0
      else goal - before
    end;
    claim.has_suspects := claim.has_suspects or is_suspect and not claim.may_start_suspect;

    if share > 0 and turn.has_keys then
      claim := hf_ledger.waiting_event_take_keys(claim, request, turn, share);
    elsif share > 0 then
      claim := hf_ledger.waiting_event_take_items(claim, request, turn, share);
    elsif turn.id is not null then
      -- The turn of a paused account is postponed, so that claims do not keep reading it. Any other goes before the
      -- account's turns that have just been served. The next claim meets it again, so passing it is not progress.
      claim.turns_left := claim.turns_left + case when is_paused then 0 else 11 end;
      insert into hf_ledger.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (claim.moment + is_paused::int * interval '1 second', turn.from_at, turn.rank, turn.version,
        turn.has_keys, turn.line, turn.account, '', '');
    end if;

    if is_suspect and cardinality(claim.chosen) > before then
      claim.may_start_suspect := false;
      claim.has_more := false;
    end if;
  end loop;
end $$;

CREATE FUNCTION hf_ledger.waiting_event_wake_keys(scopes text[]) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
begin
  with held as materialized (
    -- Many users can wait for one key, and the first few are enough.
    select first.*
    from unnest(scopes) as scope,
      lateral (
        select *
        from hf_ledger.waiting_event_turn
        where held_by = scope
          and turn_at > moment
        order by rank, turn_at
        limit 16
      ) as first
  )
  insert into hf_ledger.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select *
  from (
    select moment as turn_at, from_at, rank, version, false, line, account, tenant, key
    from held
    union all
    select moment, moment, rank, version, true, line, account, '', ''
    from held
    where key <> ''
  ) as added
  -- The hash shuffles the accounts, so that the same one does not always get a key that several share.
  order by hashtext(account || extract(epoch from moment));
end $$;

CREATE FUNCTION hf_orders.accept_token(leader_name text, leader_token bigint) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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

CREATE FUNCTION hf_orders.account_room(account text, running integer, free integer) RETURNS integer
    LANGUAGE sql IMMUTABLE
    RETURN CASE WHEN ((account = ''::text) OR (free IS NULL)) THEN free ELSE LEAST(free, GREATEST((((3 * free) - running) / 4), ((running = 0))::integer)) END;

CREATE FUNCTION hf_orders.assert_job_held(is_held boolean) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if not is_held then
    raise exception 'the job was canceled, or another attempt has it' using errcode = 'HF0J1';
  end if;
end $$;

CREATE FUNCTION hf_orders.current_epoch() RETURNS integer
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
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
    SET search_path TO 'pg_catalog', 'pg_temp'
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
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  delete from hf_orders.workflow_step where run = deleted;
  delete from hf_orders.workflow_event where run = deleted;
  delete from hf_orders.workflow_event_key where run = deleted;
  delete from hf_orders.workflow_output where run = deleted;
end $$;

CREATE FUNCTION hf_orders.end_child_job() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if new.expires_at is not null
    and old.expires_at is null
    and (
      new.parent->>'wakes' = 'always'
      or new.parent->>'wakes' = 'on-failure' and (new.status <> 'completed' or new.error is not null)
    )
  then
    update hf_orders.job as job
    set wakes = job.wakes + 1,
    priority = case when job.priority < -100 then 1 else job.priority end,
    status = case when job.status = 'scheduled' or job.status = 'parked' and job.crashes < 6 then 'ready' else job.status end,
    wake_at = case when job.status = 'scheduled' or job.status = 'parked' and job.crashes < 6 then clock_timestamp() else job.wake_at end
    where (name, tenant, id) = (new.parent->>'name', new.parent->>'tenant', (new.parent->>'id')::uuid)
      and expires_at is null;
  end if;
  return null;
end $$;

CREATE FUNCTION hf_orders.enqueue(name text, input jsonb, version integer, delay interval DEFAULT NULL::interval, priority integer DEFAULT 0, unique_key text DEFAULT NULL::text, key text DEFAULT NULL::text, principal jsonb DEFAULT NULL::jsonb) RETURNS uuid
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
declare
  tenant text := principal ->> 'tenant';
  scope text := coalesce(to_json(tenant)::text, 'null');
  -- A UUID of version 7, because lists are ordered by ID.
  id uuid := lpad(to_hex(floor(extract(epoch from clock_timestamp()) * 1000)::bigint), 12, '0')
    || '7' || substr(replace(gen_random_uuid()::text, '-', ''), 14);
  declared hf_orders.job_declaration;
  context jsonb := '{"isUnparsed": true}';
  problem text;
  hashed text;
  holders jsonb;
begin
  -- A trigger may take the tenant from a nullable column.
  if principal -> 'tenant' = 'null' then
    principal := principal - 'tenant';
  end if;
  select * into declared
  from hf_orders.job_declaration as declaration
  where declaration.name = enqueue.name;

  if not found then
    -- No worker has declared the job yet, so it gets the defaults. The worker corrects the retention.
    declared := row(name, 7 * 86400000, 'ignore', true, hf_orders.is_shard());
    context := context || jsonb_build_object('assumedRetentionMs', declared.retention_ms);
  end if;

  problem := case
    when (name ~ '^(?!workflow:)[A-Za-z0-9][A-Za-z0-9_.:/-]{0,99}$') is not true
      then 'that is not a valid name for a job'
    when declared.is_sharded then 'it belongs to a sharded service, so only its handlers can enqueue it'
    when (version >= 1) is not true then 'version must be at least 1'
    when (priority between -100 and 100) is not true then 'priority must be from -100 to 100'
    when delay > interval '1000 years' then 'delay must be at most 1000 years'
    when octet_length(input::text) > 1048576 then 'input must have at most 1 MiB'
    when length(key) not between 1 and 255 then 'key must have 1 to 255 characters'
    when unique_key = '' then 'unique_key must not be empty'
    when principal is null then null
    when not declared.has_principal then 'it is not declared with a contract that has a principal'
    when jsonb_typeof(principal -> 'id') is distinct from 'string' or jsonb_typeof(principal -> 'tenant') <> 'string'
      or '' in (principal ->> 'id', tenant)
      then 'the id of principal, and its tenant if it has one, must be strings that are not empty'
  end;
  if problem is not null then
    raise exception 'cannot enqueue the job %: %', quote_nullable(name), problem
      using errcode = 'invalid_parameter_value';
  end if;

  if unique_key is not null then
    hashed := format('[[%s,%s,%s],%s]', to_json(name), scope, scope, to_json(unique_key));
    hashed := translate(encode(sha256(convert_to(hashed, 'UTF8')), 'base64'), '+/=', '-_');
  end if;
  holders := hf_orders.enqueue_jobs(
    name, coalesce(tenant, ''), version,
    context || case when principal is null then '{}' else jsonb_build_object('principal', principal) end,
    null, declared.retention_ms, coalesce(tenant, principal ->> 'id', ''),
    json_build_array(json_build_object(
      'id', id, 'key', coalesce(key, ''), 'priority', priority, 'unique_key', hashed, 'input', input::text,
      'at_ms', case when delay > interval '0' then extract(epoch from clock_timestamp() + delay) * 1000 end,
      'position', 0)),
    case when unique_key is not null then declared.on_duplicate end);
  perform hf_orders.notify_at_commit('hf_orders.jobs', name);
  return coalesce((holders ->> hashed)::uuid, id);
end $_$;

CREATE FUNCTION hf_orders.enqueue_jobs(job_name text, job_tenant text, job_version integer, job_context jsonb, job_parent jsonb, job_retention_ms double precision, job_account text, entries json, on_duplicate text) RETURNS jsonb
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    AS $$
declare
  moment timestamptz := clock_timestamp();
  replaces boolean := on_duplicate = 'replace';
  holders jsonb;
  holder record;
  earlier record;
  awaits_retry boolean;
  withdrawn text[] := '{}';
begin
  -- Each wake_at gets one microsecond for each earlier entry, so that the jobs start in the order of the batch.
  if on_duplicate is null then
    insert into hf_orders.job (
      name, tenant, version, parent, retention_ms, account, id, key, priority, input, enqueued_at,
      context, status, wake_at
    )
    select job_name, job_tenant, job_version, job_parent, job_retention_ms, job_account, id, key, priority, input::json,
      moment,
      job_context || jsonb_strip_nulls(jsonb_build_object('idempotencyKey', idempotency_key)),
      case when due_at > moment then 'scheduled' else 'ready' end,
      greatest(due_at, moment) + position * interval '1 microsecond'
    from
      json_to_recordset(entries) as given(
        id uuid, key text, priority int, input text, in_ms float8, at_ms float8, position int, idempotency_key text
      ),
      lateral (select coalesce(to_timestamp(at_ms / 1000), moment + in_ms * interval '1 ms') as due_at) as due;
    return '{}';
  end if;

  -- The same insert. An entry joins the job that has its unique key and has not started (E4).
  with upserted as (
    insert into hf_orders.job as job (
      name, tenant, version, parent, retention_ms, account, id, key, priority, input, enqueued_at,
      context, status, wake_at, unique_key
    )
    select job_name, job_tenant, job_version, job_parent, job_retention_ms, job_account, id, key, priority, input::json,
      moment,
      job_context || jsonb_strip_nulls(jsonb_build_object('idempotencyKey', idempotency_key)),
      case when due_at > moment then 'scheduled' else 'ready' end,
      greatest(due_at, moment) + position * interval '1 microsecond',
      unique_key
    from
      json_to_recordset(entries) as given(
        id uuid, key text, priority int, input text, in_ms float8, at_ms float8, position int, idempotency_key text,
        unique_key text
      ),
      lateral (select coalesce(to_timestamp(at_ms / 1000), moment + in_ms * interval '1 ms') as due_at) as due
    on conflict (unique_key, (started_at is null)) where unique_key is not null and expires_at is null
    do update
    set version = case when replaces then excluded.version else job.version end,
      context = case when replaces then excluded.context else job.context end,
      account = case when replaces then excluded.account else job.account end,
      key = case when replaces then excluded.key else job.key end,
      priority = case when replaces then excluded.priority else job.priority end,
      input = case when replaces then excluded.input else job.input end,
      status = case
        when replaces then excluded.status
        -- A poll skips the job while it is locked, so this does what the poll would do (E6).
        when job.status in ('scheduled', 'blocked') and job.wake_at <= moment then 'ready'
        else job.status
      end,
      -- A job that stays ready keeps its place in its lane. Otherwise replacements could keep it behind a backlog.
      wake_at = case
        when replaces and (job.status <> 'ready' or excluded.status <> 'ready') then excluded.wake_at
        else job.wake_at
      end
    returning unique_key, id
  )
  select jsonb_object_agg(unique_key, id) into holders
  from upserted
  where unique_key is not null;

  -- These statements have later snapshots, which include a job that has started during the insert.
  for holder in
    select unique_key, holders ->> unique_key as id, holders ->> unique_key = id as is_new
    from json_to_recordset(entries) as given(id text, unique_key text)
    where unique_key is not null
  loop
    select id, is_canceled into earlier
    from hf_orders.job
    where unique_key = holder.unique_key
      and expires_at is null
      and started_at is not null;

    if not found then
      if holder.is_new and on_duplicate <> 'ignore'
        and current_setting('transaction_isolation') <> 'read committed' then
        -- This snapshot may hide a started job. A conflict with that job raises a serialization failure.
        insert into hf_orders.job (name, tenant, id, status, unique_key, started_at)
        values (job_name, job_tenant, md5(holder.id)::uuid, 'canceled', holder.unique_key, moment)
        on conflict do nothing;
        delete from hf_orders.job
        where unique_key = holder.unique_key
          and expires_at is null
          and id::text = md5(holder.id)::uuid::text;
      end if;
      continue when holder.is_new;
      -- Seal the joined job if a claim has just had to skip it (E6).
      update hf_orders.job
      set started_at = enqueued_at - interval '1 microsecond'
      where unique_key = holder.unique_key
        and expires_at is null
        and status || '' = 'ready' -- The expression rules out the index of all ready jobs.
        and exists (select from hf_orders.job_turn where held_by = holder.id and turn_at > moment - interval '1 second');

    elsif replaces then
      -- Lock the earlier job (E5). This weak lock does not delay the renewal of a lease.
      select status <> 'running' and final_error is null and started_at >= enqueued_at into awaits_retry
      from hf_orders.job
      where unique_key = holder.unique_key
        and expires_at is null
        and started_at is not null
      for key share;
      -- Cancel it if it waits for another attempt. If that has just begun, the job is only marked.
      update hf_orders.job
      set is_canceled = true,
        status = case when status = 'running' then 'running' else 'canceled' end,
        expires_at = case when status <> 'running' then clock_timestamp() + retention_ms * interval '1 millisecond' end
      where unique_key = holder.unique_key
        and expires_at is null
        and started_at is not null
        and awaits_retry;

    elsif on_duplicate = 'ignore-until-finished' and holder.is_new and not earlier.is_canceled then
      -- Withdraw the job that was just inserted, and return the earlier one.
      delete from hf_orders.job
      where unique_key = holder.unique_key
        and expires_at is null
        and started_at is null;
      withdrawn := withdrawn || array[holder.unique_key, earlier.id::text];
    end if;
  end loop;
  return holders || jsonb_object(withdrawn);
end $$;

CREATE FUNCTION hf_orders.enter_bucket(wanted integer) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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

CREATE FUNCTION hf_orders.error_pattern(error text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE STRICT
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET standard_conforming_strings TO 'on'
    AS $$
declare
  -- An HTTP status says whether a request may have taken effect, so a pattern keeps it. It is a number that the text
  -- marks as a status, or a common one in any wording. An ID with such a value only gets a group of its own.
  http_status constant text :=
    '(?:[Ss]tatus|STATUS|HTTP(?:/[0-9.]+)?|[Hh]ttp|[Rr]esponse code|responded|answered|returned| with)'
    || '(?:[ _]?(?:[Cc]ode|[Ee]rror))?[ :="''(]*[1-5][0-9]{2}\M'
    || '|\m(?:40[0-489]|410|42[29]|50[0-4]|52[0-4])\M';
  pattern text collate "C" := error;
begin
  -- What Holdfast adds when retries end, so that failed and retrying work share a group.
  pattern := regexp_replace(pattern,
    ' gave up after attempt [0-9]+| [(]limited by `retry.maxDuration`[)]|[.] No release has continued the run .*',
    '', 'g');
  -- The ID of a child, and the item in the name of a step such as "pay:alice".
  pattern := regexp_replace(pattern, ''' [^'']+ of step ''', ''' # of step ''', 'g');
  pattern := regexp_replace(pattern, ':[^'' ]+''', ':#''', 'g');
  -- A list of numbers, none of which is a status.
  pattern := regexp_replace(pattern, '\m[0-9]+(?:, ?[0-9]+){2,}\M', '#', 'g');
  -- A request ID, which may have no digit. It has the prefix "req_", or follows a label such as "Request ID:".
  pattern := regexp_replace(pattern, '\mreq_[\w-]+', '#', 'g');
  pattern := regexp_replace(pattern,
    '((?:request|trace|correlation)[ _-]?id(?:["'']? ?[:=] ?["'']?| ["'']?(?=[\w-]{8})))[\w+/=-]+', '\1#', 'gi');
  -- Words with a digit or an @, and IDs such as "cus_NffrFeUf" or "deadbeef" that happen to have no digit.
  pattern := regexp_replace(pattern,
    '(' || http_status || ')|[\w+-]*[0-9][\w-]*|[\w.+-]+@[\w.-]+|\m[a-z]+_[a-z]*[A-Z]\w*|\m[a-f]{6,}\M', '\1#', 'g');
  -- Decimal numbers, times, addresses and lists.
  pattern := regexp_replace(pattern, '#([.,:/ ]+#)+', '#', 'g');
  -- The only digits left are those of a status, which needs no "#" after it.
  pattern := regexp_replace(pattern, '([0-9])#', '\1', 'g');
  -- Only the beginning counts, because long texts are stored truncated.
  return left(pattern, 300);
end $$;

CREATE FUNCTION hf_orders.fence(lease_name text, lease_token bigint, lease_holder text) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
  select (prefix || substr(digest, length(prefix) + 1, 32 - length(prefix)))::uuid
  from encode(sha256(convert_to(scope, 'UTF8') || decode('00', 'hex') || convert_to(key, 'UTF8')), 'hex') as digest,
    replace(coalesce(substring(key collate "C" from '^([0-9a-f]{8}-[0-9a-f]{4})-7'), ''), '-', '') as prefix
$$;

CREATE FUNCTION hf_orders.inbox_kind(name text) RETURNS integer
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
  select ('x' || left(encode(sha256(convert_to(name, 'UTF8')), 'hex'), 8))::bit(32)::int
$$;

CREATE FUNCTION hf_orders.is_bucket_owned(wanted integer) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  return exists (
    select
    from hf_orders.job
    where (name, tenant, id) = (given->>'name', given->>'tenant', (given->>'id')::uuid)
      and checkpoint->>'cycle' = given->>'cycle'
      and (expires_at is null or error is not null and expires_at > now() or hf_orders.is_job_needed(parent)));
end $$;

CREATE FUNCTION hf_orders.is_moving() RETURNS boolean
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$select false$$;

CREATE FUNCTION hf_orders.is_only_schema() RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
begin
  return pg_relation_size('hf_orders.restore') > 0
    and (select count(*) = 1 from pg_catalog.pg_namespace where nspname ~ '^hf(_|$)');
end $_$;

CREATE FUNCTION hf_orders.is_ownership_checked() RETURNS boolean
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$select true$$;

CREATE FUNCTION hf_orders.is_shard() RETURNS boolean
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$select false$$;

CREATE FUNCTION hf_orders.job_add_turns() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
  turn hf_orders.job_turn;
  is_single boolean := true;
begin
  if tg_level = 'ROW' then
    turn := row(null, moment, new.wake_at, hf_orders.rank_of(new.crashes, new.priority), new.version, false,
      hf_orders.job_line(new.name, new.key, new.priority), new.account, new.tenant, new.key, null, null);
  else
    select wake_at, hf_orders.rank_of(crashes, priority), version, hf_orders.job_line(name, key, priority), account, tenant, key,
      not exists (select from inserted offset 1)
    into turn.from_at, turn.rank, turn.version, turn.line, turn.account, turn.tenant, turn.key, is_single
    from inserted
    where status = 'ready'
    limit 1;
  end if;

  -- For a single item, setting up the aggregates would take longer than the inserts.
  if is_single then
    insert into hf_orders.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    values (moment, turn.from_at, turn.rank, turn.version, false, turn.line, turn.account,
      case when turn.key <> '' then turn.tenant else '' end, turn.key);
    if turn.key <> '' then
      insert into hf_orders.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (moment, moment, turn.rank, turn.version, true, turn.line, turn.account, '', '');
    end if;
  elsif found then
    with lane as materialized (
      select min(wake_at) as first_at, hf_orders.rank_of(crashes, priority) as rank, version,
        hf_orders.job_line(name, key, priority) as line, account, case when key <> '' then tenant else '' end as tenant, key
      from inserted
      where status = 'ready'
      group by 2, 3, 4, 5, 6, 7
    )
    insert into hf_orders.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    select moment, case when has_keys then moment else first_at end, rank, version, has_keys, line, account, tenant, key
    from (
      select first_at, rank, version, false as has_keys, line, account, tenant, key
      from lane
      union all
      select min(first_at), rank, version, true, line, account, '', ''
      from lane
      where key <> ''
      group by rank, version, line, account
    ) as added
    order by first_at;
  end if;
  return null;
end $$;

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
    receipts text[],
    error_code text,
    attempt_history jsonb,
    dismissed_until timestamp with time zone,
    error_pattern text
)
WITH (fillfactor='70', autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

CREATE FUNCTION hf_orders.job_claim(claim_owner text, lease_ms double precision, slots integer, may_start_suspect boolean, requests json, completions json, OUT completed integer[], OUT lines json[], OUT items hf_orders.job[], OUT ready_at timestamp with time zone[]) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $$
declare
  claim hf_orders.job_progress;
  request hf_orders.job_request;
  lines_left int := json_array_length(requests);
  may_wait boolean := lines_left = 1;
  before int;
  served record;
begin
  if completions is not null then
    completed := hf_orders.job_complete(completions);
  end if;
  -- A restored shard can have old copies of items that have continued on another shard. It claims nothing until its
  -- buckets have been compared with those of the other shards.
  if not hf_orders.is_ownership_checked() then
    return;
  end if;
  claim := row(claim_owner, lease_ms, '{}', '{}', may_start_suspect, null, null, null, null, null, null);

  for request in select * from json_populate_recordset(null::hf_orders.job_request, requests) loop
    lines_left := lines_left - 1;
    if request.is_shared then
      -- An "and" could take the locks in either order.
      if not (case when hf_orders.job_lock_limits(request.name, may_wait)
        then hf_orders.job_lock_limits(request.quota, may_wait) else false end) then
        lines := lines || 'null'::json;
        continue;
      end if;
    end if;

    before := cardinality(claim.chosen);
    served := hf_orders.job_take_line(claim, request,
      least(request.slots, hf_orders.share_of(slots - before, lines_left)));
    claim := served.claim;

    lines := lines || json_build_object(
      'taken', cardinality(claim.chosen) - before,
      'firstMs', hf_orders.job_first_turn_ms(request, to_timestamp(request.from_ms / 1000)),
      'laterMs', hf_orders.job_first_turn_ms(request, clock_timestamp() + interval '1 us'),
      'nowMs', date_part('epoch', clock_timestamp()) * 1000,
      'pausedUntilMs', date_part('epoch', served.paused_until) * 1000,
      'hasMore', claim.has_more,
      'hasSuspects', claim.has_suspects,
      'overridden', claim.overridden
    );
  end loop;

  if cardinality(claim.chosen) > 0 then
    with leased as (
      update hf_orders.job as item
      set status = 'running',
        owner = claim_owner,
        started_at = clock_timestamp(),
        wake_at = clock_timestamp() + lease_ms * interval '1 ms'
      from unnest(claim.chosen) with ordinality as chosen(address, position)
      where item.ctid = address
      returning item, position
    )
    select array_agg(item order by position) into items from leased;
    ready_at := claim.ready_at;
  end if;
end $$;

CREATE FUNCTION hf_orders.job_complete(completions json) RETURNS integer[]
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  positions int[];
begin
  with completed as (
    update hf_orders.job as job
    set status = 'completed',
      result = given.result::json,
      progress = coalesce(given.progress::jsonb, job.progress),
      checkpoint = null,
      error = null,
      owner = null,
      wake_at = null,
      expires_at = clock_timestamp() + job.retention_ms * interval '1 ms'
    from
      rows from (
        json_to_recordset(completions) as (
          name text, tenant text, id uuid, owner text, commits int, progress text, result text
        )
      ) with ordinality as given,
      lateral (
        select ctid
        from hf_orders.job
        where (name, tenant, id) = (given.name, given.tenant, given.id)
        for no key update skip locked
      ) as locked
    where job.ctid = locked.ctid
      and job.owner = given.owner
      and not job.is_canceled
      and job.commits >= given.commits
      and (job.bucket < 0 or hf_orders.try_hold_bucket(job.bucket))
      -- A job that wakes its parent would wait for the parent's row.
      and job.parent ->> 'wakes' is distinct from 'always'
    returning ordinality::int as position
  )
  select array_agg(position) into positions from completed;
  return positions;
end $$;

CREATE FUNCTION hf_orders.job_count_starts(claim hf_orders.job_progress, scope text, per_ms double precision, buckets integer[], first_position integer) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  window_ms float8 := per_ms + least(per_ms / 20, 1000);
begin
  insert into hf_orders.job_start (owner, position, scope, count, bucket, window_ms, expires_at)
  select claim.owner, first_position + row_number() over (order by bucket), scope, count(*), bucket, window_ms,
    clock_timestamp() + (window_ms + claim.lease_ms) * interval '1 ms'
  from unnest(buckets) as bucket
  group by bucket;
end $$;

CREATE FUNCTION hf_orders.job_first_turn_ms(request hf_orders.job_request, since timestamp with time zone) RETURNS double precision
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  return (
    select date_part('epoch', turn_at) * 1000
    from hf_orders.job_turn
    where list = request.line
      and turn_at >= since
      and version <= request.version
    order by turn_at
    limit 1
  );
end $$;

CREATE FUNCTION hf_orders.job_has_started(wanted text) RETURNS boolean
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  return exists (
    select
    from hf_orders.job
    where unique_key = wanted
      and started_at is not null
      and expires_at is null
  );
end $$;

CREATE FUNCTION hf_orders.job_is_blocked(item hf_orders.job) RETURNS boolean
    LANGUAGE sql STABLE
    RETURN (((item).unique_key IS NOT NULL) AND ((item).started_at IS NULL) AND hf_orders.job_has_started((item).unique_key));

CREATE FUNCTION hf_orders.job_key_room(claim hf_orders.job_progress, request hf_orders.job_request, wanted text, rate_scope text, OUT room integer, OUT held_until timestamp with time zone, OUT held_by text, OUT is_open boolean, OUT per_ms double precision) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  rate record;
begin
  if request.breaker_failures is not null then
    select true, retry_at
    into is_open, held_until
    from hf_orders.job_breaker
    where scope = wanted
      and failures >= request.breaker_failures is true;
  end if;

  room := case when is_open then 1 else request.max_per_key end - cardinality(array_positions(claim.scopes, wanted));
  if room <= 0 then
    -- The end of an item wakes its key, so this matters only if that is lost. The time is rounded, so that all lanes
    -- of a key become due together, and their priorities decide.
    held_until := greatest(held_until, date_trunc('second', claim.moment) + interval '2 seconds');
  end if;

  held_by := wanted;
  if request.rate_max_per_key is not null then
    rate := hf_orders.job_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
    per_ms := rate.per_ms;
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      held_until := greatest(held_until, rate.free_at + interval '1 ms');
      held_by := rate_scope;
    end if;
  end if;

  if held_until > claim.moment then
    room := 0;
    -- A deploy can change the limits, so a key is looked at every minute.
    held_until := least(held_until, claim.moment + interval '1 minute');
  else
    held_until := null;
  end if;
end $$;

CREATE FUNCTION hf_orders.job_line(name text, key text, priority integer) RETURNS text
    LANGUAGE sql IMMUTABLE
    RETURN CASE WHEN (priority < '-100'::integer) THEN ((name || ' '::text) || (priority)::text) ELSE name END;

CREATE FUNCTION hf_orders.job_lock_limits(wanted text, may_wait boolean) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  lock_space int := 'hf_orders.job'::regclass::oid::int;
begin
  if wanted is null then
    return true;
  elsif may_wait then
    perform pg_advisory_xact_lock(lock_space, hashtext(wanted));
    return true;
  end if;
  return pg_try_advisory_xact_lock(lock_space, hashtext(wanted));
end $$;

CREATE FUNCTION hf_orders.key_list(line text, account text, rank integer, version integer) RETURNS text
    LANGUAGE sql IMMUTABLE
    RETURN (((((((' '::text || line) || ' '::text) || (rank)::text) || ' '::text) || (version)::text) || ' '::text) || account);

CREATE TABLE hf_orders.job_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    version integer NOT NULL,
    has_keys boolean NOT NULL,
    line text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    held_by text COLLATE pg_catalog."C",
    list text GENERATED ALWAYS AS (
CASE key
    WHEN ''::text THEN line
    ELSE hf_orders.key_list(line, account, rank, version)
END) STORED COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000', vacuum_truncate=off);

CREATE FUNCTION hf_orders.job_pop_turns(request hf_orders.job_request, list_name text, since timestamp with time zone, wanted integer, INOUT visited text[], INOUT turns_left integer, OUT merged hf_orders.job_turn[], OUT is_exhausted boolean) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  goal int := cardinality(visited) + wanted;
  until timestamptz;
  head hf_orders.job_turn[];
begin
  merged := '{}';
  -- An account or a key can have many turns, so one batch of turns may not be enough.
  loop
    -- Each scan reads the clock anew, so that it finds the turns that other claims have just added.
    until := clock_timestamp();
    head := array(
      select due
      from hf_orders.job_turn as due
      where list = list_name
        and turn_at between since and until
        and version <= request.version
        and case key when '' then account else key end <> all(visited)
      order by turn_at, id
      limit wanted
      for update skip locked
    );
    if cardinality(head) < wanted then
      -- The same scan now includes the turns that other claims have locked (claims-skip-locks).
      until := clock_timestamp();
      head := head || array(
        select due
        from hf_orders.job_turn as due
        where list = list_name
          and turn_at between since and until
          and version <= request.version
          and case key when '' then account else key end <> all(visited)
          and id <> all(array(select id from unnest(head)))
        order by turn_at, id
        limit wanted - cardinality(head)
      );
    end if;
    is_exhausted := cardinality(head) < wanted;
    exit when cardinality(head) = 0;

    with first as materialized (
      -- The first turn of each account or key.
      select distinct on (account, key) *
      from unnest(head)
      order by account, key, turn_at, id
    ),
    own as materialized (
      -- All its turns, including earlier ones that are locked, which can lead to older or more urgent items. The
      -- ranks of an account move together, so that it gains nothing by using several priorities.
      select first.turn_at as place_at, first.id as place_id, later.*
      from first,
        lateral (
          select ctid as address, *
          from hf_orders.job_turn
          where (line, account, key) = (first.line, first.account, first.key)
            and turn_at >= since
            and (list = list_name) is true -- In this form, it cannot make the planner read the whole list.
            and version <= request.version
          order by turn_at
          offset 0 -- This keeps the subquery one index scan for each row, instead of a join.
        ) as later
      limit wanted + greatest(0, turns_left)
    ),
    deleted as (
      delete from hf_orders.job_turn
      where ctid = any(array(
        select ctid
        from hf_orders.job_turn
        where ctid = any(array(select address from own))
        for update skip locked
      ))
      returning id
    )
    select merged || array_agg(turn order by place_at, place_id, (turn).rank, (turn).turn_at, first_id),
      visited || array_agg(distinct case (turn).key when '' then (turn).account else (turn).key end),
      turns_left - coalesce(sum(turns + 10), 0)
    into merged, visited, turns_left
    from (
      select place_at, place_id, min(id) as first_id, count(*) as turns,
        row(
          min(id) filter (where id in (select id from deleted)),
          min(turn_at), min(from_at), rank, version, has_keys, line, account, tenant, key, max(held_by), list_name
        )::hf_orders.job_turn as turn
      from own
      group by place_at, place_id, rank, version, has_keys, line, account, tenant, key
    ) as grouped;

    wanted := goal - cardinality(visited);
    exit when wanted = 0 or is_exhausted or turns_left <= 0;
  end loop;
end $$;

CREATE FUNCTION hf_orders.job_rate_usage(wanted text, declared_max integer, declared_ms double precision, OUT max integer, OUT per_ms double precision, OUT starts integer, OUT free_at timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
begin
  select coalesce(min(rate.max), declared_max), coalesce(min(rate.per_ms), declared_ms)
  into max, per_ms
  from hf_orders.job_rate as rate
  where scope = wanted;

  -- An unconfirmed start has a later expiry, but can be confirmed at any moment.
  select coalesce(sum(count), 0), min(least(expires_at, moment + window_ms * interval '1 ms') - excess)
  into starts, free_at
  from hf_orders.job_start,
    -- The part of the window that no longer applies, because the period has been shortened.
    lateral (select greatest(0, window_ms - per_ms - 1000) * interval '1 ms' as excess) as shortened
  where scope = wanted
    and expires_at > moment
    and expires_at - excess > moment;
end $$;

CREATE FUNCTION hf_orders.job_record_ends(request hf_orders.job_request) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  cooled_at timestamptz := clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms';
begin
  if request.breaker_failures is not null then
    delete from hf_orders.job_breaker
    where scope = any(array(
      select scope
      from json_to_recordset(request.ended) as ended(scope text, has_succeeded boolean)
      where has_succeeded
    ));

    insert into hf_orders.job_breaker as breaker (scope, failures, retry_at, expires_at)
    select scope, failures, cooled_at, cooled_at + interval '1 day'
    from json_to_recordset(request.ended) as ended(scope text, failures int)
    where failures > 0
    on conflict (scope) do update
    set failures = breaker.failures + excluded.failures,
      retry_at = excluded.retry_at,
      expires_at = excluded.expires_at;
  end if;
  perform hf_orders.job_wake_keys(array(select scope from json_to_recordset(request.ended) as ended(scope text)));
end $$;

CREATE FUNCTION hf_orders.job_take_accounts(INOUT claim hf_orders.job_progress, request hf_orders.job_request, share integer, shared_room integer, shared_accounts text[]) RETURNS hf_orders.job_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  first int := cardinality(claim.chosen);
  taken int := 0;
  visited text[] := '{}';
  served int := 0;
  others int;
  merged hf_orders.job_turn[];
  is_exhausted boolean;
  own hf_orders.job_turn[] := '{}';
  account text;
  running int;
  room int;
  has_more boolean := false;
begin
  -- Accounts can be paused or have few items, so the first ones may not fill the share.
  while taken < share loop
    select * into visited, claim.turns_left, merged, is_exhausted
    from hf_orders.job_pop_turns(request, request.line, to_timestamp(request.from_ms / 1000),
      share - taken, visited, claim.turns_left);
    for position in 1 .. cardinality(merged) loop
      -- Collect the turns of one account.
      own := own || merged[position];
      account := (merged[position]).account;
      continue when (merged[position + 1]).account = account;

      running := coalesce((request.running ->> account)::int, 0);
      room := least(
        hf_orders.account_room(account, running, request.free - taken),
        hf_orders.account_room(account, cardinality(array_positions(shared_accounts, account)), shared_room - taken),
        (request.room ->> account)::int
      );
      if request.room ? account then
        claim.overridden := claim.overridden || account;
      end if;
      served := served + 1;
      -- While the line may have further accounts, none gets a second slot.
      others := case when is_exhausted then cardinality(visited) - served else share - taken end;
      claim := hf_orders.job_take_ranks(claim, request, own,
        share => least(room, hf_orders.share_of(share - taken, others)),
        is_paused => running = 0 and (request.room ->> account = '0' or account = any(request.crashing)) is true);

      has_more := has_more or claim.has_more and cardinality(claim.chosen) - first - taken < room;
      taken := cardinality(claim.chosen) - first;
      own := '{}';
    end loop;
    exit when is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := has_more or taken = share or claim.turns_left <= 0;
end $$;

CREATE FUNCTION hf_orders.job_take_items(INOUT claim hf_orders.job_progress, request hf_orders.job_request, turn hf_orders.job_turn, share integer) RETURNS hf_orders.job_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  key_scope text;
  rate_scope text;
  room int;
  held_until timestamptz;
  held_scope text;
  is_open boolean;
  per_ms float8;
  addresses tid[];
  ready_at timestamptz[];
  buckets int[];
  blocked tid[];
  taken int;
begin
  if request.is_shared then
    key_scope := hf_orders.scope_of(request.name, turn.account, turn.tenant, turn.key);
    rate_scope := hf_orders.rate_scope_of(request.name, request.quota, turn.account, turn.tenant, turn.key);
    select * into room, held_until, held_scope, is_open, per_ms
    from hf_orders.job_key_room(claim, request, key_scope, rate_scope);
  end if;

  select
    coalesce(array_agg(ctid) filter (where not is_blocked), '{}'),
    array_agg(wake_at) filter (where not is_blocked),
    array_agg(bucket) filter (where not is_blocked),
    array_agg(ctid) filter (where is_blocked),
    count(*)
  into addresses, ready_at, buckets, blocked, taken
  from (
    select ctid, wake_at, bucket, hf_orders.job_is_blocked(item) as is_blocked
    from hf_orders.job as item
    where status = 'ready'
      and (name, account, hf_orders.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
      and wake_at >= turn.from_at
      and version = turn.version
      and (turn.key = '' or tenant = turn.tenant)
      -- A shard takes only the items of its own buckets, and keeps those from moving until the commit.
      and case
        when bucket < 0 then true
        when (select state from hf_orders.shard_bucket where bucket = item.bucket) = 'owned' then hf_orders.try_hold_bucket(bucket)
      end
    order by wake_at, id
    limit least(share, room)
    for no key update skip locked
  ) as oldest;

  claim.chosen := claim.chosen || addresses;
  claim.ready_at := claim.ready_at || ready_at;

  if blocked is not null then
    -- A poll makes it ready again after a tenth of its age, so there is no wakeup that could be lost.
    update hf_orders.job
    set status = 'blocked',
      wake_at = clock_timestamp() + least(greatest((now() - enqueued_at) / 10, '0.1 seconds'), '5 minutes')
    where ctid = any(blocked);
  end if;

  if request.is_shared and buckets is not null then
    claim.scopes := claim.scopes || array_fill(key_scope, array[cardinality(addresses)]);
    if per_ms is not null then
      perform hf_orders.job_count_starts(claim, rate_scope, per_ms, buckets,
        first_position => cardinality(claim.chosen) - cardinality(addresses));
    end if;
    if is_open then
      -- The attempt uses up the cooldown, however it ends.
      update hf_orders.job_breaker
      set retry_at = clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms'
      where scope = key_scope;
    end if;
    if cardinality(addresses) = room then
      select remaining.held_until, remaining.held_by into held_until, held_scope
      from hf_orders.job_key_room(claim, request, key_scope, rate_scope) as remaining;
    end if;
  end if;
  claim.has_more := claim.has_more or held_until is null and (taken = share or blocked is not null);

  if turn.id is null then
    return;
  end if;
  insert into hf_orders.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key, held_by)
  select
    case
      -- Several accounts can wait for one key, and the hash keeps the same one from always being first.
      when held_until is not null then held_until + (hashtext(turn.account || held_until) & 1023) * interval '1 us'
      when taken > 0 or share = 0 then clock_timestamp()
      -- The item is locked, usually by another claim. If it stays locked, or is on another shard, the wait is longer.
      when id::text is distinct from turn.held_by then clock_timestamp() + interval '20 ms'
      else clock_timestamp() + interval '1 second'
    end,
    wake_at, turn.rank, turn.version, false, turn.line, turn.account, turn.tenant, turn.key,
    case
      when held_until is not null then held_scope
      -- Naming a skipped item lets the transactions that keep locking it give way.
      when taken < least(share, room) or wake_at < ready_at[cardinality(ready_at)] then id::text
    end
  from hf_orders.job
  where status = 'ready'
    and (name, account, hf_orders.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and wake_at >= turn.from_at
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    and ctid <> all(addresses)
  order by wake_at
  limit 1;
end $$;

CREATE FUNCTION hf_orders.job_take_keys(INOUT claim hf_orders.job_progress, request hf_orders.job_request, turn hf_orders.job_turn, share integer) RETURNS hf_orders.job_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  list_name text := hf_orders.key_list(turn.line, turn.account, turn.rank, turn.version);
  left_over int := share;
  goal int := cardinality(claim.chosen) + share;
  visited text[] := '{}';
  lanes hf_orders.job_turn[];
  others int;
  is_exhausted boolean;
begin
  -- Keys can be held back or have no items, so the first ones may not fill the share.
  loop
    select * into visited, claim.turns_left, lanes, is_exhausted
    from hf_orders.job_pop_turns(request, list_name, turn.from_at, left_over, visited, claim.turns_left);
    for position in 1 .. cardinality(lanes) loop
      -- While the list may have further keys, none gets a second slot.
      others := case when is_exhausted then cardinality(lanes) - position else left_over end;
      claim := hf_orders.job_take_items(claim, request, lanes[position], hf_orders.share_of(left_over, others));
      left_over := goal - cardinality(claim.chosen);
      turn.id := coalesce(turn.id, (lanes[position]).id);
    end loop;
    exit when left_over = 0 or is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := claim.has_more or left_over = 0 or claim.turns_left <= 0;

  if turn.id is null then
    return;
  end if;
  insert into hf_orders.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select greatest(turn_at, clock_timestamp()), turn_at, rank, version, true, line, account, '', ''
  from hf_orders.job_turn
  where list = list_name
    and turn_at >= turn.from_at
  order by turn_at
  limit 1;
end $$;

CREATE FUNCTION hf_orders.job_take_line(INOUT claim hf_orders.job_progress, request hf_orders.job_request, share integer, OUT paused_until timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  first int := cardinality(claim.chosen);
  shared_accounts text[];
  shared_room int;
  rate_scope text := coalesce(request.quota, request.name);
  rate record;
  room int;
  taken int;
begin
  if request.ended is not null then
    perform hf_orders.job_record_ends(request);
  end if;
  claim.moment := clock_timestamp();
  claim.scopes := '{}';
  claim.turns_left := 10000;
  claim.has_suspects := false;
  claim.overridden := '{}';

  if coalesce(request.max, request.max_per_key, request.breaker_failures) is not null then
    -- An item whose bucket is still being copied here uses the other shard's part of "max". It does count for its
    -- key, because the bucket can open at any time.
    select coalesce(array_agg(hf_orders.scope_of(name, account, tenant, key)), '{}'),
      coalesce(array_agg(account) filter (where state is distinct from 'incoming'), '{}')
    into claim.scopes, shared_accounts
    from (
      select name, account, tenant, key, (select state from hf_orders.shard_bucket where bucket = item.bucket)
      from hf_orders.job as item
      where status = 'running'
        and name = request.name
        and wake_at >= to_timestamp(request.leases_from_ms / 1000)
      order by wake_at
    ) as running;
    shared_room := request.max - cardinality(shared_accounts);
    room := shared_room;
  end if;
  if request.rate_max is not null then
    rate := hf_orders.job_rate_usage(rate_scope, request.rate_max, request.rate_per_ms);
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      paused_until := rate.free_at + interval '1 ms';
    end if;
  end if;

  claim := hf_orders.job_take_accounts(claim, request, greatest(0, least(share, room)), shared_room, shared_accounts);

  taken := cardinality(claim.chosen) - first;
  if request.rate_max is not null and taken > 0 then
    -- The bucket -2 keeps these starts on this shard. Their positions are negative, unlike those of keys.
    perform hf_orders.job_count_starts(claim, rate_scope, request.rate_per_ms, array_fill(-2, array[taken]),
      first_position => -first - 2);
  end if;
  if taken >= shared_room then
    claim.has_more := false;
  end if;
end $$;

CREATE FUNCTION hf_orders.job_take_permits(claim_owner text, lease_ms double precision, given json, rate_scope text, bucket integer, wanted integer, OUT granted integer, OUT wait_ms double precision) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    AS $$
declare
  request hf_orders.job_request := json_populate_record(null::hf_orders.job_request, given);
  claim hf_orders.job_progress;
  total record;
  own record;
begin
  claim.owner := claim_owner;
  claim.lease_ms := lease_ms;
  perform hf_orders.job_lock_limits(request.quota, may_wait => true);
  -- A limit that is null has no starts, and "least" ignores it.
  total := hf_orders.job_rate_usage(request.quota, request.rate_max, request.rate_per_ms);
  own := hf_orders.job_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
  granted := greatest(0, least(wanted, total.max - total.starts, own.max - own.starts));
  wait_ms := 1 + 1000 * date_part('epoch', greatest(
    case when total.starts >= total.max then total.free_at end,
    case when own.starts >= own.max then own.free_at end,
    clock_timestamp()
  ) - clock_timestamp());

  if granted > 0 and request.rate_max is not null then
    perform hf_orders.job_count_starts(claim, request.quota, request.rate_per_ms, array_fill(-2, array[granted]), 0);
  end if;
  if granted > 0 and request.rate_max_per_key is not null then
    perform hf_orders.job_count_starts(claim, rate_scope, own.per_ms, array_fill(bucket, array[granted]), 1);
  end if;
end $$;

CREATE FUNCTION hf_orders.job_take_ranks(INOUT claim hf_orders.job_progress, request hf_orders.job_request, turns hf_orders.job_turn[], share integer, is_paused boolean) RETURNS hf_orders.job_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  goal int := cardinality(claim.chosen) + share;
  before int;
  is_suspect boolean;
  turn hf_orders.job_turn;
begin
  claim.has_more := false;
  foreach turn in array turns loop
    before := cardinality(claim.chosen);
    -- An item that has crashed twice in a row is a suspect. A worker starts those one at a time.
    is_suspect := turn.rank <= hf_orders.rank_of(2, 0);
    share := case
      when claim.has_more then 0 -- An earlier rank still has items that could start.
      when is_suspect then least(goal - before, claim.may_start_suspect::int)
      when turn.account = any(request.crashing) then 0
      else goal - before
    end;
    claim.has_suspects := claim.has_suspects or is_suspect and not claim.may_start_suspect;

    if share > 0 and turn.has_keys then
      claim := hf_orders.job_take_keys(claim, request, turn, share);
    elsif share > 0 then
      claim := hf_orders.job_take_items(claim, request, turn, share);
    elsif turn.id is not null then
      -- The turn of a paused account is postponed, so that claims do not keep reading it. Any other goes before the
      -- account's turns that have just been served. The next claim meets it again, so passing it is not progress.
      claim.turns_left := claim.turns_left + case when is_paused then 0 else 11 end;
      insert into hf_orders.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (claim.moment + is_paused::int * interval '1 second', turn.from_at, turn.rank, turn.version,
        turn.has_keys, turn.line, turn.account, '', '');
    end if;

    if is_suspect and cardinality(claim.chosen) > before then
      claim.may_start_suspect := false;
      claim.has_more := false;
    end if;
  end loop;
end $$;

CREATE FUNCTION hf_orders.job_wake_keys(scopes text[]) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
begin
  with held as materialized (
    -- Many users can wait for one key, and the first few are enough.
    select first.*
    from unnest(scopes) as scope,
      lateral (
        select *
        from hf_orders.job_turn
        where held_by = scope
          and turn_at > moment
        order by rank, turn_at
        limit 16
      ) as first
  )
  insert into hf_orders.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select *
  from (
    select moment as turn_at, from_at, rank, version, false, line, account, tenant, key
    from held
    union all
    select moment, moment, rank, version, true, line, account, '', ''
    from held
    where key <> ''
  ) as added
  -- The hash shuffles the accounts, so that the same one does not always get a key that several share.
  order by hashtext(account || extract(epoch from moment));
end $$;

CREATE FUNCTION hf_orders.manifest() RETURNS json
    LANGUAGE sql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$ select $json${
 "migrations": [
  {
   "scope": "hf",
   "number": 1,
   "name": "core",
   "checksum": "e3ebc77909cbf475523139fb1eb914c4d3efe38e40b9cbf6e98614a1567c67a0"
  },
  {
   "scope": "hf",
   "number": 2,
   "name": "overrides",
   "checksum": "812440336966865c861d706a21b8e4e9488841e956772072f07446a15c4a1301"
  },
  {
   "scope": "hf",
   "number": 3,
   "name": "attempt_history",
   "checksum": "490c3832f4cf8f9b198426380f72bf92013671c02f6befba4d8c600c207acef9"
  },
  {
   "scope": "hf",
   "number": 4,
   "name": "subscription_lines",
   "checksum": "6f77f386d4b0288f35b8e576ff8d3daa31d5907f3c23b3118810e8287938e276"
  },
  {
   "scope": "hf",
   "number": 5,
   "name": "producers",
   "checksum": "74e2dc14db86a8f5d4f75efc1befd886ed042819166a7d270e646fa03b2333a7"
  },
  {
   "scope": "hf",
   "number": 6,
   "name": "claim_needs_6",
   "checksum": "444142ee91e12cbc6ad6f42343eeebd3166d65b9107ee0322068ec4dc940dd42"
  },
  {
   "scope": "hf",
   "number": 7,
   "name": "backfill",
   "checksum": "3bb0f87f4fdfd8e54ac098664242df783936f4a2cdbed81e85f30a3e67cc9a27"
  },
  {
   "scope": "hf",
   "number": 8,
   "name": "error_pattern",
   "checksum": "28948815bd4668859d72ed2ce07f3d5431837dfafaaee3a5150cbaea6a77e923"
  },
  {
   "scope": "hf:jobs",
   "number": 1,
   "name": "jobs",
   "checksum": "3c415da96be3700694218c81b387db935f107e5865604102b4db8d91e81986fe"
  },
  {
   "scope": "hf:jobs",
   "number": 2,
   "name": "attempt_history",
   "checksum": "0baab9c130d25b5caf6b8504d5d4e8a3f1a77c9227134c4c889ec716e47d23e7"
  },
  {
   "scope": "hf:jobs",
   "number": 3,
   "name": "workers",
   "checksum": "d49bd4e4a3a969229128f8063033d6fd5e43b6e5baec3ed6804a2142b0939128"
  },
  {
   "scope": "hf:jobs",
   "number": 4,
   "name": "enqueue",
   "checksum": "93983250bed2ac22262a54ff1f1ba26b1dc6ddce2efba6140ad66e2b7fab9213"
  },
  {
   "scope": "hf:jobs",
   "number": 5,
   "name": "renewals",
   "checksum": "680f4bfec197cd1fb7a64272aff0171354f38a4ba8da25f45f82be484dfced35"
  },
  {
   "scope": "hf:jobs",
   "number": 6,
   "name": "creation_order",
   "checksum": "9057db28f8ed659f700b825e57bebd9a63605c5c166992f24122699bbc25205f"
  },
  {
   "scope": "hf:jobs",
   "number": 7,
   "name": "dismissals",
   "checksum": "f100b9ee7c3b0a7bdd1e24e74bf2fb021629368411e4f0241ea3a190b72195a1"
  },
  {
   "scope": "hf:jobs",
   "number": 8,
   "name": "statistics",
   "checksum": "7f40729c36437d371a58aced8a93d640426405bb3cb0caa80f2c1636c66cd5c8"
  },
  {
   "scope": "hf:jobs",
   "number": 9,
   "name": "worker_limits",
   "checksum": "9f6f7daef21c2e718a7ed039c11ea1982fa1963bc680d06c9b4a88bd2adb2d52"
  },
  {
   "scope": "hf:jobs",
   "number": 10,
   "name": "errors",
   "checksum": "8c7cfa8bd103bf2fc944a692b2f281432be942739332575ec1973fbc0e142ab5"
  },
  {
   "scope": "hf:jobs",
   "number": 11,
   "name": "claim_needs_11",
   "checksum": "5b793aefc4358f8b05f8b433b2d10276f3a9a876653d5cc6def5d7122eeca81c"
  },
  {
   "scope": "hf:jobs",
   "number": 12,
   "name": "backfill",
   "checksum": "bd7cac519cb8b8c5bf2360c3a76d8579732f328e35705873e22e231ff12c7c3b"
  },
  {
   "scope": "hf:jobs",
   "number": 13,
   "name": "error_pattern",
   "checksum": "ccfd9f8188502f8266d101891b64364ff8bffa3755a54842cc4b333551b3a452"
  },
  {
   "scope": "hf:jobs",
   "number": 14,
   "name": "child_wake",
   "checksum": "46966fd5349362efee220a9aadaa74f552d634140f7d5dc8281f52dc8c56e462"
  },
  {
   "scope": "hf:workflows",
   "number": 1,
   "name": "workflows",
   "checksum": "ea8a0cd5c77e2f05d81cfb8b7d755ba022d1fb39e8bf075b85548066fa4ce4b9"
  },
  {
   "scope": "hf:workflows",
   "number": 2,
   "name": "retained_children",
   "checksum": "fe2a5adcbdcea260bb8e0492143f8d3c93114f9f97309f3a2015146b13db7284"
  },
  {
   "scope": "hf:workflows",
   "number": 3,
   "name": "starts",
   "checksum": "3bff7cf9c228b79d657f80ba638d80d3dfcbe0642867088b3d635499c4adaa14"
  },
  {
   "scope": "hf:workflows",
   "number": 4,
   "name": "event_keys",
   "checksum": "69fa002f64c0bd63057f926de112da355ce87d7591c37085e8695b95c51c0041"
  },
  {
   "scope": "service",
   "number": 1,
   "name": "receipt",
   "checksum": "0d041f83aa693d86cdbb7653118ac2cca6e81167098d4c6fe5f04383aa4ac2e3"
  }
 ],
 "objects": [
  "accept_token()",
  "accepted_token",
  "accepted_token_fence",
  "account_room()",
  "active_subscription",
  "assert_job_held()",
  "audit",
  "audit_expiry",
  "audit_subject",
  "cancelable_event",
  "cancelable_event_bucket",
  "cancelable_event_due",
  "cancelable_event_lookup",
  "current_epoch()",
  "database_identity()",
  "delete_run()",
  "end_child_job()",
  "enqueue()",
  "enqueue_jobs()",
  "enter_bucket()",
  "error_pattern()",
  "fence()",
  "idempotency_scope",
  "inbox",
  "inbox_id()",
  "inbox_kind()",
  "inbox_not_done",
  "is_bucket_owned()",
  "is_job_needed()",
  "is_moving()",
  "is_only_schema()",
  "is_ownership_checked()",
  "is_shard()",
  "job",
  "job.job_ended",
  "job.work_copied",
  "job.work_inserted",
  "job.work_updated",
  "job_add_turns()",
  "job_breaker",
  "job_breaker_expiry",
  "job_child",
  "job_claim()",
  "job_complete()",
  "job_count_starts()",
  "job_created",
  "job_declaration",
  "job_deploy",
  "job_error",
  "job_expiry",
  "job_first_turn_ms()",
  "job_has_started()",
  "job_history",
  "job_is_blocked()",
  "job_key_room()",
  "job_line()",
  "job_lock_limits()",
  "job_pop_turns()",
  "job_process",
  "job_progress",
  "job_rate",
  "job_rate_usage()",
  "job_ready",
  "job_record_ends()",
  "job_renewal",
  "job_renewal_expiry",
  "job_request",
  "job_run",
  "job_sample",
  "job_schedule",
  "job_schedule_due",
  "job_start",
  "job_start_expiry",
  "job_start_scope",
  "job_statistic",
  "job_stuck",
  "job_suspect",
  "job_take_accounts()",
  "job_take_items()",
  "job_take_keys()",
  "job_take_line()",
  "job_take_permits()",
  "job_take_ranks()",
  "job_timer",
  "job_turn",
  "job_turn_held",
  "job_turn_id_seq",
  "job_turn_order",
  "job_unique",
  "job_wake_keys()",
  "job_worker",
  "key_list()",
  "lease",
  "lease_fence",
  "manifest()",
  "migration",
  "migration_progress",
  "next_seq()",
  "notification",
  "notification.send_notification",
  "notify_at_commit()",
  "outbox",
  "outbox_bucket",
  "outbox_cancelable",
  "outbox_due",
  "override",
  "publish_subscriptions()",
  "quota",
  "rank_of()",
  "rate_scope_of()",
  "restore",
  "scope_of()",
  "send_notification()",
  "seq",
  "shard_bucket",
  "shard_bucket_fence",
  "shard_origin()",
  "share_of()",
  "subscription",
  "subscription.publish",
  "try_hold_bucket()",
  "waiting_event",
  "waiting_event.work_copied",
  "waiting_event.work_inserted",
  "waiting_event.work_updated",
  "waiting_event_add_turns()",
  "waiting_event_breaker",
  "waiting_event_breaker_expiry",
  "waiting_event_bucket",
  "waiting_event_claim()",
  "waiting_event_count_starts()",
  "waiting_event_expiry",
  "waiting_event_first_turn_ms()",
  "waiting_event_is_blocked()",
  "waiting_event_key_room()",
  "waiting_event_line()",
  "waiting_event_lock_limits()",
  "waiting_event_order",
  "waiting_event_pop_turns()",
  "waiting_event_progress",
  "waiting_event_rate",
  "waiting_event_rate_usage()",
  "waiting_event_ready",
  "waiting_event_record_ends()",
  "waiting_event_request",
  "waiting_event_start",
  "waiting_event_start_expiry",
  "waiting_event_start_scope",
  "waiting_event_stuck",
  "waiting_event_suspect",
  "waiting_event_take_accounts()",
  "waiting_event_take_items()",
  "waiting_event_take_keys()",
  "waiting_event_take_line()",
  "waiting_event_take_permits()",
  "waiting_event_take_ranks()",
  "waiting_event_timer",
  "waiting_event_turn",
  "waiting_event_turn_held",
  "waiting_event_turn_id_seq",
  "waiting_event_turn_order",
  "waiting_event_wake_keys()",
  "workflow_event",
  "workflow_event_key",
  "workflow_event_key_ordinal",
  "workflow_output",
  "workflow_release",
  "workflow_start",
  "workflow_step"
 ]
}$json$::json $_$;

CREATE FUNCTION hf_orders.next_seq() RETURNS bigint
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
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

CREATE FUNCTION hf_orders.notify_at_commit(channel text, payload text) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  -- In this mode, no trigger would delete the row.
  if current_setting('session_replication_role') = 'replica' then
    return true;
  end if;
  set constraints hf_orders.send_notification deferred;
  insert into hf_orders.notification (channel, payload)
  values (channel, payload)
  on conflict do nothing;
  return true;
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

CREATE FUNCTION hf_orders.rank_of(crashes integer, priority integer) RETURNS integer
    LANGUAGE sql IMMUTABLE
    RETURN CASE WHEN (crashes > 0) THEN ('-100'::integer - crashes) ELSE (- priority) END;

CREATE FUNCTION hf_orders.scope_of(name text, account text, tenant text, key text) RETURNS text
    LANGUAGE sql STABLE
    RETURN (array_to_json(ARRAY[name, CASE key WHEN ''::text THEN account ELSE tenant END, key]))::text;

CREATE FUNCTION hf_orders.rate_scope_of(name text, quota text, account text, tenant text, key text) RETURNS text
    LANGUAGE sql STABLE
    RETURN COALESCE(((quota || ' '::text) || encode(sha256(convert_to(hf_orders.scope_of(quota, account, tenant, key), 'UTF8'::name)), 'base64'::text)), hf_orders.scope_of(name, account, tenant, key));

CREATE FUNCTION hf_orders.send_notification() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    AS $$
begin
  -- On a table of another role, the columns could have types whose casts would run as the owner.
  if tg_relid <> 'hf_orders.notification'::regclass then
    raise insufficient_privilege using message = 'this function serves only its own table';
  elsif tg_op = 'INSERT' then
    -- The physical address needs no predicate lock, so serializable transactions do not conflict here.
    if not current_setting('transaction_read_only')::boolean then
      delete from hf_orders.notification where ctid = new.ctid;
    end if;
  elsif pg_trigger_depth() > 1 then
    perform hf_orders.notify_at_commit(old.channel, old.payload);
  elsif current_query() ~* 'prepare[[:space:]]+transaction' then
    return null;
  elsif pg_try_advisory_xact_lock(tg_relid::int, hashtext(old.channel)) then
    perform pg_notify(old.channel, old.payload);
  elsif pg_try_advisory_xact_lock(tg_relid::int, ~hashtext(old.channel)) then
    perform pg_notify(old.channel, '');
  end if;
  return null;
end $$;

CREATE FUNCTION hf_orders.shard_origin() RETURNS text
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$ select '' $$;

CREATE FUNCTION hf_orders.share_of(slots integer, others integer) RETURNS integer
    LANGUAGE sql IMMUTABLE
    RETURN ((slots + others) / (others + 1));

CREATE FUNCTION hf_orders.try_hold_bucket(wanted integer) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if not pg_try_advisory_xact_lock_shared('hf_orders.shard_bucket'::regclass::oid::int, wanted) then
    return false;
  end if;
  return hf_orders.is_bucket_owned(wanted);
end $$;

CREATE FUNCTION hf_orders.waiting_event_add_turns() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
  turn hf_orders.waiting_event_turn;
  is_single boolean := true;
begin
  if tg_level = 'ROW' then
    turn := row(null, moment, new.wake_at, hf_orders.rank_of(new.crashes, new.priority), new.version, false,
      hf_orders.waiting_event_line(new.name, new.key, new.priority), new.account, new.tenant, new.key, null, null);
  else
    select wake_at, hf_orders.rank_of(crashes, priority), version, hf_orders.waiting_event_line(name, key, priority), account, tenant, key,
      not exists (select from inserted offset 1)
    into turn.from_at, turn.rank, turn.version, turn.line, turn.account, turn.tenant, turn.key, is_single
    from inserted
    where status = 'ready'
    limit 1;
  end if;

  -- For a single item, setting up the aggregates would take longer than the inserts.
  if is_single then
    insert into hf_orders.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    values (moment, turn.from_at, turn.rank, turn.version, false, turn.line, turn.account,
      case when turn.key <> '' then turn.tenant else '' end, turn.key);
    if turn.key <> '' then
      insert into hf_orders.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (moment, moment, turn.rank, turn.version, true, turn.line, turn.account, '', '');
    end if;
  elsif found then
    with lane as materialized (
      select min(wake_at) as first_at, hf_orders.rank_of(crashes, priority) as rank, version,
        hf_orders.waiting_event_line(name, key, priority) as line, account, case when key <> '' then tenant else '' end as tenant, key
      from inserted
      where status = 'ready'
      group by 2, 3, 4, 5, 6, 7
    )
    insert into hf_orders.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    select moment, case when has_keys then moment else first_at end, rank, version, has_keys, line, account, tenant, key
    from (
      select first_at, rank, version, false as has_keys, line, account, tenant, key
      from lane
      union all
      select min(first_at), rank, version, true, line, account, '', ''
      from lane
      where key <> ''
      group by rank, version, line, account
    ) as added
    order by first_at;
  end if;
  return null;
end $$;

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
    headers jsonb NOT NULL,
    error_code text,
    attempt_history jsonb,
    error_pattern text
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000');

CREATE FUNCTION hf_orders.waiting_event_claim(claim_owner text, lease_ms double precision, slots integer, may_start_suspect boolean, requests json, completions json, OUT completed integer[], OUT lines json[], OUT items hf_orders.waiting_event[], OUT ready_at timestamp with time zone[]) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $$
declare
  claim hf_orders.waiting_event_progress;
  request hf_orders.waiting_event_request;
  lines_left int := json_array_length(requests);
  may_wait boolean := lines_left = 1;
  before int;
  served record;
begin
  if completions is not null then
    completed := hf_orders.waiting_event_complete(completions);
  end if;
  -- A restored shard can have old copies of items that have continued on another shard. It claims nothing until its
  -- buckets have been compared with those of the other shards.
  if not hf_orders.is_ownership_checked() then
    return;
  end if;
  claim := row(claim_owner, lease_ms, '{}', '{}', may_start_suspect, null, null, null, null, null, null);

  for request in select * from json_populate_recordset(null::hf_orders.waiting_event_request, requests) loop
    lines_left := lines_left - 1;
    if request.is_shared then
      -- An "and" could take the locks in either order.
      if not (case when hf_orders.waiting_event_lock_limits(request.name, may_wait)
        then hf_orders.waiting_event_lock_limits(request.quota, may_wait) else false end) then
        lines := lines || 'null'::json;
        continue;
      end if;
    end if;

    before := cardinality(claim.chosen);
    served := hf_orders.waiting_event_take_line(claim, request,
      least(request.slots, hf_orders.share_of(slots - before, lines_left)));
    claim := served.claim;

    lines := lines || json_build_object(
      'taken', cardinality(claim.chosen) - before,
      'firstMs', hf_orders.waiting_event_first_turn_ms(request, to_timestamp(request.from_ms / 1000)),
      'laterMs', hf_orders.waiting_event_first_turn_ms(request, clock_timestamp() + interval '1 us'),
      'nowMs', date_part('epoch', clock_timestamp()) * 1000,
      'pausedUntilMs', date_part('epoch', served.paused_until) * 1000,
      'hasMore', claim.has_more,
      'hasSuspects', claim.has_suspects,
      'overridden', claim.overridden
    );
  end loop;

  if cardinality(claim.chosen) > 0 then
    with leased as (
      update hf_orders.waiting_event as item
      set status = 'running',
        owner = claim_owner,
        started_at = clock_timestamp(),
        wake_at = clock_timestamp() + lease_ms * interval '1 ms'
      from unnest(claim.chosen) with ordinality as chosen(address, position)
      where item.ctid = address
      returning item, position
    )
    select array_agg(item order by position) into items from leased;
    ready_at := claim.ready_at;
  end if;
end $$;

CREATE FUNCTION hf_orders.waiting_event_count_starts(claim hf_orders.waiting_event_progress, scope text, per_ms double precision, buckets integer[], first_position integer) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  window_ms float8 := per_ms + least(per_ms / 20, 1000);
begin
  insert into hf_orders.waiting_event_start (owner, position, scope, count, bucket, window_ms, expires_at)
  select claim.owner, first_position + row_number() over (order by bucket), scope, count(*), bucket, window_ms,
    clock_timestamp() + (window_ms + claim.lease_ms) * interval '1 ms'
  from unnest(buckets) as bucket
  group by bucket;
end $$;

CREATE FUNCTION hf_orders.waiting_event_first_turn_ms(request hf_orders.waiting_event_request, since timestamp with time zone) RETURNS double precision
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  return (
    select date_part('epoch', turn_at) * 1000
    from hf_orders.waiting_event_turn
    where list = request.line
      and turn_at >= since
      and version <= request.version
    order by turn_at
    limit 1
  );
end $$;

CREATE FUNCTION hf_orders.waiting_event_is_blocked(item hf_orders.waiting_event) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    RETURN false;

CREATE FUNCTION hf_orders.waiting_event_key_room(claim hf_orders.waiting_event_progress, request hf_orders.waiting_event_request, wanted text, rate_scope text, OUT room integer, OUT held_until timestamp with time zone, OUT held_by text, OUT is_open boolean, OUT per_ms double precision) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  rate record;
begin
  if request.breaker_failures is not null then
    select true, retry_at
    into is_open, held_until
    from hf_orders.waiting_event_breaker
    where scope = wanted
      and failures >= request.breaker_failures is true;
  end if;

  room := case when is_open then 1 else request.max_per_key end - cardinality(array_positions(claim.scopes, wanted));
  if room <= 0 then
    -- The end of an item wakes its key, so this matters only if that is lost. The time is rounded, so that all lanes
    -- of a key become due together, and their priorities decide.
    held_until := greatest(held_until, date_trunc('second', claim.moment) + interval '2 seconds');
  end if;

  held_by := wanted;
  if request.rate_max_per_key is not null then
    rate := hf_orders.waiting_event_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
    per_ms := rate.per_ms;
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      held_until := greatest(held_until, rate.free_at + interval '1 ms');
      held_by := rate_scope;
    end if;
  end if;

  if held_until > claim.moment then
    room := 0;
    -- A deploy can change the limits, so a key is looked at every minute.
    held_until := least(held_until, claim.moment + interval '1 minute');
  else
    held_until := null;
  end if;
end $$;

CREATE FUNCTION hf_orders.waiting_event_line(name text, key text, priority integer) RETURNS text
    LANGUAGE sql IMMUTABLE
    RETURN ((name || ' '::text) || split_part(key, ' '::text, 1));

CREATE FUNCTION hf_orders.waiting_event_lock_limits(wanted text, may_wait boolean) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  lock_space int := 'hf_orders.waiting_event'::regclass::oid::int;
begin
  if wanted is null then
    return true;
  elsif may_wait then
    perform pg_advisory_xact_lock(lock_space, hashtext(wanted));
    return true;
  end if;
  return pg_try_advisory_xact_lock(lock_space, hashtext(wanted));
end $$;

CREATE TABLE hf_orders.waiting_event_turn (
    id bigint NOT NULL,
    turn_at timestamp with time zone NOT NULL,
    from_at timestamp with time zone NOT NULL,
    rank integer NOT NULL,
    version integer NOT NULL,
    has_keys boolean NOT NULL,
    line text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    held_by text COLLATE pg_catalog."C",
    list text GENERATED ALWAYS AS (
CASE key
    WHEN ''::text THEN line
    ELSE hf_orders.key_list(line, account, rank, version)
END) STORED COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000', vacuum_truncate=off);

CREATE FUNCTION hf_orders.waiting_event_pop_turns(request hf_orders.waiting_event_request, list_name text, since timestamp with time zone, wanted integer, INOUT visited text[], INOUT turns_left integer, OUT merged hf_orders.waiting_event_turn[], OUT is_exhausted boolean) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  goal int := cardinality(visited) + wanted;
  until timestamptz;
  head hf_orders.waiting_event_turn[];
begin
  merged := '{}';
  -- An account or a key can have many turns, so one batch of turns may not be enough.
  loop
    -- Each scan reads the clock anew, so that it finds the turns that other claims have just added.
    until := clock_timestamp();
    head := array(
      select due
      from hf_orders.waiting_event_turn as due
      where list = list_name
        and turn_at between since and until
        and version <= request.version
        and case key when '' then account else key end <> all(visited)
      order by turn_at, id
      limit wanted
      for update skip locked
    );
    if cardinality(head) < wanted then
      -- The same scan now includes the turns that other claims have locked (claims-skip-locks).
      until := clock_timestamp();
      head := head || array(
        select due
        from hf_orders.waiting_event_turn as due
        where list = list_name
          and turn_at between since and until
          and version <= request.version
          and case key when '' then account else key end <> all(visited)
          and id <> all(array(select id from unnest(head)))
        order by turn_at, id
        limit wanted - cardinality(head)
      );
    end if;
    is_exhausted := cardinality(head) < wanted;
    exit when cardinality(head) = 0;

    with first as materialized (
      -- The first turn of each account or key.
      select distinct on (account, key) *
      from unnest(head)
      order by account, key, turn_at, id
    ),
    own as materialized (
      -- All its turns, including earlier ones that are locked, which can lead to older or more urgent items. The
      -- ranks of an account move together, so that it gains nothing by using several priorities.
      select first.turn_at as place_at, first.id as place_id, later.*
      from first,
        lateral (
          select ctid as address, *
          from hf_orders.waiting_event_turn
          where (line, account, key) = (first.line, first.account, first.key)
            and turn_at >= since
            and (list = list_name) is true -- In this form, it cannot make the planner read the whole list.
            and version <= request.version
          order by turn_at
          offset 0 -- This keeps the subquery one index scan for each row, instead of a join.
        ) as later
      limit wanted + greatest(0, turns_left)
    ),
    deleted as (
      delete from hf_orders.waiting_event_turn
      where ctid = any(array(
        select ctid
        from hf_orders.waiting_event_turn
        where ctid = any(array(select address from own))
        for update skip locked
      ))
      returning id
    )
    select merged || array_agg(turn order by place_at, place_id, (turn).rank, (turn).turn_at, first_id),
      visited || array_agg(distinct case (turn).key when '' then (turn).account else (turn).key end),
      turns_left - coalesce(sum(turns + 10), 0)
    into merged, visited, turns_left
    from (
      select place_at, place_id, min(id) as first_id, count(*) as turns,
        row(
          min(id) filter (where id in (select id from deleted)),
          min(turn_at), min(from_at), rank, version, has_keys, line, account, tenant, key, max(held_by), list_name
        )::hf_orders.waiting_event_turn as turn
      from own
      group by place_at, place_id, rank, version, has_keys, line, account, tenant, key
    ) as grouped;

    wanted := goal - cardinality(visited);
    exit when wanted = 0 or is_exhausted or turns_left <= 0;
  end loop;
end $$;

CREATE FUNCTION hf_orders.waiting_event_rate_usage(wanted text, declared_max integer, declared_ms double precision, OUT max integer, OUT per_ms double precision, OUT starts integer, OUT free_at timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
begin
  select coalesce(min(rate.max), declared_max), coalesce(min(rate.per_ms), declared_ms)
  into max, per_ms
  from hf_orders.waiting_event_rate as rate
  where scope = wanted;

  -- An unconfirmed start has a later expiry, but can be confirmed at any moment.
  select coalesce(sum(count), 0), min(least(expires_at, moment + window_ms * interval '1 ms') - excess)
  into starts, free_at
  from hf_orders.waiting_event_start,
    -- The part of the window that no longer applies, because the period has been shortened.
    lateral (select greatest(0, window_ms - per_ms - 1000) * interval '1 ms' as excess) as shortened
  where scope = wanted
    and expires_at > moment
    and expires_at - excess > moment;
end $$;

CREATE FUNCTION hf_orders.waiting_event_record_ends(request hf_orders.waiting_event_request) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  cooled_at timestamptz := clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms';
begin
  if request.breaker_failures is not null then
    delete from hf_orders.waiting_event_breaker
    where scope = any(array(
      select scope
      from json_to_recordset(request.ended) as ended(scope text, has_succeeded boolean)
      where has_succeeded
    ));

    insert into hf_orders.waiting_event_breaker as breaker (scope, failures, retry_at, expires_at)
    select scope, failures, cooled_at, cooled_at + interval '1 day'
    from json_to_recordset(request.ended) as ended(scope text, failures int)
    where failures > 0
    on conflict (scope) do update
    set failures = breaker.failures + excluded.failures,
      retry_at = excluded.retry_at,
      expires_at = excluded.expires_at;
  end if;
  perform hf_orders.waiting_event_wake_keys(array(select scope from json_to_recordset(request.ended) as ended(scope text)));
end $$;

CREATE FUNCTION hf_orders.waiting_event_take_accounts(INOUT claim hf_orders.waiting_event_progress, request hf_orders.waiting_event_request, share integer, shared_room integer, shared_accounts text[]) RETURNS hf_orders.waiting_event_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  first int := cardinality(claim.chosen);
  taken int := 0;
  visited text[] := '{}';
  served int := 0;
  others int;
  merged hf_orders.waiting_event_turn[];
  is_exhausted boolean;
  own hf_orders.waiting_event_turn[] := '{}';
  account text;
  running int;
  room int;
  has_more boolean := false;
begin
  -- Accounts can be paused or have few items, so the first ones may not fill the share.
  while taken < share loop
    select * into visited, claim.turns_left, merged, is_exhausted
    from hf_orders.waiting_event_pop_turns(request, request.line, to_timestamp(request.from_ms / 1000),
      share - taken, visited, claim.turns_left);
    for position in 1 .. cardinality(merged) loop
      -- Collect the turns of one account.
      own := own || merged[position];
      account := (merged[position]).account;
      continue when (merged[position + 1]).account = account;

      running := coalesce((request.running ->> account)::int, 0);
      room := least(
        hf_orders.account_room(account, running, request.free - taken),
        hf_orders.account_room(account, cardinality(array_positions(shared_accounts, account)), shared_room - taken),
        (request.room ->> account)::int
      );
      if request.room ? account then
        claim.overridden := claim.overridden || account;
      end if;
      served := served + 1;
      -- While the line may have further accounts, none gets a second slot.
      others := case when is_exhausted then cardinality(visited) - served else share - taken end;
      claim := hf_orders.waiting_event_take_ranks(claim, request, own,
        share => least(room, hf_orders.share_of(share - taken, others)),
        is_paused => running = 0 and (request.room ->> account = '0' or account = any(request.crashing)) is true);

      has_more := has_more or claim.has_more and cardinality(claim.chosen) - first - taken < room;
      taken := cardinality(claim.chosen) - first;
      own := '{}';
    end loop;
    exit when is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := has_more or taken = share or claim.turns_left <= 0;
end $$;

CREATE FUNCTION hf_orders.waiting_event_take_items(INOUT claim hf_orders.waiting_event_progress, request hf_orders.waiting_event_request, turn hf_orders.waiting_event_turn, share integer) RETURNS hf_orders.waiting_event_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  key_scope text;
  rate_scope text;
  room int;
  held_until timestamptz;
  held_scope text;
  is_open boolean;
  per_ms float8;
  addresses tid[];
  ready_at timestamptz[];
  buckets int[];
  blocked tid[];
  taken int;
begin
  if request.is_shared then
    key_scope := hf_orders.scope_of(request.name, turn.account, turn.tenant, turn.key);
    rate_scope := hf_orders.rate_scope_of(request.name, request.quota, turn.account, turn.tenant, turn.key);
    select * into room, held_until, held_scope, is_open, per_ms
    from hf_orders.waiting_event_key_room(claim, request, key_scope, rate_scope);
  end if;

  select
    coalesce(array_agg(ctid) filter (where not is_blocked), '{}'),
    array_agg(wake_at) filter (where not is_blocked),
    array_agg(bucket) filter (where not is_blocked),
    array_agg(ctid) filter (where is_blocked),
    count(*)
  into addresses, ready_at, buckets, blocked, taken
  from (
    select ctid, wake_at, bucket, hf_orders.waiting_event_is_blocked(item) as is_blocked
    from hf_orders.waiting_event as item
    where status = 'ready'
      and (name, account, hf_orders.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
      and wake_at >= turn.from_at
      and version = turn.version
      and (turn.key = '' or tenant = turn.tenant)
      -- A shard takes only the items of its own buckets, and keeps those from moving until the commit.
      and case
        when bucket < 0 then true
        when (select state from hf_orders.shard_bucket where bucket = item.bucket) = 'owned' then hf_orders.try_hold_bucket(bucket)
      end
    order by wake_at, id
    limit least(share, room)
    for no key update skip locked
  ) as oldest;

  claim.chosen := claim.chosen || addresses;
  claim.ready_at := claim.ready_at || ready_at;

  if blocked is not null then
    -- A poll makes it ready again after a tenth of its age, so there is no wakeup that could be lost.
    update hf_orders.waiting_event
    set status = 'blocked',
      wake_at = clock_timestamp() + least(greatest((now() - enqueued_at) / 10, '0.1 seconds'), '5 minutes')
    where ctid = any(blocked);
  end if;

  if request.is_shared and buckets is not null then
    claim.scopes := claim.scopes || array_fill(key_scope, array[cardinality(addresses)]);
    if per_ms is not null then
      perform hf_orders.waiting_event_count_starts(claim, rate_scope, per_ms, buckets,
        first_position => cardinality(claim.chosen) - cardinality(addresses));
    end if;
    if is_open then
      -- The attempt uses up the cooldown, however it ends.
      update hf_orders.waiting_event_breaker
      set retry_at = clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms'
      where scope = key_scope;
    end if;
    if cardinality(addresses) = room then
      select remaining.held_until, remaining.held_by into held_until, held_scope
      from hf_orders.waiting_event_key_room(claim, request, key_scope, rate_scope) as remaining;
    end if;
  end if;
  claim.has_more := claim.has_more or held_until is null and (taken = share or blocked is not null);

  if turn.id is null then
    return;
  end if;
  insert into hf_orders.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key, held_by)
  select
    case
      -- Several accounts can wait for one key, and the hash keeps the same one from always being first.
      when held_until is not null then held_until + (hashtext(turn.account || held_until) & 1023) * interval '1 us'
      when taken > 0 or share = 0 then clock_timestamp()
      -- The item is locked, usually by another claim. If it stays locked, or is on another shard, the wait is longer.
      when id::text is distinct from turn.held_by then clock_timestamp() + interval '20 ms'
      else clock_timestamp() + interval '1 second'
    end,
    wake_at, turn.rank, turn.version, false, turn.line, turn.account, turn.tenant, turn.key,
    case
      when held_until is not null then held_scope
      -- Naming a skipped item lets the transactions that keep locking it give way.
      when taken < least(share, room) or wake_at < ready_at[cardinality(ready_at)] then id::text
    end
  from hf_orders.waiting_event
  where status = 'ready'
    and (name, account, hf_orders.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and wake_at >= turn.from_at
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    and ctid <> all(addresses)
  order by wake_at
  limit 1;
end $$;

CREATE FUNCTION hf_orders.waiting_event_take_keys(INOUT claim hf_orders.waiting_event_progress, request hf_orders.waiting_event_request, turn hf_orders.waiting_event_turn, share integer) RETURNS hf_orders.waiting_event_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  list_name text := hf_orders.key_list(turn.line, turn.account, turn.rank, turn.version);
  left_over int := share;
  goal int := cardinality(claim.chosen) + share;
  visited text[] := '{}';
  lanes hf_orders.waiting_event_turn[];
  others int;
  is_exhausted boolean;
begin
  -- Keys can be held back or have no items, so the first ones may not fill the share.
  loop
    select * into visited, claim.turns_left, lanes, is_exhausted
    from hf_orders.waiting_event_pop_turns(request, list_name, turn.from_at, left_over, visited, claim.turns_left);
    for position in 1 .. cardinality(lanes) loop
      -- While the list may have further keys, none gets a second slot.
      others := case when is_exhausted then cardinality(lanes) - position else left_over end;
      claim := hf_orders.waiting_event_take_items(claim, request, lanes[position], hf_orders.share_of(left_over, others));
      left_over := goal - cardinality(claim.chosen);
      turn.id := coalesce(turn.id, (lanes[position]).id);
    end loop;
    exit when left_over = 0 or is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := claim.has_more or left_over = 0 or claim.turns_left <= 0;

  if turn.id is null then
    return;
  end if;
  insert into hf_orders.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select greatest(turn_at, clock_timestamp()), turn_at, rank, version, true, line, account, '', ''
  from hf_orders.waiting_event_turn
  where list = list_name
    and turn_at >= turn.from_at
  order by turn_at
  limit 1;
end $$;

CREATE FUNCTION hf_orders.waiting_event_take_line(INOUT claim hf_orders.waiting_event_progress, request hf_orders.waiting_event_request, share integer, OUT paused_until timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  first int := cardinality(claim.chosen);
  shared_accounts text[];
  shared_room int;
  rate_scope text := coalesce(request.quota, request.name);
  rate record;
  room int;
  taken int;
begin
  if request.ended is not null then
    perform hf_orders.waiting_event_record_ends(request);
  end if;
  claim.moment := clock_timestamp();
  claim.scopes := '{}';
  claim.turns_left := 10000;
  claim.has_suspects := false;
  claim.overridden := '{}';

  if coalesce(request.max, request.max_per_key, request.breaker_failures) is not null then
    -- An item whose bucket is still being copied here uses the other shard's part of "max". It does count for its
    -- key, because the bucket can open at any time.
    select coalesce(array_agg(hf_orders.scope_of(name, account, tenant, key)), '{}'),
      coalesce(array_agg(account) filter (where state is distinct from 'incoming'), '{}')
    into claim.scopes, shared_accounts
    from (
      select name, account, tenant, key, (select state from hf_orders.shard_bucket where bucket = item.bucket)
      from hf_orders.waiting_event as item
      where status = 'running'
        and name = request.name
        and wake_at >= to_timestamp(request.leases_from_ms / 1000)
      order by wake_at
    ) as running;
    shared_room := request.max - cardinality(shared_accounts);
    room := shared_room;
  end if;
  if request.rate_max is not null then
    rate := hf_orders.waiting_event_rate_usage(rate_scope, request.rate_max, request.rate_per_ms);
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      paused_until := rate.free_at + interval '1 ms';
    end if;
  end if;

  claim := hf_orders.waiting_event_take_accounts(claim, request, greatest(0, least(share, room)), shared_room, shared_accounts);

  taken := cardinality(claim.chosen) - first;
  if request.rate_max is not null and taken > 0 then
    -- The bucket -2 keeps these starts on this shard. Their positions are negative, unlike those of keys.
    perform hf_orders.waiting_event_count_starts(claim, rate_scope, request.rate_per_ms, array_fill(-2, array[taken]),
      first_position => -first - 2);
  end if;
  if taken >= shared_room then
    claim.has_more := false;
  end if;
end $$;

CREATE FUNCTION hf_orders.waiting_event_take_permits(claim_owner text, lease_ms double precision, given json, rate_scope text, bucket integer, wanted integer, OUT granted integer, OUT wait_ms double precision) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    AS $$
declare
  request hf_orders.waiting_event_request := json_populate_record(null::hf_orders.waiting_event_request, given);
  claim hf_orders.waiting_event_progress;
  total record;
  own record;
begin
  claim.owner := claim_owner;
  claim.lease_ms := lease_ms;
  perform hf_orders.waiting_event_lock_limits(request.quota, may_wait => true);
  -- A limit that is null has no starts, and "least" ignores it.
  total := hf_orders.waiting_event_rate_usage(request.quota, request.rate_max, request.rate_per_ms);
  own := hf_orders.waiting_event_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
  granted := greatest(0, least(wanted, total.max - total.starts, own.max - own.starts));
  wait_ms := 1 + 1000 * date_part('epoch', greatest(
    case when total.starts >= total.max then total.free_at end,
    case when own.starts >= own.max then own.free_at end,
    clock_timestamp()
  ) - clock_timestamp());

  if granted > 0 and request.rate_max is not null then
    perform hf_orders.waiting_event_count_starts(claim, request.quota, request.rate_per_ms, array_fill(-2, array[granted]), 0);
  end if;
  if granted > 0 and request.rate_max_per_key is not null then
    perform hf_orders.waiting_event_count_starts(claim, rate_scope, own.per_ms, array_fill(bucket, array[granted]), 1);
  end if;
end $$;

CREATE FUNCTION hf_orders.waiting_event_take_ranks(INOUT claim hf_orders.waiting_event_progress, request hf_orders.waiting_event_request, turns hf_orders.waiting_event_turn[], share integer, is_paused boolean) RETURNS hf_orders.waiting_event_progress
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  goal int := cardinality(claim.chosen) + share;
  before int;
  is_suspect boolean;
  turn hf_orders.waiting_event_turn;
begin
  claim.has_more := false;
  foreach turn in array turns loop
    before := cardinality(claim.chosen);
    -- An item that has crashed twice in a row is a suspect. A worker starts those one at a time.
    is_suspect := turn.rank <= hf_orders.rank_of(2, 0);
    share := case
      when claim.has_more then 0 -- An earlier rank still has items that could start.
      when is_suspect then least(goal - before, claim.may_start_suspect::int)
      when turn.account = any(request.crashing) then 0
      else goal - before
    end;
    claim.has_suspects := claim.has_suspects or is_suspect and not claim.may_start_suspect;

    if share > 0 and turn.has_keys then
      claim := hf_orders.waiting_event_take_keys(claim, request, turn, share);
    elsif share > 0 then
      claim := hf_orders.waiting_event_take_items(claim, request, turn, share);
    elsif turn.id is not null then
      -- The turn of a paused account is postponed, so that claims do not keep reading it. Any other goes before the
      -- account's turns that have just been served. The next claim meets it again, so passing it is not progress.
      claim.turns_left := claim.turns_left + case when is_paused then 0 else 11 end;
      insert into hf_orders.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (claim.moment + is_paused::int * interval '1 second', turn.from_at, turn.rank, turn.version,
        turn.has_keys, turn.line, turn.account, '', '');
    end if;

    if is_suspect and cardinality(claim.chosen) > before then
      claim.may_start_suspect := false;
      claim.has_more := false;
    end if;
  end loop;
end $$;

CREATE FUNCTION hf_orders.waiting_event_wake_keys(scopes text[]) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  moment timestamptz := clock_timestamp();
begin
  with held as materialized (
    -- Many users can wait for one key, and the first few are enough.
    select first.*
    from unnest(scopes) as scope,
      lateral (
        select *
        from hf_orders.waiting_event_turn
        where held_by = scope
          and turn_at > moment
        order by rank, turn_at
        limit 16
      ) as first
  )
  insert into hf_orders.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select *
  from (
    select moment as turn_at, from_at, rank, version, false, line, account, tenant, key
    from held
    union all
    select moment, moment, rank, version, true, line, account, '', ''
    from held
    where key <> ''
  ) as added
  -- The hash shuffles the accounts, so that the same one does not always get a key that several share.
  order by hashtext(account || extract(epoch from moment));
end $$;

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

CREATE TABLE hf.job_breaker (
    scope text NOT NULL COLLATE pg_catalog."C",
    failures integer NOT NULL,
    retry_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

CREATE TABLE hf.job_declaration (
    name text NOT NULL COLLATE pg_catalog."C",
    retention_ms double precision NOT NULL,
    on_duplicate text NOT NULL,
    has_principal boolean NOT NULL,
    is_sharded boolean NOT NULL
);

CREATE TABLE hf.job_deploy (
    at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    release text,
    names jsonb NOT NULL
);

CREATE TABLE hf.job_process (
    id uuid NOT NULL,
    name text NOT NULL,
    release text,
    names jsonb NOT NULL,
    started_at timestamp with time zone DEFAULT now() NOT NULL,
    seen_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE hf.job_rate (
    scope text NOT NULL COLLATE pg_catalog."C",
    max integer NOT NULL,
    per_ms double precision NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf.job_renewal (
    id uuid NOT NULL,
    owner text NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

CREATE TABLE hf.job_sample (
    id boolean DEFAULT true NOT NULL,
    taken_at timestamp with time zone NOT NULL,
    CONSTRAINT job_sample_id_check CHECK (id)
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

CREATE TABLE hf.job_statistic (
    width_ms integer NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    at timestamp with time zone NOT NULL,
    counts jsonb NOT NULL,
    waits jsonb NOT NULL,
    durations jsonb NOT NULL,
    backlog integer,
    backlog_max integer
)
WITH (fillfactor='70');

ALTER TABLE hf.job_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf.job_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE hf.job_worker (
    id text NOT NULL,
    service text NOT NULL,
    versions jsonb NOT NULL,
    seen_at timestamp with time zone DEFAULT now() NOT NULL,
    limits jsonb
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

CREATE TABLE hf.notification (
    sender xid8 DEFAULT pg_current_xact_id() NOT NULL,
    channel text NOT NULL COLLATE pg_catalog."C",
    payload text NOT NULL COLLATE pg_catalog."C"
)
WITH (vacuum_truncate=off);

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

CREATE TABLE hf.waiting_event_breaker (
    scope text NOT NULL COLLATE pg_catalog."C",
    failures integer NOT NULL,
    retry_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL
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

ALTER TABLE hf.waiting_event_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf.waiting_event_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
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

CREATE TABLE hf.workflow_event_key (
    run uuid NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    fingerprint text NOT NULL,
    result text NOT NULL,
    ordinal integer NOT NULL,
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

CREATE TABLE hf.workflow_start (
    name text NOT NULL,
    source text NOT NULL,
    id text NOT NULL,
    release text,
    runs json NOT NULL,
    started_at timestamp with time zone DEFAULT now() NOT NULL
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

CREATE TABLE hf_ledger.notification (
    sender xid8 DEFAULT pg_current_xact_id() NOT NULL,
    channel text NOT NULL COLLATE pg_catalog."C",
    payload text NOT NULL COLLATE pg_catalog."C"
)
WITH (vacuum_truncate=off);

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

CREATE TABLE hf_ledger.waiting_event_breaker (
    scope text NOT NULL COLLATE pg_catalog."C",
    failures integer NOT NULL,
    retry_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL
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

ALTER TABLE hf_ledger.waiting_event_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf_ledger.waiting_event_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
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

CREATE TABLE hf_orders.job_breaker (
    scope text NOT NULL COLLATE pg_catalog."C",
    failures integer NOT NULL,
    retry_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

CREATE TABLE hf_orders.job_declaration (
    name text NOT NULL COLLATE pg_catalog."C",
    retention_ms double precision NOT NULL,
    on_duplicate text NOT NULL,
    has_principal boolean NOT NULL,
    is_sharded boolean NOT NULL
);

CREATE TABLE hf_orders.job_deploy (
    at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    release text,
    names jsonb NOT NULL
);

CREATE TABLE hf_orders.job_process (
    id uuid NOT NULL,
    name text NOT NULL,
    release text,
    names jsonb NOT NULL,
    started_at timestamp with time zone DEFAULT now() NOT NULL,
    seen_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE hf_orders.job_rate (
    scope text NOT NULL COLLATE pg_catalog."C",
    max integer NOT NULL,
    per_ms double precision NOT NULL,
    bucket smallint DEFAULT COALESCE(((NULLIF(current_setting('holdfast.bucket'::text, true), ''::text))::smallint)::integer, '-1'::integer) NOT NULL
);

CREATE TABLE hf_orders.job_renewal (
    id uuid NOT NULL,
    owner text NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

CREATE TABLE hf_orders.job_sample (
    id boolean DEFAULT true NOT NULL,
    taken_at timestamp with time zone NOT NULL,
    CONSTRAINT job_sample_id_check CHECK (id)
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

CREATE TABLE hf_orders.job_statistic (
    width_ms integer NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    at timestamp with time zone NOT NULL,
    counts jsonb NOT NULL,
    waits jsonb NOT NULL,
    durations jsonb NOT NULL,
    backlog integer,
    backlog_max integer
)
WITH (fillfactor='70');

ALTER TABLE hf_orders.job_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf_orders.job_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE hf_orders.job_worker (
    id text NOT NULL,
    service text NOT NULL,
    versions jsonb NOT NULL,
    seen_at timestamp with time zone DEFAULT now() NOT NULL,
    limits jsonb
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

CREATE TABLE hf_orders.notification (
    sender xid8 DEFAULT pg_current_xact_id() NOT NULL,
    channel text NOT NULL COLLATE pg_catalog."C",
    payload text NOT NULL COLLATE pg_catalog."C"
)
WITH (vacuum_truncate=off);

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

CREATE TABLE hf_orders.waiting_event_breaker (
    scope text NOT NULL COLLATE pg_catalog."C",
    failures integer NOT NULL,
    retry_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL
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

ALTER TABLE hf_orders.waiting_event_turn ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hf_orders.waiting_event_turn_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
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

CREATE TABLE hf_orders.workflow_event_key (
    run uuid NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    fingerprint text NOT NULL,
    result text NOT NULL,
    ordinal integer NOT NULL,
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

CREATE TABLE hf_orders.workflow_start (
    name text NOT NULL,
    source text NOT NULL,
    id text NOT NULL,
    release text,
    runs json NOT NULL,
    started_at timestamp with time zone DEFAULT now() NOT NULL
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

INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('encode', '', '01a2f5c2-c386-76c8-b1af-02ba3e43045f', 'running', '', '', 0, 1, NULL, NULL, 0, 0, false, '01a2f5c2-bb3f-7b98-9777-566d149c9af9/5 vm:28804', '2027-01-08 14:45:26.881188+00', '2027-01-08 14:45:11.70731+00', '2027-01-08 14:45:11.822785+00', NULL, NULL, 0, 604800000, NULL, -1, NULL, '{"id":"crashed","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{}', NULL, '{"id":"crashed","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', NULL, NULL, 1, NULL, 0, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('encode', '', '01a2f5c2-c4a9-7de3-b327-51f909d7b51c', 'ready', '', '', 0, 1, NULL, NULL, 0, 0, false, NULL, '2027-01-08 14:45:11.980797+00', '2027-01-08 14:45:11.980797+00', NULL, NULL, NULL, 0, 604800000, NULL, -1, NULL, '{"id":"ready","~bigint":"1"}', '{}', NULL, NULL, NULL, NULL, 0, NULL, 0, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('mail', '', '01a2f5c2-c4cc-7c52-9cf6-adb43fbe5a1f', 'scheduled', '', '', 0, 1, NULL, NULL, 0, 0, false, NULL, '2027-01-08 15:45:12.014082+00', '2027-01-08 14:45:12.014082+00', NULL, NULL, NULL, 0, 604800000, NULL, -1, NULL, '{"id":"delayed","at":"2001-02-03\u005404:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{}', NULL, NULL, NULL, NULL, 0, NULL, 0, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('mail', '', '01a2f5c2-c4d2-72aa-bad0-be165f7b23ad', 'scheduled', '', '', 0, 1, NULL, 'Error: The vendor is down.', 1, 0, false, NULL, '2027-01-08 15:45:12.207146+00', '2027-01-08 14:45:12.019591+00', '2027-01-08 14:45:12.040282+00', '2027-01-08 14:45:12.205517+00', '2027-01-08 14:45:12.205517+00', 3600001.633, 604800000, NULL, -1, 'OsbVGuvOKaUW6fOSWy6h6URqjEHvqp83qZs2hO9u4Fk', '{"id":"retrying","at":"2001-02-03\u005404:05:06.789Z","extra":null}', '{}', NULL, NULL, NULL, NULL, 0, NULL, 0, NULL, NULL, 'HF_HANDLER_FAILED', '[{"code": "HF_HANDLER_FAILED", "stack": "    at failIfRecording (file:///app/test/golden/stored-database/effects.ts:46:32)\n    at Object.run (file:///app/test/golden/stored-database/worker/jobs.ts:15:34)\n    at process.processTicksAndRejections (node:internal/process/task_queues:104:5)\n    at async FunctionRunner.run (file:///app/packages/holdfast/src/core/queue/function-runner.ts:172:22)\n    at async #run (file:///app/packages/holdfast/src/core/jobs/attempt.ts:296:45)\n    at async Attempt.run (file:///app/packages/holdfast/src/core/jobs/attempt.ts:241:14)\n    at async LeaseKeeper.run (file:///app/packages/holdfast/src/core/queue/heartbeat.ts:84:14)\n    at async #run (file:///app/packages/holdfast/src/core/queue/worker.ts:360:17)\n    at async Promise.all (index 0)\n    at async #runAll (file:///app/packages/holdfast/src/core/queue/worker.ts:325:5)", "worker": "vm:28804", "attempt": 1, "message": "Error: The vendor is down.", "traceId": "b7dd49550000012cbecfd3d11023aa88", "durationMs": 143, "startedAtMs": 1799419512040}]', NULL, 'Error: The vendor is down.');
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('mail', '', '01a2f5c2-c4e1-749f-a0d8-b0476f3c33ee', 'failed', '', '', 0, 1, NULL, 'The address is invalid.', 1, 0, false, NULL, NULL, '2027-01-08 14:45:12.038455+00', '2027-01-08 14:45:12.040411+00', '2027-01-08 14:45:12.208298+00', '2027-01-08 14:45:12.208298+00', 0, 604800000, '2027-01-15 14:45:12.231317+00', -1, NULL, '{"id":"failed","at":"2001-02-03\u005404:05:06.789Z","extra":null}', '{}', NULL, NULL, NULL, NULL, 0, NULL, 0, NULL, NULL, 'HF_FAIL_REQUESTED', '[{"code": "HF_FAIL_REQUESTED", "stack": "    at fail (file:///app/packages/holdfast/src/core/queue/endings.ts:46:32)\n    at Object.run (file:///app/test/golden/stored-database/worker/jobs.ts:14:60)\n    at process.processTicksAndRejections (node:internal/process/task_queues:104:5)\n    at async FunctionRunner.run (file:///app/packages/holdfast/src/core/queue/function-runner.ts:172:22)\n    at async #run (file:///app/packages/holdfast/src/core/jobs/attempt.ts:296:45)\n    at async Attempt.run (file:///app/packages/holdfast/src/core/jobs/attempt.ts:241:14)\n    at async LeaseKeeper.run (file:///app/packages/holdfast/src/core/queue/heartbeat.ts:84:14)\n    at async #run (file:///app/packages/holdfast/src/core/queue/worker.ts:360:17)\n    at async Promise.all (index 1)\n    at async #runAll (file:///app/packages/holdfast/src/core/queue/worker.ts:325:5)", "worker": "vm:28804", "attempt": 1, "message": "HF_FAIL_REQUESTED: the function has given up: The address is invalid.", "traceId": "fa583ff00000095d0b717bf279280e02", "durationMs": 166, "startedAtMs": 1799419512040}]', NULL, 'The address is invalid.');
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('mail', '', '01a2f5c2-c4ea-72ea-9476-9cc16e85ffb7', 'completed', '', '', 0, 1, NULL, NULL, 0, 0, false, NULL, NULL, '2027-01-08 14:45:12.056176+00', '2027-01-08 14:45:12.066109+00', NULL, NULL, 0, 604800000, '2027-01-15 14:45:12.470506+00', -1, NULL, '{"id":"completed","at":"2001-02-03\u005404:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{}', NULL, NULL, '{"id":"completed","at":"2001-02-03\u005404:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', NULL, 0, NULL, 0, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('workflow:trial', '', 'ba724c10-53e9-837a-866b-e02cb22c0ad7', 'scheduled', '', '', 1, 1, NULL, NULL, 0, 0, false, NULL, '2027-01-08 15:45:12.686+00', '2027-01-08 14:45:12.129022+00', '2027-01-08 14:45:12.291552+00', NULL, NULL, 0, 2592000000, NULL, -1, NULL, '{"id":"ada","at":"2001-02-03\u005404:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{"fingerprint": "dCkOWc/ycToHVEEbPpiAqA=="}', NULL, '{"entries":[{"name":"open","kind":"step","position":0,"startedAtMs":1799419512398,"output":"{\"id\":\"ada\",\"at\":{\"~date\":\"2001-02-03T04:05:06.789Z\"},\"extra\":[{\"~~date\":\"2001-02-03T04:05:06.000Z\"},{\"~~bigint\":\"1\"},{\"~~number\":\"NaN\"},{\"~~undefined\":true},{\"~~~date\":1,\"~~\":2},\"2001-02-03T04:05:06.000Z\",\"~ \\\\u0000 😀\"],\"cents\":{\"~bigint\":\"18446744073709551616\"},\"list\":[{\"~undefined\":true},{\"~number\":\"NaN\"}]}","endedAtMs":1799419512576,"order":0,"mayHaveEffect":true},{"name":"pause","kind":"sleep","position":1,"startedAtMs":1799419512576,"dueAtMs":1799423112686}],"traceparent":"00-1e10f62700009d12381832c92ee2e5d9-2348c9e03385b728-00","savedBy":"6649000ab4fd0:2 1","cycle":0,"received":{"1:pReRgeTb":""},"steps":["pause"]}', NULL, NULL, 2, 'ada', 1, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('workflow:booking', '', '7cb30f6d-296c-886c-8024-fe2b8d8163a5', 'scheduled', '', '', 0, 1, NULL, 'Step ''hotel'': Error: The vendor is down.', 1, 0, false, NULL, '2027-01-08 15:45:13.524+00', '2027-01-08 14:45:12.300363+00', '2027-01-08 14:45:12.446206+00', '2027-01-08 14:45:13.524+00', '2027-01-08 14:45:13.545175+00', 0, 2592000000, NULL, -1, NULL, '{"id":"trip","at":"2001-02-03\u005404:05:06.789Z","extra":null}', '{"fingerprint": "TR6/mwATuM5rFEByWGia5w=="}', NULL, '{"entries":[{"name":"flight","kind":"step","compensation":"function","position":0,"startedAtMs":1799419512449,"output":"{\"id\":\"trip\",\"at\":{\"~date\":\"2001-02-03T04:05:06.789Z\"},\"extra\":null}","endedAtMs":1799419512621,"order":0,"mayHaveEffect":true},{"name":"hotel","kind":"step","compensation":"function","position":1,"startedAtMs":1799419512622,"output":"{\"id\":\"trip\",\"at\":{\"~date\":\"2001-02-03T04:05:06.789Z\"},\"extra\":null}","endedAtMs":1799419512895,"compensating":{"mayHaveEffect":true},"compensationHistory":[{"attempt":1,"startedAtMs":1799419513404,"durationMs":120,"code":"HF_HANDLER_FAILED","message":"Error: The vendor is down.","worker":"vm:28804","stack":"    at failIfRecording (file:///app/test/golden/stored-database/effects.ts:46:32)\n    at compensate (file:///app/test/golden/stored-database/worker/jobs.ts:120:35)\n    at process.processTicksAndRejections (node:internal/process/task_queues:104:5)\n    at async FunctionRunner.run (file:///app/packages/holdfast/src/core/queue/function-runner.ts:172:22)\n    at async #step (file:///app/packages/holdfast/src/core/workflows/steps.ts:135:30)\n    at async StepAttempt.run (file:///app/packages/holdfast/src/core/workflows/steps.ts:67:14)\n    at async RunReporter.inStep (file:///app/packages/holdfast/src/core/workflows/reporter.ts:138:21)\n    at async run (file:///app/packages/holdfast/src/core/workflows/run.ts:545:36)","traceId":"8b0bd7670000bab75e285c50e5ddde9e"}],"setback":{"error":"Error: The vendor is down.","code":"HF_HANDLER_FAILED","failures":1,"sinceMs":1799419513524,"retriedMs":3600000,"retryAtMs":1799423113524},"order":1,"mayHaveEffect":true},{"name":"car","kind":"step","compensation":"function","position":2,"startedAtMs":1799419512895,"output":"{\"id\":\"trip\",\"at\":{\"~date\":\"2001-02-03T04:05:06.789Z\"},\"extra\":null}","endedAtMs":1799419513038,"compensating":{"mayHaveEffect":true},"compensatedAtMs":1799419513358,"order":2,"mayHaveEffect":true}],"traceparent":"00-8b0bd7670000bab75e285c50e5ddde9e-00bd04914c09974b-00","savedBy":"6649000ab4fd0:6 0","cycle":0,"received":{"1:J19PulSr":""},"steps":["hotel"],"failures":1,"lastFailedAtMs":1799419513524,"failure":{"reason":"aborted","code":"declined","message":"The function aborted the run: declined"}}', NULL, NULL, 6, 'trip', 0, NULL, NULL, NULL, NULL, NULL, 'Step ''hotel'': Error: The vendor is down.');
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('workflow:essay', 'acme', '9d471b13-7fd4-86da-8d44-6b040b4c9588', 'ready', 'acme', '', -740481531, 1, NULL, NULL, 0, 0, false, NULL, '2027-01-08 14:45:12.416087+00', '2027-01-08 14:45:12.416849+00', '2027-01-08 14:45:12.492762+00', NULL, NULL, 0, 2592000000, NULL, -1, NULL, '{"id":"essay","at":"2001-02-03\u005404:05:06.789Z","extra":null}', '{"fingerprint": "lC92uvdsPST9HvbGiilfPw=="}', NULL, '{"entries":[{"name":"draft","kind":"step","position":0,"startedAtMs":1799419512537,"output":"","endedAtMs":1799419512650,"order":0,"mayHaveEffect":true}],"traceparent":"00-d97c91e10000cf72e4a02c135031dc22-11aa3f63cbc5d485-00","savedBy":"6649000ab4fd0:3 0","cycle":0,"received":{"1:qR8zRi-O":""},"steps":["review"]}', NULL, NULL, 3, '@acme/essay', 0, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('mail', '', '01a2f5c2-c651-7f9a-a0e3-078a27ff9d04', 'completed', '', '', 0, 1, NULL, NULL, 0, 0, false, NULL, NULL, '2027-01-08 14:45:12.417457+00', '2027-01-08 14:45:12.518685+00', NULL, NULL, 0, 604800000, '2027-01-15 14:45:12.702472+00', -1, NULL, '{"id":"first child","at":"2001-02-03\u005404:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{"traceparent": "00-ec2fa8c70000299803485c890d519a9c-d92f3945f608568d-00", "idempotencyKey": "6b026f44-54d7-8e3a-855f-a1f1ae0a5f8a"}', '{"id": "91b92263-6722-8baf-82b2-2653261f36e3", "key": "7f31bdf7-b144-83e8-8d55-97b0572b03a3", "name": "workflow:onboarding", "cycle": 0, "runId": "ada", "wakes": "always", "tenant": "", "mayUndo": false}', NULL, '{"id":"first child","at":"2001-02-03\u005404:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', NULL, 0, NULL, 0, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('workflow:approval', '', '71c6d178-69f3-8c1c-807f-ff708309d699', 'scheduled', '', '', 1, 1, NULL, NULL, 0, 0, false, NULL, '2027-02-07 14:45:13.154+00', '2027-01-08 14:45:13.042561+00', '2027-01-08 14:45:13.122004+00', NULL, NULL, 0, 2592000000, NULL, -1, NULL, '{"id":"ada","at":"2001-02-03\u005404:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{"traceparent": "00-ec2fa8c70000299803485c890d519a9c-951170433bf40d8a-00", "idempotencyKey": "e7d86b59-a68f-8528-8954-0afcedd9001f"}', '{"id": "91b92263-6722-8baf-82b2-2653261f36e3", "key": "a11f5ce2-2ac0-85c3-806b-40f0165f1b54", "name": "workflow:onboarding", "cycle": 0, "runId": "ada", "wakes": "always", "tenant": "", "mayUndo": true}', '{"entries":[{"name":"decision","kind":"wait","position":0,"startedAtMs":1799419513123,"dueAtMs":1802011513154}],"savedBy":"6649000ab4fd0:1 0","cycle":0,"received":{"1:pReRgeTb":""},"steps":["decision"]}', NULL, NULL, 1, 'ada', 0, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO hf.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('workflow:onboarding', '', '91b92263-6722-8baf-82b2-2653261f36e3', 'scheduled', '', '', 1, 1, NULL, NULL, 0, 0, false, NULL, NULL, '2027-01-08 14:45:12.244456+00', '2027-01-08 14:45:12.843376+00', NULL, NULL, 0, 2592000000, NULL, -1, NULL, '{"id":"ada","at":"2001-02-03\u005404:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{"fingerprint": "7RxkkiOXmIyYKLEl1a9+Ag=="}', NULL, '{"entries":[{"name":"greet","kind":"child","compensation":"function","position":0,"startedAtMs":1799419512333,"received":{"1:D8jcada2":""},"target":"mail","output":"{\"id\":\"first child\",\"at\":\"2001-02-03\\u005404:05:06.789Z\",\"extra\":[{\"~date\":\"2001-02-03T04:05:06.000Z\"},{\"~bigint\":\"1\"},{\"~number\":\"NaN\"},{\"~undefined\":true},{\"~~date\":1,\"~\":2},\"2001-02-03T04:05:06.000Z\",\"~ \\\\u0000 😀\"]}","endedAtMs":1799419513006,"children":{"key":"7f31bdf7-b144-83e8-8d55-97b0572b03a3","started":1,"invalid":0,"isExhausted":true,"mayUndo":false},"order":0,"sentAtMs":1799419512435,"mayHaveEffect":true},{"name":"approve","kind":"child","compensation":"function","position":1,"startedAtMs":1799419513006,"target":"workflow:approval","children":{"key":"a11f5ce2-2ac0-85c3-806b-40f0165f1b54","started":1,"invalid":0,"isExhausted":true,"mayUndo":true,"seenWakes":1},"sentAtMs":1799419513078,"mayHaveEffect":true}],"traceparent":"00-ec2fa8c70000299803485c890d519a9c-1fe86c2ae4e3e07e-00","savedBy":"6649000ab4fd0:3 1","cycle":0,"received":{"1:pReRgeTb":""},"steps":["approve"]}', NULL, NULL, 3, 'ada', 1, NULL, NULL, NULL, NULL, NULL, NULL);

INSERT INTO hf.job_declaration (name, retention_ms, on_duplicate, has_principal, is_sharded) VALUES ('digest', 604800000, 'ignore', false, false);
INSERT INTO hf.job_declaration (name, retention_ms, on_duplicate, has_principal, is_sharded) VALUES ('encode', 604800000, 'ignore', false, false);
INSERT INTO hf.job_declaration (name, retention_ms, on_duplicate, has_principal, is_sharded) VALUES ('mail', 604800000, 'ignore', false, false);

INSERT INTO hf.job_deploy (at, release, names) VALUES ('2027-01-08 14:45:10.376722+00', NULL, '["mail", "encode", "digest", "workflow:trial", "workflow:approval", "workflow:onboarding", "workflow:booking", "workflow:essay"]');

INSERT INTO hf.job_process (id, name, release, names, started_at, seen_at) VALUES ('01a2f5c2-bb14-7384-96b7-15f39feb2101', 'vm:28804', NULL, '["mail", "encode", "digest", "workflow:trial", "workflow:approval", "workflow:onboarding", "workflow:booking", "workflow:essay"]', '2027-01-08 14:45:10.361915+00', '2027-01-08 14:45:10.361915+00');

INSERT INTO hf.job_sample (id, taken_at) VALUES (true, '2027-01-08 14:45:10.361915+00');

INSERT INTO hf.job_schedule (name, tenant, id, cron, time_zone, key, version, input, context, slot_at, next_at, last_slot_at, last_job, error, challenged_at, bucket) VALUES ('digest', '', 'ada', '0 * * * *', 'UTC', '', 1, '{"id":"ada","at":"2001-02-03\u005404:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"],"cents":"5"}', '{}', '2027-01-08 15:00:00+00', '2027-01-08 15:00:00+00', NULL, NULL, NULL, NULL, -1);

INSERT INTO hf.job_start (owner, "position", scope, count, window_ms, expires_at, bucket) VALUES ('01a2f5c2-bb3f-7b98-9777-566d149c9af9/permits-1', 1, 'quota model', 1, 3601000, '2027-01-08 15:45:13.628324+00', -2);
INSERT INTO hf.job_start (owner, "position", scope, count, window_ms, expires_at, bucket) VALUES ('01a2f5c2-bb3f-7b98-9777-566d149c9af9/permits-1', 2, 'quota model jv9m6S4xsz3auUD29e9O7nM+6VU4168BuX+OExa7ajY=', 1, 3601000, '2027-01-08 15:45:13.628372+00', -1);

INSERT INTO hf.job_turn (id, turn_at, from_at, rank, version, has_keys, line, account, tenant, key, held_by) OVERRIDING SYSTEM VALUE VALUES (2, '2027-01-08 14:45:11.981552+00', '2027-01-08 14:45:11.980797+00', 0, 1, false, 'encode', '', '', '', NULL);
INSERT INTO hf.job_turn (id, turn_at, from_at, rank, version, has_keys, line, account, tenant, key, held_by) OVERRIDING SYSTEM VALUE VALUES (15, '2027-01-08 14:46:13.018591+00', '2027-01-08 14:45:12.416087+00', 740481531, 1, false, 'workflow:essay -740481531', 'acme', '', '', 'quota model jv9m6S4xsz3auUD29e9O7nM+6VU4168BuX+OExa7ajY=');

INSERT INTO hf.job_worker (id, service, versions, seen_at, limits) VALUES ('uJsuvWghn_W039xVVOQ9c2cjAvyW11bjoPk3XYXSRGY', 'worker', '{"mail": 1, "digest": 1, "encode": 1, "workflow:essay": 1, "workflow:trial": 1, "workflow:booking": 1, "workflow:approval": 1, "workflow:onboarding": 1}', '2027-01-08 14:45:10.309938+00', '{"mail": {"slots": 20, "targets": ["worker#mail"]}, "digest": {"slots": 20, "targets": ["worker#digest"]}, "encode": {"slots": 20, "running": 1, "targets": ["worker#encode"]}, "workflow:essay": {"slots": 20, "targets": ["worker:essay"]}, "workflow:trial": {"slots": 20, "targets": ["worker:trial"]}, "workflow:booking": {"slots": 20, "targets": ["worker:booking"]}, "workflow:approval": {"slots": 20, "targets": ["worker:approval"]}, "workflow:onboarding": {"slots": 20, "targets": ["worker:onboarding"]}}');

INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 1, 'core', 'e3ebc77909cbf475523139fb1eb914c4d3efe38e40b9cbf6e98614a1567c67a0', '2027-01-08 14:45:09.160396+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 2, 'overrides', '812440336966865c861d706a21b8e4e9488841e956772072f07446a15c4a1301', '2027-01-08 14:45:09.166216+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 3, 'attempt_history', '490c3832f4cf8f9b198426380f72bf92013671c02f6befba4d8c600c207acef9', '2027-01-08 14:45:09.170911+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 4, 'subscription_lines', '6f77f386d4b0288f35b8e576ff8d3daa31d5907f3c23b3118810e8287938e276', '2027-01-08 14:45:09.173711+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 5, 'producers', '74e2dc14db86a8f5d4f75efc1befd886ed042819166a7d270e646fa03b2333a7', '2027-01-08 14:45:09.181323+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 6, 'claim_needs_6', '444142ee91e12cbc6ad6f42343eeebd3166d65b9107ee0322068ec4dc940dd42', '2027-01-08 14:45:09.203324+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 7, 'backfill', '3bb0f87f4fdfd8e54ac098664242df783936f4a2cdbed81e85f30a3e67cc9a27', '2027-01-08 14:45:09.207614+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 8, 'error_pattern', '28948815bd4668859d72ed2ce07f3d5431837dfafaaee3a5150cbaea6a77e923', '2027-01-08 14:45:09.212326+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 1, 'jobs', '3c415da96be3700694218c81b387db935f107e5865604102b4db8d91e81986fe', '2027-01-08 14:45:09.242418+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 2, 'attempt_history', '0baab9c130d25b5caf6b8504d5d4e8a3f1a77c9227134c4c889ec716e47d23e7', '2027-01-08 14:45:09.247197+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 3, 'workers', 'd49bd4e4a3a969229128f8063033d6fd5e43b6e5baec3ed6804a2142b0939128', '2027-01-08 14:45:09.253934+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 4, 'enqueue', '93983250bed2ac22262a54ff1f1ba26b1dc6ddce2efba6140ad66e2b7fab9213', '2027-01-08 14:45:09.258121+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 5, 'renewals', '680f4bfec197cd1fb7a64272aff0171354f38a4ba8da25f45f82be484dfced35', '2027-01-08 14:45:09.26598+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 6, 'creation_order', '9057db28f8ed659f700b825e57bebd9a63605c5c166992f24122699bbc25205f', '2027-01-08 14:45:09.27057+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 7, 'dismissals', 'f100b9ee7c3b0a7bdd1e24e74bf2fb021629368411e4f0241ea3a190b72195a1', '2027-01-08 14:45:09.275041+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 8, 'statistics', '7f40729c36437d371a58aced8a93d640426405bb3cb0caa80f2c1636c66cd5c8', '2027-01-08 14:45:09.28957+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 9, 'worker_limits', '9f6f7daef21c2e718a7ed039c11ea1982fa1963bc680d06c9b4a88bd2adb2d52', '2027-01-08 14:45:09.293849+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 10, 'errors', '8c7cfa8bd103bf2fc944a692b2f281432be942739332575ec1973fbc0e142ab5', '2027-01-08 14:45:09.297959+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 11, 'claim_needs_11', '5b793aefc4358f8b05f8b433b2d10276f3a9a876653d5cc6def5d7122eeca81c', '2027-01-08 14:45:09.332556+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 12, 'backfill', 'bd7cac519cb8b8c5bf2360c3a76d8579732f328e35705873e22e231ff12c7c3b', '2027-01-08 14:45:09.344615+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 13, 'error_pattern', 'ccfd9f8188502f8266d101891b64364ff8bffa3755a54842cc4b333551b3a452', '2027-01-08 14:45:09.354703+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 14, 'child_wake', '46966fd5349362efee220a9aadaa74f552d634140f7d5dc8281f52dc8c56e462', '2027-01-08 14:45:09.364097+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:workflows', 1, 'workflows', 'ea8a0cd5c77e2f05d81cfb8b7d755ba022d1fb39e8bf075b85548066fa4ce4b9', '2027-01-08 14:45:09.382174+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:workflows', 2, 'retained_children', 'fe2a5adcbdcea260bb8e0492143f8d3c93114f9f97309f3a2015146b13db7284', '2027-01-08 14:45:09.39294+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:workflows', 3, 'starts', '3bff7cf9c228b79d657f80ba638d80d3dfcbe0642867088b3d635499c4adaa14', '2027-01-08 14:45:09.406463+00');
INSERT INTO hf.migration (scope, number, name, checksum, applied_at) VALUES ('hf:workflows', 4, 'event_keys', '69fa002f64c0bd63057f926de112da355ce87d7591c37085e8695b95c51c0041', '2027-01-08 14:45:09.421849+00');

INSERT INTO hf.owner (service, service_schema, jobs) VALUES ('worker', 'public', '{mail,encode,digest,workflow:trial,workflow:approval,workflow:onboarding,workflow:booking,workflow:essay,?schema=public}');

INSERT INTO hf.restore (is_only_row, identity, restored_at, server_started_at, table_oid, epoch) VALUES (true, '16384/16407/7717220356458135958', NULL, '2027-01-08 14:45:05.993485+00', 16436, 2);

INSERT INTO hf.workflow_event (run, number, type, version, payload, received_at, bucket) VALUES ('ba724c10-53e9-837a-866b-e02cb22c0ad7', 1, 'noted', 1, '{"id":"note","at":"2001-02-03\u005404:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '2027-01-08 14:45:12.221047+00', -1);

INSERT INTO hf.workflow_start (name, source, id, release, runs, started_at) VALUES ('workflow:trial', 'GAJwc477n31totETCPBg8DRsX_h5LRsIxX9G5Fbv5dk', '6649000ab4fd0', NULL, '[]', '2027-01-08 14:45:09.559248+00');
INSERT INTO hf.workflow_start (name, source, id, release, runs, started_at) VALUES ('workflow:approval', 'b7fBzVkFjDzmAH0ngNHD4jXKCERqGgjodPqlCQsplKE', '6649000ab4fd0', NULL, '[]', '2027-01-08 14:45:09.559248+00');
INSERT INTO hf.workflow_start (name, source, id, release, runs, started_at) VALUES ('workflow:onboarding', 'D_DrFxo7WuYPrcxY3fi10Y9WksCQJELztUlk4o4kgmI', '6649000ab4fd0', NULL, '[]', '2027-01-08 14:45:09.559248+00');
INSERT INTO hf.workflow_start (name, source, id, release, runs, started_at) VALUES ('workflow:booking', 'AIf8L1aaAmz2Dl7cgRTK9qDaSiqqzkRzf3G8ByLO37o', '6649000ab4fd0', NULL, '[]', '2027-01-08 14:45:09.559248+00');
INSERT INTO hf.workflow_start (name, source, id, release, runs, started_at) VALUES ('workflow:essay', 'gDpYgGjAL83rl7GqP4YEaMoL8VhuM2nybtP2RsUgpDo', '6649000ab4fd0', NULL, '[]', '2027-01-08 14:45:09.559248+00');

INSERT INTO hf_ledger.idempotency_scope (command, scope) VALUES ('ledger.charge', 'caller');
INSERT INTO hf_ledger.idempotency_scope (command, scope) VALUES ('ledger.refund', 'caller');

INSERT INTO hf_ledger.inbox (id, created_at, kind, bucket, status, state, fingerprint, response) VALUES ('656deb46-3991-8473-8926-3af14cb3badb', '2027-01-08 14:45:13.43607+00', 1476810323, -1, 200, 'done', '\x12e036d5082eaaf9ad04cc06c6a646d2', '{"number":1,"order":{"id":"order","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}}');
INSERT INTO hf_ledger.inbox (id, created_at, kind, bucket, status, state, fingerprint, response) VALUES ('f54b956d-6d14-9d7d-ae67-75ec3ab7a37b', '2027-01-08 14:45:13.543181+00', 1476810323, -1, 200, 'done', '\xa6fcef50dfa874a440d97c8c8a5743f3', '{"number":2,"order":{"id":"invoice","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}}');

INSERT INTO hf_ledger.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 1, 'core', 'e3ebc77909cbf475523139fb1eb914c4d3efe38e40b9cbf6e98614a1567c67a0', '2027-01-08 14:45:10.752709+00');
INSERT INTO hf_ledger.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 2, 'overrides', '812440336966865c861d706a21b8e4e9488841e956772072f07446a15c4a1301', '2027-01-08 14:45:10.777675+00');
INSERT INTO hf_ledger.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 3, 'attempt_history', '490c3832f4cf8f9b198426380f72bf92013671c02f6befba4d8c600c207acef9', '2027-01-08 14:45:10.792202+00');
INSERT INTO hf_ledger.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 4, 'subscription_lines', '6f77f386d4b0288f35b8e576ff8d3daa31d5907f3c23b3118810e8287938e276', '2027-01-08 14:45:10.808222+00');
INSERT INTO hf_ledger.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 5, 'producers', '74e2dc14db86a8f5d4f75efc1befd886ed042819166a7d270e646fa03b2333a7', '2027-01-08 14:45:10.823118+00');
INSERT INTO hf_ledger.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 6, 'claim_needs_6', '444142ee91e12cbc6ad6f42343eeebd3166d65b9107ee0322068ec4dc940dd42', '2027-01-08 14:45:10.88344+00');
INSERT INTO hf_ledger.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 7, 'backfill', '3bb0f87f4fdfd8e54ac098664242df783936f4a2cdbed81e85f30a3e67cc9a27', '2027-01-08 14:45:10.908211+00');
INSERT INTO hf_ledger.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 8, 'error_pattern', '28948815bd4668859d72ed2ce07f3d5431837dfafaaee3a5150cbaea6a77e923', '2027-01-08 14:45:10.923979+00');
INSERT INTO hf_ledger.migration (scope, number, name, checksum, applied_at) VALUES ('service', 1, 'receipt', '0d041f83aa693d86cdbb7653118ac2cca6e81167098d4c6fe5f04383aa4ac2e3', '2027-01-08 14:45:11.031834+00');

INSERT INTO hf_ledger.owner (service, service_schema, jobs) VALUES ('ledger', 'ledger', '{}');

INSERT INTO hf_ledger.restore (is_only_row, identity, restored_at, server_started_at, table_oid, epoch) VALUES (true, '16384/16985/7717220356458135958', NULL, '2027-01-08 14:45:05.993485+00', 17037, 2);

INSERT INTO hf_orders.idempotency_scope (command, scope) VALUES ('orders.place', 'caller');

INSERT INTO hf_orders.inbox (id, created_at, kind, bucket, status, state, fingerprint, response) VALUES ('2e459c69-10e8-dd4d-485b-a7eaac0aba1c', '2027-01-08 14:45:13.088858+00', 575672583, -1, 200, 'done', '\xb81490aa2973302bc74d4924381a3261', '{"number":1,"order":{"id":"order","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}}');

INSERT INTO hf_orders.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('invoice', '', '01a2f5c2-c889-7df4-adae-9eeb5f30e24d', 'running', '', '', 0, 1, NULL, NULL, 0, 0, false, '01a2f5c2-c351-78b5-b7da-b5e6f8d6a2ba/5 vm:28804', '2027-01-08 14:45:28.197352+00', '2027-01-08 14:45:12.988304+00', '2027-01-08 14:45:13.197352+00', NULL, NULL, 0, 604800000, NULL, -1, NULL, '{"id":"order","at":"2001-02-03\u005404:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{"traceparent": "00-4295fb7300000148498588687de1a39f-f44261269502ad32-00"}', NULL, NULL, NULL, NULL, 0, NULL, 0, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO hf_orders.job (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, unique_key, input, context, parent, checkpoint, result, final_error, commits, run_id, wakes, cancel_reason, receipts, error_code, attempt_history, dismissed_until, error_pattern) VALUES ('workflow:checkout', '', '13ba81ea-b090-8bc9-8b08-a6fba6dfaccf', 'scheduled', '', '', 1, 1, NULL, NULL, 0, 0, false, NULL, '2027-01-08 15:45:13.492+00', '2027-01-08 14:45:12.991624+00', '2027-01-08 14:45:13.197649+00', NULL, NULL, 0, 2592000000, NULL, -1, NULL, '{"id":"order","at":"2001-02-03\u005404:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\u0000 😀"]}', '{"fingerprint": "ryiLV+lVNHSBwBJwIC31PQ==", "traceparent": "00-4295fb7300000148498588687de1a39f-f44261269502ad32-00"}', NULL, '{"entries":[{"name":"charge","kind":"call","compensation":"ledger.refund","position":0,"startedAtMs":1799419513237,"target":"ledger.charge","output":"{\"number\":1,\"order\":{\"id\":\"order\",\"at\":{\"~date\":\"2001-02-03T04:05:06.789Z\"},\"extra\":[{\"~~date\":\"2001-02-03T04:05:06.000Z\"},{\"~~bigint\":\"1\"},{\"~~number\":\"NaN\"},{\"~~undefined\":true},{\"~~~date\":1,\"~~\":2},\"2001-02-03T04:05:06.000Z\",\"~ \\\\u0000 😀\"]}}","endedAtMs":1799419513380,"order":0,"input":"{\"id\":\"order\",\"at\":\"2001-02-03T04:05:06.789Z\",\"extra\":[{\"~date\":\"2001-02-03T04:05:06.000Z\"},{\"~bigint\":\"1\"},{\"~number\":\"NaN\"},{\"~undefined\":true},{\"~~date\":1,\"~\":2},\"2001-02-03T04:05:06.000Z\",\"~ \\\\u0000 😀\"]}","sentAtMs":1799419513237,"keyExpiresAtMs":1830409465237,"mayHaveEffect":true},{"name":"pause","kind":"sleep","position":1,"startedAtMs":1799419513380,"dueAtMs":1799423113492}],"savedBy":"6649000c69a64:2 0","cycle":0,"received":{"1:yVnbtket":""},"steps":["pause"]}', NULL, NULL, 2, 'order', 0, NULL, NULL, NULL, NULL, NULL, NULL);

INSERT INTO hf_orders.job_declaration (name, retention_ms, on_duplicate, has_principal, is_sharded) VALUES ('invoice', 604800000, 'ignore', false, false);

INSERT INTO hf_orders.job_deploy (at, release, names) VALUES ('2027-01-08 14:45:11.811015+00', NULL, '["invoice", "workflow:checkout", "@fees"]');

INSERT INTO hf_orders.job_process (id, name, release, names, started_at, seen_at) VALUES ('01a2f5c2-c22a-754a-9d1b-f6cc34481472', 'vm:28804', NULL, '["invoice", "workflow:checkout", "@fees"]', '2027-01-08 14:45:11.797129+00', '2027-01-08 14:45:11.797129+00');

INSERT INTO hf_orders.job_sample (id, taken_at) VALUES (true, '2027-01-08 14:45:11.797129+00');

INSERT INTO hf_orders.job_schedule (name, tenant, id, cron, time_zone, key, version, input, context, slot_at, next_at, last_slot_at, last_job, error, challenged_at, bucket) VALUES ('@fees', '', '', '0 0 1 1 *', 'UTC', '', 1, NULL, '{}', '2028-01-01 00:00:00+00', '2028-01-01 00:00:00+00', NULL, NULL, NULL, NULL, -2);

INSERT INTO hf_orders.job_worker (id, service, versions, seen_at, limits) VALUES ('tLVZHUIf9bIniOJSj4J_l0Xp0JVclYF-dr6quF7kTjI', 'orders', '{"@fees": 1, "invoice": 1, "workflow:checkout": 1}', '2027-01-08 14:45:11.800126+00', '{"@fees": {"slots": 1, "targets": ["orders@fees"], "runningPerKey": 1}, "invoice": {"slots": 20, "targets": ["orders#invoice"]}, "workflow:checkout": {"slots": 20, "targets": ["orders:checkout"]}}');

INSERT INTO hf_orders.lease (name, token, holder, expires_at) VALUES ('relay:orders>ledger:2', 4294967297, '01a2f5c2-be86-7644-89b6-39912e482905', '2027-01-08 14:45:18.353529+00');
INSERT INTO hf_orders.lease (name, token, holder, expires_at) VALUES ('relay:orders>ledger:1', 4294967297, '01a2f5c2-be86-7644-89b6-39912e482905', '2027-01-08 14:45:18.35355+00');
INSERT INTO hf_orders.lease (name, token, holder, expires_at) VALUES ('relay:orders>ledger:3', 4294967297, '01a2f5c2-be86-7644-89b6-39912e482905', '2027-01-08 14:45:18.353556+00');
INSERT INTO hf_orders.lease (name, token, holder, expires_at) VALUES ('relay:orders>ledger:0', 4294967297, '01a2f5c2-be86-7644-89b6-39912e482905', '2027-01-08 14:45:18.35356+00');

INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 1, 'core', 'e3ebc77909cbf475523139fb1eb914c4d3efe38e40b9cbf6e98614a1567c67a0', '2027-01-08 14:45:10.668327+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 2, 'overrides', '812440336966865c861d706a21b8e4e9488841e956772072f07446a15c4a1301', '2027-01-08 14:45:10.677974+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 3, 'attempt_history', '490c3832f4cf8f9b198426380f72bf92013671c02f6befba4d8c600c207acef9', '2027-01-08 14:45:10.687972+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 4, 'subscription_lines', '6f77f386d4b0288f35b8e576ff8d3daa31d5907f3c23b3118810e8287938e276', '2027-01-08 14:45:10.696314+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 5, 'producers', '74e2dc14db86a8f5d4f75efc1befd886ed042819166a7d270e646fa03b2333a7', '2027-01-08 14:45:10.711322+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 6, 'claim_needs_6', '444142ee91e12cbc6ad6f42343eeebd3166d65b9107ee0322068ec4dc940dd42', '2027-01-08 14:45:10.768098+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 7, 'backfill', '3bb0f87f4fdfd8e54ac098664242df783936f4a2cdbed81e85f30a3e67cc9a27', '2027-01-08 14:45:10.784174+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf', 8, 'error_pattern', '28948815bd4668859d72ed2ce07f3d5431837dfafaaee3a5150cbaea6a77e923', '2027-01-08 14:45:10.791881+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 1, 'jobs', '3c415da96be3700694218c81b387db935f107e5865604102b4db8d91e81986fe', '2027-01-08 14:45:10.846184+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 2, 'attempt_history', '0baab9c130d25b5caf6b8504d5d4e8a3f1a77c9227134c4c889ec716e47d23e7', '2027-01-08 14:45:10.851905+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 3, 'workers', 'd49bd4e4a3a969229128f8063033d6fd5e43b6e5baec3ed6804a2142b0939128', '2027-01-08 14:45:10.860601+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 4, 'enqueue', '93983250bed2ac22262a54ff1f1ba26b1dc6ddce2efba6140ad66e2b7fab9213', '2027-01-08 14:45:10.87012+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 5, 'renewals', '680f4bfec197cd1fb7a64272aff0171354f38a4ba8da25f45f82be484dfced35', '2027-01-08 14:45:10.879954+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 6, 'creation_order', '9057db28f8ed659f700b825e57bebd9a63605c5c166992f24122699bbc25205f', '2027-01-08 14:45:10.885337+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 7, 'dismissals', 'f100b9ee7c3b0a7bdd1e24e74bf2fb021629368411e4f0241ea3a190b72195a1', '2027-01-08 14:45:10.89466+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 8, 'statistics', '7f40729c36437d371a58aced8a93d640426405bb3cb0caa80f2c1636c66cd5c8', '2027-01-08 14:45:10.915544+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 9, 'worker_limits', '9f6f7daef21c2e718a7ed039c11ea1982fa1963bc680d06c9b4a88bd2adb2d52', '2027-01-08 14:45:10.927419+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 10, 'errors', '8c7cfa8bd103bf2fc944a692b2f281432be942739332575ec1973fbc0e142ab5', '2027-01-08 14:45:10.972509+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 11, 'claim_needs_11', '5b793aefc4358f8b05f8b433b2d10276f3a9a876653d5cc6def5d7122eeca81c', '2027-01-08 14:45:11.023437+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 12, 'backfill', 'bd7cac519cb8b8c5bf2360c3a76d8579732f328e35705873e22e231ff12c7c3b', '2027-01-08 14:45:11.038495+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 13, 'error_pattern', 'ccfd9f8188502f8266d101891b64364ff8bffa3755a54842cc4b333551b3a452', '2027-01-08 14:45:11.046011+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:jobs', 14, 'child_wake', '46966fd5349362efee220a9aadaa74f552d634140f7d5dc8281f52dc8c56e462', '2027-01-08 14:45:11.05393+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:workflows', 1, 'workflows', 'ea8a0cd5c77e2f05d81cfb8b7d755ba022d1fb39e8bf075b85548066fa4ce4b9', '2027-01-08 14:45:11.086376+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:workflows', 2, 'retained_children', 'fe2a5adcbdcea260bb8e0492143f8d3c93114f9f97309f3a2015146b13db7284', '2027-01-08 14:45:11.104815+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:workflows', 3, 'starts', '3bff7cf9c228b79d657f80ba638d80d3dfcbe0642867088b3d635499c4adaa14', '2027-01-08 14:45:11.117826+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('hf:workflows', 4, 'event_keys', '69fa002f64c0bd63057f926de112da355ce87d7591c37085e8695b95c51c0041', '2027-01-08 14:45:11.130879+00');
INSERT INTO hf_orders.migration (scope, number, name, checksum, applied_at) VALUES ('service', 1, 'receipt', '0d041f83aa693d86cdbb7653118ac2cca6e81167098d4c6fe5f04383aa4ac2e3', '2027-01-08 14:45:11.243533+00');

INSERT INTO hf_orders.outbox (edge, partition, seq, id, key, payload, headers, due_at, created_at, bucket) VALUES ('orders>ledger', 2, 4, '01a2f5c2-c8e6-7000-8aa3-b32c6eaa5294', '', '{"at": "2001-02-03T04:05:06.789Z", "id": "delayed", "extra": [{"~date": "2001-02-03T04:05:06.000Z"}, {"~bigint": "1"}, {"~number": "NaN"}, {"~undefined": true}, {"~": 2, "~~date": 1}, "2001-02-03T04:05:06.000Z", "~ \\u0000 😀"]}', '{"hlc": "01a2f5c2c8e60002", "time": "2027-01-08T15:45:13.062Z", "event": "orders.reminded", "traceparent": "00-4295fb7300000148498588687de1a39f-f44261269502ad32-00"}', '2027-01-08 15:45:13.088596+00', '2027-01-08 14:45:13.088614+00', -1);

INSERT INTO hf_orders.owner (service, service_schema, jobs) VALUES ('orders', 'orders', '{invoice,workflow:checkout,@fees}');

INSERT INTO hf_orders.restore (is_only_row, identity, restored_at, server_started_at, table_oid, epoch) VALUES (true, '16384/16925/7717220356458135958', NULL, '2027-01-08 14:45:05.993485+00', 16962, 2);

INSERT INTO hf_orders.subscription (edge, event, activated_at, declared_at) VALUES ('orders>ledger', 'orders.reminded', '2027-01-08 14:45:11.370287+00', '2027-01-08 14:45:11.892864+00');
INSERT INTO hf_orders.subscription (edge, event, activated_at, declared_at) VALUES ('orders>ledger', 'orders.placed', '2027-01-08 14:45:11.370087+00', '2027-01-08 14:45:11.892879+00');

INSERT INTO hf_orders.waiting_event (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, seq, event_id, ordering_key, payload, headers, error_code, attempt_history, error_pattern) VALUES ('orders>ledger', '', '01a2f5c2-c8e6-a141-8e1f-cfbaf8583bed', 'blocked', '', 'orders.placed', 0, 1, NULL, NULL, 0, 0, false, NULL, NULL, '2027-01-08 14:45:13.088525+00', NULL, NULL, NULL, 0, 10000000000000, NULL, -1, 6, '01a2f5c2-c8e6-7000-82a3-acc125020fdf', 'all', '{"at": "2001-02-03T04:05:06.789Z", "id": "blocked", "extra": null}', '{"hlc": "01a2f5c2c8e60000", "time": "2027-01-08T14:45:13.062Z", "event": "orders.placed", "traceparent": "00-4295fb7300000148498588687de1a39f-f44261269502ad32-00"}', NULL, NULL, NULL);
INSERT INTO hf_orders.waiting_event (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, seq, event_id, ordering_key, payload, headers, error_code, attempt_history, error_pattern) VALUES ('orders>ledger', '', '01a2f5c2-c8e5-6023-3de9-e6c910fd1513', 'parked', '', 'orders.placed retry', 0, 1, NULL, 'HF_HANDLER_FAILED: Error: The vendor is down.; see the log for details, under trace 4295fb7300000148498588687de1a39f', 1, 0, false, NULL, NULL, '2027-01-08 14:45:13.088294+00', NULL, '2027-01-08 14:45:13.507829+00', '2027-01-08 14:45:13.507829+00', 0, 10000000000000, NULL, -1, 5, '01a2f5c2-c8e5-7000-83fe-ccd15c198eff', 'all', '{"at": "2001-02-03T04:05:06.789Z", "id": "dead letter", "extra": [{"~date": "2001-02-03T04:05:06.000Z"}, {"~bigint": "1"}, {"~number": "NaN"}, {"~undefined": true}, {"~": 2, "~~date": 1}, "2001-02-03T04:05:06.000Z", "~ \\u0000 😀"]}', '{"hlc": "01a2f5c2c8e50000", "time": "2027-01-08T14:45:13.062Z", "event": "orders.placed", "traceparent": "00-4295fb7300000148498588687de1a39f-f44261269502ad32-00"}', 'HF_HANDLER_FAILED', '[{"code": "HF_HANDLER_FAILED", "stack": "    at failIfRecording (file:///app/test/golden/stored-database/effects.ts:46:32)\n    at Object.book [as run] (file:///app/test/golden/stored-database/services/system.ts:122:3)\n    at file:///app/packages/holdfast/src/core/events/consumer/consumer.ts:664:17\n    at AsyncLocalStorage.run (node:internal/async_local_storage/async_context_frame:66:14)\n    at runInContext (file:///app/packages/holdfast/src/core/telemetry/context.ts:110:60)\n    at runHandler (file:///app/packages/holdfast/src/core/events/consumer/consumer.ts:655:10)\n    at file:///app/packages/holdfast/src/core/events/consumer/consumer.ts:611:13\n    at work (file:///app/packages/holdfast/src/core/transaction/idempotent-transaction.ts:209:56)\n    at file:///app/packages/holdfast/src/core/db/transaction.ts:56:64\n    at AsyncLocalStorage.run (node:internal/async_local_storage/async_context_frame:66:14)", "worker": "vm:28804", "attempt": 1, "message": "HF_HANDLER_FAILED: Error: The vendor is down.; see the log for details, under trace 4295fb7300000148498588687de1a39f", "traceId": "4295fb7300000148498588687de1a39f", "durationMs": 290, "startedAtMs": 1799419513193}]', 'HF_HANDLER_FAILED: Error: The vendor is down.; see the log for details, under trace #');
INSERT INTO hf_orders.waiting_event (name, tenant, id, status, account, key, priority, version, progress, error, failures, crashes, is_canceled, owner, wake_at, enqueued_at, started_at, retrying_since, setback_at, retried_ms, retention_ms, expires_at, bucket, seq, event_id, ordering_key, payload, headers, error_code, attempt_history, error_pattern) VALUES ('orders>ledger', '', '01a2f5c2-c8e6-fa2b-1879-c5de0739830b', 'scheduled', '', 'orders.reminded retry', 0, 1, NULL, 'HF_HANDLER_FAILED: Error: The vendor is down.; see the log for details, under trace 4295fb7300000148498588687de1a39f', 1, 0, false, NULL, '2027-01-08 15:45:13.548565+00', '2027-01-08 14:45:13.088574+00', NULL, '2027-01-08 14:45:13.507829+00', '2027-01-08 14:45:13.507829+00', 3600040.74, 10000000000000, NULL, -1, 7, '01a2f5c2-c8e6-7000-860b-5e0cb9fd24ab', '', '{"at": "2001-02-03T04:05:06.789Z", "id": "retrying", "extra": [{"~date": "2001-02-03T04:05:06.000Z"}, {"~bigint": "1"}, {"~number": "NaN"}, {"~undefined": true}, {"~": 2, "~~date": 1}, "2001-02-03T04:05:06.000Z", "~ \\u0000 😀"]}', '{"hlc": "01a2f5c2c8e60001", "time": "2027-01-08T14:45:13.062Z", "event": "orders.reminded", "traceparent": "00-4295fb7300000148498588687de1a39f-f44261269502ad32-00"}', 'HF_HANDLER_FAILED', '[{"code": "HF_HANDLER_FAILED", "stack": "    at failIfRecording (file:///app/test/golden/stored-database/effects.ts:46:32)\n    at Object.book [as run] (file:///app/test/golden/stored-database/services/system.ts:122:3)\n    at file:///app/packages/holdfast/src/core/events/consumer/consumer.ts:664:17\n    at AsyncLocalStorage.run (node:internal/async_local_storage/async_context_frame:66:14)\n    at runInContext (file:///app/packages/holdfast/src/core/telemetry/context.ts:110:60)\n    at runHandler (file:///app/packages/holdfast/src/core/events/consumer/consumer.ts:655:10)\n    at file:///app/packages/holdfast/src/core/events/consumer/consumer.ts:611:13\n    at work (file:///app/packages/holdfast/src/core/transaction/idempotent-transaction.ts:209:56)\n    at file:///app/packages/holdfast/src/core/db/transaction.ts:56:64\n    at AsyncLocalStorage.run (node:internal/async_local_storage/async_context_frame:66:14)", "worker": "vm:28804", "attempt": 1, "message": "HF_HANDLER_FAILED: Error: The vendor is down.; see the log for details, under trace 4295fb7300000148498588687de1a39f", "traceId": "4295fb7300000148498588687de1a39f", "durationMs": 290, "startedAtMs": 1799419513208}]', 'HF_HANDLER_FAILED: Error: The vendor is down.; see the log for details, under trace #');

INSERT INTO hf_orders.workflow_start (name, source, id, release, runs, started_at) VALUES ('workflow:checkout', 'AwSxZMItT6DG7QP5AvvVs-kR72miuwteAvQJsOhtoHk', '6649000c69a64', NULL, '[]', '2027-01-08 14:45:11.347812+00');

INSERT INTO ledger.receipt (number) OVERRIDING SYSTEM VALUE VALUES (1);
INSERT INTO ledger.receipt (number) OVERRIDING SYSTEM VALUE VALUES (2);

INSERT INTO orders.receipt (number) OVERRIDING SYSTEM VALUE VALUES (1);

INSERT INTO public.effect (line) VALUES ('encode crashed: prepared (before)');
INSERT INTO public.effect (line) VALUES ('encode crashed: sent (before) ''01a2f5c2-c386-76c8-b1af-02ba3e43045f''');
INSERT INTO public.effect (line) VALUES ('mail retrying: sent (before) ''01a2f5c2-c4d2-72aa-bad0-be165f7b23ad''');
INSERT INTO public.effect (line) VALUES ('mail failed: sent (before) ''01a2f5c2-c4e1-749f-a0d8-b0476f3c33ee''');
INSERT INTO public.effect (line) VALUES ('mail completed: sent (before) ''01a2f5c2-c4ea-72ea-9476-9cc16e85ffb7''');
INSERT INTO public.effect (line) VALUES ('mail completed: completed (before) { at: 2001-02-03T04:05:06.789Z, extra: [ { ''~date'': ''2001-02-03T04:05:06.000Z'' }, { ''~bigint'': ''1'' }, { ''~number'': ''NaN'' }, { ''~undefined'': true }, { ''~'': 2, ''~~date'': 1 }, ''2001-02-03T04:05:06.000Z'', ''~ \\u0000 😀'' ], id: ''completed'' }');
INSERT INTO public.effect (line) VALUES ('trial ada: opened (before) ''9fa7f976-82b5-89fb-8416-5f8968cce5f7''');
INSERT INTO public.effect (line) VALUES ('booking flight: reserved (before) ''dd2d3391-3637-8c32-8011-1a3e357aee8a''');
INSERT INTO public.effect (line) VALUES ('mail first child: sent (before) ''6b026f44-54d7-8e3a-855f-a1f1ae0a5f8a''');
INSERT INTO public.effect (line) VALUES ('essay: draft (before) ''0aa2044a-43b0-845d-8a18-1731c7a2023d''');
INSERT INTO public.effect (line) VALUES ('mail first child: completed (before) { at: 2001-02-03T04:05:06.789Z, extra: [ { ''~date'': ''2001-02-03T04:05:06.000Z'' }, { ''~bigint'': ''1'' }, { ''~number'': ''NaN'' }, { ''~undefined'': true }, { ''~'': 2, ''~~date'': 1 }, ''2001-02-03T04:05:06.000Z'', ''~ \\u0000 😀'' ], id: ''first child'' }');
INSERT INTO public.effect (line) VALUES ('booking hotel: reserved (before) ''feac577a-8381-80b5-8286-a2f76b4599b9''');
INSERT INTO public.effect (line) VALUES ('order: placed (before)');
INSERT INTO public.effect (line) VALUES ('booking car: reserved (before) ''daca8d0f-32a5-8bc5-874e-9f2308dec0b9''');
INSERT INTO public.effect (line) VALUES ('booking car: released (before) ''c13d1911-2d49-86f7-8ce2-e27f46a3e84a'' ''daca8d0f-32a5-8bc5-874e-9f2308dec0b9'' { at: 2001-02-03T04:05:06.789Z, extra: null, id: ''trip'' }');
INSERT INTO public.effect (line) VALUES ('order: response (before) ''{"number":1,"order":{"id":"order","at":"2001-02-03T04:05:06.789Z","extra":[{"~date":"2001-02-03T04:05:06.000Z"},{"~bigint":"1"},{"~number":"NaN"},{"~undefined":true},{"~~date":1,"~":2},"2001-02-03T04:05:06.000Z","~ \\\\u0000 😀"]}}''');
INSERT INTO public.effect (line) VALUES ('ledger order: charged (before) ''checkout/c8d7268e-8926-8dfc-8f3e-7d05354344d4''');
INSERT INTO public.effect (line) VALUES ('booking hotel: released (before) ''db5f1278-f57a-883b-8d67-4d5e636fc06c'' ''feac577a-8381-80b5-8286-a2f76b4599b9'' { at: 2001-02-03T04:05:06.789Z, extra: null, id: ''trip'' }');
INSERT INTO public.effect (line) VALUES ('ledger invoice: charged (before) ''66c71959690530c815a07eff3d8b56ef2c5297501dc1dfd1abb51813834b5b44''');

SELECT pg_catalog.setval('hf.job_turn_id_seq', 17, true);

SELECT pg_catalog.setval('hf.seq', 1, false);

SELECT pg_catalog.setval('hf.waiting_event_turn_id_seq', 1, false);

SELECT pg_catalog.setval('hf_ledger.seq', 1, false);

SELECT pg_catalog.setval('hf_ledger.waiting_event_turn_id_seq', 1, false);

SELECT pg_catalog.setval('hf_orders.job_turn_id_seq', 2, true);

SELECT pg_catalog.setval('hf_orders.seq', 7, true);

SELECT pg_catalog.setval('hf_orders.waiting_event_turn_id_seq', 1, false);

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

ALTER TABLE ONLY hf.job_breaker
    ADD CONSTRAINT job_breaker_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf.job_declaration
    ADD CONSTRAINT job_declaration_pkey PRIMARY KEY (name);

ALTER TABLE ONLY hf.job_deploy
    ADD CONSTRAINT job_deploy_pkey PRIMARY KEY (at);

ALTER TABLE ONLY hf.job
    ADD CONSTRAINT job_pkey PRIMARY KEY (name, tenant, id);

ALTER TABLE ONLY hf.job_process
    ADD CONSTRAINT job_process_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf.job_rate
    ADD CONSTRAINT job_rate_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf.job_renewal
    ADD CONSTRAINT job_renewal_pkey PRIMARY KEY (id, owner);

ALTER TABLE ONLY hf.job_sample
    ADD CONSTRAINT job_sample_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf.job_schedule
    ADD CONSTRAINT job_schedule_pkey PRIMARY KEY (name, tenant, id, bucket);

ALTER TABLE ONLY hf.job_start
    ADD CONSTRAINT job_start_pkey PRIMARY KEY (owner, "position");

ALTER TABLE ONLY hf.job_statistic
    ADD CONSTRAINT job_statistic_pkey PRIMARY KEY (name, width_ms, at);

ALTER TABLE ONLY hf.job_turn
    ADD CONSTRAINT job_turn_pkey PRIMARY KEY (line, account, key, turn_at, id);

ALTER TABLE ONLY hf.job_worker
    ADD CONSTRAINT job_worker_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf.lease
    ADD CONSTRAINT lease_fence UNIQUE (name, token);

ALTER TABLE ONLY hf.lease
    ADD CONSTRAINT lease_pkey PRIMARY KEY (name);

ALTER TABLE ONLY hf.migration
    ADD CONSTRAINT migration_pkey PRIMARY KEY (scope, number);

ALTER TABLE ONLY hf.migration_progress
    ADD CONSTRAINT migration_progress_pkey PRIMARY KEY (file);

ALTER TABLE ONLY hf.notification
    ADD CONSTRAINT notification_pkey PRIMARY KEY (sender, channel, payload);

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

ALTER TABLE ONLY hf.waiting_event_breaker
    ADD CONSTRAINT waiting_event_breaker_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf.waiting_event
    ADD CONSTRAINT waiting_event_pkey PRIMARY KEY (name, tenant, id);

ALTER TABLE ONLY hf.waiting_event_rate
    ADD CONSTRAINT waiting_event_rate_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf.waiting_event_start
    ADD CONSTRAINT waiting_event_start_pkey PRIMARY KEY (owner, "position");

ALTER TABLE ONLY hf.waiting_event_turn
    ADD CONSTRAINT waiting_event_turn_pkey PRIMARY KEY (line, account, key, turn_at, id);

ALTER TABLE ONLY hf.workflow_event_key
    ADD CONSTRAINT workflow_event_key_pkey PRIMARY KEY (run, key);

ALTER TABLE ONLY hf.workflow_event
    ADD CONSTRAINT workflow_event_pkey PRIMARY KEY (run, number);

ALTER TABLE ONLY hf.workflow_output
    ADD CONSTRAINT workflow_output_pkey PRIMARY KEY (run, number);

ALTER TABLE ONLY hf.workflow_release
    ADD CONSTRAINT workflow_release_pkey PRIMARY KEY (hash);

ALTER TABLE ONLY hf.workflow_start
    ADD CONSTRAINT workflow_start_pkey PRIMARY KEY (name, source, id);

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

ALTER TABLE ONLY hf_ledger.notification
    ADD CONSTRAINT notification_pkey PRIMARY KEY (sender, channel, payload);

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

ALTER TABLE ONLY hf_ledger.waiting_event_breaker
    ADD CONSTRAINT waiting_event_breaker_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf_ledger.waiting_event
    ADD CONSTRAINT waiting_event_pkey PRIMARY KEY (name, tenant, id);

ALTER TABLE ONLY hf_ledger.waiting_event_rate
    ADD CONSTRAINT waiting_event_rate_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf_ledger.waiting_event_start
    ADD CONSTRAINT waiting_event_start_pkey PRIMARY KEY (owner, "position");

ALTER TABLE ONLY hf_ledger.waiting_event_turn
    ADD CONSTRAINT waiting_event_turn_pkey PRIMARY KEY (line, account, key, turn_at, id);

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

ALTER TABLE ONLY hf_orders.job_breaker
    ADD CONSTRAINT job_breaker_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf_orders.job_declaration
    ADD CONSTRAINT job_declaration_pkey PRIMARY KEY (name);

ALTER TABLE ONLY hf_orders.job_deploy
    ADD CONSTRAINT job_deploy_pkey PRIMARY KEY (at);

ALTER TABLE ONLY hf_orders.job
    ADD CONSTRAINT job_pkey PRIMARY KEY (name, tenant, id);

ALTER TABLE ONLY hf_orders.job_process
    ADD CONSTRAINT job_process_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf_orders.job_rate
    ADD CONSTRAINT job_rate_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf_orders.job_renewal
    ADD CONSTRAINT job_renewal_pkey PRIMARY KEY (id, owner);

ALTER TABLE ONLY hf_orders.job_sample
    ADD CONSTRAINT job_sample_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf_orders.job_schedule
    ADD CONSTRAINT job_schedule_pkey PRIMARY KEY (name, tenant, id, bucket);

ALTER TABLE ONLY hf_orders.job_start
    ADD CONSTRAINT job_start_pkey PRIMARY KEY (owner, "position");

ALTER TABLE ONLY hf_orders.job_statistic
    ADD CONSTRAINT job_statistic_pkey PRIMARY KEY (name, width_ms, at);

ALTER TABLE ONLY hf_orders.job_turn
    ADD CONSTRAINT job_turn_pkey PRIMARY KEY (line, account, key, turn_at, id);

ALTER TABLE ONLY hf_orders.job_worker
    ADD CONSTRAINT job_worker_pkey PRIMARY KEY (id);

ALTER TABLE ONLY hf_orders.lease
    ADD CONSTRAINT lease_fence UNIQUE (name, token);

ALTER TABLE ONLY hf_orders.lease
    ADD CONSTRAINT lease_pkey PRIMARY KEY (name);

ALTER TABLE ONLY hf_orders.migration
    ADD CONSTRAINT migration_pkey PRIMARY KEY (scope, number);

ALTER TABLE ONLY hf_orders.migration_progress
    ADD CONSTRAINT migration_progress_pkey PRIMARY KEY (file);

ALTER TABLE ONLY hf_orders.notification
    ADD CONSTRAINT notification_pkey PRIMARY KEY (sender, channel, payload);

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

ALTER TABLE ONLY hf_orders.waiting_event_breaker
    ADD CONSTRAINT waiting_event_breaker_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf_orders.waiting_event
    ADD CONSTRAINT waiting_event_pkey PRIMARY KEY (name, tenant, id);

ALTER TABLE ONLY hf_orders.waiting_event_rate
    ADD CONSTRAINT waiting_event_rate_pkey PRIMARY KEY (scope);

ALTER TABLE ONLY hf_orders.waiting_event_start
    ADD CONSTRAINT waiting_event_start_pkey PRIMARY KEY (owner, "position");

ALTER TABLE ONLY hf_orders.waiting_event_turn
    ADD CONSTRAINT waiting_event_turn_pkey PRIMARY KEY (line, account, key, turn_at, id);

ALTER TABLE ONLY hf_orders.workflow_event_key
    ADD CONSTRAINT workflow_event_key_pkey PRIMARY KEY (run, key);

ALTER TABLE ONLY hf_orders.workflow_event
    ADD CONSTRAINT workflow_event_pkey PRIMARY KEY (run, number);

ALTER TABLE ONLY hf_orders.workflow_output
    ADD CONSTRAINT workflow_output_pkey PRIMARY KEY (run, number);

ALTER TABLE ONLY hf_orders.workflow_release
    ADD CONSTRAINT workflow_release_pkey PRIMARY KEY (hash);

ALTER TABLE ONLY hf_orders.workflow_start
    ADD CONSTRAINT workflow_start_pkey PRIMARY KEY (name, source, id);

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

CREATE INDEX job_breaker_expiry ON hf.job_breaker USING btree (expires_at) WHERE (failures > 0);

CREATE INDEX job_child ON hf.job USING btree (((parent ->> 'key'::text)), (
CASE
    WHEN (expires_at IS NULL) THEN ((is_canceled OR (cancel_reason IS NOT NULL)))::integer
    WHEN ((status = 'completed'::text) AND (error IS NULL)) THEN 2
    ELSE 3
END), enqueued_at) WHERE (parent IS NOT NULL);

CREATE INDEX job_created ON hf.job USING btree (name, status, enqueued_at, id) WHERE ((status <> 'running'::text) AND (retention_ms >= (0)::double precision));

CREATE INDEX job_error ON hf.job USING btree (name, (
CASE
    WHEN (expires_at IS NOT NULL) THEN 'failed'::text
    WHEN (status = 'parked'::text) THEN 'parked'::text
    ELSE 'retrying'::text
END), COALESCE(expires_at, setback_at, enqueued_at), id) WHERE 
CASE
    WHEN (dismissed_until = expires_at) THEN false
    WHEN (error IS NULL) THEN (status = 'failed'::text)
    WHEN (expires_at IS NOT NULL) THEN ((status <> 'canceled'::text) AND (error_code IS DISTINCT FROM 'rejected'::text))
    ELSE ((status = 'parked'::text) OR ((retrying_since IS NOT NULL) AND ((failures > 0) OR (error_code IS NOT NULL))))
END;

CREATE INDEX job_expiry ON hf.job USING btree (expires_at) WHERE (expires_at IS NOT NULL);

CREATE INDEX job_history ON hf.job USING btree (unique_key, enqueued_at) WHERE ((unique_key IS NOT NULL) AND (enqueued_at IS NOT NULL));

CREATE INDEX job_ready ON hf.job USING btree (name, account, (
CASE
    WHEN (crashes > 0) THEN ('-100'::integer - crashes)
    ELSE (- priority)
END), key, wake_at, id) WHERE (status = 'ready'::text);

CREATE INDEX job_renewal_expiry ON hf.job_renewal USING btree (expires_at);

CREATE INDEX job_run ON hf.job USING btree (name, run_id) WHERE (run_id IS NOT NULL);

CREATE INDEX job_schedule_due ON hf.job_schedule USING btree (name, next_at, tenant, id) WHERE (next_at IS NOT NULL);

CREATE INDEX job_start_expiry ON hf.job_start USING btree (expires_at) WHERE (count > 0);

CREATE INDEX job_start_scope ON hf.job_start USING btree (scope, expires_at);

CREATE INDEX job_stuck ON hf.job USING btree (name, ((setback_at - retrying_since)) DESC, retrying_since) WHERE ((retrying_since IS NOT NULL) AND (expires_at IS NULL) AND (status <> 'parked'::text) AND (((setback_at - retrying_since) >= '00:10:00'::interval) OR (status = 'ready'::text)));

CREATE INDEX job_suspect ON hf.job USING btree (crashes) WHERE ((crashes > 2) AND (expires_at IS NULL));

CREATE INDEX job_timer ON hf.job USING btree (status, name, wake_at) WHERE (status = ANY (ARRAY['scheduled'::text, 'blocked'::text, 'running'::text, 'parked'::text, 'failed'::text]));

CREATE INDEX job_turn_held ON hf.job_turn USING btree (held_by, turn_at) WHERE (held_by IS NOT NULL);

CREATE INDEX job_turn_order ON hf.job_turn USING btree (list, turn_at, id);

CREATE UNIQUE INDEX job_unique ON hf.job USING btree (unique_key, ((started_at IS NULL))) WHERE ((unique_key IS NOT NULL) AND (expires_at IS NULL));

CREATE INDEX outbox_bucket ON hf.outbox USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX outbox_cancelable ON hf.outbox USING btree (id) WHERE ((headers -> 'cancelable'::text) IS NOT NULL);

CREATE INDEX outbox_due ON hf.outbox USING btree (edge, partition, due_at, seq) WHERE (due_at IS NOT NULL);

CREATE INDEX waiting_event_breaker_expiry ON hf.waiting_event_breaker USING btree (expires_at) WHERE (failures > 0);

CREATE INDEX waiting_event_bucket ON hf.waiting_event USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX waiting_event_expiry ON hf.waiting_event USING btree (expires_at) WHERE (expires_at IS NOT NULL);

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

CREATE INDEX waiting_event_turn_held ON hf.waiting_event_turn USING btree (held_by, turn_at) WHERE (held_by IS NOT NULL);

CREATE INDEX waiting_event_turn_order ON hf.waiting_event_turn USING btree (list, turn_at, id);

CREATE INDEX workflow_event_key_ordinal ON hf.workflow_event_key USING btree (run, ordinal);

CREATE INDEX audit_expiry ON hf_ledger.audit USING btree (at);

CREATE INDEX audit_subject ON hf_ledger.audit USING btree (kind, name, item, at);

CREATE INDEX cancelable_event_bucket ON hf_ledger.cancelable_event USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX cancelable_event_due ON hf_ledger.cancelable_event USING btree (due_at);

CREATE INDEX cancelable_event_lookup ON hf_ledger.cancelable_event USING btree (event, cancel_id);

CREATE INDEX inbox_not_done ON hf_ledger.inbox USING btree (state, bucket, id) WHERE (state <> 'done'::text);

CREATE INDEX outbox_bucket ON hf_ledger.outbox USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX outbox_cancelable ON hf_ledger.outbox USING btree (id) WHERE ((headers -> 'cancelable'::text) IS NOT NULL);

CREATE INDEX outbox_due ON hf_ledger.outbox USING btree (edge, partition, due_at, seq) WHERE (due_at IS NOT NULL);

CREATE INDEX waiting_event_breaker_expiry ON hf_ledger.waiting_event_breaker USING btree (expires_at) WHERE (failures > 0);

CREATE INDEX waiting_event_bucket ON hf_ledger.waiting_event USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX waiting_event_expiry ON hf_ledger.waiting_event USING btree (expires_at) WHERE (expires_at IS NOT NULL);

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

CREATE INDEX waiting_event_turn_held ON hf_ledger.waiting_event_turn USING btree (held_by, turn_at) WHERE (held_by IS NOT NULL);

CREATE INDEX waiting_event_turn_order ON hf_ledger.waiting_event_turn USING btree (list, turn_at, id);

CREATE INDEX audit_expiry ON hf_orders.audit USING btree (at);

CREATE INDEX audit_subject ON hf_orders.audit USING btree (kind, name, item, at);

CREATE INDEX cancelable_event_bucket ON hf_orders.cancelable_event USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX cancelable_event_due ON hf_orders.cancelable_event USING btree (due_at);

CREATE INDEX cancelable_event_lookup ON hf_orders.cancelable_event USING btree (event, cancel_id);

CREATE INDEX inbox_not_done ON hf_orders.inbox USING btree (state, bucket, id) WHERE (state <> 'done'::text);

CREATE INDEX job_breaker_expiry ON hf_orders.job_breaker USING btree (expires_at) WHERE (failures > 0);

CREATE INDEX job_child ON hf_orders.job USING btree (((parent ->> 'key'::text)), (
CASE
    WHEN (expires_at IS NULL) THEN ((is_canceled OR (cancel_reason IS NOT NULL)))::integer
    WHEN ((status = 'completed'::text) AND (error IS NULL)) THEN 2
    ELSE 3
END), enqueued_at) WHERE (parent IS NOT NULL);

CREATE INDEX job_created ON hf_orders.job USING btree (name, status, enqueued_at, id) WHERE ((status <> 'running'::text) AND (retention_ms >= (0)::double precision));

CREATE INDEX job_error ON hf_orders.job USING btree (name, (
CASE
    WHEN (expires_at IS NOT NULL) THEN 'failed'::text
    WHEN (status = 'parked'::text) THEN 'parked'::text
    ELSE 'retrying'::text
END), COALESCE(expires_at, setback_at, enqueued_at), id) WHERE 
CASE
    WHEN (dismissed_until = expires_at) THEN false
    WHEN (error IS NULL) THEN (status = 'failed'::text)
    WHEN (expires_at IS NOT NULL) THEN ((status <> 'canceled'::text) AND (error_code IS DISTINCT FROM 'rejected'::text))
    ELSE ((status = 'parked'::text) OR ((retrying_since IS NOT NULL) AND ((failures > 0) OR (error_code IS NOT NULL))))
END;

CREATE INDEX job_expiry ON hf_orders.job USING btree (expires_at) WHERE (expires_at IS NOT NULL);

CREATE INDEX job_history ON hf_orders.job USING btree (unique_key, enqueued_at) WHERE ((unique_key IS NOT NULL) AND (enqueued_at IS NOT NULL));

CREATE INDEX job_ready ON hf_orders.job USING btree (name, account, (
CASE
    WHEN (crashes > 0) THEN ('-100'::integer - crashes)
    ELSE (- priority)
END), key, wake_at, id) WHERE (status = 'ready'::text);

CREATE INDEX job_renewal_expiry ON hf_orders.job_renewal USING btree (expires_at);

CREATE INDEX job_run ON hf_orders.job USING btree (name, run_id) WHERE (run_id IS NOT NULL);

CREATE INDEX job_schedule_due ON hf_orders.job_schedule USING btree (name, next_at, tenant, id) WHERE (next_at IS NOT NULL);

CREATE INDEX job_start_expiry ON hf_orders.job_start USING btree (expires_at) WHERE (count > 0);

CREATE INDEX job_start_scope ON hf_orders.job_start USING btree (scope, expires_at);

CREATE INDEX job_stuck ON hf_orders.job USING btree (name, ((setback_at - retrying_since)) DESC, retrying_since) WHERE ((retrying_since IS NOT NULL) AND (expires_at IS NULL) AND (status <> 'parked'::text) AND (((setback_at - retrying_since) >= '00:10:00'::interval) OR (status = 'ready'::text)));

CREATE INDEX job_suspect ON hf_orders.job USING btree (crashes) WHERE ((crashes > 2) AND (expires_at IS NULL));

CREATE INDEX job_timer ON hf_orders.job USING btree (status, name, wake_at) WHERE (status = ANY (ARRAY['scheduled'::text, 'blocked'::text, 'running'::text, 'parked'::text, 'failed'::text]));

CREATE INDEX job_turn_held ON hf_orders.job_turn USING btree (held_by, turn_at) WHERE (held_by IS NOT NULL);

CREATE INDEX job_turn_order ON hf_orders.job_turn USING btree (list, turn_at, id);

CREATE UNIQUE INDEX job_unique ON hf_orders.job USING btree (unique_key, ((started_at IS NULL))) WHERE ((unique_key IS NOT NULL) AND (expires_at IS NULL));

CREATE INDEX outbox_bucket ON hf_orders.outbox USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX outbox_cancelable ON hf_orders.outbox USING btree (id) WHERE ((headers -> 'cancelable'::text) IS NOT NULL);

CREATE INDEX outbox_due ON hf_orders.outbox USING btree (edge, partition, due_at, seq) WHERE (due_at IS NOT NULL);

CREATE INDEX waiting_event_breaker_expiry ON hf_orders.waiting_event_breaker USING btree (expires_at) WHERE (failures > 0);

CREATE INDEX waiting_event_bucket ON hf_orders.waiting_event USING btree (bucket) WHERE (bucket >= 0);

CREATE INDEX waiting_event_expiry ON hf_orders.waiting_event USING btree (expires_at) WHERE (expires_at IS NOT NULL);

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

CREATE INDEX waiting_event_turn_held ON hf_orders.waiting_event_turn USING btree (held_by, turn_at) WHERE (held_by IS NOT NULL);

CREATE INDEX waiting_event_turn_order ON hf_orders.waiting_event_turn USING btree (list, turn_at, id);

CREATE INDEX workflow_event_key_ordinal ON hf_orders.workflow_event_key USING btree (run, ordinal);

CREATE TRIGGER job_ended AFTER UPDATE OF expires_at ON hf.job FOR EACH ROW WHEN ((new.parent IS NOT NULL)) EXECUTE FUNCTION hf.end_child_job();

CREATE TRIGGER publish AFTER INSERT OR DELETE OR UPDATE OF edge, event OR TRUNCATE ON hf.subscription FOR EACH STATEMENT EXECUTE FUNCTION hf.publish_subscriptions();

CREATE CONSTRAINT TRIGGER send_notification AFTER INSERT OR DELETE ON hf.notification DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION hf.send_notification();

CREATE TRIGGER work_copied AFTER INSERT ON hf.job FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf.job_add_turns();

ALTER TABLE hf.job ENABLE REPLICA TRIGGER work_copied;

CREATE TRIGGER work_copied AFTER INSERT ON hf.waiting_event FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf.waiting_event_add_turns();

ALTER TABLE hf.waiting_event ENABLE REPLICA TRIGGER work_copied;

CREATE TRIGGER work_inserted AFTER INSERT ON hf.job REFERENCING NEW TABLE AS inserted FOR EACH STATEMENT EXECUTE FUNCTION hf.job_add_turns();

CREATE TRIGGER work_inserted AFTER INSERT ON hf.waiting_event REFERENCING NEW TABLE AS inserted FOR EACH STATEMENT EXECUTE FUNCTION hf.waiting_event_add_turns();

CREATE TRIGGER work_updated AFTER UPDATE ON hf.job FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf.job_add_turns();

ALTER TABLE hf.job ENABLE ALWAYS TRIGGER work_updated;

CREATE TRIGGER work_updated AFTER UPDATE ON hf.waiting_event FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf.waiting_event_add_turns();

ALTER TABLE hf.waiting_event ENABLE ALWAYS TRIGGER work_updated;

CREATE TRIGGER publish AFTER INSERT OR DELETE OR UPDATE OF edge, event OR TRUNCATE ON hf_ledger.subscription FOR EACH STATEMENT EXECUTE FUNCTION hf_ledger.publish_subscriptions();

CREATE CONSTRAINT TRIGGER send_notification AFTER INSERT OR DELETE ON hf_ledger.notification DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION hf_ledger.send_notification();

CREATE TRIGGER work_copied AFTER INSERT ON hf_ledger.waiting_event FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf_ledger.waiting_event_add_turns();

ALTER TABLE hf_ledger.waiting_event ENABLE REPLICA TRIGGER work_copied;

CREATE TRIGGER work_inserted AFTER INSERT ON hf_ledger.waiting_event REFERENCING NEW TABLE AS inserted FOR EACH STATEMENT EXECUTE FUNCTION hf_ledger.waiting_event_add_turns();

CREATE TRIGGER work_updated AFTER UPDATE ON hf_ledger.waiting_event FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf_ledger.waiting_event_add_turns();

ALTER TABLE hf_ledger.waiting_event ENABLE ALWAYS TRIGGER work_updated;

CREATE TRIGGER job_ended AFTER UPDATE OF expires_at ON hf_orders.job FOR EACH ROW WHEN ((new.parent IS NOT NULL)) EXECUTE FUNCTION hf_orders.end_child_job();

CREATE TRIGGER publish AFTER INSERT OR DELETE OR UPDATE OF edge, event OR TRUNCATE ON hf_orders.subscription FOR EACH STATEMENT EXECUTE FUNCTION hf_orders.publish_subscriptions();

CREATE CONSTRAINT TRIGGER send_notification AFTER INSERT OR DELETE ON hf_orders.notification DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION hf_orders.send_notification();

CREATE TRIGGER work_copied AFTER INSERT ON hf_orders.job FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf_orders.job_add_turns();

ALTER TABLE hf_orders.job ENABLE REPLICA TRIGGER work_copied;

CREATE TRIGGER work_copied AFTER INSERT ON hf_orders.waiting_event FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf_orders.waiting_event_add_turns();

ALTER TABLE hf_orders.waiting_event ENABLE REPLICA TRIGGER work_copied;

CREATE TRIGGER work_inserted AFTER INSERT ON hf_orders.job REFERENCING NEW TABLE AS inserted FOR EACH STATEMENT EXECUTE FUNCTION hf_orders.job_add_turns();

CREATE TRIGGER work_inserted AFTER INSERT ON hf_orders.waiting_event REFERENCING NEW TABLE AS inserted FOR EACH STATEMENT EXECUTE FUNCTION hf_orders.waiting_event_add_turns();

CREATE TRIGGER work_updated AFTER UPDATE ON hf_orders.job FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf_orders.job_add_turns();

ALTER TABLE hf_orders.job ENABLE ALWAYS TRIGGER work_updated;

CREATE TRIGGER work_updated AFTER UPDATE ON hf_orders.waiting_event FOR EACH ROW WHEN ((new.status = 'ready'::text)) EXECUTE FUNCTION hf_orders.waiting_event_add_turns();

ALTER TABLE hf_orders.waiting_event ENABLE ALWAYS TRIGGER work_updated;

