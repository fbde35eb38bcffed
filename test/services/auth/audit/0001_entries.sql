create table entry (
  id     text not null,
  author text not null,
  tenant text not null default nullif(current_setting('holdfast.tenant'), ''),
  primary key (tenant, id)
);
alter table entry enable row level security;
create policy tenant on entry using (tenant = current_setting('holdfast.tenant'));

do $$ begin
  create role audit_tenant nologin;
exception when duplicate_object or unique_violation then null;
end $$;
grant audit_tenant to current_user;
grant select, insert, update, delete on entry to audit_tenant;
