create table line (file text not null, number int not null);
create table invoice (file text not null);
