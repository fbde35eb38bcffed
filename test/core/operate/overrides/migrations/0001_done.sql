create table done (kind text not null, id int not null);
