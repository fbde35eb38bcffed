/**
 * The tables of events that wait for delivery, and of the subscriptions that receive them.
 */
import { BUCKET_COLUMN } from './buckets.ts'

// Only their own indexes match these expressions. With plain columns the planner could choose another
// index, because its statistics usually say that no row has failed.

/** The edge, event type and account of a row that waits for a retry, and otherwise null. */
export const OUTBOX_FLOW: string = `(case when last_error is not null and due_at < 'infinity'
  then edge || ' ' || coalesce(headers ->> 'event', '') || ' ' || coalesce(headers ->> 'account', '') end collate "C")`

/** When such a row is due. The rows that were deferred come first, and are ordered by `seq`. */
export const OUTBOX_RETRY_AT: string = `(case when attempts = 0 then '-infinity' else due_at end)`

/** A hash of the edge and the ordering key of a row that has failed, and otherwise null. */
export const OUTBOX_FAILED_KEY: string = `(case when last_error is not null and key <> '' then hashtext(edge || key) end)`

/** The event type of a dead letter. For any other row it is a word that is no event type. */
export const OUTBOX_DEAD_TYPE: string = `(coalesce(case when due_at = 'infinity' then headers ->> 'event' end, 'none') collate "C")`

/** The state, edge and partition of a row that has failed or was redriven, and otherwise null. */
export const OUTBOX_STATE: string = `((case when last_error is null then case when due_at = '-infinity' then 'redriven ' end
  when due_at = 'infinity' then 'dead ' else 'retry ' end || edge || ' ' || partition::text) collate "C")`

/** The number that such a row drew from the sequence when it entered its state. */
export const OUTBOX_STATE_SEQ: string = `(coalesce(state_seq, seq))`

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
  attempts   int      not null default 0,
  last_error text,
  state_seq  bigint,
  created_at timestamptz not null default clock_timestamp(),
  ${BUCKET_COLUMN},
  -- The edge comes first so that reading one edge never scans the backlog of another.
  primary key (edge, partition, seq)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 2000,
        autovacuum_vacuum_cost_delay = 0);
-- Finds the failed and the redriven rows, starting at a watermark.
create index outbox_state on hf.outbox (${OUTBOX_STATE}, ${OUTBOX_STATE_SEQ}) where ${OUTBOX_STATE} is not null;
-- Finds the first due rows without sorting. Most rows are delivered immediately and never enter this index.
create index outbox_due on hf.outbox (edge, partition, due_at, seq) where due_at is not null and last_error is null;
-- Finds out whether one key is blocked.
create index outbox_failed_key on hf.outbox (${OUTBOX_FAILED_KEY}, ${OUTBOX_DEAD_TYPE}) where ${OUTBOX_FAILED_KEY} is not null;
-- Finds the due retries of one flow without scanning those of others.
create index outbox_retry on hf.outbox (${OUTBOX_FLOW}, ${OUTBOX_RETRY_AT}, seq, ${OUTBOX_STATE_SEQ}) where ${OUTBOX_FLOW} is not null;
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
comment on column hf.outbox.state_seq  is 'Drawn from hf.seq by each failure and redrive, so that the row is above the relays'' watermarks';
comment on column hf.outbox.created_at is 'Start of the event''s age. Moves forward when a delayed event first fails or a dead letter is redriven or skipped';
comment on column hf.outbox.bucket is 'Bucket of the shard key. -1: written while the service was not sharded; -2: by a schedule or leader';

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
create index cancelable_event_bucket on hf.cancelable_event (bucket) where bucket >= 0;
`
