create table templates (sku text primary key);
insert into templates values ('apple'),  ('truffle'), ('saffron');
