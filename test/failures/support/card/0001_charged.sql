-- There is deliberately no unique constraint, so that the tests can detect a double charge.
create table charged (n serial primary key, order_id text not null);
