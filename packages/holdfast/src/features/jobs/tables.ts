/**
 * The tables in which jobs are stored.
 */
import { BUCKET_COLUMN, type Migration, WORK_COLUMNS, workTablesSql } from '../../db/index.ts'

/** The SQLSTATE that `hf.assert_job_held` raises. */
export const NOT_HELD_SQLSTATE = 'HF0J1'

/** True for a job that has its unique key: the one that has started, or the one that follows it. */
export const HAS_UNIQUE_KEY = 'unique_key is not null and expires_at is null'

const INITIAL = `
create table hf.job (${WORK_COLUMNS},
  unique_key     text collate "C",
  input          json,
  context        jsonb not null default '{}',
  parent         jsonb,
  checkpoint     json,
  result         json,
  final_error    text,
  commits        int not null default 0
);
${workTablesSql('job')}
create unique index job_unique on hf.job (unique_key, (started_at is null)) where ${HAS_UNIQUE_KEY};
create index job_history on hf.job (unique_key, enqueued_at) where unique_key is not null and enqueued_at is not null;
comment on table  hf.job             is 'One row per job, until its retention ends';
comment on column hf.job.unique_key  is 'Hash of the unique key and its scope';
comment on column hf.job.context     is 'Trace context and principal of the transaction that enqueued the job, or the principal and the slot of its schedule';
comment on column hf.job.parent      is 'The step of a workflow that waits for the job';
comment on column hf.job.final_error is 'Set while the job has failed for good, but its onFailed has not committed';
comment on column hf.job.commits     is 'Counts transactions, so that an attempt notices if a failover has lost one';

create table hf.job_schedule (
  name         text collate "C" not null,
  tenant       text collate "C" not null,
  id           text collate "C" not null,
  cron         text not null,
  time_zone    text not null,
  key          text not null default '',
  version      int not null default 1,
  input        json,
  context      jsonb not null default '{}',
  slot_at      timestamptz not null check (isfinite(slot_at)),
  next_at      timestamptz,
  last_slot_at timestamptz,
  last_job     uuid,
  error        text,
  challenged_at timestamptz,
  ${BUCKET_COLUMN},
  primary key (name, tenant, id, bucket)
) with (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 2000);
create index job_schedule_due on hf.job_schedule (name, next_at, tenant, id) where next_at is not null;
comment on table  hf.job_schedule          is 'One row per schedule. A declared one has an empty ID. Each slot copies key, version, input and context to a job';
comment on column hf.job_schedule.slot_at  is 'Oldest slot that has been neither enqueued nor skipped';
comment on column hf.job_schedule.next_at  is 'When the scheduler next looks at the row. Null once a simulation has stopped it';
comment on column hf.job_schedule.last_job is 'The job of last_slot_at. The next slot waits for it, or replaces it';
comment on column hf.job_schedule.challenged_at is 'When an instance that declares another expression or zone challenged these. Cleared by instances that still declare them';
comment on column hf.job_schedule.bucket   is 'Part of the primary key, so that an ID that is used on two shards cannot fail a move';

create function hf.assert_job_held(is_held boolean) returns void language plpgsql as $$
begin
  if not is_held then
    raise exception 'the job was canceled, or another attempt has it' using errcode = '${NOT_HELD_SQLSTATE}';
  end if;
end $$;

-- The feature that gives a job a parent defines hf.is_parent_open and hf.wake_parent.
create function hf.is_job_needed(parent jsonb) returns boolean language plpgsql stable strict as $$
begin
  return hf.is_parent_open(parent);
end $$;

create function hf.end_child_job() returns trigger language plpgsql as $$
begin
  perform hf.wake_parent(new.parent);
  return null;
end $$;
create trigger job_ended after update of expires_at on hf.job for each row
  when (new.parent is not null and new.expires_at is not null and old.expires_at is null)
  execute function hf.end_child_job();
`

/** See `Feature.migrations` for the rules. */
export const JOB_MIGRATIONS: readonly Migration[] = [{ number: 1, name: 'jobs', sql: INITIAL }]
