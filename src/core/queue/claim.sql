-- How a worker claims items. `docs/design/work-queue.md` defines the terms and has an example. Read this file from
-- its last function upward: a claim serves lines, a line serves accounts, and an account serves its keys. `lane.sql`
-- then takes the items of each.
--
-- KIND stands for the table of one kind of work, such as "job". Each kind supplies these functions:
--   hf.KIND_line(item)            Returns the line of an item.
--   hf.KIND_must_wait(item)       True while an item has to wait for another one.
--   hf.KIND_payload_bytes(item)   The size of the columns that a claim returns, and that can be large.
--   hf.KIND_take_lane(...)        The function of `lane.sql`.
--   hf.KIND_complete(completions) Completes items. Only a kind that sends completions with its claims needs it.
--
-- Invariants:
--   ready-items-are-reachable: The lane of each ready item has a turn whose from_at and until_at include the item's
--     wake_at. If that is the turn of a key, its account has a turn whose from_at is at most its turn_at. A claim that
--     deletes turns adds turns for what remains. An item that commits later has its own turns, which that claim has
--     not seen.
--   new-turns-are-not-in-the-past: The turn of a key never has a time before the moment at which it is inserted. The
--     scan that gives its account the next turn can begin at any moment up to then.
--   first-turn-counts: The place of an account or a key is that of its first turn. Further turns give it nothing.
--   scans-have-lower-bounds: Every scan begins at a from_at or at the worker's cursor. It therefore skips the index
--     entries of finished work, which vacuum cannot remove while a long transaction has an old snapshot. An item that
--     stays locked gets a turn of its own, which has an until_at, so that the lower bound of its lane moves past it.
--   claims-skip-locks: A claim waits for no row. It prefers turns that no other claim has locked, and then also takes
--     items through the locked ones. So a slow commit does not make the workers of one lane wait for each other.
--   limits-are-counted-under-a-lock: The claims of a name with shared limits hold an advisory lock, and then that of
--     its quota. A claim waits for them only if it serves a single line, so claims cannot deadlock or hold up other
--     lines. No transaction of the application takes these locks.
--   claim-responses-are-small: The server sends the result before it commits, and so holds its locks for as long as
--     that write blocks. The result therefore has only the payloads that fit into the buffers of a socket.
--   claims-commit-with-completions: A claim is one ordinary transaction. Nothing that it writes is visible before it
--     is durable.
--
-- Source: hierarchical round robin (Kalmanek, Kanakia and Keshav, GLOBECOM 1990). The cap of an account is a dynamic
-- threshold (Choudhury and Hahne, IEEE/ACM Transactions on Networking, 1998).

-- An account's ready items start in ascending order of this. It must match the index of ready items.
create or replace function hf.rank_of(crashes int, priority int) returns int immutable
return case when crashes > 0 then -100 - crashes else -priority end;

-- Names what a limit per key counts: a tenant's key, or else an account.
create or replace function hf.scope_of(name text, account text, tenant text, key text) returns text stable
return array_to_json(array[name, case key when '' then account else tenant end, key])::text;

-- Names what a rate per key counts. A quota outlives the work that has used it, so it stores only a hash of the key.
create or replace function hf.rate_scope_of(name text, quota text, account text, tenant text, key text) returns text
stable
return coalesce(
  quota || ' ' || encode(sha256(convert_to(hf.scope_of(quota, account, tenant, key), 'UTF8')), 'base64'),
  hf.scope_of(name, account, tenant, key)
);

-- Returns an equal part of some slots, rounded up, if "others" come afterward.
create or replace function hf.share_of(slots int, others int) returns int immutable
return (slots + others) / (others + 1);

-- Returns how many more slots an account may get. It may have three quarters of those that the others are not using,
-- and always one. The items without an account may have all.
create or replace function hf.account_room(account text, running int, free int) returns int immutable
return case
  when account = '' or free is null then free
  else least(free, greatest((3 * free - running) / 4, (running = 0)::int))
end;


-- Gives turns to items that have become ready. It only inserts, so transactions that enqueue never wait for each other.
create or replace function hf.KIND_add_turns() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  moment timestamptz := clock_timestamp();
  turn hf.KIND_turn;
  is_single boolean := true;
begin
  if tg_level = 'ROW' then
    turn := row(null, moment, new.wake_at, hf.rank_of(new.crashes, new.priority), new.version, false,
      hf.KIND_line(new), new.account, new.tenant, new.key, null, null, null);
  else
    select wake_at, hf.rank_of(crashes, priority), version, hf.KIND_line(item), account, tenant, key,
      not exists (select from inserted offset 1)
    into turn.from_at, turn.rank, turn.version, turn.line, turn.account, turn.tenant, turn.key, is_single
    from inserted as item
    where status = 'ready'
    limit 1;
  end if;

  -- For a single item, setting up the aggregates would take longer than the inserts.
  if is_single then
    insert into hf.KIND_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    values (moment, turn.from_at, turn.rank, turn.version, false, turn.line, turn.account,
      case when turn.key <> '' then turn.tenant else '' end, turn.key);
    if turn.key <> '' then
      insert into hf.KIND_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (moment, moment, turn.rank, turn.version, true, turn.line, turn.account, '', '');
    end if;
  elsif found then
    with lane as materialized (
      select min(wake_at) as first_at, hf.rank_of(crashes, priority) as rank, version,
        hf.KIND_line(item) as line, account, case when key <> '' then tenant else '' end as tenant, key
      from inserted as item
      where status = 'ready'
      group by 2, 3, 4, 5, 6, 7
    )
    insert into hf.KIND_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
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



-- This also drops the functions that use the types. The others have had fewer arguments in version 0.4.
drop type if exists hf.KIND_request, hf.KIND_progress cascade;
drop function if exists hf.KIND_claim, hf.KIND_rate_usage, hf.KIND_take_permits;

-- What a worker asks for one line. A limit that is null does not apply.
create type hf.KIND_request as (
  line text collate "C",
  name text collate "C",
  version int,          -- Items of a newer version are left to other workers.
  from_ms float8,       -- The worker's cursor in the line, in milliseconds since the Unix epoch.
  slots int,            -- The most items to take.
  free int,             -- The free slots that the line could use, of which each account may get a part.
  running jsonb,        -- For each account, how many of its items the worker runs.
  room jsonb,           -- For each account with an override, how many more may start.
  crashing text[],      -- The accounts of which only suspects may start.
  batch_max int,        -- Set if up to this many items of an account run together.
  batch_wait_ms float8, -- How long fewer than those wait for more.
  is_shared boolean,    -- True if any of the following limits is set.
  max int,
  max_per_key int,
  quota text,           -- The scope of the rate, if other names share it.
  rate_max int,
  rate_max_per_key int,
  rate_per_ms float8,
  breaker_failures int,
  breaker_cooldown_ms float8,
  leases_from_ms float8, -- No running item's lease ends before this time, except between the next two.
  overdue_from_ms float8,
  overdue_until_ms float8,
  ended json            -- The keys whose items have ended on the worker. See KIND_record_ends.
);

-- What a claim has done so far. The fields from "moment" on belong to the current line.
create type hf.KIND_progress as (
  owner text,
  lease_ms float8,
  chosen tid[],           -- The addresses of the items to lease, which are locked.
  ready_at timestamptz[], -- When each of them became ready.
  may_start_suspect boolean,
  moment timestamptz,     -- When it has begun to serve the line.
  scopes text[],          -- Under shared limits, the scope of each item that is chosen or that runs on any worker.
  turns_left int,         -- Bounds the time of a claim. Reading a turn uses one, and visiting its account or key ten.
  has_more boolean,       -- True if another claim could take more at once.
  has_suspects boolean,   -- True if a suspect had to wait.
  overridden text[]       -- The accounts of "request.room" that had a turn.
);


-- Returns the rate of a scope, its recent starts, and when the first of those stops counting. It is a sliding window
-- log, because a token bucket would admit twice its size in one window. The application's own rate replaces the
-- declared one. Each start counts for "extra_ms" longer than its window.
create or replace function hf.KIND_rate_usage(
  wanted text, declared_max int, declared_ms float8, extra_ms float8 default 0,
  out max int, out per_ms float8, out starts int, out free_at timestamptz
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  extra interval := extra_ms * interval '1 ms';
  moment timestamptz := clock_timestamp() - extra;
begin
  select coalesce(min(rate.max), declared_max), coalesce(min(rate.per_ms), declared_ms)
  into max, per_ms
  from hf.KIND_rate as rate
  where scope = wanted;

  -- An unconfirmed start has a later expiry, but can be confirmed at any moment.
  select coalesce(sum(count), 0), min(least(expires_at + extra, moment + extra + window_ms * interval '1 ms') - excess)
  into starts, free_at
  from hf.KIND_start,
    -- The part of the window that no longer applies, because the period has been shortened.
    lateral (select greatest(0, window_ms - per_ms - 1000) * interval '1 ms' as excess) as shortened
  where scope = wanted
    and expires_at > moment
    and expires_at - excess > moment;
end $$;

-- Counts starts against a rate. Their functions can be called at any time during the lease, so they last for a lease
-- and a window, until the worker confirms them. Requests take different times to reach a provider, so the window is a
-- twentieth longer than the period, but at most a second.
create or replace function hf.KIND_count_starts(
  claim hf.KIND_progress, scope text, per_ms float8, buckets int[], first_position int
) returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  window_ms float8 := per_ms + least(per_ms / 20, 1000);
begin
  insert into hf.KIND_start (owner, position, scope, count, bucket, window_ms, expires_at)
  select claim.owner, first_position + row_number() over (order by bucket), scope, count(*), bucket, window_ms,
    clock_timestamp() + (window_ms + claim.lease_ms) * interval '1 ms'
  from unnest(buckets) as bucket
  group by bucket;
end $$;

-- Returns how many more items of a scope may start, or null if nothing limits them. If none may, it also returns when
-- to look again, and the scope that holds them back.
create or replace function hf.KIND_key_room(
  claim hf.KIND_progress, request hf.KIND_request, wanted text, rate_scope text,
  out room int, out held_until timestamptz, out held_by text, out is_open boolean, out per_ms float8
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  rate record;
begin
  if request.breaker_failures is not null then
    select true, retry_at
    into is_open, held_until
    from hf.KIND_breaker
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
    rate := hf.KIND_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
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

-- Counts the items that a claim has chosen last against the limits of their key. "buckets" has an element for each.
-- "per_ms" and "is_open" are those of KIND_key_room.
create or replace function hf.KIND_count_key(
  inout claim hf.KIND_progress, request hf.KIND_request, key_scope text, rate_scope text, per_ms float8,
  is_open boolean, buckets int[]
) language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  claim.scopes := claim.scopes || array_fill(key_scope, array[cardinality(buckets)]);
  if per_ms is not null then
    perform hf.KIND_count_starts(claim, rate_scope, per_ms, buckets,
      first_position => cardinality(claim.chosen) - cardinality(buckets));
  end if;
  if is_open then
    -- The attempt uses up the cooldown, however it ends.
    update hf.KIND_breaker
    set retry_at = clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms'
    where ctid = (select ctid from hf.KIND_breaker where scope = key_scope for update skip locked);
  end if;
end $$;

-- Sets aside locked items that have to wait for another one. A poll makes each ready again after a tenth of its age, so
-- there is no wakeup that could be lost.
create or replace function hf.KIND_block(addresses tid[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  update hf.KIND
  set status = 'blocked',
    wake_at = clock_timestamp() + least(greatest((now() - enqueued_at) / 10, '0.1 seconds'), '5 minutes')
  where ctid = any(addresses);
end $$;

-- Gives the lanes that these scopes hold back a turn in the present. It only inserts, so the application's
-- transactions can call it too.
create or replace function hf.KIND_wake_keys(scopes text[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  moment timestamptz := clock_timestamp();
begin
  with held as materialized (
    -- Many users can wait for one key, and the first few are enough.
    select first.*
    from unnest(scopes) as scope,
      lateral (
        select *
        from hf.KIND_turn
        where held_by = scope
          and turn_at > moment
        order by rank, turn_at
        limit 16
      ) as first
  )
  insert into hf.KIND_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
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

-- Updates the circuit breakers of the keys whose items have ended, and wakes those keys. Each element of
-- "request.ended" has a scope, whether an attempt has succeeded, and the failures after the last success. A breaker
-- that the application's transaction has locked stays as it is (claims-skip-locks).
create or replace function hf.KIND_record_ends(request hf.KIND_request) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  cooled_at timestamptz := clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms';
begin
  if request.breaker_failures is not null then
    delete from hf.KIND_breaker
    where ctid = any(array(
      select ctid
      from hf.KIND_breaker
      where scope = any(array(
        select scope
        from json_to_recordset(request.ended) as ended(scope text, has_succeeded boolean)
        where has_succeeded
      ))
      for update skip locked
    ));

    insert into hf.KIND_breaker as breaker (scope, failures, retry_at, expires_at)
    select scope, failures, cooled_at, cooled_at + interval '1 day'
    from json_to_recordset(request.ended) as ended(scope text, failures int)
    where failures > 0
      -- The upsert would wait for a row that is locked.
      and (
        (select true from hf.KIND_breaker where scope = ended.scope) is null
        or (select true from hf.KIND_breaker where scope = ended.scope for update skip locked)
      )
    on conflict (scope) do update
    set failures = breaker.failures + excluded.failures,
      retry_at = excluded.retry_at,
      expires_at = excluded.expires_at;
  end if;
  perform hf.KIND_wake_keys(array(select scope from json_to_recordset(request.ended) as ended(scope text)));
end $$;


-- Removes the turns of the first "wanted" accounts or keys in a list, apart from the "visited" ones. It returns one
-- merged turn for each rank, version and until_at of each, in the order in which to serve them. A merged turn has no ID
-- if other claims have locked all its rows. Those claims then give it its next turn.
create or replace function hf.KIND_pop_turns(
  request hf.KIND_request, list_name text, since timestamptz, wanted int,
  inout visited text[], inout turns_left int, out merged hf.KIND_turn[], out is_exhausted boolean
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  goal int := cardinality(visited) + wanted;
  until timestamptz;
  head hf.KIND_turn[];
begin
  merged := '{}';
  -- An account or a key can have many turns, so one batch of turns may not be enough.
  loop
    -- Each scan reads the clock anew, so that it finds the turns that other claims have just added.
    until := clock_timestamp();
    head := array(
      select due
      from hf.KIND_turn as due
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
        from hf.KIND_turn as due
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
          from hf.KIND_turn
          where (line, account, key) = (first.line, first.account, first.key)
            and turn_at >= since
            and (list = list_name) is true -- In this form, it cannot make the planner read the whole list.
            and version <= request.version
            and (until_at = 'infinity' or turn_at <= until) -- Locked items are looked at only when that is due.
          order by turn_at
          offset 0 -- This keeps the subquery one index scan for each row, instead of a join.
        ) as later
      limit wanted + greatest(0, turns_left)
    ),
    deleted as (
      delete from hf.KIND_turn
      where ctid = any(array(
        select ctid
        from hf.KIND_turn
        where ctid = any(array(select address from own))
        for update skip locked
      ))
      returning id
    )
    select
      merged || array_agg(
        turn order by place_at, place_id, (turn).rank, (turn).until_at, (turn).turn_at, first_id
      ),
      visited || array_agg(distinct case (turn).key when '' then (turn).account else (turn).key end),
      turns_left - coalesce(sum(turns + 10), 0)
    into merged, visited, turns_left
    from (
      select place_at, place_id, min(id) as first_id, count(*) as turns,
        row(
          min(id) filter (where id in (select id from deleted)),
          min(turn_at), min(from_at), rank, version, has_keys, line, account, tenant, key, max(held_by), list_name,
          until_at
        )::hf.KIND_turn as turn
      from own
      group by place_at, place_id, rank, version, has_keys, line, account, tenant, key, until_at
    ) as grouped;

    wanted := goal - cardinality(visited);
    exit when wanted = 0 or is_exhausted or turns_left <= 0;
  end loop;
end $$;

-- Divides "share" among the first keys of an account that have one rank and version. If this claim has deleted a turn
-- of the account or of a key, the account gets a new turn if any keys remain.
create or replace function hf.KIND_take_keys(
  inout claim hf.KIND_progress, request hf.KIND_request, turn hf.KIND_turn, share int
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  list_name text := hf.key_list(turn.line, turn.account, turn.rank, turn.version);
  left_over int := share;
  goal int := cardinality(claim.chosen) + share;
  visited text[] := '{}';
  lanes hf.KIND_turn[];
  others int;
  is_exhausted boolean;
begin
  -- Keys can be held back or have no items, so the first ones may not fill the share.
  loop
    select * into visited, claim.turns_left, lanes, is_exhausted
    from hf.KIND_pop_turns(request, list_name, turn.from_at, left_over, visited, claim.turns_left);
    for position in 1 .. cardinality(lanes) loop
      -- While the list may have further keys, none gets a second slot.
      others := case when is_exhausted then cardinality(lanes) - position else left_over end;
      claim := hf.KIND_take_lane(claim, request, lanes[position], hf.share_of(left_over, others));
      left_over := goal - cardinality(claim.chosen);
      turn.id := coalesce(turn.id, (lanes[position]).id);
    end loop;
    exit when left_over = 0 or is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := claim.has_more or left_over = 0 or claim.turns_left <= 0;

  if turn.id is null then
    return;
  end if;
  insert into hf.KIND_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select greatest(turn_at, clock_timestamp()), turn_at, rank, version, true, line, account, '', ''
  from hf.KIND_turn
  where list = list_name
    and turn_at >= turn.from_at
  order by turn_at
  limit 1;
end $$;

-- Gives up to "share" slots to one account, whose merged turns are in the order of their ranks.
create or replace function hf.KIND_take_ranks(
  inout claim hf.KIND_progress, request hf.KIND_request, turns hf.KIND_turn[], share int, is_paused boolean
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  goal int := cardinality(claim.chosen) + share;
  before int;
  is_suspect boolean;
  turn hf.KIND_turn;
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
      claim := hf.KIND_take_keys(claim, request, turn, share);
    elsif share > 0 then
      claim := hf.KIND_take_lane(claim, request, turn, share);
    elsif turn.id is not null then
      -- The turn of a paused account is postponed, so that claims do not keep reading it. Any other goes before the
      -- account's turns that have just been served. The next claim meets it again, so passing it is not progress.
      claim.turns_left := claim.turns_left + case when is_paused then 0 else 11 end;
      insert into hf.KIND_turn (
        turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key, held_by
      )
      values (
        claim.moment + is_paused::int * interval '1 second', turn.from_at, turn.until_at, turn.rank, turn.version,
        turn.has_keys, turn.line, turn.account, '', '', turn.held_by
      );
    end if;

    if is_suspect and cardinality(claim.chosen) > before then
      claim.may_start_suspect := false;
      claim.has_more := false;
    end if;
  end loop;
end $$;

-- Postpones the merged turns of an account whose batch is not full, until its oldest item has waited for
-- "request.batch_wait_ms". Returns false if its items should start now. A further item brings a turn of its own.
create or replace function hf.KIND_await_batch(request hf.KIND_request, turns hf.KIND_turn[]) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  due_at timestamptz;
begin
  select min(wake_at) + request.batch_wait_ms * interval '1 ms' into due_at
  from (
    select wake_at, started_at
    from hf.KIND
    where status = 'ready'
      and (name, account) = (request.name, (turns[1]).account)
    order by hf.rank_of(crashes, priority), key, wake_at
    limit request.batch_max
  ) as waiting
  having count(*) < request.batch_max
    and count(started_at) = 0;
  -- `settle` ends the wait by renaming the turns (core/jobs/batch-store.ts).
  if (due_at > clock_timestamp()) is not true or 'batch due' in (select held_by from unnest(turns)) is true then
    return false;
  end if;

  insert into hf.KIND_turn (turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key, held_by)
  select due_at, from_at, until_at, rank, version, has_keys, line, account, '', '', 'batch'
  from unnest(turns)
  where id is not null;
  return true;
end $$;

-- Divides "share" among the first accounts of a line. "shared_room" is what remains of "request.max", and
-- "shared_accounts" has the account of each item that counts against it.
create or replace function hf.KIND_take_accounts(
  inout claim hf.KIND_progress, request hf.KIND_request, share int, shared_room int, shared_accounts text[]
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  first int := cardinality(claim.chosen);
  taken int := 0;
  visited text[] := '{}';
  served int := 0;
  others int;
  merged hf.KIND_turn[];
  is_exhausted boolean;
  own hf.KIND_turn[] := '{}';
  account text;
  running int;
  room int;
  has_more boolean := false;
  -- A turn is worth one batch.
  portion int := coalesce(request.batch_max, 1);
begin
  -- Accounts can be paused or have few items, so the first ones may not fill the share.
  while taken < share loop
    select * into visited, claim.turns_left, merged, is_exhausted
    from hf.KIND_pop_turns(request, request.line, to_timestamp(request.from_ms / 1000),
      hf.share_of(share - taken, portion - 1), visited, claim.turns_left);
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
      if request.batch_wait_ms is not null then
        if hf.KIND_await_batch(request, own) then
          own := '{}';
          continue;
        end if;
      end if;
      -- While the line may have further accounts, none gets a second portion.
      others := case when is_exhausted then cardinality(visited) - served else share - taken end;
      claim := hf.KIND_take_ranks(claim, request, own,
        share => least(room, share - taken, greatest(portion, hf.share_of(share - taken, others))),
        is_paused => running = 0 and (request.room ->> account = '0' or account = any(request.crashing)) is true);

      has_more := has_more or claim.has_more and cardinality(claim.chosen) - first - taken < room;
      taken := cardinality(claim.chosen) - first;
      own := '{}';
    end loop;
    exit when is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := has_more or taken = share or claim.turns_left <= 0;
end $$;

-- Takes up to "share" items from one line, within the limits of its name. It sets "paused_until" if "request.rate_max"
-- is used up.
create or replace function hf.KIND_take_line(
  inout claim hf.KIND_progress, request hf.KIND_request, share int, out paused_until timestamptz
) language plpgsql set search_path = pg_catalog, pg_temp as $$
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
    perform hf.KIND_record_ends(request);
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
      from
        (
          values (request.overdue_from_ms, request.overdue_until_ms), (request.leases_from_ms, 'infinity')
        ) as span(from_ms, until_ms),
        lateral (
          select name, account, tenant, key, bucket
          from hf.KIND
          where status = 'running'
            and name = request.name
            and wake_at >= to_timestamp(from_ms / 1000)
            and wake_at < to_timestamp(until_ms / 1000)
          order by wake_at
        ) as item
    ) as running;
    shared_room := request.max - cardinality(shared_accounts);
    room := shared_room;
  end if;
  if request.rate_max is not null then
    rate := hf.KIND_rate_usage(rate_scope, request.rate_max, request.rate_per_ms);
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      paused_until := rate.free_at + interval '1 ms';
    end if;
  end if;

  claim := hf.KIND_take_accounts(claim, request, greatest(0, least(share, room)), shared_room, shared_accounts);

  taken := cardinality(claim.chosen) - first;
  if request.rate_max is not null and taken > 0 then
    -- The bucket -2 keeps these starts on this shard. Their positions are negative, unlike those of keys.
    perform hf.KIND_count_starts(claim, rate_scope, request.rate_per_ms, array_fill(-2, array[taken]),
      first_position => -first - 2);
  end if;
  if taken >= shared_room then
    claim.has_more := false;
  end if;
end $$;

-- Returns the time of the first turn in a line from "since" on, in milliseconds since the Unix epoch.
create or replace function hf.KIND_first_turn_ms(request hf.KIND_request, since timestamptz) returns float8
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select date_part('epoch', turn_at) * 1000
    from hf.KIND_turn
    where list = request.line
      and turn_at >= since
      and version <= request.version
    order by turn_at
    limit 1
  );
end $$;

-- Takes the advisory lock of a name or a quota, if there is one. Returns false if it is taken and "may_wait" is false.
create or replace function hf.KIND_lock_limits(wanted text, may_wait boolean) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  lock_space int := 'hf.KIND'::regclass::oid::int;
begin
  if wanted is null then
    return true;
  elsif may_wait then
    perform pg_advisory_xact_lock(lock_space, hashtext(wanted));
    return true;
  end if;
  return pg_try_advisory_xact_lock(lock_space, hashtext(wanted));
end $$;

-- Counts up to "wanted" further starts of a running item against a quota. "given" has the quota's fields of a
-- KIND_request, and the line in which the item would wait. If fewer are granted, "wait_ms" is the time until the quota
-- may have room again. "has_line" is true if items wait in that line.
--
-- The items that wait in lines come first (lines-precede-direct-permits in core/queue/quotas.ts), so this grants only
-- the room that their claims have left unused for "precedence_ms". An item that cannot wait in its line sets
-- "unserved_ms" in "given". It is its turn if the line has served each account within that time
-- (busy-items-take-turns).
create or replace function hf.KIND_take_permits(
  claim_owner text, lease_ms float8, given json, rate_scope text, bucket int, wanted int,
  out granted int, out wait_ms float8, out has_line boolean
) language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
declare
  request hf.KIND_request := json_populate_record(null::hf.KIND_request, given);
  claim hf.KIND_progress;
  precedence_ms float8 := least(request.rate_per_ms / 20, 100);
  served_at timestamptz := now() - (given ->> 'unserved_ms')::float8 * interval '1 ms';
  -- Claims renew the turns of a line at least once in each period.
  since timestamptz := now() - (request.rate_per_ms + 60000) * interval '1 ms';
  total record;
  own record;
begin
  claim.owner := claim_owner;
  claim.lease_ms := lease_ms;
  perform hf.KIND_lock_limits(request.quota, may_wait => true);
  perform
  from hf.KIND_turn
  where list = request.line
    and turn_at > since
  order by turn_at desc
  limit 1;
  has_line := found;
  if has_line then
    precedence_ms := least(request.rate_per_ms, 1000);
  end if;
  if served_at is not null
    and not exists (select from hf.KIND_turn where list = request.line and turn_at between since and served_at)
  then
    precedence_ms := 0;
  end if;

  -- A limit that is null has no starts, and "least" ignores it.
  total := hf.KIND_rate_usage(request.quota, request.rate_max, request.rate_per_ms, precedence_ms);
  own := hf.KIND_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms, precedence_ms);
  granted := greatest(0, least(
    wanted,
    hf.share_of(total.max - total.starts, others => (has_line and precedence_ms = 0)::int),
    own.max - own.starts
  ));
  wait_ms := 1 + 1000 * date_part('epoch', greatest(
    case when total.starts >= total.max then total.free_at end,
    case when own.starts >= own.max then own.free_at end,
    clock_timestamp()
  ) - clock_timestamp());
  if served_at is not null then
    -- It may be the item's turn by the time that the quota has room.
    wait_ms := greatest(wait_ms - precedence_ms, least(precedence_ms, 100));
  end if;

  if granted > 0 and request.rate_max is not null then
    perform hf.KIND_count_starts(claim, request.quota, request.rate_per_ms, array_fill(-2, array[granted]), 0);
  end if;
  if granted > 0 and request.rate_max_per_key is not null then
    perform hf.KIND_count_starts(claim, rate_scope, own.per_ms, array_fill(bucket, array[granted]), 1);
  end if;
end $$;

-- The statement of a worker. It applies "completions", and then leases up to "slots" items for "requests", a JSON
-- array of KIND_request. The lines get equal shares, or a whole batch, and what one leaves goes to those after it.
--
-- "lines" has a LineReport (core/queue/claim.ts) for each request. "ready_at" has a time for each of the "items". Each
-- item gets an equal part of "payload_bytes". A larger one is returned with a null status, and with only the columns
-- that its slot needs (claim-responses-are-small).
--
-- The settings leave the planner only the intended index scans, whatever the statistics say.
create or replace function hf.KIND_claim(
  claim_owner text, lease_ms float8, slots int, may_start_suspect boolean, requests json, completions json,
  payload_bytes int default null,
  out completed int[], out lines json[], out items hf.KIND[], out ready_at timestamptz[]
) language plpgsql
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
set enable_seqscan = off
set enable_bitmapscan = off
set enable_hashjoin = off
set enable_mergejoin = off
set enable_sort = off
set jit = off
as $$
declare
  claim hf.KIND_progress;
  request hf.KIND_request;
  lines_left int := json_array_length(requests);
  may_wait boolean := lines_left = 1;
  before int;
  served record;
begin
  if completions is not null then
    completed := hf.KIND_complete(completions);
  end if;
  -- A restored shard can have old copies of items that have continued on another shard. It claims nothing until its
  -- buckets have been compared with those of the other shards.
  -- Nor does a copy of a database claim anything before its work is held (`tables/copies.ts`).
  if not (hf.is_ownership_checked() and IS_COPY_CHECKED) then
    return;
  end if;
  claim := row(claim_owner, lease_ms, '{}', '{}', may_start_suspect, null, null, null, null, null, null);

  for request in select * from json_populate_recordset(null::hf.KIND_request, requests) loop
    lines_left := lines_left - 1;
    if request.is_shared then
      -- An "and" could take the locks in either order.
      if not (case when hf.KIND_lock_limits(request.name, may_wait)
        then hf.KIND_lock_limits(request.quota, may_wait) else false end) then
        lines := lines || 'null'::json;
        continue;
      end if;
    end if;

    before := cardinality(claim.chosen);
    served := hf.KIND_take_line(claim, request,
      least(request.slots, slots - before, greatest(request.batch_max, hf.share_of(slots - before, lines_left))));
    claim := served.claim;

    lines := lines || json_build_object(
      'taken', cardinality(claim.chosen) - before,
      'firstMs', hf.KIND_first_turn_ms(request, to_timestamp(request.from_ms / 1000)),
      'laterMs', case
        when not claim.has_more then hf.KIND_first_turn_ms(request, clock_timestamp() + interval '1 us')
      end,
      'nowMs', date_part('epoch', clock_timestamp()) * 1000,
      'pausedUntilMs', date_part('epoch', served.paused_until) * 1000,
      'hasMore', claim.has_more,
      'hasSuspects', claim.has_suspects,
      'overridden', claim.overridden
    );
  end loop;

  if cardinality(claim.chosen) > 0 then
    with leased as (
      update hf.KIND as item
      set status = 'running',
        owner = claim_owner,
        started_at = clock_timestamp(),
        wake_at = clock_timestamp() + lease_ms * interval '1 ms'
      from unnest(claim.chosen) with ordinality as chosen(address, position)
      where item.ctid = address
      returning position,
        case
          when hf.KIND_payload_bytes(item) > payload_bytes / cardinality(claim.chosen) then json_populate_record(
            null::hf.KIND,
            json_build_object(
              'name', name, 'tenant', tenant, 'id', id, 'account', account, 'key', key, 'crashes', crashes
            )
          )
          else item
        end as item
    )
    select array_agg(item order by position) into items from leased;
    ready_at := claim.ready_at;
  end if;
end $$;
