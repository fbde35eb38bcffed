create table booking (tenant text, id text, cents int not null, primary key (tenant, id));
create table hold (tenant text, id text, status text not null, primary key (tenant, id, status));
create table note (tenant text, id text, cents int not null, primary key (tenant, id));
create table frozen (tenant text primary key);

do $$
declare
  name text;
begin
  begin
    create role combined_tenant nologin;
  exception when duplicate_object or unique_violation then null;
  end;
  grant combined_tenant to current_user;
  foreach name in array array['booking', 'hold', 'note', 'frozen'] loop
    execute format($sql$
      alter table %1$I alter tenant set default nullif(current_setting('holdfast.tenant'), '');
      alter table %1$I enable row level security;
      create policy tenant on %1$I using (tenant = current_setting('holdfast.tenant'));
      grant select, insert, update, delete on %1$I to combined_tenant$sql$, name);
  end loop;
end $$;

create function all_bookings() returns setof booking
language sql security definer set search_path from current
as 'select * from booking';
comment on function all_bookings is 'holdfast:shared';

create function book_for(tenant text, id text, cents int) returns void
language sql security definer set search_path from current
as 'insert into booking values (tenant, id, cents) on conflict do nothing';
comment on function book_for is 'holdfast:shared';
