/**
 * The tables in which jobs are stored. `core/schema/schema.sql` shows the result of these migrations.
 */
import {
  attemptColumnsSql,
  patternColumnSql,
  RANK_SQL,
  WORK_COLUMNS,
  workTablesSql,
} from '../queue/tables.ts'
import { BUCKET_COLUMN } from '../db/tables/buckets.ts'
import type { Migration } from '../db/migrations/migration.ts'
import { laneSql, queueSql } from '../queue/migrations.ts'
import { readSql } from '../db/read-sql.ts'
import { isHeldVersionSql } from '../db/tables/copies.ts'
import { CRASHES_PARKED } from '../queue/crashes.ts'
import { NOT_HELD_SQLSTATE } from '../queue/classify-error.ts'
import { OLD_JOB_ROWS } from './old-rows.ts'
import { HOLDS_KEY_SQL, KEY_STAGE_SQL, ORDERED_LINE } from './order.ts'

/** The values of `CHILD_STATE_SQL`. A run that was compensated is `completed` with an error, and counts as failed. */
export const CHILD_STATES = { open: 0, canceling: 1, completed: 2, failed: 3 } as const

/** The state of a child, as one of `CHILD_STATES`. It must match the expression of the index `job_child`. */
export const CHILD_STATE_SQL: string = `(case
  when expires_at is null then (is_canceled or cancel_reason is not null)::int
  when status = 'completed' and error is null then ${CHILD_STATES.completed}
  else ${CHILD_STATES.failed}
end)`

/**
 * Returns the assignments that tell the run in the row `job` of an event or a cancellation. A waiting run becomes
 * ready, and so does a parked run for which the condition `mayUnpark` holds. `hf.end_child_job` does the same when
 * a child ends. A run that waits for a quota leaves that line (any-change-leaves-the-line in `queue/quotas.ts`).
 */
export function wakeSql(mayUnpark: string = `job.crashes < ${CRASHES_PARKED}`): string {
  const isWaiting = `job.status = 'scheduled' or job.status = 'parked' and ${mayUnpark}`
  return `wakes = job.wakes + 1,
    status = case when ${isWaiting} then 'ready' else job.status end,
    wake_at = case when ${isWaiting} then clock_timestamp() else job.wake_at end`
}

// The first migration is released, so not even its whitespace may change. It therefore has its own copies of the
// fragments above. A backslash continues a long line without adding to the text.
const INITIAL_CHILD_STATE = `(case when expires_at is null then (is_canceled or cancel_reason is not null)::int
  when status = 'completed' and error is null then 2 else 3 end)`
const INITIAL_IS_WAITING = `job.status = 'scheduled' or job.status = 'parked' and job.crashes < 6`
const INITIAL_WAKE = `wakes = job.wakes + 1, status = case when ${INITIAL_IS_WAITING} then 'ready' else job.status end,
    wake_at = case when ${INITIAL_IS_WAITING} then clock_timestamp() else job.wake_at end`

const INITIAL = `
create table hf.job (${WORK_COLUMNS},
  unique_key     text collate "C",
  input          json,
  context        jsonb not null default '{}',
  parent         jsonb,
  checkpoint     json,
  result         json,
  final_error    text,
  commits        int not null default 0,
  run_id         text collate "C",
  wakes          int not null default 0,
  cancel_reason  text,
  receipts       text[]
) with (fillfactor = 70);
${workTablesSql('job')}
create unique index job_unique on hf.job (unique_key, (started_at is null)) where unique_key is not null \
and expires_at is null;
create index job_history on hf.job (unique_key, enqueued_at) where unique_key is not null and enqueued_at is not null;
create index job_run on hf.job (name, run_id) where run_id is not null;
create index job_child on hf.job ((parent->>'key'), ${INITIAL_CHILD_STATE}, enqueued_at) where parent is not null;
comment on table  hf.job             is 'One row per job or run of a workflow, until its retention ends';
comment on column hf.job.run_id      is \
'The ID of a run, with its tenant. Its status is unmatched while events have arrived but it has not started';
comment on column hf.job.wakes       is \
'Counts the events, cancellations and ended children of a run, so that its worker cannot overlook one';
comment on column hf.job.cancel_reason is 'Asks a run to compensate. In contrast, is_canceled abandons it';
comment on column hf.job.receipts    is 'Name the events of the job that a read-your-writes query may wait for';
comment on column hf.job.unique_key  is 'Hash of the unique key and its scope';
comment on column hf.job.context     is \
'Trace context and principal of the transaction that enqueued the job, or the principal and the slot of its schedule';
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
comment on table  hf.job_schedule          is \
'One row per schedule. A declared one has an empty ID. Each slot copies key, version, input and context to a job';
comment on column hf.job_schedule.slot_at  is 'Oldest slot that has been neither enqueued nor skipped';
comment on column hf.job_schedule.next_at  is \
'When the scheduler next looks at the row. Null once a simulation has stopped it';
comment on column hf.job_schedule.last_job is 'The job of last_slot_at. The next slot waits for it, or replaces it';
comment on column hf.job_schedule.challenged_at is \
'When an instance that declares another expression or zone challenged these. \
Cleared by instances that still declare them';
comment on column hf.job_schedule.bucket   is \
'Part of the primary key, so that an ID that is used on two shards cannot fail a move';

create function hf.assert_job_held(is_held boolean) returns void language plpgsql as $$
begin
  if not is_held then
    raise exception 'the job was canceled, or another attempt has it' using errcode = '${NOT_HELD_SQLSTATE}';
  end if;
end $$;

-- Only a database with the tables of workflows has runs.
create function hf.delete_run(deleted uuid) returns void language plpgsql set enable_seqscan = off as $$
begin
  delete from hf.workflow_step where run = deleted;
  delete from hf.workflow_event where run = deleted;
  delete from hf.workflow_output where run = deleted;
end $$;

-- True while a parent can still read or compensate its children. A completed one can if its own parent can.
create function hf.is_job_needed(given jsonb) returns boolean \
language plpgsql stable strict set enable_seqscan = off as $$
begin
  return exists (
    select from hf.job where (name, tenant, id) = (given->>'name', given->>'tenant', (given->>'id')::uuid)
      and checkpoint->>'cycle' = given->>'cycle' \
and (expires_at is null or ${INITIAL_CHILD_STATE} = 2 and hf.is_job_needed(parent)));
end $$;

create function hf.end_child_job() returns trigger language plpgsql set enable_seqscan = off as $$
begin
  if new.expires_at is not null and old.expires_at is null and (new.parent->>'wakes' = 'always'
    or new.parent->>'wakes' = 'on-failure' and (new.status <> 'completed' or new.error is not null)) then
    update hf.job as job set ${INITIAL_WAKE}
    where (name, tenant, id) = (new.parent->>'name', new.parent->>'tenant', (new.parent->>'id')::uuid) \
and expires_at is null;
  end if;
  return null;
end $$;
-- Every statement parses the condition of a trigger, so it is short.
create trigger job_ended after update of expires_at on hf.job \
for each row when (new.parent is not null) execute function hf.end_child_job();
`

const WORKERS = `
create table hf.job_worker (
  id       text primary key,
  service  text not null,
  versions jsonb not null,
  seen_at  timestamptz not null default now()
);
comment on table  hf.job_worker          is 'What live workers declare. Workers with the same declarations share a row';
comment on column hf.job_worker.id       is 'Hash of the service and the versions';
comment on column hf.job_worker.versions is 'The version of the input for each name that the workers run';
comment on column hf.job_worker.seen_at  is 'Last heartbeat of one of the workers';
`

const DECLARATIONS = `
create table hf.job_declaration (
  name          text collate "C" primary key,
  retention_ms  float8 not null,
  on_duplicate  text not null,
  has_principal boolean not null,
  is_sharded    boolean not null
);
comment on table hf.job_declaration is 'Each job as the process that started last declares it. enqueue reads it';
`

const RENEWALS = `
create table hf.job_renewal (
  id         uuid not null,
  owner      text not null,
  expires_at timestamptz not null,
  primary key (id, owner)
);
create index job_renewal_expiry on hf.job_renewal (expires_at);
comment on table hf.job_renewal is 'Extends the leases of running jobs whose rows another transaction has locked';
`

/**
 * The condition of the index `job_created`. Claims and renewals add no entry to it. Only a search has the second part,
 * so no other statement can be planned with it.
 */
export const IN_CREATED_INDEX = `status <> 'running' and retention_ms >= 0`

const CREATION_ORDER = `
create index concurrently job_created on hf.job (name, status, enqueued_at, id)
  where status <> 'running' and retention_ms >= 0;
`

const DISMISSALS = `
alter table hf.job add column dismissed_until timestamptz;
comment on column hf.job.dismissed_until is 'The expires_at of the failure that an operator has dismissed';
`

// `failures.ts` has the same expressions, and explains them. A step that succeeds changes none of these columns.
const ERRORS = `
create index concurrently job_error on hf.job (
  name,
  (case when expires_at is not null then 'failed' when status = 'parked' then 'parked' else 'retrying' end),
  coalesce(expires_at, setback_at, enqueued_at),
  id
) where case
  when dismissed_until = expires_at then false
  when error is null then status = 'failed'
  when expires_at is not null then status <> 'canceled' and error_code is distinct from 'rejected'
  else status = 'parked' or retrying_since is not null and (failures > 0 or error_code is not null)
end;
`

const STATISTICS = `
create table hf.job_statistic (
  width_ms    int not null,
  name        text collate "C" not null,
  at          timestamptz not null,
  counts      jsonb not null,
  waits       jsonb not null,
  durations   jsonb not null,
  backlog     int,
  backlog_max int,
  primary key (name, width_ms, at)
) with (fillfactor = 70);
comment on table  hf.job_statistic         is 'What has happened to the work with one name in one interval, for charts';
comment on column hf.job_statistic.waits   is 'A histogram. The key n counts the values near 2^(n/4) milliseconds';
comment on column hf.job_statistic.backlog is 'The ready items at the last sample. Null if that number is unchanged';

create table hf.job_sample (
  id       boolean primary key default true check (id),
  taken_at timestamptz not null
);
comment on table hf.job_sample is 'When a worker has last counted the arrivals and the backlogs';

create table hf.job_process (
  id         uuid primary key,
  name       text not null,
  release    text,
  names      jsonb not null,
  started_at timestamptz not null default now(),
  seen_at    timestamptz not null default now()
);
comment on table hf.job_process is 'The processes that run jobs. Only the console reads it';

create table hf.job_deploy (
  at      timestamptz primary key default clock_timestamp(),
  release text,
  names   jsonb not null
);
comment on table hf.job_deploy is 'When the first worker of each of the latest releases has started';
`

const WORKER_LIMITS = `
alter table hf.job_worker add column limits jsonb;
comment on column hf.job_worker.limits is 'The limits of each name, with which operators are told why a job waits';
`

const CHILD_WAKE = `
create or replace function hf.end_child_job() returns trigger language plpgsql set enable_seqscan = off as $$
begin
  if new.expires_at is not null
    and old.expires_at is null
    and (
      new.parent->>'wakes' = 'always'
      or new.parent->>'wakes' = 'on-failure' and (new.status <> 'completed' or new.error is not null)
    )
  then
    update hf.job as job
    set ${wakeSql()}
    where (name, tenant, id) = (new.parent->>'name', new.parent->>'tenant', (new.parent->>'id')::uuid)
      and expires_at is null;
  end if;
  return null;
end $$;
`

const QUOTA_COLUMNS = `
alter table hf.job add column quota_id int, add column queued_at timestamptz, add column timer_at timestamptz;
comment on column hf.job.quota_id  is 'Set while a ready run waits for a quota. It is a hash of the name of that quota';
comment on column hf.job.queued_at is 'The place of a run in the line of a quota, to which it can return';
comment on column hf.job.timer_at  is 'When a run leaves the line of a quota, because one of its timers is due';
`

// Only runs that wait for a quota have entries. The conditions omit the status, so no other scan can use them.
const QUOTA_INDEXES = `
create index concurrently job_waiting on hf.job (name, quota_id, account, ${RANK_SQL}, key, wake_at, id)
  where quota_id is not null;
create index concurrently job_waiting_timer on hf.job (name, timer_at) where timer_at is not null;
`

const ORDER_COLUMN = `
alter table hf.job add column key_position bigint;
comment on column hf.job.key_position is 'Set if the job is ordered. About the microsecond at which it was enqueued';
`

const ORDER_INDEX = `
create index concurrently job_order on hf.job (name, tenant, key, ${KEY_STAGE_SQL}, key_position, id)
  where ${HOLDS_KEY_SQL};
`

const ORDER = readSql(new URL('./order.sql', import.meta.url))
  .replaceAll('HOLDS_KEY', HOLDS_KEY_SQL)
  .replaceAll('KEY_STAGE', KEY_STAGE_SQL)

// Each shard has its own turns, so it also fires for the rows that the move of a bucket replicates.
const ORDER_TRIGGER = `
create or replace trigger key_released
  after update of status, key, key_position, dismissed_until, cancel_reason, context or delete on hf.job
  for each row when (old.key_position is not null) execute function hf.release_job_key();
alter table hf.job enable always trigger key_released;
`

const DECLARED_ORDER = `
alter table hf.job_declaration add column is_ordered boolean;
`

/**
 * The line of a quota has the name of the workflow, a space and the quota's ID. No name has a space.
 *
 * `job_take_lane` must not read a field of `request`. Citus would then copy the lanes to each new node, and fail.
 */
const LANES = `
${laneSql('ready', `status = 'ready' and quota_id is null and key_position is null`)}
${laneSql('waiting', `quota_id = split_part(turn.line, ' ', 2)::int and (status = 'ready') is true`)}
${ORDER}
create function hf.job_take_lane(claim hf.job_progress, request hf.job_request, turn hf.job_turn, share int)
returns hf.job_progress
return case
  when strpos(turn.line, ' ') = 0 then hf.job_take_ready(claim, request, turn, share)
  when strpos(turn.line, '${ORDERED_LINE}') > 0 then hf.job_take_ordered(claim, request, turn, share)
  else hf.job_take_waiting(claim, request, turn, share)
end;
`

const FUNCTIONS = readSql(new URL('./functions.sql', import.meta.url))
const ENQUEUE = readSql(new URL('./enqueue.sql', import.meta.url)).replaceAll(
  'IS_HELD',
  isHeldVersionSql('job.version'),
)
const QUOTA_LINES = readSql(new URL('./quota-lines.sql', import.meta.url))
const QUEUE = queueSql('job', {
  items: readSql(new URL('./claiming.sql', import.meta.url)),
  lanes: LANES,
})

/** See `TableSet.migrations` for the rules. */
export const JOB_MIGRATIONS: readonly Migration[] = [
  {
    number: 1,
    name: 'jobs',
    sql: INITIAL,
    releasedChecksum: '3c415da96be3700694218c81b387db935f107e5865604102b4db8d91e81986fe',
  },
  { number: 2, name: 'attempt_history', sql: attemptColumnsSql('job') },
  { number: 3, name: 'workers', sql: WORKERS },
  {
    number: 4,
    name: 'enqueue',
    sql: DECLARATIONS,
    releasedChecksum: '93983250bed2ac22262a54ff1f1ba26b1dc6ddce2efba6140ad66e2b7fab9213',
  },
  { number: 5, name: 'renewals', sql: RENEWALS },
  { number: 6, name: 'creation_order', sql: CREATION_ORDER },
  { number: 7, name: 'dismissals', sql: DISMISSALS },
  { number: 8, name: 'statistics', sql: STATISTICS },
  { number: 9, name: 'worker_limits', sql: WORKER_LIMITS },
  { number: 10, name: 'errors', sql: ERRORS },
  {
    number: 11,
    name: 'claim_needs_11',
    sql: QUEUE.turns + FUNCTIONS,
    releasedChecksum: '5b793aefc4358f8b05f8b433b2d10276f3a9a876653d5cc6def5d7122eeca81c',
  },
  {
    number: 12,
    name: 'backfill',
    sql: '',
    releasedChecksum: 'bd7cac519cb8b8c5bf2360c3a76d8579732f328e35705873e22e231ff12c7c3b',
  },
  { number: 13, name: 'error_pattern', sql: patternColumnSql('job') },
  {
    number: 14,
    name: 'child_wake',
    sql: '',
    releasedChecksum: '46966fd5349362efee220a9aadaa74f552d634140f7d5dc8281f52dc8c56e462',
  },
  { number: 15, name: 'columns', sql: QUOTA_COLUMNS + ORDER_COLUMN },
  { number: 16, name: 'indexes', sql: QUOTA_INDEXES + ORDER_INDEX },
  { number: 17, name: 'claim', sql: QUEUE.claim + CHILD_WAKE },
  { number: 18, name: 'triggers', sql: QUEUE.triggers + QUOTA_LINES + ORDER_TRIGGER },
  { number: 19, name: 'lost_turns', sql: QUEUE.backfill },
  { number: 20, name: 'enqueue', sql: DECLARED_ORDER + ENQUEUE },
  { number: 21, name: 'old_rows', sql: OLD_JOB_ROWS },
]
