create table note (
  line   text not null,
  tenant text not null default nullif(current_setting('holdfast.tenant'), ''),
  primary key (tenant, line)
);
alter table note enable row level security;
create policy tenant on note using (tenant = current_setting('holdfast.tenant'));

do $$ begin
  create role notes_tenant nologin;
exception when duplicate_object or unique_violation then null;
end $$;
grant notes_tenant to current_user;
grant select, insert on note to notes_tenant;

create function tenants_with_notes() returns setof text
language sql security definer set search_path = public, pg_temp
as 'select distinct tenant from note order by 1';
revoke execute on function tenants_with_notes from public;
grant execute on function tenants_with_notes to notes_tenant;
comment on function tenants_with_notes is 'holdfast:shared';
