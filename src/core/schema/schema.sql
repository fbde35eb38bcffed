-- Holdfast's tables and functions, as a new database with every feature has them. A tour comes first, then the tables
-- by subject, and then the functions.
--
-- "npm run docs -- schema" generates this file from a migrated database and the text in tools/schema. It is only for
-- reading. It is valid SQL, but it lacks the rows that Holdfast needs, so only a migration can create a real database.
--
-- The tables are in the application's own database, so that their rows commit together with the application's. Their
-- schema is hf, unless several services or environments share the database. A database has only the tables of the core
-- and of the features that it uses.
--
-- Many tables have a column "bucket". It says with which part of a sharded service's data the row moves to another
-- shard, and is -1 without sharding. An empty "tenant" means that the row belongs to no tenant.


-- =====================================================================================================================
-- A tour of the tables
-- =====================================================================================================================

-- JOBS AND THE WORK QUEUE
-- Start with hf.job. Enqueuing inserts a row, and a worker claims it by setting its owner and the end of its lease. The
-- job's writes commit only if that owner is unchanged. docs/design/work-queue.md has a diagram of the statuses. A
-- trigger gives each ready job a row in hf.job_turn, and claims read those in order, so that tenants and keys take
-- turns. A claim also applies the limits: hf.job_start counts recent starts, hf.job_rate overrides the rate of single
-- keys, and hf.job_breaker holds back keys that keep failing. If another transaction has locked a running job, its
-- worker extends the lease in hf.job_renewal instead. With hf.lifeline, other workers notice that its process has
-- ended, and need not wait for the lease.
--
-- hf.job_schedule has the schedules, each of which inserts a job when it is due. hf.job_declaration has the options
-- that enqueuing from SQL needs, and hf.job_worker shows which names and versions still have a live worker. A
-- transaction that adds work leaves a row in hf.notification, whose trigger wakes the workers at the commit.

-- WORKFLOWS
-- A run of a workflow is a row of hf.job that has a run_id. Its checkpoint is the journal of its steps, from which a
-- worker replays the function. A long run moves older entries to hf.workflow_step. An event that is sent to a run stays
-- in hf.workflow_event until a wait takes it, and hf.workflow_event_key detects a repeated one. Steps stream their
-- output to hf.workflow_output. hf.workflow_start lets a starting process tell new code, which must fit the stored
-- runs, from a rollback. Nothing uses hf.workflow_release any more.

-- EVENTS
-- Emitting an event inserts a row into hf.outbox for each subscriber. An edge is the line from a producer to one
-- subscriber. hf.subscription lists the subscribers, and the writer reads them through the view hf.active_subscription.
-- The sequence hf.seq orders the events of a key. A relay delivers the rows and deletes them. Nothing uses
-- hf.cancelable_event any more, but version 0.4 needs it to exist.
--
-- An event that needs another attempt, or is behind such an event, moves to hf.waiting_event, which also keeps the dead
-- letters. That is a second work queue, with the same columns and code as that of jobs. It therefore has
-- hf.waiting_event_turn, hf.waiting_event_start, hf.waiting_event_rate and hf.waiting_event_breaker.

-- REQUESTS AND IDEMPOTENCY
-- The transaction of a subscription, a command or an idempotent route also inserts the event's ID or the request's key
-- into hf.inbox. A repetition finds that row, and gets the stored response instead of a second effect.
-- hf.idempotency_scope stops a release that would compute other IDs for the same keys. hf.quota limits the rate of
-- incoming requests. The quotas of jobs and steps are in hf.job_start instead.

-- LEASES AND LEADERS
-- hf.lease gives one process at a time a task, such as a partition of the outbox or the role of a leader. Each takeover
-- increases its fencing token, so the previous holder can no longer commit. A leader commits its progress to hf.leader,
-- and a service that it calls remembers the highest token in hf.accepted_token. hf.token_epoch keeps the tokens
-- increasing after a restore.

-- OPERATORS AND THE CONSOLE
-- hf.override has the pauses and temporary limits that operators have set, and hf.audit records who has changed what.
-- The charts come from hf.job_statistic, to which each worker adds its counts. The single row of hf.job_sample picks
-- the one worker that measures the backlogs. hf.job_process lists the live workers, and hf.job_deploy the releases that
-- the charts mark.

-- MIGRATIONS AND RESTORES
-- hf.migration lists the applied migrations of Holdfast and of the service. One that cannot run in a single transaction
-- keeps its place in hf.migration_progress. hf.owner stops a second service from using these tables, and exists only on
-- a server. hf.restore notices that the database is a copy or a restored backup, whose unfinished work may also be
-- running elsewhere.
--
-- On a server, a function named manifest returns a copy of the list of migrations, so that a dump without rows has it
-- too. This file leaves it out.

-- EVENT SOURCING
-- This and the remaining subjects are extensions. A writer locks the row of its stream in hf.stream, and appends to
-- hf.stream_event. hf.stream_snapshot caches the state that those events produce. A projection applies events to the
-- service's own tables, and commits its checkpoint to hf.projection. An inline one also has a position for each stream
-- in hf.projection_position. A stream whose event keeps failing is set aside in hf.projection_parked.
--
-- A follower applies the streams of another service. hf.follower says how much of their history it has read, and
-- hf.follower_position what it has applied of each stream.

-- SHARDING
-- A shard key maps to a bucket, and each bucket belongs to one shard. Every transaction on a bucket first checks in
-- hf.shard_bucket that this shard owns it. The core creates that table, so that its statements are the same without
-- shards. hf.shard_identity says which shard this database is. The first shard also has the list hf.shard and the
-- directory hf.shard_route. Moves are planned from the measurements in hf.shard_load and the reservations in
-- hf.shard_isolation.
--
-- The first shard records each move of buckets in hf.move, and the source and the target record their own phases in
-- hf.move_part. hf.move_marker shows that replication has caught up. The cut-over is the pause in which the owner
-- changes. During it, undelivered events are kept from the relays in hf.move_outbox and hf.move_waiting_event, and new
-- bindings of idempotency keys wait in hf.move_key_binding. Nothing uses hf.move_cancelable_event any more.

-- OTHER EXTENSIONS
-- A Kafka consumer commits its offsets to hf.kafka_position, and hf.kafka_topic detects a change in the number of
-- partitions. hf.reconciliation has the result of comparing two sets of records, and hf.difference the keys on which
-- they disagree. hf.pushed_event keeps server-sent events for clients that reconnect. hf.heartbeat shows how far a read
-- replica is behind.
--
-- Only a database for Citus has hf.two_phase. There, each other table also has a trigger named two_phase, which this
-- file leaves out.

create schema hf;
-- Some functions precede the tables that they read.
set check_function_bodies = off;


-- =====================================================================================================================
-- Tables: Jobs and the work queue
-- =====================================================================================================================

-- One row per job or run of a workflow, until its retention ends.
create table hf.job (
  name            text collate "C" not null,            -- The name of the job, or "workflow:" and that of the workflow
  tenant          text collate "C" not null,            -- Tenant of the principal, or empty. It decides who can read
                                                        -- the row
  id              uuid not null,
  status          text not null,                        -- Unfinished: scheduled, ready, running, blocked or parked.
                                                        -- Finished: completed, failed or canceled. Not yet a run:
                                                        -- unmatched
  account         text collate "C" not null default '', -- The tenant, or else the user, or empty. Accounts take turns
  key             text collate "C" not null default '', -- Key of the limits, within the tenant
  priority        int not null default 0,               -- Within an account, higher priorities start first
  version         int not null default 1,               -- The version of the input. Workers that declare an older one
                                                        -- leave the job alone
  progress        jsonb,                                -- What the function has last reported as its progress
  error           text,                                 -- The message of the latest error
  failures        int not null default 0,               -- The attempts that count toward retry.maxAttempts
  crashes         int not null default 0,               -- Counts the leases that have expired since the last progress
  is_canceled     boolean not null default false,       -- A running job keeps its status until its attempt has stopped
  owner           text,                                 -- ID of the claim that holds the lease. No other claim can
                                                        -- commit
  wake_at         timestamptz,                          -- When the item is due, when it became ready, or when its lease
                                                        -- expires
  enqueued_at     timestamptz not null default clock_timestamp(),
  started_at      timestamptz,                          -- Start of the latest attempt
  retrying_since  timestamptz,                          -- First setback since the last progress
  setback_at      timestamptz,                          -- Latest setback
  retried_ms      float8 not null default 0,            -- The part of retry.maxDuration that attempts and their delays
                                                        -- have used
  retention_ms    float8 not null default 0,            -- How long the row stays after the item has finished
  expires_at      timestamptz,                          -- When the row is deleted. Null until the item has finished
  bucket smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  unique_key      text collate "C",                     -- Hash of the unique key and its scope
  input           json,
  context         jsonb not null default '{}',          -- Trace context and principal of the transaction that enqueued
                                                        -- the job, or the principal and the slot of its schedule
  parent          jsonb,                                -- The step of a workflow that waits for the job
  checkpoint      json,                                 -- What a job has saved for its next attempt, or the journal of
                                                        -- a run
  result          json,
  final_error     text,                                 -- Set while the job has failed for good, but its onFailed has
                                                        -- not committed
  commits         int not null default 0,               -- Counts transactions, so that an attempt notices if a failover
                                                        -- has lost one
  run_id          text collate "C",                     -- The ID of a run, with its tenant. Its status is unmatched
                                                        -- while events have arrived but it has not started
  wakes           int not null default 0,               -- Counts the events, cancellations and ended children of a run,
                                                        -- so that its worker cannot overlook one
  cancel_reason   text,                                 -- Asks a run to compensate. In contrast, is_canceled abandons
                                                        -- it
  receipts        text[],                               -- Name the events of the job that a read-your-writes query may
                                                        -- wait for
  error_code      text,                                 -- How the latest unsuccessful attempt has ended
  attempt_history jsonb,                                -- The first and the latest unsuccessful attempts
  dismissed_until timestamptz,                          -- The expires_at of the failure that an operator has dismissed
  error_pattern   text,                                 -- The error without its IDs and numbers, by which errors are
                                                        -- grouped
  quota_id        int,                                  -- Set while a ready run waits for a quota. It is a hash of the
                                                        -- name of that quota
  queued_at       timestamptz,                          -- The place of a run in the line of a quota, to which it can
                                                        -- return
  timer_at        timestamptz,                          -- When a run leaves the line of a quota, because one of its
                                                        -- timers is due
  key_position    bigint,                               -- Set if the job is ordered. About the microsecond at which it
                                                        -- was enqueued
  primary key (name, tenant, id)
) with (fillfactor = 70, autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 2000);
-- For claims: the items of each lane, oldest first.
create index job_ready on hf.job (name, account,
  (case when crashes > 0 then -100 - crashes
  else -priority end), key, wake_at, id)
  where status = 'ready';
-- For polls: the delays and leases that expire next.
create index job_timer on hf.job (status, name, wake_at)
  where status in ('scheduled', 'blocked', 'running', 'parked', 'failed');
-- The jobs that have probably crashed their workers.
create index job_suspect on hf.job (crashes) where crashes > 2 and expires_at is null;
-- For the metric of work that keeps retrying without progress.
create index job_stuck on hf.job (name, (setback_at - retrying_since) desc, retrying_since)
  where retrying_since is not null and expires_at is null and status <> 'parked' and ((setback_at - retrying_since) >=
  '00:10:00'::interval or status = 'ready');
-- For the purge of finished jobs.
create index job_expiry on hf.job (expires_at) where expires_at is not null;
-- A unique key has at most two unfinished jobs: one that has started, and one that has not.
create unique index job_unique on hf.job (unique_key, (started_at is null))
  where unique_key is not null and expires_at is null;
-- Finds the earlier and later jobs with a unique key, including finished ones.
create index job_history on hf.job (unique_key, enqueued_at) where unique_key is not null and enqueued_at is not null;
-- Finds a run by its ID.
create index job_run on hf.job (name, run_id) where run_id is not null;
-- The children of each step of a workflow: open (0), being canceled (1), completed (2) or failed (3).
create index job_child on hf.job ((parent ->> 'key'),
  (case when expires_at is null then (is_canceled or cancel_reason is not null)::int
  when status = 'completed' and error is null then 2
  else 3 end), enqueued_at)
  where parent is not null;
-- For searches. Only they have the condition on retention_ms, so no other statement can use it.
create index job_created on hf.job (name, status, enqueued_at, id) where status <> 'running' and retention_ms >= 0;
-- The work that has failed, is parked or is retrying, unless an operator has dismissed it.
create index job_error on hf.job (name,
  (case when expires_at is not null then 'failed'
  when status = 'parked' then 'parked'
  else 'retrying' end), coalesce(expires_at, setback_at, enqueued_at), id)
  where case when dismissed_until = expires_at then false
  when error is null then status = 'failed'
  when expires_at is not null then status <> 'canceled' and error_code is distinct from 'rejected'
  else status = 'parked' or retrying_since is not null and (failures > 0 or error_code is not null) end;
-- Like job_ready, for the runs that wait for a quota.
create index job_waiting on hf.job (name, quota_id, account,
  (case when crashes > 0 then -100 - crashes
  else -priority end), key, wake_at, id)
  where quota_id is not null;
create index job_waiting_timer on hf.job (name, timer_at) where timer_at is not null;
create index job_order on hf.job (name, tenant, key,
  (case when status = 'running' then 0
  when attempt_history is not null then 1
  else 2 end), key_position, id)
  where key_position is not null and case when expires_at is null then true
  when status <> 'failed' or parent is not null or dismissed_until = expires_at then false
  else cancel_reason is null and (context -> 'isHandled') is null and (context -> 'isErased') is null end;
-- The trigger job_ended calls hf.end_child_job.
-- The trigger work_inserted calls hf.job_add_turns.
-- The trigger work_updated calls hf.job_add_turns.
-- The trigger work_copied calls hf.job_add_turns.
-- The trigger quota_left calls hf.leave_quota_line.
-- The trigger quota_entered calls hf.enter_quota_line.
-- The trigger key_released calls hf.release_job_key.

-- Names the list in which the keys of an account wait. The space sorts it before all lines.
create function hf.key_list(line text, account text, rank int, version int) returns text immutable
return ' ' || line || ' ' || rank::text || ' ' || version::text || ' ' || account;

-- The order in which accounts, and the keys of each, get free slots.
create table hf.job_turn (
  id       bigint not null generated always as identity,
  turn_at  timestamptz not null,                    -- The place in the list. It lies in the future while the turn is
                                                    -- held back
  from_at  timestamptz not null,                    -- Where the scan of the items, or of the turns of keys, begins
  rank     int not null,                            -- hf.rank_of the items. The lowest rank of an account is served
                                                    -- first
  version  int not null,                            -- That of the items. Workers that declare an older one pass over
                                                    -- the turn
  has_keys boolean not null,                        -- True if the turn leads to the turns of keys instead of items
  line     text collate "C" not null,               -- The name of the items. For events, a space and their type follow
  account  text collate "C" not null,
  tenant   text collate "C" not null,
  key      text collate "C" not null,               -- Empty in the turn of an account
  held_by  text collate "C",                        -- The scope whose limit holds the turn back, or the ID of a skipped
                                                    -- item
  -- The line for an account, and the result of key_list for a key
  list text collate "C"
    generated always as (case key when '' then line else hf.key_list(line, account, rank, version) end) stored,
  until_at timestamptz not null default 'infinity', -- Where the scan of the items ends. Finite if it leads only to
                                                    -- skipped items
  primary key (line, account, key, turn_at, id)
) with (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 2000, vacuum_truncate = off);
create index job_turn_order on hf.job_turn (list, turn_at, id);
create index job_turn_held on hf.job_turn (held_by, turn_at) where held_by is not null;

-- The recent starts under a rate limit.
create table hf.job_start (
  owner      text not null,             -- The claim that has counted the starts
  position   int not null,              -- Numbers the rows of that claim
  scope      text collate "C" not null, -- The name, followed by the tenant and the key for a limit per key
  count      int not null,              -- How many starts the row stands for
  window_ms  float8 not null,           -- The period of the rate, with a margin
  expires_at timestamptz not null,      -- When the starts stop counting
  bucket     smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (owner, "position")
);
create index job_start_scope on hf.job_start (scope, expires_at);
create index job_start_expiry on hf.job_start (expires_at) where count > 0;

-- The rates that the application has set for single keys.
create table hf.job_rate (
  scope  text collate "C" not null, -- The name, the tenant and the key
  max    int not null,              -- The most starts in any period of per_ms
  per_ms float8 not null,
  bucket smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (scope)
);

-- The failures in a row of each key that has a circuit breaker.
create table hf.job_breaker (
  scope      text collate "C" not null, -- The name, the tenant and the key
  failures   int not null,
  retry_at   timestamptz not null,      -- End of the cooldown after the last failure
  expires_at timestamptz not null,
  primary key (scope)
);
create index job_breaker_expiry on hf.job_breaker (expires_at) where failures > 0;

-- Extends the leases of running jobs whose rows another transaction has locked.
create table hf.job_renewal (
  id         uuid not null, -- The id of the job
  owner      text not null, -- The claim that holds its lease
  expires_at timestamptz not null,
  primary key (id, owner)
);
create index job_renewal_expiry on hf.job_renewal (expires_at);

-- The connections of each worker, whose end shows that its process has ended.
create unlogged table hf.lifeline (
  worker       text collate "C" not null, -- Begins the owner of each of its leases
  pids         int[] not null,            -- The server processes of those connections
  server_state text not null,             -- Changes when the server restarts, or an operator ends a connection
  abandoned    text[] not null,           -- The ID and attempt of each function that still runs although its attempt
                                          -- has ended
  seen_at      timestamptz not null,
  ended_at     timestamptz,               -- When another worker has found the connections gone
  primary key (worker)
);

-- One row per schedule. A declared one has an empty ID. Each slot copies key, version, input and context to a job.
create table hf.job_schedule (
  name          text collate "C" not null,
  tenant        text collate "C" not null,
  id            text collate "C" not null,
  cron          text not null,
  time_zone     text not null,
  key           text not null default '',
  version       int not null default 1,
  input         json,
  context       jsonb not null default '{}',
  slot_at       timestamptz not null, -- Oldest slot that has been neither enqueued nor skipped
  next_at       timestamptz,          -- When the scheduler next looks at the row. Null once a simulation has stopped it
  last_slot_at  timestamptz,          -- The latest slot that was enqueued. A slot is one time at which the schedule is
                                      -- due
  last_job      uuid,                 -- The job of last_slot_at. The next slot waits for it, or replaces it
  error         text,
  challenged_at timestamptz,          -- When an instance that declares another expression or zone challenged these.
                                      -- Cleared by instances that still declare them
  -- Part of the primary key, so that an ID that is used on two shards cannot fail a move
  bucket        smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (name, tenant, id, bucket),
  constraint job_schedule_slot_at_check check (isfinite(slot_at))
) with (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 2000);
create index job_schedule_due on hf.job_schedule (name, next_at, tenant, id) where next_at is not null;

-- Each job as the process that started last declares it. enqueue reads it.
create table hf.job_declaration (
  name          text collate "C" not null,
  retention_ms  float8 not null,
  on_duplicate  text not null,    -- What an enqueue does if its unique key is taken
  has_principal boolean not null, -- True if the job can be enqueued on behalf of a user
  is_sharded    boolean not null, -- If true, hf.enqueue refuses the job
  is_ordered    boolean,
  primary key (name)
);

-- What live workers declare. Workers with the same declarations share a row.
create table hf.job_worker (
  id       text not null,                      -- Hash of the service and the versions
  service  text not null,
  versions jsonb not null,                     -- The version of the input for each name that the workers run
  seen_at  timestamptz not null default now(), -- Last heartbeat of one of the workers
  limits   jsonb,                              -- The limits of each name, with which operators are told why a job waits
  primary key (id)
);

-- What open transactions will send. Each deletes its rows when it commits.
create table hf.notification (
  sender  xid8 not null default pg_current_xact_id(), -- The transaction that has asked for the notification
  channel text collate "C" not null,
  payload text collate "C" not null,
  primary key (sender, channel, payload)
) with (vacuum_truncate = off);
-- The trigger send_notification calls hf.send_notification.


-- =====================================================================================================================
-- Tables: Workflows
-- =====================================================================================================================

-- The entries of a journal that have left hf.job.checkpoint. Short runs have none.
create table hf.workflow_step (
  run           uuid not null,             -- The id of the run in hf.job
  name          text collate "C" not null, -- The name of the step
  entry         json not null,
  bucket        smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  step_position int,                       -- Orders the pages of steps. Null if version 0.4 has added the row
  is_active     boolean,                   -- True if the step is in progress or in doubt
  primary key (run, name)
);

-- The events that no wait has taken.
create table hf.workflow_event (
  run         uuid not null, -- The id of the run in hf.job
  number      int not null,  -- The run's wakes when the event arrived, which orders its events
  type        text not null,
  version     int not null,  -- The version of the payload
  payload     text not null,
  received_at timestamptz not null default clock_timestamp(),
  bucket      smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (run, number)
);

-- The latest idempotency keys with which events were sent to each run.
create table hf.workflow_event_key (
  run         uuid not null, -- The id of the run in hf.job
  key         text collate "C" not null,
  fingerprint text not null, -- Detects another event with the same key
  result      text not null, -- What the first send has returned
  ordinal     int not null,  -- Numbers the keys of the run, so that the oldest can be deleted
  bucket      smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (run, key)
);
create index workflow_event_key_ordinal on hf.workflow_event_key (run, ordinal);

-- The chunks that steps have written to the output stream of a run in its current cycle.
create table hf.workflow_output (
  run        uuid not null, -- The id of the run in hf.job
  number     int not null,  -- The position in the stream
  step       text not null,
  data       text not null,
  written_at timestamptz not null default clock_timestamp(),
  bucket     smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (run, number)
);

-- The processes that have started with a workflow, to recognize rollbacks.
create table hf.workflow_start (
  name       text not null,
  source     text not null, -- Hash of the version and the text of the function
  id         text not null,
  release    text,
  runs       json not null, -- Some runs that the code of the process has fitted
  started_at timestamptz not null default now(),
  primary key (name, source, id)
);

-- The latest releases that have started. They can always start again.
create table hf.workflow_release (
  hash       text not null,
  workflows  text[] not null,
  started_at timestamptz not null default clock_timestamp(),
  primary key (hash)
);


-- =====================================================================================================================
-- Tables: Events
-- =====================================================================================================================

-- The next value of hf.seq, which a copy of the database may have reset.
create function hf.next_seq() returns bigint language plpgsql
set search_path = pg_catalog, pg_temp as $$
begin
  -- A restart or a failover keeps the sequence, and must not fail the application's own transactions.
  perform from hf.restore where (server_started_at is null
  or (server_started_at, table_oid) = (pg_postmaster_start_time(), tableoid)) or identity = hf.database_identity();
  if not found then
    raise exception 'Holdfast has not checked this database server yet'
      using errcode = 'HF0R1', hint = 'Retry. A running instance of the service checks it within seconds.';
  end if;
  return nextval('hf.seq');
end $$;

-- Events before their first attempt, one row per subscriber. A row is then deleted, or moves to hf.waiting_event.
create table hf.outbox (
  edge       text not null,                         -- producer>consumer
  partition  smallint not null,                     -- Partition of the edge. One relay at a time holds its lease
  seq        bigint not null default hf.next_seq(), -- Sequence number. Follows commit order within an ordering key
  id         text not null,                         -- Event ID, which the consumer uses for deduplication. The same on
                                                    -- every attempt
  key        text not null default '',              -- Ordering key, or empty if the event is unordered
  payload    jsonb not null,                        -- Event payload
  headers    jsonb not null default '{}',           -- Event name, version, trace context and timestamps
  due_at     timestamptz,                           -- When a delayed event is due
  created_at timestamptz not null default clock_timestamp(),
  -- Bucket of the shard key. -1: written while the service was not sharded; -2: by a schedule or leader
  bucket     smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (edge, partition, seq)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 2000, autovacuum_vacuum_cost_delay = 0);
create index outbox_due on hf.outbox (edge, partition, due_at, seq) where due_at is not null;
create index outbox_cancelable on hf.outbox (id) where (headers -> 'cancelable') is not null;
create index outbox_bucket on hf.outbox (bucket) where bucket >= 0;

-- Active subscriptions: every release writes outbox rows for them.
create table hf.subscription (
  edge         text not null, -- producer>consumer
  event        text not null, -- producer.event
  activated_at timestamptz not null default clock_timestamp(),
  -- Last heartbeat of an instance whose release declares it
  declared_at  timestamptz not null default clock_timestamp(),
  primary key (edge, event)
);
-- The trigger publish calls hf.publish_subscriptions.

-- hf.subscription as constants, so that transactions with an old snapshot see it too.
create view hf.active_subscription as select null as edge, null as event where false;

-- Numbers events. With a cache, each connection would reserve a block, and the order would not be that of commits.
create sequence hf.seq cache 1;

-- Delayed events that can still be canceled. A row is deleted by the cancellation, or by the relay before it sends the
-- event.
create table hf.cancelable_event (
  id        text not null,        -- Event ID, as in hf.outbox
  event     text not null,        -- Name of the event in its contract
  cancel_id text not null,        -- ID that the application chose. Several events can share it
  due_at    timestamptz not null, -- Time of delivery. Used only to purge events that have no subscriber
  bucket    smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (id)
);
create index cancelable_event_lookup on hf.cancelable_event (event, cancel_id);
create index cancelable_event_due on hf.cancelable_event (due_at);
create index cancelable_event_bucket on hf.cancelable_event (bucket) where bucket >= 0;

-- Events on the work queue. A row is deleted when its delivery is acknowledged.
create table hf.waiting_event (
  name            text collate "C" not null,             -- The edge
  tenant          text collate "C" not null,             -- Tenant of the principal, or empty. It decides who can read
                                                         -- the row
  id              uuid not null,                         -- hf.inbox_id of the edge and the event ID
  status          text not null,                         -- blocked: behind an event with its ordering key; parked: a
                                                         -- dead letter that holds its key; failed: one that does not
  account         text collate "C" not null default '',  -- The tenant, or else the user, or empty. Accounts take turns
  key             text collate "C" not null default '',  -- The event type, followed by " retry" once the event has been
                                                         -- tried
  priority        int not null default 0,                -- Within an account, higher priorities start first
  version         int not null default 1,
  progress        jsonb,
  error           text,                                  -- The message of the latest error
  failures        int not null default 0,                -- The attempts that count toward retry.maxAttempts
  crashes         int not null default 0,                -- Counts the leases that have expired since the last progress
  is_canceled     boolean not null default false,
  owner           text,                                  -- ID of the claim that holds the lease. No other claim can
                                                         -- commit
  wake_at         timestamptz,                           -- When the item is due, when it became ready, or when its
                                                         -- lease expires
  -- Start of the event's age. Moves forward when a dead letter is redriven or skipped
  enqueued_at     timestamptz not null default clock_timestamp(),
  started_at      timestamptz,                           -- Start of the latest attempt
  retrying_since  timestamptz,                           -- First setback since the last progress
  setback_at      timestamptz,                           -- Latest setback
  retried_ms      float8 not null default 0,             -- The part of retry.maxDuration that attempts and their delays
                                                         -- have used
  -- How long the row stays after the item has finished
  retention_ms    float8 not null default '10000000000000'::numeric,
  expires_at      timestamptz,                           -- When the row is deleted. Null until the item has finished
  bucket smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  seq             bigint not null default hf.next_seq(), -- Position within the ordering key
  event_id        text not null,                         -- The id that the event had in hf.outbox
  ordering_key    text not null,                         -- The key that the event had in hf.outbox
  payload         jsonb not null,
  headers         jsonb not null,
  error_code      text,                                  -- How the latest unsuccessful attempt has ended
  attempt_history jsonb,                                 -- The first and the latest unsuccessful attempts
  error_pattern   text,                                  -- The error without its IDs and numbers, by which errors are
                                                         -- grouped
  primary key (name, tenant, id)
) with (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 2000);
create index waiting_event_ready on hf.waiting_event (name, account,
  (case when crashes > 0 then -100 - crashes
  else -priority end), key, wake_at, id)
  where status = 'ready';
create index waiting_event_timer on hf.waiting_event (status, name, wake_at)
  where status in ('scheduled', 'blocked', 'running', 'parked', 'failed');
create index waiting_event_suspect on hf.waiting_event (crashes) where crashes > 2 and expires_at is null;
create index waiting_event_stuck on hf.waiting_event (name, (setback_at - retrying_since) desc, retrying_since)
  where retrying_since is not null and expires_at is null and status <> 'parked' and ((setback_at - retrying_since) >=
  '00:10:00'::interval or status = 'ready');
create index waiting_event_expiry on hf.waiting_event (expires_at) where expires_at is not null;
create index waiting_event_order on hf.waiting_event ((case when ordering_key <> '' and status <> 'failed' then
  hashtextextended((name || ' ') || ordering_key, 0::bigint)
  else null::bigint end), seq)
  where case when ordering_key <> '' and status <> 'failed' then hashtextextended((name || ' ') || ordering_key,
  0::bigint)
  else null::bigint end is not null;
create index waiting_event_bucket on hf.waiting_event (bucket) where bucket >= 0;
-- The trigger work_inserted calls hf.waiting_event_add_turns.
-- The trigger work_updated calls hf.waiting_event_add_turns.
-- The trigger work_copied calls hf.waiting_event_add_turns.

-- The order in which accounts, and the keys of each, get free slots.
create table hf.waiting_event_turn (
  id       bigint not null generated always as identity,
  turn_at  timestamptz not null,                    -- The place in the list. It lies in the future while the turn is
                                                    -- held back
  from_at  timestamptz not null,                    -- Where the scan of the items, or of the turns of keys, begins
  rank     int not null,                            -- hf.rank_of the items. The lowest rank of an account is served
                                                    -- first
  version  int not null,                            -- That of the items. Workers that declare an older one pass over
                                                    -- the turn
  has_keys boolean not null,                        -- True if the turn leads to the turns of keys instead of items
  line     text collate "C" not null,               -- The name of the items. For events, a space and their type follow
  account  text collate "C" not null,
  tenant   text collate "C" not null,
  key      text collate "C" not null,               -- Empty in the turn of an account
  held_by  text collate "C",                        -- The scope whose limit holds the turn back, or the ID of a skipped
                                                    -- item
  -- The line for an account, and the result of key_list for a key
  list text collate "C"
    generated always as (case key when '' then line else hf.key_list(line, account, rank, version) end) stored,
  until_at timestamptz not null default 'infinity', -- Where the scan of the items ends. Finite if it leads only to
                                                    -- skipped items
  primary key (line, account, key, turn_at, id)
) with (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 2000, vacuum_truncate = off);
create index waiting_event_turn_order on hf.waiting_event_turn (list, turn_at, id);
create index waiting_event_turn_held on hf.waiting_event_turn (held_by, turn_at) where held_by is not null;

-- The recent starts under a rate limit.
create table hf.waiting_event_start (
  owner      text not null,             -- The claim that has counted the starts
  position   int not null,              -- Numbers the rows of that claim
  scope      text collate "C" not null, -- The name, followed by the tenant and the key for a limit per key
  count      int not null,              -- How many starts the row stands for
  window_ms  float8 not null,           -- The period of the rate, with a margin
  expires_at timestamptz not null,      -- When the starts stop counting
  bucket     smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (owner, "position")
);
create index waiting_event_start_scope on hf.waiting_event_start (scope, expires_at);
create index waiting_event_start_expiry on hf.waiting_event_start (expires_at) where count > 0;

-- The rates that the application has set for single keys.
create table hf.waiting_event_rate (
  scope  text collate "C" not null, -- The name, the tenant and the key
  max    int not null,              -- The most starts in any period of per_ms
  per_ms float8 not null,
  bucket smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (scope)
);

-- The failures in a row of each key that has a circuit breaker.
create table hf.waiting_event_breaker (
  scope      text collate "C" not null, -- The name, the tenant and the key
  failures   int not null,
  retry_at   timestamptz not null,      -- End of the cooldown after the last failure
  expires_at timestamptz not null,
  primary key (scope)
);
create index waiting_event_breaker_expiry on hf.waiting_event_breaker (expires_at) where failures > 0;


-- =====================================================================================================================
-- Tables: Requests and idempotency
-- =====================================================================================================================

-- Processed commands and events, recorded in the handler's transaction for deduplication.
create table hf.inbox (
  id          uuid not null,                -- hf.inbox_id of the scope and the idempotency key or event ID
  created_at  timestamptz not null default clock_timestamp(),
  kind        int not null,                 -- hf.inbox_kind of the command, or of event, once or dead. It selects the
                                            -- retention
  -- Bucket of the shard key. -1: written while the service was not sharded
  bucket      smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  status      smallint,                     -- HTTP status of the stored response
  state       text not null default 'done', -- done: processed; cancelled: canceled before it arrived; dead: an
                                            -- operator's decision about a dead letter
  fingerprint bytea,                        -- Salted hash of the input. A different input with the same key is rejected
  response    text,                         -- Stored response body. It is text because jsonb would not preserve the
                                            -- exact bytes
  primary key (id),
  constraint inbox_state_check check (state in ('done', 'cancelled', 'dead'))
);
create index inbox_not_done on hf.inbox (state, bucket, id) where state <> 'done';

-- How the keys in hf.inbox are scoped. Delete a row to accept a release that changes this.
create table hf.idempotency_scope (
  command text not null, -- service.operation
  scope   text not null, -- Which requests share a key
  primary key (command)
);

-- Rate limit state per caller, shared by all instances. Unlogged, so a database crash resets it.
create unlogged table hf.quota (
  caller  text not null,
  full_at timestamptz not null, -- Time at which the caller's token bucket is full again
  primary key (caller)
) with (fillfactor = 50);


-- =====================================================================================================================
-- Tables: Leases and leaders
-- =====================================================================================================================

-- Leases for exclusive work. Rows are never deleted, so tokens only increase.
create table hf.lease (
  name       text not null,
  token      bigint not null,      -- Fencing token. Its unique index makes FOR KEY SHARE wait for a takeover
  holder     text not null,        -- ID of the process that holds the lease. Changes on every restart
  expires_at timestamptz not null, -- Expiry time by the database clock, or -infinity if released
  primary key (name),
  constraint lease_fence unique (name, token)
) with (fillfactor = 50);

-- Progress of each declared leader.
create table hf.leader (
  name   text not null,
  round  bigint not null, -- Number of committed rounds
  token  bigint not null, -- Fencing token of the last committed round
  cursor jsonb,           -- The last cursor that a round returned
  primary key (name)
) with (fillfactor = 50);

-- Highest fencing token received from each leader of another service.
create table hf.accepted_token (
  name  text not null,
  token bigint not null,
  primary key (name),
  constraint accepted_token_fence unique (name, token)
);

-- Detects a restore, after which hf.lease may hold tokens that were already superseded.
create table hf.token_epoch (
  is_only_row       boolean not null default true, -- Limits the table to one row
  identity          text not null,                 -- hf.database_identity() when the epoch began
  token_base        bigint not null,               -- The tokens of leaders in this epoch are above this value
  -- Start of the server on which token_base was last raised. Every physical restore changes it
  server_started_at timestamptz not null default pg_postmaster_start_time(),
  primary key (is_only_row),
  constraint token_epoch_is_only_row_check check (is_only_row)
);


-- =====================================================================================================================
-- Tables: Operators and the console
-- =====================================================================================================================

-- Temporary restrictions by operators. The latest row with a target, tenant and caller on any shard applies.
create table hf.override (
  id        uuid not null,
  target    text not null,        -- What is restricted, such as a job or an operation
  tenant    text not null,        -- Empty if it applies to all tenants
  caller    text not null,        -- Empty if it applies to all callers
  limits    jsonb not null,
  actor     text not null,
  reason    text not null,
  starts_at timestamptz not null,
  ends_at   timestamptz not null, -- Equal to starts_at in a row that clears an override
  primary key (id)
);

-- One row for each action of an operator that has changed this database. A new row deletes those older than 90 days.
create table hf.audit (
  id     uuid not null default gen_random_uuid(), -- An action that changes several shards has the same ID on each
  at     timestamptz not null default clock_timestamp(),
  kind   text not null,                           -- The kind of thing that was changed. The next column has its name
  name   text not null,
  item   text,                                    -- One of the things with this name, such as the ID of a run. Null if
                                                  -- the action applied to all
  action text not null,
  count  int not null default 0,                  -- Number of events that the action has redriven or discarded in this
                                                  -- database
  actor  text not null,
  reason text not null,
  bucket smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (id)
);
create index audit_subject on hf.audit (kind, name, item, at);
create index audit_expiry on hf.audit (at);

-- What has happened to the work with one name in one interval, for charts.
create table hf.job_statistic (
  width_ms    int not null,         -- The length of the interval
  name        text collate "C" not null,
  at          timestamptz not null, -- Its start
  counts      jsonb not null,       -- The value of each counter, by its name
  waits       jsonb not null,       -- A histogram. The key n counts the values near 2^(n/4) milliseconds
  durations   jsonb not null,       -- A histogram like waits, of the time that the work has taken
  backlog     int,                  -- The ready items at the last sample. Null if that number is unchanged
  backlog_max int,
  primary key (name, width_ms, at)
) with (fillfactor = 70);

-- When a worker has last counted the arrivals and the backlogs.
create table hf.job_sample (
  id       boolean not null default true, -- Limits the table to one row
  taken_at timestamptz not null,
  primary key (id),
  constraint job_sample_id_check check (id)
);

-- The processes that run jobs. Only the console reads it.
create table hf.job_process (
  id         uuid not null,
  name       text not null,  -- The host name and the process ID
  release    text,           -- The value of HOLDFAST_RELEASE
  names      jsonb not null, -- The names of the work that it declares
  started_at timestamptz not null default now(),
  seen_at    timestamptz not null default now(),
  primary key (id)
);

-- When the first worker of each of the latest releases has started.
create table hf.job_deploy (
  at      timestamptz not null default clock_timestamp(),
  release text,           -- The value of HOLDFAST_RELEASE
  names   jsonb not null, -- The names of the work that it declares
  primary key (at)
);


-- =====================================================================================================================
-- Tables: Migrations and restores
-- =====================================================================================================================

-- Migrations that have been applied to this database.
create table hf.migration (
  scope      text not null, -- hf for Holdfast's core, hf:<name> for one of its features, service for the service's
                            -- tables
  number     int not null,
  name       text not null,
  checksum   text not null, -- Hexadecimal SHA-256 of the file, with line endings normalized to \n
  applied_at timestamptz not null default clock_timestamp(),
  primary key (scope, number)
);

-- Migrations that run in several steps and are not complete.
create table hf.migration_progress (
  file      text not null,
  done      int not null,                         -- Number of completed statements
  checksum  text not null,                        -- Checksum of the completed statements
  claim     text,                                 -- Random ID of the attempt to run statement. It appears in
                                                  -- pg_stat_activity
  statement text,                                 -- With a claim, the statement that was started outside a transaction
                                                  -- and whose result is not recorded. Without one, the row after which
                                                  -- a conversion resumes
  indexes   text[] not null default '{}'::text[], -- Similar indexes that existed before statement started
  primary key (file)
);

-- The one service that may use the tables in this schema.
create table hf.owner (
  service        text not null,
  service_schema text,                                 -- The schema of the service's own tables
  jobs           text[] not null default '{}'::text[], -- The names of the jobs that its releases have declared, and the
                                                       -- ?schema= of its URL
  primary key (service)
);

-- Detects that the database was restored from a dump or moved to another cluster.
create table hf.restore (
  is_only_row       boolean not null default true, -- Limits the table to one row
  identity          text not null,                 -- hf.database_identity() when the database was last checked
  restored_at       timestamptz,                   -- When the most recent restore was detected or announced
  server_started_at timestamptz,                   -- Start time of the server on which the database was last checked
  table_oid         oid,                           -- OID of this table at that check. A copy on the same server has
                                                   -- another one
  epoch             int not null default 1,        -- Increases with each new server. Transaction IDs of different
                                                   -- epochs cannot be compared
  branch            text,                          -- The hosted branch on which the database was last checked
  held_at           timestamptz,                   -- Set while the unfinished work of a copy waits to be released or
                                                   -- discarded
  primary key (is_only_row),
  constraint restore_is_only_row_check check (is_only_row)
);


-- =====================================================================================================================
-- Tables: Event sourcing
-- =====================================================================================================================

-- One row per stream. Every writer locks it first.
create table hf.stream (
  stream    text collate "C" not null, -- Name of the stream's declaration
  tenant    text collate "C" not null, -- Tenant, or empty in a service without tenancy
  stream_id text collate "C" not null,
  version   int not null default 0,    -- Version of the last event
  erased_at timestamptz,               -- Time of the most recent erasure of personal data
  bucket    smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (stream, tenant, stream_id)
) with (fillfactor = 70);

-- The epoch of this server's transaction IDs.
create function hf.current_epoch() returns int language plpgsql stable
set search_path = pg_catalog, pg_temp as $$
declare checked int;
begin
  select epoch into checked from hf.restore where (server_started_at is null
  or (server_started_at, table_oid) = (pg_postmaster_start_time(), tableoid));
  if not found then
    raise exception 'Holdfast has not checked this database server yet'
      using errcode = 'HF0R1', hint = 'Retry. A running instance of the service checks it within seconds.';
  end if;
  return checked;
end $$;

-- The name of this shard. Empty on the first shard, as before the service was sharded.
create function hf.shard_origin() returns text language plpgsql stable
set search_path = pg_catalog, pg_temp as $$
begin
  return coalesce((select shard from hf.shard_identity where shard <> first_shard), '');
end $$;

-- The events of all streams. Only an erasure changes a row.
create table hf.stream_event (
  stream          text collate "C" not null,
  tenant          text collate "C" not null,
  stream_id       text collate "C" not null,
  version         int not null,                            -- Position in the stream, from 1 and without gaps
  id              text not null,                           -- Event ID, as in hf.outbox
  type            text not null,                           -- Name of the event in its contract
  payload_version int not null,                            -- Version of the payload's schema. Older versions are upcast
                                                           -- when they are read
  payload_bytes   int not null,                            -- Size of the payload as JSON. Limits the size of a page
  payload         jsonb not null,
  recorded_at     timestamptz not null,
  -- Transaction that appended the event. Meaningful only in the cluster that wrote it
  xid             xid8 not null default pg_current_xact_id(),
  -- Increases with the version within a stream. Across streams it does not follow commit order
  seq             bigint not null default nextval('hf.seq'::regclass),
  epoch           int not null default hf.current_epoch(), -- Epoch that xid belongs to
  bucket smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  -- Shard that epoch and xid belong to. On other shards, only a rebuild reads the event
  origin text collate "C" not null default case when current_setting('holdfast.bucket', true) <> '' then
    hf.shard_origin()
    else '' end,
  primary key (stream, tenant, stream_id, version)
);
create index stream_event_seq on hf.stream_event (seq);
create index stream_event_xid on hf.stream_event (stream, origin, epoch, xid);

-- Cached states. Any row can be deleted at any time.
create table hf.stream_snapshot (
  stream      text collate "C" not null,
  tenant      text collate "C" not null,
  stream_id   text collate "C" not null,
  version     int not null,
  fingerprint text not null, -- Identifies the code that computed the state. Other code ignores the row
  state       text not null, -- JSON. It is text because jsonb would not preserve the order of keys
  bucket      smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (stream, tenant, stream_id)
);

-- Checkpoint of each version of a projection. A batch locks and updates its row.
create table hf.projection (
  name             text not null,
  version          int not null,
  -- Changes when the tables are cleared for a rebuild
  generation       bigint not null default nextval('hf.seq'::regclass),
  streams          text[] not null,           -- The declarations of the streams that it reads
  tables           text[] not null,           -- The service's tables that it writes
  is_inline        boolean not null,          -- True if it is applied in the transaction that appends the events
  state            text not null,             -- Handlers read only a live version
  revision         bigint not null default 0, -- Increases with every batch
  applied_epoch    int not null default -1,
  -- Every event that is visible in it, or from before applied_epoch, has been applied
  applied_snapshot pg_snapshot not null default '1:1:'::pg_snapshot,
  target_epoch     int,
  target_snapshot  pg_snapshot,               -- Becomes applied_snapshot when the events from next_seq to last_seq are
                                              -- applied. Null between passes
  target_at        timestamptz,
  first_seq        bigint,                    -- Where the current pass has begun, from which its progress is computed
  next_seq         bigint,
  last_seq         bigint,
  attempts         int not null default 0,    -- Number of failed attempts to apply the next event
  crashes          int not null default 0,    -- Number of announced batches in a row that have not ended
  retry_at         timestamptz,
  last_error       text,
  primary key (name, version),
  constraint projection_generation unique (generation),
  constraint projection_state_check check (state in ('clearing', 'building', 'live'))
) with (fillfactor = 20);

-- Last event of each stream that an inline projection has applied.
create table hf.projection_position (
  projection text collate "C" not null, -- name@version, which is the same on all shards
  stream     text collate "C" not null,
  tenant     text collate "C" not null,
  stream_id  text collate "C" not null,
  version    int not null,
  previous   int not null default 0,    -- version before the last update, so that one statement can advance it and
                                        -- return the old value
  bucket     smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (projection, stream, tenant, stream_id)
) with (fillfactor = 70);

-- The streams that a projection has set aside, because it could not apply one of their events.
create table hf.projection_parked (
  projection    text collate "C" not null,
  stream        text collate "C" not null,
  tenant        text collate "C" not null,
  stream_id     text collate "C" not null,
  version       int not null,         -- Last event that has been applied
  last_version  int not null,         -- Last event that the checkpoint has passed
  missing_since timestamptz not null, -- When the event that first failed was recorded
  attempts      int not null default 1,
  retry_at      timestamptz not null default clock_timestamp() + '00:00:01'::interval,
  last_error    text not null,
  bucket        smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (projection, stream, tenant, stream_id)
);
create index projection_parked_due on hf.projection_parked (projection, retry_at);
create index projection_parked_oldest on hf.projection_parked (projection, missing_since);
create index projection_parked_tenant on hf.projection_parked (projection, tenant, missing_since);

-- Progress of each follower through the history of another service's streams.
create table hf.follower (
  name          text not null,
  scan          int not null,  -- A release with a higher number reads the history again
  cursor        text,          -- Position of the last event that was read, as JSON
  events_read   bigint not null default 0,
  completed_at  timestamptz,
  last_error    text,          -- Error code, if the most recent page failed
  holder        text not null, -- Random ID of the instance that reads the history
  claimed_until timestamptz not null,
  primary key (name)
);

-- Version of the last event of each stream that a follower has applied.
create table hf.follower_position (
  follower  text collate "C" not null,
  tenant    text collate "C" not null,
  stream_id text collate "C" not null,
  version   int not null default 0,
  event_id  text, -- ID of that event, unless the follower leaves it out
  primary key (follower, tenant, stream_id)
) with (fillfactor = 70);


-- =====================================================================================================================
-- Tables: Sharding
-- =====================================================================================================================

-- The buckets of this shard. It decides ownership, whatever the directory says.
create table hf.shard_bucket (
  bucket smallint not null,
  state  text not null,   -- owned: served here; sealed: a cut-over is running; incoming: being copied here; moved:
                          -- owned elsewhere. Its unique index makes FOR KEY SHARE notice a change
  epoch  bigint not null, -- Increases each time a shard becomes the owner of the bucket
  primary key (bucket),
  constraint shard_bucket_fence unique (bucket, state),
  constraint shard_bucket_state_check check (state in ('owned', 'sealed', 'incoming', 'moved'))
);

-- Which shard this database is.
create table hf.shard_identity (
  is_only_row    boolean not null default true, -- Limits the table to one row
  set_id         text not null,                 -- Random ID that all shards of one deployment of the service share
  shard          text not null,
  first_shard    text not null,
  buckets        int not null,                  -- The number of buckets of the service
  key_type       text not null,
  sharded_tables jsonb not null default '{}',   -- The key column of each sharded table, in the release that started
                                                -- last
  checked_server text,                          -- The server on which this shard's buckets were last compared with the
                                                -- other shards
  primary key (is_only_row),
  constraint shard_identity_is_only_row_check check (is_only_row)
);

-- The shards of the service. Only the first shard has rows.
create table hf.shard (
  name      text not null,
  joined_at timestamptz, -- When its database was initialized. From then on, an empty database is refused in its place
  primary key (name)
);

-- The directory: the last published owner of each bucket. Only the first shard has rows.
create table hf.shard_route (
  bucket smallint not null,
  shard  text not null,
  epoch  bigint not null, -- As in hf.shard_bucket
  primary key (bucket),
  constraint shard_route_shard_fkey foreign key (shard) references hf.shard(name)
);

-- The load that one instance measured during a few seconds. A row is deleted after 5 minutes.
create table hf.shard_load (
  started_at timestamptz not null,
  ended_at   timestamptz not null,
  id         uuid not null default gen_random_uuid(),
  buckets    int[] not null,
  operations int[] not null,  -- For each element of buckets, the number of its operations
  busy_ms    real[] not null, -- For each element of buckets, the time that they have taken
  hot_keys   jsonb not null,
  primary key (id)
);

-- Operators reserve a shard for a bucket, or release it with a null shard. The latest row of a bucket applies while the
-- bucket is alone on that shard.
create table hf.shard_isolation (
  bucket int not null,
  at     timestamptz not null default clock_timestamp(),
  shard  text,
  actor  text not null,
  reason text not null,
  primary key (bucket, at)
);

-- Moves of buckets. Only the first shard has rows.
create table hf.move (
  id              text not null,
  buckets         int[] not null,
  source          text not null,
  target          text not null,
  method          text not null,                   -- logical: pauses the buckets only for the cut-over; held: pauses
                                                   -- them for the whole copy
  scope           jsonb not null,                  -- The tables that the move copies, whichever release resumes it
  max_pause_ms    int not null,
  max_catch_up_ms int not null,
  actor           text not null,
  reason          text not null,
  status          text not null default 'running',
  step            text not null default 'prepare', -- prepare, copy, catch-up, verify, cut-over, clean-up or undo
  progress        jsonb not null default '{}',
  error           text,
  token           int not null default 0,          -- Fencing token. Increases each time a mover runs or resumes the
                                                   -- move
  heartbeat_at    timestamptz,                     -- Last heartbeat of the mover, or null if it has stopped
  started_at      timestamptz not null default clock_timestamp(),
  finished_at     timestamptz,
  primary key (id),
  constraint move_method_check check (method in ('logical', 'held')),
  constraint move_status_check check (status in ('running', 'reverting', 'completed', 'reverted'))
);

-- This shard's part in each move. Rows are never deleted, so that an old mover is always rejected.
create table hf.move_part (
  move_id        text not null,
  buckets        int[] not null,
  target         text not null,
  phase          text not null default 'new', -- new, prepared, sealed, confirmed, handed-over, cleaning, completed,
                                              -- reverting or reverted
  token          int not null,                -- Highest fencing token that this shard has seen
  epochs         bigint[],                    -- The target's epoch for each bucket. Set on the source when it hands
                                              -- them over
  schema_version text,                        -- The applied migrations when the move began
  columns_hash   text,                        -- Hash of the service's columns when the move began. It reveals the
                                              -- migrations of other tools
  server_start   text,                        -- Start of the server when the move began. A failover changes it
  sync_slots     text,                        -- Pattern for the names of the slots with which the target copies tables
  pause_ends_at  timestamptz,                 -- After this time, any process may end the cut-over
  primary key (move_id)
);

-- A replicated counter. When a value reaches the target, so has every earlier commit.
create table hf.move_marker (
  move_id text not null,
  number  int not null,
  primary key (move_id)
);

-- The rows of hf.outbox whose bucket is in a cut-over.
create table hf.move_outbox (
  edge       text not null,
  partition  smallint not null,
  seq        bigint not null,
  id         text not null,
  key        text not null,
  payload    jsonb not null,
  headers    jsonb not null,
  due_at     timestamptz,
  created_at timestamptz not null,
  bucket     smallint not null,
  primary key (bucket, edge, partition, seq)
);

-- The rows of hf.waiting_event whose bucket is in a cut-over.
create table hf.move_waiting_event (
  name            text collate "C" not null,
  tenant          text collate "C" not null,
  id              uuid not null,
  status          text not null,
  account         text collate "C" not null,
  key             text collate "C" not null,
  priority        int not null,
  version         int not null,
  progress        jsonb,
  error           text,
  failures        int not null,
  crashes         int not null,
  is_canceled     boolean not null,
  owner           text,
  wake_at         timestamptz,
  enqueued_at     timestamptz not null,
  started_at      timestamptz,
  retrying_since  timestamptz,
  setback_at      timestamptz,
  retried_ms      float8 not null,
  retention_ms    float8 not null,
  expires_at      timestamptz,
  bucket          smallint not null,
  seq             bigint not null,
  event_id        text not null,
  ordering_key    text not null,
  payload         jsonb not null,
  headers         jsonb not null,
  error_code      text,
  attempt_history jsonb,
  error_pattern   text,
  primary key (bucket, name, id)
);

-- Rows for hf.inbox that bind an idempotency key, written while their bucket is sealed.
create table hf.move_key_binding (
  id         uuid not null,
  kind       int not null,
  status     int not null,
  bucket     smallint not null,
  created_at timestamptz not null default clock_timestamp(),
  primary key (id)
);

-- The rows of hf.cancelable_event whose bucket is in a cut-over.
create table hf.move_cancelable_event (
  id        text not null,
  event     text not null,
  cancel_id text not null,
  due_at    timestamptz not null,
  bucket    smallint not null,
  primary key (bucket, id)
);


-- =====================================================================================================================
-- Tables: Other extensions
-- =====================================================================================================================

-- Progress in each partition that the service consumes.
create table hf.kafka_position (
  edge             text not null,
  topic            text not null,
  partition        int not null,
  topic_id         text not null,                  -- Kafka's ID of the topic, which changes if the topic is created
                                                   -- again
  next_offset      bigint not null,                -- Every message before this offset has been committed or is waiting
  leader_epoch     int not null default -1,        -- Epoch of the last consumed message, by which Kafka detects a
                                                   -- truncated log
  end_offset       bigint not null default 0,      -- End of the partition when it was last measured
  problem          text,                           -- Why the partition is stopped, if it is
  is_lost          boolean not null default false, -- True if the problem is that messages are missing
  may_skip_to      bigint not null default -1,     -- Until the first move: the end of the partition when the
                                                   -- subscription began. Retention may delete what precedes it
  is_loss_accepted boolean not null default false, -- True if an operator has allowed the consumer to continue after
                                                   -- missing messages
  confirmed_at     timestamptz,                    -- No message from confirmed_offset on was handled before this time
  confirmed_offset bigint,                         -- Differs from next_offset if a version without confirmed_at has
                                                   -- moved the position
  primary key (edge, topic, partition)
) with (fillfactor = 50);

-- Kafka topics that the service consumes, or publishes on for other programs.
create table hf.kafka_topic (
  edge                text not null,
  topic               text not null,
  event               text,         -- Name under which another program's topic is consumed, such as billing.invoiced
  partitions          int not null, -- Number of partitions that Kafka last reported
  accepted_partitions int not null, -- Number of partitions on which the order of keys relies. Only an operator changes
                                    -- it
  primary key (edge, topic)
);

-- Result of the latest comparison of each reconciliation.
create table hf.reconciliation (
  name         text not null,
  outcome      text,                      -- stopped: too many records differ, so none was repaired; failed: a side
                                          -- could not be read
  detail       text,                      -- Why the comparison stopped or failed
  finished_at  timestamptz,
  completed_at timestamptz,               -- End of the latest comparison that neither stopped nor failed
  follow_up    jsonb,                     -- Options of the next comparison, if it starts after the grace period to
                                          -- confirm differences or repairs
  records      bigint not null default 0, -- Number of records on the larger side
  repairs      bigint not null default 0, -- Number of successful repairs so far
  request      jsonb,                     -- Options of a comparison that an operator has requested and that has not
                                          -- finished
  created_at   timestamptz not null default clock_timestamp(),
  primary key (name),
  constraint reconciliation_outcome_check check (outcome in ('completed', 'stopped', 'failed'))
) with (fillfactor = 50);

-- Keys on which the two sides disagreed in the latest comparison.
create table hf.difference (
  reconciliation text not null,
  key            text not null,
  expected       jsonb not null,       -- Array of the values that this side has for the key. More than one is a
                                       -- duplicate
  actual         jsonb not null,
  found_at       timestamptz not null, -- End of the first comparison that found these values
  state          text not null,        -- See DifferenceState, or "States of a difference" in the reconciliation guide
  detail         text,
  retries        int not null,         -- How often an operator had the repair repeated. Part of its idempotency key
  primary key (reconciliation, key)
);

-- The server-sent events of the last day.
create table hf.pushed_event (
  channel   uuid not null, -- Hash of the route, the tenant and the name of the channel
  number    bigint not null,
  pushed_at timestamptz not null default clock_timestamp(),
  data      text not null, -- JSON, as the client receives it
  bucket    smallint not null default coalesce(nullif(current_setting('holdfast.bucket', true), '')::smallint, -1),
  primary key (channel, number)
);
create index pushed_event_age on hf.pushed_event (pushed_at);

-- One row for each timeline on which the service has run with replicas.
create table hf.heartbeat (
  cluster         text not null,                           -- System identifier, or empty if the server does not report
                                                           -- it
  timeline        bigint not null,
  id              uuid not null default gen_random_uuid(), -- Changes with the incarnation, because a server that
                                                           -- restarts may have been rewound
  beat            bigint not null,                         -- Counter that instances increment on the primary and look
                                                           -- for on replicas
  lsn             numeric not null,                        -- WAL position before the latest beat, in bytes
  promoted_at_lsn numeric,                                 -- WAL position at which this timeline began, if known
  incarnation     text not null,                           -- Start time of the server that wrote the latest beat
  primary key (cluster, timeline)
) with (fillfactor = 50);

-- Always empty. A write to it makes Citus commit in two phases.
create table hf.two_phase (
  id int not null,
  primary key (id)
);


-- =====================================================================================================================
-- Functions: Enqueuing
-- =====================================================================================================================

-- The library calls hf.enqueue_jobs. hf.enqueue is for the application's own SQL.

-- Returns true, so that it can be a condition of the statement that adds the work.
create function hf.notify_at_commit(channel text, payload text) returns boolean language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  -- In this mode, no trigger would delete the row.
  if current_setting('session_replication_role') = 'replica' then
    return true;
  end if;
  set constraints hf.send_notification deferred;
  insert into hf.notification (channel, payload)
  values (channel, payload)
  on conflict do nothing;
  return true;
end $$;

-- Runs twice for each row. The first call deletes the row, which causes the second call. At a commit, the second call
-- is queued behind the application's own deferred triggers. Under "set constraints all immediate", it is nested in the
-- first call instead, and renews the request.
create function hf.send_notification() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  -- On a table of another role, the columns could have types whose casts would run as the owner.
  if tg_relid <> 'hf.notification'::regclass then
    raise insufficient_privilege using message = 'this function serves only its own table';
  elsif tg_op = 'INSERT' then
    -- The physical address needs no predicate lock, so serializable transactions do not conflict here.
    if not current_setting('transaction_read_only')::boolean then
      delete from hf.notification where ctid = new.ctid;
    end if;
  elsif pg_trigger_depth() > 1 then
    perform hf.notify_at_commit(old.channel, old.payload);
  elsif current_query() ~* 'prepare[[:space:]]+transaction' then
    return null;
  elsif pg_try_advisory_xact_lock(tg_relid::int, hashtext(old.channel)) then
    perform pg_notify(old.channel, old.payload);
  elsif pg_try_advisory_xact_lock(tg_relid::int, ~hashtext(old.channel)) then
    perform pg_notify(old.channel, '');
  end if;
  return null;
end $$;
create constraint trigger send_notification after insert or delete on hf.notification deferrable initially deferred
  for each row
  execute function hf.send_notification();

-- Fails if the job or run has been erased.
-- Returns true, so that it can be a condition of a statement that adds work. An erasure of the tenant waits for the
-- lock, and then finds that work. The attempt may belong to another database, so a missing row means nothing.
create function hf.assert_not_erased(job_name text, job_tenant text, job_id uuid) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
declare
  is_erased boolean;
begin
  if to_regclass('hf.job') is not null then
    select context -> 'isErased' is not null into is_erased
    from hf.job
    where (name, tenant, id) = (job_name, job_tenant, job_id)
    for key share;
  end if;
  if is_erased then
    raise exception 'this job or run was erased, so it cannot store anything' using errcode = 'HF0J1';
  end if;
  return true;
end $$;

-- Internal. Applications call enqueue.
-- Inserts jobs, and returns an object that maps each unique key to the ID of the job that has it. As a function, an
-- enqueue is one statement although it can need several snapshots, and the server keeps its plans behind any pooler.
--
-- "entries" is an array of NewJob, and the arguments before it are the columns that those share. "on_duplicate" is null
-- if no entry has a unique key. If "job_tenant" and "job_account" are null, the "tenant" of each entry stands for both.
create function hf.enqueue_jobs(
  job_name text, job_tenant text, job_version int, job_context jsonb, job_parent jsonb,
  job_retention_ms float8, job_account text, entries json, on_duplicate text
) returns jsonb language plpgsql
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
set enable_seqscan = off
as $$
declare
  moment timestamptz := clock_timestamp();
  replaces boolean := on_duplicate = 'replace';
  is_ordered boolean := job_context ? 'isOrdered';
  holders jsonb;
  holder record;
  earlier record;
  awaits_retry boolean;
  withdrawn text[] := '{}';
begin
  -- Each wake_at gets one microsecond for each earlier entry, so that the jobs start in the order of the batch.
  if on_duplicate is null then
    insert into hf.job (
      name, tenant, version, parent, retention_ms, account, id, key, priority, input, enqueued_at,
      context, status, wake_at, key_position
    )
    select job_name, coalesce(job_tenant, tenant), job_version, job_parent, job_retention_ms,
      coalesce(job_account, tenant), id, key, priority, input::json, moment,
      job_context || jsonb_strip_nulls(jsonb_build_object('idempotencyKey', idempotency_key)),
      case when due_at > moment then 'scheduled' else 'ready' end,
      greatest(due_at, moment) + position * interval '1 microsecond',
      case when is_ordered and key <> ''
        then hf.job_next_position(job_name, coalesce(job_tenant, tenant), key, moment) + position
      end
    from
      json_to_recordset(entries) as given(
        id uuid, key text, priority int, input text, in_ms float8, at_ms float8, position int, idempotency_key text,
        tenant text
      ),
      lateral (select coalesce(to_timestamp(at_ms / 1000), moment + in_ms * interval '1 ms') as due_at) as due;
    return '{}';
  end if;

  -- The same insert. An entry joins the job that has its unique key and has not started (E4).
  with upserted as (
    insert into hf.job as job (
      name, tenant, version, parent, retention_ms, account, id, key, priority, input, enqueued_at,
      context, status, wake_at, unique_key, key_position
    )
    select job_name, coalesce(job_tenant, tenant), job_version, job_parent, job_retention_ms,
      coalesce(job_account, tenant), id, key, priority, input::json, moment,
      job_context || jsonb_strip_nulls(jsonb_build_object('idempotencyKey', idempotency_key)),
      case when due_at > moment then 'scheduled' else 'ready' end,
      greatest(due_at, moment) + position * interval '1 microsecond',
      unique_key,
      case when is_ordered and key <> ''
        then hf.job_next_position(job_name, coalesce(job_tenant, tenant), key, moment) + position
      end
    from
      json_to_recordset(entries) as given(
        id uuid, key text, priority int, input text, in_ms float8, at_ms float8, position int, idempotency_key text,
        tenant text, unique_key text
      ),
      lateral (select coalesce(to_timestamp(at_ms / 1000), moment + in_ms * interval '1 ms') as due_at) as due
    on conflict (unique_key, (started_at is null)) where unique_key is not null and expires_at is null
    do update
    set version = case when replaces or (job.version > 500000000) then excluded.version else job.version end,
      context = case
        -- The origin of a copy may have used the held job's ID as its idempotency key.
        when (job.version > 500000000) then jsonb_build_object('idempotencyKey', excluded.id) || excluded.context
        when replaces and job.context ? 'idempotencyKey'
          then jsonb_build_object('idempotencyKey', job.context -> 'idempotencyKey') || excluded.context
        when replaces then excluded.context
        else job.context
      end,
      account = case when replaces or (job.version > 500000000) then excluded.account else job.account end,
      key = case when replaces or (job.version > 500000000) then excluded.key else job.key end,
      -- The new input of an ordered job must not overtake the jobs that were enqueued before it.
      key_position = case when replaces or (job.version > 500000000) then excluded.key_position else job.key_position end,
      priority = case when replaces or (job.version > 500000000) then excluded.priority else job.priority end,
      input = case when replaces or (job.version > 500000000) then excluded.input else job.input end,
      status = case
        when replaces or (job.version > 500000000) then excluded.status
        -- A poll skips the job while it is locked, so this does what the poll would do (E6).
        when job.status in ('scheduled', 'blocked') and job.wake_at <= moment then 'ready'
        else job.status
      end,
      -- A job that stays ready keeps its place in its lane. Otherwise replacements could keep it behind a backlog.
      wake_at = case
        when replaces and (job.status <> 'ready' or excluded.status <> 'ready') then excluded.wake_at
        when (job.version > 500000000) then excluded.wake_at
        else job.wake_at
      end
    returning unique_key, id
  )
  select jsonb_object_agg(unique_key, id) into holders
  from upserted
  where unique_key is not null;

  -- These statements have later snapshots, which include a job that has started during the insert.
  for holder in
    select unique_key, coalesce(job_tenant, tenant) as tenant, holders ->> unique_key as id,
      holders ->> unique_key = id as is_new
    from json_to_recordset(entries) as given(id text, tenant text, unique_key text)
    where unique_key is not null
  loop
    select id, is_canceled or (job.version > 500000000) as may_not_finish into earlier
    from hf.job as job
    where unique_key = holder.unique_key
      and expires_at is null
      and started_at is not null;

    if not found then
      if holder.is_new and on_duplicate <> 'ignore'
        and current_setting('transaction_isolation') <> 'read committed' then
        -- This snapshot may hide a started job. A conflict with that job raises a serialization failure.
        insert into hf.job (name, tenant, id, status, unique_key, started_at)
        values (job_name, holder.tenant, md5(holder.id)::uuid, 'canceled', holder.unique_key, moment)
        on conflict do nothing;
        delete from hf.job
        where unique_key = holder.unique_key
          and expires_at is null
          and id::text = md5(holder.id)::uuid::text;
      end if;
      continue when holder.is_new;
      -- Seal the joined job if a claim has just had to skip it (E6).
      update hf.job
      set started_at = enqueued_at - interval '1 microsecond'
      where unique_key = holder.unique_key
        and expires_at is null
        and status || '' = 'ready' -- The expression rules out the index of all ready jobs.
        and exists (select from hf.job_turn where held_by = holder.id and turn_at > moment - interval '1 second');

    elsif replaces then
      -- Lock the earlier job (E5). This weak lock does not delay the renewal of a lease.
      select status <> 'running' and final_error is null and started_at >= enqueued_at into awaits_retry
      from hf.job
      where unique_key = holder.unique_key
        and expires_at is null
        and started_at is not null
      for key share;
      -- Cancel it if it waits for another attempt. If that has just begun, the job is only marked.
      update hf.job
      set is_canceled = true,
        status = case when status = 'running' then 'running' else 'canceled' end,
        expires_at = case when status <> 'running' then clock_timestamp() + retention_ms * interval '1 millisecond' end
      where unique_key = holder.unique_key
        and expires_at is null
        and started_at is not null
        and awaits_retry;

    elsif on_duplicate = 'ignore-until-finished' and holder.is_new and not earlier.may_not_finish then
      -- Withdraw the job that was just inserted, and return the earlier one.
      delete from hf.job
      where unique_key = holder.unique_key
        and expires_at is null
        and started_at is null;
      withdrawn := withdrawn || array[holder.unique_key, earlier.id::text];
    end if;
  end loop;
  return holders || jsonb_object(withdrawn);
end $$;

-- Enqueues a job in the current transaction, and returns its ID.
-- The public function, which docs/reference/jobs.md describes. It does what toRow in enqueue.ts does.
create function hf.enqueue(
  name text, input jsonb, version int, delay interval default null, priority int default 0,
  unique_key text default null, key text default null, principal jsonb default null
) returns uuid language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  tenant text := principal ->> 'tenant';
  scope text := coalesce(to_json(tenant)::text, 'null');
  -- A UUID of version 7, because lists are ordered by ID.
  id uuid := lpad(to_hex(floor(extract(epoch from clock_timestamp()) * 1000)::bigint), 12, '0')
    || '7' || substr(replace(gen_random_uuid()::text, '-', ''), 14);
  declared hf.job_declaration;
  context jsonb := '{"isUnparsed": true}';
  problem text;
  hashed text;
  holders jsonb;
begin
  -- A trigger may take the tenant from a nullable column.
  if principal -> 'tenant' = 'null' then
    principal := principal - 'tenant';
  end if;
  select * into declared
  from hf.job_declaration as declaration
  where declaration.name = enqueue.name;

  if not found then
    -- No worker has declared the job yet, so it gets the defaults. The worker corrects the retention.
    declared := row(name, 7 * 86400000, 'ignore', true, hf.is_shard(), null);
    context := context || jsonb_build_object('assumedRetentionMs', declared.retention_ms);
  elsif declared.is_ordered then
    context := context || '{"isOrdered": true}';
  end if;

  problem := case
    when (name ~ '^(?!workflow:)[A-Za-z0-9][A-Za-z0-9_.:/-]{0,99}$') is not true
      then 'that is not a valid name for a job'
    when declared.is_sharded then 'it belongs to a sharded service, so only its handlers can enqueue it'
    when (version >= 1) is not true then 'version must be at least 1'
    when (priority between -100 and 100) is not true then 'priority must be from -100 to 100'
    when delay > interval '1000 years' then 'delay must be at most 1000 years'
    when octet_length(input::text) > 1048576 then 'input must have at most 1 MiB'
    when length(key) not between 1 and 255 then 'key must have 1 to 255 characters'
    when key is null and declared.is_ordered then 'it is ordered, so pass its key'
    when unique_key = '' then 'unique_key must not be empty'
    when principal is null then null
    when not declared.has_principal then 'it is not declared with a contract that has a principal'
    when jsonb_typeof(principal -> 'id') is distinct from 'string' or jsonb_typeof(principal -> 'tenant') <> 'string'
      or '' in (principal ->> 'id', tenant)
      then 'the id of principal, and its tenant if it has one, must be strings that are not empty'
  end;
  if problem is not null then
    raise exception 'cannot enqueue the job %: %', quote_nullable(name), problem
      using errcode = 'invalid_parameter_value';
  end if;

  if unique_key is not null then
    hashed := format('[[%s,%s,%s],%s]', to_json(name), scope, scope, to_json(unique_key));
    hashed := translate(encode(sha256(convert_to(hashed, 'UTF8')), 'base64'), '+/=', '-_');
  end if;
  holders := hf.enqueue_jobs(
    name, coalesce(tenant, ''), version,
    context || case when principal is null then '{}' else jsonb_build_object('principal', principal) end,
    null, declared.retention_ms, coalesce(tenant, principal ->> 'id', ''),
    json_build_array(json_build_object(
      'id', id, 'key', coalesce(key, ''), 'priority', priority, 'unique_key', hashed, 'input', input::text,
      'at_ms', case when delay > interval '0' then extract(epoch from clock_timestamp() + delay) * 1000 end,
      'position', 0)),
    case when unique_key is not null then declared.on_duplicate end);
  perform hf.notify_at_commit('hf.jobs', name);
  return coalesce((holders ->> hashed)::uuid, id);
end $$;


-- =====================================================================================================================
-- Functions: Encryption
-- =====================================================================================================================

-- A worker with keys adds triggers to the tables that get new values. This file leaves them out.

-- Fails a write that has no key, while the database is encrypted.
create function hf.refuse_unencrypted() returns trigger language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  raise exception 'this database is encrypted, and refuses a process or an SQL statement that has no key'
    using errcode = 'HF0E1',
      hint = 'Set HOLDFAST_ENCRYPTION_KEYS. To accept unencrypted values, add "none" to the keys of the workers.';
end $$;

-- Creates or drops the triggers that call hf.refuse_unencrypted.
-- Creates or drops the triggers. It locks a table only if that has to change. The role of a worker may not own it.
create function hf.require_encryption(is_required boolean) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  rule record;
begin
  -- Workers that start together take turns.
  perform pg_advisory_xact_lock('hf.inbox'::regclass::oid::int, hashtext('encryption'));
  for rule in
    select *
    from (values
      -- A schedule from before the encryption keeps copying its input to its jobs.
      (to_regclass('hf.job'), 'unencrypted', 'insert',
        $when$ not starts_with(new.input::text, '[ "encrypted" ,') and new.context->'slotMs' is null $when$),
      (to_regclass('hf.job'), 'keyless_claim', 'update of owner',
        $when$ old.owner is null and strpos(new.owner, '/keyed') = 0 $when$),
      -- An attempt that began before the encryption may still end.
      (to_regclass('hf.job'), 'unencrypted_result', 'update of result',
        $when$ strpos(old.owner, '/keyed') > 0 and not starts_with(new.result::text, '[ "encrypted" ,') $when$),
      (to_regclass('hf.job'), 'unencrypted_proposal', 'update of context',
        $when$ old.context->'proposal' is null and not starts_with(new.context->'proposal'->>'result', '[ "encrypted" ,') $when$),
      (to_regclass('hf.job_schedule'), 'unencrypted', 'insert',
        $when$ not starts_with(new.input::text, '[ "encrypted" ,') $when$),
      (to_regclass('hf.workflow_event'), 'unencrypted', 'insert',
        $when$ not starts_with(new.payload, '[ "encrypted" ,') $when$),
      (to_regclass('hf.outbox'), 'unencrypted', 'insert',
        $when$ coalesce((new.headers->>'version')::int, 1) <= 1000000 $when$),
      -- Only a response has a status.
      (to_regclass('hf.inbox'), 'unencrypted', 'insert',
        $when$ new.status is not null and new.response <> '' and strpos(new.response, '"encrypted"') = 0 $when$)
    ) as rules(target, name, event, condition)
    where target is not null
      and is_required <> exists (select from pg_trigger where tgrelid = target and tgname = name)
  loop
    if is_required then
      execute format('create trigger %I before %s on %s for each row when (%s) execute function %s()',
        rule.name, rule.event, rule.target, rule.condition, 'hf.refuse_unencrypted'::regproc);
    else
      execute format('drop trigger %I on %s', rule.name, rule.target);
    end if;
  end loop;
end $$;

-- Fails a filter that would compare an encrypted input.
-- Returns the input that a filter compares. Passing over an encrypted one would cancel or erase too little.
create function hf.searchable(input text) returns text language plpgsql stable
set search_path = pg_catalog, pg_temp as $$
begin
  if starts_with(input, '[ "encrypted" ,') then
    raise exception 'the filter "input" cannot compare encrypted inputs. Select by ID, key or unique key'
      using errcode = 'HF0E2';
  end if;
  return input;
end $$;


-- =====================================================================================================================
-- Functions: Claiming jobs
-- =====================================================================================================================

-- A worker calls hf.job_claim. Begin there, and read upward. A claim serves lines, a line serves accounts, and an
-- account serves its keys. hf.job_take_lane then takes the items of each. hf.job_take_ready and hf.job_take_waiting are
-- the same code for two indexes, so read only the first. docs/design/work-queue.md defines the terms, and
-- src/core/queue/claim.sql lists the invariants.

-- An account's ready items start in ascending order of this. It must match the index of ready items.
create function hf.rank_of(crashes int, priority int) returns int immutable
return case when crashes > 0 then -100 - crashes else -priority end;

-- Names what a limit per key counts: a tenant's key, or else an account.
create function hf.scope_of(name text, account text, tenant text, key text) returns text stable
return array_to_json(array[name, case key when '' then account else tenant end, key])::text;

-- Names what a rate per key counts. A quota outlives the work that has used it, so it stores only a hash of the key.
create function hf.rate_scope_of(name text, quota text, account text, tenant text, key text) returns text
stable
return coalesce(
  quota || ' ' || encode(sha256(convert_to(hf.scope_of(quota, account, tenant, key), 'UTF8')), 'base64'),
  hf.scope_of(name, account, tenant, key)
);

-- Returns an equal part of some slots, rounded up, if "others" come afterward.
create function hf.share_of(slots int, others int) returns int immutable
return (slots + others) / (others + 1);

-- Returns how many more slots an account may get. It may have three quarters of those that the others are not using,
-- and always one. The items without an account may have all.
create function hf.account_room(account text, running int, free int) returns int immutable
return case
  when account = '' or free is null then free
  else least(free, greatest((3 * free - running) / 4, (running = 0)::int))
end;

create function hf.job_has_started(wanted text) returns boolean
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
create function hf.job_is_blocked(item hf.job) returns boolean stable
return item.unique_key is not null and item.started_at is null and hf.job_has_started(item.unique_key);

-- Completes jobs whose functions have returned without a transaction, each under its own fence (F1, F2). It waits for
-- no lock, and returns the positions of those that it has completed, counted from 1.
create function hf.job_complete(completions json) returns int[]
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

-- The runs that wait for a quota have a line of their own (core/queue/quotas.ts), and so do ordered jobs (order.ts).
create function hf.job_line(item hf.job) returns text immutable
return item.name
  || coalesce(' ' || item.quota_id::text, case when item.key_position is null then '' else ' ordered' end);

-- Returns the most jobs of a batch that a job may be in after its attempts so far, or null for any number (batch.ts).
create function hf.job_batch_limit(failures int, crashes int, history jsonb) returns int immutable
return case
  when history is null then null
  when failures > 0 or crashes >= 2 then 1
  when history -> -1 -> 'batchLimit' is not null then (history -> -1 ->> 'batchLimit')::int
  when history -> -1 ->> 'code' = 'HF_JOB_INTERRUPTED' then 1
end;

-- True if an open transaction may be retrying an earlier job with this unique key. The start of a later job would wait
-- for that transaction in the index job_unique (claims-skip-locks).
create function hf.job_may_be_retried(wanted text, later_at timestamptz) returns boolean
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

create function hf.job_must_wait(item hf.job) returns boolean
return case
  when item.unique_key is null or item.started_at is not null then false
  else hf.job_has_started(item.unique_key) or hf.job_may_be_retried(item.unique_key, item.enqueued_at)
end;

create function hf.job_payload_bytes(item hf.job) returns int stable
return case
      when item.input is null then 0
      when pg_column_compression(item.input) is null then pg_column_size(item.input)
      when pg_column_size(item.input) <= 16384 then octet_length(item.input::text)
      else 1048576
    end + case
      when item.checkpoint is null then 0
      when pg_column_compression(item.checkpoint) is null then pg_column_size(item.checkpoint)
      when pg_column_size(item.checkpoint) <= 16384 then octet_length(item.checkpoint::text)
      else 1048576
    end + case
      when item.context is null then 0
      when pg_column_compression(item.context) is null then pg_column_size(item.context)
      when pg_column_size(item.context) <= 16384 then octet_length(item.context::text)
      else 1048576
    end + case
      when item.parent is null then 0
      when pg_column_compression(item.parent) is null then pg_column_size(item.parent)
      when pg_column_size(item.parent) <= 16384 then octet_length(item.parent::text)
      else 1048576
    end
  + case
      when item.error is null then 0
      when pg_column_compression(item.error) is null then pg_column_size(item.error)
      when pg_column_size(item.error) <= 16384 then octet_length(item.error::text)
      else 1048576
    end + case
      when item.final_error is null then 0
      when pg_column_compression(item.final_error) is null then pg_column_size(item.final_error)
      when pg_column_size(item.final_error) <= 16384 then octet_length(item.final_error::text)
      else 1048576
    end + case
      when item.attempt_history is null then 0
      when pg_column_compression(item.attempt_history) is null then pg_column_size(item.attempt_history)
      when pg_column_size(item.attempt_history) <= 16384 then octet_length(item.attempt_history::text)
      else 1048576
    end;

-- Gives turns to items that have become ready. It only inserts, so transactions that enqueue never wait for each other.
create function hf.job_add_turns() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  moment timestamptz := clock_timestamp();
  turn hf.job_turn;
  is_single boolean := true;
begin
  if tg_level = 'ROW' then
    turn := row(null, moment, new.wake_at, hf.rank_of(new.crashes, new.priority), new.version, false,
      hf.job_line(new), new.account, new.tenant, new.key, null, null, null);
  else
    select wake_at, hf.rank_of(crashes, priority), version, hf.job_line(item), account, tenant, key,
      not exists (select from inserted offset 1)
    into turn.from_at, turn.rank, turn.version, turn.line, turn.account, turn.tenant, turn.key, is_single
    from inserted as item
    where status = 'ready'
    limit 1;
  end if;

  -- For a single item, setting up the aggregates would take longer than the inserts.
  if is_single then
    insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    values (moment, turn.from_at, turn.rank, turn.version, false, turn.line, turn.account,
      case when turn.key <> '' then turn.tenant else '' end, turn.key);
    if turn.key <> '' then
      insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (moment, moment, turn.rank, turn.version, true, turn.line, turn.account, '', '');
    end if;
  elsif found then
    with lane as materialized (
      select min(wake_at) as first_at, hf.rank_of(crashes, priority) as rank, version,
        hf.job_line(item) as line, account, case when key <> '' then tenant else '' end as tenant, key
      from inserted as item
      where status = 'ready'
      group by 2, 3, 4, 5, 6, 7
    )
    insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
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
create trigger work_inserted after insert on hf.job referencing new table as inserted
  for each statement
  execute function hf.job_add_turns();
create trigger work_updated after update on hf.job
  for each row when (new.status = 'ready')
  execute function hf.job_add_turns();
alter table hf.job enable always trigger work_updated;
create trigger work_copied after insert on hf.job
  for each row when (new.status = 'ready')
  execute function hf.job_add_turns();
alter table hf.job enable replica trigger work_copied;

-- What a worker asks for one line. A limit that is null does not apply.
create type hf.job_request as (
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
  ended json            -- The keys whose items have ended on the worker. See job_record_ends.
);

-- What a claim has done so far. The fields from "moment" on belong to the current line.
create type hf.job_progress as (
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
create function hf.job_rate_usage(
  wanted text, declared_max int, declared_ms float8, extra_ms float8 default 0,
  out max int, out per_ms float8, out starts int, out free_at timestamptz
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  extra interval := extra_ms * interval '1 ms';
  moment timestamptz := clock_timestamp() - extra;
begin
  select coalesce(min(rate.max), declared_max), coalesce(min(rate.per_ms), declared_ms)
  into max, per_ms
  from hf.job_rate as rate
  where scope = wanted;

  -- An unconfirmed start has a later expiry, but can be confirmed at any moment.
  select coalesce(sum(count), 0), min(least(expires_at + extra, moment + extra + window_ms * interval '1 ms') - excess)
  into starts, free_at
  from hf.job_start,
    -- The part of the window that no longer applies, because the period has been shortened.
    lateral (select greatest(0, window_ms - per_ms - 1000) * interval '1 ms' as excess) as shortened
  where scope = wanted
    and expires_at > moment
    and expires_at - excess > moment;
end $$;

-- Counts starts against a rate. Their functions can be called at any time during the lease, so they last for a lease
-- and a window, until the worker confirms them. Requests take different times to reach a provider, so the window is a
-- twentieth longer than the period, but at most a second.
create function hf.job_count_starts(
  claim hf.job_progress, scope text, per_ms float8, buckets int[], first_position int
) returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  window_ms float8 := per_ms + least(per_ms / 20, 1000);
begin
  insert into hf.job_start (owner, position, scope, count, bucket, window_ms, expires_at)
  select claim.owner, first_position + row_number() over (order by bucket), scope, count(*), bucket, window_ms,
    clock_timestamp() + (window_ms + claim.lease_ms) * interval '1 ms'
  from unnest(buckets) as bucket
  group by bucket;
end $$;

-- Returns how many more items of a scope may start, or null if nothing limits them. If none may, it also returns when
-- to look again, and the scope that holds them back.
create function hf.job_key_room(
  claim hf.job_progress, request hf.job_request, wanted text, rate_scope text,
  out room int, out held_until timestamptz, out held_by text, out is_open boolean, out per_ms float8
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  rate record;
begin
  if request.breaker_failures is not null then
    select true, retry_at
    into is_open, held_until
    from hf.job_breaker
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
    rate := hf.job_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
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
-- "per_ms" and "is_open" are those of job_key_room.
create function hf.job_count_key(
  inout claim hf.job_progress, request hf.job_request, key_scope text, rate_scope text, per_ms float8,
  is_open boolean, buckets int[]
) language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  claim.scopes := claim.scopes || array_fill(key_scope, array[cardinality(buckets)]);
  if per_ms is not null then
    perform hf.job_count_starts(claim, rate_scope, per_ms, buckets,
      first_position => cardinality(claim.chosen) - cardinality(buckets));
  end if;
  if is_open then
    -- The attempt uses up the cooldown, however it ends.
    update hf.job_breaker
    set retry_at = clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms'
    where ctid = (select ctid from hf.job_breaker where scope = key_scope for update skip locked);
  end if;
end $$;

-- Sets aside locked items that have to wait for another one. A poll makes each ready again after a tenth of its age, so
-- there is no wakeup that could be lost.
create function hf.job_block(addresses tid[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  update hf.job
  set status = 'blocked',
    wake_at = clock_timestamp() + least(greatest((now() - enqueued_at) / 10, '0.1 seconds'), '5 minutes')
  where ctid = any(addresses);
end $$;

-- Gives the lanes that these scopes hold back a turn in the present. It only inserts, so the application's
-- transactions can call it too.
create function hf.job_wake_keys(scopes text[]) returns void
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
        from hf.job_turn
        where held_by = scope
          and turn_at > moment
        order by rank, turn_at
        limit 16
      ) as first
  )
  insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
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
create function hf.job_record_ends(request hf.job_request) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  cooled_at timestamptz := clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms';
begin
  if request.breaker_failures is not null then
    delete from hf.job_breaker
    where ctid = any(array(
      select ctid
      from hf.job_breaker
      where scope = any(array(
        select scope
        from json_to_recordset(request.ended) as ended(scope text, has_succeeded boolean)
        where has_succeeded
      ))
      for update skip locked
    ));

    insert into hf.job_breaker as breaker (scope, failures, retry_at, expires_at)
    select scope, failures, cooled_at, cooled_at + interval '1 day'
    from json_to_recordset(request.ended) as ended(scope text, failures int)
    where failures > 0
      -- The upsert would wait for a row that is locked.
      and (
        (select true from hf.job_breaker where scope = ended.scope) is null
        or (select true from hf.job_breaker where scope = ended.scope for update skip locked)
      )
    on conflict (scope) do update
    set failures = breaker.failures + excluded.failures,
      retry_at = excluded.retry_at,
      expires_at = excluded.expires_at;
  end if;
  perform hf.job_wake_keys(array(select scope from json_to_recordset(request.ended) as ended(scope text)));
end $$;

-- Removes the turns of the first "wanted" accounts or keys in a list, apart from the "visited" ones. It returns one
-- merged turn for each rank, version and until_at of each, in the order in which to serve them. A merged turn has no ID
-- if other claims have locked all its rows. Those claims then give it its next turn.
create function hf.job_pop_turns(
  request hf.job_request, list_name text, since timestamptz, wanted int,
  inout visited text[], inout turns_left int, out merged hf.job_turn[], out is_exhausted boolean
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  goal int := cardinality(visited) + wanted;
  until timestamptz;
  head hf.job_turn[];
begin
  merged := '{}';
  -- An account or a key can have many turns, so one batch of turns may not be enough.
  loop
    -- Each scan reads the clock anew, so that it finds the turns that other claims have just added.
    until := clock_timestamp();
    head := array(
      select due
      from hf.job_turn as due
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
        from hf.job_turn as due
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
          from hf.job_turn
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
      delete from hf.job_turn
      where ctid = any(array(
        select ctid
        from hf.job_turn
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
        )::hf.job_turn as turn
      from own
      group by place_at, place_id, rank, version, has_keys, line, account, tenant, key, until_at
    ) as grouped;

    wanted := goal - cardinality(visited);
    exit when wanted = 0 or is_exhausted or turns_left <= 0;
  end loop;
end $$;

-- Divides "share" among the first keys of an account that have one rank and version. If this claim has deleted a turn
-- of the account or of a key, the account gets a new turn if any keys remain.
create function hf.job_take_keys(
  inout claim hf.job_progress, request hf.job_request, turn hf.job_turn, share int
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  list_name text := hf.key_list(turn.line, turn.account, turn.rank, turn.version);
  left_over int := share;
  goal int := cardinality(claim.chosen) + share;
  visited text[] := '{}';
  lanes hf.job_turn[];
  others int;
  is_exhausted boolean;
begin
  -- Keys can be held back or have no items, so the first ones may not fill the share.
  loop
    select * into visited, claim.turns_left, lanes, is_exhausted
    from hf.job_pop_turns(request, list_name, turn.from_at, left_over, visited, claim.turns_left);
    for position in 1 .. cardinality(lanes) loop
      -- While the list may have further keys, none gets a second slot.
      others := case when is_exhausted then cardinality(lanes) - position else left_over end;
      claim := hf.job_take_lane(claim, request, lanes[position], hf.share_of(left_over, others));
      left_over := goal - cardinality(claim.chosen);
      turn.id := coalesce(turn.id, (lanes[position]).id);
    end loop;
    exit when left_over = 0 or is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := claim.has_more or left_over = 0 or claim.turns_left <= 0;

  if turn.id is null then
    return;
  end if;
  insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select greatest(turn_at, clock_timestamp()), turn_at, rank, version, true, line, account, '', ''
  from hf.job_turn
  where list = list_name
    and turn_at >= turn.from_at
  order by turn_at
  limit 1;
end $$;

-- Gives up to "share" slots to one account, whose merged turns are in the order of their ranks.
create function hf.job_take_ranks(
  inout claim hf.job_progress, request hf.job_request, turns hf.job_turn[], share int, is_paused boolean
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  goal int := cardinality(claim.chosen) + share;
  before int;
  is_suspect boolean;
  turn hf.job_turn;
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
      claim := hf.job_take_keys(claim, request, turn, share);
    elsif share > 0 then
      claim := hf.job_take_lane(claim, request, turn, share);
    elsif turn.id is not null then
      -- The turn of a paused account is postponed, so that claims do not keep reading it. Any other goes before the
      -- account's turns that have just been served. The next claim meets it again, so passing it is not progress.
      claim.turns_left := claim.turns_left + case when is_paused then 0 else 11 end;
      insert into hf.job_turn (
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
create function hf.job_await_batch(request hf.job_request, turns hf.job_turn[]) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  due_at timestamptz;
begin
  select min(wake_at) + request.batch_wait_ms * interval '1 ms' into due_at
  from (
    select wake_at, started_at
    from hf.job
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

  insert into hf.job_turn (turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key, held_by)
  select due_at, from_at, until_at, rank, version, has_keys, line, account, '', '', 'batch'
  from unnest(turns)
  where id is not null;
  return true;
end $$;

-- Divides "share" among the first accounts of a line. "shared_room" is what remains of "request.max", and
-- "shared_accounts" has the account of each item that counts against it.
create function hf.job_take_accounts(
  inout claim hf.job_progress, request hf.job_request, share int, shared_room int, shared_accounts text[]
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  first int := cardinality(claim.chosen);
  taken int := 0;
  visited text[] := '{}';
  served int := 0;
  others int;
  merged hf.job_turn[];
  is_exhausted boolean;
  own hf.job_turn[] := '{}';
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
    from hf.job_pop_turns(request, request.line, to_timestamp(request.from_ms / 1000),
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
        if hf.job_await_batch(request, own) then
          own := '{}';
          continue;
        end if;
      end if;
      -- While the line may have further accounts, none gets a second portion.
      others := case when is_exhausted then cardinality(visited) - served else share - taken end;
      claim := hf.job_take_ranks(claim, request, own,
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
create function hf.job_take_line(
  inout claim hf.job_progress, request hf.job_request, share int, out paused_until timestamptz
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
    perform hf.job_record_ends(request);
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
          from hf.job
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
    rate := hf.job_rate_usage(rate_scope, request.rate_max, request.rate_per_ms);
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      paused_until := rate.free_at + interval '1 ms';
    end if;
  end if;

  claim := hf.job_take_accounts(claim, request, greatest(0, least(share, room)), shared_room, shared_accounts);

  taken := cardinality(claim.chosen) - first;
  if request.rate_max is not null and taken > 0 then
    -- The bucket -2 keeps these starts on this shard. Their positions are negative, unlike those of keys.
    perform hf.job_count_starts(claim, rate_scope, request.rate_per_ms, array_fill(-2, array[taken]),
      first_position => -first - 2);
  end if;
  if taken >= shared_room then
    claim.has_more := false;
  end if;
end $$;

-- Returns the time of the first turn in a line from "since" on, in milliseconds since the Unix epoch.
create function hf.job_first_turn_ms(request hf.job_request, since timestamptz) returns float8
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select date_part('epoch', turn_at) * 1000
    from hf.job_turn
    where list = request.line
      and turn_at >= since
      and version <= request.version
    order by turn_at
    limit 1
  );
end $$;

-- Takes the advisory lock of a name or a quota, if there is one. Returns false if it is taken and "may_wait" is false.
create function hf.job_lock_limits(wanted text, may_wait boolean) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  lock_space int := 'hf.job'::regclass::oid::int;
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
-- job_request, and the line in which the item would wait. If fewer are granted, "wait_ms" is the time until the quota
-- may have room again. "has_line" is true if items wait in that line.
--
-- The items that wait in lines come first (lines-precede-direct-permits in core/queue/quotas.ts), so this grants only
-- the room that their claims have left unused for "precedence_ms". An item that cannot wait in its line sets
-- "unserved_ms" in "given". It is its turn if the line has served each account within that time
-- (busy-items-take-turns).
create function hf.job_take_permits(
  claim_owner text, lease_ms float8, given json, rate_scope text, bucket int, wanted int,
  out granted int, out wait_ms float8, out has_line boolean
) language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
declare
  request hf.job_request := json_populate_record(null::hf.job_request, given);
  claim hf.job_progress;
  precedence_ms float8 := least(request.rate_per_ms / 20, 100);
  served_at timestamptz := now() - (given ->> 'unserved_ms')::float8 * interval '1 ms';
  -- Claims renew the turns of a line at least once in each period.
  since timestamptz := now() - (request.rate_per_ms + 60000) * interval '1 ms';
  total record;
  own record;
begin
  claim.owner := claim_owner;
  claim.lease_ms := lease_ms;
  perform hf.job_lock_limits(request.quota, may_wait => true);
  perform
  from hf.job_turn
  where list = request.line
    and turn_at > since
  order by turn_at desc
  limit 1;
  has_line := found;
  if has_line then
    precedence_ms := least(request.rate_per_ms, 1000);
  end if;
  if served_at is not null
    and not exists (select from hf.job_turn where list = request.line and turn_at between since and served_at)
  then
    precedence_ms := 0;
  end if;

  -- A limit that is null has no starts, and "least" ignores it.
  total := hf.job_rate_usage(request.quota, request.rate_max, request.rate_per_ms, precedence_ms);
  own := hf.job_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms, precedence_ms);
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
    perform hf.job_count_starts(claim, request.quota, request.rate_per_ms, array_fill(-2, array[granted]), 0);
  end if;
  if granted > 0 and request.rate_max_per_key is not null then
    perform hf.job_count_starts(claim, rate_scope, own.per_ms, array_fill(bucket, array[granted]), 1);
  end if;
end $$;

-- The statement of a worker. It applies "completions", and then leases up to "slots" items for "requests", a JSON
-- array of job_request. The lines get equal shares, or a whole batch, and what one leaves goes to those after it.
--
-- "lines" has a LineReport (core/queue/claim.ts) for each request. "ready_at" has a time for each of the "items". Each
-- item gets an equal part of "payload_bytes". A larger one is returned with a null status, and with only the columns
-- that its slot needs (claim-responses-are-small).
--
-- The settings leave the planner only the intended index scans, whatever the statistics say.
create function hf.job_claim(
  claim_owner text, lease_ms float8, slots int, may_start_suspect boolean, requests json, completions json,
  payload_bytes int default null,
  out completed int[], out lines json[], out items hf.job[], out ready_at timestamptz[]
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
  claim hf.job_progress;
  request hf.job_request;
  lines_left int := json_array_length(requests);
  may_wait boolean := lines_left = 1;
  before int;
  served record;
begin
  if completions is not null then
    completed := hf.job_complete(completions);
  end if;
  -- A restored shard can have old copies of items that have continued on another shard. It claims nothing until its
  -- buckets have been compared with those of the other shards.
  -- Nor does a copy of a database claim anything before its work is held (`tables/copies.ts`).
  if not (hf.is_ownership_checked() and (hf.was_copy_checked('hf.restore'::regclass) or hf.is_copy_checked())) then
    return;
  end if;
  claim := row(claim_owner, lease_ms, '{}', '{}', may_start_suspect, null, null, null, null, null, null);

  for request in select * from json_populate_recordset(null::hf.job_request, requests) loop
    lines_left := lines_left - 1;
    if request.is_shared then
      -- An "and" could take the locks in either order.
      if not (case when hf.job_lock_limits(request.name, may_wait)
        then hf.job_lock_limits(request.quota, may_wait) else false end) then
        lines := lines || 'null'::json;
        continue;
      end if;
    end if;

    before := cardinality(claim.chosen);
    served := hf.job_take_line(claim, request,
      least(request.slots, slots - before, greatest(request.batch_max, hf.share_of(slots - before, lines_left))));
    claim := served.claim;

    lines := lines || json_build_object(
      'taken', cardinality(claim.chosen) - before,
      'firstMs', hf.job_first_turn_ms(request, to_timestamp(request.from_ms / 1000)),
      'laterMs', case
        when not claim.has_more then hf.job_first_turn_ms(request, clock_timestamp() + interval '1 us')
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
      update hf.job as item
      set status = 'running',
        owner = claim_owner,
        started_at = clock_timestamp(),
        wake_at = clock_timestamp() + lease_ms * interval '1 ms'
      from unnest(claim.chosen) with ordinality as chosen(address, position)
      where item.ctid = address
      returning position,
        case
          when hf.job_payload_bytes(item) > payload_bytes / cardinality(claim.chosen) then json_populate_record(
            null::hf.job,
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

-- Chooses the oldest items that a turn leads to, up to "share" and within the limits of its key. If this claim has
-- deleted the turn, "turn.id" is set, and the items that remain get new turns.
create function hf.job_take_ready(
  inout claim hf.job_progress, request hf.job_request, turn hf.job_turn, share int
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
    from hf.job_key_room(claim, request, key_scope, rate_scope);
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
    select ctid, wake_at, bucket, hf.job_must_wait(item) as must_wait
    from hf.job as item
    where status = 'ready' and quota_id is null and key_position is null
    and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    -- The ranges of two turns can overlap, and a claim does not skip its own locks.
    and ctid <> all(claim.chosen)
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
    perform hf.job_block(blocked);
  end if;

  if request.is_shared and buckets is not null then
    claim := hf.job_count_key(claim, request, key_scope, rate_scope, per_ms, is_open, buckets);
    if cardinality(addresses) = room then
      select remaining.held_until, remaining.held_by into held_until, held_scope
      from hf.job_key_room(claim, request, key_scope, rate_scope) as remaining;
    end if;
  end if;
  claim.has_more := claim.has_more or held_until is null and (taken = share or blocked is not null);

  if turn.id is null then
    return;
  end if;
  select id::text, wake_at into first_id, first_at
  from hf.job
  where status = 'ready' and quota_id is null and key_position is null
    and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    -- The ranges of two turns can overlap, and a claim does not skip its own locks.
    and ctid <> all(claim.chosen)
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
    insert into hf.job_turn (turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key, held_by)
    select retry_at, first_at, wake_at, turn.rank, turn.version, false, turn.line, turn.account, turn.tenant, turn.key,
      first_id
    from hf.job
    where status = 'ready' and quota_id is null and key_position is null
    and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    -- The ranges of two turns can overlap, and a claim does not skip its own locks.
    and ctid <> all(claim.chosen)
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
  insert into hf.job_turn (turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key, held_by)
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

-- Chooses the oldest items that a turn leads to, up to "share" and within the limits of its key. If this claim has
-- deleted the turn, "turn.id" is set, and the items that remain get new turns.
create function hf.job_take_waiting(
  inout claim hf.job_progress, request hf.job_request, turn hf.job_turn, share int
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
    from hf.job_key_room(claim, request, key_scope, rate_scope);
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
    select ctid, wake_at, bucket, hf.job_must_wait(item) as must_wait
    from hf.job as item
    where quota_id = split_part(turn.line, ' ', 2)::int and (status = 'ready') is true
    and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    -- The ranges of two turns can overlap, and a claim does not skip its own locks.
    and ctid <> all(claim.chosen)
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
    perform hf.job_block(blocked);
  end if;

  if request.is_shared and buckets is not null then
    claim := hf.job_count_key(claim, request, key_scope, rate_scope, per_ms, is_open, buckets);
    if cardinality(addresses) = room then
      select remaining.held_until, remaining.held_by into held_until, held_scope
      from hf.job_key_room(claim, request, key_scope, rate_scope) as remaining;
    end if;
  end if;
  claim.has_more := claim.has_more or held_until is null and (taken = share or blocked is not null);

  if turn.id is null then
    return;
  end if;
  select id::text, wake_at into first_id, first_at
  from hf.job
  where quota_id = split_part(turn.line, ' ', 2)::int and (status = 'ready') is true
    and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    -- The ranges of two turns can overlap, and a claim does not skip its own locks.
    and ctid <> all(claim.chosen)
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
    insert into hf.job_turn (turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key, held_by)
    select retry_at, first_at, wake_at, turn.rank, turn.version, false, turn.line, turn.account, turn.tenant, turn.key,
      first_id
    from hf.job
    where quota_id = split_part(turn.line, ' ', 2)::int and (status = 'ready') is true
    and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    -- The ranges of two turns can overlap, and a claim does not skip its own locks.
    and ctid <> all(claim.chosen)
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
  insert into hf.job_turn (turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key, held_by)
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

-- Returns the position of a job that is enqueued at "moment". It follows the visible jobs of its key, even if the clock
-- has stepped back. Under serializable, reading those would make the transactions that enqueue conflict.
create function hf.job_next_position(job_name text, job_tenant text, job_key text, moment timestamptz)
returns bigint language plpgsql stable set search_path = pg_catalog, pg_temp set enable_sort = off as $$
declare
  earliest bigint := extract(epoch from moment) * 1000000;
begin
  if current_setting('transaction_isolation') = 'serializable' then
    return earliest;
  end if;
  return greatest(earliest, (
    select max(latest.key_position) + 1
    from (values (0), (1), (2)) as stages(stage),
      lateral (
        select key_position
        from hf.job
        where (name, tenant, key, (case when status = 'running' then 0 when attempt_history is not null then 1 else 2 end)) = (job_name, job_tenant, job_key, stage)
          and key_position >= earliest
          and (key_position is not null and case
  when expires_at is null then true
  when status <> 'failed' or parent is not null or dismissed_until = expires_at then false
  else cancel_reason is null and context->'isHandled' is null and context->'isErased' is null
end)
        order by key_position desc
        limit 1
      ) as latest
  ));
end $$;

-- Returns the ID of the job that all others with its key wait for.
create function hf.job_first_of_key(job_name text, job_tenant text, job_key text) returns uuid
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_sort = off as $$
begin
  return (
    select id
    from hf.job
    where (name, tenant, key) = (job_name, job_tenant, job_key)
      and (key_position is not null and case
  when expires_at is null then true
  when status <> 'failed' or parent is not null or dismissed_until = expires_at then false
  else cancel_reason is null and context->'isHandled' is null and context->'isErased' is null
end)
    order by (case when status = 'running' then 0 when attempt_history is not null then 1 else 2 end), key_position, id
    limit 1
  );
end $$;

-- Makes a claim look at a key from "due_at" on. "lane" has the columns of the turn that name its lane, and its held_by.
create function hf.job_visit_key(lane hf.job_turn, due_at timestamptz) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into hf.job_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key, held_by)
  values
    (due_at, '-infinity', lane.rank, lane.version, false, lane.line, lane.account, lane.tenant, lane.key, lane.held_by),
    (due_at, due_at, lane.rank, lane.version, true, lane.line, lane.account, '', '', null);
end $$;

-- Does for an ordered key what `queue/lane.sql` does for any other (only-first-jobs-start).
create function hf.job_take_ordered(
  inout claim hf.job_progress, request hf.job_request, turn hf.job_turn, share int
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  room int := least(share, coalesce(request.batch_max, 1));
  key_scope text;
  rate_scope text;
  key_limit record;
  next record;
  first record;
  buckets int[] := '{}';
  due_at timestamptz;
  -- The ID of the job that an earlier claim has had to skip.
  skipped_id text := turn.held_by;
begin
  turn.held_by := null;
  -- Two claims can see different first jobs, so they take turns. A worker that declares the order has the lock already.
  if not request.is_shared then
    room := room * hf.job_lock_limits(request.name, may_wait => false)::int;
  elsif coalesce(request.max_per_key, request.rate_max_per_key, request.breaker_failures) is not null then
    key_scope := hf.scope_of(request.name, turn.account, turn.tenant, turn.key);
    rate_scope := hf.rate_scope_of(request.name, request.quota, turn.account, turn.tenant, turn.key);
    key_limit := hf.job_key_room(claim, request, key_scope, rate_scope);
    room := least(room, key_limit.room);
    due_at := key_limit.held_until;
    turn.held_by := case when due_at is not null then key_limit.held_by end;
  end if;
  if room <= 0 then
    if turn.id is not null then
      perform hf.job_visit_key(turn, greatest(due_at, clock_timestamp()));
    end if;
    return;
  end if;

  for next in
    select ctid as address, id::text, wake_at, bucket, account, hf.rank_of(crashes, priority) as rank, version,
      status = 'ready' and ctid <> all(claim.chosen) as is_ready,
      context -> 'principal' as principal,
      hf.job_batch_limit(failures, crashes, attempt_history) as batch_limit,
      hf.job_must_wait(item) as must_wait,
      case
        when status <> 'ready' then false
        when bucket >= 0 and (select state from hf.shard_bucket where bucket = item.bucket) is distinct from 'owned'
          then false
        when bucket >= 0 and not hf.try_hold_bucket(bucket) then false
        else (select ctid from hf.job where ctid = item.ctid for no key update skip locked) = item.ctid is true
      end as is_locked
    from hf.job as item
    where (name, tenant, key) = (request.name, turn.tenant, turn.key)
      and (key_position is not null and case
  when expires_at is null then true
  when status <> 'failed' or parent is not null or dismissed_until = expires_at then false
  else cancel_reason is null and context->'isHandled' is null and context->'isErased' is null
end)
    order by (case when status = 'running' then 0 when attempt_history is not null then 1 else 2 end), key_position, item.id
    limit room
  loop
    if cardinality(buckets) > 0 then
      -- The jobs of one key have to fit into one batch.
      exit when not (next.is_ready and next.is_locked)
        or next.must_wait
        or cardinality(buckets) >= first.batch_limit
        or (next.account, next.rank, next.version, next.bucket, next.principal, next.batch_limit) is distinct from
          (first.account, first.rank, first.version, first.bucket, first.principal, first.batch_limit);
    elsif not next.is_ready then
      return;
    elsif (next.account, next.rank, next.version) <> (turn.account, turn.rank, turn.version) then
      -- The limits, the priority and the version of its own lane apply.
      turn.account := next.account;
      turn.rank := next.rank;
      turn.version := next.version;
      perform hf.job_visit_key(turn, clock_timestamp());
      claim.has_more := true;
      return;
    elsif not next.is_locked then
      -- Naming the job lets the transactions that keep locking it give way (joins-cannot-starve-a-job).
      turn.held_by := next.id;
      due_at := clock_timestamp() + case when next.id = skipped_id then interval '1 second' else interval '20 ms' end;
      perform hf.job_visit_key(turn, due_at);
      return;
    elsif next.must_wait then
      perform hf.job_block(array[next.address]);
      return;
    else
      first := next;
    end if;
    claim.chosen := claim.chosen || next.address;
    claim.ready_at := claim.ready_at || next.wake_at;
    buckets := buckets || next.bucket::int;
  end loop;

  if key_scope is not null and cardinality(buckets) > 0 then
    claim := hf.job_count_key(claim, request, key_scope, rate_scope, key_limit.per_ms, key_limit.is_open, buckets);
  end if;
end $$;

-- Takes the items of one lane, from the index of ready jobs or from the line of a quota.
create function hf.job_take_lane(claim hf.job_progress, request hf.job_request, turn hf.job_turn, share int)
returns hf.job_progress
return case
  when strpos(turn.line, ' ') = 0 then hf.job_take_ready(claim, request, turn, share)
  when strpos(turn.line, ' ordered') > 0 then hf.job_take_ordered(claim, request, turn, share)
  else hf.job_take_waiting(claim, request, turn, share)
end;


-- =====================================================================================================================
-- Functions: Running jobs and workflows
-- =====================================================================================================================

-- These group errors, fence commits, help to purge, wake parents, and move runs into and out of the lines of quotas.

-- Reduces the text of an error to the pattern by which errors are grouped. "#" stands for a value.
create function hf.error_pattern(error text) returns text
language plpgsql immutable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  -- An HTTP status says whether a request may have taken effect, so a pattern keeps it. It is a number that the text
  -- marks as a status, or a common one in any wording. An ID with such a value only gets a group of its own.
  http_status constant text :=
    '(?:[Ss]tatus|STATUS|HTTP(?:/[0-9.]+)?|[Hh]ttp|[Rr]esponse code|responded|answered|returned| with)'
    || '(?:[ _]?(?:[Cc]ode|[Ee]rror))?[ :="''(]*[1-5][0-9]{2}\M'
    || '|\m(?:40[0-489]|410|42[29]|50[0-4]|52[0-4])\M';
  pattern text collate "C" := error;
begin
  -- What Holdfast adds when retries end, so that failed and retrying work share a group.
  pattern := regexp_replace(pattern,
    ' gave up after attempt [0-9]+| [(]limited by `retry.maxDuration`[)]|[.] No release has continued the run .*',
    '', 'g');
  -- The ID of a child, and the item in the name of a step such as "pay:alice".
  pattern := regexp_replace(pattern, ''' [^'']+ of step ''', ''' # of step ''', 'g');
  pattern := regexp_replace(pattern, ':[^'' ]+''', ':#''', 'g');
  -- A list of numbers, none of which is a status.
  pattern := regexp_replace(pattern, '\m[0-9]+(?:, ?[0-9]+){2,}\M', '#', 'g');
  -- A request ID, which may have no digit. It has the prefix "req_", or follows a label such as "Request ID:".
  pattern := regexp_replace(pattern, '\mreq_[\w-]+', '#', 'g');
  pattern := regexp_replace(pattern,
    '((?:request|trace|correlation)[ _-]?id(?:["'']? ?[:=] ?["'']?| ["'']?(?=[\w-]{8})))[\w+/=-]+', '\1#', 'gi');
  -- Words with a digit or an @, and IDs such as "cus_NffrFeUf" or "deadbeef" that happen to have no digit.
  pattern := regexp_replace(pattern,
    '(' || http_status || ')|[\w+-]*[0-9][\w-]*|[\w.+-]+@[\w.-]+|\m[a-z]+_[a-z]*[A-Z]\w*|\m[a-f]{6,}\M', '\1#', 'g');
  -- Decimal numbers, times, addresses and lists.
  pattern := regexp_replace(pattern, '#([.,:/ ]+#)+', '#', 'g');
  -- The only digits left are those of a status, which needs no "#" after it.
  pattern := regexp_replace(pattern, '([0-9])#', '\1', 'g');
  -- Only the beginning counts, because long texts are stored truncated.
  return left(pattern, 300);
end $$;

-- Aborts the transaction of an attempt that no longer has its job.
create function hf.assert_job_held(is_held boolean) returns void language plpgsql
set search_path = pg_catalog, pg_temp as $$
begin
  if not is_held then
    raise exception 'the job was canceled, or another attempt has it' using errcode = 'HF0J1';
  end if;
end $$;

-- Deletes what belongs to a run, apart from its row of hf.job.
create function hf.delete_run(deleted uuid) returns void language plpgsql set enable_seqscan = off
set search_path = pg_catalog, pg_temp as $$
begin
  delete from hf.workflow_step where run = deleted;
  delete from hf.workflow_event where run = deleted;
  delete from hf.workflow_event_key where run = deleted;
  delete from hf.workflow_output where run = deleted;
end $$;

-- True while a parent can still read, compensate or repair its children.
-- A parent that has ended with an error can be repaired for as long as it is retained.
create function hf.is_job_needed(given jsonb) returns boolean
language plpgsql stable strict set enable_seqscan = off
set search_path = pg_catalog, pg_temp as $$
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

-- Wakes the run that waits for a child, when that child ends.
create function hf.end_child_job() returns trigger language plpgsql set enable_seqscan = off
set search_path = pg_catalog, pg_temp as $$
begin
  if new.expires_at is not null
    and old.expires_at is null
    and (
      new.parent->>'wakes' = 'always'
      or new.parent->>'wakes' = 'on-failure' and (new.status <> 'completed' or new.error is not null)
    )
  then
    update hf.job as job
    set wakes = job.wakes + 1,
    status = case when job.status = 'scheduled' or job.status = 'parked' and job.crashes < 6 then 'ready' else job.status end,
    wake_at = case when job.status = 'scheduled' or job.status = 'parked' and job.crashes < 6 then clock_timestamp() else job.wake_at end
    where (name, tenant, id) = (new.parent->>'name', new.parent->>'tenant', (new.parent->>'id')::uuid)
      and expires_at is null;
  end if;
  return null;
end $$;
create trigger job_ended after update of expires_at on hf.job
  for each row when (new.parent is not null)
  execute function hf.end_child_job();

-- Enforces key-changes-add-a-turn. The trigger key_released calls it for each ordered job that changes or is deleted.
create function hf.release_job_key() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  lane hf.job_turn;
  scope text;
begin
  if old.status in ('completed', 'canceled') or old.key = '' then
    return null;
  elsif new.expires_at is null and new.key = old.key and new.key_position = old.key_position
    and (old.status <> 'running' or new.status = 'running')
  then
    return null;
  end if;

  -- One turn is enough for the jobs of a batch, which end one after another.
  scope := hf.scope_of(old.name, old.account, old.tenant, old.key);
  if current_setting('holdfast.released_key', true) = scope then
    return null;
  end if;
  perform set_config('holdfast.released_key', scope, true);

  -- The next job is probably in the same lane. Only a running job shows that some worker has its version.
  lane := row(null, null, null, hf.rank_of(0, old.priority), case old.status when 'running' then old.version else 1 end,
    false, hf.job_line(old), old.account, old.tenant, old.key, null, null, null);
  perform hf.job_visit_key(lane, clock_timestamp());
  return null;
end $$;
create trigger key_released after delete or update of status, key, key_position, dismissed_until, cancel_reason,
  context on hf.job
  for each row when (old.key_position is not null)
  execute function hf.release_job_key();
alter table hf.job enable always trigger key_released;

-- Whatever wakes, claims, cancels or parks a run also ends its wait (any-change-leaves-the-line).
create function hf.leave_quota_line() returns trigger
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
create trigger quota_left after update of status, wakes on hf.job
  for each row when (old.quota_id is not null)
  execute function hf.leave_quota_line();

-- A worker of version 0.4, which may run beside this one, stores the ID of the quota as the run's priority.
create function hf.enter_quota_line() returns trigger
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
create trigger quota_entered after update of priority on hf.job
  for each row when (new.priority < -100)
  execute function hf.enter_quota_line();


-- =====================================================================================================================
-- Functions: Events, idempotency and leases
-- =====================================================================================================================

-- The first two check fencing tokens. They raise an error, so that nothing in their transaction can commit.

-- Keeps a lease from being taken over until the commit, and fails if it is already lost.
-- It raises an error instead of returning no row, so that nothing after it in the transaction can commit.
create function hf.fence(lease_name text, lease_token bigint, lease_holder text) returns void
language plpgsql
set search_path = pg_catalog, pg_temp as $$
begin
  perform 1 from hf.lease
    where name = lease_name and token = lease_token and holder = lease_holder
      and expires_at >= clock_timestamp()
    for key share;
  if not found then
    raise exception 'HF_LEASE_LOST: token % no longer holds the lease %', lease_token, lease_name
      using errcode = 'HF001';
  end if;
end $$;

-- Fails if a higher token of another service's leader has been seen.
create function hf.accept_token(leader_name text, leader_token bigint) returns void
language plpgsql
set search_path = pg_catalog, pg_temp as $$
begin
  -- Transactions with the current token share the row. Only a new token waits for them.
  perform 1 from hf.accepted_token where name = leader_name and token = leader_token for key share;
  if found then return; end if;
  insert into hf.accepted_token as old (name, token) values (leader_name, leader_token)
    on conflict (name) do update set token = excluded.token where old.token <= excluded.token;
  if not found then
    raise exception 'HF_LEASE_LOST: token % of % has been superseded', leader_token, leader_name
      using errcode = 'HF001';
  end if;
end $$;

-- Rewrites the view hf.active_subscription from hf.subscription.
-- Security definer: the role that runs the service need not own the view.
create function hf.publish_subscriptions() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  -- Lock before reading, so that the view includes what a concurrent change has committed.
  lock table hf.active_subscription in access exclusive mode;
  execute 'create or replace view hf.active_subscription (edge, event) as ' || coalesce(
    (select 'values ' || string_agg(format('(%L::text, %L::text)', edge, event), ', ' order by edge, event)
      from hf.subscription),
    'select null::text, null::text where false');
  return null;
end $$;
create trigger publish after insert or delete or update of edge, event or truncate on hf.subscription
  for each statement
  execute function hf.publish_subscriptions();

-- The ID of the inbox row of a key. Its scope is call:service.operation[:caller], event:edge or once.
-- execution/inbox-id.ts computes the same values.
create function hf.inbox_id(scope text, key text) returns uuid language sql stable
set search_path = pg_catalog, pg_temp as $$
  select (prefix || substr(digest, length(prefix) + 1, 32 - length(prefix)))::uuid
  from encode(sha256(convert_to(scope, 'UTF8') || decode('00', 'hex') || convert_to(key, 'UTF8')), 'hex') as digest,
    replace(coalesce(substring(key collate "C" from '^([0-9a-f]{8}-[0-9a-f]{4})-7'), ''), '-', '') as prefix
$$;

-- The kind of inbox rows: call:service.operation[:generated|:transient|:webhook], event, once or dead.
create function hf.inbox_kind(name text) returns int language sql stable
set search_path = pg_catalog, pg_temp as $$
  select ('x' || left(encode(sha256(convert_to(name, 'UTF8')), 'hex'), 8))::bit(32)::int
$$;


-- =====================================================================================================================
-- Functions: Restores and copies
-- =====================================================================================================================

-- These compare the server with the one that hf.restore has recorded, and look for other schemas of Holdfast.

-- A value that replication preserves and a restore from a dump changes.
create function hf.database_identity() returns text language plpgsql stable
set search_path = pg_catalog, pg_temp as $$
declare
  objects text := (select oid from pg_database where datname = current_database()) || '/' || 'hf.lease'::regclass::oid;
begin
  if not has_function_privilege('pg_control_system()', 'execute') then return objects; end if;
  return objects || '/' || (select system_identifier from pg_control_system());
exception when undefined_function or feature_not_supported then
  return objects;
end $$;

-- True if Holdfast has no other schema here, and this one is not emptied.
create function hf.is_only_schema() returns boolean language plpgsql
set search_path = pg_catalog, pg_temp as $$
begin
  return pg_relation_size('hf.restore') > 0
    and (select count(*) = 1 from pg_catalog.pg_namespace where nspname ~ '^hf(_|$)');
end $$;

-- Like is_copy_checked, but evaluated when a statement is planned.
create function hf.was_copy_checked(dependency regclass) returns boolean
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from hf.restore where is_only_row and (server_started_at is null or not (
  not starts_with(identity || '/', hf.database_identity() || '/')
    and not starts_with(hf.database_identity(), identity || '/')
  or (to_jsonb(restore) ->> 'branch' <> nullif(current_setting('neon.branch_id', true), '')) is true)));
end $$;

-- False on a copy of a database, until its unfinished work has been held.
create function hf.is_copy_checked() returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  -- The row is missing after a truncation, and during a restore, which creates the primary keys last.
  return coalesce(
    (select server_started_at is null or not (
  not starts_with(identity || '/', hf.database_identity() || '/')
    and not starts_with(hf.database_identity(), identity || '/')
  or (to_jsonb(restore) ->> 'branch' <> nullif(current_setting('neon.branch_id', true), '')) is true) from hf.restore where is_only_row),
    exists (select from pg_index where indrelid = 'hf.restore'::regclass)
  );
end $$;


-- =====================================================================================================================
-- Functions: Sharding
-- =====================================================================================================================

-- Without the tables of sharding, hf.is_shard, hf.is_moving, hf.is_ownership_checked and hf.shard_origin return
-- constants.

-- Each statement of a volatile function has its own snapshot under read committed, so the state is
-- read after the lock is granted. At higher levels, the row lock fails if the state has changed.
create function hf.is_bucket_owned(wanted int) returns boolean language plpgsql
set search_path = pg_catalog, pg_temp as $$
begin
  if current_setting('transaction_isolation') = 'read committed'
      or current_setting('transaction_read_only')::boolean then
    return exists (select from hf.shard_bucket where bucket = wanted and state = 'owned');
  end if;
  perform from hf.shard_bucket where bucket = wanted and state = 'owned' for key share;
  return found;
end $$;

-- The fence: the first statement of every transaction on a bucket.
create function hf.enter_bucket(wanted int) returns void language plpgsql
set search_path = pg_catalog, pg_temp as $$
declare ignored text;
begin
  if not current_setting('transaction_read_only')::boolean then
    ignored := pg_advisory_xact_lock_shared('hf.shard_bucket'::regclass::oid::int, wanted);
  end if;
  if not hf.is_bucket_owned(wanted) then
    raise exception 'this shard does not own bucket %', wanted using errcode = 'HF0B1';
  end if;
  ignored := set_config('holdfast.bucket', wanted::text, true);
end $$;

-- The fence for statements on many buckets. It skips a bucket instead of waiting or failing.
create function hf.try_hold_bucket(wanted int) returns boolean language plpgsql
set search_path = pg_catalog, pg_temp as $$
begin
  if not pg_try_advisory_xact_lock_shared('hf.shard_bucket'::regclass::oid::int, wanted) then
    return false;
  end if;
  return hf.is_bucket_owned(wanted);
end $$;

-- True if this database has been initialized as a shard.
-- These replace the core's answers for a database that is not a shard.
create function hf.is_shard() returns boolean language plpgsql stable
set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from hf.shard_identity);
end $$;

-- True if this shard is the source or the target of an unfinished move.
create function hf.is_moving() returns boolean language plpgsql stable
set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from hf.move_part where phase not in ('new', 'completed', 'reverted'));
end $$;

-- False on a new server, until this shard's buckets have been compared with the other shards.
create function hf.is_ownership_checked() returns boolean language plpgsql stable
set search_path = pg_catalog, pg_temp as $$
begin
  return not exists (select from hf.shard_identity where checked_server <> extract(epoch from pg_postmaster_start_time())::text || '/' || tableoid::text);
end $$;

-- The fence of a projector. It admits a sealed bucket, because the cut-over waits for its last events.
create function hf.enter_bucket_to_project(wanted int) returns void language plpgsql
set search_path = pg_catalog, pg_temp as $$
declare ignored text;
begin
  perform from hf.shard_bucket where bucket = wanted and state in ('owned', 'sealed') for key share;
  if not found then
    raise exception 'this shard does not own bucket %', wanted using errcode = 'HF0B1';
  end if;
  ignored := set_config('holdfast.bucket', wanted::text, true);
end $$;

-- The bucket of a shard key, or null if this database is not a shard yet.
create function hf.bucket_of(shard_key text) returns int language plpgsql stable
set search_path = pg_catalog, pg_temp as $$
declare
  scheme record;
  digest bytea;
begin
  select key_type, buckets into scheme from hf.shard_identity;
  if scheme.key_type = 'uuid' then
    digest := sha256(uuid_send(shard_key::uuid));
  elsif scheme.key_type = 'integer' then
    digest := sha256(int8send(shard_key::bigint));
  else
    digest := sha256(convert_to(shard_key, 'UTF8'));
  end if;
  return (get_byte(digest, 0) * 256 + get_byte(digest, 1)) % scheme.buckets;
end $$;

-- Rejects a write to a row of the wrong bucket.
create function hf.fence_row() returns trigger language plpgsql
security definer set search_path = pg_catalog, pg_temp as $$
declare
  entered int := coalesce(nullif(current_setting('holdfast.bucket', true), '')::int, -1);
  is_new boolean := tg_argv[0] = 'new';
  new_key text;
  old_key text;
  root_name text;
  row_bucket int;
  problem text;
begin
  if entered < 0 and current_setting('holdfast.skip_row_fence', true) = 'on' then
    return null;
  end if;
  -- A migration has renamed the key column. The next start replaces the trigger.
  if not exists (select from pg_attribute where attrelid = tg_relid and attname = tg_argv[1]::name) then
    return null;
  end if;
  execute format('select ($1).%1$I::text, ($2).%1$I::text', tg_argv[1]) into new_key, old_key
    using case when tg_op = 'DELETE' then old else new end, case when tg_op = 'INSERT' then new else old end;
  row_bucket := hf.bucket_of(case when is_new then new_key else old_key end);
  if row_bucket is null or row_bucket = entered then
    return null;
  end if;

  if entered < 0 then
    perform pg_advisory_xact_lock_shared('hf.is_moving'::regproc::oid::int, 0);
    if exists (select from hf.move_part
        where phase not in ('new', 'completed', 'reverted') and row_bucket = any(buckets)) then
      problem := 'is being moved';
    elsif hf.is_bucket_owned(row_bucket) or not is_new then
      return null;
    elsif tg_op = 'UPDATE' and hf.bucket_of(old_key) = row_bucket then
      -- The row is a copy that nothing reads, such as a seed row.
      return null;
    else
      problem := 'belongs to another shard';
    end if;
    -- A transaction that holds this lock exclusively is one of Holdfast's migrations.
    if exists (select from pg_locks
        where pid = pg_backend_pid() and locktype = 'advisory' and mode = 'ExclusiveLock'
          and classid = 1752132708 and objid = hashtext('hf.migration')::oid and objsubid = 2) then
      perform set_config('holdfast.skip_row_fence', 'on', true);
      return null;
    end if;
  end if;

  select relname into root_name from pg_class where oid = coalesce(pg_partition_root(tg_relid), tg_relid);
  if entered >= 0 then
    raise exception 'a transaction on bucket % wrote a row of % in bucket %', entered, root_name, row_bucket
      using errcode = 'HF0B2', table = root_name, constraint = tg_name, detail = entered;
  end if;
  raise exception 'a row of % cannot be written here, because its bucket % %', root_name, row_bucket, problem
    using errcode = 'HF0B1', table = root_name, constraint = tg_name,
      hint = 'Write through the sharded service, or wait until the move has ended. '
        || 'To insert a seed row on every shard, first run: set local holdfast.skip_row_fence = on';
end $$;


-- =====================================================================================================================
-- Functions: Other extensions
-- =====================================================================================================================

-- These belong to event sourcing, server-sent events and Citus.

-- One page of a stream. Each line of events is one event, with its fields separated by tabs.
-- Planning this query costs more than running it. A function keeps its plan, also behind a pooler,
-- and the settings make that plan use the primary keys even if the tables were small at the time.
create function hf.read_stream(text, text, text, after_version int, last_version int,
  events_max int, bytes_max int, code text,
  out current_version int, out snapshot_version int, out snapshot text, out events text)
language plpgsql stable
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan
set search_path = pg_catalog, pg_temp as $$
begin
  select version into current_version from hf.stream
  where stream = $1 and tenant = $2 and stream_id = $3;
  if code is not null then
    select version, state into snapshot_version, snapshot from hf.stream_snapshot
    where stream = $1 and tenant = $2 and stream_id = $3 and fingerprint = code and version <= last_version;
    after_version := coalesce(snapshot_version, after_version);
  end if;
  last_version := least(last_version, after_version::bigint + events_max);
  select string_agg(line, e'\n' order by version) into events from (
    select version, sum(payload_bytes) over (order by version rows unbounded preceding) - payload_bytes as bytes_before,
      id, type, payload_version, recorded_at, payload
    from hf.stream_event
    where stream = $1 and tenant = $2 and stream_id = $3 and version > after_version and version <= last_version) as page,
    lateral (select concat_ws(e'\t', version, id, type, payload_version,
      (date_part('epoch', recorded_at) * 1000)::bigint, payload) as line) as formatted
  where bytes_before < bytes_max;
end $$;

-- The next events of the current pass.
create function hf.projection_page(p hf.projection, max_seq bigint, max_rows int, skips_inline boolean)
returns setof hf.stream_event language plpgsql stable set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off
set enable_hashjoin = off set enable_mergejoin = off set jit = off
set search_path = pg_catalog, pg_temp as $$
declare
  label text collate "C" := concat(p.name, '@', p.version);
  here text collate "C" := hf.shard_origin();
begin
  return query select e.* from hf.stream_event e
    where e.seq between p.next_seq and least(p.last_seq, max_seq) and array_position(p.streams, e.stream collate "default") > 0
      and case when e.origin <> here then p.applied_epoch < 0 else
        (e.epoch < p.target_epoch or e.epoch = p.target_epoch and pg_visible_in_snapshot(e.xid, p.target_snapshot))
        and (e.epoch > p.applied_epoch or e.epoch = p.applied_epoch and not pg_visible_in_snapshot(e.xid, p.applied_snapshot)) end
      and (e.bucket < 0 or (select b.state from hf.shard_bucket b where b.bucket = e.bucket) in ('owned', 'sealed')) and (not skips_inline or e.version > coalesce((select s.version from hf.projection_position s
        where (s.projection, s.stream, s.tenant, s.stream_id) = (label, e.stream, e.tenant, e.stream_id)), 0))
    order by e.seq fetch first (max_rows) rows with ties;
end $$;

-- The committed events after the checkpoint, roughly oldest first.
create function hf.projection_backlog(p hf.projection, max_rows int, skips_inline boolean)
returns table (seq bigint, recorded_at timestamptz, bucket smallint) language plpgsql stable set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off
set enable_hashjoin = off set enable_mergejoin = off set jit = off
set search_path = pg_catalog, pg_temp as $$
declare
  label text collate "C" := concat(p.name, '@', p.version);
  here text collate "C" := hf.shard_origin();
  seen_epoch int := coalesce(p.target_epoch, p.applied_epoch);
  seen pg_snapshot := coalesce(p.target_snapshot, p.applied_snapshot);
  xid_max constant xid8 := '9223372036854775807';
begin
  return query
    select rest.seq, rest.recorded_at, rest.bucket from hf.projection_page(p, null, max_rows, skips_inline) as rest
      where p.target_snapshot is not null
    union all
    select unseen.seq, unseen.recorded_at, unseen.bucket
    from (select seen_epoch, running, running from pg_snapshot_xip(seen) as running
        union all select seen_epoch, pg_snapshot_xmax(seen), xid_max
        union all select later, '0', xid_max from generate_series(seen_epoch + 1, (select r.epoch from hf.restore r)) as later
      ) as xids (epoch, low, high)
      cross join unnest(p.streams) as declared (stream)
      cross join lateral (select e.seq, e.recorded_at, e.bucket from hf.stream_event e
        where e.stream = declared.stream and e.origin = here and e.epoch = xids.epoch and e.xid between xids.low and xids.high
          and (e.bucket < 0 or (select b.state from hf.shard_bucket b where b.bucket = e.bucket) in ('owned', 'sealed')) and (not skips_inline or e.version > coalesce((select s.version from hf.projection_position s
        where (s.projection, s.stream, s.tenant, s.stream_id) = (label, e.stream, e.tenant, e.stream_id)), 0))
        order by e.xid offset 0) as unseen
    limit max_rows;
end $$;

create function hf.assert_projection(expected bigint) returns void language plpgsql stable
set search_path = pg_catalog, pg_temp as $$
begin
  if not exists (select from hf.projection where generation = expected) then
    raise serialization_failure using message = 'a projection was cleared while it was being read';
  end if;
end $$;

-- The order of the channels prevents deadlocks. The lock keeps the previous event from expiring.
create function hf.push_events(channels uuid[], events text[]) returns void language plpgsql
set enable_seqscan = off set enable_bitmapscan = off set jit = off
set search_path = pg_catalog, pg_temp as $$
declare
  given record;
begin
  for given in select * from unnest(channels, events) with ordinality as listed(channel, data, place) order by 1, 3 loop
    loop
      insert into hf.pushed_event (channel, data, number)
      values (given.channel, given.data, 1 + coalesce(
        (select number from hf.pushed_event where channel = given.channel order by number desc limit 1 for key share), 0))
      on conflict do nothing;
      exit when found;
    end loop;
  end loop;
end $$;

create function hf.use_two_phase() returns void language plpgsql security definer set search_path = pg_catalog, pg_temp as $$ begin
    delete from hf.two_phase;
    perform set_config('holdfast.two_phase', 'on', true),
      case when current_setting('synchronous_commit') = 'off' then set_config('synchronous_commit', 'local', true) end,
      case when current_setting('client_min_messages') = 'error' then set_config('client_min_messages', 'warning', true) end;
  end $$;

create function hf.two_phase_trigger() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as $$ begin
    perform hf.use_two_phase();
    return null;
  end $$;

-- One caller recovers at a time, and its recovery also serves the others.
create function hf.finish_commits() returns void language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
  declare pending text[]; has_recovered boolean := false;
  begin
    if not (to_regclass('pg_catalog.pg_dist_partition') is not null) then return; end if;
    pending := array(select gid from pg_dist_transaction where groupid in (select groupid from pg_dist_node));
    for attempt in 0..15 loop
      if cardinality(pending) = 0 then return; end if;
      if attempt > 0 then perform pg_sleep(least(0.001 * 2 ^ (attempt - 1), 0.1)); end if;
      has_recovered := pg_try_advisory_xact_lock(1752132708, 1);
      if has_recovered then perform recover_prepared_transactions(); end if;
      pending := array(select gid from pg_dist_transaction intersect select unnest(pending));
    end loop;
    if cardinality(pending) = 0 then return; end if;
    -- A recovery that hangs on one worker also leaves the rows of the others.
    if not has_recovered then
      raise sqlstate 'HF0C1' using message = 'the recovery of Citus is waiting for one of its workers';
    end if;
    raise sqlstate 'HF0C1' using message = format('the Citus worker %s has not confirmed an earlier commit', (
      select min(nodename || ':' || nodeport) from pg_dist_node join pg_dist_transaction using (groupid)
      where gid = pending[1] and noderole = 'primary'));
  end $$;

-- For a transaction that continues. The rollback of the block releases the locks of the recovery.
create function hf.await_commits() returns void language plpgsql security definer set search_path = pg_catalog, pg_temp as $$ begin
    perform hf.finish_commits();
    raise no_data_found;
  exception when no_data_found then null;
  end $$;


-- =====================================================================================================================
-- Functions: Claiming waiting events
-- =====================================================================================================================

-- Only the first few are particular to events. From hf.waiting_event_add_turns on, these are the functions under
-- "Claiming jobs" again, generated from the same files with another table name. There is no need to read them.

-- Each subscription of an edge has its own line. The key of an event is its type, which " retry" can follow.
create function hf.waiting_event_line(item hf.waiting_event) returns text immutable
return item.name || ' ' || split_part(item.key, ' ', 1);

-- Only the first event of each ordering key is ever ready, so none of the ready ones waits for another.
create function hf.waiting_event_is_blocked(item hf.waiting_event) returns boolean immutable
return false;

create function hf.waiting_event_must_wait(item hf.waiting_event) returns boolean immutable
return false;

create function hf.waiting_event_payload_bytes(item hf.waiting_event) returns int stable
return case
      when item.payload is null then 0
      when pg_column_compression(item.payload) is null then pg_column_size(item.payload)
      when pg_column_size(item.payload) <= 16384 then octet_length(item.payload::text)
      else 1048576
    end + case
      when item.headers is null then 0
      when pg_column_compression(item.headers) is null then pg_column_size(item.headers)
      when pg_column_size(item.headers) <= 16384 then octet_length(item.headers::text)
      else 1048576
    end + case
      when item.ordering_key is null then 0
      when pg_column_compression(item.ordering_key) is null then pg_column_size(item.ordering_key)
      when pg_column_size(item.ordering_key) <= 16384 then octet_length(item.ordering_key::text)
      else 1048576
    end + case
      when item.error is null then 0
      when pg_column_compression(item.error) is null then pg_column_size(item.error)
      when pg_column_size(item.error) <= 16384 then octet_length(item.error::text)
      else 1048576
    end;

-- Gives turns to items that have become ready. It only inserts, so transactions that enqueue never wait for each other.
create function hf.waiting_event_add_turns() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  moment timestamptz := clock_timestamp();
  turn hf.waiting_event_turn;
  is_single boolean := true;
begin
  if tg_level = 'ROW' then
    turn := row(null, moment, new.wake_at, hf.rank_of(new.crashes, new.priority), new.version, false,
      hf.waiting_event_line(new), new.account, new.tenant, new.key, null, null, null);
  else
    select wake_at, hf.rank_of(crashes, priority), version, hf.waiting_event_line(item), account, tenant, key,
      not exists (select from inserted offset 1)
    into turn.from_at, turn.rank, turn.version, turn.line, turn.account, turn.tenant, turn.key, is_single
    from inserted as item
    where status = 'ready'
    limit 1;
  end if;

  -- For a single item, setting up the aggregates would take longer than the inserts.
  if is_single then
    insert into hf.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    values (moment, turn.from_at, turn.rank, turn.version, false, turn.line, turn.account,
      case when turn.key <> '' then turn.tenant else '' end, turn.key);
    if turn.key <> '' then
      insert into hf.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
      values (moment, moment, turn.rank, turn.version, true, turn.line, turn.account, '', '');
    end if;
  elsif found then
    with lane as materialized (
      select min(wake_at) as first_at, hf.rank_of(crashes, priority) as rank, version,
        hf.waiting_event_line(item) as line, account, case when key <> '' then tenant else '' end as tenant, key
      from inserted as item
      where status = 'ready'
      group by 2, 3, 4, 5, 6, 7
    )
    insert into hf.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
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
create trigger work_inserted after insert on hf.waiting_event referencing new table as inserted
  for each statement
  execute function hf.waiting_event_add_turns();
create trigger work_updated after update on hf.waiting_event
  for each row when (new.status = 'ready')
  execute function hf.waiting_event_add_turns();
alter table hf.waiting_event enable always trigger work_updated;
create trigger work_copied after insert on hf.waiting_event
  for each row when (new.status = 'ready')
  execute function hf.waiting_event_add_turns();
alter table hf.waiting_event enable replica trigger work_copied;

-- What a worker asks for one line. A limit that is null does not apply.
create type hf.waiting_event_request as (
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
  ended json            -- The keys whose items have ended on the worker. See waiting_event_record_ends.
);

-- What a claim has done so far. The fields from "moment" on belong to the current line.
create type hf.waiting_event_progress as (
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
create function hf.waiting_event_rate_usage(
  wanted text, declared_max int, declared_ms float8, extra_ms float8 default 0,
  out max int, out per_ms float8, out starts int, out free_at timestamptz
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  extra interval := extra_ms * interval '1 ms';
  moment timestamptz := clock_timestamp() - extra;
begin
  select coalesce(min(rate.max), declared_max), coalesce(min(rate.per_ms), declared_ms)
  into max, per_ms
  from hf.waiting_event_rate as rate
  where scope = wanted;

  -- An unconfirmed start has a later expiry, but can be confirmed at any moment.
  select coalesce(sum(count), 0), min(least(expires_at + extra, moment + extra + window_ms * interval '1 ms') - excess)
  into starts, free_at
  from hf.waiting_event_start,
    -- The part of the window that no longer applies, because the period has been shortened.
    lateral (select greatest(0, window_ms - per_ms - 1000) * interval '1 ms' as excess) as shortened
  where scope = wanted
    and expires_at > moment
    and expires_at - excess > moment;
end $$;

-- Counts starts against a rate. Their functions can be called at any time during the lease, so they last for a lease
-- and a window, until the worker confirms them. Requests take different times to reach a provider, so the window is a
-- twentieth longer than the period, but at most a second.
create function hf.waiting_event_count_starts(
  claim hf.waiting_event_progress, scope text, per_ms float8, buckets int[], first_position int
) returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  window_ms float8 := per_ms + least(per_ms / 20, 1000);
begin
  insert into hf.waiting_event_start (owner, position, scope, count, bucket, window_ms, expires_at)
  select claim.owner, first_position + row_number() over (order by bucket), scope, count(*), bucket, window_ms,
    clock_timestamp() + (window_ms + claim.lease_ms) * interval '1 ms'
  from unnest(buckets) as bucket
  group by bucket;
end $$;

-- Returns how many more items of a scope may start, or null if nothing limits them. If none may, it also returns when
-- to look again, and the scope that holds them back.
create function hf.waiting_event_key_room(
  claim hf.waiting_event_progress, request hf.waiting_event_request, wanted text, rate_scope text,
  out room int, out held_until timestamptz, out held_by text, out is_open boolean, out per_ms float8
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  rate record;
begin
  if request.breaker_failures is not null then
    select true, retry_at
    into is_open, held_until
    from hf.waiting_event_breaker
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
    rate := hf.waiting_event_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms);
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
-- "per_ms" and "is_open" are those of waiting_event_key_room.
create function hf.waiting_event_count_key(
  inout claim hf.waiting_event_progress, request hf.waiting_event_request, key_scope text, rate_scope text, per_ms float8,
  is_open boolean, buckets int[]
) language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  claim.scopes := claim.scopes || array_fill(key_scope, array[cardinality(buckets)]);
  if per_ms is not null then
    perform hf.waiting_event_count_starts(claim, rate_scope, per_ms, buckets,
      first_position => cardinality(claim.chosen) - cardinality(buckets));
  end if;
  if is_open then
    -- The attempt uses up the cooldown, however it ends.
    update hf.waiting_event_breaker
    set retry_at = clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms'
    where ctid = (select ctid from hf.waiting_event_breaker where scope = key_scope for update skip locked);
  end if;
end $$;

-- Sets aside locked items that have to wait for another one. A poll makes each ready again after a tenth of its age, so
-- there is no wakeup that could be lost.
create function hf.waiting_event_block(addresses tid[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  update hf.waiting_event
  set status = 'blocked',
    wake_at = clock_timestamp() + least(greatest((now() - enqueued_at) / 10, '0.1 seconds'), '5 minutes')
  where ctid = any(addresses);
end $$;

-- Gives the lanes that these scopes hold back a turn in the present. It only inserts, so the application's
-- transactions can call it too.
create function hf.waiting_event_wake_keys(scopes text[]) returns void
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
        from hf.waiting_event_turn
        where held_by = scope
          and turn_at > moment
        order by rank, turn_at
        limit 16
      ) as first
  )
  insert into hf.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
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
create function hf.waiting_event_record_ends(request hf.waiting_event_request) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  cooled_at timestamptz := clock_timestamp() + request.breaker_cooldown_ms * interval '1 ms';
begin
  if request.breaker_failures is not null then
    delete from hf.waiting_event_breaker
    where ctid = any(array(
      select ctid
      from hf.waiting_event_breaker
      where scope = any(array(
        select scope
        from json_to_recordset(request.ended) as ended(scope text, has_succeeded boolean)
        where has_succeeded
      ))
      for update skip locked
    ));

    insert into hf.waiting_event_breaker as breaker (scope, failures, retry_at, expires_at)
    select scope, failures, cooled_at, cooled_at + interval '1 day'
    from json_to_recordset(request.ended) as ended(scope text, failures int)
    where failures > 0
      -- The upsert would wait for a row that is locked.
      and (
        (select true from hf.waiting_event_breaker where scope = ended.scope) is null
        or (select true from hf.waiting_event_breaker where scope = ended.scope for update skip locked)
      )
    on conflict (scope) do update
    set failures = breaker.failures + excluded.failures,
      retry_at = excluded.retry_at,
      expires_at = excluded.expires_at;
  end if;
  perform hf.waiting_event_wake_keys(array(select scope from json_to_recordset(request.ended) as ended(scope text)));
end $$;

-- Removes the turns of the first "wanted" accounts or keys in a list, apart from the "visited" ones. It returns one
-- merged turn for each rank, version and until_at of each, in the order in which to serve them. A merged turn has no ID
-- if other claims have locked all its rows. Those claims then give it its next turn.
create function hf.waiting_event_pop_turns(
  request hf.waiting_event_request, list_name text, since timestamptz, wanted int,
  inout visited text[], inout turns_left int, out merged hf.waiting_event_turn[], out is_exhausted boolean
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  goal int := cardinality(visited) + wanted;
  until timestamptz;
  head hf.waiting_event_turn[];
begin
  merged := '{}';
  -- An account or a key can have many turns, so one batch of turns may not be enough.
  loop
    -- Each scan reads the clock anew, so that it finds the turns that other claims have just added.
    until := clock_timestamp();
    head := array(
      select due
      from hf.waiting_event_turn as due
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
        from hf.waiting_event_turn as due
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
          from hf.waiting_event_turn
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
      delete from hf.waiting_event_turn
      where ctid = any(array(
        select ctid
        from hf.waiting_event_turn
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
        )::hf.waiting_event_turn as turn
      from own
      group by place_at, place_id, rank, version, has_keys, line, account, tenant, key, until_at
    ) as grouped;

    wanted := goal - cardinality(visited);
    exit when wanted = 0 or is_exhausted or turns_left <= 0;
  end loop;
end $$;

-- Divides "share" among the first keys of an account that have one rank and version. If this claim has deleted a turn
-- of the account or of a key, the account gets a new turn if any keys remain.
create function hf.waiting_event_take_keys(
  inout claim hf.waiting_event_progress, request hf.waiting_event_request, turn hf.waiting_event_turn, share int
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  list_name text := hf.key_list(turn.line, turn.account, turn.rank, turn.version);
  left_over int := share;
  goal int := cardinality(claim.chosen) + share;
  visited text[] := '{}';
  lanes hf.waiting_event_turn[];
  others int;
  is_exhausted boolean;
begin
  -- Keys can be held back or have no items, so the first ones may not fill the share.
  loop
    select * into visited, claim.turns_left, lanes, is_exhausted
    from hf.waiting_event_pop_turns(request, list_name, turn.from_at, left_over, visited, claim.turns_left);
    for position in 1 .. cardinality(lanes) loop
      -- While the list may have further keys, none gets a second slot.
      others := case when is_exhausted then cardinality(lanes) - position else left_over end;
      claim := hf.waiting_event_take_lane(claim, request, lanes[position], hf.share_of(left_over, others));
      left_over := goal - cardinality(claim.chosen);
      turn.id := coalesce(turn.id, (lanes[position]).id);
    end loop;
    exit when left_over = 0 or is_exhausted or claim.turns_left <= 0;
  end loop;
  claim.has_more := claim.has_more or left_over = 0 or claim.turns_left <= 0;

  if turn.id is null then
    return;
  end if;
  insert into hf.waiting_event_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
  select greatest(turn_at, clock_timestamp()), turn_at, rank, version, true, line, account, '', ''
  from hf.waiting_event_turn
  where list = list_name
    and turn_at >= turn.from_at
  order by turn_at
  limit 1;
end $$;

-- Gives up to "share" slots to one account, whose merged turns are in the order of their ranks.
create function hf.waiting_event_take_ranks(
  inout claim hf.waiting_event_progress, request hf.waiting_event_request, turns hf.waiting_event_turn[], share int, is_paused boolean
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  goal int := cardinality(claim.chosen) + share;
  before int;
  is_suspect boolean;
  turn hf.waiting_event_turn;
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
      claim := hf.waiting_event_take_keys(claim, request, turn, share);
    elsif share > 0 then
      claim := hf.waiting_event_take_lane(claim, request, turn, share);
    elsif turn.id is not null then
      -- The turn of a paused account is postponed, so that claims do not keep reading it. Any other goes before the
      -- account's turns that have just been served. The next claim meets it again, so passing it is not progress.
      claim.turns_left := claim.turns_left + case when is_paused then 0 else 11 end;
      insert into hf.waiting_event_turn (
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
create function hf.waiting_event_await_batch(request hf.waiting_event_request, turns hf.waiting_event_turn[]) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  due_at timestamptz;
begin
  select min(wake_at) + request.batch_wait_ms * interval '1 ms' into due_at
  from (
    select wake_at, started_at
    from hf.waiting_event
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

  insert into hf.waiting_event_turn (turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key, held_by)
  select due_at, from_at, until_at, rank, version, has_keys, line, account, '', '', 'batch'
  from unnest(turns)
  where id is not null;
  return true;
end $$;

-- Divides "share" among the first accounts of a line. "shared_room" is what remains of "request.max", and
-- "shared_accounts" has the account of each item that counts against it.
create function hf.waiting_event_take_accounts(
  inout claim hf.waiting_event_progress, request hf.waiting_event_request, share int, shared_room int, shared_accounts text[]
) language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  first int := cardinality(claim.chosen);
  taken int := 0;
  visited text[] := '{}';
  served int := 0;
  others int;
  merged hf.waiting_event_turn[];
  is_exhausted boolean;
  own hf.waiting_event_turn[] := '{}';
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
    from hf.waiting_event_pop_turns(request, request.line, to_timestamp(request.from_ms / 1000),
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
        if hf.waiting_event_await_batch(request, own) then
          own := '{}';
          continue;
        end if;
      end if;
      -- While the line may have further accounts, none gets a second portion.
      others := case when is_exhausted then cardinality(visited) - served else share - taken end;
      claim := hf.waiting_event_take_ranks(claim, request, own,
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
create function hf.waiting_event_take_line(
  inout claim hf.waiting_event_progress, request hf.waiting_event_request, share int, out paused_until timestamptz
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
    perform hf.waiting_event_record_ends(request);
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
          from hf.waiting_event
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
    rate := hf.waiting_event_rate_usage(rate_scope, request.rate_max, request.rate_per_ms);
    room := least(room, rate.max - rate.starts);
    if rate.starts >= rate.max then
      paused_until := rate.free_at + interval '1 ms';
    end if;
  end if;

  claim := hf.waiting_event_take_accounts(claim, request, greatest(0, least(share, room)), shared_room, shared_accounts);

  taken := cardinality(claim.chosen) - first;
  if request.rate_max is not null and taken > 0 then
    -- The bucket -2 keeps these starts on this shard. Their positions are negative, unlike those of keys.
    perform hf.waiting_event_count_starts(claim, rate_scope, request.rate_per_ms, array_fill(-2, array[taken]),
      first_position => -first - 2);
  end if;
  if taken >= shared_room then
    claim.has_more := false;
  end if;
end $$;

-- Returns the time of the first turn in a line from "since" on, in milliseconds since the Unix epoch.
create function hf.waiting_event_first_turn_ms(request hf.waiting_event_request, since timestamptz) returns float8
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select date_part('epoch', turn_at) * 1000
    from hf.waiting_event_turn
    where list = request.line
      and turn_at >= since
      and version <= request.version
    order by turn_at
    limit 1
  );
end $$;

-- Takes the advisory lock of a name or a quota, if there is one. Returns false if it is taken and "may_wait" is false.
create function hf.waiting_event_lock_limits(wanted text, may_wait boolean) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  lock_space int := 'hf.waiting_event'::regclass::oid::int;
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
-- waiting_event_request, and the line in which the item would wait. If fewer are granted, "wait_ms" is the time until the quota
-- may have room again. "has_line" is true if items wait in that line.
--
-- The items that wait in lines come first (lines-precede-direct-permits in core/queue/quotas.ts), so this grants only
-- the room that their claims have left unused for "precedence_ms". An item that cannot wait in its line sets
-- "unserved_ms" in "given". It is its turn if the line has served each account within that time
-- (busy-items-take-turns).
create function hf.waiting_event_take_permits(
  claim_owner text, lease_ms float8, given json, rate_scope text, bucket int, wanted int,
  out granted int, out wait_ms float8, out has_line boolean
) language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
declare
  request hf.waiting_event_request := json_populate_record(null::hf.waiting_event_request, given);
  claim hf.waiting_event_progress;
  precedence_ms float8 := least(request.rate_per_ms / 20, 100);
  served_at timestamptz := now() - (given ->> 'unserved_ms')::float8 * interval '1 ms';
  -- Claims renew the turns of a line at least once in each period.
  since timestamptz := now() - (request.rate_per_ms + 60000) * interval '1 ms';
  total record;
  own record;
begin
  claim.owner := claim_owner;
  claim.lease_ms := lease_ms;
  perform hf.waiting_event_lock_limits(request.quota, may_wait => true);
  perform
  from hf.waiting_event_turn
  where list = request.line
    and turn_at > since
  order by turn_at desc
  limit 1;
  has_line := found;
  if has_line then
    precedence_ms := least(request.rate_per_ms, 1000);
  end if;
  if served_at is not null
    and not exists (select from hf.waiting_event_turn where list = request.line and turn_at between since and served_at)
  then
    precedence_ms := 0;
  end if;

  -- A limit that is null has no starts, and "least" ignores it.
  total := hf.waiting_event_rate_usage(request.quota, request.rate_max, request.rate_per_ms, precedence_ms);
  own := hf.waiting_event_rate_usage(rate_scope, request.rate_max_per_key, request.rate_per_ms, precedence_ms);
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
    perform hf.waiting_event_count_starts(claim, request.quota, request.rate_per_ms, array_fill(-2, array[granted]), 0);
  end if;
  if granted > 0 and request.rate_max_per_key is not null then
    perform hf.waiting_event_count_starts(claim, rate_scope, own.per_ms, array_fill(bucket, array[granted]), 1);
  end if;
end $$;

-- The statement of a worker. It applies "completions", and then leases up to "slots" items for "requests", a JSON
-- array of waiting_event_request. The lines get equal shares, or a whole batch, and what one leaves goes to those after it.
--
-- "lines" has a LineReport (core/queue/claim.ts) for each request. "ready_at" has a time for each of the "items". Each
-- item gets an equal part of "payload_bytes". A larger one is returned with a null status, and with only the columns
-- that its slot needs (claim-responses-are-small).
--
-- The settings leave the planner only the intended index scans, whatever the statistics say.
create function hf.waiting_event_claim(
  claim_owner text, lease_ms float8, slots int, may_start_suspect boolean, requests json, completions json,
  payload_bytes int default null,
  out completed int[], out lines json[], out items hf.waiting_event[], out ready_at timestamptz[]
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
  claim hf.waiting_event_progress;
  request hf.waiting_event_request;
  lines_left int := json_array_length(requests);
  may_wait boolean := lines_left = 1;
  before int;
  served record;
begin
  if completions is not null then
    completed := hf.waiting_event_complete(completions);
  end if;
  -- A restored shard can have old copies of items that have continued on another shard. It claims nothing until its
  -- buckets have been compared with those of the other shards.
  -- Nor does a copy of a database claim anything before its work is held (`tables/copies.ts`).
  if not (hf.is_ownership_checked() and (hf.was_copy_checked('hf.restore'::regclass) or hf.is_copy_checked())) then
    return;
  end if;
  claim := row(claim_owner, lease_ms, '{}', '{}', may_start_suspect, null, null, null, null, null, null);

  for request in select * from json_populate_recordset(null::hf.waiting_event_request, requests) loop
    lines_left := lines_left - 1;
    if request.is_shared then
      -- An "and" could take the locks in either order.
      if not (case when hf.waiting_event_lock_limits(request.name, may_wait)
        then hf.waiting_event_lock_limits(request.quota, may_wait) else false end) then
        lines := lines || 'null'::json;
        continue;
      end if;
    end if;

    before := cardinality(claim.chosen);
    served := hf.waiting_event_take_line(claim, request,
      least(request.slots, slots - before, greatest(request.batch_max, hf.share_of(slots - before, lines_left))));
    claim := served.claim;

    lines := lines || json_build_object(
      'taken', cardinality(claim.chosen) - before,
      'firstMs', hf.waiting_event_first_turn_ms(request, to_timestamp(request.from_ms / 1000)),
      'laterMs', case
        when not claim.has_more then hf.waiting_event_first_turn_ms(request, clock_timestamp() + interval '1 us')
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
      update hf.waiting_event as item
      set status = 'running',
        owner = claim_owner,
        started_at = clock_timestamp(),
        wake_at = clock_timestamp() + lease_ms * interval '1 ms'
      from unnest(claim.chosen) with ordinality as chosen(address, position)
      where item.ctid = address
      returning position,
        case
          when hf.waiting_event_payload_bytes(item) > payload_bytes / cardinality(claim.chosen) then json_populate_record(
            null::hf.waiting_event,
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

-- Chooses the oldest items that a turn leads to, up to "share" and within the limits of its key. If this claim has
-- deleted the turn, "turn.id" is set, and the items that remain get new turns.
create function hf.waiting_event_take_lane(
  inout claim hf.waiting_event_progress, request hf.waiting_event_request, turn hf.waiting_event_turn, share int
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
    from hf.waiting_event_key_room(claim, request, key_scope, rate_scope);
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
    select ctid, wake_at, bucket, hf.waiting_event_must_wait(item) as must_wait
    from hf.waiting_event as item
    where status = 'ready'
    and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    -- The ranges of two turns can overlap, and a claim does not skip its own locks.
    and ctid <> all(claim.chosen)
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
    perform hf.waiting_event_block(blocked);
  end if;

  if request.is_shared and buckets is not null then
    claim := hf.waiting_event_count_key(claim, request, key_scope, rate_scope, per_ms, is_open, buckets);
    if cardinality(addresses) = room then
      select remaining.held_until, remaining.held_by into held_until, held_scope
      from hf.waiting_event_key_room(claim, request, key_scope, rate_scope) as remaining;
    end if;
  end if;
  claim.has_more := claim.has_more or held_until is null and (taken = share or blocked is not null);

  if turn.id is null then
    return;
  end if;
  select id::text, wake_at into first_id, first_at
  from hf.waiting_event
  where status = 'ready'
    and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    -- The ranges of two turns can overlap, and a claim does not skip its own locks.
    and ctid <> all(claim.chosen)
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
    insert into hf.waiting_event_turn (turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key, held_by)
    select retry_at, first_at, wake_at, turn.rank, turn.version, false, turn.line, turn.account, turn.tenant, turn.key,
      first_id
    from hf.waiting_event
    where status = 'ready'
    and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    -- The ranges of two turns can overlap, and a claim does not skip its own locks.
    and ctid <> all(claim.chosen)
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
  insert into hf.waiting_event_turn (turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key, held_by)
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
