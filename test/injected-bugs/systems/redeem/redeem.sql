create table members (id text primary key, points int not null);
create table redemptions (
  id serial primary key,
  member text not null references members,
  points int not null
);
insert into members values ('ada', 1000), ('ben', 1000);
