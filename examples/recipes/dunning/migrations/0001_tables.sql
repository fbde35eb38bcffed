create table customers (id text primary key, status text not null);
