create table doctors (name text primary key, is_on_call boolean not null default true);
insert into doctors values ('ada'), ('ben');
