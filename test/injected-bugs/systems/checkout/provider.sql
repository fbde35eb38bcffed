create table payments (key text primary key, order_id text not null);
