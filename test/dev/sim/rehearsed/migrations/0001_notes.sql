create table notes (
  owner text not null,
  title text not null,
  id    uuid not null default gen_random_uuid(),
  primary key (owner, title)
);

-- The mover refuses this table, because two shards could issue the same number.
create table handles (
  owner  text   not null,
  handle text   primary key,
  number serial unique
);

create table colors (name text primary key);
insert into colors values ('red');

create view all_titles as select title from notes;
create function count_notes() returns bigint language sql stable as 'select count(*) from public.notes';

create role notes_tenant nologin;
grant notes_tenant to current_user;
grant select, insert, update, delete on notes to notes_tenant;
alter table notes enable row level security;
create policy own on notes using (owner in (current_setting('holdfast.tenant'), 'shared'));
