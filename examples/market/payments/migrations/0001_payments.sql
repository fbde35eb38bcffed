create table payments (
  order_id    uuid    primary key,
  customer_id text    not null,
  charge_id   text    not null unique,
  cents       integer not null check (cents > 0),
  status      text    not null check (status in ('authorized', 'captured', 'voided'))
);
