create table price (cents integer not null, changed_ms bigint not null);
insert into price values (0, 0);
