-- No unique constraint, so that a line that is imported twice shows.
create table line (
  place    serial primary key,
  n        int    not null,
  token    bigint not null,
  instance text   not null default ''
);
