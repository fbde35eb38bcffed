create table accounts (id text primary key, cents int not null);
insert into accounts values ('ada', 1000), ('ben', 1000);
