create table rooms (name text primary key, status text not null, visits integer not null default 0);
insert into rooms values ('blue', 'free');
