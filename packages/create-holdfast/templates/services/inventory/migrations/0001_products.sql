create table products (
  sku text primary key,
  cents integer not null,
  available integer not null
);

insert into products (sku, cents, available) values ('mug', 1200, 100), ('sofa', 60000, 5);
