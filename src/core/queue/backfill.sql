-- Gives turns to all ready items, because earlier versions had other turns or could lose them. A duplicate is
-- harmless, so this needs no lock.
--
-- This file is a migration, so it must not change once it is released.
with lane as materialized (
  select min(wake_at) as first_at, hf.rank_of(crashes, priority) as rank, version,
    hf.KIND_line(item) as line, account, case when key <> '' then tenant else '' end as tenant, key
  from hf.KIND as item
  where status = 'ready'
  group by 2, 3, 4, 5, 6, 7
)
insert into hf.KIND_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
select least(first_at, now()), first_at, rank, version, false, line, account, tenant, key
from lane
union all
select least(min(first_at), now()), least(min(first_at), now()), rank, version, true, line, account, '', ''
from lane
where key <> ''
group by rank, version, line, account;
