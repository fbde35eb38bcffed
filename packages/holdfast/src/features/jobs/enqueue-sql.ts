/**
 * The migration with the functions that enqueue. It cites the invariants of `enqueue.ts`.
 *
 * As a function, an enqueue is one statement although it can need several snapshots, and the server keeps its plans
 * behind any driver or pooler. Once the migration is released, its text must not change, so it imports no fragments.
 */

/** When a `NewJob` is due, or null if it has no delay. */
const DUE_AT = `coalesce(to_timestamp(at_ms / 1000), moment + in_ms * interval '1 millisecond')`

/** Each `wake_at` gets one microsecond for each earlier entry, so that the jobs start in the order of the batch. */
const INSERT = `
    insert into hf.job as job (
      name, tenant, version, context,
      parent, retention_ms, account, id, key, priority, unique_key, input,
      status, wake_at, enqueued_at
    )
    select job_name, job_tenant, job_version,
      job_context || jsonb_strip_nulls(jsonb_build_object('idempotencyKey', idempotency_key)),
      job_parent, job_retention_ms, job_account, id, key, priority, unique_key, input::json,
      case when ${DUE_AT} > moment then 'scheduled' else 'ready' end,
      greatest(${DUE_AT}, moment) + position * interval '1 microsecond',
      moment
    from json_to_recordset(entries) as given(
      id uuid, key text, priority int, unique_key text, input text,
      in_ms float8, at_ms float8, position int, idempotency_key text
    )`

/** Inserts the jobs, and sets `holders`. A job that has the key and has not started gets `assignments` instead (E4). */
const upsertSql = (assignments: string): string => `
    with upserted as (${INSERT}
      on conflict (unique_key, (started_at is null)) where unique_key is not null and expires_at is null
      do update set ${assignments}
      returning unique_key, id
    )
    select jsonb_object_agg(unique_key, id) into holders
    from upserted
    where unique_key is not null`

/** A job that stays ready keeps its place in its lane. Otherwise replacements could keep it behind a backlog. */
const REPLACE = `
        (version, context, key, priority, input, status, account) = (excluded.version, excluded.context,
          excluded.key, excluded.priority, excluded.input, excluded.status, excluded.account),
        wake_at = case when job.status = 'ready' and excluded.status = 'ready'
          then job.wake_at else excluded.wake_at end`

/** A poll skips the job while it is locked, so this does what the poll would do (E6). */
const JOIN = `
        status = case when job.status in ('scheduled', 'blocked') and job.wake_at <= moment
          then 'ready' else job.status end`

/** True for the unfinished jobs with the key of `holder`. There are at most two. */
const HAS_KEY = 'unique_key = holder.unique_key and expires_at is null'

/**
 * `entries` is an array of `NewJob`, and the arguments before it are the columns that those share. `on_duplicate` is
 * null if no entry has a unique key. The result maps each unique key to the ID of the job that has it.
 */
const ENQUEUE_JOBS = `
create function hf.enqueue_jobs(
  job_name text, job_tenant text, job_version int, job_context jsonb, job_parent jsonb,
  job_retention_ms float8, job_account text, entries json, on_duplicate text
) returns jsonb language plpgsql set plan_cache_mode = force_generic_plan set enable_seqscan = off as $$
declare
  moment timestamptz := clock_timestamp();
  holders jsonb;
  holder record;
  earlier record;
  awaits_retry boolean;
  withdrawn text[] := '{}';
begin
  if on_duplicate is null then ${INSERT};
    return '{}';
  elsif on_duplicate = 'replace' then ${upsertSql(REPLACE)};
  else ${upsertSql(JOIN)};
  end if;

  -- These statements have later snapshots, which include a job that has started during the insert.
  for holder in
    select unique_key, holders ->> unique_key as id, holders ->> unique_key = id as is_new
    from json_to_recordset(entries) as given(id text, unique_key text)
    where unique_key is not null
  loop
    select id, is_canceled into earlier
    from hf.job
    where ${HAS_KEY}
      and started_at is not null;

    if not found then
      if holder.is_new and on_duplicate <> 'ignore'
        and current_setting('transaction_isolation') <> 'read committed' then
        -- This snapshot may hide a started job. A conflict with that job raises a serialization failure.
        insert into hf.job (name, tenant, id, status, unique_key, started_at)
        values (job_name, job_tenant, md5(holder.id)::uuid, 'canceled', holder.unique_key, moment)
        on conflict do nothing;
        delete from hf.job
        where ${HAS_KEY}
          and id::text = md5(holder.id)::uuid::text;
      end if;
      continue when holder.is_new;
      -- Seal the joined job if a claim has just had to skip it (E6).
      update hf.job
      set started_at = enqueued_at - interval '1 microsecond'
      where ${HAS_KEY}
        and status || '' = 'ready' -- The expression rules out the index of all ready jobs.
        and exists (select from hf.job_key_turn where held_by = holder.id and turn_at > moment - interval '1 second');

    elsif on_duplicate = 'replace' then
      -- Lock the earlier job (E5). This weak lock does not delay the renewal of a lease.
      select status <> 'running' and final_error is null and started_at >= enqueued_at into awaits_retry
      from hf.job
      where ${HAS_KEY}
        and started_at is not null
      for key share;
      -- Cancel it if it waits for another attempt. If that has just begun, the job is only marked.
      update hf.job
      set is_canceled = true,
        status = case when status = 'running' then 'running' else 'canceled' end,
        expires_at = case when status <> 'running' then clock_timestamp() + retention_ms * interval '1 millisecond' end
      where ${HAS_KEY}
        and started_at is not null
        and awaits_retry;

    elsif on_duplicate = 'ignore-until-finished' and holder.is_new and not earlier.is_canceled then
      -- Withdraw the job that was just inserted, and return the earlier one.
      delete from hf.job
      where ${HAS_KEY}
        and started_at is null;
      withdrawn := withdrawn || array[holder.unique_key, earlier.id::text];
    end if;
  end loop;
  return holders || jsonb_object(withdrawn);
end $$;
comment on function hf.enqueue_jobs is 'Internal. Applications call enqueue';
comment on column hf.job_key_turn.held_by is
  'The scope whose limit or circuit breaker has postponed the turn, or the ID of a locked job that a claim has skipped';
`

const DECLARATIONS = `
create table hf.job_declaration (
  name          text collate "C" primary key,
  retention_ms  float8 not null,
  on_duplicate  text not null,
  has_principal boolean not null,
  is_sharded    boolean not null
);
comment on table hf.job_declaration is 'Each job as the process that started last declares it. enqueue reads it';
`

/** The public function, which `docs/build/jobs.md` describes. It does what `toRow` in `enqueue.ts` does. */
const ENQUEUE = `
create function hf.enqueue(
  name text, input jsonb, version int, delay interval default null, priority int default 0,
  unique_key text default null, key text default null, principal jsonb default null
) returns uuid language plpgsql as $$
declare
  tenant text := principal ->> 'tenant';
  scope text := coalesce(to_json(tenant)::text, 'null');
  -- A UUID of version 7, because lists are ordered by ID.
  id uuid := lpad(to_hex(floor(extract(epoch from clock_timestamp()) * 1000)::bigint), 12, '0')
    || '7' || substr(replace(gen_random_uuid()::text, '-', ''), 14);
  declared record;
  problem text;
  hashed text;
  holders jsonb;
begin
  select * into declared
  from hf.job_declaration as declaration
  where declaration.name = enqueue.name;

  problem := case
    when not found then 'no worker or service that declares it has started on this database'
    when declared.is_sharded then 'it belongs to a sharded service, so only its handlers can enqueue it'
    when (version >= 1) is not true then 'version must be at least 1'
    when (priority between -100 and 100) is not true then 'priority must be from -100 to 100'
    when delay > interval '1000 years' then 'delay must be at most 1000 years'
    when octet_length(input::text) > 1048576 then 'input must have at most 1 MiB'
    when length(key) not between 1 and 255 or length(unique_key) not between 1 and 255
      then 'key and unique_key must have 1 to 255 characters'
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
    '{"isUnparsed": true}' || case when principal is null then '{}' else jsonb_build_object('principal', principal) end,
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
`

/** The text of the migration. */
export const ENQUEUE_FUNCTIONS: string = ENQUEUE_JOBS + DECLARATIONS + ENQUEUE
