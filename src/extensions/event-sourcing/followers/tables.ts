/**
 * The tables that hold the progress of followers (ADR 0057).
 */
import type { Migration } from '../../../core/db/migrations/migration.ts'

const INITIAL = `
create table hf.follower (
  name          text primary key,
  scan          int  not null,
  cursor        text,
  events_read   bigint not null default 0,
  completed_at  timestamptz,
  last_error    text,
  holder        text not null,
  claimed_until timestamptz not null
);
comment on table  hf.follower            is 'Progress of each follower through the history of another service''s streams';
comment on column hf.follower.cursor     is 'Position of the last event that was read, as JSON';
comment on column hf.follower.last_error is 'Error code, if the most recent page failed';
comment on column hf.follower.holder     is 'Random ID of the instance that reads the history';

create table hf.follower_position (
  follower  text collate "C" not null,
  tenant    text collate "C" not null,
  stream_id text collate "C" not null,
  version   int not null default 0,
  event_id  text,
  primary key (follower, tenant, stream_id)
) with (fillfactor = 70);
comment on table hf.follower_position is 'Version of the last event of each stream that a follower has applied';
comment on column hf.follower_position.event_id is 'ID of that event, unless the follower leaves it out';
`

/** See `TableSet.migrations` for the rules. */
export const FOLLOWER_MIGRATIONS: readonly Migration[] = [
  { number: 1, name: 'followers', sql: INITIAL },
]
