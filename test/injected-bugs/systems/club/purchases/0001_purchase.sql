create table purchase (id text primary key, member text not null);
