create table members (id text primary key, plan text not null, changed_at int not null default 0);
insert into members values ('ada', 'free');

create table payments (key text primary key, cents int not null);
create table lockers (id int primary key, status text not null, until timestamptz);
create table instances (id serial primary key, seen_at timestamptz);
create table entries (cents int not null, total int not null);
