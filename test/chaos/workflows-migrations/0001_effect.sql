-- It has no unique constraint on an order's effects, so that a repeated one shows as a second row.
create table effect (
  customer text not null,
  id       uuid not null default gen_random_uuid(),
  number   int  not null,
  what     text not null,
  primary key (customer, id)
);
