create table orders (id text primary key);
create table shipments (id text primary key);
