/**
 * The tables of a sharded service: its directory (ADR 0060), its moves (ADR 0061) and its load. The
 * ownership of buckets and their fence belong to the core.
 */
import type { Migration } from '../../core/db/migrations/migration.ts'
import { ROW_FENCE_FUNCTIONS } from './routing/row-fence.ts'

/** A SQL expression on `hf.shard_identity`. It changes with every restart, failover and restore. */
export const SERVER_SQL = `extract(epoch from pg_postmaster_start_time())::text || '/' || tableoid::text`

const INITIAL = `
create table hf.shard_identity (
  is_only_row boolean primary key default true check (is_only_row),
  set_id      text not null,
  shard       text not null,
  first_shard text not null,
  buckets     int  not null,
  key_type    text not null,
  sharded_tables jsonb not null default '{}',
  checked_server text
);
comment on table  hf.shard_identity        is 'Which shard this database is';
comment on column hf.shard_identity.set_id is 'Random ID that all shards of one deployment of the service share';
comment on column hf.shard_identity.sharded_tables is 'The key column of each sharded table, in the release that started last';
comment on column hf.shard_identity.checked_server is 'The server on which this shard''s buckets were last compared with the other shards';

create table hf.shard (
  name      text primary key,
  joined_at timestamptz
);
comment on table  hf.shard           is 'The shards of the service. Only the first shard has rows';
comment on column hf.shard.joined_at is 'When its database was initialized. From then on, an empty database is refused in its place';

create table hf.shard_route (
  bucket smallint primary key,
  shard  text   not null references hf.shard,
  epoch  bigint not null
);
comment on table hf.shard_route is 'The directory: the last published owner of each bucket. Only the first shard has rows';

create table hf.move (
  id              text primary key,
  buckets         int[] not null,
  source          text not null,
  target          text not null,
  method          text not null check (method in ('logical', 'held')),
  scope           jsonb not null,
  max_pause_ms    int  not null,
  max_catch_up_ms int  not null,
  actor           text not null,
  reason          text not null,
  status          text not null default 'running' check (status in ('running', 'reverting', 'completed', 'reverted')),
  step            text not null default 'prepare',
  progress        jsonb not null default '{}',
  error           text,
  token           int  not null default 0,
  heartbeat_at    timestamptz,
  started_at      timestamptz not null default clock_timestamp(),
  finished_at     timestamptz
);
comment on table  hf.move              is 'Moves of buckets. Only the first shard has rows';
comment on column hf.move.scope        is 'The tables that the move copies, whichever release resumes it';
comment on column hf.move.token        is 'Fencing token. Increases each time a mover runs or resumes the move';
comment on column hf.move.heartbeat_at is 'Last heartbeat of the mover, or null if it has stopped';

create table hf.move_part (
  move_id        text primary key,
  buckets        int[] not null,
  target         text not null,
  phase          text not null default 'new',
  token          int  not null,
  epochs         bigint[],
  schema_version text,
  columns_hash   text,
  server_start   text,
  sync_slots     text,
  pause_ends_at  timestamptz
);
comment on table  hf.move_part                is 'This shard''s part in each move. Rows are never deleted, so that an old mover is always rejected';
comment on column hf.move_part.token          is 'Highest fencing token that this shard has seen';
comment on column hf.move_part.epochs         is 'The target''s epoch for each bucket. Set on the source when it hands them over';
comment on column hf.move_part.schema_version is 'The applied migrations when the move began';
comment on column hf.move_part.columns_hash   is 'Hash of the service''s columns when the move began. It reveals the migrations of other tools';
comment on column hf.move_part.server_start   is 'Start of the server when the move began. A failover changes it';
comment on column hf.move_part.sync_slots     is 'Pattern for the names of the slots with which the target copies tables';
comment on column hf.move_part.pause_ends_at  is 'After this time, any process may end the cut-over';

create table hf.move_marker (
  move_id text primary key,
  number  int not null
);
comment on table hf.move_marker is 'A replicated counter. When a value reaches the target, so has every earlier commit';

create table hf.move_outbox (like hf.outbox, primary key (bucket, edge, partition, seq));
create table hf.move_waiting_event (like hf.waiting_event, primary key (bucket, name, id));
create table hf.move_cancelable_event (like hf.cancelable_event, primary key (bucket, id));
comment on table hf.move_outbox           is 'The rows of hf.outbox whose bucket is in a cut-over';
comment on table hf.move_waiting_event    is 'The rows of hf.waiting_event whose bucket is in a cut-over';
comment on table hf.move_cancelable_event is 'The rows of hf.cancelable_event whose bucket is in a cut-over';

create table hf.move_key_binding (
  id         uuid primary key,
  kind       int  not null,
  status     int  not null,
  bucket     smallint not null,
  created_at timestamptz not null default clock_timestamp()
);
comment on table hf.move_key_binding is 'Rows for hf.inbox that bind an idempotency key, written while their bucket is sealed';

create table hf.shard_load (
  started_at timestamptz not null,
  ended_at   timestamptz not null,
  id         uuid primary key default gen_random_uuid(),
  buckets    int[] not null,
  operations int[] not null,
  busy_ms    real[] not null,
  hot_keys   jsonb not null
);
comment on table hf.shard_load is 'The load that one instance measured during a few seconds. A row is deleted after 5 minutes';

create table hf.shard_isolation (
  bucket int not null,
  at     timestamptz not null default clock_timestamp(),
  shard  text,
  actor  text not null,
  reason text not null,
  primary key (bucket, at)
);
comment on table hf.shard_isolation is 'Operators reserve a shard for a bucket, or release it with a null shard. The latest row of a bucket applies while the bucket is alone on that shard';

-- These replace the core's answers for a database that is not a shard.
create or replace function hf.is_shard() returns boolean language plpgsql stable as $$
begin
  return exists (select from hf.shard_identity);
end $$;

create or replace function hf.shard_origin() returns text language plpgsql stable as $$
begin
  return coalesce((select shard from hf.shard_identity where shard <> first_shard), '');
end $$;

create or replace function hf.is_ownership_checked() returns boolean language plpgsql stable as $$
begin
  return not exists (select from hf.shard_identity where checked_server <> ${SERVER_SQL});
end $$;

create or replace function hf.is_moving() returns boolean language plpgsql stable as $$
begin
  return exists (select from hf.move_part where phase not in ('new', 'completed', 'reverted'));
end $$;
`

/** See `TableSet.migrations` for the rules. */
export const SHARDING_MIGRATIONS: readonly Migration[] = [
  { number: 1, name: 'sharding', sql: INITIAL },
  { number: 2, name: 'row_fence', sql: ROW_FENCE_FUNCTIONS },
]
