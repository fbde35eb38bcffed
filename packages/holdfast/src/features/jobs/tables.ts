/**
 * The tables in which jobs are stored.
 */
import { BUCKET_COLUMN, type Migration } from '../../db/index.ts'
import { IS_LIKELY_CAUSE_SQL, RANK_SQL } from './crashes.ts'

/** The SQLSTATE that `hf.assert_job_held` raises. */
export const NOT_HELD_SQLSTATE = 'HF0J1'

const INITIAL = `
create table hf.job (
  name           text collate "C" not null,
  tenant         text collate "C" not null,
  id             uuid not null,
  status         text not null,
  key            text collate "C" not null default '',
  priority       int not null default 0,
  unique_key     text collate "C",
  version        int not null default 1,
  input          json,
  context        jsonb not null default '{}',
  parent         jsonb,
  checkpoint     json,
  progress       jsonb,
  result         json,
  error          text,
  failures       int not null default 0,
  crashes        int not null default 0,
  commits        int not null default 0,
  is_canceled    boolean not null default false,
  owner          text,
  xid            xid8 not null default pg_current_xact_id(),
  wake_at        timestamptz,
  enqueued_at    timestamptz not null default clock_timestamp(),
  started_at     timestamptz,
  retrying_since timestamptz,
  retention_ms   float8 not null default 0,
  expires_at     timestamptz,
  ${BUCKET_COLUMN},
  primary key (name, tenant, id)
) with (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 2000);
create index job_ready   on hf.job (name, tenant, ${RANK_SQL}, key, wake_at, id) where status = 'ready';
create index job_readied on hf.job (xid) where status = 'ready' and xid > '0';
create index job_timer   on hf.job (status, name, wake_at) where status in ('scheduled', 'running', 'parked', 'failed');
create index job_suspect on hf.job (crashes) where ${IS_LIKELY_CAUSE_SQL};
create index job_expiry  on hf.job (expires_at) where expires_at is not null;
create unique index job_unique on hf.job (unique_key) where unique_key is not null;
comment on table  hf.job                is 'One row per job, until its retention ends';
comment on column hf.job.tenant         is 'Tenant of the principal, or empty';
comment on column hf.job.status         is 'scheduled, ready, running, parked, completed, failed or canceled';
comment on column hf.job.key            is 'Key of the limits, within the tenant';
comment on column hf.job.unique_key     is 'Hash of the unique key and its scope. Null once the key is free';
comment on column hf.job.context        is 'Trace context and principal of the transaction that enqueued the job, or the principal and the slot of its schedule';
comment on column hf.job.parent         is 'The step of a saga that waits for the job';
comment on column hf.job.crashes        is 'Counts the leases that have expired since the job last made progress';
comment on column hf.job.commits        is 'Counts transactions, so that an attempt notices if a failover has lost one';
comment on column hf.job.owner          is 'ID of the claim that holds the lease. No other claim can commit';
comment on column hf.job.xid            is 'Transaction that last made the job ready. Workers find new jobs by it';
comment on column hf.job.wake_at        is 'When the job is due, when it became ready, or when its lease expires';
comment on column hf.job.started_at     is 'Start of the latest attempt';
comment on column hf.job.retrying_since is 'First setback since the last new checkpoint';
comment on column hf.job.expires_at     is 'When the row is deleted. Null until the job has finished';

create table hf.job_start (
  owner      text not null,
  position   int not null,
  scope      text collate "C" not null,
  count      int not null,
  expires_at timestamptz not null,
  ${BUCKET_COLUMN},
  primary key (owner, position)
);
create index job_start_scope  on hf.job_start (scope, expires_at);
create index job_start_expiry on hf.job_start (expires_at) where count > 0;
comment on table  hf.job_start       is 'The recent starts of jobs that have a rate limit';
comment on column hf.job_start.scope is 'The name of the job, followed by the tenant and the key for a limit per key';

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
  ${BUCKET_COLUMN},
  primary key (name, tenant, id, bucket)
) with (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 2000);
create index job_schedule_due on hf.job_schedule (name, next_at, tenant, id) where next_at is not null;
comment on table  hf.job_schedule          is 'The schedules that were created at run time. Each slot copies key, version, input and context to a job';
comment on column hf.job_schedule.slot_at  is 'Oldest slot that has been neither enqueued nor skipped';
comment on column hf.job_schedule.next_at  is 'When the scheduler next looks at the row. Null while it is paused';
comment on column hf.job_schedule.last_job is 'The job of last_slot_at. Slots are skipped until it has finished';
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
