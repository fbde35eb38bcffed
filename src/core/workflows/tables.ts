/**
 * The tables of workflows. A run itself is a row of `hf.job`.
 */
import { BUCKET_COLUMN } from '../db/tables/buckets.ts'
import type { Migration } from '../db/migrations/migration.ts'

// This migration is released. A backslash continues a long line without changing its text.
const INITIAL = `
create table hf.workflow_step (
  run   uuid not null,
  name  text collate "C" not null,
  entry json not null,
  ${BUCKET_COLUMN},
  primary key (run, name)
);
comment on table  hf.workflow_step     is \
'The entries of a journal that have left hf.job.checkpoint. Short runs have none';
comment on column hf.workflow_step.run is 'The id of the run in hf.job';

create table hf.workflow_event (
  run         uuid not null,
  number      int not null,
  type        text not null,
  version     int not null,
  payload     text not null,
  received_at timestamptz not null default clock_timestamp(),
  ${BUCKET_COLUMN},
  primary key (run, number)
);
comment on table hf.workflow_event is 'The events that no wait has taken';

create table hf.workflow_output (
  run        uuid not null,
  number     int not null,
  step       text not null,
  data       text not null,
  written_at timestamptz not null default clock_timestamp(),
  ${BUCKET_COLUMN},
  primary key (run, number)
);
comment on table hf.workflow_output is \
'The chunks that steps have written to the output stream of a run in its current cycle';

create table hf.workflow_release (
  hash       text primary key,
  workflows  text[] not null,
  started_at timestamptz not null default clock_timestamp()
);
comment on table hf.workflow_release is 'The latest releases that have started. They can always start again';
`

const RETAINED_CHILDREN = `
-- True while a parent can still read, compensate or repair its children.
-- A parent that has ended with an error can be repaired for as long as it is retained.
create or replace function hf.is_job_needed(given jsonb) returns boolean
language plpgsql stable strict set enable_seqscan = off as $$
begin
  return exists (
    select
    from hf.job
    where (name, tenant, id) = (given->>'name', given->>'tenant', (given->>'id')::uuid)
      and checkpoint->>'cycle' = given->>'cycle'
      and (expires_at is null or error is not null and expires_at > now() or hf.is_job_needed(parent)));
end $$;
`

// This replaces `hf.workflow_release`, which nothing reads or writes.
const STARTS = `
create table hf.workflow_start (
  name       text not null,
  source     text not null,
  id         text not null,
  release    text,
  runs       json not null,
  started_at timestamptz not null default now(),
  primary key (name, source, id)
);
comment on table  hf.workflow_start        is 'The processes that have started with a workflow, to recognize rollbacks';
comment on column hf.workflow_start.source is 'Hash of the version and the text of the function';
comment on column hf.workflow_start.runs   is 'Some runs that the code of the process has fitted';
`

const EVENT_KEYS = `
create table hf.workflow_event_key (
  run         uuid not null,
  key         text collate "C" not null,
  fingerprint text not null,
  result      text not null,
  ordinal     int not null,
  ${BUCKET_COLUMN},
  primary key (run, key)
);
create index workflow_event_key_ordinal on hf.workflow_event_key (run, ordinal);
comment on table hf.workflow_event_key is 'The latest idempotency keys with which events were sent to each run';

create or replace function hf.delete_run(deleted uuid) returns void language plpgsql set enable_seqscan = off as $$
begin
  delete from hf.workflow_step where run = deleted;
  delete from hf.workflow_event where run = deleted;
  delete from hf.workflow_event_key where run = deleted;
  delete from hf.workflow_output where run = deleted;
end $$;
`

const KEPT_FAILURES = `
-- True while a parent can still read, compensate or repair its children.
-- A parent that has ended with an error can be repaired for as long as it is retained.
create or replace function hf.is_job_needed(given jsonb) returns boolean
language plpgsql stable strict set enable_seqscan = off as $$
begin
  return exists (
    select
    from hf.job
    where (name, tenant, id) = (given->>'name', given->>'tenant', (given->>'id')::uuid)
      and checkpoint->>'cycle' = given->>'cycle'
      and case
        when expires_at is null or error is not null and expires_at > now() then true
        when parent is not null then hf.is_job_needed(parent)
        -- The retention of a failure begins only when someone has dealt with it.
        else status = 'completed'
          and error is not null
          and coalesce(checkpoint->'failure'->>'reason' in ('failed', 'timeout'), true)
          and dismissed_until is distinct from expires_at
          and cancel_reason is null
          and context->'isErased' is null
      end);
end $$;
`

const STEP_PAGES = `
alter table hf.workflow_step add column step_position int, add column is_active boolean;
comment on column hf.workflow_step.step_position is 'Orders the pages of steps. Null if version 0.4 has added the row';
comment on column hf.workflow_step.is_active     is 'True if the step is in progress or in doubt';
`

/** See `TableSet.migrations` for the rules. */
export const WORKFLOW_MIGRATIONS: readonly Migration[] = [
  { number: 1, name: 'workflows', sql: INITIAL },
  { number: 2, name: 'retained_children', sql: RETAINED_CHILDREN },
  { number: 3, name: 'starts', sql: STARTS },
  { number: 4, name: 'event_keys', sql: EVENT_KEYS },
  { number: 5, name: 'kept_failures', sql: KEPT_FAILURES },
  { number: 6, name: 'step_pages', sql: STEP_PAGES },
]
