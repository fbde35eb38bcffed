/**
 * The tables that Holdfast keeps in a service's database, in the schema `hf` or the one that
 * `framework-schema.ts` names.
 *
 * They share the service's database because their rows must commit in the same transaction as the
 * handler's writes. They are migrated in the same way as the service's tables, and before them.
 *
 * The column comments are stored in the database: `\d+ hf.outbox` in psql prints them.
 */
import type { Migration } from './migrations/migration.ts'
import { SAGA_TABLES } from './tables/sagas.ts'
import { CANCELABLE_EVENT_TABLE } from './tables/cancelable-event.ts'
import { SCHEDULE_TABLE } from './tables/schedule.ts'
import { SCHEDULE_AUDIT_TABLE } from './tables/schedule-audit.ts'
import { HEARTBEAT_TABLE } from './tables/heartbeat.ts'
import { IDEMPOTENCY_SCOPE_TABLE } from './tables/idempotency-scope.ts'
import { LEADER_TABLES } from './tables/leader.ts'
import { PROJECTION_TABLES } from './tables/projections.ts'
import { RECONCILIATION_TABLES } from './tables/reconciliation.ts'
import { SHARDED_STREAM_TABLES } from './tables/sharded-streams.ts'
import { SHARD_LOAD_TABLES } from './tables/shard-load.ts'
import { SHARDING_TABLES } from './tables/sharding.ts'
import { SHARD_MOVE_TABLES } from './tables/shard-moves.ts'
import { RECOVERY_TABLES } from './tables/recovery.ts'
import { STREAM_TABLES } from './tables/streams.ts'

/** Creates the table that records applied migrations. Runs before the first migration. */
export const MIGRATION_TABLE = `
create table if not exists hf.migration (
  scope      text        not null,
  number     int         not null,
  name       text        not null,
  checksum   text        not null,
  applied_at timestamptz not null default clock_timestamp(),
  primary key (scope, number)
);
comment on table  hf.migration          is 'Migrations that have been applied to this database';
comment on column hf.migration.scope    is 'hf for Holdfast''s tables, service for the service''s tables';
comment on column hf.migration.checksum is 'Hexadecimal SHA-256 of the file, with line endings normalized to \\n'`

/** The name of the first migration in pre-release versions, whose tables cannot be upgraded. */
export const PRERELEASE_MIGRATION_NAME = 'lease_outbox_inbox'

/**
 * The framework's migrations. Never edit a released migration; add a new one. It must stay
 * compatible with the previous release, which runs on the same tables during a rolling deploy and
 * after a rollback.
 */
export const FRAMEWORK_MIGRATIONS: readonly Migration[] = [
  {
    number: 1,
    name: 'initial',
    sql: `
-- With a cache, each connection would reserve a block of numbers and seq would not follow commit order.
create sequence hf.seq cache 1;

create table hf.lease (
  name       text primary key,
  token      bigint not null,
  holder     text   not null,
  expires_at timestamptz not null,
  constraint lease_fence unique (name, token)
) with (fillfactor = 50);
comment on table  hf.lease            is 'Leases for exclusive work. Rows are never deleted, so tokens only increase';
comment on column hf.lease.token      is 'Fencing token. Its unique index makes FOR KEY SHARE wait for a takeover';
comment on column hf.lease.holder     is 'ID of the process that holds the lease. Changes on every restart';
comment on column hf.lease.expires_at is 'Expiry time by the database clock, or -infinity if released';

create table hf.outbox (
  edge       text     not null,
  partition  smallint not null,
  seq        bigint   not null default nextval('hf.seq'),
  id         text     not null,
  key        text     not null default '',
  payload    jsonb    not null,
  headers    jsonb    not null default '{}',
  due_at     timestamptz,
  attempts   int      not null default 0,
  last_error text,
  created_at timestamptz not null default clock_timestamp(),
  -- The edge comes first so that reading one edge never scans the backlog of another.
  primary key (edge, partition, seq)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 2000,
        autovacuum_vacuum_cost_delay = 0);
-- Finds the keys that are blocked by a failure without scanning delayed events.
create index outbox_failed on hf.outbox (edge, partition) where last_error is not null;
-- Finds the first due rows without sorting. Most rows are delivered immediately and never enter this index.
create index outbox_due on hf.outbox (edge, partition, due_at, seq) where due_at is not null;
comment on table  hf.outbox            is 'Undelivered events, one row per subscriber. A row is deleted when its delivery is acknowledged';
comment on column hf.outbox.edge       is 'producer>consumer';
comment on column hf.outbox.partition  is 'Partition of the edge. One relay at a time holds its lease';
comment on column hf.outbox.seq        is 'Sequence number. Follows commit order within an ordering key';
comment on column hf.outbox.id         is 'Event ID, which the consumer uses for deduplication. The same on every attempt';
comment on column hf.outbox.key        is 'Ordering key, or empty if the event is unordered';
comment on column hf.outbox.payload    is 'Event payload';
comment on column hf.outbox.headers    is 'Event name, version, trace context and timestamps';
comment on column hf.outbox.due_at     is 'Time of the next attempt. null: immediately; infinity: dead letter; -infinity: redriven';
comment on column hf.outbox.attempts   is 'Number of failed delivery attempts';
comment on column hf.outbox.last_error is 'Error of the most recent failed attempt';
comment on column hf.outbox.created_at is 'Start of the event''s age. Moves forward when a delayed event first fails or a dead letter is redriven or skipped';

-- There is no index on created_at: retention scans the table by block range.
create table hf.inbox (
  scope       text not null,
  id          text not null,
  state       text not null default 'done' check (state in ('done', 'cancelled', 'dead')),
  fingerprint bytea,
  status      int,
  response    text,
  created_at  timestamptz not null default clock_timestamp(),
  primary key (scope, id)
);
comment on table  hf.inbox             is 'Processed commands and events, recorded in the handler''s transaction for deduplication';
comment on column hf.inbox.scope       is 'call:service.operation:caller, event:edge, or dead:edge';
comment on column hf.inbox.id          is 'Idempotency key of the call, or ID of the event';
comment on column hf.inbox.state       is 'done: processed; cancelled: canceled before it arrived; dead: an operator''s decision about a dead letter';
comment on column hf.inbox.fingerprint is 'SHA-256 of the input. A different input with the same key is rejected';
comment on column hf.inbox.status      is 'HTTP status of the stored response';
comment on column hf.inbox.response    is 'Stored response body. It is text because jsonb would not preserve the exact bytes';

create unlogged table hf.quota (
  caller  text primary key,
  full_at timestamptz not null
) with (fillfactor = 50);
comment on table  hf.quota         is 'Rate limit state per caller, shared by all instances. Unlogged, so a database crash resets it';
comment on column hf.quota.full_at is 'Time at which the caller''s token bucket is full again';

create table hf.subscription (
  edge         text not null,
  event        text not null,
  activated_at timestamptz not null default clock_timestamp(),
  declared_at  timestamptz not null default clock_timestamp(),
  primary key (edge, event)
);
comment on table  hf.subscription             is 'Active subscriptions: every release writes outbox rows for them';
comment on column hf.subscription.edge        is 'producer>consumer';
comment on column hf.subscription.event       is 'producer.event';
comment on column hf.subscription.declared_at is 'Last heartbeat of an instance whose release declares it';

create view hf.active_subscription (edge, event) as select null::text, null::text where false;
comment on view hf.active_subscription is 'hf.subscription as constants, so that transactions with an old snapshot see it too';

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
create trigger publish after insert or delete or truncate or update of edge, event on hf.subscription
  for each statement execute function hf.publish_subscriptions();
`,
  },
  { number: 2, name: 'sagas', sql: SAGA_TABLES },
  { number: 3, name: 'schedule', sql: SCHEDULE_TABLE },
  { number: 4, name: 'cancelable_event', sql: CANCELABLE_EVENT_TABLE },
  { number: 5, name: 'leader', sql: LEADER_TABLES },
  { number: 6, name: 'idempotency_scope', sql: IDEMPOTENCY_SCOPE_TABLE },
  { number: 7, name: 'recovery', sql: RECOVERY_TABLES },
  { number: 8, name: 'schedule_audit', sql: SCHEDULE_AUDIT_TABLE },
  { number: 9, name: 'reconciliation', sql: RECONCILIATION_TABLES },
  { number: 10, name: 'streams', sql: STREAM_TABLES },
  { number: 11, name: 'projections', sql: PROJECTION_TABLES },
  { number: 12, name: 'heartbeat', sql: HEARTBEAT_TABLE },
  { number: 13, name: 'sharding', sql: SHARDING_TABLES },
  { number: 14, name: 'shard_moves', sql: SHARD_MOVE_TABLES },
  { number: 15, name: 'shard_load', sql: SHARD_LOAD_TABLES },
  { number: 16, name: 'sharded_streams', sql: SHARDED_STREAM_TABLES },
]
