create table card (id text primary key, name text not null);

create table booked (id text primary key);

create table total (one boolean primary key default true, cents int not null default 0);
insert into total default values;

create table shown (sku text primary key, cents int not null);
