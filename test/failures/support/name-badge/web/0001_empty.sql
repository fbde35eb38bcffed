create table unused (id text primary key);
