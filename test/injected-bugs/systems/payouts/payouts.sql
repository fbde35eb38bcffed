create table accounts (name text primary key, cents int not null default 0);
create table payouts (
  id text primary key,
  account text not null references accounts,
  done boolean not null default false
);
insert into accounts (name) values ('ada'), ('ben');
