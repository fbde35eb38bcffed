create table deliveries (id uuid primary key, customer text not null);
create table undelivered (id uuid primary key, error text not null);
