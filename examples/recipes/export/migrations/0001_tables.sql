create table orders (id int primary key, cents int not null);
create table exports (id uuid primary key, parts int not null);
