create table checks (id text primary key, score int not null);
