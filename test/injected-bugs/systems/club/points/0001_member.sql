create table member (name text primary key, points int not null default 0);
insert into member (name) values ('m0'), ('m1'), ('m2');
