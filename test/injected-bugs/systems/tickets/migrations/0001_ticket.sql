create table ticket (id text primary key, number int not null generated always as identity);
