create table entries (number bigint generated always as identity, id text primary key);
create table totals (entries int not null);
insert into totals values (0);
