create table ledger (
  order_id text not null,
  amount   int not null
);
