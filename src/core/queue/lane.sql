-- The last step of a claim, which takes the items of one lane. `claim.sql` has the other steps and the invariants.
--
-- A kind has one copy of this function for each index in which its items wait. LANE stands for the name of the copy,
-- and IN_LANE for the condition that finds the remaining items of the turn's lane in that index (`migrations.ts`).

-- Chooses the oldest items that a turn leads to, up to "share" and within the limits of its key. If this claim has
-- deleted the turn, "turn.id" is set, and the items that remain get new turns.
create or replace function hf.KIND_take_LANE(
  inout claim hf.KIND_progress, request hf.KIND_request, turn hf.KIND_turn, share int
) language plpgsql set search_path = pg_catalog, pg_temp as $$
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
  scanned_until timestamptz;
  is_exhausted boolean;
  first_id text;
  first_at timestamptz;
  is_skipped boolean;
  was_skipped boolean;
  retry_at timestamptz;
begin
  if request.is_shared then
    key_scope := hf.scope_of(request.name, turn.account, turn.tenant, turn.key);
    rate_scope := hf.rate_scope_of(request.name, request.quota, turn.account, turn.tenant, turn.key);
    select * into room, held_until, held_scope, is_open, per_ms
    from hf.KIND_key_room(claim, request, key_scope, rate_scope);
  end if;

  select
    coalesce(array_agg(ctid) filter (where not must_wait), '{}'),
    array_agg(wake_at) filter (where not must_wait),
    array_agg(bucket) filter (where not must_wait),
    array_agg(ctid) filter (where must_wait),
    count(*),
    max(wake_at)
  into addresses, ready_at, buckets, blocked, taken, scanned_until
  from (
    select ctid, wake_at, bucket, hf.KIND_must_wait(item) as must_wait
    from hf.KIND as item
    where IN_LANE
      and wake_at between turn.from_at and turn.until_at
      -- A shard takes only the items of its own buckets, and keeps those from moving until the commit.
      and case
        when bucket < 0 then true
        when (select state from hf.shard_bucket where bucket = item.bucket) = 'owned' then hf.try_hold_bucket(bucket)
      end
    order by wake_at, id
    limit least(share, room)
    for no key update skip locked
  ) as oldest;
  is_exhausted := taken < least(share, room);

  claim.chosen := claim.chosen || addresses;
  claim.ready_at := claim.ready_at || ready_at;

  if blocked is not null then
    perform hf.KIND_block(blocked);
  end if;

  if request.is_shared and buckets is not null then
    claim := hf.KIND_count_key(claim, request, key_scope, rate_scope, per_ms, is_open, buckets);
    if cardinality(addresses) = room then
      select remaining.held_until, remaining.held_by into held_until, held_scope
      from hf.KIND_key_room(claim, request, key_scope, rate_scope) as remaining;
    end if;
  end if;
  claim.has_more := claim.has_more or held_until is null and (taken = share or blocked is not null);

  if turn.id is null then
    return;
  end if;
  select id::text, wake_at into first_id, first_at
  from hf.KIND
  where IN_LANE
    and wake_at between turn.from_at and turn.until_at
  order by wake_at
  limit 1;
  if not found then
    return;
  end if;

  -- A skipped item is locked, or is on another shard. Naming it lets the transactions that keep locking it give way.
  is_skipped := is_exhausted or first_at < scanned_until is true;
  was_skipped := first_id = turn.held_by is true;
  retry_at := clock_timestamp() + case when was_skipped then interval '1 second' else interval '20 ms' end;

  -- Another claim usually has that lock, and then only briefly. That cannot be so under a shared limit.
  if is_skipped and (was_skipped or request.is_shared) then
    -- The skipped items get a turn that leads only to them (scans-have-lower-bounds).
    insert into hf.KIND_turn (turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key, held_by)
    select retry_at, first_at, wake_at, turn.rank, turn.version, false, turn.line, turn.account, turn.tenant, turn.key,
      first_id
    from hf.KIND
    where IN_LANE
      and wake_at between first_at and case when is_exhausted then turn.until_at else scanned_until end
    order by wake_at desc
    limit 1;
    if is_exhausted then
      return;
    end if;
    first_at := scanned_until;
    first_id := null;
  end if;

  -- A limit does not postpone the turn of skipped items, because the end of an item could not wake it.
  if turn.until_at < 'infinity' then
    held_until := null;
  end if;
  insert into hf.KIND_turn (turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key, held_by)
  values (
    greatest(
      clock_timestamp(), -- new-turns-are-not-in-the-past
      case
        -- Several accounts can wait for one key, and the hash keeps the same one from always being first.
        when held_until is not null then held_until + (hashtext(turn.account || held_until) & 1023) * interval '1 us'
        when is_exhausted and taken = 0 then retry_at
      end
    ),
    first_at, turn.until_at, turn.rank, turn.version, false, turn.line, turn.account, turn.tenant, turn.key,
    case when held_until is not null then held_scope when is_skipped or was_skipped then first_id end
  );
end $$;
