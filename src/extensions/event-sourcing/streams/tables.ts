/**
 * The tables of event-sourced streams (ADR 0057 and 0064).
 */
import { BUCKET_COLUMN } from '../../../core/db/tables/buckets.ts'
import type { Migration } from '../../../core/db/migrations/migration.ts'

const INITIAL = `
create table hf.stream (
  stream    text collate "C" not null,
  tenant    text collate "C" not null,
  stream_id text collate "C" not null,
  version   int not null default 0,
  erased_at timestamptz,
  ${BUCKET_COLUMN},
  primary key (stream, tenant, stream_id)
) with (fillfactor = 70);
comment on table  hf.stream           is 'One row per stream. Every writer locks it first';
comment on column hf.stream.stream    is 'Name of the stream''s declaration';
comment on column hf.stream.tenant    is 'Tenant, or empty in a service without tenancy';
comment on column hf.stream.version   is 'Version of the last event';
comment on column hf.stream.erased_at is 'Time of the most recent erasure of personal data';

create table hf.stream_event (
  stream          text collate "C" not null,
  tenant          text collate "C" not null,
  stream_id       text collate "C" not null,
  version         int   not null,
  id              text  not null,
  type            text  not null,
  payload_version int   not null,
  payload_bytes   int   not null,
  payload         jsonb not null,
  recorded_at     timestamptz not null,
  xid             xid8   not null default pg_current_xact_id(),
  seq             bigint not null default nextval('hf.seq'),
  epoch           int not null default hf.current_epoch(),
  ${BUCKET_COLUMN},
  origin          text collate "C" not null default
    case when current_setting('holdfast.bucket', true) <> '' then hf.shard_origin() else '' end,
  primary key (stream, tenant, stream_id, version)
);
create index stream_event_seq on hf.stream_event (seq);
create index stream_event_xid on hf.stream_event (stream, origin, epoch, xid);
comment on table  hf.stream_event                 is 'The events of all streams. Only an erasure changes a row';
comment on column hf.stream_event.version         is 'Position in the stream, from 1 and without gaps';
comment on column hf.stream_event.id              is 'Event ID, as in hf.outbox';
comment on column hf.stream_event.type            is 'Name of the event in its contract';
comment on column hf.stream_event.payload_version is 'Version of the payload''s schema. Older versions are upcast when they are read';
comment on column hf.stream_event.payload_bytes   is 'Size of the payload as JSON. Limits the size of a page';
comment on column hf.stream_event.xid             is 'Transaction that appended the event. Meaningful only in the cluster that wrote it';
comment on column hf.stream_event.seq             is 'Increases with the version within a stream. Across streams it does not follow commit order';
comment on column hf.stream_event.epoch           is 'Epoch that xid belongs to';
comment on column hf.stream_event.origin          is 'Shard that epoch and xid belong to. On other shards, only a rebuild reads the event';

create table hf.stream_snapshot (
  stream      text collate "C" not null,
  tenant      text collate "C" not null,
  stream_id   text collate "C" not null,
  version     int  not null,
  fingerprint text not null,
  state       text not null,
  ${BUCKET_COLUMN},
  primary key (stream, tenant, stream_id)
);
comment on table  hf.stream_snapshot             is 'Cached states. Any row can be deleted at any time';
comment on column hf.stream_snapshot.fingerprint is 'Identifies the code that computed the state. Other code ignores the row';
comment on column hf.stream_snapshot.state       is 'JSON. It is text because jsonb would not preserve the order of keys';

-- Planning this query costs more than running it. A function keeps its plan, also behind a pooler,
-- and the settings make that plan use the primary keys even if the tables were small at the time.
create function hf.read_stream(text, text, text, after_version int, last_version int,
  events_max int, bytes_max int, code text,
  out current_version int, out snapshot_version int, out snapshot text, out events text)
language plpgsql stable
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
begin
  select version into current_version from hf.stream
  where stream = $1 and tenant = $2 and stream_id = $3;
  if code is not null then
    select version, state into snapshot_version, snapshot from hf.stream_snapshot
    where stream = $1 and tenant = $2 and stream_id = $3 and fingerprint = code and version <= last_version;
    after_version := coalesce(snapshot_version, after_version);
  end if;
  last_version := least(last_version, after_version::bigint + events_max);
  select string_agg(line, e'\\n' order by version) into events from (
    select version, sum(payload_bytes) over (order by version rows unbounded preceding) - payload_bytes as bytes_before,
      id, type, payload_version, recorded_at, payload
    from hf.stream_event
    where stream = $1 and tenant = $2 and stream_id = $3 and version > after_version and version <= last_version) as page,
    lateral (select concat_ws(e'\\t', version, id, type, payload_version,
      (date_part('epoch', recorded_at) * 1000)::bigint, payload) as line) as formatted
  where bytes_before < bytes_max;
end $$;
comment on function hf.read_stream is 'One page of a stream. Each line of events is one event, with its fields separated by tabs';
`

/** See `TableSet.migrations` for the rules. */
export const STREAM_MIGRATIONS: readonly Migration[] = [
  { number: 1, name: 'streams', sql: INITIAL },
]
