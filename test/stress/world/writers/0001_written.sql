-- Committed events. `n` is incremented under the row lock of its key, so it gives the commit order.
create table line (key text primary key, n int not null default 0);
insert into line (key) select 'k' || n from generate_series(0, 4) as n;
create table written (id text primary key);
