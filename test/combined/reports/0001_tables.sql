create table statement (tenant text primary key, amounts int[] not null);
create table round (n int not null, token bigint not null);

do $$
declare
  name text;
begin
  begin
    create role combined_tenant nologin;
  exception when duplicate_object or unique_violation then null;
  end;
  grant combined_tenant to current_user;
  foreach name in array array['statement'] loop
    execute format($sql$
      alter table %1$I alter tenant set default nullif(current_setting('holdfast.tenant'), '');
      alter table %1$I enable row level security;
      create policy tenant on %1$I using (tenant = current_setting('holdfast.tenant'));
      grant select, insert, update, delete on %1$I to combined_tenant$sql$, name);
  end loop;
end $$;

grant insert on round to combined_tenant;
comment on table round is 'holdfast:shared';
