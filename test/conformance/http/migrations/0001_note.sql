create table note (id text not null, text text not null);
