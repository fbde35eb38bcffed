create table invoice (
  id       text not null,
  customer text not null,
  tenant   text not null,
  payments int not null default 0,
  primary key (tenant, id)
);
insert into invoice values ('i1', 'cus_a', 'a'), ('i1', 'cus_b', 'b');
alter table invoice enable row level security;
create policy tenant on invoice using (tenant = current_setting('holdfast.tenant'));

do $$ begin
  create role notes_tenant nologin;
exception when duplicate_object or unique_violation then null;
end $$;
grant notes_tenant to current_user;
grant select, update on invoice to notes_tenant;
