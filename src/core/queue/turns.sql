-- The table of turns, which `claim.sql` explains. KIND stands for the table of one kind of work, such as "job".
--
-- This file is part of a migration, so it must not change once it is released.

-- Version 0.3 had two tables. Its workers cannot claim without them, and its running items can still finish.
drop function if exists hf.add_KIND_turns cascade;
drop table if exists hf.KIND_account_turn, hf.KIND_key_turn;

-- Names the list in which the keys of an account wait. The space sorts it before all lines.
create or replace function hf.key_list(line text, account text, rank int, version int) returns text immutable
return ' ' || line || ' ' || rank::text || ' ' || version::text || ' ' || account;

create table hf.KIND_turn (
  id       bigint generated always as identity,
  turn_at  timestamptz not null,
  from_at  timestamptz not null,
  rank     int not null,
  version  int not null,
  has_keys boolean not null,
  line     text collate "C" not null,
  account  text collate "C" not null,
  tenant   text collate "C" not null,
  key      text collate "C" not null,
  held_by  text collate "C",
  list     text collate "C"
    generated always as (case key when '' then line else hf.key_list(line, account, rank, version) end) stored,
  primary key (line, account, key, turn_at, id)
) with (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 2000, vacuum_truncate = off);

create index KIND_turn_order on hf.KIND_turn (list, turn_at, id);
create index KIND_turn_held  on hf.KIND_turn (held_by, turn_at) where held_by is not null;

comment on table  hf.KIND_turn          is 'The order in which accounts, and the keys of each, get free slots';
comment on column hf.KIND_turn.turn_at  is 'The place in the list. It lies in the future while the turn is held back';
comment on column hf.KIND_turn.from_at  is 'Where the scan of the items, or of the turns of keys, begins';
comment on column hf.KIND_turn.has_keys is 'True if the turn leads to the turns of keys instead of items';
comment on column hf.KIND_turn.line     is 'The name of the items. For events, a space and their type follow';
comment on column hf.KIND_turn.key      is 'Empty in the turn of an account';
comment on column hf.KIND_turn.held_by  is 'The scope whose limit holds the turn back, or the ID of a skipped item';
comment on column hf.KIND_turn.list     is 'The line for an account, and the result of key_list for a key';
