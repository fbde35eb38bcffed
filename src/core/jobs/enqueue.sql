-- The functions that enqueue jobs. The comments cite the invariants of `enqueue.ts`.
--
-- IS_HELD stands for the condition that a job is held on a copied database. New work never joins such a job, with which
-- it could be discarded. It replaces one that has not started, and waits for one that has.

-- Inserts jobs, and returns an object that maps each unique key to the ID of the job that has it. As a function, an
-- enqueue is one statement although it can need several snapshots, and the server keeps its plans behind any pooler.
--
-- "entries" is an array of NewJob, and the arguments before it are the columns that those share. "on_duplicate" is null
-- if no entry has a unique key. If "job_tenant" and "job_account" are null, the "tenant" of each entry stands for both.
create or replace function hf.enqueue_jobs(
  job_name text, job_tenant text, job_version int, job_context jsonb, job_parent jsonb,
  job_retention_ms float8, job_account text, entries json, on_duplicate text
) returns jsonb language plpgsql
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
set enable_seqscan = off
as $$
declare
  moment timestamptz := clock_timestamp();
  replaces boolean := on_duplicate = 'replace';
  is_ordered boolean := job_context ? 'isOrdered';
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
      context, status, wake_at, key_position
    )
    select job_name, coalesce(job_tenant, tenant), job_version, job_parent, job_retention_ms,
      coalesce(job_account, tenant), id, key, priority, input::json, moment,
      job_context || jsonb_strip_nulls(jsonb_build_object('idempotencyKey', idempotency_key)),
      case when due_at > moment then 'scheduled' else 'ready' end,
      greatest(due_at, moment) + position * interval '1 microsecond',
      case when is_ordered and key <> ''
        then hf.job_next_position(job_name, coalesce(job_tenant, tenant), key, moment) + position
      end
    from
      json_to_recordset(entries) as given(
        id uuid, key text, priority int, input text, in_ms float8, at_ms float8, position int, idempotency_key text,
        tenant text
      ),
      lateral (select coalesce(to_timestamp(at_ms / 1000), moment + in_ms * interval '1 ms') as due_at) as due;
    return '{}';
  end if;

  -- The same insert. An entry joins the job that has its unique key and has not started (E4).
  with upserted as (
    insert into hf.job as job (
      name, tenant, version, parent, retention_ms, account, id, key, priority, input, enqueued_at,
      context, status, wake_at, unique_key, key_position
    )
    select job_name, coalesce(job_tenant, tenant), job_version, job_parent, job_retention_ms,
      coalesce(job_account, tenant), id, key, priority, input::json, moment,
      job_context || jsonb_strip_nulls(jsonb_build_object('idempotencyKey', idempotency_key)),
      case when due_at > moment then 'scheduled' else 'ready' end,
      greatest(due_at, moment) + position * interval '1 microsecond',
      unique_key,
      case when is_ordered and key <> ''
        then hf.job_next_position(job_name, coalesce(job_tenant, tenant), key, moment) + position
      end
    from
      json_to_recordset(entries) as given(
        id uuid, key text, priority int, input text, in_ms float8, at_ms float8, position int, idempotency_key text,
        tenant text, unique_key text
      ),
      lateral (select coalesce(to_timestamp(at_ms / 1000), moment + in_ms * interval '1 ms') as due_at) as due
    on conflict (unique_key, (started_at is null)) where unique_key is not null and expires_at is null
    do update
    set version = case when replaces or IS_HELD then excluded.version else job.version end,
      context = case
        -- The origin of a copy may have used the held job's ID as its idempotency key.
        when IS_HELD then jsonb_build_object('idempotencyKey', excluded.id) || excluded.context
        when replaces and job.context ? 'idempotencyKey'
          then jsonb_build_object('idempotencyKey', job.context -> 'idempotencyKey') || excluded.context
        when replaces then excluded.context
        else job.context
      end,
      account = case when replaces or IS_HELD then excluded.account else job.account end,
      key = case when replaces or IS_HELD then excluded.key else job.key end,
      -- The new input of an ordered job must not overtake the jobs that were enqueued before it.
      key_position = case when replaces or IS_HELD then excluded.key_position else job.key_position end,
      priority = case when replaces or IS_HELD then excluded.priority else job.priority end,
      input = case when replaces or IS_HELD then excluded.input else job.input end,
      status = case
        when replaces or IS_HELD then excluded.status
        -- A poll skips the job while it is locked, so this does what the poll would do (E6).
        when job.status in ('scheduled', 'blocked') and job.wake_at <= moment then 'ready'
        else job.status
      end,
      -- A job that stays ready keeps its place in its lane. Otherwise replacements could keep it behind a backlog.
      wake_at = case
        when replaces and (job.status <> 'ready' or excluded.status <> 'ready') then excluded.wake_at
        when IS_HELD then excluded.wake_at
        else job.wake_at
      end
    returning unique_key, id
  )
  select jsonb_object_agg(unique_key, id) into holders
  from upserted
  where unique_key is not null;

  -- These statements have later snapshots, which include a job that has started during the insert.
  for holder in
    select unique_key, coalesce(job_tenant, tenant) as tenant, holders ->> unique_key as id,
      holders ->> unique_key = id as is_new
    from json_to_recordset(entries) as given(id text, tenant text, unique_key text)
    where unique_key is not null
  loop
    select id, is_canceled or IS_HELD as may_not_finish into earlier
    from hf.job as job
    where unique_key = holder.unique_key
      and expires_at is null
      and started_at is not null;

    if not found then
      if holder.is_new and on_duplicate <> 'ignore'
        and current_setting('transaction_isolation') <> 'read committed' then
        -- This snapshot may hide a started job. A conflict with that job raises a serialization failure.
        insert into hf.job (name, tenant, id, status, unique_key, started_at)
        values (job_name, holder.tenant, md5(holder.id)::uuid, 'canceled', holder.unique_key, moment)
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

    elsif on_duplicate = 'ignore-until-finished' and holder.is_new and not earlier.may_not_finish then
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
comment on function hf.enqueue_jobs is 'Internal. Applications call enqueue';

-- The public function, which docs/reference/jobs.md describes. It does what toRow in enqueue.ts does.
create or replace function hf.enqueue(
  name text, input jsonb, version int, delay interval default null, priority int default 0,
  unique_key text default null, key text default null, principal jsonb default null
) returns uuid language plpgsql set search_path = pg_catalog, pg_temp as $$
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
    declared := row(name, 7 * 86400000, 'ignore', true, hf.is_shard(), null);
    context := context || jsonb_build_object('assumedRetentionMs', declared.retention_ms);
  elsif declared.is_ordered then
    context := context || '{"isOrdered": true}';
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
    when key is null and declared.is_ordered then 'it is ordered, so pass its key'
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
end $$;
comment on function hf.enqueue is 'Enqueues a job in the current transaction, and returns its ID';
