create table reminder (
  customer_id text not null,
  due_at      timestamptz not null
);
