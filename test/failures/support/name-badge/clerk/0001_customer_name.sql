create table customer_name (customer text primary key, name text not null);
