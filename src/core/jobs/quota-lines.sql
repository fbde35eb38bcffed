-- The triggers that take runs into and out of the lines of quotas. `core/queue/quotas.ts` has the invariants.
--
-- This file is a migration, so it must not change once it is released.

-- Whatever wakes, claims, cancels or parks a run also ends its wait (any-change-leaves-the-line).
create or replace function hf.leave_quota_line() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  update hf.job
  set quota_id = null,
    timer_at = null,
    -- With its old time, the scan for the run would have to pass all those that still wait.
    wake_at = case status when 'ready' then clock_timestamp() else wake_at end
  where (name, tenant, id) = (new.name, new.tenant, new.id);
  return null;
end $$;

create or replace trigger quota_left after update of status, wakes on hf.job
  for each row when (old.quota_id is not null) execute function hf.leave_quota_line();

-- A worker of version 0.4, which may run beside this one, stores the ID of the quota as the run's priority.
create or replace function hf.enter_quota_line() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  update hf.job
  set quota_id = new.priority,
    queued_at = new.wake_at,
    priority = greatest(old.priority, 1)
  where (name, tenant, id) = (new.name, new.tenant, new.id)
    and new.status = 'ready';
  return null;
end $$;

create or replace trigger quota_entered after update of priority on hf.job
  for each row when (new.priority < -100) execute function hf.enter_quota_line();
