/**
 * The checkpoints of projections, and the functions that find their next events (ADR 0058).
 *
 * The queries are functions so that they carry their own planner settings. They also run in the
 * application's transactions, where a sequential scan or a sort would read the whole history.
 */
import { BUCKET_COLUMN, WRONG_SHARD_SQLSTATE } from '../../../core/db/tables/buckets.ts'
import type { Migration } from '../../../core/db/migrations/migration.ts'

const INDEX_SCANS_ONLY = `set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off
set enable_hashjoin = off set enable_mergejoin = off set jit = off`

const IS_NOT_APPLIED_INLINE = `e.version > coalesce((select s.version from hf.projection_position s
        where (s.projection, s.stream, s.tenant, s.stream_id) = (label, e.stream, e.tenant, e.stream_id)), 0)`

/** The rows of a bucket that is arriving or has left are incomplete, and need no projecting. */
export const isHereSql = (row: string): string =>
  `(${row}.bucket < 0 or (select b.state from hf.shard_bucket b where b.bucket = ${row}.bucket) in ('owned', 'sealed'))`

const VARIABLES = `label text collate "C" := concat(p.name, '@', p.version);
  here text collate "C" := hf.shard_origin();`

const INITIAL = `
create table hf.projection (
  name             text not null,
  version          int  not null,
  generation       bigint not null default nextval('hf.seq'),
  streams          text[] not null,
  tables           text[] not null,
  is_inline        boolean not null,
  state            text not null check (state in ('clearing', 'building', 'live')),
  revision         bigint not null default 0,
  applied_epoch    int not null default -1,
  applied_snapshot pg_snapshot not null default '1:1:',
  target_epoch     int,
  target_snapshot  pg_snapshot,
  target_at        timestamptz,
  first_seq        bigint,
  next_seq         bigint,
  last_seq         bigint,
  attempts         int not null default 0,
  crashes          int not null default 0,
  retry_at         timestamptz,
  last_error       text,
  primary key (name, version),
  constraint projection_generation unique (generation)
) with (fillfactor = 20);
comment on table  hf.projection                  is 'Checkpoint of each version of a projection. A batch locks and updates its row';
comment on column hf.projection.generation       is 'Changes when the tables are cleared for a rebuild';
comment on column hf.projection.state            is 'Handlers read only a live version';
comment on column hf.projection.revision         is 'Increases with every batch';
comment on column hf.projection.applied_snapshot is 'Every event that is visible in it, or from before applied_epoch, has been applied';
comment on column hf.projection.target_snapshot  is 'Becomes applied_snapshot when the events from next_seq to last_seq are applied. Null between passes';
comment on column hf.projection.attempts         is 'Number of failed attempts to apply the next event';
comment on column hf.projection.crashes          is 'Number of announced batches in a row that have not ended';

create table hf.projection_position (
  projection text collate "C" not null,
  stream     text collate "C" not null,
  tenant     text collate "C" not null,
  stream_id  text collate "C" not null,
  version    int not null,
  previous   int not null default 0,
  ${BUCKET_COLUMN},
  primary key (projection, stream, tenant, stream_id)
) with (fillfactor = 70);
comment on table  hf.projection_position          is 'Last event of each stream that an inline projection has applied';
comment on column hf.projection_position.projection is 'name@version, which is the same on all shards';
comment on column hf.projection_position.previous is 'version before the last update, so that one statement can advance it and return the old value';

create table hf.projection_parked (
  projection    text collate "C" not null,
  stream        text collate "C" not null,
  tenant        text collate "C" not null,
  stream_id     text collate "C" not null,
  version       int not null,
  last_version  int not null,
  missing_since timestamptz not null,
  attempts      int not null default 1,
  retry_at      timestamptz not null default clock_timestamp() + interval '1 second',
  last_error    text not null,
  ${BUCKET_COLUMN},
  primary key (projection, stream, tenant, stream_id)
);
create index projection_parked_due    on hf.projection_parked (projection, retry_at);
create index projection_parked_oldest on hf.projection_parked (projection, missing_since);
create index projection_parked_tenant on hf.projection_parked (projection, tenant, missing_since);
comment on table  hf.projection_parked               is 'The streams that a projection has set aside, because it could not apply one of their events';
comment on column hf.projection_parked.version       is 'Last event that has been applied';
comment on column hf.projection_parked.last_version  is 'Last event that the checkpoint has passed';
comment on column hf.projection_parked.missing_since is 'When the event that first failed was recorded';

create function hf.projection_page(p hf.projection, max_seq bigint, max_rows int, skips_inline boolean)
returns setof hf.stream_event language plpgsql stable ${INDEX_SCANS_ONLY} as $$
declare
  ${VARIABLES}
begin
  return query select e.* from hf.stream_event e
    where e.seq between p.next_seq and least(p.last_seq, max_seq) and array_position(p.streams, e.stream collate "default") > 0
      and case when e.origin <> here then p.applied_epoch < 0 else
        (e.epoch < p.target_epoch or e.epoch = p.target_epoch and pg_visible_in_snapshot(e.xid, p.target_snapshot))
        and (e.epoch > p.applied_epoch or e.epoch = p.applied_epoch and not pg_visible_in_snapshot(e.xid, p.applied_snapshot)) end
      and ${isHereSql('e')} and (not skips_inline or ${IS_NOT_APPLIED_INLINE})
    order by e.seq fetch first (max_rows) rows with ties;
end $$;
comment on function hf.projection_page is 'The next events of the current pass';

create function hf.projection_backlog(p hf.projection, max_rows int, skips_inline boolean)
returns table (seq bigint, recorded_at timestamptz, bucket smallint) language plpgsql stable ${INDEX_SCANS_ONLY} as $$
declare
  ${VARIABLES}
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
          and ${isHereSql('e')} and (not skips_inline or ${IS_NOT_APPLIED_INLINE})
        order by e.xid offset 0) as unseen
    limit max_rows;
end $$;
comment on function hf.projection_backlog is 'The committed events after the checkpoint, roughly oldest first';

create function hf.assert_projection(expected bigint) returns void language plpgsql stable as $$
begin
  if not exists (select from hf.projection where generation = expected) then
    raise serialization_failure using message = 'a projection was cleared while it was being read';
  end if;
end $$;

create function hf.enter_bucket_to_project(wanted int) returns void language plpgsql as $$
declare ignored text;
begin
  perform from hf.shard_bucket where bucket = wanted and state in ('owned', 'sealed') for key share;
  if not found then
    raise exception 'this shard does not own bucket %', wanted using errcode = '${WRONG_SHARD_SQLSTATE}';
  end if;
  ignored := set_config('holdfast.bucket', wanted::text, true);
end $$;
comment on function hf.enter_bucket_to_project is 'The fence of a projector. It admits a sealed bucket, because the cut-over waits for its last events';
`

/** See `TableSet.migrations` for the rules. */
export const PROJECTION_MIGRATIONS: readonly Migration[] = [
  { number: 1, name: 'projections', sql: INITIAL },
]
