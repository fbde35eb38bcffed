create table lease (holder text, until timestamptz not null);
insert into lease values (null, now());
create table report (number int not null, writer text not null);
