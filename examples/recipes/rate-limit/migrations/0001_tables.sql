create table deliveries (id uuid primary key, customer text not null);
