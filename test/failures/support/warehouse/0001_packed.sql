-- There is deliberately no unique constraint, so that the tests can detect a line packed twice.
create table packed (seq serial primary key, order_id text not null, n int not null);
