create table if not exists orders (
  id uuid primary key,
  customer text not null,
  product text not null,
  status text not null default 'pending'
);
