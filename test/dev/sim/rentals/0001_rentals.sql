create table stock (free int);
insert into stock values (5);
create table rental (id text, status text);
create table notice (status text);
