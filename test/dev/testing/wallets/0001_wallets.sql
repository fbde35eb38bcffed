create table wallet (tenant text primary key, cents int not null);
insert into wallet values ('acme', 0), ('beta', 0);

alter table wallet enable row level security, force row level security;
create policy tenant on wallet using (tenant = current_setting('app.tenant', true));

create view wallet_view as select * from wallet;
create function all_wallets() returns setof wallet language sql security definer
as 'select * from wallet';
