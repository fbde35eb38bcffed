create table orders (
  id text primary key,
  sku text not null,
  quantity integer not null,
  status text not null default 'pending',
  reason text
);
