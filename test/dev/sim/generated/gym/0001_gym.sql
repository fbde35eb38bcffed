create table lockers (name text primary key, free integer not null);
insert into lockers values ('hall', 50);

create table members (
  id serial primary key,
  code text not null,
  status text not null default 'trial',
  photo bytea
);

create table holds (
  run_id text primary key,
  status text not null default 'held',
  expires_at timestamptz not null default now() + interval '1 minute'
);

create table payments (id serial primary key, cents integer not null);
