-- The tables of the production variant. The numbers of accounts and tenants are those of workload.ts.
create table account (id int, balance int not null, tenant text, primary key (tenant, id));
create table transfer (
  id text,
  source int not null,
  target int not null,
  cents int not null,
  tenant text default nullif(current_setting('holdfast.tenant'), ''),
  primary key (tenant, id)
);
insert into account select id, 1000000, 'tenant-' || id / 2 % 50 from generate_series(0, 9999) as id;

alter table account enable row level security;
alter table transfer enable row level security;
create policy tenant on account using (tenant = current_setting('holdfast.tenant'));
create policy tenant on transfer using (tenant = current_setting('holdfast.tenant'));

-- Roles belong to the server, so another database may have created this one.
do $$ begin
  create role bank_tenant nologin;
exception when duplicate_object or unique_violation then null;
end $$;
grant bank_tenant to current_user;
grant select, insert, update on account, transfer to bank_tenant;
