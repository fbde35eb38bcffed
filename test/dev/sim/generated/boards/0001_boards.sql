create table boards (
  id serial primary key,
  owner_id text not null,
  title text not null,
  visibility text not null,
  color text not null,
  share_token uuid not null default gen_random_uuid()
);
create table cards (id serial primary key, board_id integer not null references boards, text text not null);
create table plans (user_id text primary key, plan text not null, credits integer not null);
create table counter (last integer not null);
insert into counter values (0);
