-- The functions that keep the jobs of a key in order. `order.ts` has the invariants, and the two parts of the index
-- job_order that are inserted here: the condition that a job holds its key, and its stage.

-- Returns the position of a job that is enqueued at "moment". It follows the visible jobs of its key, even if the clock
-- has stepped back. Under serializable, reading those would make the transactions that enqueue conflict.
create or replace function hf.job_next_position(job_name text, job_tenant text, job_key text, moment timestamptz)
returns bigint language plpgsql stable set search_path = pg_catalog, pg_temp set enable_sort = off as $$
declare
  earliest bigint := extract(epoch from moment) * 1000000;
begin
  if current_setting('transaction_isolation') = 'serializable' then
    return earliest;
  end if;
  return greatest(earliest, (
    select max(latest.key_position) + 1
    from (values (0), (1), (2)) as stages(stage),
      lateral (
        select key_position
        from hf.job
        where (name, tenant, key, KEY_STAGE) = (job_name, job_tenant, job_key, stage)
          and key_position >= earliest
          and HOLDS_KEY
        order by key_position desc
        limit 1
      ) as latest
  ));
end $$;

-- Returns the ID of the job that all others with its key wait for.
create or replace function hf.job_first_of_key(job_name text, job_tenant text, job_key text) returns uuid
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_sort = off as $$
begin
  return (
    select id
    from hf.job
    where (name, tenant, key) = (job_name, job_tenant, job_key)
      and HOLDS_KEY
    order by KEY_STAGE, key_position, id
    limit 1
  );
end $$;

-- Makes a claim look at a key from "due_at" on. "lane" has the columns of the turn that name its lane, and its held_by.
create or replace function hf.job_visit_key(lane hf.job_turn, due_at timestamptz) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key, held_by)
  values
    (due_at, '-infinity', lane.rank, lane.version, false, lane.line, lane.account, lane.tenant, lane.key, lane.held_by),
    (due_at, due_at, lane.rank, lane.version, true, lane.line, lane.account, '', '', null);
end $$;

-- Enforces key-changes-add-a-turn. The trigger key_released calls it for each ordered job that changes or is deleted.
create or replace function hf.release_job_key() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  lane hf.job_turn;
  scope text;
begin
  if old.status in ('completed', 'canceled') or old.key = '' then
    return null;
  elsif new.expires_at is null and new.key = old.key and new.key_position = old.key_position
    and (old.status <> 'running' or new.status = 'running')
  then
    return null;
  end if;

  -- One turn is enough for the jobs of a batch, which end one after another.
  scope := hf.scope_of(old.name, old.account, old.tenant, old.key);
  if current_setting('holdfast.released_key', true) = scope then
    return null;
  end if;
  perform set_config('holdfast.released_key', scope, true);

  -- The next job is probably in the same lane. Only a running job shows that some worker has its version.
  lane := row(null, null, null, hf.rank_of(0, old.priority), case old.status when 'running' then old.version else 1 end,
    false, hf.job_line(old), old.account, old.tenant, old.key, null, null, null);
  perform hf.job_visit_key(lane, clock_timestamp());
  return null;
end $$;

-- Does for an ordered key what `queue/lane.sql` does for any other (only-first-jobs-start).
create or replace function hf.job_take_ordered(
  inout claim hf.job_progress, request hf.job_request, turn hf.job_turn, share int
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  room int := least(share, coalesce(request.batch_max, 1));
  key_scope text;
  rate_scope text;
  key_limit record;
  next record;
  first record;
  buckets int[] := '{}';
  due_at timestamptz;
  -- The ID of the job that an earlier claim has had to skip.
  skipped_id text := turn.held_by;
begin
  turn.held_by := null;
  -- Two claims can see different first jobs, so they take turns. A worker that declares the order has the lock already.
  if not request.is_shared then
    room := room * hf.job_lock_limits(request.name, may_wait => false)::int;
  elsif coalesce(request.max_per_key, request.rate_max_per_key, request.breaker_failures) is not null then
    key_scope := hf.scope_of(request.name, turn.account, turn.tenant, turn.key);
    rate_scope := hf.rate_scope_of(request.name, request.quota, turn.account, turn.tenant, turn.key);
    key_limit := hf.job_key_room(claim, request, key_scope, rate_scope);
    room := least(room, key_limit.room);
    due_at := key_limit.held_until;
    turn.held_by := case when due_at is not null then key_limit.held_by end;
  end if;
  if room <= 0 then
    if turn.id is not null then
      perform hf.job_visit_key(turn, greatest(due_at, clock_timestamp()));
    end if;
    return;
  end if;

  for next in
    select ctid as address, id::text, wake_at, bucket, account, hf.rank_of(crashes, priority) as rank, version,
      status = 'ready' and ctid <> all(claim.chosen) as is_ready,
      context -> 'principal' as principal,
      hf.job_batch_limit(failures, crashes, attempt_history) as batch_limit,
      hf.job_must_wait(item) as must_wait,
      case
        when status <> 'ready' then false
        when bucket >= 0 and (select state from hf.shard_bucket where bucket = item.bucket) is distinct from 'owned'
          then false
        when bucket >= 0 and not hf.try_hold_bucket(bucket) then false
        else (select ctid from hf.job where ctid = item.ctid for no key update skip locked) = item.ctid is true
      end as is_locked
    from hf.job as item
    where (name, tenant, key) = (request.name, turn.tenant, turn.key)
      and HOLDS_KEY
    order by KEY_STAGE, key_position, item.id
    limit room
  loop
    if cardinality(buckets) > 0 then
      -- The jobs of one key have to fit into one batch.
      exit when not (next.is_ready and next.is_locked)
        or next.must_wait
        or cardinality(buckets) >= first.batch_limit
        or (next.account, next.rank, next.version, next.bucket, next.principal, next.batch_limit) is distinct from
          (first.account, first.rank, first.version, first.bucket, first.principal, first.batch_limit);
    elsif not next.is_ready then
      return;
    elsif (next.account, next.rank, next.version) <> (turn.account, turn.rank, turn.version) then
      -- The limits, the priority and the version of its own lane apply.
      turn.account := next.account;
      turn.rank := next.rank;
      turn.version := next.version;
      perform hf.job_visit_key(turn, clock_timestamp());
      claim.has_more := true;
      return;
    elsif not next.is_locked then
      -- Naming the job lets the transactions that keep locking it give way (joins-cannot-starve-a-job).
      turn.held_by := next.id;
      due_at := clock_timestamp() + case when next.id = skipped_id then interval '1 second' else interval '20 ms' end;
      perform hf.job_visit_key(turn, due_at);
      return;
    elsif next.must_wait then
      perform hf.job_block(array[next.address]);
      return;
    else
      first := next;
    end if;
    claim.chosen := claim.chosen || next.address;
    claim.ready_at := claim.ready_at || next.wake_at;
    buckets := buckets || next.bucket::int;
  end loop;

  if key_scope is not null and cardinality(buckets) > 0 then
    claim := hf.job_count_key(claim, request, key_scope, rate_scope, key_limit.per_ms, key_limit.is_open, buckets);
  end if;
end $$;
