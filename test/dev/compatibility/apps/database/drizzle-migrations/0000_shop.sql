create table orders (id integer primary key);
--> statement-breakpoint
create table stock (sku text primary key, available integer not null);
--> statement-breakpoint
insert into stock values ('mug', 100);
