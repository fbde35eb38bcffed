create table deposit (tenant text, id text, cents int not null, primary key (tenant, id));
create table reminder (tenant text, id text, times int not null, primary key (tenant, id));
create table payout (tenant text, id text, status text not null, primary key (tenant, id));
create table receipt (tenant text, id text, pages text not null, primary key (tenant, id));
create table frozen (tenant text primary key);
-- `versions` changes if an event is skipped, repeated or reordered.
create table balance_v1 (tenant text primary key, cents int not null, versions int[] not null);
create table balance_v2 (like balance_v1 including all);
create table slot (at timestamptz primary key, runs int not null);

do $$
declare
  name text;
begin
  begin
    create role combined_tenant nologin;
  exception when duplicate_object or unique_violation then null;
  end;
  grant combined_tenant to current_user;
  foreach name in array array['deposit', 'reminder', 'payout', 'receipt', 'frozen', 'balance_v1', 'balance_v2'] loop
    execute format($sql$
      alter table %1$I alter tenant set default nullif(current_setting('holdfast.tenant'), '');
      alter table %1$I enable row level security;
      create policy tenant on %1$I using (tenant = current_setting('holdfast.tenant'));
      grant select, insert, update, delete on %1$I to combined_tenant$sql$, name);
  end loop;
end $$;

grant select, insert, update on slot to combined_tenant;
comment on table slot is 'holdfast:shared';

create function all_deposits() returns setof deposit
language sql security definer set search_path from current
as 'select * from deposit';
comment on function all_deposits is 'holdfast:shared';
