-- The functions that block and complete jobs. The comments cite the invariants of `lease.ts`.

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
