create table entries (account text not null, cents int not null);
