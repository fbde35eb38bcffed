-- The functions that block and complete jobs, and the public `enqueue`. The comments cite the invariants of `lease.ts`.

create or replace function hf.job_has_started(wanted text) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (
    select
    from hf.job
    where unique_key = wanted
      and started_at is not null
      and expires_at is null
  );
end $$;

-- A job is blocked while an earlier one with its unique key has started and not finished.
create or replace function hf.job_is_blocked(item hf.job) returns boolean stable
return item.unique_key is not null and item.started_at is null and hf.job_has_started(item.unique_key);

-- Completes jobs whose functions have returned without a transaction, each under its own fence (F1, F2). It waits for
-- no lock, and returns the positions of those that it has completed, counted from 1.
create or replace function hf.job_complete(completions json) returns int[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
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
end $$;
comment on function hf.enqueue is 'Enqueues a job in the current transaction, and returns its ID';
