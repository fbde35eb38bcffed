-- Neither table has a unique constraint on its values, so that a duplicated effect shows.
create table appended (id text not null);

create table line (
  place    serial primary key,
  n        int    not null,
  token    bigint not null,
  instance text   not null
);
