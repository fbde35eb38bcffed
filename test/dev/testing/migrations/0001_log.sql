create table log (
  id serial primary key,
  line text not null,
  at timestamptz not null default now()
);
