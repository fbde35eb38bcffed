-- Each service has its own table: the list owns the prices, and each shop stores a copy.
create table price (sku text primary key, cents integer not null);
