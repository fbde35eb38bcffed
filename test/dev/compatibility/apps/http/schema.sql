create table charges (
  order_id integer not null,
  idempotency_key text unique
);
