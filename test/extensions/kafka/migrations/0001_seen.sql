create table account (id text primary key, tenant text not null);
insert into account values ('a1', 'acme'), ('a2', 'bolt');
create table seen (
  tenant text not null default nullif(current_setting('holdfast.tenant'), ''),
  n      int not null,
  primary key (tenant, n)
);
alter table seen enable row level security;
create policy tenant on seen using (tenant = current_setting('holdfast.tenant'));
do $$ begin
  create role ledger_tenant nologin;
exception when duplicate_object or unique_violation then null;
end $$;
grant ledger_tenant to current_user;
grant select, insert on seen to ledger_tenant;
