create table refunds (order_id text primary key);
