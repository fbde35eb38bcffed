create table report (
  place serial primary key,
  token bigint not null
);
create table payout (n int not null);
create table booked (n int not null);
