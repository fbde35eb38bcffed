/**
 * The table of pushed events.
 *
 * Invariants:
 *   channel-numbers-are-consecutive: The events of a channel have consecutive numbers in the order of their commits,
 *     because a writer can insert a number only once it sees the previous one.
 *   channel-rows-are-never-updated: Rows are never updated, so reading a channel costs the same under an old snapshot.
 *   number-and-time-identify-events: A number is reused only after its event has expired or was lost in a failover or a
 *     restore. The number and the time together identify an event.
 */
import { atMs, epochMs } from '../../core/db/sql-times.ts'
import { BUCKET_COLUMN } from '../../core/db/tables/buckets.ts'
import type { Database } from '../../core/db/database.ts'
import { isHeldSql, isOwnedSql } from '../../core/db/bucket-fence.ts'
import type { Migration } from '../../core/db/migrations/migration.ts'
import { queryByIndex } from '../../core/db/planner-settings.ts'

/** How long an event is kept. */
export const RETENTION_MS = 86_400_000

const INITIAL = `
create table hf.pushed_event (
  channel   uuid not null,
  number    bigint not null,
  pushed_at timestamptz not null default clock_timestamp(),
  data      text not null,
  ${BUCKET_COLUMN},
  primary key (channel, number)
);
create index pushed_event_age on hf.pushed_event (pushed_at);
comment on table  hf.pushed_event         is 'The server-sent events of the last day';
comment on column hf.pushed_event.channel is 'Hash of the route, the tenant and the name of the channel';
comment on column hf.pushed_event.data    is 'JSON, as the client receives it';

-- The order of the channels prevents deadlocks. The lock keeps the previous event from expiring.
create function hf.push_events(channels uuid[], events text[]) returns void language plpgsql
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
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
`

/** See `TableSet.migrations` for the rules. */
export const PUSH_MIGRATIONS: readonly Migration[] = [{ number: 1, name: 'push', sql: INITIAL }]

const PURGE_ROWS = 1_000

const PURGE_SQL = `
  with expired as (
    select ctid, pushed_at from hf.pushed_event
    where pushed_at between ${atMs('$1')} and now() - interval '${RETENTION_MS} ms' and ${isOwnedSql()}
    order by pushed_at limit ${PURGE_ROWS} for update skip locked),
  deleted as (delete from hf.pushed_event where ${isHeldSql()} and ctid = any(array(select ctid from expired)))
  select ${epochMs('max(pushed_at)')} as "nextMs" from expired having count(*) = ${PURGE_ROWS}`

/** Deletes a batch of expired events from `fromMs` on. Returns where to continue, if there are more. */
export async function purge(database: Database, fromMs: number): Promise<number | undefined> {
  const { rows } = await queryByIndex<{ nextMs: number }>(database, {
    text: PURGE_SQL,
    params: [fromMs],
  })
  return rows[0]?.nextMs
}
