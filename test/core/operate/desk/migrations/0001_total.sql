create table total (id text primary key);
