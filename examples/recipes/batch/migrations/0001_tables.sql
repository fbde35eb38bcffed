create table readers (id int primary key, email text not null);
