-- `digest` depends on the order of a stream's events, so a skipped, repeated or reordered event changes it.
create table total_v1 (
  id     text primary key,
  cents  int  not null check (cents < 1000000),
  digest text not null,
  owner  text
);
create table total_v2 (like total_v1 including all);
