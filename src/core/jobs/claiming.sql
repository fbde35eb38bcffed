-- What `queue/claim.sql` needs to know about jobs and runs.

drop function if exists hf.job_line;

-- The runs that wait for a quota have a line of their own (core/queue/quotas.ts), and so do ordered jobs (order.ts).
create function hf.job_line(item hf.job) returns text immutable
return item.name
  || coalesce(' ' || item.quota_id::text, case when item.key_position is null then '' else ' ordered' end);

-- Returns the most jobs of a batch that a job may be in after its attempts so far, or null for any number (batch.ts).
create or replace function hf.job_batch_limit(failures int, crashes int, history jsonb) returns int immutable
return case
  when history is null then null
  when failures > 0 or crashes >= 2 then 1
  when history -> -1 -> 'batchLimit' is not null then (history -> -1 ->> 'batchLimit')::int
  when history -> -1 ->> 'code' = 'HF_JOB_INTERRUPTED' then 1
end;

-- True if an open transaction may be retrying an earlier job with this unique key. The start of a later job would wait
-- for that transaction in the index job_unique (claims-skip-locks).
create or replace function hf.job_may_be_retried(wanted text, later_at timestamptz) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  earlier record;
begin
  for earlier in
    -- A retry is refused unless the job is the latest with its key that has not been canceled.
    (
      select ctid, status
      from hf.job
      where unique_key = wanted
        and enqueued_at < later_at
        and status <> 'canceled'
      order by enqueued_at desc
      limit 1
    )
    union all
    -- A job with an unknown outcome has given its key up (unique-keys.ts).
    select ctid, status
    from hf.job
    where unique_key between wanted || '!' and wanted || '"'
      and enqueued_at < later_at
  loop
    continue when earlier.status not in ('failed', 'parked');
    perform from hf.job where ctid = earlier.ctid for share skip locked;
    if not found then
      return true;
    end if;
  end loop;
  return false;
end $$;

create or replace function hf.job_must_wait(item hf.job) returns boolean
return case
  when item.unique_key is null or item.started_at is not null then false
  else hf.job_has_started(item.unique_key) or hf.job_may_be_retried(item.unique_key, item.enqueued_at)
end;

create or replace function hf.job_payload_bytes(item hf.job) returns int stable
return BYTES_OF(item.input) + BYTES_OF(item.checkpoint) + BYTES_OF(item.context) + BYTES_OF(item.parent)
  + BYTES_OF(item.error) + BYTES_OF(item.final_error) + BYTES_OF(item.attempt_history);
