create role app login;
create role reader;
grant reader to app;

create table notes (id serial primary key, tenant text not null, views int not null default 0);
insert into notes (tenant) values ('a'), ('b');
alter table notes enable row level security;
create policy own_tenant on notes using (tenant = current_setting('app.tenant', true));

grant select, insert, update on notes to app, reader;
grant usage on sequence notes_id_seq to app, reader;
