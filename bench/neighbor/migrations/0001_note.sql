create table note (id text primary key, title varchar(20) not null);
