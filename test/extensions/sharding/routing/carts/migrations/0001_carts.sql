create table entry (customer text not null, note text not null);
create table setting (name text primary key);
