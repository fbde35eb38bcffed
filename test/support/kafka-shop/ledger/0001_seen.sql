create table seen (place serial primary key, key text not null, n int not null);
