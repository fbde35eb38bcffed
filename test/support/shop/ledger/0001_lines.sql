create table lines (n serial primary key, id text not null);
