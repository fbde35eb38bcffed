create table shipments (id text primary key);
