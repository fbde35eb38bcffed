/**
 * The tables of events that wait for delivery, and of the subscriptions that receive them.
 */
import { BUCKET_COLUMN } from '../../db/tables/buckets.ts'
import { WORK_COLUMNS, workTablesSql } from '../../queue/tables.ts'

/**
 * A hash of the edge and the ordering key of a waiting event, or null if the event holds no key. Only its
 * own index matches the expression, whatever the statistics say.
 */
export const WAITING_KEY_SQL = `(case when ordering_key <> '' and status <> 'failed' then hashtextextended(name || ' ' || ordering_key, 0) end)`

/** Creates the tables. */
export const OUTBOX_TABLES: string = `
-- With a cache, each connection would reserve a block of numbers and seq would not follow commit order.
create sequence hf.seq cache 1;

create table hf.outbox (
  edge       text     not null,
  partition  smallint not null,
  seq        bigint   not null default hf.next_seq(),
  id         text     not null,
  key        text     not null default '',
  payload    jsonb    not null,
  headers    jsonb    not null default '{}',
  due_at     timestamptz,
  created_at timestamptz not null default clock_timestamp(),
  ${BUCKET_COLUMN},
  -- The edge comes first so that reading one edge never scans the backlog of another.
  primary key (edge, partition, seq)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 2000,
        autovacuum_vacuum_cost_delay = 0);
-- Most rows are delivered immediately and never enter this index.
create index outbox_due on hf.outbox (edge, partition, due_at, seq) where due_at is not null;
comment on table  hf.outbox            is 'Events before their first attempt, one row per subscriber. A row is then deleted, or moves to hf.waiting_event';
comment on column hf.outbox.edge       is 'producer>consumer';
comment on column hf.outbox.partition  is 'Partition of the edge. One relay at a time holds its lease';
comment on column hf.outbox.seq        is 'Sequence number. Follows commit order within an ordering key';
comment on column hf.outbox.id         is 'Event ID, which the consumer uses for deduplication. The same on every attempt';
comment on column hf.outbox.key        is 'Ordering key, or empty if the event is unordered';
comment on column hf.outbox.payload    is 'Event payload';
comment on column hf.outbox.headers    is 'Event name, version, trace context and timestamps';
comment on column hf.outbox.due_at     is 'When a delayed event is due';
comment on column hf.outbox.bucket is 'Bucket of the shard key. -1: written while the service was not sharded; -2: by a schedule or leader';

create table hf.waiting_event (${WORK_COLUMNS},
  seq          bigint not null default hf.next_seq(),
  event_id     text   not null,
  ordering_key text   not null,
  payload      jsonb  not null,
  headers      jsonb  not null
);
${workTablesSql('waiting_event')}
-- Only an operator deletes a dead letter.
alter table hf.waiting_event alter retention_ms set default 1e13;
create index waiting_event_order on hf.waiting_event (${WAITING_KEY_SQL}, seq) where ${WAITING_KEY_SQL} is not null;
comment on table  hf.waiting_event             is 'Events on the work queue. A row is deleted when its delivery is acknowledged';
comment on column hf.waiting_event.name        is 'The edge';
comment on column hf.waiting_event.id          is 'hf.inbox_id of the edge and the event ID';
comment on column hf.waiting_event.key         is 'The event type, followed by " retry" once the event has been tried';
comment on column hf.waiting_event.status      is 'blocked: behind an event with its ordering key; parked: a dead letter that holds its key; failed: one that does not';
comment on column hf.waiting_event.seq         is 'Position within the ordering key';
comment on column hf.waiting_event.enqueued_at is 'Start of the event''s age. Moves forward when a dead letter is redriven or skipped';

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

create table hf.cancelable_event (
  id        text primary key,
  event     text not null,
  cancel_id text not null,
  due_at    timestamptz not null,
  ${BUCKET_COLUMN}
);
create index cancelable_event_lookup on hf.cancelable_event (event, cancel_id);
create index cancelable_event_due on hf.cancelable_event (due_at);
create index outbox_cancelable on hf.outbox (id) where headers -> 'cancelable' is not null;
comment on table  hf.cancelable_event           is 'Delayed events that can still be canceled. A row is deleted by the cancellation, or by the relay before it sends the event';
comment on column hf.cancelable_event.id        is 'Event ID, as in hf.outbox';
comment on column hf.cancelable_event.event     is 'Name of the event in its contract';
comment on column hf.cancelable_event.cancel_id is 'ID that the application chose. Several events can share it';
comment on column hf.cancelable_event.due_at    is 'Time of delivery. Used only to purge events that have no subscriber';

-- A cut-over finds its rows without reading those of other buckets. Unsharded rows are not indexed.
create index outbox_bucket           on hf.outbox (bucket) where bucket >= 0;
create index waiting_event_bucket    on hf.waiting_event (bucket) where bucket >= 0;
create index cancelable_event_bucket on hf.cancelable_event (bucket) where bucket >= 0;
`
