create table note (
  id     text not null,
  author text not null,
  tenant text not null default nullif(current_setting('holdfast.tenant'), ''),
  primary key (tenant, id)
);
alter table note enable row level security;
create policy tenant on note using (tenant = current_setting('holdfast.tenant'));

do $$ begin
  create role notes_tenant nologin;
exception when duplicate_object or unique_violation then null;
end $$;
grant notes_tenant to current_user;
grant select, insert, update, delete on note to notes_tenant;
