-- `cents` is the balance. `reserved` is the part of it that is held for unpaid orders.
create table account (
  id       text    primary key,
  cents    integer not null,
  reserved integer not null default 0
);

insert into account (id, cents) values ('a1', 100);
