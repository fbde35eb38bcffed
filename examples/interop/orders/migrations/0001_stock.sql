create table stock (sku text primary key, available int not null check (available >= 0));
insert into stock values ('mug', 100);
