create table shows (name text primary key, seats integer not null);
insert into shows values ('hamlet', 40), ('faust', 4);

create table bookings (
  id serial primary key,
  show text not null references shows,
  seats integer not null,
  -- Nothing in the form of this value shows that it is generated.
  pin integer not null default floor(random() * 10000),
  booked_at timestamptz not null default now()
);

create table holds (id text primary key);
