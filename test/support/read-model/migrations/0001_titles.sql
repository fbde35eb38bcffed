create table title (name text primary key);
