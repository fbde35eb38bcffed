create table entry (id text primary key);

create table meter (
  one   boolean primary key default true,
  ticks int not null default 0,
  moved timestamptz not null default now()
);
insert into meter default values;

-- A typical trigger that maintains a last-modified timestamp.
create function now_moved() returns trigger language plpgsql as $$
  begin new.moved = now(); return new; end $$;
create trigger moved before update on meter for each row execute function now_moved();
