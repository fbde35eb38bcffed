create table card (id text primary key, name text not null);

create table stock (
  one   boolean primary key default true,
  items int     not null default 8,
  sold  int     not null default 0
);
insert into stock default values;

create table sale (
  id     text not null,
  cents  int  not null,
  number int  not null,
  at     double precision not null default extract(epoch from now())
);

create table part (sale text not null, cents int not null);

create table price (sku text primary key, cents int not null);
