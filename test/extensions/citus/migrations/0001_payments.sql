do $$ begin
  create role citus_tenant login;
exception when duplicate_object or unique_violation then null;
end $$;
grant citus_tenant to current_user;
do $$ begin execute format('grant usage on schema %I to citus_tenant', current_schema()); end $$;

create table currency (code text primary key);
create table payment (
  tenant text not null default current_setting('holdfast.tenant'),
  id text not null,
  effects int not null default 0
);
SELECT pg_catalog.create_reference_table('currency');
select create_distributed_table('payment', 'tenant', -- A comment; with 😀
  shard_count => 4);
alter table payment enable row level security;
create policy tenant on payment using (tenant = current_setting('holdfast.tenant'));
grant select, insert, update on payment to citus_tenant;
