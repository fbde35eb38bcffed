create table catalog_v1 (sku text primary key);
create table catalog_v2 (sku text primary key check (sku <> 'quince'));
