-- The difference between supplied and available is the quantity that is reserved or sold.
create table stock (
  sku       text    primary key,
  supplied  integer not null,
  available integer not null check (available between 0 and supplied)
);

insert into stock (sku, supplied, available) values
  ('apple',   100000, 100000),
  ('pear',    100000, 100000),
  ('plum',    100000, 100000),
  ('saffron', 100000, 100000),
  ('truffle', 3, 3);

create table reservations (
  order_id   uuid        primary key,
  sku        text        not null references stock,
  quantity   integer     not null check (quantity > 0),
  status     text        not null default 'held' check (status in ('held', 'sold', 'released')),
  expires_at timestamptz not null default now() + interval '1 minute'
);

create index reservations_held on reservations (expires_at) where status = 'held';
