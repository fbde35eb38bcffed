/**
 * The tables in which sagas are stored.
 */
import { BUCKET_COLUMN, IS_ADDED_LATER_SQL, type Migration } from '../../db/index.ts'
import { IS_SUSPECT_SQL } from './crashes.ts'
import { definitionOfSet } from './releases.ts'
import { WAKE_SQL } from './store.ts'

/** Identifies the step that has started a child. */
export const PARENT_SQL = `md5(context->>'parent')`

/** In this order, a tenant's sagas with one name are adjacent, whatever the database's collation is. */
export const LIST_ORDER_SQL = `((name || '/' || id) collate "C")`

const NO_SAGAS = definitionOfSet([])

const INITIAL = `
create table hf.saga (
  name          text not null,
  id            text not null,
  status        text not null check (status in ('unmatched', 'running', 'compensating', 'completed', 'compensated', 'abandoned')),
  key           text not null default '',
  definition    text not null default '',
  successor     text,
  fingerprint   bytea,
  context       jsonb not null default '{}',
  progress      jsonb not null default '{}',
  signals       jsonb not null default '[]',
  dropped_signals bigint not null default 0,
  cancel_reason text,
  is_paused     boolean not null default false,
  changes       int not null default 0,
  token         int not null default 0,
  owner         text,
  is_ready      boolean not null default false,
  is_woken      boolean not null default false,
  wake_at       timestamptz,
  xid           xid8 default pg_current_xact_id(),
  crashes       int not null default 0,
  stuck_reason  text,
  started_at    timestamptz not null default clock_timestamp(),
  updated_at    timestamptz not null default clock_timestamp(),
  expires_at    timestamptz,
  ${BUCKET_COLUMN},
  primary key (name, id),
  constraint saga_wakes check (expires_at is not null or wake_at is not null or stuck_reason is not null or is_paused)
) with (fillfactor = 70, autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 2000);
-- Each row is in few of these indexes, so that sleeping and finished sagas do not slow down the others.
create index saga_ready   on hf.saga (name, key, is_woken desc, wake_at) where is_ready;
create index saga_readied on hf.saga (xid) where is_ready and xid is not null;
create index saga_suspect on hf.saga (name, key) where ${IS_SUSPECT_SQL};
create index saga_timer   on hf.saga (wake_at) where not is_ready and wake_at is not null;
create index saga_claimed on hf.saga (name, xid) where owner is not null;
create index saga_stuck   on hf.saga (name) where stuck_reason is not null;
create index saga_expiry  on hf.saga (expires_at) where expires_at is not null;
comment on table  hf.saga               is 'One row per saga, with its state and the progress of its steps';
comment on column hf.saga.status        is 'unmatched: events have arrived, but the saga has not started';
comment on column hf.saga.key           is 'Concurrency key. If the saga declares none, its tenant, or else empty';
comment on column hf.saga.definition    is 'Hash of the definition that last ran the saga (hf.saga_definition)';
comment on column hf.saga.successor     is 'Hash of the definition to which the saga has been handed over';
comment on column hf.saga.fingerprint   is 'Salted hash of the initial state. A start with a different state is rejected';
comment on column hf.saga.context       is 'Trace context and principal of the transaction that started the saga';
comment on column hf.saga.progress      is 'The state, and the records of the steps that are not in hf.saga_step';
comment on column hf.saga.signals       is 'Events that no step has consumed';
comment on column hf.saga.dropped_signals is 'Counts the events that were not kept, because no step could consume them';
comment on column hf.saga.changes       is 'Counts events, cancellations and pauses, so that a worker cannot overlook one';
comment on column hf.saga.token         is 'Fencing token. Increases with every claim and every checkpoint';
comment on column hf.saga.owner         is 'ID of the process that has claimed the saga';
comment on column hf.saga.is_ready      is 'True if the saga is due and waits for a worker';
comment on column hf.saga.is_woken      is 'True if a timer, an event or a request made the saga ready. It then precedes the backlog of its key';
comment on column hf.saga.crashes       is 'Counts the claims that have expired since the saga last made progress';
comment on column hf.saga.wake_at       is 'When the saga is due, or when its claim expires';
comment on column hf.saga.xid           is 'Transaction that last claimed the saga or made it ready. Workers find recent changes by it';
comment on column hf.saga.stuck_reason  is 'Why the saga keeps failing or needs an operator';
comment on column hf.saga.expires_at    is 'When the row is deleted. Null until the saga has finished';
comment on column hf.saga.bucket is 'Bucket of the shard key. -1: written while the service was not sharded';

create table hf.saga_step (
  name     text not null,
  id       text not null,
  position int not null,
  record   jsonb not null,
  inputs   jsonb,
  ${BUCKET_COLUMN},
  primary key (name, id, position)
);
comment on table  hf.saga_step        is 'The records of ended steps that have left hf.saga.progress. Short sagas have none';
comment on column hf.saga_step.inputs is 'What the compensation of the step needs. Null if it needs no compensation';

create table hf.saga_definition (
  name          text not null,
  hash          text not null,
  outline       jsonb not null,
  first_seen_at timestamptz not null default clock_timestamp(),
  live_since    timestamptz not null default clock_timestamp(),
  last_seen_at  timestamptz not null default clock_timestamp(),
  last_ran_at   timestamptz not null default clock_timestamp(),
  primary key (name, hash)
);
comment on table  hf.saga_definition              is 'The definitions of each saga that releases have declared';
comment on column hf.saga_definition.name         is 'Name of the saga. The empty name records the set of sagas that a release declares';
comment on column hf.saga_definition.live_since   is 'When an instance last started this definition while no other ran it';
comment on column hf.saga_definition.last_seen_at is 'Last heartbeat of an instance that runs this definition';
comment on column hf.saga_definition.last_ran_at  is 'Last heartbeat or shutdown. Unlike last_seen_at, a shutdown does not move it back';

create table hf.saga_control (
  name            text primary key,
  is_paused       boolean not null default false,
  max_concurrency int check (max_concurrency > 0)
);
comment on table hf.saga_control is 'Operator settings for all sagas with one name. The row is locked to enforce concurrency limits';

create function hf.assert_saga_saved(is_saved boolean) returns void language plpgsql as $$
begin
  if not is_saved then
    raise exception 'the saga was claimed or changed by another process' using errcode = 'HF0S1';
  end if;
end $$;

-- A release without sagas could not register itself. It must still be able to restart during the
-- deploy that adds them (V2 in releases.ts).
insert into hf.saga_definition (name, hash, outline, last_seen_at)
select '', '${NO_SAGAS.hash}', '${JSON.stringify(NO_SAGAS.outline)}', 'epoch' where ${IS_ADDED_LATER_SQL};
`

const CHILDREN = `
create index saga_listed on hf.saga (${LIST_ORDER_SQL});
create index saga_child on hf.saga (${PARENT_SQL}, started_at) where context ? 'parent' and status = 'completed';

create function hf.wake_parent(parent jsonb) returns void language plpgsql set enable_seqscan = off as $$
begin
  update hf.saga as saga set ${WAKE_SQL} where name = parent->>'name' and id = parent->>'id';
end $$;

-- True while a parent can still read or compensate its children. A completed one can if its own parent can.
create function hf.is_parent_open(parent jsonb) returns boolean language plpgsql stable strict set enable_seqscan = off as $$
begin
  return exists (
    select from hf.saga where name = parent->>'name' and id = parent->>'id'
      and coalesce(progress->'cycle'->'index', '0') = parent->'cycle'
      and (expires_at is null or status = 'completed' and hf.is_parent_open(context->'parent')));
end $$;

create function hf.end_child_saga() returns trigger language plpgsql as $$
begin
  perform hf.wake_parent(new.context->'parent');
  return null;
end $$;
create trigger saga_ended after update of expires_at on hf.saga for each row
  when (new.expires_at is not null and old.expires_at is null and new.context ? 'parent')
  execute function hf.end_child_saga();
`

/** See `Feature.migrations` for the rules. */
export const SAGA_MIGRATIONS: readonly Migration[] = [
  { number: 1, name: 'sagas', sql: INITIAL },
  { number: 2, name: 'children', sql: CHILDREN },
]
