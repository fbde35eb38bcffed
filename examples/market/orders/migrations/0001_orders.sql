-- Amounts are integer cents, so nothing is rounded.
create table prices (
  sku   text    primary key,
  cents integer not null check (cents > 0)
);

insert into prices (sku, cents) values
  ('apple',    50),
  ('pear',     60),
  ('plum',     40),     -- The provider declines to capture the price of 13.
  ('truffle',  9900),   -- Only three are in stock.
  ('saffron', 12000);   -- Five of these exceed the provider's charge limit.

create table orders (
  order_id    uuid    primary key,
  customer_id text    not null,
  sku         text    not null references prices,
  quantity    integer not null check (quantity > 0),
  cents       integer not null check (cents > 0),
  status      text    not null default 'pending' check (status in ('pending', 'paid', 'rejected')),
  reason      text    check (reason in ('soldOut', 'declined', 'expired', 'canceled')),
  check ((status = 'rejected') = (reason is not null))
);

-- Keeps the search for stuck orders fast when there are millions of completed ones.
create index orders_pending on orders (order_id) where status = 'pending';
