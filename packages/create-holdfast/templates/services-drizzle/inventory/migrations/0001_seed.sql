insert into products (sku, cents, available) values ('mug', 1200, 100), ('sofa', 60000, 5);
